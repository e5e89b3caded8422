//! Slow consumers and full queues: memory stays bounded, and nobody else suffers.

use core::ops::Range;
use core::time::Duration;
use std::io::{Read, Write};
use std::net::TcpStream;

use stomp_broker::Config;
use stomp_broker::backend::MemoryLimits;
use stomp_proto::client::{
    AckMode, EndTransaction, Event, Message, ReceiptId, SendRequest, SubscribeRequest,
};
use stomp_proto::destination::Scheme;

use crate::support::{Peer, QUIET, TestBroker, advance_clock, body, start_in_memory};

/// With room for a few messages of `LARGE` bytes.
fn limits() -> MemoryLimits {
    MemoryLimits { max_queue_len: 8 * LARGE, ..MemoryLimits::default() }
}

const LARGE: usize = 60_000;

fn large(number: usize) -> String {
    let number = number.to_string();
    " ".repeat(LARGE - number.len()) + &number
}

/// Returns the number in a body made by [`large`].
fn number_in(message: &Message) -> String {
    assert_eq!(message.body().len(), LARGE);
    body(message).split_off(LARGE - 8).trim_start().to_owned()
}

/// A client that has sent one message more than the queue has room for.
async fn sender(broker: &TestBroker) -> Peer {
    let mut peer = broker.client().await;
    for number in 0..8 {
        peer.send("/queue/a", &large(number)).await;
    }
    let receipt = peer.session().next_receipt();
    let one_more = SendRequest::new("/queue/a").body(large(8)).receipt(receipt);
    peer.session().send(&one_more).unwrap();
    peer
}

#[tokio::test]
async fn sender_waits_for_a_full_queue() {
    let broker = start_in_memory(Config::default(), limits()).await;
    let mut sender = sender(&broker).await;
    sender.expect_silence().await;

    let mut receiver = broker.client().await;
    receiver.subscribe(SubscribeRequest::new("/queue/a").ack_mode(AckMode::ClientIndividual)).await;
    let first = receiver.message().await;
    sender.expect_silence().await;
    receiver.ack(&first);
    receiver.run_for(QUIET).await;
    sender.receipt().await;
}

#[tokio::test]
async fn waiting_sender_times_out() {
    let limits = MemoryLimits { max_wait: Duration::from_millis(200), ..limits() };
    let broker = start_in_memory(Config::default(), limits).await;
    let mut sender = sender(&broker).await;
    let (message, _, named_receipt) = sender.error().await;
    assert_eq!((&*message, named_receipt), ("queue is full", true));
}

/// It is not known what would have become of its message: no receipt is named.
#[tokio::test]
async fn waiting_sender_gets_the_shutdown_error() {
    let mut broker = start_in_memory(Config::default(), limits()).await;
    let mut sender = sender(&broker).await;
    sender.expect_silence().await;
    broker.shut_down();
    sender.expect_silence().await;
    advance_clock(Duration::from_secs(5)).await;
    let (message, _, named_receipt) = sender.error().await;
    assert_eq!((&*message, named_receipt), ("broker is shutting down", false));
    drop(sender);
    broker.join().await;
}

#[tokio::test]
async fn stalled_topic_subscriber_blocks_no_other_client() {
    let limits = MemoryLimits { max_queue_len: 40 * LARGE, ..limits() };
    let broker = start_in_memory(Config::default(), limits).await;
    let (mut slow, mut quick) = (broker.client().await, broker.client().await);
    slow.subscribe(SubscribeRequest::new("/topic/a")).await;
    quick.subscribe(SubscribeRequest::new("/topic/a")).await;
    let mut sender = broker.client().await;
    // Much more than sockets, outbox and queue can hold.
    let count = 400;
    for number in 0..count {
        sender.send("/topic/a", &large(number)).await;
        assert_eq!(number_in(&quick.message().await), number.to_string());
    }
    let mut got = Vec::new();
    // The newest messages are kept.
    while got.last() != Some(&(count - 1)) {
        let message = slow.message().await;
        got.push(number_in(&message).parse::<usize>().unwrap());
    }
    assert!(got.is_sorted() && got.len() < count, "{} of {count}", got.len());
    let page = crate::admin::get(&broker, "/queues").await;
    let dropped: Vec<_> =
        page["queues"].as_array().unwrap().iter().filter_map(|it| it["dropped"].as_u64()).collect();
    assert_eq!(dropped, [(count - got.len()) as u64]);
}

#[tokio::test]
async fn client_that_floods_its_own_queue_receives_everything_in_order() {
    let broker = start_in_memory(Config::default(), limits()).await;
    let mut peer = broker.client().await;
    peer.session().subscribe(&SubscribeRequest::new("/queue/a")).unwrap();
    // As many as the outbox of the client takes.
    let send = |number| peer.session().send(&SendRequest::new("/queue/a").body(large(number)));
    let count = (0..400).map(send).take_while(Result::is_ok).count();
    assert!(count > 100, "{count}");
    for number in 0..count {
        assert_eq!(number_in(&peer.message().await), number.to_string());
    }
    peer.expect_silence().await;
}

/// However much it may have: what has not left for it is anybody's.
#[tokio::test]
async fn a_consumer_that_does_not_read_leaves_the_rest_to_others() {
    let limits = MemoryLimits { max_queue_len: 2000 * LARGE, ..limits() };
    let broker = start_in_memory(Config::default(), limits).await;
    let mut slow = broker.client().await;
    let request = SubscribeRequest::new("/queue/a").ack_mode(AckMode::ClientIndividual);
    slow.subscribe(request.header("prefetch-count", "0")).await;
    let mut sender = broker.client().await;
    let count = 600;
    for number in 0..count {
        sender.send("/queue/a", &large(number)).await;
    }
    let mut quick = broker.client().await;
    quick.subscribe(SubscribeRequest::new("/queue/a")).await;
    let mut last = 0;
    // Sockets and outbox take a hundred or so.
    while last < count - 1 {
        let number = number_in(&quick.message().await).parse().unwrap();
        assert!(number > last, "{number} after {last}");
        last = number;
    }
    // And those in their turn when it is gone.
    drop(slow);
    let first = body(&quick.message().await);
    assert_eq!(first.trim_start(), "0");
}

/// A share that becomes free is told to who waits for it, though all that is there for whoever comes
/// first is still taken.
#[tokio::test]
async fn waiting_sender_resumes_when_its_share_is_free() {
    let limits = MemoryLimits {
        max_len: 22 * LARGE,
        max_queues: 4,
        // Not what is waited for.
        max_queue_len: 100 * LARGE,
        max_wait: Duration::from_secs(300),
        ..limits()
    };
    let broker = start_in_memory(Config::default(), limits).await;
    let mut sender = broker.client().await;
    for number in 0..10 {
        sender.send("/queue/greedy", &large(number)).await;
    }
    // There is room for one in its share.
    sender.send("/queue/a", &large(10)).await;
    let receipt = sender.session().next_receipt();
    sender.session().send(&SendRequest::new("/queue/a").body(large(11)).receipt(receipt)).unwrap();
    sender.expect_silence().await;
    let mut receiver = broker.client().await;
    receiver.subscribe(SubscribeRequest::new("/queue/a").ack_mode(AckMode::ClientIndividual)).await;
    let first = receiver.message().await;
    sender.expect_silence().await;
    receiver.ack(&first);
    assert_eq!(number_in(&receiver.message().await), "11");
    sender.receipt().await;
}

/// What each message of a COMMIT has room for, all of them together may not.
#[tokio::test]
async fn commit_waits_until_all_its_messages_fit() {
    // Under the original one a queue is sent to by way of a binding, which is as new.
    for scheme in [Scheme::Current, Scheme::Original] {
        check_commits(Config { scheme, ..Config::default() }).await;
    }
}

async fn check_commits(config: Config) {
    let limits = MemoryLimits {
        max_len: 22 * LARGE,
        max_queue_len: 100 * LARGE,
        max_wait: Duration::from_secs(300),
        ..limits()
    };
    let broker = start_in_memory(config, limits).await;
    let mut peer = broker.client().await;
    let receipt = commit(&mut peer, 0..6);
    assert_eq!(peer.event().await, Event::Receipt(receipt));
    commit(&mut peer, 6..12);
    peer.expect_silence().await;
    let mut receiver = broker.client().await;
    for number in 0..2 {
        receiver.subscribe(SubscribeRequest::new(&format!("/queue/{number}"))).await;
        receiver.message().await;
    }
    peer.receipt().await;

    let (mut peer, mut other) = (broker.client().await, broker.client().await);
    commit(&mut peer, 12..24);
    let (message, explanation, named_receipt) = peer.error().await;
    assert_eq!((&*message, named_receipt), ("resource_error", true));
    assert_eq!(
        explanation,
        "the request for queue '12' needs more than 660000 bytes (half of --memory)\n"
    );
    other.subscribe(SubscribeRequest::new("/queue/12")).await;
    other.expect_silence().await;
}

/// Commits large messages, each to a queue of its own.
fn commit(peer: &mut Peer, numbers: Range<usize>) -> ReceiptId {
    let transaction = peer.session().begin().unwrap();
    for number in numbers {
        let destination = format!("/queue/{number}");
        let request = SendRequest::new(&destination).transaction(&transaction).body(large(number));
        peer.session().send(&request).unwrap();
    }
    let receipt = peer.session().next_receipt();
    peer.session().commit(EndTransaction::new(transaction).receipt(receipt)).unwrap();
    receipt
}

/// Messages that all take up what they may together: who has little still gets through.
#[tokio::test]
async fn sender_that_fills_the_memory_does_not_block_others() {
    // A share is as much as two small messages are.
    let limits = MemoryLimits {
        max_len: 22 * LARGE,
        max_queues: 150,
        max_queue_len: 100 * LARGE,
        ..limits()
    };
    let broker = start_in_memory(Config::default(), limits).await;
    let mut greedy = broker.client().await;
    for number in 0..10 {
        greedy.send(&format!("/queue/{number}"), &large(number)).await;
    }
    let receipt = greedy.session().next_receipt();
    let one_more = SendRequest::new("/queue/11").body(large(11)).receipt(receipt);
    greedy.session().send(&one_more).unwrap();
    greedy.expect_silence().await;

    let mut peer = broker.client().await;
    peer.session().subscribe(&SubscribeRequest::new("/queue/small")).unwrap();
    peer.session().subscribe(&SubscribeRequest::new("/topic/small")).unwrap();
    for destination in ["/queue/small", "/topic/small", "/queue/small"] {
        peer.session().send(&SendRequest::new(destination).body("hello")).unwrap();
        assert_eq!(peer.bodies(1).await, ["hello"]);
    }
    greedy.expect_silence().await;
    peer.session().subscribe(&SubscribeRequest::new("/queue/0")).unwrap();
    peer.session().subscribe(&SubscribeRequest::new("/queue/1")).unwrap();
    peer.bodies(2).await;
    greedy.receipt().await;
}

/// One thread has all connections, so that nobody else looks whether anything has come for the others.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn flooding_client_does_not_starve_others() {
    let broker = start_in_memory(Config::default(), limits()).await;
    let mut peer = broker.client().await;
    let address = broker.tcp;
    let flood = std::thread::spawn(move || {
        let mut stream = TcpStream::connect(address).unwrap();
        let patience = Some(Duration::from_secs(60));
        stream.set_read_timeout(patience).unwrap();
        stream.set_write_timeout(patience).unwrap();
        let requests = "BEGIN\ntransaction:t\n\n\0ABORT\ntransaction:t\n\n\0".repeat(100_000);
        write!(stream, "CONNECT\n\n\0{requests}DISCONNECT\n\n\0").unwrap();
        stream.read_to_end(&mut Vec::new()).unwrap();
    });
    let mut rounds = 0;
    while !flood.is_finished() {
        peer.send("/topic/nobody", "").await;
        rounds += 1;
    }
    flood.join().unwrap();
    // 4 MB are 64 times what may be looked at in a row. A request alone takes two such times or three.
    assert!(rounds >= 8, "{rounds}");
}
