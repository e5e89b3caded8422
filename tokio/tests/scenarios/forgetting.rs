//! In the default mode, a message that is not acknowledged ends its subscription and stays in its queue.

use futures_util::{FutureExt, StreamExt};
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, EndReason, SubscriptionStatus};
use tokio::time::sleep;

use crate::acknowledgements::confirm_all;
use crate::default_mode::{Choice, QUEUE, left_after_disconnect, queue_of};
use crate::logs::error_count;
use crate::peer::{
    ACTIVEMQ, RABBITMQ, STOMP_BROKER, assert_pending, config, run_until_idle, secs, start_as,
    within_a_second,
};

const FORGOTTEN: EndReason = EndReason::Unacknowledged;

#[tokio::test(start_paused = true)]
async fn dropped_job_ends_the_subscription_at_once_unless_it_is_settled() {
    for prefetch in [None, Some(2)] {
        for (call, has_ended, left) in [("", true, 3), ("ack", false, 2), ("nack", false, 3)] {
            let (broker, client, mut jobs) = queue_of(3, prefetch).await;
            let job = jobs.recv().await.unwrap();
            match call {
                "ack" => job.ack().await.unwrap(),
                "nack" => job.nack().await.unwrap(),
                _ => {}
            }
            error_count();
            drop(job);
            assert_eq!(jobs.status() == SubscriptionStatus::Ended(FORGOTTEN), has_ended, "{call}");
            run_until_idle().await;
            assert_eq!(broker.consumers(QUEUE), usize::from(!has_ended));
            let next = within_a_second(jobs.recv()).await;
            assert_eq!(next.as_ref().err(), has_ended.then_some(&FORGOTTEN));
            assert_eq!(error_count(), usize::from(has_ended));
            assert_eq!(left_after_disconnect(&broker, &client).await, left);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn asking_while_holding_a_job_ends_the_subscription() {
    for call in ["recv", "stream"] {
        let (broker, client, mut jobs) = queue_of(3, None).await;
        let job = jobs.recv().await.unwrap();
        error_count();
        drop(jobs.recv()); // A future that is never polled asks for nothing.
        assert_eq!(jobs.end_reason(), None);
        match call {
            "recv" => assert_eq!(jobs.recv().now_or_never().unwrap().unwrap_err(), FORGOTTEN),
            _ => assert_eq!(jobs.next().now_or_never().unwrap().unwrap().unwrap_err(), FORGOTTEN),
        }
        assert_eq!((jobs.end_reason(), error_count()), (Some(FORGOTTEN), 1), "{call}");

        run_until_idle().await;
        job.ack().await.unwrap();
        assert_eq!(within_a_second(jobs.recv()).await.unwrap_err(), FORGOTTEN);
        assert_eq!((left_after_disconnect(&broker, &client).await, error_count()), (2, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn asking_while_holding_a_chosen_prefetch_waits_for_an_ack() {
    for prefetch in [1, 3] {
        let (_broker, _client, mut jobs) = queue_of(5, Some(prefetch)).await;
        let held: Vec<_> =
            within_a_second(jobs.by_ref().map(Result::unwrap).take(prefetch.into()).collect())
                .await;
        assert_pending(jobs.recv()).await;
        held.last().unwrap().ack().await.unwrap();
        assert_eq!(within_a_second(jobs.recv()).await.unwrap().body(), &prefetch.to_string());
    }
}

#[tokio::test(start_paused = true)]
async fn dropped_job_wakes_a_waiting_reader() {
    let (_broker, _client, mut jobs) = queue_of(1, Some(2)).await;
    let job = jobs.recv().await.unwrap();
    let reader = tokio::spawn(async move { jobs.recv().await });
    run_until_idle().await;
    assert!(!reader.is_finished());
    drop(job);
    assert_eq!(within_a_second(reader).await.unwrap().unwrap_err(), FORGOTTEN);
}

#[test]
fn reason_names_the_remedies_also_as_main_prints_it() {
    let error: Box<dyn std::error::Error> = FORGOTTEN.into();
    for text in [format!("{error}"), format!("{error:?}")] {
        for remedy in ["`ack`", "`prefetch`", "`worker`", "`ack_on_take`"] {
            assert!(text.contains(remedy), "{text}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn topics_and_chosen_modes_may_hold_and_drop_messages() {
    let modes: [(_, Choice); 5] = [
        ("/topic/a", |call| call),
        (QUEUE, |call| call.ack_on_take()),
        (QUEUE, |call| call.ack_mode(AckMode::Auto)),
        (QUEUE, |call| call.ack_mode(AckMode::Client)),
        (QUEUE, |call| call.ack_mode(AckMode::ClientIndividual)),
    ];
    for (destination, choose) in modes {
        let broker = Broker::new();
        let client = broker.config().connect().await.unwrap();
        let mut messages = choose(client.subscribe(destination)).await.unwrap();
        (0..3).for_each(|_| broker.put(destination, "news"));
        error_count();
        drop([messages.recv().await.unwrap(), messages.recv().await.unwrap()]);
        assert_eq!(messages.recv().await.unwrap().ack().await, Ok(()));
        assert_eq!((messages.end_reason(), error_count()), (None, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn job_may_be_dropped_after_its_subscription_or_its_session() {
    for end in ["drop", "unsubscribe", "disconnect", "cut"] {
        let (broker, client, mut jobs) = queue_of(1, None).await;
        let job = jobs.recv().await.unwrap();
        error_count();
        match end {
            "drop" => drop(jobs),
            "unsubscribe" => jobs.unsubscribe().await.unwrap(),
            "disconnect" => client.disconnect().await,
            _ => broker.cut(),
        }
        sleep(secs(1)).await;
        drop(job);
        assert_eq!((left_after_disconnect(&broker, &client).await, error_count()), (1, 0), "{end}");
    }
}

#[tokio::test(start_paused = true)]
async fn unsubscribe_follows_the_acks_of_held_jobs_and_returns_a_dropped_one() {
    const RETURNED: &str = "ACK:b BEGIN NACK:a NACK:c UNSUBSCRIBE:1 COMMIT";
    const KEPT: &str = "ACK:b UNSUBSCRIBE:1";
    for (server, headers, frames) in [
        (RABBITMQ, "", RETURNED),
        (STOMP_BROKER, "", RETURNED),
        // The NACK would count against the delivery limit, and `c` must not overtake the job.
        (RABBITMQ, "x-delivery-count:1\n", KEPT),
        (ACTIVEMQ, "", KEPT),
    ] {
        for drops_subscription in [false, true] {
            let (client, _peer, mut connection) = start_as(config(), server).await;
            let mut jobs = connection.confirm_subscribe(client.subscribe(QUEUE).prefetch(3)).await;
            connection.deliver_with("1", "a", headers).await;
            connection.deliver("1", "b").await;
            connection.deliver("1", "c").await;
            let (a, b) = (jobs.recv().await.unwrap(), jobs.recv().await.unwrap());
            if drops_subscription {
                drop(jobs);
            }
            drop(a);
            assert_eq!((&*confirm_all(&mut connection).await, b.is_stale()), ("", false));
            b.ack().await.unwrap();
            assert_eq!(confirm_all(&mut connection).await, frames, "{server} {headers}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn ended_subscription_is_not_restored_by_a_reconnect() {
    let (broker, _client, mut jobs) = queue_of(2, Some(2)).await;
    let (dropped, _held) = (jobs.recv().await.unwrap(), jobs.recv().await.unwrap());
    drop(dropped);
    broker.cut();
    sleep(secs(1)).await;
    assert_eq!((broker.consumers(QUEUE), broker.waiting(QUEUE)), (0, 2));
    assert_eq!(within_a_second(jobs.recv()).await.unwrap_err(), FORGOTTEN);
}

#[tokio::test(start_paused = true)]
async fn jobs_of_a_stream_that_take_has_dropped_can_be_acknowledged() {
    for (prefetch, concurrency) in [(None, 1), (Some(4), 4)] {
        let (broker, client, jobs) = queue_of(10, prefetch).await;
        error_count();
        let work = jobs.map(Result::unwrap).take(6).for_each_concurrent(concurrency, async |job| {
            sleep(secs(1)).await;
            job.ack().await.unwrap();
        });
        work.await;
        run_until_idle().await;
        assert_eq!((broker.consumers(QUEUE), error_count()), (0, 0));
        assert_eq!(left_after_disconnect(&broker, &client).await, 4);
    }
}

#[tokio::test(start_paused = true)]
async fn drain_ends_as_drained_only_if_no_job_is_forgotten() {
    for (acks, count, reason) in [(true, 3, EndReason::Drained), (false, 1, FORGOTTEN)] {
        let (_broker, _client, mut jobs) = queue_of(5, Some(3)).await;
        run_until_idle().await;
        jobs.drain();
        for _ in 0..count {
            let job = within_a_second(jobs.recv()).await.unwrap();
            if acks {
                job.ack().await.unwrap();
            }
        }
        assert_eq!(within_a_second(jobs.recv()).await.unwrap_err(), reason);
    }
}
