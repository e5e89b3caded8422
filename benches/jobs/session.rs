//! Jobs for client and server sessions.

use core::assert_matches;
use core::hint::black_box;
use core::time::Duration;

use bytes::{Buf, Bytes};
use stomp_proto::client::{BrokerKind, SendRequest};
use stomp_proto::server::{Delivery, Event};
use stomp_proto::{AckMode, HeartBeat, Io};

use crate::corpus::{self, BATCH, SMALL};
use crate::runner::Runner;
use crate::sessions::{
    confirm, connected, deliver, drain, relay, send_with_receipt, sender, settle_batch, subscribed,
    subscriber,
};

const PERSISTENT: (&str, &str) = ("persistent", "true");
const ANYCAST: (&str, &str) = ("destination-type", "ANYCAST");

pub(crate) fn jobs(runner: &mut impl Runner) {
    for (name, value) in [
        ("client/send", "r-4711"),
        ("client/send/url", "https://shop.example.com:8443/orders/4711"),
        ("client/send/url-without-colons", "https_//shop.example.com_8443/orders/4711"),
    ] {
        runner.job(name, 1, || send(value));
    }
    for (name, broker, by_hand) in [
        ("client/send/rabbitmq", BrokerKind::RabbitMq, &[][..]),
        ("client/send/rabbitmq-by-hand", BrokerKind::Generic, &[PERSISTENT]),
        ("client/send/artemis", BrokerKind::Artemis, &[]),
        ("client/send/artemis-by-hand", BrokerKind::Generic, &[PERSISTENT, ANYCAST]),
    ] {
        runner.job(name, 1, || send_to_broker(broker, by_hand));
    }
    runner.job("client/confirm-one-of-1000", 1, || confirm_one(1000));
    runner.job("client/small/poll-event", BATCH, || receive(4 * SMALL.len()));
    runner.job("client/small/poll-event/one-a-read", BATCH, || receive(SMALL.len()));
    runner.job("server/deliver-built-anew", 1, || {
        let (mut server, subscription) = subscribed(AckMode::Auto);
        move || deliver(&mut server, subscription, 1)
    });
    for (name, time) in [
        ("server/relay", None),
        ("server/relay/timestamp", Some(r"2026-03-14T09\c26\c53Z")),
        ("server/relay/timestamp-unescaped", Some("2026-03-14T09:26:53Z")),
        ("server/relay/timestamp-without-colons", Some("2026-03-14T09_26_53Z")),
    ] {
        runner.job(name, 1, || {
            relay_one(match time {
                Some(time) => corpus::send_with_header("created", time),
                None => corpus::SEND.to_vec(),
            })
        });
    }
    runner.job("server/relay/stack-trace", 1, || {
        relay_one(corpus::send_with_header("x-exception-stacktrace", &corpus::stack_trace()))
    });
    for (language, sentence) in corpus::TEXTS {
        runner.job(&format!("server/relay/{language}-text"), 1, || {
            relay_one(corpus::send_with_body(&corpus::text_body(sentence)))
        });
    }
    runner.job("server/send-in-transaction", BATCH, commit_sends);
    runner.job("server/deliver-binary", 1, || deliver_body(corpus::binary_body().into()));
    runner.job("server/fan-out-1000", 1000, || fan_out(1000));
    for count in [1000, 100_000] {
        runner.job(&format!("server/settle-one-of-{count}"), 1, || settle_one(count));
    }
    runner.job("server/settle-all-at-once", 1000, || {
        let (mut server, subscription) = subscribed(AckMode::Client);
        move || settle_batch(&mut server, subscription, 1000)
    });
    runner.job("server/settle-beside-10000-held", 1, || settle_during_transaction(10_000));
    runner.job("session/beat-in", 1, receive_heart_beat);
    runner.job("session/beat-out", 1, send_heart_beat);
}

/// Builds and queues a SEND, and removes it from the outbox.
fn send(last_value: &'static str) -> impl FnMut() {
    let mut client = subscriber();
    let body = Bytes::copy_from_slice(corpus::BODY);
    let mut headers = corpus::HEADERS;
    // The session reserves `receipt`, so use another name of the same length.
    headers[3] = ("x-order", last_value);
    move || {
        let [(_, destination), others @ ..] = black_box(&headers);
        let mut request = SendRequest::new(destination).body(body.clone());
        for (name, value) in others {
            request = request.header(name, value);
        }
        client.send(&request).expect("a valid request");
        drain(&mut client);
    }
}

/// Like [`send`], with headers that the client adds for the broker, or that are set by hand.
fn send_to_broker(broker: BrokerKind, by_hand: &'static [(&str, &str)]) -> impl FnMut() {
    let mut client = sender(broker);
    let body = Bytes::copy_from_slice(corpus::BODY);
    move || {
        let [(_, destination), (name, value), ..] = black_box(&corpus::HEADERS);
        let mut request = SendRequest::new(destination).body(body.clone()).header(name, value);
        for (name, value) in by_hand {
            request = request.header(name, value);
        }
        client.send(&request).expect("a valid request");
        drain(&mut client);
    }
}

/// Receives the RECEIPT of the oldest pending SEND, and queues a new SEND.
fn confirm_one(in_flight: usize) -> impl FnMut() {
    let mut client = subscriber();
    let mut pending: Vec<_> = (0..in_flight).map(|_| client.next_receipt()).collect();
    for receipt in &pending {
        send_with_receipt(&mut client, *receipt);
    }
    let mut oldest = 0;
    let mut buffer = Vec::new();
    move || {
        let receipt = pending.get_mut(oldest).expect("an index below `in_flight`");
        confirm(&mut client, *receipt, &mut buffer);
        *receipt = client.next_receipt();
        send_with_receipt(&mut client, *receipt);
        oldest = (oldest + 1) % in_flight;
    }
}

/// Feeds messages to a client in reads of `read_len` bytes, 1 ms apart.
fn receive(read_len: usize) -> impl FnMut() {
    let (mut client, stream, mut now) = (subscriber(), SMALL.repeat(BATCH), Duration::ZERO);
    move || {
        let mut events = 0;
        for bytes in stream.chunks(read_len) {
            now += Duration::from_millis(1);
            client.receive(bytes);
            while let Some(event) = client.poll_event(now) {
                black_box(&event);
                events += 1;
            }
        }
        assert_eq!(events, BATCH);
        // Heart-beats fall due as the clock advances.
        drain(&mut client);
    }
}

/// Receives a SEND on one session, and delivers it on another.
fn relay_one(send: Vec<u8>) -> impl FnMut() {
    let (mut from, _) = subscribed(AckMode::Auto);
    let (mut to, subscription) = subscribed(AckMode::Auto);
    let mut out = Vec::new();
    move || {
        relay(&mut from, &mut to, subscription, black_box(&send), &mut out);
        black_box(&out);
    }
}

/// Receives a transaction of [`BATCH`] SENDs, and its COMMIT.
fn commit_sends() -> impl FnMut() {
    let (mut server, _) = subscribed(AckMode::Auto);
    let send = corpus::send_with_header("transaction", "t");
    move || {
        server.receive(b"BEGIN\ntransaction:t\n\n\0");
        for _ in 0..BATCH {
            server.receive(black_box(&send));
            assert!(server.poll_event(Duration::ZERO).is_none());
        }
        server.receive(b"COMMIT\ntransaction:t\n\n\0");
        assert_matches!(server.poll_event(Duration::ZERO), Some(Event::Commit { .. }));
        drain(&mut server);
    }
}

/// Builds a message and delivers it. Its body is shared, so a binary one need not be read.
fn deliver_body(body: Bytes) -> impl FnMut() {
    let (mut server, subscription) = subscribed(AckMode::Auto);
    move || {
        let delivery = Delivery::builder(black_box("/topic/a")).body(body.clone()).build();
        server.deliver(subscription, &delivery, 0).expect("within the limits");
        drain(&mut server);
    }
}

/// Delivers one message of 4 KiB to many sessions.
fn fan_out(sessions: usize) -> impl FnMut() {
    let mut receivers: Vec<_> = (0..sessions).map(|_| subscribed(AckMode::Auto)).collect();
    move || {
        let delivery = Delivery::builder(black_box("/topic/a")).body(vec![b'x'; 4096]).build();
        for (server, subscription) in &mut receivers {
            server.deliver(*subscription, &delivery, 0).expect("within the limits");
            drain(server);
        }
    }
}

/// Acknowledges the oldest unacknowledged message, and delivers a new one.
fn settle_one(unacknowledged: u64) -> impl FnMut() {
    let (mut server, subscription) = subscribed(AckMode::ClientIndividual);
    deliver(&mut server, subscription, unacknowledged);
    let mut tag = 0;
    move || {
        // Each new message reuses the slot that the last ACK has freed.
        let slot = tag % unacknowledged;
        tag += 1;
        server.receive(format!("ACK\nid:0123456789ab-a{tag}-{slot}\n\n\0").as_bytes());
        assert_matches!(server.poll_event(Duration::ZERO), Some(Event::Ack { .. }));
        deliver(&mut server, subscription, 1);
    }
}

/// Delivers a message and acknowledges it cumulatively, while an open transaction holds the ACK of
/// `held` earlier messages.
fn settle_during_transaction(held: u64) -> impl FnMut() {
    let (mut server, subscription) = subscribed(AckMode::Client);
    deliver(&mut server, subscription, held);
    let ack = format!("ACK\nid:0123456789ab-a{held}-{}\ntransaction:t\n\n\0", held - 1);
    server.receive(format!("BEGIN\ntransaction:t\n\n\0{ack}").as_bytes());
    assert!(server.poll_event(Duration::ZERO).is_none());
    let mut tag = held;
    move || {
        tag += 1;
        deliver(&mut server, subscription, 1);
        server.receive(format!("ACK\nid:0123456789ab-a{tag}-{held}\n\n\0").as_bytes());
        assert_matches!(server.poll_event(Duration::ZERO), Some(Event::Ack { .. }));
    }
}

fn receive_heart_beat() -> impl FnMut() {
    let mut client = connected(HeartBeat { outgoing: 0, incoming: 10_000 });
    let mut now = Duration::ZERO;
    move || {
        now += Duration::from_secs(1);
        client.receive(black_box(b"\n"));
        assert!(client.poll_event(now).is_none());
    }
}

/// Polls at the deadline, and removes the heart-beat from the outbox.
fn send_heart_beat() -> impl FnMut() {
    let mut client = connected(HeartBeat { outgoing: 10_000, incoming: 0 });
    let Io::Wait { deadline: Some(mut due), .. } = client.poll_io(Duration::ZERO) else {
        panic!("heart-beats were negotiated")
    };
    move || {
        let Io::Wait { write: true, deadline: Some(next), .. } = client.poll_io(due) else {
            panic!("a heart-beat is due")
        };
        due = next;
        let len = client.outbox().chunk().len();
        client.outbox().advance(len);
    }
}
