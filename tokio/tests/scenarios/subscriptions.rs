//! How a subscription begins, continues in the next session, and ends.

use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, EndReason, Error};
use tokio::time::sleep;

use crate::logs::warnings;
use crate::peer::{config, give_up, header, secs, settle, soon, start};

#[tokio::test(start_paused = true)]
async fn cancelled_or_timed_out_subscribe_is_undone() {
    let (client, mut peer, mut connection) = start(config().receipt_timeout(secs(2))).await;
    give_up(client.subscribe("/a")).await;
    assert_eq!(client.subscribe("/a").await.unwrap_err(), Error::TimedOut);
    for id in 1..=2 {
        assert!(connection.confirm().await.starts_with("SUBSCRIBE"));
        assert_eq!(connection.frame().await, format!("UNSUBSCRIBE\nid:{id}\n\n"));
    }
    drop(connection);
    assert_eq!(peer.accept().await.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn subscription_dropped_before_connected_is_not_resubscribed() {
    let (client, mut peer, mut connection) = start(config()).await;
    let early = connection.grant(client.subscribe("/a")).await;
    let late = connection.grant(client.subscribe("/b")).await;
    drop(connection);
    settle().await;
    drop(early);
    let mut connection = peer.answer("").await;
    drop(late);
    connection.write("CONNECTED\nversion:1.2\n\n\0").await;
    assert_eq!(connection.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn refused_resubscribe_ends_only_that_subscription() {
    let (client, mut peer, mut connection) = start(config()).await;
    let mut gone = connection.grant(client.subscribe("/gone")).await;
    let mut good = connection.grant(client.subscribe("/good")).await;
    drop(connection);
    // A broker that stops has not refused it.
    for error in ["broker is shutting down", "not_found"] {
        let mut connection = peer.accept().await;
        assert_eq!(header(&connection.frame().await, "destination"), Some("/gone"));
        connection.write(&format!("ERROR\nmessage:{error}\n\nwhy\0")).await;
    }
    assert!(soon(gone.next()).await.is_none());
    let (message, explanation) = ("not_found".to_owned(), "why".to_owned());
    assert_eq!(gone.end_reason(), Some(EndReason::Rejected { message, explanation }));
    let mut connection = peer.accept().await;
    assert_eq!(header(&connection.confirm().await, "destination"), Some("/good"));
    connection.deliver("2", "a").await;
    assert_eq!(soon(good.next()).await.unwrap().body(), "a");
}

#[tokio::test(start_paused = true)]
async fn a_subscription_that_the_next_version_cannot_carry_ends() {
    let (client, mut peer, mut connection) = start(config()).await;
    let mut jobs = connection.grant(client.subscribe("/a").header("selector", "a\nb")).await;
    drop(connection);
    let _connection = peer.answer("CONNECTED\n\n\0").await;
    assert!(soon(jobs.next()).await.is_none());
    assert_eq!(jobs.end_reason(), Some(EndReason::NotRenewed));
}

#[tokio::test(start_paused = true)]
async fn of_several_subscribes_only_the_refused_one_fails() {
    let broker = Broker::new();
    broker.refuse("/b");
    let client = broker.config().connect().await.unwrap();
    let subscribe = |destination| soon(client.subscribe(destination));
    let (a, b, c) = tokio::join!(subscribe("/a"), subscribe("/b"), subscribe("/c"));
    assert_eq!(b.unwrap_err(), Error::Rejected { message: "access_refused".to_owned() });
    assert!(a.is_ok() && c.is_ok());
    assert_eq!(["/a", "/b", "/c"].map(|it| broker.consumers(it)), [1, 0, 1]);
}

#[tokio::test(start_paused = true)]
async fn rabbitmq_error_after_unsubscribe_is_not_fatal() {
    let (client, _peer, mut connection) = start(config()).await;
    drop(connection.grant(client.subscribe("/a")).await);
    let receipt = client.send("/b").start().await;
    connection.frame().await;
    connection.write("ERROR\nmessage:Subscription not found\n\n\0").await;
    connection.confirm().await;
    assert_eq!(soon(receipt).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn id_prefetch_and_the_headers_of_unsubscribe_reach_the_broker() {
    let (client, _peer, mut connection) = start(config()).await;
    let subscribe = client.subscribe("/topic/a").id("2").prefetch(7);
    let (durable, frame) = tokio::join!(soon(subscribe), connection.confirm());
    let values = ["id", "prefetch-count", "activemq.prefetchSize"].map(|name| header(&frame, name));
    assert_eq!(values, ["2", "7", "7"].map(Some));
    assert!(matches!(client.subscribe("/b").id("2").await, Err(Error::Refused(_))));
    let (_other, frame) = tokio::join!(soon(client.subscribe("/b")), connection.confirm());
    assert_eq!(header(&frame, "id"), Some("3"));
    let unsubscribe = durable.unwrap().unsubscribe_with(&[("durable", "true")]);
    let (ended, frame) = tokio::join!(soon(unsubscribe), connection.confirm());
    assert!(ended.is_ok() && frame.starts_with("UNSUBSCRIBE\nid:2\ndurable:true\n"), "{frame}");
    assert_eq!(connection.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn a_message_comes_back_after_nack_but_not_with_requeue_false() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    let mut jobs = client.subscribe("/topic/a").ack_mode(AckMode::Client).await.unwrap();
    let mut copies = client.subscribe("/topic/a").await.unwrap();
    broker.put("/topic/a", "poison");
    soon(jobs.next()).await.unwrap().nack().await.unwrap();
    soon(jobs.next()).await.unwrap().nack_with(&[("requeue", "false")]).await.unwrap();
    give_up(jobs.next()).await;
    assert_eq!(soon(copies.next()).await.unwrap().body(), "poison");
}

#[tokio::test(start_paused = true)]
async fn drain_in_auto_mode_returns_the_messages_in_flight() {
    let (client, _peer, mut connection) = start(config()).await;
    let mut jobs = connection.grant(client.subscribe("/a").capacity(1)).await;
    connection.deliver("1", "before").await;
    jobs.drain();
    jobs.drain();
    settle().await;
    connection.deliver("1", "in flight").await;
    assert!(connection.confirm().await.starts_with("UNSUBSCRIBE"));
    for body in ["before", "in flight"] {
        assert_eq!(soon(jobs.next()).await.unwrap().body(), body);
    }
    assert!(soon(jobs.next()).await.is_none());
    assert_eq!(jobs.end_reason(), Some(EndReason::Drained));
}

#[tokio::test(start_paused = true)]
async fn drain_in_client_mode_writes_acks_before_unsubscribe() {
    let (client, _peer, mut connection) = start(config()).await;
    let mut jobs = connection.grant(client.subscribe("/a").ack_mode(AckMode::Client)).await;
    connection.deliver("1", "before").await;
    settle().await;
    jobs.drain();
    connection.deliver("1", "after").await;
    while let Some(job) = soon(jobs.next()).await {
        job.ack().await.unwrap();
    }
    drop(jobs);
    assert_eq!(connection.frame().await, "ACK\nid:before\n\n");
    assert_eq!(connection.frame().await, "UNSUBSCRIBE\nid:1\n\n");
}

#[tokio::test(start_paused = true)]
async fn message_confirms_its_subscribe_and_a_late_first_receipt_is_logged_once() {
    warnings();
    let (client, _peer, mut connection) = start(config()).await;
    let (jobs, ()) = tokio::join!(soon(client.subscribe("/a")), async {
        connection.frame().await;
        connection.deliver("1", "a").await;
    });
    assert_eq!(jobs.unwrap().next().await.unwrap().body(), "a");
    sleep(secs(60)).await;
    for is_logged in [true, false] {
        let _receipt = client.send("/a").start().await;
        sleep(secs(4)).await;
        assert_eq!(warnings(), "");
        sleep(secs(2)).await;
        assert_eq!(warnings().contains("Config::"), is_logged);
    }
}
