//! Which acknowledgements are written, and when a subscription unsubscribes.

use std::assert_matches;

use futures_util::{FutureExt, StreamExt};
use stomp_tokio::proto::Limits;
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Client, EndReason, Error, Message, Subscription};
use tokio::time::sleep;

use crate::logs::warnings;
use crate::peer::{
    ACTIVEMQ, Connection, RABBITMQ, STOMP_BROKER, config, header, run_until_idle, secs, start,
    start_as, within_a_second,
};

/// Subscribes, and takes three messages with the ids `a`, `b` and `c`.
pub(crate) async fn three_jobs(
    client: &Client,
    connection: &mut Connection,
    mode: AckMode,
) -> (Subscription, [Message; 3]) {
    let mut jobs = connection.confirm_subscribe(client.subscribe("/a").ack_mode(mode)).await;
    for id in ["a", "b", "c"] {
        // ActiveMQ gets a NACK only for a persistent message.
        connection.deliver_with("1", id, "persistent:true\n").await;
    }
    let messages = [jobs.recv().await, jobs.recv().await, jobs.recv().await];
    (jobs, messages.map(Result::unwrap))
}

/// Confirms frames until none arrives, and lists the command and the `id` of each.
pub(crate) async fn confirm_all(connection: &mut Connection) -> String {
    let mut frames = Vec::new();
    loop {
        let frame = connection.confirm().await;
        let Some(command) = frame.lines().next() else { return frames.join(" ") };
        frames.push(header(&frame, "id").map_or(command.into(), |id| format!("{command}:{id}")));
    }
}

#[tokio::test(start_paused = true)]
async fn repeated_or_covered_ack_writes_nothing() {
    for (mode, frames) in
        [(AckMode::Client, "ACK:b ACK:c"), (AckMode::ClientIndividual, "ACK:b ACK:a ACK:c")]
    {
        let (client, _peer, mut connection) = start(config()).await;
        let (_jobs, [a, b, c]) = three_jobs(&client, &mut connection, mode).await;
        for job in [&b, &b, &a, &c, &a] {
            assert_eq!((job.ack().await, job.is_stale()), (Ok(()), false));
        }
        assert_eq!(a.nack().await, Err(Error::Stale));
        assert_eq!(confirm_all(&mut connection).await, frames);
    }
}

#[tokio::test(start_paused = true)]
async fn nack_covers_earlier_messages_except_on_activemq() {
    for (server, result, frames) in [
        (RABBITMQ, Err(Error::Stale), "NACK:a NACK:b"),
        (STOMP_BROKER, Err(Error::Stale), "NACK:b"),
        (ACTIVEMQ, Ok(()), "NACK:b ACK:a"),
    ] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let (_jobs, [a, b, _]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        assert_eq!([b.nack().await, b.nack().await], [Ok(()), Ok(())]);
        assert_eq!(b.ack().await, Err(Error::Stale));
        assert_eq!((a.is_stale(), a.ack().await), (result.is_err(), result));
        assert_eq!(confirm_all(&mut connection).await, frames);
    }
}

#[tokio::test(start_paused = true)]
async fn cumulative_ack_is_one_frame_for_each_message_on_rabbitmq() {
    for (method, frames) in [
        ("ack", "ACK:a ACK:b ACK:c"),
        ("commit", "BEGIN ACK:a ACK:b COMMIT ACK:c"),
        ("hold_acks", "BEGIN ACK:a ACK:b COMMIT ACK:c"),
        ("abort", "BEGIN ABORT ACK:a ACK:b ACK:c"),
    ] {
        // Each frame fills the outbox.
        let limits = Limits { max_outbox_len: 1, ..Limits::CLIENT };
        let (client, _peer, mut connection) = start_as(config().limits(limits), RABBITMQ).await;
        let (_jobs, [a, b, c]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        drop(a);
        let work = async {
            assert_matches!(b.nack_with(&[("id", "a")]).await, Err(Error::Refused(_)));
            if method == "ack" {
                b.ack().await?;
            } else {
                let begun = client.begin().await?;
                let transaction = if method == "hold_acks" { begun.hold_acks() } else { begun };
                transaction.ack(&b).await?;
                if method != "abort" {
                    transaction.commit().await?;
                }
            }
            c.ack().await?;
            b.ack().await
        };
        assert_eq!(tokio::join!(work, confirm_all(&mut connection)), (Ok(()), frames.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn refused_nack_leaves_the_message_unsettled() {
    let (client, _peer, mut connection) = start(config()).await;
    let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, AckMode::Client).await;
    assert_matches!(a.nack_with(&[("id", "b")]).await, Err(Error::Refused(_)));
    a.ack().await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "ACK:a");
}

#[tokio::test(start_paused = true)]
async fn ack_is_stale_on_rabbitmq_after_the_subscription_ends() {
    for end in ["drop", "unsubscribe", "overflow"] {
        let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
        let jobs = client.subscribe("/a").ack_mode(AckMode::Client).capacity(1).max_parked_len(0);
        let mut jobs = connection.confirm_subscribe(jobs).await;
        for id in ["a", "b", "c"] {
            connection.deliver("1", id).await;
        }
        let job = jobs.recv().await.unwrap();
        match end {
            "drop" => drop(jobs),
            "unsubscribe" => {
                let call = within_a_second(jobs.unsubscribe());
                tokio::join!(call, confirm_all(&mut connection)).0.unwrap();
            }
            _ => connection.confirm_call(client.send("/b")).await.0.unwrap(),
        }
        assert_eq!((job.is_stale(), job.ack().await), (true, Err(Error::Stale)), "{end}");
        let frames = confirm_all(&mut connection).await;
        assert!(!frames.split(' ').any(|frame| frame.starts_with("ACK")), "{end}: {frames}");
    }
}

#[tokio::test(start_paused = true)]
async fn late_ack_is_written_unless_the_server_is_known_to_refuse_it() {
    for server in [STOMP_BROKER, "server:other\n"] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let (jobs, [a, ..]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        drop(jobs);
        assert_eq!(confirm_all(&mut connection).await, "UNSUBSCRIBE:1");
        assert_eq!((a.is_stale(), a.ack().await), (false, Ok(())), "{server}");
        assert_eq!(confirm_all(&mut connection).await, "ACK:a");
    }
}

#[tokio::test(start_paused = true)]
async fn drained_subscription_unsubscribes_when_its_last_message_is_settled_or_dropped() {
    for is_settled in [true, false] {
        let (client, _peer, mut connection) = start(config()).await;
        let (mut jobs, [a, b, c]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        connection.deliver("1", "never taken").await;
        run_until_idle().await;
        jobs.drain();
        drop(jobs);
        b.ack().await.unwrap();
        assert_eq!((&*confirm_all(&mut connection).await, c.is_stale()), ("ACK:b", false));
        if is_settled {
            c.ack().await.unwrap();
            assert_eq!(confirm_all(&mut connection).await, "ACK:c UNSUBSCRIBE:1");
        } else {
            drop(c);
            assert_eq!(confirm_all(&mut connection).await, "UNSUBSCRIBE:1");
        }
        assert_eq!((a.is_stale(), a.ack().await), (false, Ok(())));
    }
}

#[tokio::test(start_paused = true)]
async fn drained_subscription_is_not_resubscribed() {
    let (client, mut peer, mut connection) = start(config()).await;
    let (mut jobs, [a, ..]) = three_jobs(&client, &mut connection, AckMode::Client).await;
    jobs.drain();
    drop((jobs, connection));
    assert_eq!(confirm_all(&mut peer.accept().await).await, "");
    assert_eq!((a.is_stale(), a.ack().await), (true, Err(Error::ConnectionLost)));
}

#[tokio::test(start_paused = true)]
async fn unsubscribe_does_not_overtake_an_ack_that_waits_for_the_outbox() {
    let limits = Limits { max_outbox_len: 100, ..Limits::CLIENT };
    let (client, _peer, mut connection) = start(config().limits(limits)).await;
    let (jobs, [a, ..]) = three_jobs(&client, &mut connection, AckMode::Client).await;
    client.send("/b").body(vec![b'x'; 10_000]).no_receipt().await.unwrap();
    assert_eq!(a.ack().now_or_never(), None);
    drop((a, jobs));
    run_until_idle().await;
    assert_eq!(confirm_all(&mut connection).await, "SEND ACK:a UNSUBSCRIBE:1");
}

#[tokio::test(start_paused = true)]
async fn ack_on_take_leaves_untaken_messages_with_the_broker() {
    let broker = Broker::new();
    (0..500).for_each(|_| broker.put("/queue/a", "job"));
    let client = broker.config().connect().await.unwrap();
    let mut jobs = client.subscribe("/queue/a").ack_on_take().await.unwrap();
    jobs.recv().await.unwrap().ack().await.unwrap();
    sleep(secs(60)).await;
    assert_eq!(broker.unacknowledged("/queue/a"), 16);
    assert_eq!(jobs.map(Result::unwrap).take(199).count().await, 199);
    client.disconnect().await;
    run_until_idle().await;
    assert_eq!((broker.waiting("/queue/a"), client.state().last_error.is_none()), (300, true));
}

#[tokio::test(start_paused = true)]
async fn ack_on_take_discards_the_buffer_of_a_lost_session() {
    let (client, mut peer, mut connection) = start(config()).await;
    let mut jobs = connection.confirm_subscribe(client.subscribe("/a").ack_on_take()).await;
    connection.deliver("1", "a").await;
    connection.deliver("1", "b").await;
    let taken = jobs.recv().await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "ACK:a");
    drop(connection);
    let mut connection = peer.accept().await;
    connection.deliver("1", "redelivered").await;
    assert!(!taken.is_stale());
    assert_eq!(jobs.recv().await.unwrap().body(), "redelivered");
    assert_eq!(confirm_all(&mut connection).await, "SUBSCRIBE:1 ACK:redelivered");
}

#[tokio::test(start_paused = true)]
async fn disconnect_makes_messages_stale_and_ends_ack_on_take_at_once() {
    let (client, _peer, mut connection) = start(config()).await;
    let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, AckMode::Client).await;
    let mut events =
        connection.confirm_subscribe(client.subscribe("/b").ack_on_take().prefetch(2)).await;
    for id in ["taken", "buffered", "also buffered"] {
        connection.deliver("2", id).await;
    }
    events.recv().await.unwrap();
    warnings();
    assert_eq!(client.disconnect().now_or_never(), None);
    assert!(events.recv().await.is_err());
    assert_eq!((a.is_stale(), a.ack().await), (true, Err(Error::Closed)));
    assert_eq!((events.end_reason(), &*warnings()), (Some(EndReason::Closed), ""));
    assert_eq!(confirm_all(&mut connection).await, "ACK:taken DISCONNECT");
}

#[tokio::test(start_paused = true)]
async fn ack_on_take_overflows_if_the_broker_ignores_the_prefetch_and_reads_no_acks() {
    for reads_acks in [true, false] {
        let limits = Limits { max_outbox_len: 100, ..Limits::CLIENT };
        let (client, _peer, mut connection) = start(config().limits(limits)).await;
        let events = client.subscribe("/a").ack_on_take().max_parked_len(10_000);
        let mut events = connection.confirm_subscribe(events).await;
        for number in 0..1000 {
            connection.deliver("1", &number.to_string()).await;
            drop(within_a_second(events.recv()).await);
            if reads_acks {
                assert!(connection.frame().await.starts_with("ACK"));
            }
        }
        let overflow = EndReason::Overflow { max_parked_len: 10_000 };
        assert_eq!(events.end_reason(), (!reads_acks).then_some(overflow));
    }
}

#[tokio::test(start_paused = true)]
async fn reusing_its_id_ends_a_dropped_subscription_at_once() {
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    let (mut jobs, [a, ..]) = three_jobs(&client, &mut connection, AckMode::Client).await;
    jobs.drain();
    drop(jobs);
    let (jobs, frames) =
        tokio::join!(within_a_second(client.subscribe("/a").id("1")), confirm_all(&mut connection));
    assert_eq!((jobs.is_ok(), &*frames, a.is_stale()), (true, "UNSUBSCRIBE:1 SUBSCRIBE:1", true));
}

#[tokio::test(start_paused = true)]
async fn dropped_messages_that_use_up_the_prefetch_are_logged_once() {
    for mode in [AckMode::Client, AckMode::ClientIndividual] {
        let broker = Broker::new();
        (0..20).for_each(|_| broker.put("/queue/a", "job"));
        let client = broker.config().connect().await.unwrap();
        let mut jobs = client.subscribe("/queue/a").ack_mode(mode).prefetch(3).await.unwrap();
        warnings();
        for expected in [1, 0] {
            drop(jobs.recv().await);
            jobs.recv().await.unwrap().ack().await.unwrap();
            // A cumulative ACK has covered the dropped message.
            for _ in 0..if mode == AckMode::Client { 3 } else { 2 } {
                assert_eq!(warnings(), "");
                drop(within_a_second(jobs.recv()).await);
                run_until_idle().await;
            }
            assert_eq!(warnings().matches("used up the prefetch").count(), expected);
            broker.cut();
        }
    }
}

/// The strict broker ends the session after any repeated, covered or late acknowledgement.
#[tokio::test(start_paused = true)]
async fn no_order_of_acknowledgements_ends_the_session_or_misreports_a_message() {
    const JOBS: usize = 8;
    let seeds = stomp_test::quick_or_full(100, 5000);
    for seed in 0..seeds {
        let (mut random, broker) = (fastrand::Rng::with_seed(seed), Broker::new());
        let mode = if random.bool() { AckMode::Client } else { AckMode::ClientIndividual };
        (0..JOBS).for_each(|_| broker.put("/queue/a", "job"));
        let client = broker.config().connect().await.unwrap();
        let mut jobs = client.subscribe("/queue/a").ack_mode(mode).await.unwrap();
        let messages: Vec<_> = jobs.by_ref().map(Result::unwrap).take(JOBS).collect().await;
        let (mut jobs, mut open, mut acked) = (Some(jobs), Vec::new(), Vec::new());
        let always_holds_acks = random.bool();
        for _ in 0..25 {
            let (job, at) = (random.usize(..JOBS), random.usize(..open.len().max(1)));
            match random.u8(..24) {
                0 => jobs = None,
                1 => jobs.iter_mut().for_each(Subscription::drain),
                2..6 => acked.extend(messages[job].ack().await.map(|()| job)),
                6..8 if !always_holds_acks => {
                    open.push((client.begin().await.unwrap(), Vec::new()));
                }
                6..10 => open.push((client.begin().await.unwrap().hold_acks(), Vec::new())),
                _ if open.is_empty() => {}
                10..12 => drop(open.remove(at)),
                12..16 => {
                    let (transaction, acks) = open.remove(at);
                    acked.extend(transaction.commit().await.map_or(Vec::new(), |()| acks));
                }
                _ => {
                    let (transaction, acks) = &mut open[at];
                    acks.extend(transaction.ack(&messages[job]).await.map(|()| job));
                }
            }
        }
        client.disconnect().await;
        run_until_idle().await;
        assert!(client.state().last_error.is_none(), "seed {seed}: {:?}", client.state());
        let covers = |ack: usize, job| ack == job || (mode == AckMode::Client && ack > job);
        let left = (0..JOBS).filter(|job| !acked.iter().any(|ack| covers(*ack, *job)));
        let (waiting, left) = (broker.waiting("/queue/a"), left.count());
        // Brokers differ on whether a cumulative ACK covers what another open transaction has acknowledged.
        let may_keep_more = mode == AckMode::Client && !always_holds_acks;
        assert!(waiting == left || (may_keep_more && waiting > left), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn manual_acknowledgements_never_inherit_a_prefetch() {
    let relay = config().profile(stomp_tokio::Profile::Spring);
    for (config, server, calls, counts) in [
        // Each word is one `subscribe` call, followed by the `prefetch-count` that each must send.
        (config(), RABBITMQ, "plain take plain", "1000 16 1000"),
        (config(), RABBITMQ, "limit plain limited-take header", "5 1000 5 7"),
        (config(), STOMP_BROKER, "plain plain default plain", "- - 1 1000"),
        (config(), STOMP_BROKER, "header plain", "7 1000"),
        (config(), ACTIVEMQ, "take plain", "16 -"),
        (relay, RABBITMQ, "plain default plain", "- 1 1000"),
    ] {
        let (client, _peer, mut connection) = start_as(config, server).await;
        let mut kept = Vec::new();
        for (call, count) in calls.split(' ').zip(counts.split(' ')) {
            let subscribe = client.subscribe("/a").ack_mode(AckMode::Client);
            let subscribe = match call {
                "default" => client.subscribe("/queue/a"),
                "take" => subscribe.ack_on_take(),
                "limit" => subscribe.prefetch(5),
                "limited-take" => subscribe.ack_on_take().prefetch(5),
                "header" => subscribe.header("prefetch-count", "7"),
                _ => subscribe,
            };
            let (subscription, frame) = connection.confirm_call(subscribe).await;
            assert_eq!(header(&frame, "prefetch-count").unwrap_or("-"), count, "{calls}");
            kept.push(subscription);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn ack_after_an_abort_is_stale_if_another_commit_made_activemq_forget_it() {
    for (server, commit_at, result) in [
        (ACTIVEMQ, "before", Ok(())),
        (ACTIVEMQ, "between", Err(Error::Stale)),
        (ACTIVEMQ, "between, held", Ok(())),
        (ACTIVEMQ, "after", Ok(())),
        (RABBITMQ, "between", Ok(())),
    ] {
        let (client, _peer, mut connection) = start_as(config().receipts(false), server).await;
        let (_jobs, [a, ..]) =
            three_jobs(&client, &mut connection, AckMode::ClientIndividual).await;
        let commit = async |at| {
            if commit_at.starts_with(at) {
                client.begin().await.unwrap().commit().await.unwrap();
            }
        };
        let begun = client.begin().await.unwrap();
        let aborted = if commit_at.ends_with("held") { begun.hold_acks() } else { begun };
        commit("before").await;
        aborted.ack(&a).await.unwrap();
        commit("between").await;
        drop(aborted);
        commit("after").await;
        client.flush().await.unwrap();
        assert_eq!((a.is_stale(), a.ack().await), (result.is_err(), result.clone()), "{commit_at}");
        assert_eq!(confirm_all(&mut connection).await.ends_with("ACK:a"), result.is_ok());
    }
}

#[tokio::test(start_paused = true)]
async fn transaction_that_a_cumulative_ack_overrides_is_aborted_before_another_commits() {
    let (client, _peer, mut connection) = start_as(config().receipts(false), ACTIVEMQ).await;
    let (_jobs, [a, b, _]) = three_jobs(&client, &mut connection, AckMode::Client).await;
    let overridden = client.begin().await.unwrap();
    overridden.ack(&a).await.unwrap();
    b.ack().await.unwrap();
    client.begin().await.unwrap().commit().await.unwrap();
    assert_eq!(overridden.commit().await, Err(Error::Stale));
    assert_eq!(confirm_all(&mut connection).await, "BEGIN ACK:a ACK:b ABORT BEGIN COMMIT");
}

#[tokio::test(start_paused = true)]
async fn disconnect_ends_a_subscription_and_fails_a_repeated_ack() {
    let client = Broker::new().config().connect().await.unwrap();
    let mut jobs = client.subscribe("/queue/a").ack_mode(AckMode::ClientIndividual).await.unwrap();
    client.send("/queue/a").await.unwrap();
    let job = within_a_second(jobs.recv()).await.unwrap();
    assert_eq!(job.destination(), "/queue/a");
    job.ack().await.unwrap();
    let stats = client.stats().await.unwrap();
    assert_eq!((stats.frames_received, stats.frames_queued), (4, 4));
    client.disconnect().await;
    assert_eq!(job.ack().await, Err(Error::Closed));
    assert!(within_a_second(jobs.recv()).await.is_err());
}
