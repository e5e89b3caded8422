//! RabbitMQ escapes a subscription's id on STOMP 1.0 too, also where no SUBSCRIBE is active.

use stomp_proto::client::Leniency;
use stomp_tokio::Client;

use crate::peer::{Connection, Peer, RABBITMQ, config, run_until_idle, within_a_second};

async fn start(version: &str, leniency: Leniency) -> (Client, Connection) {
    let (config, mut peer) = Peer::attach(config().leniency(leniency));
    let connected = format!("CONNECTED\nversion:{version}\n{RABBITMQ}\n\0");
    let (client, connection) = tokio::join!(config.connect(), peer.answer(&connected));
    (client.unwrap(), connection)
}

#[tokio::test(start_paused = true)]
async fn drain_returns_a_message_in_flight_if_its_id_matches() {
    for (version, leniency, id, written, is_match) in [
        ("1.0", Leniency::LENIENT, "a:b", r"a\cb", true),
        ("1.0", Leniency::LENIENT, r"a\cb", r"a\cb", true),
        ("1.0", Leniency::STRICT, "a:b", r"a\cb", false),
        ("1.2", Leniency::LENIENT, "a:b", r"a\\cb", false),
    ] {
        let (client, mut connection) = start(version, leniency).await;
        let mut jobs = connection.confirm_subscribe(client.subscribe("/a").id(id)).await;
        jobs.drain();
        run_until_idle().await;
        connection.deliver(written, "in flight").await;
        assert!(connection.confirm().await.starts_with("UNSUBSCRIBE"));
        let job = within_a_second(jobs.recv()).await;
        assert_eq!(job.is_ok(), is_match, "{id} on {version}, {leniency:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn late_message_of_a_literal_id_reaches_no_other_subscription() {
    let (client, mut connection) = start("1.0", Leniency::LENIENT).await;
    let mut jobs = connection.confirm_subscribe(client.subscribe("/a").id("a:b")).await;
    drop(connection.confirm_subscribe(client.subscribe("/b").id(r"a\cb")).await);
    assert!(connection.confirm().await.starts_with("UNSUBSCRIBE"));
    connection.deliver(r"a\cb", "late").await;
    connection.deliver("a:b", "own").await;
    assert_eq!(within_a_second(jobs.recv()).await.unwrap().body(), "own");
}

#[tokio::test(start_paused = true)]
async fn temporary_queue_gets_early_and_later_replies() {
    let (client, mut connection) = start("1.0", Leniency::LENIENT).await;
    connection.deliver(r"/temp-queue/a\cb", "early").await;
    run_until_idle().await;
    let mut replies = client.subscribe("/temp-queue/a:b").await.unwrap();
    connection.deliver(r"/temp-queue/a\cb", "later").await;
    for body in ["early", "later"] {
        assert_eq!(within_a_second(replies.recv()).await.unwrap().body(), body);
    }
}
