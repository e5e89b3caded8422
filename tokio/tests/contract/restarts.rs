//! Confirmed messages on a server that is killed and started again.
//!
//! `tests/interop/run --only contract` runs this for each real server. It sends SIGKILL and restarts
//! the server when the test prints [`KILL`].

use core::time::Duration;

use stomp_tokio::{Backoff, Config};

use crate::crashes::KILL;
use crate::fixture::{fill, number};

const ORDERS: u32 = 1000;
const IN_TRANSACTION: u32 = 10;

#[tokio::test]
#[ignore = "needs tests/interop/run, which kills the broker"]
async fn confirmed_messages_survive_a_restart() {
    let url = std::env::var("STOMP_CRASHING").expect("run tests/interop/run --only contract");
    let backoff = Backoff { longest: Duration::from_secs(1), ..Backoff::default() };
    let client = Config::new(url.parse().unwrap()).backoff(backoff).connect().await.unwrap();
    fill(&client, "/queue/orders", IN_TRANSACTION..ORDERS).await;
    let transaction = client.begin().await.unwrap();
    for order in 0..IN_TRANSACTION {
        transaction.send("/queue/orders").body(order.to_string()).await.unwrap();
    }
    transaction.commit().await.unwrap();

    println!("{KILL}");
    client.watch().wait_for(|state| state.sessions > 1 && state.is_connected()).await.unwrap();

    // An empty message marks the end.
    client.send("/queue/orders").await.unwrap();
    let mut orders = client.subscribe("/queue/orders").ack_on_take().await.unwrap();
    let mut kept = Vec::new();
    while let Some(order) = orders.next().await.filter(|order| !order.body().is_empty()) {
        kept.push(number(&order));
    }
    println!("summary: {} of {ORDERS} confirmed messages are kept", kept.len());
    kept.sort_unstable();
    assert!(kept.into_iter().eq(0..ORDERS));
}
