//! A waiting reader is woken once after each turn of the connection task that brings it messages,
//! however that turn ends. Only a later receipt or reply wakes it earlier.

use core::assert_matches;
use core::future::ready;
use core::task::{Context, Poll, Waker};
use std::sync::{Arc, Mutex, mpsc};
use std::task::Wake;

use futures_util::{FutureExt, StreamExt};
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{Client, EndReason, Status, Subscription};
use tokio::io::{AsyncWriteExt, DuplexStream};

use crate::batching::InspectWriter;
use crate::peer::{config, header, run_until_idle, start};

/// Takes all messages as soon as it is woken, like a thread that preempts the connection task.
struct Reader {
    subscription: Mutex<Subscription>,
    /// How many messages each wake-up has found.
    batches: Mutex<Vec<usize>>,
}

impl Reader {
    /// Starts to wait for a message.
    fn new(subscription: Subscription) -> Arc<Self> {
        let subscription = Mutex::new(subscription);
        let reader = Arc::new(Self { subscription, batches: Mutex::default() });
        assert_eq!(reader.take_all(), 0);
        reader
    }

    fn take_all(self: &Arc<Self>) -> usize {
        let waker = Waker::from(Arc::clone(self));
        let mut context = Context::from_waker(&waker);
        let mut subscription = self.subscription.lock().unwrap();
        let mut count = 0;
        while let Poll::Ready(Some(Ok(_))) = subscription.poll_next_unpin(&mut context) {
            count += 1;
        }
        count
    }

    fn batches(&self) -> Vec<usize> {
        self.batches.lock().unwrap().clone()
    }
}

impl Wake for Reader {
    fn wake(self: Arc<Self>) {
        let count = self.take_all();
        self.batches.lock().unwrap().push(count);
    }
}

/// Returns MESSAGE frames for the subscription with this id.
fn messages(id: usize, count: usize) -> String {
    format!("MESSAGE\nsubscription:{id}\nmessage-id:1\ndestination:/a\n\n\0").repeat(count)
}

fn receipt_for(frame: &str) -> String {
    format!("RECEIPT\nreceipt-id:{}\n\n\0", header(frame, "receipt").unwrap())
}

async fn subscribe(client: &Client) -> Subscription {
    client.subscribe("/a").receipt(false).await.unwrap()
}

/// Connects over a pipe that holds 1 MiB, and returns the broker's end. The connection task panics
/// when it writes the word "panic".
async fn connect_over_large_pipe() -> (Client, DuplexStream) {
    let (near, mut far) = tokio::io::duplex(1 << 20);
    let (input, output) = tokio::io::split(near);
    let output = InspectWriter(output, |bytes: &[u8]| {
        assert!(!String::from_utf8_lossy(bytes).contains("panic"), "the test asked for a panic");
    });
    let stream = Mutex::new(Some(tokio::io::join(input, output)));
    let open = move |_| ready(Ok(stream.lock().unwrap().take().unwrap()));
    let client = config().max_pending(1).connector(open).connect_in_background();
    run_until_idle().await;
    far.write_all(b"CONNECTED\nversion:1.2\n\n\0").await.unwrap();
    (client, far)
}

#[tokio::test(start_paused = true)]
async fn reader_is_woken_once_per_read() {
    let (client, _peer, mut connection) = start(config()).await;
    let reader = Reader::new(subscribe(&client).await);
    for count in [1, 2, 50, 1] {
        connection.write(&messages(1, count)).await;
        run_until_idle().await;
    }
    assert_eq!(reader.batches(), [1, 2, 50, 1]);
}

#[tokio::test(start_paused = true)]
async fn each_reader_of_a_read_is_woken_once() {
    for count in [2, 64, 100] {
        let (client, mut broker) = connect_over_large_pipe().await;
        let mut readers = Vec::new();
        for _ in 0..=count {
            readers.push(Reader::new(subscribe(&client).await));
        }
        let without_messages = readers.pop().unwrap();
        let one_for_each: String = (1..=count).map(|id| messages(id, 1)).collect();
        for _ in 0..3 {
            broker.write_all(one_for_each.repeat(2).as_bytes()).await.unwrap();
            run_until_idle().await;
        }
        for reader in readers {
            assert_eq!(reader.batches(), [2, 2, 2], "{count} readers");
        }
        assert_eq!(without_messages.batches().len(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn reader_is_woken_while_the_task_keeps_reading() {
    let (client, mut broker) = connect_over_large_pipe().await;
    let reader = Reader::new(subscribe(&client).await);
    let input = [messages(1, 2), "\n".repeat(200_000), messages(1, 3)].concat();
    broker.write_all(input.as_bytes()).await.unwrap();
    run_until_idle().await;
    assert_eq!(reader.batches(), [2, 3]);
}

#[tokio::test(start_paused = true)]
async fn reader_is_woken_when_reading_pauses() {
    for (capacity, batches) in [(1, vec![1; 5]), (2, vec![2, 2, 1]), (5, vec![5]), (6, vec![5])] {
        let (client, _peer, mut connection) = start(config()).await;
        let reader = Reader::new(
            connection.confirm_subscribe(client.subscribe("/a").capacity(capacity)).await,
        );
        connection.write(&messages(1, 5)).await;
        run_until_idle().await;
        assert_eq!(reader.batches(), batches, "capacity {capacity}");
    }
}

#[tokio::test(start_paused = true)]
async fn reader_is_woken_by_the_turn_that_queues_disconnect() {
    let (client, _peer, mut connection) = start(config()).await;
    let reader = Reader::new(subscribe(&client).await);
    connection.frame().await;
    let _receipt = client.send("/b").start().await;
    // DISCONNECT waits for the pending receipt.
    assert_eq!(client.disconnect().now_or_never(), None);
    let receipt = receipt_for(&connection.frame().await);
    connection.write(&(receipt + &messages(1, 3))).await;
    assert!(connection.frame().await.starts_with("DISCONNECT"));
    assert_eq!(reader.batches(), [3]);
}

#[tokio::test(start_paused = true)]
async fn reader_is_woken_by_the_turn_that_ends_the_session() {
    for ending in ["ERROR\nmessage:shutting down\n\n\0", "NONSENSE\n\n\0", ""] {
        // The next attempt gets no answer, so nothing else wakes the reader.
        let (client, _peer, mut connection) = start(config()).await;
        let reader = Reader::new(subscribe(&client).await);
        connection.write(&(messages(1, 3) + ending)).await;
        drop(connection);
        run_until_idle().await;
        assert_eq!(client.state().status, Status::Connecting, "{ending}");
        assert_eq!(reader.batches(), [3], "{ending}");
    }
}

#[tokio::test(start_paused = true)]
async fn reader_is_woken_by_the_turn_that_ends_its_subscription() {
    let (client, _peer, mut connection) = start(config()).await;
    let request = client.subscribe("/a").capacity(2).max_parked_len(0);
    let reader = Reader::new(connection.confirm_subscribe(request).await);
    // A pending call keeps the client reading.
    let _receipt = client.send("/b").start().await;
    connection.write(&messages(1, 5)).await;
    run_until_idle().await;
    assert_eq!(reader.batches(), [3]);
    let reason = reader.subscription.lock().unwrap().end_reason();
    assert_matches!(reason, Some(EndReason::Overflow { .. }));
}

#[tokio::test(start_paused = true)]
async fn reader_is_woken_by_a_turn_that_panics() {
    let (client, mut broker) = connect_over_large_pipe().await;
    let reader = Reader::new(subscribe(&client).await);
    let _receipt = client.send("/b").start().await;
    // The receipt of the first message lets the client write the second one.
    let (second, ()) = tokio::join!(client.send("/panic").into_future(), async {
        run_until_idle().await;
        let input = format!("RECEIPT\nreceipt-id:1\n\n\0{}", messages(1, 3));
        broker.write_all(input.as_bytes()).await.unwrap();
    });
    second.unwrap_err();
    assert_eq!(reader.batches().first(), Some(&3));
}

/// Subscribes, and returns a channel that gets an item for each message that a task has taken.
async fn read_in_a_task(client: &Client) -> mpsc::Receiver<()> {
    let mut subscription = subscribe(client).await;
    let (sender, taken) = mpsc::channel();
    tokio::spawn(async move {
        while subscription.recv().await.is_ok() {
            // The caller may have finished.
            let _ = sender.send(());
        }
    });
    taken
}

#[tokio::test(start_paused = true)]
async fn reader_runs_before_the_caller_of_a_later_receipt() {
    for (before, after) in [(0, 3), (1, 0), (20, 0)] {
        let (client, _peer, mut connection) = start(config()).await;
        let taken = read_in_a_task(&client).await;
        connection.frame().await;
        let caller = tokio::spawn(async move {
            client.send("/b").await.unwrap();
            taken.try_iter().count()
        });
        let receipt = receipt_for(&connection.frame().await);
        connection.write(&[messages(1, before), receipt, messages(1, after)].concat()).await;
        assert_eq!(caller.await.unwrap(), before);
    }
}

#[tokio::test(start_paused = true)]
async fn reader_runs_before_the_caller_of_a_later_reply() {
    for (before, after) in [(0, 3), (1, 0), (20, 0)] {
        let (client, _peer, mut connection) = start(config()).await;
        let taken = read_in_a_task(&client).await;
        connection.frame().await;
        let caller = tokio::spawn(async move {
            client.request("/b", "").await.unwrap();
            taken.try_iter().count()
        });
        let reply_queue = connection.confirm().await;
        let request = connection.confirm().await;
        run_until_idle().await;
        let reply = format!(
            "MESSAGE\nsubscription:{}\nmessage-id:1\ndestination:/r\ncorrelation-id:{}\n\n\0",
            header(&reply_queue, "id").unwrap(),
            header(&request, "correlation-id").unwrap(),
        );
        connection.write(&[messages(1, before), reply, messages(1, after)].concat()).await;
        assert_eq!(caller.await.unwrap(), before);
    }
}

/// When it is woken, reports whether a call on another thread can take the client's lock.
struct LockProbe {
    client: Client,
    results: mpsc::Sender<bool>,
}

impl Wake for LockProbe {
    fn wake(self: Arc<Self>) {
        let client = self.client.clone();
        let (done, is_done) = mpsc::channel();
        std::thread::spawn(move || {
            client.send("/b").no_receipt().into_future().now_or_never();
            done.send(())
        });
        self.results.send(is_done.recv_timeout(HANG_TIMEOUT).is_ok()).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn reader_is_woken_after_the_lock_is_released() {
    for ending in ["", "ERROR\nmessage:shutting down\n\n\0"] {
        let (client, _peer, mut connection) = start(config()).await;
        let mut subscription = subscribe(&client).await;
        let (results, was_unlocked) = mpsc::channel();
        let waker = Waker::from(Arc::new(LockProbe { client, results }));
        assert!(subscription.poll_next_unpin(&mut Context::from_waker(&waker)).is_pending());
        connection.write(&(messages(1, 1) + ending)).await;
        run_until_idle().await;
        assert_eq!(was_unlocked.try_recv(), Ok(true), "{ending}");
    }
}
