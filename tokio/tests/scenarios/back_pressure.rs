//! A full subscription pauses reading from the socket, but does not block other calls.

use stomp_tokio::testing::Broker;
use stomp_tokio::{
    AckMode, Client, EndReason, HeartBeat, Overflow, SendError, Subscribe, SubscriptionStatus,
};
use tokio::time::sleep;

use crate::logs::warnings;
use crate::peer::{
    Peer, assert_pending, config, run_until_idle, secs, start, start_as, within_a_second,
};

const JOBS: usize = 500;

fn job(number: usize) -> String {
    format!("{number:1000}")
}

async fn connect_with_backlog() -> (Broker, Client) {
    let broker = Broker::new();
    (0..JOBS).for_each(|number| broker.put("/queue/jobs", job(number)));
    let client = broker.config().heart_beat(HeartBeat::every(secs(10))).connect().await.unwrap();
    (broker, client)
}

#[tokio::test(start_paused = true)]
async fn worker_that_sends_results_finishes_a_backlog_in_each_mode() {
    for mode in [AckMode::Auto, AckMode::Client, AckMode::ClientIndividual] {
        let (_broker, client) = connect_with_backlog().await;
        let mut jobs = client.subscribe("/queue/jobs").ack_mode(mode).await.unwrap();
        for number in 0..JOBS {
            let message = within_a_second(jobs.recv()).await.unwrap();
            assert_eq!(message.body(), &job(number));
            within_a_second(client.send("/queue/results")).await.unwrap();
            within_a_second(message.ack()).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn slow_acknowledging_reader_stays_within_capacity_and_keeps_its_session() {
    let (_broker, client) = connect_with_backlog().await;
    let mut other = client.subscribe("/queue/other").await.unwrap();
    assert_pending(other.recv()).await;
    let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::ClientIndividual);
    let mut jobs = jobs.capacity(2).max_parked_len(0).await.unwrap();
    sleep(secs(3600)).await;
    assert_eq!(client.stats().await.unwrap().frames_received, 3 + 2);
    for _ in 0..JOBS {
        within_a_second(jobs.recv()).await.unwrap().ack().await.unwrap();
        sleep(secs(1)).await;
    }
    assert_eq!((jobs.end_reason(), client.state().sessions), (None, 1));
}

#[tokio::test(start_paused = true)]
async fn overflow_returns_the_buffered_messages_and_the_reason() {
    let (broker, client) = connect_with_backlog().await;
    let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Auto);
    let mut jobs = jobs.capacity(2).max_parked_len(3000).await.unwrap();
    within_a_second(client.send("/queue/other")).await.unwrap();
    for number in 0..2 + 3 {
        assert_eq!(jobs.recv().await.unwrap().body(), &job(number));
    }
    assert!(within_a_second(jobs.recv()).await.is_err());
    assert_eq!(jobs.end_reason(), Some(EndReason::Overflow { max_parked_len: 3000 }));
    run_until_idle().await;
    assert_eq!((broker.consumers("/queue/jobs"), client.state().sessions), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn overflow_despite_a_prefetch_in_auto_mode_names_settings_that_prevent_it() {
    async fn end_reason(configure: fn(Subscribe<'_>) -> Subscribe<'_>) -> Option<EndReason> {
        let client = Broker::new().config().connect().await.unwrap();
        let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Auto).max_parked_len(100_000);
        let jobs = configure(jobs).await.unwrap();
        for number in 0..JOBS {
            client.send("/queue/jobs").body(job(number)).await.unwrap();
        }
        jobs.end_reason()
    }

    assert_eq!(
        end_reason(|jobs| jobs.prefetch(10)).await.unwrap().to_string(),
        "more than 100000 bytes of messages waited for the application; \
         use `ack_on_take`, acknowledge with a `prefetch`, or raise `max_parked_len`"
    );
    assert_eq!(end_reason(|jobs| jobs.prefetch(10).ack_on_take()).await, None);
    assert_eq!(end_reason(|jobs| jobs.ack_mode(AckMode::Client).prefetch(10)).await, None);
    assert_eq!(end_reason(|jobs| jobs.max_parked_len(1 << 20)).await, None);
}

#[tokio::test(start_paused = true)]
async fn stopped_reader_does_not_block_another_subscription() {
    for (limit, waited, has_ended) in [(usize::MAX, 0, false), (50_000, 5, true)] {
        let (broker, client) = connect_with_backlog().await;
        let mut other = client.subscribe("/queue/other").await.unwrap();
        let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Auto);
        let jobs = jobs.max_parked_len(limit).await.unwrap();
        let start = tokio::time::Instant::now();
        run_until_idle().await;
        broker.put("/queue/other", "stop");
        assert_eq!(
            tokio::time::timeout(secs(60), other.recv()).await.unwrap().unwrap().body(),
            "stop"
        );
        assert_eq!((start.elapsed().as_secs(), jobs.end_reason().is_some()), (waited, has_ended));
    }
}

#[tokio::test(start_paused = true)]
async fn slow_reader_loses_nothing_while_another_reader_waits() {
    let (_broker, client) = connect_with_backlog().await;
    let mut other = client.subscribe("/queue/other").await.unwrap();
    tokio::spawn(async move { other.recv().await });
    let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Auto);
    let mut jobs = jobs.max_parked_len(50_000).await.unwrap();
    for number in 0..JOBS {
        assert_eq!(within_a_second(jobs.recv()).await.unwrap().body(), &job(number));
        sleep(secs(4)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn full_subscription_delays_neither_timeouts_nor_reconnects() {
    let (client, mut peer, mut connection) = start(config().receipt_timeout(secs(2))).await;
    let mut full = connection.confirm_subscribe(client.subscribe("/queue/a").capacity(1)).await;
    connection.deliver("1", "a").await;
    connection.deliver("1", "b").await;
    assert_eq!(client.send("/queue/b").await, Err(SendError::TimedOut));
    connection.deliver("1", "c").await;
    drop(connection);
    let _connection = within_a_second(peer.accept()).await;
    for body in ["a", "b", "c"] {
        assert_eq!(within_a_second(full.recv()).await.unwrap().body(), body);
    }
}

#[tokio::test(start_paused = true)]
async fn silent_broker_times_out_while_reading_is_paused() {
    let (config, mut peer) = Peer::attach(config().heart_beat(HeartBeat::every(secs(1))));
    let client = config.connect_in_background();
    let mut connection = peer.answer("CONNECTED\nversion:1.2\nheart-beat:1000,0\n\n\0").await;
    let _full = connection.confirm_subscribe(client.subscribe("/queue/a").capacity(1)).await;
    connection.deliver("1", "a").await;
    connection.deliver("1", "b").await;
    peer.accept().await;
    assert!(client.state().last_error.unwrap().to_string().contains("heart-beat timeout"));
}

#[tokio::test(start_paused = true)]
async fn client_reads_the_whole_prefetch_in_each_session() {
    let (broker, client) = connect_with_backlog().await;
    let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Client).prefetch(200);
    let _jobs = jobs.await.unwrap();
    for _ in 0..2 {
        sleep(secs(1)).await;
        assert_eq!(broker.unacknowledged("/queue/jobs"), 200);
        broker.cut();
    }
}

#[tokio::test(start_paused = true)]
async fn explicit_stop_reading_keeps_the_subscription_of_a_paused_reader() {
    for limit in [0, 50_000] {
        let (_broker, client) = connect_with_backlog().await;
        let mut other = client.subscribe("/queue/other").await.unwrap();
        tokio::spawn(async move { other.recv().await });
        let jobs = client.subscribe("/queue/jobs").overflow(Overflow::StopReading);
        let mut jobs = jobs.max_parked_len(limit).await.unwrap();
        sleep(secs(600)).await;
        for number in 0..JOBS {
            let message = within_a_second(jobs.recv()).await.unwrap();
            assert_eq!(message.body(), &job(number));
            within_a_second(message.ack()).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn pending_resubscribe_does_not_overflow_another_subscription_or_delay_flush() {
    let (client, mut peer, mut connection) = start(config()).await;
    let full =
        connection.confirm_subscribe(client.subscribe("/a").capacity(1).max_parked_len(0)).await;
    let _other = connection.confirm_subscribe(client.subscribe("/b")).await;
    drop(connection);
    let mut connection = peer.accept().await;
    connection.confirm().await;
    within_a_second(client.flush()).await.unwrap();
    connection.deliver("1", "a").await;
    connection.deliver("1", "b").await;
    run_until_idle().await;
    assert_eq!(full.end_reason(), None);
}

#[tokio::test(start_paused = true)]
async fn subscription_becomes_active_although_its_buffer_is_full() {
    for unread in [63, 64, 500] {
        let broker = Broker::new();
        let client = broker.config().connect().await.unwrap();
        let updates = client.subscribe("/topic/prices").capacity(64).await.unwrap();
        (0..unread).for_each(|_| broker.put("/topic/prices", "1"));
        run_until_idle().await;
        broker.cut();
        sleep(secs(1)).await;
        assert_eq!((updates.status(), client.state().sessions), (SubscriptionStatus::Active, 2));

        // Reading pauses at the capacity again.
        (0..10).for_each(|_| broker.put("/topic/prices", "2"));
        run_until_idle().await;
        let messages = client.stats().await.unwrap().frames_received - 2;
        assert_eq!(messages, u64::from(unread == 63));
    }
}

#[tokio::test(start_paused = true)]
async fn resubscribe_waits_for_the_reader_above_half_of_the_limit() {
    // Twenty messages of over 3 kB precede the second receipt.
    for (limit, fits) in [(200_000, true), (80_000, false), (20_000, false), (0, false)] {
        let (client, mut peer, mut connection) = start(config()).await;
        let full = client.subscribe("/a").capacity(1).max_parked_len(limit);
        let mut full = connection.confirm_subscribe(full).await;
        let other = connection.confirm_subscribe(client.subscribe("/b")).await;
        drop(connection);
        let mut connection = peer.accept().await;
        let _broker = tokio::spawn(async move {
            connection.confirm().await;
            for number in 0..20 {
                connection.deliver("1", &job(number)).await;
            }
            connection.confirm().await;
            connection
        });
        sleep(secs(3600)).await;
        assert_eq!(other.status() == SubscriptionStatus::Active, fits, "{limit}");
        for number in 0..20 {
            assert_eq!(within_a_second(full.recv()).await.unwrap().body(), &job(number));
        }
        run_until_idle().await;
        assert_eq!((other.status(), full.end_reason()), (SubscriptionStatus::Active, None));
    }
}

#[tokio::test(start_paused = true)]
async fn resubscribe_does_not_overflow_a_subscription_whose_pause_has_timed_out() {
    let (client, mut peer, mut connection) = start(config()).await;
    let full = client.subscribe("/a").capacity(1).max_parked_len(0);
    let full = connection.confirm_subscribe(full).await;
    let mut other = connection.confirm_subscribe(client.subscribe("/b")).await;
    for id in ["1", "1", "2"] {
        connection.deliver(id, "job").await;
    }
    other.recv().await.unwrap();
    drop(connection);
    let mut connection = peer.accept().await;
    connection.confirm().await;
    connection.deliver("1", "job").await;
    sleep(secs(60)).await;
    assert_eq!(full.end_reason(), None);
}

#[tokio::test(start_paused = true)]
async fn disconnect_does_not_wait_for_a_full_subscription_or_an_absent_broker() {
    for is_absent in [false, true] {
        let (broker, client) = connect_with_backlog().await;
        let _full = client.subscribe("/queue/jobs").capacity(1).await.unwrap();
        if is_absent {
            broker.stop();
            broker.cut();
        }
        run_until_idle().await;
        within_a_second(client.disconnect()).await;
        assert_eq!(client.state().last_error.is_some(), is_absent);
    }
}

#[tokio::test(start_paused = true)]
async fn reading_the_prefetch_after_a_reconnect_does_not_overflow() {
    let (broker, client) = connect_with_backlog().await;
    let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Client).prefetch(64);
    let jobs = jobs.max_parked_len(0).await.unwrap();
    run_until_idle().await;
    broker.cut();
    sleep(secs(60)).await;
    assert_eq!((jobs.end_reason(), client.state().sessions), (None, 2));
}

/// Each session delivers 100 jobs of about 1 kB to a reader that takes none of them.
#[tokio::test(start_paused = true)]
async fn stale_messages_are_discarded_only_to_avoid_an_overflow() {
    for waiting in ["nobody", "reader", "call"] {
        for overflow in [None, Some(Overflow::StopReading), Some(Overflow::Buffer)] {
            for limit in [0, 50_000, 1 << 20] {
                let case = format!("{waiting} waits, {overflow:?}, {limit}");
                let (broker, client) = connect_with_backlog().await;
                let mut other = client.subscribe("/queue/other").await.unwrap();
                let mut jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::ClientIndividual);
                if let Some(overflow) = overflow {
                    jobs = jobs.overflow(overflow);
                }
                let mut jobs = jobs.prefetch(100).max_parked_len(limit).await.unwrap();
                if waiting == "reader" {
                    tokio::spawn(async move { other.recv().await });
                }
                run_until_idle().await;
                warnings();
                broker.cut();
                sleep(secs(60)).await;
                if waiting == "call" {
                    within_a_second(client.send("/queue/results")).await.unwrap();
                }

                let (mut stale, mut done) = (0, 0);
                while done < JOBS {
                    let job = within_a_second(jobs.recv()).await.expect(&case);
                    if job.ack().await.is_ok() { done += 1 } else { stale += 1 }
                }
                let can_pause = waiting == "nobody" || (waiting == "reader" && overflow.is_some());
                let keeps_all = can_pause || limit == 1 << 20 || overflow == Some(Overflow::Buffer);
                let kept = match limit {
                    _ if keeps_all => 100..=100,
                    0 => 0..=1,
                    _ => 35..=50,
                };
                assert!(kept.contains(&stale), "{case}: {stale} stale messages");
                let count = warnings().matches("messages of a lost session").count();
                assert_eq!(count, usize::from(!keeps_all), "{case}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn current_messages_overflow_an_explicit_capacity_or_an_ignored_prefetch() {
    for broker_respects_prefetch in [true, false] {
        let (broker, client) = connect_with_backlog().await;
        let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Client).prefetch(100);
        let jobs = if broker_respects_prefetch {
            jobs.capacity(10)
        } else {
            jobs.header("prefetch-count", "0")
        };
        let jobs = jobs.max_parked_len(20_000).await.unwrap();
        run_until_idle().await;
        broker.cut();
        sleep(secs(1)).await;
        within_a_second(client.send("/queue/results")).await.unwrap();
        assert_eq!(jobs.end_reason(), Some(EndReason::Overflow { max_parked_len: 20_000 }));
    }
}

#[tokio::test(start_paused = true)]
async fn reading_resumes_only_when_no_subscription_is_full() {
    for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
        let (client, _peer, mut connection) = start(config()).await;
        let mut all = Vec::new();
        for _ in 0..3 {
            all.push(connection.confirm_subscribe(client.subscribe("/a").capacity(1)).await);
        }
        let receipt = client.send("/b").start().await;
        for id in ["1", "2", "3"] {
            connection.deliver(id, "job").await;
        }
        connection.confirm().await;
        receipt.await.unwrap();
        let before = client.stats().await.unwrap().frames_received;
        connection.deliver("1", "last").await;
        for index in order {
            run_until_idle().await;
            assert_eq!(client.stats().await.unwrap().frames_received, before);
            all.get_mut(index).unwrap().recv().await.unwrap();
        }
        run_until_idle().await;
        assert_eq!(client.stats().await.unwrap().frames_received, before + 1);
    }
}

#[tokio::test(start_paused = true)]
async fn heart_beats_continue_while_reading_is_paused() {
    let config = config().heart_beat(HeartBeat { outgoing: 200, incoming: 0 });
    let (client, _peer, mut connection) = start_as(config, "heart-beat:0,200\n").await;
    let mut full = connection.confirm_subscribe(client.subscribe("/topic/a").capacity(2)).await;
    for number in 0..10 {
        connection.deliver("1", &number.to_string()).await;
    }
    assert!(connection.read_available().await.starts_with("\n\n\n"));
    for number in 0..10 {
        assert_eq!(within_a_second(full.recv()).await.unwrap().body(), &number.to_string());
    }
}

#[tokio::test(start_paused = true)]
async fn buffering_subscription_blocks_no_call() {
    let (_broker, client) = connect_with_backlog().await;
    let jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::Auto).capacity(1);
    let mut jobs = jobs.overflow(Overflow::Buffer).await.unwrap();
    for number in JOBS..JOBS + 200 {
        within_a_second(client.send("/queue/jobs").body(job(number))).await.unwrap();
    }
    for number in 0..JOBS + 200 {
        assert_eq!(within_a_second(jobs.recv()).await.unwrap().body(), &job(number));
    }
}

#[tokio::test(start_paused = true)]
async fn ack_with_ack_on_take_fails_only_if_the_message_was_stale_when_taken() {
    for (max_parked_len, overflows) in [(1 << 20, false), (2000, true)] {
        let client = Broker::new().config().connect().await.unwrap();
        let jobs = client.subscribe("/queue/jobs").capacity(1).ack_on_take();
        let mut jobs = jobs.max_parked_len(max_parked_len).await.unwrap();
        for number in 0..10 {
            client.send("/queue/jobs").body(job(number)).await.unwrap();
        }
        assert_eq!(jobs.end_reason().is_some(), overflows);
        let message = jobs.recv().await.unwrap();
        assert_eq!(message.is_stale(), overflows);
        assert_eq!(message.ack().await.is_err(), overflows);
        assert_eq!(message.nack().await, Err(stomp_tokio::Error::Stale));
    }
}
