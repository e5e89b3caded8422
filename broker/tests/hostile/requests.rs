//! Floods of well-formed requests.

use core::fmt::Write;

use crate::attack::{Attack, Target, repetitions};
use crate::peer::{Flood, Peer};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "begins",
        action: "10,000 BEGIN",
        expected: "ERROR more than 1024 open transactions",
        logged: "protocol error: limit exceeded: more than 1024 open transactions",
        run: |target| {
            flood(target, 10_000, |out, number| write!(out, "BEGIN\ntransaction:{number}\n\n\0"))
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "transaction-of-a-million",
        action: "1,000,000 SEND in a transaction",
        expected: "ERROR more than 1024 frames in a transaction",
        logged: "protocol error: limit exceeded: more than 1024 frames in a transaction",
        run: |target| {
            let mut peer = Peer::login(target.tcp);
            peer.send("BEGIN\ntransaction:t\n\n\0");
            peer.flood(&b"SEND\ndestination:/queue/a\ntransaction:t\n\n\0".repeat(1_000_000));
            peer.read_to_end()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "transaction-of-a-gigabyte",
        action: "1,000 SEND of 1 MiB in a transaction",
        expected: "ERROR more than 16777216 bytes in transactions",
        logged: "protocol error: limit exceeded: more than 16777216 bytes in transactions",
        ceiling_mib: 64,
        run: |target| {
            let body = "x".repeat(1 << 20);
            let send = format!("SEND\ndestination:/queue/a\ntransaction:t\n\n{body}\0");
            let mut peer = Peer::login(target.tcp);
            peer.send("BEGIN\ntransaction:t\n\n\0");
            for _ in 0..1000 {
                if peer.flood(send.as_bytes()) == Flood::Closed {
                    break;
                }
            }
            peer.read_to_end()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "subscriptions",
        action: "100,000 SUBSCRIBE, each to a different topic",
        expected: "ERROR more than 1024 subscriptions",
        logged: "protocol error: limit exceeded: more than 1024 subscriptions",
        run: |target| {
            flood(target, 100_000, |out, number| {
                write!(out, "SUBSCRIBE\nid:{number}\ndestination:/topic/{number}\n\n\0")
            })
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "acks-of-unknown-ids",
        action: "up to 1,000,000 ACK of invented ids",
        expected: "ERROR unknown ack id",
        logged: "protocol error: the message was never delivered",
        run: |target| {
            flood(target, repetitions(1_000_000), |out, number| {
                write!(out, "ACK\nid:{number}\n\n\0")
            })
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "nacks-of-unknown-ids",
        action: "up to 1,000,000 NACK of invented ids in the broker's own format",
        expected: "ERROR unknown ack id",
        logged: "protocol error: the message was never delivered",
        run: |target| {
            flood(target, repetitions(1_000_000), |out, number| {
                write!(out, "NACK\nid:a{number}-0\n\n\0")
            })
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "repeated-acks",
        action: "100,000 ACK and 100,000 NACK of a message that is already acknowledged",
        expected: "no reply",
        logged: "peer closed the connection",
        min_round_trips: 10,
        run: repeated_acks,
        ..Attack::DEFAULT
    },
    Attack {
        name: "nack-loop",
        action: "sends NACK for the same message up to 10,000 times",
        expected: "a MESSAGE for each",
        logged: "peer closed the connection",
        run: nack_loop,
        ..Attack::DEFAULT
    },
    Attack {
        name: "subscribes-and-unsubscribes",
        action: "subscribes to a topic and unsubscribes, 20,000 times",
        expected: "no reply",
        logged: "peer closed the connection",
        min_round_trips: 10,
        run: |target| {
            let mut peer = Peer::login(target.tcp);
            let pair = b"SUBSCRIBE\nid:0\ndestination:/topic/a\n\n\0UNSUBSCRIBE\nid:0\n\n\0";
            peer.send(pair.repeat(20_000));
            expect_no_reply(peer)
        },
        ..Attack::DEFAULT
    },
];

/// Sends `count` requests in a new session, and describes how it ends.
fn flood(
    target: &Target,
    count: usize,
    request: impl Fn(&mut String, usize) -> core::fmt::Result,
) -> String {
    let mut requests = String::new();
    for number in 0..count {
        request(&mut requests, number).unwrap();
    }
    let mut peer = Peer::login(target.tcp);
    peer.flood(requests.as_bytes());
    peer.read_to_end()
}

fn repeated_acks(target: &Target) -> String {
    let mut peer = Peer::login(target.tcp);
    let message = receive_own_message(&mut peer);
    let id = ack_id(&message);
    peer.send(format!("ACK\nid:{id}\n\n\0"));
    for command in ["ACK", "NACK"] {
        let acks = format!("{command}\nid:{id}\n\n\0").repeat(100_000);
        peer.send(acks.as_bytes());
    }
    expect_no_reply(peer)
}

fn nack_loop(target: &Target) -> String {
    let mut peer = Peer::login(target.tcp);
    let mut message = receive_own_message(&mut peer);
    for _ in 0..repetitions(10_000) {
        peer.send(format!("NACK\nid:{}\n\n\0", ack_id(&message)));
        message = peer.text();
        assert!(message.contains("\nredelivered:true\n"), "{message}");
    }
    peer.half_close();
    assert_eq!(peer.read_to_end(), "end of stream");
    "a MESSAGE for each".into()
}

/// Subscribes, sends a message, and returns its unacknowledged delivery.
fn receive_own_message(peer: &mut Peer) -> String {
    peer.send("SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client-individual\n\n\0");
    peer.send("SEND\ndestination:/queue/a\n\nhello\0");
    peer.text()
}

fn ack_id(message: &str) -> &str {
    message.lines().find_map(|line| line.strip_prefix("ack:")).expect("no ack header")
}

/// Checks that the broker has sent nothing so far, and that the session still works.
fn expect_no_reply(mut peer: Peer) -> String {
    peer.send("BEGIN\ntransaction:last\nreceipt:last\n\n\0");
    assert_eq!(peer.text(), "RECEIPT\nreceipt-id:last\n\n");
    peer.half_close();
    assert_eq!(peer.read_to_end(), "end of stream");
    "no reply".into()
}
