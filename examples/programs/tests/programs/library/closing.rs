//! Closing the sink succeeds only if DISCONNECT and all requests are confirmed. No reply is lost.

use futures_util::{FutureExt, SinkExt, StreamExt};
use stomp_programs::library::{Ack, Command, Error, Reply, Request};
use stomp_proto::Version;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, advance, sleep};

use super::{SECOND, connect, expect_wake, send, subscribe};

#[tokio::test(start_paused = true)]
async fn close_waits_for_the_confirmation_and_keeps_the_unread_replies() {
    // The receipts of 5,000 requests do not fit into the inbox.
    for count in [0, 1, 5000] {
        let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
        for number in 1..=count {
            connection.send(send("x", None).with_receipt(&format!("r{number}"))).await.unwrap();
            broker.read().await;
        }
        let closer = tokio::spawn(async move { (connection.close().await, connection) });
        assert!(broker.read().await.starts_with("DISCONNECT\n"));
        for number in 1..=count {
            broker.write(&format!("RECEIPT\nreceipt-id:{number}\n\n\0")).await;
        }
        sleep(SECOND).await;
        assert!(!closer.is_finished());
        broker.write(&format!("RECEIPT\nreceipt-id:{}\n\n\0", count + 1)).await;
        let (result, connection) = expect_wake(closer).await.unwrap();
        assert_eq!(result, Ok(()));
        let receipts = (1..=count).map(|number| Ok(Reply::Receipt(format!("r{number}"))));
        assert_eq!(expect_wake(connection.collect::<Vec<_>>()).await, receipts.collect::<Vec<_>>());
    }
}

#[tokio::test(start_paused = true)]
async fn close_fails_without_a_confirmation_and_the_stream_has_the_reason() {
    let error = Error::Broker { message: "no".into(), receipt: None };
    for (answer, reason) in [("ERROR\nmessage:no\n\n\0", Some(Err(error))), ("", None)] {
        let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
        connection.send(Command::Disconnect.into()).await.unwrap();
        broker.write(answer).await;
        broker.0.shutdown().await.unwrap();
        assert_eq!(expect_wake(connection.close()).await, Err(Error::Closed));
        assert_eq!(expect_wake(connection.next()).await, reason);
    }
}

/// Sends the requests and DISCONNECT to a broker that sends only the receipts with these numbers, and
/// then confirms DISCONNECT. Checks the result for each way to end, whichever half sees it first.
async fn check_ending(requests: &[Request], confirmed: &[usize], expected: Result<(), Error>) {
    let ids: Vec<_> = requests.iter().filter_map(|request| request.receipt.clone()).collect();
    for disconnect in
        [None, Some(Command::Disconnect.into()), Some(Command::Disconnect.with_receipt("bye"))]
    {
        for is_reader_first in [false, true] {
            let (connection, mut broker) = connect(Version::V1_2, "0,0").await;
            let (mut sink, stream) = connection.split();
            for request in requests.iter().chain(&disconnect) {
                sink.send(request.clone()).await.unwrap();
            }
            if disconnect.is_none() {
                assert_eq!(sink.close().now_or_never(), None);
            }
            while !broker.read().await.starts_with("DISCONNECT\n") {}
            for number in confirmed.iter().chain([&(ids.len() + 1)]) {
                broker.write(&format!("RECEIPT\nreceipt-id:{number}\n\n\0")).await;
            }
            if !is_reader_first {
                assert_eq!(expect_wake(sink.close()).await, expected, "{requests:?}");
            }
            let replies: Vec<_> = expect_wake(stream.collect()).await;
            assert_eq!(expect_wake(sink.close()).await, expected, "{requests:?}");

            let mut items: Vec<_> = confirmed
                .iter()
                .map(|number| Ok(Reply::Receipt(ids[number - 1].clone())))
                .collect();
            if let Err(error) = &expected {
                items.push(Err(error.clone()));
            } else if let Some(Request { receipt: Some(id), .. }) = &disconnect {
                items.push(Ok(Reply::Receipt(id.clone())));
            }
            assert_eq!(replies, items, "{requests:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn close_and_stream_fail_if_a_receipt_is_missing() {
    let requests = [
        send("x", None).with_receipt("sent"),
        send("x", None).into(),
        subscribe("s", Ack::Auto).with_receipt("subscribed"),
    ];
    check_ending(&requests, &[2, 1], Ok(())).await;
    for confirmed in [&[][..], &[1], &[2]] {
        check_ending(&requests, confirmed, Err(Error::Closed)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn receipt_of_a_send_in_a_transaction_is_required_only_after_commit() {
    let begin = |id: &str| Request::from(Command::Begin { transaction: id.into() });
    let commit = |id: &str| Request::from(Command::Commit { transaction: id.into() });
    let abort = Request::from(Command::Abort { transaction: "t".into() });
    for (rest, if_missing) in [
        (vec![], Ok(())),
        (vec![abort.clone()], Ok(())),
        (vec![commit("t")], Err(Error::Closed)),
        (vec![begin("other"), commit("other")], Ok(())),
        (vec![abort, begin("t"), commit("t")], Ok(())),
    ] {
        let mut requests = vec![begin("t"), send("x", Some("t")).with_receipt("sent")];
        requests.extend(rest);
        check_ending(&requests, &[], if_missing).await;
        check_ending(&requests, &[1], Ok(())).await;
    }
    // The exemption does not cover a SEND outside the open transaction.
    check_ending(&[begin("t"), send("x", None).with_receipt("sent")], &[], Err(Error::Closed))
        .await;
}

#[tokio::test(start_paused = true)]
async fn stream_fails_if_the_broker_answers_disconnect_by_closing_and_a_receipt_is_missing() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    connection.send(send("x", None).with_receipt("sent")).await.unwrap();
    connection.send(Command::Disconnect.into()).await.unwrap();
    broker.0.shutdown().await.unwrap();
    assert_eq!(expect_wake(connection.collect::<Vec<_>>()).await, [Err(Error::Closed)]);
}

#[tokio::test(start_paused = true)]
async fn both_halves_see_the_timeout_of_a_close() {
    let (connection, _broker) = connect(Version::V1_2, "0,0").await;
    let (mut sink, mut stream) = connection.split();
    let reader = tokio::spawn(async move { stream.next().await });
    sleep(SECOND).await;
    let start = Instant::now();
    assert_eq!(expect_wake(sink.close()).await, Err(Error::Closed));
    assert_eq!(expect_wake(reader).await.unwrap(), Some(Err(Error::TimedOut)));
    assert_eq!(start.elapsed().as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn reader_sees_a_timeout_that_close_finds_before_the_timer_fires() {
    let (connection, _broker) = connect(Version::V1_2, "0,0").await;
    let (mut sink, mut stream) = connection.split();
    let reader = tokio::spawn(async move { stream.next().await });
    sink.send(Command::Disconnect.into()).await.unwrap();
    sleep(SECOND).await;
    // Awaiting this would let the runtime fire the timer.
    let _ = advance(4 * SECOND).now_or_never();
    let start = Instant::now();
    assert_eq!(expect_wake(sink.close()).await, Err(Error::Closed));
    assert_eq!(expect_wake(reader).await.unwrap(), Some(Err(Error::TimedOut)));
    assert_eq!(Instant::now(), start);
}

#[tokio::test(start_paused = true)]
async fn close_is_refused_while_too_many_messages_are_unread() {
    for (count, expected) in [(15, Ok(())), (17, Err(Error::Busy))] {
        let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
        connection.send(subscribe("s", Ack::Auto).into()).await.unwrap();
        tokio::spawn(async move {
            broker.read().await;
            broker.read().await;
            let head = "MESSAGE\nsubscription:s\nmessage-id:m\ndestination:/q";
            let body = "x".repeat(1 << 20);
            let frame = format!("{head}\ncontent-length:{}\n\n{body}\0", body.len());
            for _ in 0..count {
                broker.write(&frame).await;
            }
            broker.write("RECEIPT\nreceipt-id:1\n\n\0").await;
        });
        assert_eq!(expect_wake(connection.close()).await, expected);
        for _ in 0..count {
            assert!(matches!(expect_wake(connection.next()).await, Some(Ok(Reply::Message(_)))));
        }
        assert_eq!(expect_wake(connection.close()).await, Ok(()));
    }
}
