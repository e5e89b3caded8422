//! The heart-beat that keeps ActiveMQ from delaying a MESSAGE after a RECEIPT.

use stomp_tokio::Profile;

use crate::peer::{ACTIVEMQ, ARTEMIS, RABBITMQ, config, start_as, within_a_second};

#[tokio::test(start_paused = true)]
async fn only_activemq_gets_a_heart_beat_after_a_receipt() {
    for (config, headers, expected) in [
        (config(), ACTIVEMQ, "\n"),
        (config().profile(Profile::ActiveMq), "", "\n"),
        (config(), RABBITMQ, ""),
        (config(), ARTEMIS, ""),
        (config(), "server:stomp-broker/0.1.0\n", ""),
        (config(), "", ""),
        // The TCP connection ends at the relay.
        (config().profile(Profile::Spring).receipts(true), ACTIVEMQ, ""),
    ] {
        let (client, _peer, mut connection) = start_as(config, headers).await;
        let _jobs = connection.confirm_subscribe(client.subscribe("/queue/a")).await;
        assert_eq!(connection.read_available().await, expected, "{headers}");
        tokio::join!(within_a_second(client.send("/queue/b")), connection.confirm()).0.unwrap();
        assert_eq!(connection.read_available().await, expected, "{headers}");
    }
}

#[tokio::test(start_paused = true)]
async fn client_without_a_subscription_writes_no_heart_beat() {
    let (client, _peer, mut connection) = start_as(config(), ACTIVEMQ).await;
    tokio::join!(within_a_second(client.send("/queue/b")), connection.confirm()).0.unwrap();
    assert_eq!(connection.read_available().await, "");

    let jobs = connection.confirm_subscribe(client.subscribe("/queue/a")).await;
    tokio::join!(within_a_second(jobs.unsubscribe()), connection.confirm()).0.unwrap();
    assert_eq!(connection.read_available().await, "");
}

#[tokio::test(start_paused = true)]
async fn heart_beat_follows_only_the_last_pending_receipt() {
    let (client, _peer, mut connection) = start_as(config(), ACTIVEMQ).await;
    let _jobs = connection.confirm_subscribe(client.subscribe("/queue/a")).await;
    let broker = async {
        assert_eq!(connection.read_available().await.matches("SEND\n").count(), 2);
        for (id, expected) in [(2, ""), (3, "\n")] {
            connection.write(&format!("RECEIPT\nreceipt-id:{id}\n\n\0")).await;
            assert_eq!(connection.read_available().await, expected);
        }
    };
    let (first, second, ()) = tokio::join!(client.send("/a"), client.send("/b"), broker);
    first.and(second).unwrap();
}

#[tokio::test(start_paused = true)]
async fn reply_queue_counts_as_a_subscription() {
    let (client, _peer, mut connection) = start_as(config(), ACTIVEMQ).await;
    let broker = async {
        assert!(connection.confirm().await.starts_with("SUBSCRIBE\n"));
        assert!(connection.confirm().await.starts_with("SEND\n"));
        connection.read_available().await
    };
    tokio::select! {
        result = client.request("/queue/a", "").into_future() => panic!("{result:?}"),
        written = broker => assert_eq!(written, "\n"),
    }
}
