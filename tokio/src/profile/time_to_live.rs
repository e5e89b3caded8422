//! The headers that give a message its time to live on each server.

use core::time::Duration;
use std::time::SystemTime;

use super::{OutgoingMessage, OwnedHeaders, Peer};

/// RabbitMQ refuses a longer time than ten years.
const MAX_TIME_TO_LIVE: Duration = Duration::from_hours(10 * 365 * 24);

impl Peer {
    /// Returns the headers with which this server discards `message` once the time `left` has passed.
    ///
    /// A known broker gets only its own, because another one would stay on its dead letters.
    pub(crate) fn expiry_headers(&self, message: &OutgoingMessage, left: Duration) -> OwnedHeaders {
        let mut headers = Vec::new();
        if left > MAX_TIME_TO_LIVE {
            return headers;
        }
        let mut add = |name: &str, time: Duration| {
            if message.header(name).is_none() {
                // Rounding down would expire the message early.
                let millis = time.as_nanos().div_ceil(1_000_000);
                headers.push((name.to_owned(), millis.to_string()));
            }
        };
        if self.broker().reads_expiration {
            add("expiration", left);
        }
        if self.broker().reads_expires {
            add("expires", SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() + left);
        }
        headers
    }
}
