//! Runs the recipe for a durable subscription as several processes, and counts what each prints.

use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeSet;
use std::process::Stdio;

use futures_util::future::try_join_all;
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{AckMode, Address, Client, Subscribe, Subscription};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader, Lines};
use tokio::net::{TcpListener, lookup_host};
use tokio::process::{Child, ChildStdout};
use tokio::time::{sleep, timeout};

use crate::backlog::quorum_url;
use crate::{connect, example, listen_again, local_url, proxy, start_broker, url, with_timeout};

const TOPIC: &str = "/topic/orders";
const EXCHANGE: &str = "/exchange/amq.direct/orders";
/// The program's default id.
const BILLING: &str = "billing-orders";
/// The id that a client generates for a reader that sets none.
const GENERATED_ID: &str = "1";
const SHIPPING: &str = "shipping-orders";
/// Together these overfill the output pipes of two readers, so a reader that the test does not
/// read from stops with unacknowledged orders.
const ORDERS: usize = 400;
const BODY_LEN: usize = 500;

#[tokio::test]
async fn readers_keep_their_orders_in_memory() {
    assert_recipe_holds(&local_url(start_broker().await)).await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY"]
async fn readers_keep_their_orders_in_classic_queues() {
    for server in ["RABBITMQ", "GATEWAY"] {
        assert_recipe_holds(&url(server)).await;
    }
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY, and the virtual hosts of tests/interop"]
async fn readers_keep_their_orders_in_quorum_queues() {
    for server in ["RABBITMQ", "GATEWAY"] {
        assert_recipe_holds(&quorum_url(server)).await;
    }
}

/// The checks run one after another, because they share the program's topic.
async fn assert_recipe_holds(url: &str) {
    assert_each_application_gets_everything(url).await;
    assert_copies_divide_the_orders(url).await;
    assert_restart_loses_nothing(url).await;
    assert_reconnect_loses_nothing(url).await;
    assert_deletion_removes_only_its_backlog(url).await;
    assert_upgrade_finds_the_old_backlog(url).await;
    assert_old_reader_finishes_a_shared_backlog(url).await;
    assert_exchange_needs_a_non_exclusive_queue(url).await;
}

async fn assert_each_application_gets_everything(url: &str) {
    let readers = [Reader::start(url, &[]).await, Reader::start(url, &[SHIPPING]).await];
    publish(url, 0..ORDERS).await;
    for mut reader in readers {
        for order in 0..ORDERS {
            assert_eq!(reader.next().await, order, "{url}");
        }
        assert_eq!(reader.kill().await, [0; 0], "{url}");
    }
    delete(url, BILLING).await;
    delete(url, SHIPPING).await;
}

async fn assert_copies_divide_the_orders(url: &str) {
    let mut first = Reader::start(url, &[]).await;
    let mut second = Reader::start(url, &[]).await;
    publish(url, 0..ORDERS).await;
    let mut orders = vec![first.next().await, second.next().await];
    while orders.len() < ORDERS {
        tokio::select! {
            order = first.next() => orders.push(order),
            order = second.next() => orders.push(order),
        }
    }
    orders.sort_unstable();
    assert_eq!(orders, (0..ORDERS).collect::<Vec<_>>(), "{url}");
    tokio::join!(first.kill(), second.kill());
    delete(url, BILLING).await;
}

async fn assert_restart_loses_nothing(url: &str) {
    let readers = [Reader::start(url, &[]).await, Reader::start(url, &[]).await];
    publish(url, 0..ORDERS).await;
    let mut missing: BTreeSet<_> = (0..2 * ORDERS).collect();
    for reader in readers {
        for order in reader.kill().await {
            missing.remove(&order);
        }
    }
    publish(url, ORDERS..2 * ORDERS).await;
    Reader::start(url, &[]).await.assert_prints_all(missing).await;
    delete(url, BILLING).await;
}

async fn assert_reconnect_loses_nothing(url: &str) {
    let server = url.parse::<Address>().unwrap().to_string();
    let broker = lookup_host(&server).await.unwrap().next().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let network = tokio::spawn(proxy(listener, broker));
    let reader = Reader::start(&url.replace(&server, &address.to_string()), &[]).await;
    publish(url, 0..ORDERS).await;

    network.abort();
    network.await.unwrap_err();
    publish(url, ORDERS..2 * ORDERS).await;
    tokio::spawn(proxy(listen_again(address).await, broker));
    reader.assert_prints_all((0..2 * ORDERS).collect()).await;
    delete(url, BILLING).await;
}

async fn assert_deletion_removes_only_its_backlog(url: &str) {
    for id in [BILLING, SHIPPING] {
        Reader::start(url, &[id]).await.kill().await;
    }
    publish(url, 0..ORDERS).await;
    delete(url, BILLING).await;

    let mut billing = Reader::start(url, &[]).await;
    publish(url, ORDERS..ORDERS + 1).await;
    assert_eq!(billing.next().await, ORDERS, "{url}");
    billing.kill().await;
    Reader::start(url, &[SHIPPING]).await.assert_prints_all((0..=ORDERS).collect()).await;
    delete(url, BILLING).await;
    delete(url, SHIPPING).await;
}

/// Follows the recipe's note on a reader that had no id.
async fn assert_upgrade_finds_the_old_backlog(url: &str) {
    let old_reader = connect(url).await;
    let mut orders = subscribe(&old_reader, TOPIC).id(GENERATED_ID).await.unwrap();
    publish(url, 0..1).await;
    let order = with_timeout(orders.recv()).await.unwrap();
    let old_id = order.header("subscription").unwrap().into_owned();
    old_reader.disconnect().await;
    publish(url, 1..ORDERS).await;

    let mut new_reader = Reader::start(url, &[]).await;
    publish(url, ORDERS..ORDERS + 1).await;
    assert_eq!(new_reader.next().await, ORDERS, "{url}");
    Reader::start(url, &[&old_id]).await.assert_prints_all((0..=ORDERS).collect()).await;
    delete(url, &old_id).await;
    assert_eq!(new_reader.kill().await, [0; 0], "{url}");
    delete(url, BILLING).await;
}

/// Follows the recipe's steps to a new id, for a reader that had neither an id nor `auto-delete:false`.
async fn assert_old_reader_finishes_a_shared_backlog(url: &str) {
    let old_reader = connect(url).await;
    let mut orders =
        subscribe_with_only_durable(&old_reader, TOPIC).id(GENERATED_ID).await.unwrap();
    publish(url, 0..ORDERS).await;
    let new_reader = Reader::start(url, &[]).await;
    publish(url, ORDERS..2 * ORDERS).await;
    for expected in 0..2 * ORDERS {
        let order = with_timeout(orders.recv()).await.unwrap();
        assert_eq!(order.body().trim_ascii(), expected.to_string().as_bytes(), "{url}");
        order.ack().await.unwrap();
    }

    // The old queue is deleted with its reader, so a separate client would not find this order.
    let last = 2 * ORDERS;
    publish(url, last..last + 1).await;
    let order = with_timeout(orders.recv()).await.unwrap();
    let old_id = order.header("subscription").unwrap().into_owned();
    let refused = connect(url).await;
    let result = with_timeout(subscribe(&refused, TOPIC).id(old_id.clone()).into_future()).await;
    assert!(result.unwrap_err().to_string().contains("precondition_failed"), "{url}");
    refused.disconnect().await;
    old_reader.disconnect().await;
    // RabbitMQ deletes the queue in the background, and can refuse a SEND meanwhile.
    with_timeout(wait_for_deletion(url, &old_id)).await;
    let separate = connect(url).await;
    let mut orders = subscribe_with_only_durable(&separate, TOPIC).id(old_id).await.unwrap();
    publish(url, last + 1..last + 2).await;
    let order = with_timeout(orders.recv()).await.unwrap();
    assert_eq!(order.body().trim_ascii(), (last + 1).to_string().as_bytes(), "{url}");
    with_timeout(orders.unsubscribe_with(&[("durable", "true")])).await.unwrap();
    separate.disconnect().await;

    new_reader.assert_prints_all((ORDERS..last + 2).collect()).await;
    delete(url, BILLING).await;
}

/// Follows the recipe's steps to a new id, for a reader of `/exchange` that lacked `exclusive:false`.
async fn assert_exchange_needs_a_non_exclusive_queue(url: &str) {
    // STOMP cannot delete the new queue, so each run has its own key.
    let exchange = format!("{EXCHANGE}-{}", fastrand::u64(..));
    let start = async |id: &str, is_exclusive: bool| {
        let client = connect(url).await;
        let mut subscribe = subscribe(&client, &exchange).id(id);
        if !is_exclusive {
            subscribe = subscribe.header("exclusive", "false");
        }
        let orders = with_timeout(subscribe.into_future()).await;
        (client, orders)
    };
    let (old_reader, old_orders) = start("old", true).await;
    publish_to(url, &exchange, 0..20).await;
    let (same_id, result) = start("old", false).await;
    same_id.disconnect().await;
    let Err(error) = result else {
        // RabbitMQ 4.3's plugin has declared a quorum queue, which is never exclusive. Its id can stay.
        assert_eq!(url, quorum_url("RABBITMQ"));
        old_reader.disconnect().await;
        publish_to(url, &exchange, 20..40).await;
        let (reader, orders) = start("old", false).await;
        assert_receives(url, orders.unwrap(), 0..40).await;
        reader.disconnect().await;
        return;
    };
    assert!(error.to_string().contains("resource_locked"), "{url}");
    let (new_reader, _new_orders) = start("new", false).await;
    assert_receives(url, old_orders.unwrap(), 0..20).await;
    old_reader.disconnect().await;
    new_reader.disconnect().await;

    // RabbitMQ deletes the old queue in the background, and can refuse a SEND meanwhile.
    sleep(Duration::from_secs(2)).await;
    publish_to(url, &exchange, 20..40).await;
    let (old_reader, old_orders) = start("old", true).await;
    let (new_reader, new_orders) = start("new", false).await;
    publish_to(url, &exchange, 40..41).await;
    assert_receives(url, old_orders.unwrap(), 40..41).await;
    assert_receives(url, new_orders.unwrap(), 20..41).await;
    old_reader.disconnect().await;
    new_reader.disconnect().await;
}

/// Asserts that the next messages are these orders. Redelivered ones can arrive in any order.
async fn assert_receives(url: &str, mut subscription: Subscription, orders: Range<usize>) {
    let mut missing: BTreeSet<_> = orders.collect();
    while !missing.is_empty() {
        let order = with_timeout(subscription.recv()).await.unwrap();
        let number = parse_order(&String::from_utf8_lossy(order.body()));
        assert!(missing.remove(&number), "{url}: unexpected order {number}");
        order.ack().await.unwrap();
    }
}

/// A running copy of the program.
struct Reader {
    url: String,
    process: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Reader {
    /// Starts the program, and waits until it has subscribed.
    async fn start(url: &str, arguments: &[&str]) -> Self {
        let mut command = example("rabbitmq_durable", url);
        command.args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = command.spawn().unwrap();
        let mut progress = BufReader::new(process.stderr.as_mut().unwrap()).lines();
        with_timeout(progress.next_line()).await.unwrap();
        let line = with_timeout(progress.next_line()).await.unwrap();
        assert_eq!(line.as_deref(), Some("subscribed"), "{url}");
        let output = BufReader::new(process.stdout.take().unwrap()).lines();
        Self { url: url.to_owned(), process, output }
    }

    async fn next(&mut self) -> usize {
        let line = timeout(HANG_TIMEOUT, self.output.next_line()).await;
        assert!(line.is_ok(), "{}: an order is missing", self.url);
        parse_order(&line.unwrap().unwrap().unwrap())
    }

    /// Waits for these orders, in any order and with any duplicates, and then kills the program.
    async fn assert_prints_all(mut self, mut missing: BTreeSet<usize>) {
        while !missing.is_empty() {
            missing.remove(&self.next().await);
        }
        self.kill().await;
    }

    /// Kills the program, and returns the orders that it has printed since the last `next`.
    async fn kill(mut self) -> Vec<usize> {
        self.process.kill().await.unwrap();
        let mut rest = String::new();
        self.output.into_inner().read_to_string(&mut rest).await.unwrap();
        rest.lines().map(parse_order).collect()
    }
}

fn parse_order(line: &str) -> usize {
    line.trim_matches(['b', '"', ' ']).parse().unwrap()
}

async fn publish(url: &str, orders: Range<usize>) {
    publish_to(url, TOPIC, orders).await;
}

async fn publish_to(url: &str, destination: &str, orders: Range<usize>) {
    let client = connect(url).await;
    let mut receipts = Vec::new();
    for order in orders {
        let send = client.send(destination).header("persistent", "true");
        receipts.push(send.body(format!("{order:<BODY_LEN$}")).start().await);
    }
    with_timeout(try_join_all(receipts)).await.unwrap();
    client.disconnect().await;
}

/// Prepares a subscription with the headers of `durable`, but without an id.
fn subscribe<'a>(client: &'a Client, destination: &str) -> Subscribe<'a> {
    subscribe_with_only_durable(client, destination).header("auto-delete", "false")
}

fn subscribe_with_only_durable<'a>(client: &'a Client, destination: &str) -> Subscribe<'a> {
    let subscribe = client.subscribe(destination).ack_mode(AckMode::ClientIndividual).prefetch(8);
    subscribe.header("durable", "true")
}

/// Waits until an `auto-delete` queue is gone, which is when its id works without that flag.
async fn wait_for_deletion(url: &str, id: &str) {
    loop {
        let client = connect(url).await;
        if let Ok(orders) = subscribe(&client, TOPIC).id(id).await {
            orders.unsubscribe_with(&[("durable", "true")]).await.unwrap();
            client.disconnect().await;
            return;
        }
        client.disconnect().await;
        sleep(Duration::from_millis(100)).await;
    }
}

async fn delete(url: &str, id: &str) {
    let client = connect(url).await;
    let orders = with_timeout(subscribe(&client, TOPIC).id(id).into_future()).await.unwrap();
    with_timeout(orders.unsubscribe_with(&[("durable", "true")])).await.unwrap();
    client.disconnect().await;
}
