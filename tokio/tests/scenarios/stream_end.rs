//! What a subscription's stream yields at its end.

use futures_util::{StreamExt, TryStreamExt};
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Backoff, EndReason, Error, Subscription};

use crate::peer::{run_until_idle, within_a_second};

const QUEUE: &str = "/queue/jobs";

/// Reads the stream until `None`, and checks that it stays there. Returns the bodies and the errors.
async fn read_to_end(jobs: &mut Subscription) -> Vec<Result<String, EndReason>> {
    let bodies = jobs.by_ref().map_ok(|job| String::from_utf8_lossy(job.body()).into_owned());
    let items = bodies.collect().await;
    assert!(within_a_second(jobs.next()).await.is_none());
    items
}

#[tokio::test(start_paused = true)]
async fn forgotten_ack_is_yielded_once() {
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    broker.put(QUEUE, "tea");
    broker.put(QUEUE, "cake");
    let mut jobs = client.subscribe(QUEUE).await.unwrap();
    assert_eq!(read_to_end(&mut jobs).await, [Ok("tea".into()), Err(EndReason::Unacknowledged)]);
    assert_eq!(jobs.recv().await.unwrap_err(), EndReason::Unacknowledged);
}

#[tokio::test(start_paused = true)]
async fn only_an_end_that_the_application_has_not_asked_for_is_yielded() {
    for end in ["drain", "disconnect", "give up", "refuse"] {
        let broker = Broker::new();
        let backoff = Backoff { max_attempts: Some(5), ..Backoff::default() };
        let client = broker.config().backoff(backoff).connect().await.unwrap();
        let mut jobs = client.subscribe(QUEUE).ack_mode(AckMode::Auto).await.unwrap();
        broker.put(QUEUE, "tea");
        run_until_idle().await;
        match end {
            "drain" => jobs.drain(),
            "disconnect" => client.disconnect().await,
            "give up" => broker.stop(),
            _ => {
                broker.refuse(QUEUE);
                broker.cut();
            }
        }
        let items = read_to_end(&mut jobs).await;
        assert_eq!(items[0].as_deref(), Ok("tea"), "{end}");
        match (end, &items[1..]) {
            ("drain" | "disconnect", [])
            | ("give up", [Err(EndReason::Closed)])
            | ("refuse", [Err(EndReason::Rejected { .. })]) => {}
            (_, rest) => panic!("{end}: {rest:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn question_mark_converts_the_reason_into_the_error_of_a_call() {
    async fn work(mut jobs: Subscription) -> Result<(), Error> {
        while let Some(job) = jobs.next().await {
            drop(job?);
        }
        Ok(())
    }
    let broker = Broker::new();
    let client = broker.config().connect().await.unwrap();
    broker.put(QUEUE, "tea");
    let error = work(client.subscribe(QUEUE).await.unwrap()).await.unwrap_err();
    assert_eq!(error, Error::Ended(EndReason::Unacknowledged));
    assert!(error.to_string().contains("call `ack`"), "{error}");
    assert_eq!(Error::from(EndReason::Closed), Error::Closed);
}
