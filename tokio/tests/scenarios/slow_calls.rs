//! The warning for a call that has waited for 30 s.

use tokio::time::sleep;

use crate::logs::warnings;
use crate::peer::{RABBITMQ, config, run_until_idle, secs, start_as};

/// Waits for ten minutes, and checks that the only warning came after 30 s.
async fn assert_one_warning(cause: &str) {
    let waited = "a call has waited 30 s for ";
    sleep(secs(29)).await;
    assert!(!warnings().contains(waited));
    sleep(secs(2)).await;
    let logged = warnings();
    assert_eq!(logged.matches(waited).count(), 1, "{logged}");
    assert!(
        logged.contains(&format!("{waited}{cause}")) && logged.contains("/queue/a"),
        "{logged}"
    );
    sleep(secs(600)).await;
    assert!(!warnings().contains(waited));
}

#[tokio::test(start_paused = true)]
async fn each_stall_is_logged_once_and_its_calls_go_on() {
    warnings();
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    for _ in 0..2 {
        let first = client.send("/queue/a").start().await;
        let second = client.send("/queue/b").start().await;
        assert_one_warning("the broker's receipt").await;
        connection.confirm().await;
        connection.confirm().await;
        assert_eq!((first.await, second.await), (Ok(()), Ok(())));
    }
}

#[tokio::test(start_paused = true)]
async fn warning_tells_an_outage_from_a_broker_that_does_not_read() {
    warnings();
    let (client, _peer, _connection) = start_as(config(), RABBITMQ).await;
    let _upload = client.send("/queue/a").body("x".repeat(100_000)).start().await;
    assert_one_warning("the broker to read").await;

    let (client, peer, connection) = start_as(config(), RABBITMQ).await;
    drop((peer, connection));
    run_until_idle().await;
    tokio::spawn(async move { client.subscribe("/queue/a").await });
    assert_one_warning("a connection").await;
}

#[tokio::test(start_paused = true)]
async fn busy_client_whose_calls_finish_gets_no_warning() {
    warnings();
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    let mut previous = client.send("/queue/a").start().await;
    for _ in 0..20 {
        sleep(secs(10)).await;
        let next = client.send("/queue/a").start().await;
        connection.confirm().await;
        previous.await.unwrap();
        previous = next;
    }
    assert!(!warnings().contains("a call has waited"));
}
