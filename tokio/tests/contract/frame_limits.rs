//! RabbitMQ's limits on the size of a SEND, and the settings with which "Real brokers" raises them.

use stomp_tokio::SendError;

use crate::fixture::{Fixture, Verdict, ensure, padded};
use crate::runner::run_only;
use crate::server::Server::RabbitMq;
use crate::server::{Transport, rabbitmq_version};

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
fn default_limit_depends_on_the_transport_before_4_3() {
    run_only(&[RabbitMq], async |f| {
        let has_only_message_limit = f.transport == Transport::WebSocket
            && rabbitmq_version(&f.direct_config).await < (4, 3);
        let limit = if has_only_message_limit { 16 * MIB } else { 4 * MIB };
        ensure_limit(f, limit).await
    });
}

#[test]
#[ignore = "needs tests/interop/run, which sets both limits to 20 MiB"]
fn raised_limit_applies_to_each_transport() {
    run_only(&[RabbitMq], async |f| ensure_limit(f, 20 * MIB).await);
}
