//! The remedy of the pitfall "A burst of messages resets the connection" for RabbitMQ's WebSocket.
//!
//! The fault itself is a race in RabbitMQ, so no test expects it.

use stomp_test::HANG_TIMEOUT;
use stomp_tokio::Config;

use crate::fixture::{all_confirmed, ensure_one_session, start_sending, with_long_timeouts};
use crate::reconnecting::queue_of_type;
use crate::runner::run_over_websocket;
use crate::server::Server::RabbitMq;

const TRANSACTION: u32 = 1000;
const BURST: u32 = 5000;

#[test]
#[ignore = "needs STOMP_RABBITMQ_WS"]
fn bursts_without_outgoing_heart_beats_are_stored_once() {
    let url = std::env::var("STOMP_RABBITMQ_WS").unwrap();
    for kind in ["classic", "quorum"] {
        run_over_websocket(RabbitMq, async |f| {
            let queue = queue_of_type(f, &format!("{}-{kind}", f.queue), kind).await;
            let config = with_long_timeouts(Config::recommended(url.parse().unwrap()));
            let client = config.receipt_timeout(HANG_TIMEOUT).connect().await.unwrap();

            let transaction = client.begin().await.unwrap();
            for number in 0..TRANSACTION {
                transaction.send(&queue).body(number.to_string()).await.unwrap();
            }
            transaction.commit().await.map_err(|error| format!("the commit failed: {error}"))?;

            let total = TRANSACTION + BURST;
            all_confirmed(start_sending(&client, &queue, TRANSACTION..total).await).await?;
            client.disconnect().await;
            ensure_one_session(&client)?;
            f.audit(&queue).await.holds(0..total).await
        });
    }
}
