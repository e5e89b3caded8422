//! How a subscription begins, continues in the next session, and ends.

use core::assert_matches;
use core::pin::pin;

use futures_util::FutureExt;
use stomp_tokio::proto::Limits;
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, EndReason, Error, Overflow, Profile};
use tokio::time::{Instant, sleep};

use crate::acknowledgements::confirm_all;
use crate::logs::warnings;
use crate::peer::{
    ACTIVEMQ, ARTEMIS, RABBITMQ, STOMP_BROKER, assert_pending, config, header, run_until_idle,
    secs, start, start_as, within_a_second,
};

#[tokio::test(start_paused = true)]
async fn cancelled_or_timed_out_subscribe_is_undone() {
    let (client, mut peer, mut connection) = start(config().receipt_timeout(secs(2))).await;
    assert_pending(client.subscribe("/a")).await;
    assert_eq!(client.subscribe("/a").await.unwrap_err(), Error::NoReceipt);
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
    let early = connection.confirm_subscribe(client.subscribe("/a")).await;
    let late = connection.confirm_subscribe(client.subscribe("/b")).await;
    drop(connection);
    run_until_idle().await;
    drop(early);
    let mut connection = peer.answer("").await;
    drop(late);
    connection.write("CONNECTED\nversion:1.2\n\n\0").await;
    assert_eq!(connection.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn refused_resubscribe_ends_only_that_subscription() {
    let (client, mut peer, mut connection) = start(config()).await;
    let mut gone = connection.confirm_subscribe(client.subscribe("/gone")).await;
    let mut good = connection.confirm_subscribe(client.subscribe("/good")).await;
    drop(connection);
    // An ERROR about a shutdown does not count as a refusal.
    for error in ["broker is shutting down", "not_found"] {
        let mut connection = peer.accept().await;
        assert_eq!(header(&connection.frame().await, "destination"), Some("/gone"));
        connection.write(&format!("ERROR\nmessage:{error}\n\nwhy\0")).await;
    }
    assert!(within_a_second(gone.recv()).await.is_err());
    let (message, explanation) = ("not_found".to_owned(), "why".to_owned());
    assert_eq!(gone.end_reason(), Some(EndReason::Rejected { message, explanation }));
    let mut connection = peer.accept().await;
    assert_eq!(header(&connection.confirm().await, "destination"), Some("/good"));
    connection.deliver("2", "a").await;
    assert_eq!(within_a_second(good.recv()).await.unwrap().body(), "a");
}

#[tokio::test(start_paused = true)]
async fn subscription_ends_if_the_next_session_cannot_encode_its_headers() {
    let (client, mut peer, mut connection) = start(config()).await;
    let mut jobs =
        connection.confirm_subscribe(client.subscribe("/a").header("selector", "a\nb")).await;
    drop(connection);
    let _connection = peer.answer("CONNECTED\n\n\0").await;
    assert!(within_a_second(jobs.recv()).await.is_err());
    assert_eq!(jobs.end_reason(), Some(EndReason::NotRenewed));
}

#[tokio::test(start_paused = true)]
async fn unsubscribe_after_the_end_is_stale_while_connected() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    for headers in [&[][..], &[("durable", "true")]] {
        let mut events = client.subscribe("/topic/a").await.unwrap();
        events.drain();
        assert!(events.recv().await.is_err());
        assert_eq!(events.unsubscribe_with(headers).await, Err(Error::Stale));
    }

    // The first UNSUBSCRIBE is not confirmed yet.
    let (client, _peer, mut connection) = start(config()).await;
    let mut events = connection.confirm_subscribe(client.subscribe("/topic/a")).await;
    events.drain();
    assert_eq!(events.unsubscribe_with(&[("durable", "true")]).await, Err(Error::Stale));
}

#[tokio::test(start_paused = true)]
async fn rabbitmq_error_after_unsubscribe_is_not_fatal() {
    let (client, _peer, mut connection) = start(config()).await;
    drop(connection.confirm_subscribe(client.subscribe("/a")).await);
    let receipt = client.send("/b").start().await;
    connection.frame().await;
    connection.write("ERROR\nmessage:Subscription not found\n\n\0").await;
    connection.confirm().await;
    assert_eq!(within_a_second(receipt).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn id_prefetch_and_the_headers_of_unsubscribe_reach_the_broker() {
    let (client, _peer, mut connection) = start(config()).await;
    let subscribe = client.subscribe("/topic/a").id("2").prefetch(7);
    let (durable, frame) = connection.confirm_call(subscribe).await;
    let values = ["id", "prefetch-count", "activemq.prefetchSize"].map(|name| header(&frame, name));
    assert_eq!(
        values,
        [Some("2"), Some("7"), None],
        "in `auto` mode, Artemis would stall at the last"
    );
    assert_matches!(client.subscribe("/b").id("2").await, Err(Error::Refused(_)));
    let (_other, frame) = connection.confirm_call(client.subscribe("/b")).await;
    assert_eq!(header(&frame, "id"), Some("3"));
    let unsubscribe = durable.unwrap().unsubscribe_with(&[("durable", "true")]);
    let (ended, frame) = connection.confirm_call(unsubscribe).await;
    assert!(ended.is_ok() && frame.starts_with("UNSUBSCRIBE\nid:2\ndurable:true\n"), "{frame}");
    assert_eq!(connection.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn nack_redelivers_a_message_unless_requeue_is_false() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    let mut jobs = client.subscribe("/topic/a").ack_mode(AckMode::Client).await.unwrap();
    let mut copies = client.subscribe("/topic/a").await.unwrap();
    broker.put("/topic/a", "poison");
    within_a_second(jobs.recv()).await.unwrap().nack().await.unwrap();
    within_a_second(jobs.recv()).await.unwrap().nack_with(&[("requeue", "false")]).await.unwrap();
    assert_pending(jobs.recv()).await;
    assert_eq!(within_a_second(copies.recv()).await.unwrap().body(), "poison");
}

#[tokio::test(start_paused = true)]
async fn drain_in_auto_mode_returns_the_messages_in_flight() {
    let (client, _peer, mut connection) = start(config()).await;
    let mut jobs = connection.confirm_subscribe(client.subscribe("/a").capacity(1)).await;
    connection.deliver("1", "before").await;
    jobs.drain();
    jobs.drain();
    run_until_idle().await;
    connection.deliver("1", "in flight").await;
    assert!(connection.confirm().await.starts_with("UNSUBSCRIBE"));
    for body in ["before", "in flight"] {
        assert_eq!(within_a_second(jobs.recv()).await.unwrap().body(), body);
    }
    assert!(within_a_second(jobs.recv()).await.is_err());
    assert_eq!(jobs.end_reason(), Some(EndReason::Drained));
}

#[tokio::test(start_paused = true)]
async fn drain_in_client_mode_writes_acks_before_unsubscribe() {
    let (client, _peer, mut connection) = start(config()).await;
    let mut jobs =
        connection.confirm_subscribe(client.subscribe("/a").ack_mode(AckMode::Client)).await;
    connection.deliver("1", "before").await;
    run_until_idle().await;
    jobs.drain();
    connection.deliver("1", "after").await;
    while let Ok(job) = within_a_second(jobs.recv()).await {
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
    let (jobs, ()) = tokio::join!(within_a_second(client.subscribe("/a")), async {
        connection.frame().await;
        connection.deliver("1", "a").await;
    });
    assert_eq!(jobs.unwrap().recv().await.unwrap().body(), "a");
    sleep(secs(60)).await;
    for is_logged in [true, false] {
        let _receipt = client.send("/a").start().await;
        sleep(secs(4)).await;
        assert_eq!(warnings(), "");
        sleep(secs(2)).await;
        assert_eq!(warnings().contains("Config::"), is_logged);
    }
}

/// The frames with which the client returns the untaken messages `b` and `c`.
const RETURNED: &str = "ACK:a BEGIN NACK:b NACK:c UNSUBSCRIBE:1 COMMIT";
/// The frames if it does not return them.
const KEPT: &str = "ACK:a UNSUBSCRIBE:1";

#[tokio::test(start_paused = true)]
async fn untaken_messages_are_returned_where_the_broker_would_keep_them() {
    for (server, mode, frames) in [
        (RABBITMQ, AckMode::ClientIndividual, RETURNED),
        (RABBITMQ, AckMode::Client, RETURNED),
        (RABBITMQ, AckMode::Auto, "UNSUBSCRIBE:1"),
        (STOMP_BROKER, AckMode::ClientIndividual, RETURNED),
        // A cumulative NACK would also cover the messages that the application holds.
        (STOMP_BROKER, AckMode::Client, KEPT),
        (ACTIVEMQ, AckMode::ClientIndividual, KEPT),
        ("", AckMode::ClientIndividual, KEPT),
    ] {
        for end in ["drop", "unsubscribe", "refused unsubscribe", "drain"] {
            // With the smaller limit, each frame fills the outbox.
            for max_outbox_len in [1, 1 << 20] {
                let limits = Limits { max_outbox_len, ..Limits::CLIENT };
                let (client, _peer, mut connection) =
                    start_as(config().limits(limits), server).await;
                let mut jobs =
                    connection.confirm_subscribe(client.subscribe("/a").ack_mode(mode)).await;
                connection.deliver("1", "a").await;
                connection.deliver("1", "b").await;
                let job = jobs.recv().await.unwrap();
                if end == "drain" {
                    jobs.drain();
                    run_until_idle().await;
                }
                connection.deliver("1", "c").await;
                run_until_idle().await;
                job.ack().await.unwrap();
                let work = async {
                    match end {
                        "unsubscribe" => jobs.unsubscribe().await.unwrap(),
                        "refused unsubscribe" => {
                            let result = jobs.unsubscribe_with(&[("id", "2")]).await;
                            assert_matches!(result, Err(Error::Refused(_)));
                        }
                        _ => drop(jobs),
                    }
                };
                let ((), written) = tokio::join!(work, confirm_all(&mut connection));
                assert_eq!(written, frames, "{server} {mode:?}, {end}, {max_outbox_len}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn returning_messages_stays_within_the_limit_of_open_transactions() {
    for (server, open, aborted, is_returned) in [
        (STOMP_BROKER, 1023, 0, true),
        (STOMP_BROKER, 1024, 0, false),
        (STOMP_BROKER, 1024, 1, true),
        (RABBITMQ, 1024, 0, true),
    ] {
        for is_dropped in [true, false] {
            let (client, _peer, mut connection) = start_as(config(), server).await;
            let jobs = connection.confirm_subscribe(client.subscribe("/a").ack_on_take()).await;
            connection.deliver("1", "a").await;
            let mut transactions = Vec::new();
            for _ in 0..open {
                transactions.push(client.begin().await.unwrap());
            }
            transactions.truncate(open - aborted);
            confirm_all(&mut connection).await;
            let work =
                async { if is_dropped { drop(jobs) } else { jobs.unsubscribe().await.unwrap() } };
            let ((), written) = tokio::join!(work, confirm_all(&mut connection));
            let frames =
                if is_returned { "BEGIN NACK:a UNSUBSCRIBE:1 COMMIT" } else { "UNSUBSCRIBE:1" };
            assert_eq!(written, frames, "{server} {open} {aborted} {is_dropped}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn last_allowed_begin_waits_until_untaken_messages_are_returned() {
    let limits = Limits { max_outbox_len: 1, ..Limits::CLIENT };
    let (client, _peer, mut connection) = start_as(config().limits(limits), STOMP_BROKER).await;
    let jobs =
        connection.confirm_subscribe(client.subscribe("/a").ack_on_take().prefetch(500)).await;
    let mut transactions = Vec::new();
    for _ in 0..1023 {
        transactions.push(client.begin().await.unwrap());
        // So many frames would fill the pipe.
        connection.frame().await;
    }
    for number in 0..500 {
        connection.deliver("1", &number.to_string()).await;
    }
    confirm_all(&mut connection).await;
    drop(jobs);
    let begin = async {
        // The task yields after a write, so the outbox has capacity when the call arrives.
        tokio::task::yield_now().await;
        client.begin().await
    };
    let (last, written) = tokio::join!(begin, confirm_all(&mut connection));
    assert!(last.is_ok());
    assert!(written.ends_with("NACK:499 UNSUBSCRIBE:1 COMMIT BEGIN"), "{written}");
}

#[tokio::test(start_paused = true)]
async fn message_is_not_returned_if_a_nack_could_do_harm() {
    for (profile, line, is_returned) in [
        // A classic queue has no delivery limit.
        (Profile::RabbitMq, "redelivered:true", true),
        (Profile::RabbitMq, "x-delivery-count:0", true),
        (Profile::RabbitMq, "x-delivery-count:1", false),
        (Profile::RabbitMq, "x-delivery-count:9", false),
        (Profile::RabbitMq, "x-delivery-count:10", false),
        (Profile::RabbitMq, "x-delivery-count:many", false),
        (Profile::StompBroker, "x-delivery-count:0", true),
        (Profile::StompBroker, "x-delivery-count:1", false),
        (Profile::RabbitMq, "x-stream-offset:7", false),
        (Profile::RabbitMq, "x-stream-offset:7\nx-delivery-count:0", false),
        // A Spring application may reorder the frames of the transaction.
        (Profile::Spring, "a:b", false),
    ] {
        let (client, _peer, mut connection) = start_as(config().profile(profile), RABBITMQ).await;
        let jobs = connection.confirm_subscribe(client.subscribe("/a").ack_on_take()).await;
        let head = "subscription:1\nmessage-id:a\nack:a\ndestination:/a";
        connection.write(&format!("MESSAGE\n{head}\n{line}\n\n\0")).await;
        // A later message must not overtake one that stays.
        connection.deliver("1", "fresh").await;
        run_until_idle().await;
        drop(jobs);
        let frames = connection.read_available().await;
        assert_eq!(frames.contains("NACK"), is_returned, "{line}: {frames}");
        assert_eq!(frames.contains("requeue:true"), is_returned, "{line}: {frames}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_first_thousand_current_messages_are_returned() {
    let (client, mut peer, mut connection) = start_as(config(), RABBITMQ).await;
    let jobs = client.subscribe("/a").ack_mode(AckMode::Client).overflow(Overflow::Buffer);
    let jobs = connection.confirm_subscribe(jobs).await;
    connection.deliver("1", "stale").await;
    drop(connection);
    let mut connection = peer.accept_as(RABBITMQ).await;
    connection.confirm().await;
    for number in 0..1100 {
        connection.deliver("1", &number.to_string()).await;
    }
    run_until_idle().await;
    drop(jobs);
    let nacks = (0..1000).map(|number| format!("NACK:{number}")).collect::<Vec<_>>().join(" ");
    assert_eq!(confirm_all(&mut connection).await, format!("BEGIN {nacks} UNSUBSCRIBE:1 COMMIT"));
}

#[tokio::test(start_paused = true)]
async fn reused_id_waits_for_the_receipt_of_the_old_unsubscribe() {
    for mode in [AckMode::Auto, AckMode::ClientIndividual] {
        for end in ["drop", "cancelled unsubscribe", "drain", "drain with a message"] {
            let (client, _peer, mut connection) = start(config()).await;
            let subscribe = || client.subscribe("/a").id("jobs").ack_mode(mode);
            let mut old = connection.confirm_subscribe(subscribe()).await;
            connection.deliver("jobs", "first").await;
            let message = old.recv().await;
            if !end.ends_with("message") {
                drop(message);
            }
            if end.starts_with("drain") {
                old.drain();
            }
            if end == "cancelled unsubscribe" {
                assert!(old.unsubscribe().now_or_never().is_none());
            } else {
                drop(old);
            }

            let mut new = pin!(subscribe().into_future());
            assert_pending(&mut new).await;
            let unsubscribe = connection.frame().await;
            connection.deliver("jobs", "old").await;
            assert_pending(&mut new).await;
            assert_eq!(connection.frame().await, "", "{mode:?}, {end}");
            let receipt = header(&unsubscribe, "receipt").unwrap();
            connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
            assert!(connection.confirm().await.starts_with("SUBSCRIBE"));
            connection.deliver("jobs", "new").await;
            assert_eq!(within_a_second(new).await.unwrap().recv().await.unwrap().body(), "new");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn generated_id_avoids_the_id_of_an_unconfirmed_unsubscribe() {
    let (client, _peer, mut connection) = start(config()).await;
    drop(connection.confirm_subscribe(client.subscribe("/a").id("2")).await);
    connection.frame().await;
    let (_new, frame) = connection.confirm_call(client.subscribe("/b")).await;
    assert_eq!(header(&frame, "id"), Some("3"));
}

#[tokio::test(start_paused = true)]
async fn reused_id_does_not_wait_for_a_receipt_that_cannot_come() {
    let (client, _peer, mut connection) = start(config().receipts(false)).await;
    drop(client.subscribe("/a").id("a").await.unwrap());
    let _new = within_a_second(client.subscribe("/a").id("a")).await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "SUBSCRIBE:a UNSUBSCRIBE:a SUBSCRIBE:a");

    // The session ends.
    let (client, mut peer, mut connection) = start(config()).await;
    drop(connection.confirm_subscribe(client.subscribe("/a").id("a")).await);
    let (new, frames) = tokio::join!(client.subscribe("/a").id("a").into_future(), async {
        sleep(secs(60)).await;
        drop(connection);
        confirm_all(&mut peer.accept().await).await
    });
    assert_eq!((new.is_ok(), &*frames), (true, "SUBSCRIBE:a"));

    // The server sends no receipts at all, and only a message confirms a SUBSCRIBE.
    let (client, _peer, mut connection) = start(config()).await;
    let start = Instant::now();
    for _ in 0..3 {
        let (jobs, ()) = tokio::join!(client.subscribe("/a").id("a").into_future(), async {
            while !connection.frame().await.starts_with("SUBSCRIBE") {
                assert!(start.elapsed() < secs(10));
            }
            connection.deliver("a", "job").await;
        });
        jobs.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn receipt_of_an_unsubscribe_neither_exceeds_its_limit_nor_causes_a_reconnect() {
    let limits = Limits { max_pending_receipts: 1, ..Limits::CLIENT };
    let (client, _peer, mut connection) = start(config().limits(limits)).await;
    let first = connection.confirm_subscribe(client.subscribe("/a").id("a")).await;
    let second = connection.confirm_subscribe(client.subscribe("/b").id("b")).await;
    drop((first, second));
    let (sent, frames) = tokio::join!(within_a_second(client.send("/c")), async {
        run_until_idle().await;
        confirm_all(&mut connection).await
    });
    assert_eq!((sent, &*frames), (Ok(()), "UNSUBSCRIBE:a UNSUBSCRIBE:b SEND"));
}

#[tokio::test(start_paused = true)]
async fn reused_id_gets_no_message_that_is_delivered_after_the_receipt() {
    assert_reused_id_gets_no_late_message(ACTIVEMQ).await;
    assert_reused_id_gets_no_late_message(ARTEMIS).await;
}

async fn assert_reused_id_gets_no_late_message(server: &str) {
    let (client, mut peer, mut connection) = start_as(config(), server).await;
    let subscribe = || client.subscribe("/topic/a").id("jobs");
    let (mut jobs, mut old_id) =
        (connection.confirm_subscribe(subscribe()).await, "jobs".to_owned());
    for _ in 0..2 {
        connection.confirm_call(jobs.unsubscribe()).await.0.unwrap();
        let (new, frame) = connection.confirm_call(subscribe()).await;
        let id = header(&frame, "id").unwrap();
        connection.deliver("jobs", "old").await;
        connection.deliver(&old_id, "old").await;
        connection.deliver(id, "new").await;
        jobs = new.unwrap();
        old_id = id.to_owned();
        assert_eq!(jobs.recv().await.unwrap().body(), "new");
        assert_matches!(subscribe().await, Err(Error::Refused(_)));
    }
    drop(connection);
    let _connection = peer.accept_as(server).await;
    assert_matches!(subscribe().await, Err(Error::Refused(_)));
}

#[tokio::test(start_paused = true)]
async fn recv_returns_the_buffered_messages_and_then_the_reason() {
    let (client, _peer, mut connection) = start(config()).await;
    let mut news = connection.confirm_subscribe(client.subscribe("/topic/a")).await;
    connection.deliver("1", "a").await;
    tokio::join!(client.disconnect(), connection.confirm());
    assert_eq!(news.recv().await.unwrap().body(), "a");
    for _ in 0..2 {
        assert_eq!(within_a_second(news.recv()).await.unwrap_err(), EndReason::Closed);
    }
}

#[tokio::test(start_paused = true)]
async fn id_with_which_no_ack_works_is_refused_on_rabbitmq() {
    for (server, destination, id, is_refused) in [
        (RABBITMQ, "/queue/a", r"a\b", true),
        (RABBITMQ, "/queue/a", "a@@b", true),
        (RABBITMQ, "/queue/a", "a@b:c", false),
        (RABBITMQ, "/topic/a", r"a\b@@c", false),
        (ACTIVEMQ, "/queue/a", r"a\b@@c", false),
    ] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let call = within_a_second(client.subscribe(destination).id(id));
        let (result, frame) = tokio::join!(call, connection.confirm());
        assert_eq!(result.err(), is_refused.then_some(Error::UnusableId), "{id}");
        assert_eq!(frame.is_empty(), is_refused);
    }
}
