//! On RabbitMQ and stomp-broker, a worker sends its dead letters over short second connections.

use core::assert_matches;
use core::future::ready;
use core::time::Duration;

use stomp_tokio::{Config, Profile, SendError, WorkerError};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::acknowledgements::confirm_all;
use crate::default_mode::QUEUE;
use crate::peer::{
    Connection, Peer, RABBITMQ, STOMP_BROKER, assert_pending, config, header, secs, start_as,
    within_a_second,
};
use crate::worker::{FAILED, FAILURE};

const EXISTING: &str = "/amq/queue/failed";
const INEQUIVALENT: &str = "inequivalent arg 'x-message-ttl' for queue 'failed' in vhost '/'";

/// A worker whose jobs all fail, and its broker.
struct Script {
    run: JoinHandle<Result<(), WorkerError<&'static str>>>,
    peer: Peer,
    server: &'static str,
    worker: Connection,
}

impl Script {
    async fn start(config: Config, server: &'static str) -> Self {
        let (client, peer, mut worker) = start_as(config, server).await;
        let run = tokio::spawn(async move {
            let worker = client.subscribe(QUEUE).worker().concurrency(8).dead_letter(FAILED);
            worker.run(async |_| ready(Err(FAILURE)).await).await
        });
        worker.confirm().await;
        Self { run, peer, server, worker }
    }

    async fn with_jobs(jobs: &[&str]) -> Self {
        let mut script = Self::start(config(), RABBITMQ).await;
        for job in jobs {
            script.worker.deliver("1", job).await;
        }
        script
    }

    async fn accept(&mut self) -> Connection {
        self.peer.accept_as(self.server).await
    }

    /// Refuses a connection, as RabbitMQ does at a user's `max-connections`.
    async fn refuse_connection(&mut self) {
        self.peer.answer("ERROR\nmessage:Bad CONNECT\n\n\0").await;
    }

    /// Accepts the worker's next session, and its SUBSCRIBE.
    async fn reconnect(&mut self) {
        self.worker.close().await;
        self.worker = self.accept().await;
        assert!(self.worker.confirm().await.starts_with("SUBSCRIBE"));
    }

    /// Checks that the worker returns job `a` and stops. Returns why it could not forward the job.
    async fn stops(mut self) -> Option<SendError> {
        let frames = "BEGIN NACK:a UNSUBSCRIBE:1 COMMIT DISCONNECT";
        assert_eq!(confirm_all(&mut self.worker).await, frames);
        match within_a_second(self.run).await.unwrap() {
            Err(WorkerError::DeadLetter { job: Some(FAILURE), forward }) => Some(forward),
            _ => None,
        }
    }
}

/// Reads the dead letter of a job, and returns its RECEIPT.
async fn expect_letter(connection: &mut Connection, destination: &str, job: &str) -> String {
    let letter = connection.frame().await;
    assert_eq!(header(&letter, "destination"), Some(destination), "{letter}");
    assert!(letter.starts_with("SEND") && letter.ends_with(&format!("\n\n{job}")), "{letter}");
    format!("RECEIPT\nreceipt-id:{}\n\n\0", header(&letter, "receipt").unwrap())
}

async fn confirm_letter(connection: &mut Connection, destination: &str, job: &str) {
    let receipt = expect_letter(connection, destination, job).await;
    connection.write(&receipt).await;
}

async fn refuse_letter(connection: &mut Connection, job: &str, reason: &str) {
    expect_letter(connection, FAILED, job).await;
    let error = format!("ERROR\nmessage:precondition_failed\n\nPRECONDITION_FAILED - {reason}\0");
    connection.write(&error).await;
}

#[tokio::test(start_paused = true)]
async fn ack_waits_for_the_receipt_on_the_second_connection() {
    let relay = || config().profile(Profile::Spring);
    for (config, server) in [
        (config(), RABBITMQ),
        (config().receipts(false), RABBITMQ),
        (config(), STOMP_BROKER),
        (relay(), RABBITMQ),
        (relay().receipts(false), STOMP_BROKER),
    ] {
        let mut script = Script::start(config, server).await;
        script.worker.deliver("1", "a").await;
        let mut second = script.accept().await;
        let receipt = expect_letter(&mut second, FAILED, "a").await;
        assert_eq!(script.worker.frame().await, "");
        second.write(&receipt).await;
        assert_eq!(confirm_all(&mut script.worker).await, "ACK:a");
    }
}

#[tokio::test(start_paused = true)]
async fn second_connection_goes_to_the_address_of_the_worker() {
    // The two differ only in their virtual host.
    let first = Config::new("stomp://broker.test/one".parse().unwrap());
    let config = first.or("stomp://broker.test/two".parse().unwrap());
    let mut script = Script::start(config, RABBITMQ).await;
    script.reconnect().await;
    script.worker.deliver("1", "a").await;
    let second = script.accept().await;
    assert_eq!(header(&second.connect, "host"), Some("two"));
    assert_eq!(second.connect, script.worker.connect);
}

#[tokio::test(start_paused = true)]
async fn first_letter_goes_alone_and_the_later_ones_overlap() {
    let mut script = Script::with_jobs(&["a", "b", "c"]).await;
    let mut second = script.accept().await;
    let receipt = expect_letter(&mut second, FAILED, "a").await;
    assert_eq!(second.frame().await, "");
    second.write(&receipt).await;
    let of_b = expect_letter(&mut second, FAILED, "b").await;
    let of_c = expect_letter(&mut second, FAILED, "c").await;

    // The connection outlasts its second while letters are pending.
    sleep(secs(5)).await;
    assert_eq!(second.frame().await, "");
    second.write(&(of_b + &of_c)).await;
    assert!(second.frame().await.starts_with("DISCONNECT"));
    assert_eq!(confirm_all(&mut script.worker).await, "ACK:a ACK:b ACK:c");
}

#[tokio::test(start_paused = true)]
async fn connection_takes_letters_for_one_second_and_closes_while_idle() {
    let mut script = Script::with_jobs(&["a"]).await;
    let mut second = script.accept().await;
    confirm_letter(&mut second, FAILED, "a").await;
    let start = Instant::now();
    sleep(Duration::from_millis(900)).await;
    script.worker.deliver("1", "b").await;
    confirm_letter(&mut second, FAILED, "b").await;
    assert!(second.confirm().await.starts_with("DISCONNECT"));
    assert_eq!(start.elapsed(), secs(1));

    script.worker.deliver("1", "c").await;
    confirm_letter(&mut script.accept().await, FAILED, "c").await;
    assert_eq!(confirm_all(&mut script.worker).await, "ACK:a ACK:b ACK:c");
    assert_pending(script.peer.stream()).await;
}

#[tokio::test(start_paused = true)]
async fn proof_that_the_queue_exists_lasts_for_one_connection() {
    let mut script = Script::with_jobs(&["a", "b"]).await;
    refuse_letter(&mut script.accept().await, "a", INEQUIVALENT).await;
    let mut second = script.accept().await;
    confirm_letter(&mut second, EXISTING, "a").await;
    confirm_letter(&mut second, EXISTING, "b").await;
    assert_eq!(confirm_all(&mut script.worker).await, "ACK:a ACK:b");

    sleep(secs(1)).await;
    script.worker.deliver("1", "c").await;
    confirm_letter(&mut script.accept().await, FAILED, "c").await;
    assert_eq!(confirm_all(&mut script.worker).await, "ACK:c");
}

#[tokio::test(start_paused = true)]
async fn other_failed_precondition_proves_nothing() {
    for name in ["failed", "inequivalent arg"] {
        let mut script = Script::with_jobs(&["a"]).await;
        let reason = format!("cannot declare queue '{name}': queue limit in vhost '/' is reached");
        refuse_letter(&mut script.accept().await, "a", &reason).await;
        assert_matches!(script.stops().await, Some(SendError::Rejected { .. }));
    }
}

#[tokio::test(start_paused = true)]
async fn letter_survives_one_lost_connection_but_not_two() {
    for is_cut_twice in [false, true] {
        let mut script = Script::with_jobs(&["a"]).await;
        expect_letter(&mut script.accept().await, FAILED, "a").await;
        if is_cut_twice {
            expect_letter(&mut script.accept().await, FAILED, "a").await;
            assert_matches!(script.stops().await, Some(SendError::Unknown { .. }));
        } else {
            confirm_letter(&mut script.accept().await, FAILED, "a").await;
            assert_eq!(confirm_all(&mut script.worker).await, "ACK:a");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn overlapping_letters_go_alone_after_their_connection_has_failed() {
    let mut script = Script::with_jobs(&["a", "b", "c"]).await;
    let mut second = script.accept().await;
    confirm_letter(&mut second, FAILED, "a").await;
    expect_letter(&mut second, FAILED, "b").await;
    expect_letter(&mut second, FAILED, "c").await;
    drop(second);
    for job in ["b", "c"] {
        confirm_letter(&mut script.accept().await, FAILED, job).await;
    }
    assert_eq!(confirm_all(&mut script.worker).await, "ACK:a ACK:b ACK:c");
}

#[tokio::test(start_paused = true)]
async fn job_is_not_forwarded_if_its_session_ends_while_the_second_connection_opens() {
    let mut script = Script::with_jobs(&["a"]).await;
    let mut second = script.peer.answer("").await;
    script.reconnect().await;
    second.write(&format!("CONNECTED\nversion:1.2\n{RABBITMQ}\n\0")).await;
    assert!(second.frame().await.starts_with("DISCONNECT"));
    assert_eq!((&*script.worker.frame().await, script.run.is_finished()), ("", false));
}

#[tokio::test(start_paused = true)]
async fn letter_uses_the_connection_of_the_worker_if_no_other_opens() {
    let mut script = Script::with_jobs(&["a"]).await;
    script.refuse_connection().await;
    confirm_letter(&mut script.worker, FAILED, "a").await;
    assert_eq!(confirm_all(&mut script.worker).await, "ACK:a");

    // A refusal then ends the worker's session, so its proof applies to the next one, and no other.
    script.reconnect().await;
    script.worker.deliver("1", "b").await;
    script.refuse_connection().await;
    refuse_letter(&mut script.worker, "b", INEQUIVALENT).await;
    sleep(secs(1)).await;
    for destination in [EXISTING, FAILED] {
        script.reconnect().await;
        script.worker.deliver_with("1", "b", "redelivered:true\n").await;
        script.refuse_connection().await;
        confirm_letter(&mut script.worker, destination, "b").await;
        assert_eq!(confirm_all(&mut script.worker).await, "ACK:b");
    }
}

#[tokio::test(start_paused = true)]
async fn stop_disconnects_the_second_connection() {
    let (client, mut peer, mut connection) = start_as(config(), RABBITMQ).await;
    let stop = sleep(Duration::from_millis(100));
    let worker = client.subscribe(QUEUE).worker().dead_letter(FAILED).until(stop);
    let mut run = core::pin::pin!(worker.run(async |_| ready(Err(FAILURE)).await));
    let script = async {
        connection.confirm().await;
        connection.deliver("1", "a").await;
        let mut second = peer.accept_as(RABBITMQ).await;
        confirm_letter(&mut second, FAILED, "a").await;
        assert!(connection.frame().await.starts_with("ACK"));
        assert!(connection.confirm().await.starts_with("UNSUBSCRIBE"));
        assert!(second.confirm().await.starts_with("DISCONNECT"));
    };
    tokio::select! {
        result = &mut run => panic!("the worker has left its connection open: {result:?}"),
        () = script => {}
    }
    within_a_second(run).await.unwrap();
}
