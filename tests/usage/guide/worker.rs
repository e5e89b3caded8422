//! The guide's worker finishes, whatever its broker does.

use std::collections::VecDeque;

use fastrand::Rng;
use stomp_proto::client::Sent;
use stomp_proto::codec::{DecodeError, DecodeErrorKind};
use stomp_proto::server::{self, ConnectResponse, Delivery, SubscriptionId};
use stomp_proto::{HeartBeat, ProtocolError, Server, ServerConfig};

include!("../../../examples/guide/parts/worker.rs");

const CONNECTED: &str = "CONNECTED\nversion:1.2\nheart-beat:1000,1000\n\n\0";
const ORDER: &str =
    "MESSAGE\nsubscription:1\nmessage-id:m7\nack:a7\ndestination:/queue/orders\n\ntea?\0";
const ANSWERED: &str = "RECEIPT\nreceipt-id:1\n\n\0";
const DONE: &str = "RECEIPT\nreceipt-id:2\n\n\0";

/// What the broker has sent before it ends the connection.
const SENT: [&[&str]; 7] = [
    &[],
    &["CONNECTED\nver"],
    &[CONNECTED],
    &[CONNECTED, ORDER],
    &[CONNECTED, ORDER, "RECEIPT\nrec"],
    &[CONNECTED, ORDER, ANSWERED],
    &[CONNECTED, ORDER, ANSWERED, DONE],
];

#[test]
fn worker_subscribes_with_a_prefetch() {
    let (mut client, mut worker) = new();
    let written = turn(&mut client, &mut worker, Duration::ZERO, CONNECTED).unwrap();
    let subscribe = "SUBSCRIBE\nid:1\ndestination:/queue/orders\nack:client-individual\n\
                     prefetch-count:10\nactivemq.prefetchSize:10\n\n\0";
    assert!(written.ends_with(subscribe), "{written}");
}

#[test]
fn worker_acknowledges_and_disconnects_only_after_the_receipts() {
    let (mut client, mut worker) = after_receiving(&[CONNECTED, ORDER, &ORDER.replace('7', "8")]);
    let mut reply = |bytes: &str| turn(&mut client, &mut worker, Duration::ZERO, bytes).unwrap();
    let receipt = |id: u32| format!("RECEIPT\nreceipt-id:{id}\n\n\0");
    // The second order is finished while the answer to the first is still unconfirmed.
    assert_eq!(reply(&receipt(2)), "ACK\nid:a8\nreceipt:3\n\n\0");
    assert_eq!(reply(&receipt(3)), "");
    assert_eq!(reply(&receipt(1)), "ACK\nid:a7\nreceipt:4\n\n\0");
    assert_eq!(reply(&receipt(4)), "UNSUBSCRIBE\nid:1\n\n\0DISCONNECT\nreceipt:5\n\n\0");
    assert_eq!(reply(&ORDER.replace('7', "9")), "", "a late order stays with the broker");
}

#[test]
fn worker_keeps_no_receipt_id_or_token_of_a_closed_session() {
    let (mut client, mut worker) = after_receiving(&[CONNECTED, ORDER]);
    assert_eq!(worker.answered.len(), 1);
    client.handle_lost();
    finish(&mut client, &mut worker, Duration::ZERO);
    assert!(worker.answered.is_empty());
}

/// Orders never stop arriving. The worker leaves in the first gap that exceeds its two round trips.
#[test]
fn worker_repeats_no_order_while_orders_keep_arriving() {
    let mut late_orders = 0;
    for seed in 0..100 {
        let mut rng = Rng::with_seed(seed);
        let (mut client, mut worker) = new();
        let mut queue = QuorumQueue::new();
        // Each direction takes two steps of 1 ms.
        let mut requests = VecDeque::from([String::new(), String::new()]);
        let mut replies = requests.clone();
        let mut now = Duration::ZERO;
        while worker.end.is_none() {
            now += Duration::from_millis(1);
            assert!(now < Duration::from_secs(10), "seed {seed}: the worker does not finish");
            let reply = replies.pop_front().unwrap();
            requests.push_back(turn(&mut client, &mut worker, now, &reply).unwrap());
            let request = requests.pop_front().unwrap();
            replies.push_back(queue.turn(now, &request, rng.u64(..4) == 0));
        }
        assert!(client.is_disconnect_confirmed(), "seed {seed}: {:?}", worker.end);
        assert!(queue.answers > 0, "seed {seed}");
        assert_eq!(queue.removed, queue.answers, "seed {seed}: answered orders are requeued");
        late_orders += queue.requeued;
    }
    assert!(late_orders > 0, "no order was in flight when a worker left");
}

/// A broker with the worst behaviour of RabbitMQ's quorum queues: confirmed ACKs take effect only at
/// UNSUBSCRIBE, and later ones are never confirmed.
struct QuorumQueue {
    server: Server<Duration>,
    subscription: Option<SubscriptionId>,
    answers: usize,
    acknowledged: usize,
    removed: usize,
    requeued: usize,
}

impl QuorumQueue {
    fn new() -> Self {
        let server = Server::new(ServerConfig::new(), Duration::ZERO);
        Self { server, subscription: None, answers: 0, acknowledged: 0, removed: 0, requeued: 0 }
    }

    fn turn(&mut self, now: Duration, bytes: &str, has_order: bool) -> String {
        self.server.receive(bytes.as_bytes());
        while let Some(event) = self.server.poll_event(now) {
            self.handle(event);
        }
        if let (Some(subscription), true) = (self.subscription, has_order) {
            let order = Delivery::builder("/queue/orders").build();
            self.server.deliver(subscription, &order, ()).unwrap();
        }
        let outbox = self.server.outbox();
        String::from_utf8(outbox.copy_to_bytes(outbox.len()).into()).unwrap()
    }

    fn handle(&mut self, event: server::Event<()>) {
        match event {
            server::Event::Connect { responder, .. } => {
                self.server.accept(responder, &ConnectResponse::new("s")).unwrap();
            }
            server::Event::Subscribe { frame, responder } => {
                self.subscription = Some(frame.subscription());
                self.server.confirm(responder);
            }
            server::Event::Send { responder, .. } => {
                self.answers += 1;
                self.server.confirm(responder);
            }
            server::Event::Ack { responder, .. } if self.subscription.is_some() => {
                self.acknowledged += 1;
                self.server.confirm(responder);
            }
            server::Event::Unsubscribe { responder, .. } => {
                self.subscription = None;
                self.removed = self.acknowledged;
                self.server.confirm(responder);
            }
            server::Event::Disconnect { responder, .. } => self.server.confirm(responder),
            server::Event::Closed { open, .. } => {
                self.subscription = None;
                self.requeued = open.len();
            }
            _ => {}
        }
    }
}

#[test]
fn worker_ends_when_the_broker_ends_its_stream() {
    for sent in SENT {
        let (mut client, mut worker) = after_receiving(sent);
        client.handle_eof();
        assert_eq!(finish(&mut client, &mut worker, Duration::ZERO), Duration::ZERO, "{sent:?}");
        assert_eof(worker.end, sent);
    }
}

#[test]
fn worker_ends_when_the_connection_is_lost() {
    for sent in SENT {
        let (mut client, mut worker) = after_receiving(sent);
        client.handle_lost();
        assert_eq!(finish(&mut client, &mut worker, Duration::ZERO), Duration::ZERO, "{sent:?}");
        assert_eq!(worker.end, Some(CloseReason::Lost), "{sent:?}");
    }
}

/// The last frame and the end of the stream can come in one read.
#[test]
fn worker_ends_when_eof_arrives_with_the_last_frame() {
    for sent in SENT {
        let Some((last, before)) = sent.split_last() else { continue };
        for lose in [Client::handle_eof, Client::handle_lost] {
            let (mut client, mut worker) = after_receiving(before);
            client.receive(last.as_bytes());
            lose(&mut client);
            finish(&mut client, &mut worker, Duration::ZERO);
            match worker.end {
                Some(CloseReason::Lost) => {}
                end => assert_eof(end, sent),
            }
        }
    }
}

#[test]
fn worker_ends_when_the_broker_never_answers() {
    for sent in SENT {
        let (mut client, mut worker) = after_receiving(sent);
        finish(&mut client, &mut worker, Duration::ZERO);
        let end = if sent.concat().starts_with(CONNECTED) {
            CloseReason::PeerSilent
        } else {
            CloseReason::TimedOut
        };
        assert_eq!(worker.end, Some(end), "{sent:?}");
    }
}

/// Nothing is written from the outbox.
#[test]
fn worker_ends_when_the_broker_never_reads() {
    for sent in SENT {
        let (mut client, mut worker) = new();
        for bytes in sent {
            client.receive(bytes.as_bytes());
            act(&mut client, &mut worker, Duration::ZERO);
        }
        let mut now = Duration::ZERO;
        let is_over = (0..1000).any(|_| {
            act(&mut client, &mut worker, now);
            match client.poll_io(now) {
                Io::Wait { write, deadline, .. } => {
                    assert!(write || worker.end.is_some(), "{sent:?}");
                    now = deadline.expect("a deadline").max(now);
                    false
                }
                Io::CloseWrite => false,
                Io::Finished => true,
            }
        });
        assert!(is_over && worker.end.is_some(), "{sent:?}");
        assert_eq!(client.poll_io(now), Io::Finished, "{sent:?}");
    }
}

/// A broker that is killed can stop at any byte.
#[test]
fn worker_answers_a_truncated_order_after_a_reconnect() {
    for len in 1..ORDER.len() {
        let sent = [CONNECTED, ORDER.get(..len).unwrap()];
        let (mut client, mut worker) = after_receiving(&sent);
        client.handle_eof();
        finish(&mut client, &mut worker, Duration::ZERO);
        assert_eof(worker.end.take(), &sent);

        reconnect(&mut client, &mut worker);
        let mut reply = |bytes| turn(&mut client, &mut worker, Duration::ZERO, bytes).unwrap();
        assert!(reply(ORDER).starts_with("SEND\n"), "{len}");
        assert!(reply(ANSWERED).starts_with("ACK\nid:a7\n"), "{len}");
    }
}

/// The last frame arrives before or with the loss. In the latter case its handler's requests fail.
#[test]
fn worker_has_one_subscription_after_a_reconnect() {
    for sent in SENT {
        for handled in [sent.len(), sent.len().saturating_sub(1)] {
            let (mut client, mut worker) = after_receiving(&sent[..handled]);
            client.receive(sent[handled..].concat().as_bytes());
            client.handle_lost();
            finish(&mut client, &mut worker, Duration::ZERO);
            let written = reconnect(&mut client, &mut worker);
            assert_eq!(
                written.matches("SUBSCRIBE\n").count(),
                1,
                "{sent:?}, {handled}: {written:?}"
            );
        }
    }
}

#[test]
fn reconnect_repeats_a_subscribe_that_was_not_written() {
    let (mut client, _) = new();
    client.receive(CONNECTED.as_bytes());
    assert!(matches!(client.poll_event(Duration::ZERO), Some(Event::Connected(_))));
    let receipt = client.next_receipt();
    let subscription = client.subscribe(&SubscribeRequest::new("/q").receipt(receipt)).unwrap();
    let mut worker = Worker { subscription: Some(subscription), ..Worker::default() };
    client.handle_lost();
    finish(&mut client, &mut worker, Duration::ZERO);
    assert_eq!(client.unconfirmed().next().unwrap().sent, Sent::NotWritten);
    assert_eq!(reconnect(&mut client, &mut worker).matches("SUBSCRIBE\n").count(), 1);
}

/// Starts a new session, and returns what the client writes up to its response to CONNECTED.
fn reconnect(client: &mut Client<Duration>, worker: &mut Worker) -> String {
    client.reconnect(ClientConfig::new("broker.example"), Duration::ZERO).unwrap();
    turn(client, worker, Duration::ZERO, CONNECTED).unwrap()
}

/// A worker whose broker has sent this.
fn after_receiving(sent: &[&str]) -> (Client<Duration>, Worker) {
    let (mut client, mut worker) = new();
    for bytes in sent {
        assert!(turn(&mut client, &mut worker, Duration::ZERO, bytes).is_ok(), "{sent:?}");
    }
    (client, worker)
}

fn new() -> (Client<Duration>, Worker) {
    let heart_beat = HeartBeat { outgoing: 1000, incoming: 1000 };
    let config = ClientConfig::new("broker.example").heart_beat(heart_beat);
    (Client::new(config, Duration::ZERO).unwrap(), Worker::default())
}

/// Acts on the events, and writes nothing.
fn act(client: &mut Client<Duration>, worker: &mut Worker, now: Duration) {
    while let Some(event) = client.poll_event(now) {
        assert!(worker.handle(event, client, now).is_ok());
    }
}

/// The end of the stream is an error only in the middle of a frame.
fn assert_eof(end: Option<CloseReason>, sent: &[&str]) {
    let is_cut_off = sent.last().is_some_and(|last| !last.ends_with('\0'));
    match end {
        // Only the answer to DISCONNECT is missing.
        Some(CloseReason::Disconnected) => assert_eq!(sent.last(), Some(&DONE)),
        Some(CloseReason::Protocol(ProtocolError::Decode(DecodeError { kind, .. }))) => {
            assert!(is_cut_off && kind == DecodeErrorKind::Truncated, "{sent:?}: {kind:?}");
        }
        end => assert!(!is_cut_off && end == Some(CloseReason::Eof), "{sent:?}: {end:?}"),
    }
}

/// Drives the session until it is finished, and returns the time.
fn finish(client: &mut Client<Duration>, worker: &mut Worker, mut now: Duration) -> Duration {
    for _ in 0..1000 {
        assert!(turn(client, worker, now, "").is_ok());
        match client.poll_io(now) {
            Io::Wait { deadline, .. } => now = deadline.expect("a deadline").max(now),
            Io::CloseWrite => {}
            Io::Finished => {
                assert_eq!(client.poll_io(now), Io::Finished);
                return now;
            }
        }
    }
    panic!("the session does not end");
}
