//! Logs each frame at `trace` level, without the values that can be secrets.

use core::fmt;
use std::io::IoSlice;

use bytes::Buf;
use stomp_proto::client::Event;
use stomp_proto::codec::{Decoder, DecoderConfig, Item};
use stomp_proto::{CloseReason, Command, Frame, Limits, MalformedHeader, Outbox, Version};
use tracing::{Level, enabled, trace};

const TARGET: &str = "stomp_tokio::frames";
/// How many bytes of a body or of a header value are shown.
const MAX_SHOWN_LEN: usize = 128;
/// The headers that are hidden in every frame.
const CREDENTIALS: [&str; 3] = ["login", "passcode", "authorization"];

pub(crate) fn received(event: &Event, is_connected: bool) {
    if !enabled!(target: TARGET, Level::TRACE) {
        return;
    }
    let receipt = |id: &str| Frame::builder(Command::Receipt).header("receipt-id", id).build();
    let frame = match event {
        Event::Connected(connected) => connected.as_frame(),
        Event::Message(message) => message.as_frame(),
        Event::Receipt(id) => &receipt(&id.to_string()),
        Event::UnknownReceipt(id) => &receipt(id),
        Event::Closed(CloseReason::Error { frame, .. }) => frame,
        Event::Closed(reason) => {
            trace!(target: TARGET, "closed: {reason}");
            return;
        }
        Event::ReceiptOverdue(_) => return,
    };
    trace!(target: TARGET, "received {}", Redacted { frame, is_connected });
}

/// Logs the frames in the outbox after its first `skipped` bytes, which end with a frame.
///
/// Reading them back from the outbox covers every frame, whichever code has queued it.
pub(crate) fn sending(outbox: &Outbox, mut skipped: usize) {
    if skipped >= outbox.remaining() || !enabled!(target: TARGET, Level::TRACE) {
        return;
    }
    let limits = Limits {
        max_head_len: usize::MAX,
        max_headers: usize::MAX,
        max_body_len: usize::MAX,
        ..Limits::CLIENT
    };
    let config = DecoderConfig { limits, malformed_header: MalformedHeader::Keep };
    // STOMP 1.0 has no escapes, so this accepts the frames of every version, and CONNECT.
    let mut decoder = Decoder::with_version(config, Version::V1_0);
    let mut chunks = vec![IoSlice::new(&[]); 16];
    while outbox.chunks_vectored(&mut chunks) == chunks.len() {
        chunks.resize(chunks.len() * 2, IoSlice::new(&[]));
    }
    for chunk in chunks {
        decoder.push(chunk.get(skipped..).unwrap_or_default());
        skipped = skipped.saturating_sub(chunk.len());
        while let Ok(Some(item)) = decoder.next_item() {
            if let Item::Frame(frame) = &item {
                trace!(target: TARGET, "sending {}", Redacted { frame, is_connected: true });
            }
        }
    }
}

struct Redacted<'a> {
    frame: &'a Frame,
    /// `false` while an ERROR would be the response to CONNECT.
    is_connected: bool,
}

impl Redacted<'_> {
    fn shows_header(&self, name: &str, value: &str) -> bool {
        // Applications put tokens into the custom headers of these frames, and servers echo them.
        let shown: &[_] = match self.frame.command() {
            Command::Connect | Command::Stomp => &["accept-version", "host", "heart-beat"],
            Command::Connected => &["version", "server", "heart-beat"],
            Command::Subscribe | Command::Unsubscribe => &["id", "destination", "ack", "receipt"],
            Command::Error if name == "message" => return self.shows_text(value.as_bytes()),
            Command::Error => &["receipt-id", "content-type", "content-length"],
            _ => return !is_credential(name.trim().as_bytes()),
        };
        shown.contains(&name)
    }

    /// An ERROR can quote the frame that caused it (STOMP 1.2, "ERROR").
    fn shows_text(&self, text: &[u8]) -> bool {
        let commands = ["CONNECT", "STOMP", "SUBSCRIBE", "UNSUBSCRIBE"].map(str::as_bytes);
        let mut words = text.split(|byte| !byte.is_ascii_alphabetic());
        self.frame.command() != Command::Error
            || (self.is_connected
                && !words.any(|word| commands.contains(&word) || is_credential(word)))
    }
}

impl fmt::Display for Redacted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.frame.command())?;
        for header in self.frame.headers().iter() {
            let name = header.name();
            let value = header.value();
            write!(f, " {}:", name.escape_debug())?;
            write_value(f, value.as_bytes(), self.shows_header(&name, &value))?;
        }
        // Such a line may have no name, so nothing shows whether it is a secret.
        for line in self.frame.malformed_headers() {
            write!(f, " <malformed header, {} bytes>", line.len())?;
        }
        let body = self.frame.body();
        if !body.is_empty() {
            f.write_str(" body=")?;
            write_value(f, body, self.shows_text(body))?;
        }
        Ok(())
    }
}

fn is_credential(name: &[u8]) -> bool {
    CREDENTIALS.iter().any(|credential| credential.as_bytes().eq_ignore_ascii_case(name))
}

fn write_value(f: &mut fmt::Formatter<'_>, value: &[u8], is_shown: bool) -> fmt::Result {
    if !is_shown {
        return f.write_str("<redacted>");
    }
    let (start, rest) = value.split_at(value.len().min(MAX_SHOWN_LEN));
    write!(f, "\"{}\"", start.escape_ascii())?;
    if rest.is_empty() { Ok(()) } else { write!(f, "… ({} bytes)", value.len()) }
}
