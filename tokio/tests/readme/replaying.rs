//! The example `replay` loses no letter, and succeeds only if none is left.

use core::time::Duration;

use stomp_tokio::Client;
use stomp_tokio::testing::Broker;
use tokio::time::sleep;

use crate::{connect, example, local_url, remaining_jobs, start_broker, url, with_timeout};

#[expect(dead_code, reason = "`main` runs as a process")]
#[path = "../../examples/replay.rs"]
mod replay;

const LETTERS: usize = 20;
const JOBS: &str = "/queue/jobs";
const FAILED: &str = "/queue/jobs.failed";

async fn send_letters(client: &Client, queue: &str, source: &str) {
    for number in 0..LETTERS {
        client.send(queue).header("error-source", source).body(number.to_string()).await.unwrap();
    }
}

/// Runs the program, and returns its count if it succeeds, or otherwise its error.
async fn run(url: &str, arguments: &[&str]) -> Result<usize, String> {
    let output = with_timeout(example("replay", url).args(arguments).output()).await.unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    let count = printed.trim().strip_prefix("letters sent back: ").unwrap().parse().unwrap();
    if output.status.success() { Ok(count) } else { Err(String::from_utf8(output.stderr).unwrap()) }
}

#[tokio::test(start_paused = true)]
async fn an_outage_or_a_frozen_broker_is_not_an_empty_queue() {
    for fault in [Broker::stop, Broker::pause] {
        for (seconds, succeeds) in [(3, true), (10, true), (600, false)] {
            let broker = Broker::new();
            let config = broker.config().receipt_timeout(Duration::from_secs(30));
            let client = config.connect().await.unwrap();
            let mut count = 0;
            let outage = async {
                sleep(Duration::from_secs(1)).await;
                fault(&broker);
                // The letter is in its queue during the outage, but cannot be delivered.
                broker.put(FAILED, "old");
                sleep(Duration::from_secs(seconds)).await;
                broker.start();
            };
            let (result, ()) =
                tokio::join!(replay::replay(&client, FAILED, Some(JOBS), &mut count), outage);
            assert_eq!(result.is_ok(), succeeds, "{seconds}: {result:?}");
            client.disconnect().await;
            sleep(Duration::from_secs(60)).await;
            let back = usize::from(succeeds);
            assert_eq!([broker.waiting(JOBS), broker.waiting(FAILED)], [back, 1 - back]);
            assert_eq!(count, back as u64);
        }
    }
}

#[tokio::test]
async fn a_letter_without_a_source_needs_the_third_argument() {
    let url = local_url(start_broker().await);
    let client = connect(&url).await;
    client.send(FAILED).header("error", "of 0.3.0").body("old").await.unwrap();
    send_letters(&client, FAILED, JOBS).await;
    let error = run(&url, &[FAILED]).await.unwrap_err();
    assert!(error.contains("third argument"), "{error}");

    assert_eq!(run(&url, &[FAILED, "/queue/old"]).await, Ok(LETTERS + 1));
    assert_eq!(remaining_jobs(&client, "/queue/old").await, ["old"]);
    assert_eq!(remaining_jobs(&client, JOBS).await.len(), LETTERS);
    assert_eq!(remaining_jobs(&client, FAILED).await, [""; 0]);
}

/// Replays letters of an `/amq/queue/…` of this type, or of a missing one. Returns the program's
/// result, and how many letters are then back and left.
async fn replay_as(url: &str, user: &str, kind: Option<&str>) -> (Option<usize>, usize, usize) {
    let queue = format!("/queue/replay-{}", fastrand::u64(..));
    let (source, failed) = (format!("/amq{queue}"), format!("{queue}.failed"));
    let client = connect(url).await;
    if let Some(kind) = kind {
        let declare = client.subscribe(&queue).header("x-queue-type", kind);
        declare.await.unwrap().unsubscribe().await.unwrap();
    }
    send_letters(&client, &failed, &source).await;
    let url = url.replace("guest:guest", &format!("{user}:{user}"));
    let result = run(&url, &[&format!("/amq{failed}")]).await;
    let back = remaining_jobs(&client, if kind.is_some() { &source } else { &queue }).await;
    let left = remaining_jobs(&client, &failed).await;
    client.disconnect().await;
    (result.ok(), back.len(), left.len())
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY, and the users of tests/interop"]
async fn letters_reach_a_queue_of_any_kind_or_stay() {
    const ALL_BACK: (Option<usize>, usize, usize) = (Some(LETTERS), LETTERS, 0);
    let (rabbitmq, gateway) = (url("RABBITMQ"), url("GATEWAY"));
    let mut cases = Vec::new();
    for kind in [None, Some("classic"), Some("quorum")] {
        cases.push((&rabbitmq, "guest", kind, ALL_BACK));
        cases.push((&gateway, "guest", kind, ALL_BACK));
        // This user may not declare a queue, so the refusal does not show whether it exists.
        cases.push((&rabbitmq, "operator", kind, (None, 0, LETTERS)));
    }
    let checks = cases.into_iter().map(async |(url, user, kind, expected)| {
        assert_eq!(replay_as(url, user, kind).await, expected, "{url} {user} {kind:?}");
    });
    futures_util::future::join_all(checks).await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ, and the users of tests/interop"]
async fn waiting_jobs_of_an_auto_delete_queue_stay_whether_or_not_the_user_may_declare_it() {
    for (user, back) in [("guest", LETTERS), ("operator", 0)] {
        let url = url("RABBITMQ");
        let queue = format!("/queue/replay-{}", fastrand::u64(..));
        let (source, failed) = (format!("/amq{queue}"), format!("{queue}.failed"));
        let client = connect(&url).await;
        client.send(&queue).header("auto-delete", "true").body("waiting").await.unwrap();
        send_letters(&client, &failed, &source).await;
        let url = url.replace("guest:guest", &format!("{user}:{user}"));
        match run(&url, &[&format!("/amq{failed}")]).await {
            Ok(count) => assert_eq!(count, back),
            Err(error) => assert!(back == 0 && error.contains("configure permission"), "{error}"),
        }
        assert_eq!(remaining_jobs(&client, &source).await.len(), 1 + back);
        assert_eq!(remaining_jobs(&client, &failed).await.len(), LETTERS - back);
    }
}

#[tokio::test]
#[ignore = "needs STOMP_ARTEMIS"]
async fn letters_reach_a_queue_with_a_jms_name() {
    let url = url("ARTEMIS");
    let name = format!("replay-{}", fastrand::u64(..));
    let (source, failed) = (format!("queue://{name}"), format!("/queue/{name}.failed"));
    let client = connect(&url).await;
    send_letters(&client, &failed, &source).await;
    assert_eq!(run(&url, &[&failed]).await, Ok(LETTERS));
    assert_eq!(remaining_jobs(&client, &source).await.len(), LETTERS);
}
