//! Requests with a reply, and temporary queues.

use core::assert_matches;
use core::error::Error as _;

use stomp_tokio::testing::Broker;
use stomp_tokio::{Error, SendError};
use tokio::time::Instant;

use crate::peer::{Peer, config, header, run_until_idle, secs, start, within_a_second};

const RABBITMQ: &str = "CONNECTED\nversion:1.2\nserver:RabbitMQ/4.2.5\n\n\0";

#[tokio::test(start_paused = true)]
async fn each_request_gets_its_own_reply_in_each_session_and_a_late_reply_is_dropped() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    let mut service = client.subscribe("/service").await.unwrap();
    for _ in 0..2 {
        let start = Instant::now();
        let late = client.request("/service", "late").timeout(secs(3)).await;
        assert_eq!((late.unwrap_err(), start.elapsed()), (Error::TimedOut, secs(3)));
        let request = |body| within_a_second(client.request("/service", body));
        let (a, b, ()) = tokio::join!(request("a"), request("b"), async {
            let [late, a, b] = [service.recv().await, service.recv().await, service.recv().await];
            for request in [late, b, a].map(Result::unwrap) {
                request.reply().unwrap().body(request.body().to_ascii_uppercase()).await.unwrap();
            }
        });
        assert_eq!([a.unwrap().body(), b.unwrap().body()], ["A", "B"]);
        broker.cut();
        run_until_idle().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_program_that_seeds_fastrand_does_not_get_the_reply_to_its_previous_run() {
    let broker = Broker::new();
    let service = broker.config().connect().await.unwrap();
    let mut requests = service.subscribe("/queue/service").ack_on_take().await.unwrap();
    let start_run = async || {
        fastrand::seed(7);
        broker.config().reply_queue("/queue/replies").connect().await.unwrap()
    };

    let first = start_run().await;
    let unanswered = first.request("/queue/service", "old").timeout(secs(3)).await;
    assert_eq!(unanswered.unwrap_err(), Error::TimedOut);
    first.disconnect().await;

    let second = start_run().await;
    let (reply, ()) =
        tokio::join!(within_a_second(second.request("/queue/service", "new")), async {
            for request in [requests.recv().await.unwrap(), requests.recv().await.unwrap()] {
                request.reply().unwrap().body(request.body().clone()).await.unwrap();
            }
        });
    assert_eq!(reply.unwrap().body(), "new");
}

#[tokio::test(start_paused = true)]
async fn a_request_that_can_get_no_reply_fails_at_once() {
    let broker = Broker::new();
    broker.refuse("/refused");
    let client = broker.config().connect().await.unwrap();
    let reserved_header = within_a_second(client.request("/a", "").header("reply-to", "/b")).await;
    assert_matches!(reserved_header, Err(Error::Refused(_)));
    let (lost, ()) = tokio::join!(within_a_second(client.request("/a", "")), async {
        run_until_idle().await;
        broker.cut();
    });
    assert_eq!(lost.unwrap_err(), Error::ConnectionLost);
    let rejected = within_a_second(client.request("/refused", "")).await.unwrap_err();
    assert_matches!(&rejected, Error::Rejected { message, .. } if message == "access_refused");
    let client = broker.config().reply_queue("/refused").connect().await.unwrap();
    assert_eq!(within_a_second(client.request("/a", "")).await.unwrap_err(), rejected);
}

#[tokio::test(start_paused = true)]
async fn rabbitmq_gets_no_subscribe_for_the_reply_queue() {
    let (config, mut peer) = Peer::attach(config());
    let client = config.connect_in_background();
    for _ in 0..2 {
        let (reply, ()) = tokio::join!(within_a_second(client.request("/a", "ping")), async {
            let mut connection = peer.answer(RABBITMQ).await;
            let frame = connection.confirm().await;
            let [queue, id] =
                ["reply-to", "correlation-id"].map(|name| header(&frame, name).unwrap());
            connection.deliver(&format!("{queue}\ncorrelation-id:{id}"), "pong").await;
        });
        assert_eq!(reply.unwrap().body(), "pong");
        run_until_idle().await;
    }
}

#[tokio::test(start_paused = true)]
async fn replies_to_a_temporary_queue_are_buffered_until_subscribe() {
    let (config, mut peer) = Peer::attach(config());
    let client = config.connect_in_background();
    let mut connection = peer.answer(RABBITMQ).await;
    connection.deliver("/temp-queue/mine", "evicted").await;
    for _ in 0..5 {
        connection.deliver("/temp-queue/other", &"x".repeat(100_000)).await;
    }
    connection.deliver("/temp-queue/mine", "early").await;
    run_until_idle().await;
    let mut replies = within_a_second(client.subscribe("/temp-queue/mine")).await.unwrap();
    connection.deliver("/temp-queue/mine", "late").await;
    for body in ["early", "late"] {
        assert_eq!(within_a_second(replies.recv()).await.unwrap().body(), body);
    }
    drop(replies);
    assert_eq!(connection.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn reply_is_refused_if_a_header_that_it_needs_is_malformed() {
    let (client, _peer, mut connection) = start(config().receipts(false)).await;
    let mut requests = connection.confirm_subscribe(client.subscribe("/a")).await;
    for (valid, line, lost) in [
        ("reply-to:/r", &b"correlation-id:\x9a\xf1"[..], Some("correlation-id")),
        ("reply-to:/r", b"correlation-id:a\0b", Some("correlation-id")),
        ("reply-to:/r", b"correlation-id:a\\x", Some("correlation-id")),
        ("correlation-id:1", b"reply-to:\xff", Some("reply-to")),
        ("reply-to:/r", b"correlation-id-2:\xff", None),
        ("reply-to:/r\ncorrelation-id:1", b"correlation-id:\xff", None),
    ] {
        let head = format!("MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/a\n{valid}\n");
        connection.write_bytes(&[head.as_bytes(), line, b"\n\n\0"].concat()).await;
        let request = within_a_second(requests.recv()).await.unwrap();
        assert_eq!(request.malformed_headers().collect::<Vec<_>>(), [line]);
        let reply = || request.reply().unwrap();
        for result in [reply().await, reply().start().await.await] {
            match (result, lost) {
                (Err(SendError::Refused(error)), Some(name)) => {
                    assert!(error.to_string().contains(name), "{error}");
                    assert!(SendError::Refused(error.clone()).source().is_none());
                    assert!(Error::Refused(error).source().is_none());
                }
                outcome => assert_eq!(outcome, (Ok(()), None)),
            }
            assert_eq!(connection.frame().await.starts_with("SEND"), lost.is_none());
        }
    }
}
