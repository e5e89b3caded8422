//! Runs each program that leaves early many times against a backlog, and counts what the server
//! holds afterwards.
//!
//! A program that prefetches more than it takes returns the same messages in each run, until a
//! queue with a delivery limit deletes them.

use core::time::Duration;

use futures_util::future::{join_all, try_join_all};
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{Address, Client, Config, Message};
use tokio::process::Command;
use tokio::time::timeout;

use crate::{assert_prints, connect, example, local_url, start_broker, url, with_timeout};

/// More than the 20 deliveries that a quorum queue allows.
pub(crate) const RUNS: usize = 25;

/// The number of messages that no run takes.
const SURPLUS: usize = 100;

/// The examples that send one message and take one, with their queue and the body that they send.
const ONE_SHOTS: [(&str, &str, &str); 3] = [
    ("greet", "/queue/greetings", "hello"),
    ("queue", "/queue/orders", "order 1"),
    ("last_job", "/queue/tasks", "task 1"),
];

#[tokio::test]
async fn examples_keep_a_backlog_in_memory() {
    assert_examples_keep_a_backlog(&local_url(start_broker().await)).await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY, and the virtual hosts of tests/interop"]
async fn examples_keep_a_backlog_in_quorum_queues() {
    for server in ["RABBITMQ", "GATEWAY"] {
        assert_examples_keep_a_backlog(&quorum_url(server)).await;
    }
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY, and the virtual hosts of tests/interop"]
async fn client_keeps_a_backlog_in_quorum_queues() {
    for server in ["RABBITMQ", "GATEWAY"] {
        assert_client_keeps_a_backlog(quorum_url(server)).await;
    }
}

#[tokio::test]
#[ignore = "needs STOMP_ACTIVEMQ and STOMP_ARTEMIS"]
async fn client_keeps_a_backlog_in_activemq_and_artemis() {
    tokio::join!(
        assert_client_keeps_a_backlog(url("ACTIVEMQ")),
        assert_client_keeps_a_backlog(url("ARTEMIS")),
    );
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ, and the virtual hosts of tests/interop"]
async fn stream_recipe_keeps_its_stream() {
    // In the default virtual host, another test uses the stream.
    let url = quorum_url("RABBITMQ");
    for _ in 0..RUNS {
        assert_prints("rabbitmq_stream", &url, &["one", "two"]).await;
    }
    let client = connect(&url).await;
    let subscribe = client.subscribe("/amq/queue/log").header("x-stream-offset", "first");
    let mut log = subscribe.ack_on_take().await.unwrap();
    for body in ["one", "two", "end"].repeat(RUNS) {
        assert_eq!(with_timeout(log.recv()).await.unwrap().body(), body);
    }
}

/// Returns the URL of the virtual host in which new queues are quorum queues.
pub(crate) fn quorum_url(server: &str) -> String {
    url(server).replace("%2F", "quorum-queues")
}

async fn assert_examples_keep_a_backlog(url: &str) {
    join_all(ONE_SHOTS.map(|(name, queue, body)| assert_keeps_a_backlog(name, url, queue, body)))
        .await;
}

/// Checks an example that sends `body` to `queue`, and then takes one message from it.
pub(crate) async fn assert_keeps_a_backlog(name: &str, url: &str, queue: &str, body: &str) {
    let client = connect(url).await;
    let mut sent = fill(&client, queue, RUNS + SURPLUS).await;
    let mut printed = Vec::new();
    for _ in 0..RUNS {
        printed
            .push(output_of(example(name, url)).await.trim().replace("b\"", "").replace('"', ""));
        sent.push(body.to_owned());
    }
    assert_rest_is_left(&client, queue, sent, printed, 1, &format!("{name} on {url}")).await;
    client.disconnect().await;
}

/// Checks the `client` example of stomp-proto.
async fn assert_client_keeps_a_backlog(url: String) {
    let client = connect(&url).await;
    // A quorum queue accepts 33 ACKs in a burst, so `client` unsubscribes only after more.
    let cases =
        [("client", 1), ("client-individual", 1), ("client", 33), ("client-individual", 100)];
    for (mode, count) in cases {
        let queue = format!("/queue/backlog-{}", fastrand::u64(..));
        let mut sent = fill(&client, &queue, (RUNS + 3) * count + SURPLUS).await;
        let arguments = ["send", &queue, "hello", "--header", "destination-type:ANYCAST"];
        output_of(command_line_client(&url, &arguments)).await;
        sent.push("hello".to_owned());

        let mut printed = Vec::new();
        for _ in 0..RUNS {
            let mut subscribe = command_line_client(&url, &["subscribe", &queue, "--json"]);
            subscribe.args(["--ack", mode, "--count", &count.to_string()]);
            subscribe.args(["--header", "subscription-type:ANYCAST"]);
            for line in output_of(subscribe).await.lines() {
                // The body is the last string of the object.
                printed.push(line.rsplit('"').nth(1).unwrap().to_owned());
            }
        }
        let case = format!("--ack {mode} --count {count} on {url}");
        assert_eq!(printed.len(), RUNS * count, "{case}");
        assert_rest_is_left(&client, &queue, sent, printed, count, &case).await;
    }
    client.disconnect().await;
}

/// Asserts that the ActiveMQ recipe resumes an existing subscription at its oldest message. The
/// recipe ends by deleting the subscription, so each run needs a new backlog.
pub(crate) async fn assert_durable_recipe_resumes(url: &str) {
    for _ in 0..RUNS {
        let config = Config::recommended(url.parse().unwrap()).header("client-id", "reader");
        let client = with_timeout(async { config.connect().await }).await.unwrap();
        let create = client.subscribe("/topic/news").header("activemq.subscriptionName", "news");
        create.await.unwrap().unsubscribe().await.unwrap();
        fill(&client, "/topic/news", SURPLUS).await;
        client.disconnect().await;
        assert_prints("activemq", url, &["0"]).await;
    }
}

fn command_line_client(url: &str, args: &[&str]) -> Command {
    let address: Address = url.parse().unwrap();
    let virtual_host = url.rsplit('/').next().unwrap().replace("%2F", "/");
    let mut command = example("client", &address.to_string());
    command.args(["--host", &virtual_host, "--login", "guest", "--passcode", "guest"]).args(args);
    command
}

async fn output_of(mut command: Command) -> String {
    let output = with_timeout(command.output()).await.unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Sends `count` numbered messages, and returns their bodies.
async fn fill(client: &Client, destination: &str, count: usize) -> Vec<String> {
    let bodies: Vec<_> = (0..count).map(|number| number.to_string()).collect();
    let mut receipts = Vec::new();
    for body in bodies.clone() {
        // Only Artemis reads the type.
        let send = client.send(destination).header("destination-type", "ANYCAST");
        receipts.push(send.header("persistent", "true").body(body).start().await);
    }
    with_timeout(try_join_all(receipts)).await.unwrap();
    bodies
}

/// Empties the queue, and asserts that each message was either printed or left, and only once.
/// Each run has taken `count` messages.
async fn assert_rest_is_left(
    client: &Client,
    queue: &str,
    mut sent: Vec<String>,
    mut seen: Vec<String>,
    count: usize,
    case: &str,
) {
    let left = consume(client, queue, sent.len() - seen.len()).await;
    seen.extend(left.iter().map(|message| String::from_utf8_lossy(message.body()).into_owned()));
    assert_eq!(seen.len(), sent.len(), "{case}");
    sent.sort_unstable();
    seen.sort_unstable();
    assert_eq!(seen, sent, "{case}");

    // This also detects a large prefetch on a server that has no delivery limit. A run can start
    // before the server has taken back the messages of the previous one, hence the factor.
    let is_redelivered =
        |message: &&Message| message.header("redelivered").as_deref() == Some("true");
    let returned = left.iter().filter(is_redelivered).count();
    assert!(returned <= 3 * count, "{case}: {returned} of the remaining messages were returned");
}

/// Consumes the expected number of messages, and any that follow shortly after them.
pub(crate) async fn consume(client: &Client, queue: &str, expected: usize) -> Vec<Message> {
    let subscribe = client.subscribe(queue).header("subscription-type", "ANYCAST");
    let mut subscription = subscribe.ack_on_take().await.unwrap();
    let mut messages = Vec::new();
    loop {
        let wait =
            if messages.len() < expected { HANG_TIMEOUT } else { Duration::from_millis(500) };
        let Ok(message) = timeout(wait, subscription.recv()).await else { break };
        messages.push(message.unwrap());
    }
    subscription.unsubscribe().await.unwrap();
    messages
}
