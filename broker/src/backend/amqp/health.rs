//! Checks that RabbitMQ answers, on one connection that all health checks share.

use core::time::Duration;

use lapin::options::BasicQosOptions;
use lapin::{Channel, Error};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::login::{AmqpConnection, Endpoint};

/// How long a result is reused. During an outage, this limits the attempts to connect.
const REUSE: Duration = Duration::from_secs(1);
/// The time limit for a check, which is below that of the admin API.
const TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(super) struct Monitor(Mutex<MonitorState>);

#[derive(Default)]
struct MonitorState {
    /// Opened at the first check, and again after a failure.
    link: Option<(AmqpConnection, Channel)>,
    last: Option<(Instant, Result<(), String>)>,
}

impl Monitor {
    /// Returns the reason why RabbitMQ cannot be used, if there is one.
    pub(super) async fn check(&self, endpoint: &Endpoint) -> Result<(), String> {
        let mut state = self.0.lock().await;
        if let Some((time, result)) = &state.last
            && time.elapsed() < REUSE
        {
            return result.clone();
        }
        let result = match timeout(TIMEOUT, state.probe(endpoint)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(endpoint.denial(&error, &endpoint.uri.vhost).to_string()),
            Err(_) => Err("RabbitMQ does not answer".to_owned()),
        };
        state.last = Some((Instant::now(), result.clone()));
        result
    }
}

impl MonitorState {
    async fn probe(&mut self, endpoint: &Endpoint) -> Result<(), Error> {
        if let Some((connected, channel)) = self.link.take() {
            // Only a round trip detects a server that has stopped answering. If it fails, RabbitMQ
            // may have restarted since the last check.
            if channel.basic_qos(1, BasicQosOptions::default()).await.is_ok() {
                self.link = Some((connected, channel));
                return Ok(());
            }
        }
        let connected = endpoint.connect(&endpoint.uri.vhost, None).await?;
        let channel = connected.connection.create_channel().await?;
        self.link = Some((connected, channel));
        Ok(())
    }
}
