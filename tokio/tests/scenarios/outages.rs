//! Every call completes, even if there is no connection or the broker hangs.

use std::assert_matches;

use futures_util::FutureExt;
use stomp_tokio::proto::Limits;
use stomp_tokio::{AckMode, CloseReason, EndReason, Error, Failure, Resend, SendError, Status};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep};

use crate::peer::{
    RABBITMQ, assert_pending, config, header, run_until_idle, secs, start, start_as,
    within_a_second,
};

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_time().start_paused(true).build().unwrap()
}

#[tokio::test(start_paused = true)]
async fn calls_bound_to_a_lost_session_fail_at_once() {
    let (client, peer, mut connection) = start(config()).await;
    let mut jobs =
        connection.confirm_subscribe(client.subscribe("/queue/a").ack_mode(AckMode::Client)).await;
    connection.deliver("1", "a").await;
    let (job, transaction) = (jobs.recv().await.unwrap(), client.begin().await.unwrap());
    assert!(!job.is_stale());
    drop((peer, connection));
    run_until_idle().await;
    assert!(job.is_stale());
    assert_eq!(within_a_second(job.ack()).await, Err(Error::ConnectionLost));
    assert_eq!(within_a_second(transaction.send("/queue/a")).await, Err(Error::ConnectionLost));
    assert_eq!(within_a_second(transaction.commit()).await, Err(Error::ConnectionLost));
    assert_eq!(within_a_second(jobs.unsubscribe()).await, Err(Error::ConnectionLost));
    assert_eq!(within_a_second(client.stats()).await.unwrap().frames_received, 3);
    within_a_second(client.disconnect()).await;
}

#[tokio::test(start_paused = true)]
async fn calls_time_out_during_an_outage_and_are_never_sent() {
    let (client, mut peer, _) = start(config().receipt_timeout(secs(2)).max_pending(1)).await;
    run_until_idle().await;
    let start = Instant::now();
    let (first, deferred, subscribed, begun) = tokio::join!(
        client.send("/a").into_future(),
        client.send("/a").into_future(),
        client.subscribe("/a").into_future(),
        client.begin()
    );
    assert_eq!((first, deferred), (Err(SendError::TimedOut), Err(SendError::TimedOut)));
    assert_eq!((subscribed.unwrap_err(), begun.unwrap_err()), (Error::TimedOut, Error::TimedOut));
    assert_eq!(start.elapsed(), secs(2));
    assert_eq!(peer.accept().await.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn a_dropped_send_is_sent_unless_it_has_expired_or_was_beyond_max_pending() {
    let (client, mut peer, _) = start(config().max_pending(2)).await;
    run_until_idle().await;
    assert_eq!(client.send("/awaited").expires(secs(1)).await, Err(SendError::Expired));
    assert_pending(client.send("/expired").expires(secs(4))).await;
    assert_pending(client.send("/sent")).await;
    assert_pending(client.send("/deferred")).await;
    sleep(secs(2)).await;
    let mut connection = peer.accept().await;
    assert_eq!(header(&connection.confirm().await, "destination"), Some("/sent"));
    assert_eq!(connection.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn a_written_message_is_never_reported_as_unsent() {
    let (client, peer, connection) = start(config().resend(Resend::AtLeastOnce)).await;
    let mut expiring = client.send("/a").expires(secs(1)).start().await;
    let without_expiry = client.send("/a").start().await;
    sleep(secs(2)).await;
    assert_pending(&mut expiring).await;
    drop((peer, connection));
    assert_eq!(within_a_second(expiring).await, Err(SendError::Unknown { received: false }));
    let (unwritten, ()) = tokio::join!(within_a_second(client.send("/a")), client.disconnect());
    assert_eq!(without_expiry.await, Err(SendError::Unknown { received: false }));
    assert_eq!(unwritten, Err(SendError::Closed));
}

#[test]
fn calls_cancelled_during_an_outage_leak_no_memory() {
    let runtime = runtime();
    let (client, ..) = runtime.block_on(start(config().max_pending(1).receipt_timeout(secs(3600))));
    let change = allocation_counter::measure(|| {
        runtime.block_on(async {
            for _ in 0..2000 {
                let calls = async {
                    tokio::join!(
                        client.send("/a").into_future(),
                        client.subscribe("/a").into_future(),
                        client.request("/a", "").into_future(),
                        client.begin(),
                        client.flush(),
                        client.stats(),
                    )
                };
                run_until_idle().await;
                assert_pending(calls).await;
            }
            run_until_idle().await;
        });
    });
    assert!(change.bytes_current < 32 << 10, "{change:?}");
}

#[test]
fn runtime_shutdown_completes_pending_calls() {
    let (client, _connection, mut jobs, receipt) = runtime().block_on(async {
        let (client, _, mut connection) = start(config()).await;
        let jobs = connection.confirm_subscribe(client.subscribe("/a")).await;
        let receipt = client.send("/a").start().await;
        (client, connection, jobs, receipt)
    });
    assert_eq!(receipt.now_or_never(), Some(Err(SendError::Unknown { received: false })));
    assert!(jobs.recv().now_or_never().unwrap().is_err());
    assert_eq!(
        (jobs.end_reason(), client.state().status),
        (Some(EndReason::Closed), Status::Closed)
    );
}

#[tokio::test(start_paused = true)]
async fn disconnect_ends_in_time_although_the_broker_reads_nothing() {
    let limits = Limits { max_outbox_len: 100, ..Limits::CLIENT };
    let (client, _peer, _connection) = start(config().limits(limits)).await;
    client.send("/a").body(vec![b'x'; 10_000]).no_receipt().await.unwrap();
    let start = Instant::now();
    let (sent, ()) = tokio::join!(client.send("/a").into_future(), client.disconnect());
    assert_eq!((sent, start.elapsed()), (Err(SendError::Closed), secs(60)));
    let failure = client.state().last_error.unwrap();
    assert_matches!(failure, Failure::Session { reason: CloseReason::TimedOut, .. });
}

#[tokio::test(start_paused = true)]
async fn disconnect_waits_for_the_unsubscribe_of_a_dropped_subscription_within_its_timeout() {
    let limits = Limits { max_outbox_len: 16 << 10, ..Limits::CLIENT };
    for (len, is_stuck) in [(100, false), (100_000, false), (100_000, true)] {
        let (client, _peer, mut connection) = start(config().limits(limits.clone())).await;
        let jobs = connection.confirm_subscribe(client.subscribe("/a").ack_on_take()).await;
        client.send("/b").body(vec![b'x'; len]).no_receipt().await.unwrap();
        drop(jobs);
        let started = Instant::now();
        let broker = async {
            sleep(secs(1)).await;
            if !is_stuck {
                for command in ["SEND\n", "UNSUBSCRIBE\n", "DISCONNECT\n"] {
                    assert!(connection.confirm().await.starts_with(command), "{len}: {command}");
                }
            }
        };
        tokio::join!(client.disconnect(), broker);
        let limit = if is_stuck { limits.max_disconnect_timeout } else { secs(1) };
        assert!(started.elapsed() <= limit);
        assert_eq!(client.state().is_disconnect_confirmed, !is_stuck);
    }
}

#[tokio::test(start_paused = true)]
async fn state_reports_whether_disconnect_was_confirmed() {
    for had_outage in [false, true] {
        for answer in ["receipt", "close", "error", "silence"] {
            let (client, mut peer, mut connection) = start(config()).await;
            if had_outage {
                drop(connection);
                connection = peer.accept().await;
                run_until_idle().await;
            }
            assert!(!client.state().is_disconnect_confirmed);
            tokio::join!(client.disconnect(), async {
                if answer == "receipt" {
                    connection.confirm().await;
                    return;
                }
                assert!(connection.frame().await.starts_with("DISCONNECT"));
                match answer {
                    "close" => connection.close().await,
                    "error" => connection.write("ERROR\nmessage:no\n\n\0").await,
                    _ => {}
                }
            });
            let state = client.state();
            assert_eq!(state.status, Status::Closed);
            assert_eq!(state.is_disconnect_confirmed, answer == "receipt", "{answer}");
            let has_failed = had_outage || matches!(answer, "error" | "silence");
            assert_eq!(state.last_error.is_some(), has_failed, "{answer}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn disconnect_without_a_session_is_not_confirmed() {
    let (client, ..) = start(config()).await;
    run_until_idle().await;
    within_a_second(client.disconnect()).await;
    assert!(!client.state().is_disconnect_confirmed);
}

#[tokio::test(start_paused = true)]
async fn the_client_reconnects_when_missing_receipts_reach_their_limit() {
    let limits = Limits { max_pending_receipts: 3, ..Limits::CLIENT };
    let (client, mut peer, _connection) =
        start_as(config().limits(limits).receipt_timeout(secs(1)), RABBITMQ).await;
    for _ in 0..3 {
        assert_eq!(client.send("/a").await, Err(SendError::TimedOut));
    }
    let serve = async { peer.accept().await.confirm().await };
    assert_eq!(tokio::join!(within_a_second(client.send("/a")), serve).0, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn delivery_alone_stops_resetting_the_back_off_after_three_short_sessions() {
    for (activity, resets) in
        [("", false), ("long session", true), ("confirmed send", true), ("rejected send", true)]
    {
        let (client, mut peer, mut connection) = start(config()).await;
        let mut jobs = connection.confirm_subscribe(client.subscribe("/a")).await;
        let mut delays = Vec::new();
        for _ in 0..12 {
            drop(connection);
            let end = Instant::now();
            connection = peer.accept().await;
            delays.push(end.elapsed().as_millis());
            connection.confirm().await;
            connection.deliver("1", "again").await;
            jobs.recv().await.unwrap();
            match activity {
                "long session" => sleep(secs(5)).await,
                "confirmed send" => {
                    connection.confirm_call(client.send("/b")).await.0.unwrap();
                }
                "rejected send" => {
                    let receipt = client.send("/b").start().await;
                    connection.write("ERROR\nmessage:no\n\n\0").await;
                    assert_matches!(receipt.await, Err(SendError::Rejected { .. }));
                }
                _ => {}
            }
        }
        // The first session has confirmed the application's SUBSCRIBE.
        let short = delays.iter().take_while(|delay| **delay <= 101).count();
        assert!(
            if resets { short == 12 } else { (4..=5).contains(&short) },
            "{activity}: {delays:?}"
        );
        assert_eq!(delays.pop() > Some(10_000), !resets, "{activity}");
    }
}
