//! STOMP 1.0 has only cumulative ACKs, which must not consume a job that is still running.

use stomp_tokio::{Client, EndReason, Profile, Subscribe, Version};
use tokio::time::sleep;

use crate::default_mode::QUEUE;
use crate::logs::warnings;
use crate::peer::{
    ACTIVEMQ, ARTEMIS, Connection, Peer, RABBITMQ, STOMP_BROKER, config, header, run_until_idle,
    secs, within_a_second,
};

async fn start(profile: Option<Profile>, server: &str) -> (Client, Connection) {
    let config = profile.into_iter().fold(config(), stomp_tokio::Config::profile);
    let (config, mut peer) = Peer::attach(config.versions(Version::V1_0));
    (config.connect_in_background(), peer.answer(&format!("CONNECTED\n{server}\n\0")).await)
}

#[tokio::test(start_paused = true)]
async fn only_a_known_broker_is_asked_for_client_individual_and_only_to_hold_several() {
    const INDIVIDUAL: &str = "client-individual";
    for (profile, server, for_one, for_several) in [
        (None, "", "client", "client"),
        (None, ACTIVEMQ, "client", INDIVIDUAL),
        (None, ARTEMIS, "client", INDIVIDUAL),
        (None, STOMP_BROKER, "client", INDIVIDUAL),
        // The client always emulates `client` mode there.
        (None, RABBITMQ, INDIVIDUAL, INDIVIDUAL),
        (Some(Profile::Spring), ACTIVEMQ, INDIVIDUAL, INDIVIDUAL),
    ] {
        let (client, mut connection) = start(profile, server).await;
        let mut kept = Vec::new();
        for (call, mode) in [
            (client.subscribe(QUEUE), for_one),
            (client.subscribe(QUEUE).prefetch(1), for_one),
            (client.subscribe(QUEUE).ack_on_take(), for_one),
            (client.subscribe(QUEUE).prefetch(2), for_several),
        ] {
            let (jobs, frame) = connection.confirm_call(call).await;
            assert_eq!(header(&frame, "ack"), Some(mode), "{server}{frame}");
            kept.push(jobs);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn unknown_broker_gives_the_next_job_only_after_the_previous_one_is_acknowledged() {
    for (server, waits) in [("", true), (ACTIVEMQ, false), (RABBITMQ, false)] {
        let (client, mut connection) = start(None, server).await;
        warnings();
        let mut jobs = connection.confirm_subscribe(client.subscribe(QUEUE).prefetch(2)).await;
        assert_eq!(warnings().contains("only cumulative ACKs"), waits);
        connection.deliver("1", "a").await;
        connection.deliver("1", "b").await;
        let first = jobs.recv().await.unwrap();
        let reader = tokio::spawn(async move { jobs.recv().await });
        run_until_idle().await;
        assert_eq!(reader.is_finished(), !waits, "{server}");
        first.ack().await.unwrap();
        assert_eq!(within_a_second(reader).await.unwrap().unwrap().body(), "b");
    }
}

#[tokio::test(start_paused = true)]
async fn forgotten_job_is_followed_by_none_whose_ack_would_consume_it() {
    for prefetch in [None, Some(2)] {
        let (client, mut connection) = start(None, "").await;
        let call = prefetch.into_iter().fold(client.subscribe(QUEUE), Subscribe::prefetch);
        let mut jobs = connection.confirm_subscribe(call).await;
        connection.deliver("1", "a").await;
        connection.deliver("1", "b").await;
        let first = jobs.recv().await.unwrap();
        let reader = tokio::spawn(async move { jobs.recv().await });
        run_until_idle().await;
        drop(first);
        assert_eq!(within_a_second(reader).await.unwrap().unwrap_err(), EndReason::Unacknowledged);
        assert!(connection.frame().await.starts_with("UNSUBSCRIBE"));
    }
}

#[tokio::test(start_paused = true)]
async fn worker_finishes_jobs_out_of_order_only_on_a_known_broker() {
    for (server, order) in [("", ["3", "1"]), (ACTIVEMQ, ["1", "3"])] {
        let (client, mut connection) = start(None, server).await;
        tokio::spawn(async move {
            let worker = client.subscribe(QUEUE).worker().concurrency(2);
            let run = worker.run(async |job| {
                sleep(secs(if job.body() == "3" { 3 } else { 1 })).await;
                Ok::<_, &str>(())
            });
            run.await
        });
        connection.confirm().await;
        connection.deliver("1", "3").await;
        connection.deliver("1", "1").await;
        sleep(secs(5)).await;
        for id in order {
            assert_eq!(connection.frame().await, format!("ACK\nmessage-id:{id}\n\n"), "{server}");
        }
    }
}
