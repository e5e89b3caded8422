//! The order of messages, and the results that their senders get.

use std::assert_matches;

use futures_util::future::{join_all, try_join_all};
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use stomp_tokio::proto::Limits;
use stomp_tokio::testing::Broker;
use stomp_tokio::{ContentLength, Error, Resend, SendError};
use tokio::time::{Instant, sleep};

use crate::peer::{
    RABBITMQ, assert_pending, config, header, run_until_idle, secs, start, start_as,
    within_a_second,
};

const UNKNOWN: Result<(), SendError> = Err(SendError::Unknown { received: false });

#[tokio::test(start_paused = true)]
async fn messages_that_are_awaited_together_keep_their_order() {
    for max_pending in [1, 50, usize::MAX] {
        let broker = Broker::new();
        let client = broker.config().max_pending(max_pending).connect().await.unwrap();
        let send = |number: u32| {
            let send = client.send("/queue/a").body(number.to_string());
            if number.is_multiple_of(7) { send.no_receipt() } else { send }.into_future()
        };
        try_join_all((0..500).map(send)).await.unwrap();
        stream::iter(500..1000).map(send).buffered(200).try_collect::<()>().await.unwrap();
        let bodies: Vec<_> = broker.received().iter().map(|frame| frame.body().clone()).collect();
        assert_eq!(bodies, (0..1000).map(|number| number.to_string()).collect::<Vec<_>>());
    }
}

#[tokio::test(start_paused = true)]
async fn resent_messages_keep_their_order() {
    let limits = Limits { max_outbox_len: 5000, ..Limits::CLIENT };
    let (client, mut peer, mut connection) =
        start(config().resend(Resend::AtLeastOnce).limits(limits)).await;
    let send = |number: u32| client.send(number.to_string()).body(vec![b'x'; 2000]).into_future();
    let (results, ()) = tokio::join!(try_join_all((0..20).map(send)), async {
        for count in [20, 1] {
            for _ in 0..count {
                connection.frame().await;
            }
            drop(connection);
            connection = peer.accept().await;
        }
        for number in 0..20 {
            assert_eq!(
                header(&connection.confirm().await, "destination").unwrap(),
                number.to_string()
            );
        }
    });
    results.unwrap();
}

#[tokio::test(start_paused = true)]
async fn error_is_ambiguous_while_an_earlier_frame_without_a_receipt_is_unconfirmed() {
    for is_confirmed in [false, true] {
        let (client, _peer, mut connection) = start(config()).await;
        client.send("/a").no_receipt().await.unwrap();
        connection.frame().await;
        if is_confirmed {
            connection.confirm_call(client.send("/b")).await.0.unwrap();
        }
        let receipt = client.send("/c").start().await;
        connection.frame().await;
        connection.write("ERROR\nmessage:no\n\n\0").await;
        assert_eq!(within_a_second(receipt).await == UNKNOWN, !is_confirmed);
    }
}

#[tokio::test(start_paused = true)]
async fn error_frame_is_read_after_a_failed_write() {
    let (client, _peer, mut connection) = start(config().resend(Resend::AtLeastOnce)).await;
    let receipt = client.send("/a").body(vec![b'x'; 1 << 20]).start().await;
    run_until_idle().await;
    connection
        .write("ERROR\nmessage:too large\nreceipt-id:1\n\nat most 1 KiB\nat Broker.java\0")
        .await;
    drop(connection);
    let error = within_a_second(receipt).await.unwrap_err().to_string();
    assert_eq!(error, r#"broker refused the message: "too large": "at most 1 KiB""#);
    let last = client.state().last_error.unwrap().to_string();
    assert!(last.starts_with("broker.test:61613: ") && last.contains("at most 1 KiB"), "{last}");
}

#[tokio::test(start_paused = true)]
async fn message_that_ends_each_session_fails_and_the_next_one_is_sent() {
    let (client, mut peer, mut connection) = start(config().resend(Resend::AtLeastOnce)).await;
    let (poison, next) = (client.send("/poison").start().await, client.send("/next").start().await);
    while header(&connection.frame().await, "destination") == Some("/poison") {
        assert!(client.state().sessions <= 10);
        drop(connection);
        connection = peer.accept().await;
    }
    drop(connection);
    peer.accept().await.confirm().await;
    assert_eq!((within_a_second(poison).await, within_a_second(next).await), (UNKNOWN, Ok(())));
}

#[tokio::test(start_paused = true)]
async fn start_waits_only_at_max_pending_and_flush_waits_for_the_receipts() {
    let (client, _peer, mut connection) = start(config().max_pending(2)).await;
    let first = within_a_second(client.send("/1").start()).await;
    drop(within_a_second(client.send("/2").start()).await);
    assert_pending(client.send("/3").start()).await;
    connection.confirm().await;
    within_a_second(first).await.unwrap();
    assert_pending(client.flush()).await;
    assert_eq!(header(&connection.confirm().await, "destination"), Some("/2"));
    within_a_second(client.flush()).await.unwrap();
    assert_eq!(connection.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn flush_waits_until_a_message_without_receipt_is_written_and_reports_its_loss_once() {
    let (client, _peer, mut connection) = start(config()).await;
    let large = || client.send("/a").body(vec![b'x'; 10_000]).no_receipt();
    large().await.unwrap();
    assert_pending(client.flush()).await;
    tokio::join!(within_a_second(client.flush()), connection.frame()).0.unwrap();
    large().await.unwrap();
    drop(connection);
    assert_eq!(within_a_second(client.flush()).await, Err(Error::ConnectionLost));
    assert_eq!(within_a_second(client.flush()).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn content_length_can_be_left_out_unless_the_body_has_a_nul() {
    let (client, _peer, mut connection) = start(config()).await;
    let text = |body| client.send("/a").body(body).content_length(ContentLength::Omit).no_receipt();
    assert_matches!(text("a\0b").await, Err(SendError::Refused(_)));
    text("text").await.unwrap();
    assert_eq!(connection.frame().await, "SEND\ndestination:/a\npersistent:true\n\ntext");
}

#[tokio::test(start_paused = true)]
async fn cancelled_begin_is_aborted() {
    let (client, _peer, mut connection) = start(config()).await;
    assert!(client.begin().now_or_never().is_none());
    assert_eq!(connection.frame().await, "BEGIN\ntransaction:1\n\n");
    assert_eq!(connection.frame().await, "ABORT\ntransaction:1\n\n");
}

#[tokio::test(start_paused = true)]
async fn flush_reports_a_loss_to_each_clone_that_may_be_affected() {
    let (client, _peer, connection) = start(config()).await;
    let (other, bystander) = (client.clone(), client.clone());
    client.send("/a").body(vec![b'x'; 10_000]).no_receipt().await.unwrap();
    other.send("/a").no_receipt().await.unwrap();
    drop(connection);
    run_until_idle().await;
    assert_eq!(client.clone().flush().await, Err(Error::ConnectionLost));
    assert_eq!(client.clone().flush().await, Ok(()));
    for clone in [other, bystander, client] {
        assert_eq!(
            [clone.flush().await, clone.flush().await],
            [Err(Error::ConnectionLost), Ok(())]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn message_expires_while_the_broker_is_not_reading() {
    let (client, _peer, mut connection) = start(config()).await;
    let send = |to, lifetime| client.send(to).expires(secs(lifetime)).no_receipt();
    send("/large", 1).body(vec![b'x'; 5000]).await.unwrap();
    assert_eq!(send("/expired", 5).await, Err(SendError::Expired));
    assert_eq!(send("/expired", 5).receipt(true).await, Err(SendError::Expired));
    assert_pending(send("/in-time", 5)).await;
    for destination in [Some("/large"), Some("/in-time"), None] {
        assert_eq!(header(&connection.frame().await, "destination"), destination);
    }
}

#[tokio::test(start_paused = true)]
async fn disconnect_waits_for_pending_receipts_within_its_timeout() {
    for (delay, result) in [(20, Ok(())), (55, Err(SendError::Unknown { received: true }))] {
        let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
        let (receipt, start) = (client.send("/a").start().await, Instant::now());
        tokio::join!(client.disconnect(), async {
            connection.frame().await;
            sleep(secs(delay - 2)).await;
            assert_eq!(connection.frame().await, "");
            sleep(secs(1)).await;
            if result.is_ok() {
                connection.write("RECEIPT\nreceipt-id:1\n\n\0").await;
            }
            assert!(connection.confirm().await.starts_with("DISCONNECT"));
        });
        assert_eq!((receipt.await, start.elapsed()), (result, secs(delay)));
    }
}

#[tokio::test(start_paused = true)]
async fn cancelled_send_does_not_delay_disconnect() {
    let (client, _peer, mut connection) = start(config()).await;
    connection.confirm_call(client.send("/a")).await.0.unwrap();
    assert_pending(client.send("/a")).await;
    connection.frame().await;
    let ((), frame) = connection.confirm_call(client.disconnect()).await;
    assert!(frame.starts_with("DISCONNECT"));
}

#[tokio::test(start_paused = true)]
async fn messages_of_two_lost_sessions_are_resent_one_at_a_time() {
    let (client, mut peer, mut connection) = start(config().resend(Resend::AtLeastOnce)).await;
    let send = |destination| client.send(destination).start();
    let old = [send("/1").await, send("/2").await, send("/3").await];
    for _ in 0..2 {
        assert_eq!(connection.read_available().await.matches("SEND").count(), 3);
        drop(connection);
        connection = peer.accept().await;
    }
    let (new, ()) = tokio::join!(join_all(["/4", "/5"].map(send)), async {
        for expected in [&["/1"][..], &["/2"], &["/3"], &["/4", "/5"]] {
            let written = connection.read_available().await;
            let frames: Vec<_> = written.split_terminator('\0').collect();
            let destinations = frames.iter().map(|frame| header(frame, "destination").unwrap());
            assert_eq!(destinations.collect::<Vec<_>>(), expected);
            for receipt in frames.iter().map(|frame| header(frame, "receipt").unwrap()) {
                connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
            }
        }
    });
    within_a_second(try_join_all(old.into_iter().chain(new))).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn resent_message_that_times_out_does_not_block_the_next_one() {
    let config = config().resend(Resend::AtLeastOnce).receipt_timeout(secs(9));
    let (client, mut peer, mut connection) = start(config).await;
    let old = client.send("/old").start().await;
    for _ in 0..2 {
        connection.frame().await;
        drop(connection);
        connection = peer.accept_as(RABBITMQ).await;
    }
    sleep(secs(5)).await;
    let (new, ()) = tokio::join!(client.send("/new").into_future(), async {
        connection.frame().await;
        assert_eq!(connection.frame().await, "");
        assert_eq!(old.await, Err(SendError::TimedOut));
        connection.confirm().await;
    });
    assert_eq!(new, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn receipt_header_of_the_application_is_refused() {
    let (client, _peer, mut connection) = start(config()).await;
    let result = within_a_second(client.send("/a").header("receipt", "mine")).await;
    assert_matches!(result, Err(SendError::Refused(_)));
    assert_eq!(connection.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn receipt_timeout_fails_only_its_message() {
    let (client, _peer, mut connection) =
        start_as(config().receipt_timeout(secs(2)), RABBITMQ).await;
    assert_eq!(client.send("/a").await, Err(SendError::TimedOut));
    connection.frame().await;
    assert_eq!(connection.confirm_call(client.send("/b")).await.0, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn dropping_the_last_handle_writes_what_was_sent_and_disconnects() {
    let (client, _peer, mut connection) = start(config()).await;
    client.send("/a").body("last").no_receipt().await.unwrap();
    drop(client);
    assert!(connection.frame().await.ends_with("\n\nlast"));
    assert!(connection.confirm().await.starts_with("DISCONNECT\nreceipt:"));
    let start = Instant::now();
    assert_eq!(connection.read_available().await, "");
    assert_eq!(start.elapsed(), secs(0), "the stream has ended");
}
