//! What the client adds to a SEND, or refuses, so that a confirmed message is kept.

use core::pin::pin;

use stomp_tokio::{Config, Error, Profile, SendError, Undeliverable};
use tokio::time::{Instant, sleep};

use crate::acknowledgements::confirm_all;
use crate::peer::{
    ACTIVEMQ, ARTEMIS, Peer, RABBITMQ, STOMP_BROKER, assert_pending, config, header, secs,
    start_as, within_a_second,
};

fn spring() -> Config {
    config().profile(Profile::Spring)
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_send_is_persistent_before_its_own_headers() {
    let (client, _peer, mut connection) = start_as(config().receipts(false), RABBITMQ).await;
    client.send("/a").header("durable", "false").await.unwrap();
    assert_pending(client.request("/a", "").header("durable", "false")).await;
    client.begin().await.unwrap().send("/a").header("durable", "false").await.unwrap();
    let frames = connection.read_available().await;
    assert_eq!(frames.matches("\npersistent:true\ndurable:false\n").count(), 3, "{frames}");
}

#[tokio::test(start_paused = true)]
async fn persistent_false_is_written_except_to_rabbitmq() {
    for (config, server, expected) in [
        (config(), RABBITMQ, ""),
        (spring(), RABBITMQ, ""),
        (config(), STOMP_BROKER, "persistent:false\n"),
        (config(), ACTIVEMQ, "persistent:false\n"),
    ] {
        let (client, _peer, mut connection) = start_as(config.receipts(false), server).await;
        client.send("/a").persistent(true).persistent(false).await.unwrap();
        assert_eq!(connection.frame().await, format!("SEND\ndestination:/a\n{expected}\n"));
    }
}

#[tokio::test(start_paused = true)]
async fn artemis_gets_the_routing_type_that_a_name_implies() {
    for (server, name, own_type, written, kind) in [
        (ARTEMIS, "/queue/a", None, "/queue/a", Some("ANYCAST")),
        (ARTEMIS, "/queue/a.#", None, "/queue/a.#", Some("ANYCAST")),
        (ARTEMIS, "/queue/a", Some("MULTICAST"), "/queue/a", Some("MULTICAST")),
        (ARTEMIS, "/queue/a::b", None, "/queue/a\\c\\cb", None),
        (ARTEMIS, "/topic/a", None, "/topic/a", None),
        (ARTEMIS, "a", None, "a", None),
        (ARTEMIS, "queue://a", None, "a", Some("ANYCAST")),
        (ARTEMIS, "temp-queue://a", None, "a", Some("ANYCAST")),
        (ARTEMIS, "topic://a", None, "a", Some("MULTICAST")),
        (ARTEMIS, "temp-topic://a", None, "a", Some("MULTICAST")),
        (ACTIVEMQ, "/queue/a", None, "/queue/a", None),
        (ACTIVEMQ, "queue://a", None, "queue\\c//a", None),
    ] {
        let (client, _peer, mut connection) = start_as(config().receipts(false), server).await;
        let mut send = client.send(name);
        let mut subscribe = client.subscribe(name);
        if let Some(own_type) = own_type {
            send = send.header("destination-type", own_type);
            subscribe = subscribe.header("subscription-type", own_type);
        }
        send.await.unwrap();
        let _messages = subscribe.await.unwrap();
        for type_header in ["destination-type", "subscription-type"] {
            let frame = connection.frame().await;
            assert_eq!(header(&frame, "destination"), Some(written));
            assert_eq!(header(&frame, type_header), kind, "{frame}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn spring_is_asked_for_a_receipt_only_where_its_relay_sends_one() {
    for (config, server, destination, choice, has_receipt) in [
        (spring(), RABBITMQ, "/queue/a", None, true),
        (spring(), RABBITMQ, "/topic/a", None, true),
        (spring(), RABBITMQ, "/exchange/a", None, true),
        (spring(), "server:other\n", "/amq/queue/a", None, true),
        (spring(), RABBITMQ, "/app/a", None, false),
        (spring(), RABBITMQ, "/queue/a", Some(false), false),
        (spring().receipts(false), RABBITMQ, "/queue/a", None, false),
        (spring(), "", "/queue/a", None, false),
    ] {
        let (client, _peer, mut connection) = start_as(config, server).await;
        // A burst takes another path than a single send.
        for _ in 0..20 {
            client.send("/app/burst").await.unwrap();
        }
        let mut send = client.send(destination);
        if let Some(choice) = choice {
            send = send.receipt(choice);
        }
        let (result, frame) = tokio::join!(send.into_future(), async {
            for _ in 0..20 {
                connection.frame().await;
            }
            connection.confirm().await
        });
        assert_eq!((result, header(&frame, "receipt").is_some()), (Ok(()), has_receipt), "{frame}");
    }
}

#[tokio::test(start_paused = true)]
async fn send_before_the_first_session_asks_the_relay_for_a_receipt() {
    let (config, mut peer) = Peer::attach(spring());
    let client = config.connect_in_background();
    let mut send = pin!(client.send("/queue/a").into_future());
    assert_pending(&mut send).await;
    let mut connection = peer.accept_as(RABBITMQ).await;
    assert_pending(&mut send).await;
    connection.confirm().await;
    assert_eq!(within_a_second(send).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn missing_receipt_of_the_relay_ends_a_send_or_a_commit() {
    for (config, server, wait) in [
        (spring(), RABBITMQ, 30),
        (spring(), ARTEMIS, 30),
        (spring().receipt_timeout(secs(9)), RABBITMQ, 9),
    ] {
        let (client, _peer, _connection) = start_as(config, server).await;
        let transaction = client.begin().await.unwrap();
        transaction.send("/queue/a").await.unwrap();
        let start = Instant::now();
        let results = tokio::join!(client.send("/queue/a").into_future(), transaction.commit());
        assert_eq!(results, (Err(SendError::NoReceipt), Err(Error::NoReceipt)));
        assert_eq!(start.elapsed().as_secs(), wait);
    }
    assert!(Error::NoReceipt.to_string().contains("`no_receipt`"));
}

#[tokio::test(start_paused = true)]
async fn slow_relay_times_out_no_send_while_it_confirms_the_earlier_ones() {
    let (client, _peer, mut connection) = start_as(spring(), RABBITMQ).await;
    let mut receipts = Vec::new();
    for _ in 0..3 {
        receipts.push(client.send("/queue/a").start().await);
    }
    for receipt in receipts {
        sleep(secs(25)).await;
        connection.confirm().await;
        assert_eq!(receipt.await, Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn commit_waits_for_its_sends_if_artemis_is_behind_the_relay() {
    for (server, waits) in [(ARTEMIS, true), (RABBITMQ, false)] {
        let (client, _peer, mut connection) = start_as(spring(), server).await;
        let transaction = client.begin().await.unwrap();
        transaction.send("/queue/a").await.unwrap();
        let mut commit = pin!(transaction.commit());
        assert_pending(&mut commit).await;
        let frames = connection.read_available().await;
        assert_eq!(frames.contains("COMMIT"), !waits);
        for receipt in frames.split('\0').filter_map(|frame| header(frame, "receipt")) {
            connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
        }
        let rest = if waits { "COMMIT" } else { "" };
        assert_eq!(tokio::join!(commit, confirm_all(&mut connection)), (Ok(()), rest.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn picture_is_refused_only_where_springs_simple_broker_would_corrupt_it() {
    const PICTURE: &[u8] = b"\x89PNG";
    for (server, destination, content_type, body, is_refused) in [
        ("", "/topic/a", "image/png", PICTURE, true),
        ("", "/topic/a", "image/svg+xml", b"<svg/>", false),
        ("", "/topic/a", "Application/Octet-Stream; type=png", PICTURE, false),
        ("", "/app/a", "image/png", PICTURE, false),
        (RABBITMQ, "/topic/a", "image/png", PICTURE, false),
    ] {
        let (client, _peer, _connection) = start_as(spring().receipts(false), server).await;
        let cause = is_refused.then_some(Undeliverable::BinaryWithOtherType);
        let send = client.send(destination).header("content-type", content_type).body(body);
        assert_eq!(send.await.err(), cause.map(SendError::Undeliverable));
        let transaction = client.begin().await.unwrap();
        let send = transaction.send(destination).header("content-type", content_type).body(body);
        assert_eq!(send.await.err(), cause.map(Error::Undeliverable));
    }
}
