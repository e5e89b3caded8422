//! The guide's prefetch delivers a whole backlog, and never more at once than the client asked for.

use core::time::Duration;

use stomp_proto::server::{ConnectResponse, Delivery};
use stomp_proto::{Server, ServerConfig};

include!("../../../examples/programs/src/guide/prefetch.rs");

const BACKLOG: usize = 10;
/// Each mode with acknowledgements, and how many of two messages an ACK of the second one settles.
const MODES: [(&str, usize); 2] = [("client", 2), ("client-individual", 1)];
const BEGIN: &str = "BEGIN\ntransaction:t\n\n\0";
const COMMIT: &str = "COMMIT\ntransaction:t\n\n\0";
const ABORT: &str = "ABORT\ntransaction:t\n\n\0";

#[test]
fn auto_mode_has_no_limit() {
    assert_eq!(Broker::new().subscribe("auto", "2").len(), BACKLOG);
}

#[test]
fn zero_or_an_invalid_value_sets_no_limit() {
    for limit in ["0", "", "-1", "many"] {
        assert_eq!(Broker::new().subscribe("client", limit).len(), BACKLOG, "{limit}");
    }
}

#[test]
fn ack_and_nack_make_way_for_as_many_messages_as_they_settle() {
    assert_backlog_is_delivered(|broker, command, id| {
        broker.turn(&format!("{command}\nid:{id}\n\n\0"))
    });
}

#[test]
fn transaction_frees_capacity_at_commit_but_not_at_abort() {
    assert_backlog_is_delivered(|broker, command, id| {
        let begin_and_settle = format!("{BEGIN}{command}\nid:{id}\ntransaction:t\n\n\0");
        for request in [&begin_and_settle, ABORT, &begin_and_settle] {
            assert!(broker.turn(request).is_empty(), "{request:?}");
        }
        broker.turn(COMMIT)
    });
}

/// The new subscription has the same `id`. After `release`, ABORT produces `Event::Nack`.
#[test]
fn messages_of_an_ended_subscription_do_not_count_for_the_next() {
    for (mode, _) in MODES {
        for ending in [COMMIT, ABORT] {
            let mut broker = Broker::new();
            let ids = broker.subscribe(mode, "2");
            broker.turn(&format!("{BEGIN}ACK\nid:{}\ntransaction:t\n\n\0", ids[0]));
            broker.turn("UNSUBSCRIBE\nid:0\n\n\0");
            assert_eq!(broker.subscribe(mode, "2").len(), 2);
            assert!(broker.turn(ending).is_empty(), "{mode}, {ending:?}");
            assert_eq!(broker.prefetch.remaining.len(), 1);
        }
    }
}

#[test]
fn released_messages_free_capacity_only_once() {
    for (mode, _) in MODES {
        let mut broker = Broker::new();
        let ids = broker.subscribe(mode, "2");
        let released = broker.session.release(broker.subscription.unwrap());
        broker.prefetch.free(&released);
        assert_eq!(broker.turn("").len(), 2);
        assert!(broker.turn(&format!("ACK\nid:{}\n\n\0", ids[1])).is_empty(), "{mode}");
    }
}

/// Subscribes with a prefetch of 2, and settles the newest message until the queue is empty.
fn assert_backlog_is_delivered(settle: fn(&mut Broker, &str, &str) -> Vec<String>) {
    for (mode, settled) in MODES {
        for command in ["ACK", "NACK"] {
            let mut broker = Broker::new();
            let mut ids = broker.subscribe(mode, "2");
            assert_eq!(ids.len(), 2);
            while broker.waiting > 0 {
                ids = settle(&mut broker, command, ids.last().unwrap());
                assert_eq!(ids.len(), settled, "{mode}, {command}: {} wait", broker.waiting);
                assert_eq!(broker.session.unacknowledged(), 2);
            }
        }
    }
}

/// One session and one queue, to which no message returns.
struct Broker {
    session: Server<Duration, ()>,
    prefetch: Prefetch,
    subscription: Option<SubscriptionId>,
    waiting: usize,
}

impl Broker {
    fn new() -> Self {
        let mut session = Server::new(ServerConfig::new(), Duration::ZERO);
        session.receive(b"CONNECT\naccept-version:1.2\nhost:h\n\n\0");
        Self { session, prefetch: Prefetch::default(), subscription: None, waiting: BACKLOG }
    }

    fn subscribe(&mut self, mode: &str, limit: &str) -> Vec<String> {
        self.turn(&format!(
            "SUBSCRIBE\nid:0\ndestination:/a\nack:{mode}\nprefetch-count:{limit}\n\n\0"
        ))
    }

    /// Handles the requests, and returns the `ack` header of each new message, or "" if it has none.
    fn turn(&mut self, requests: &str) -> Vec<String> {
        self.session.receive(requests.as_bytes());
        while let Some(event) = self.session.poll_event(Duration::ZERO) {
            self.prefetch.observe(&event);
            self.handle(event);
        }
        // Discard CONNECTED.
        while self.session.outbox().next_frame().is_some() {}

        let mut ids = Vec::new();
        let Some(subscription) = self.subscription else { return ids };
        while self.waiting > 0 && self.prefetch.allows(subscription) {
            let delivery = Delivery::builder("/a").build();
            let delivered = self.session.deliver(subscription, &delivery, ()).unwrap();
            self.prefetch.count(subscription, &delivered);
            self.waiting -= 1;

            let message = self.session.outbox().next_frame().unwrap();
            let text = String::from_utf8_lossy(&message.bytes);
            let id = text.lines().find_map(|line| line.strip_prefix("ack:"));
            ids.push(id.unwrap_or_default().to_owned());
        }
        ids
    }

    fn handle(&mut self, event: Event<()>) {
        match event {
            Event::Connect { responder, .. } => {
                self.session.accept(responder, &ConnectResponse::new("s")).unwrap();
            }
            Event::Subscribe { frame, responder } => {
                self.subscription = Some(frame.subscription());
                self.session.confirm(responder);
            }
            Event::Unsubscribe { frame, responder } => {
                self.subscription = None;
                self.session.release(frame.subscription());
                self.session.confirm(responder);
            }
            Event::Ack { responder, .. }
            | Event::Nack { responder, .. }
            | Event::Commit { responder, .. } => self.session.confirm(responder),
            other => panic!("unexpected {other:?}"),
        }
    }
}
