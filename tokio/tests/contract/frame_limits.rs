//! RabbitMQ's limits on the size of a SEND, and the settings with which "Real brokers" raises them.

use stomp_tokio::SendError;

use crate::fixture::{Fixture, Verdict, ensure, padded};
use crate::runner::run_only;
use crate::server::Server::RabbitMq;
use crate::server::Transport;

const MIB: usize = 1 << 20;

async fn send(f: &Fixture, number: u32, len: usize) -> Result<(), SendError> {
    let client = f.direct_client().await;
    let result = client.send(&f.queue).body(padded(number, len)).await;
    client.disconnect().await;
    result
}

async fn ensure_limit(f: &Fixture, limit: usize) -> Verdict {
    send(f, 0, limit - 1024).await.map_err(|error| error.to_string())?;
    let result = send(f, 1, limit + MIB).await;
    ensure(result.is_err(), "a body above the limit was accepted", result)?;
    f.audit(&f.queue).await.holds([0]).await
}

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn default_limit_depends_on_the_transport() {
    run_only(&[RabbitMq], async |f| {
        let limit = if f.transport == Transport::WebSocket { 16 * MIB } else { 4 * MIB };
        ensure_limit(f, limit).await
    });
}

#[test]
#[ignore = "needs tests/interop/run, which sets both limits to 20 MiB"]
fn raised_limit_applies_to_each_transport() {
    run_only(&[RabbitMq], async |f| ensure_limit(f, 20 * MIB).await);
}
