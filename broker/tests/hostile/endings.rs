//! Connections that end in the middle of a frame, or with replies pending.

use core::time::Duration;
use std::thread;
use std::time::Instant;

use stomp_test::HANG_TIMEOUT;

use crate::attack::{Attack, Target, distinct, repetitions};
use crate::peer::{Peer, connect};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "half-closed",
        action: "ends its stream after 1,000 SEND with receipts",
        expected: "each RECEIPT, and end of stream",
        logged: "peer closed the connection",
        run: half_closed,
        ..Attack::DEFAULT
    },
    Attack {
        name: "half-closed-in-the-middle",
        action: "ends its stream in a command, a header, a body, and before CONNECT",
        expected: "ERROR malformed frame",
        logged: "protocol error: stream ended inside a frame",
        run: half_closed_in_the_middle,
        ..Attack::DEFAULT
    },
    Attack {
        name: "half-closed-without-reading",
        action: "ends its stream with 16 MB of replies pending, and neither reads nor closes",
        expected: "the unread replies are discarded",
        logged: "peer closed the connection",
        ceiling_mib: 64,
        wait_secs: 10,
        run: half_closed_without_reading,
        ..Attack::DEFAULT
    },
    Attack {
        name: "resets",
        action: "resets up to 1,000 connections: in CONNECT, in a body, or with an unacknowledged message",
        expected: "the message is redelivered to another client",
        logged: "connection was lost",
        run: resets,
        ..Attack::DEFAULT
    },
    Attack {
        name: "short-connections",
        action: "up to 2,000 connections that connect, subscribe and close",
        expected: "end of stream",
        logged: "peer closed the connection",
        run: short_connections,
        ..Attack::DEFAULT
    },
];

fn half_closed(target: &Target) -> String {
    let mut peer = Peer::login(target.tcp);
    for number in 0..1000 {
        peer.send(format!("SEND\ndestination:/queue/a\nreceipt:{number}\n\nhello\0"));
    }
    peer.half_close();
    for number in 0..1000 {
        assert_eq!(peer.text(), format!("RECEIPT\nreceipt-id:{number}\n\n"));
    }
    format!("each RECEIPT, and {}", peer.read_to_end())
}

fn half_closed_in_the_middle(target: &Target) -> String {
    let mut peers = Vec::new();
    for part in ["SE", "SEND\ndest", "SEND\ndestination:/queue/a\n\nbo"] {
        let mut peer = Peer::login(target.tcp);
        peer.send(part);
        peers.push(peer);
    }
    let mut peer = Peer::open(target.tcp);
    peer.send(connect("1.2").trim_end_matches('\0'));
    peers.push(peer);
    distinct(peers.iter_mut().map(|peer| {
        peer.half_close();
        peer.read_to_end()
    }))
}

fn half_closed_without_reading(target: &Target) -> String {
    let sockets_before = cfg!(target_os = "linux").then(|| target.sockets());
    let mut peer = Peer::login(target.tcp);
    let receipt = "r".repeat(16 << 10);
    for _ in 0..1000 {
        peer.send(format!("BEGIN\ntransaction:t\nreceipt:{receipt}\n\n\0"));
        peer.send("ABORT\ntransaction:t\n\n\0");
    }
    peer.send("SEND\ndestination:/queue/done\n\n\0");
    peer.half_close();
    let mut observer = Peer::login(target.tcp);
    observer.send("SUBSCRIBE\nid:0\ndestination:/queue/done\n\n\0");
    observer.frame();
    // The broker has read everything, so its close timeout is running.
    if let Some(before) = sockets_before {
        let start = Instant::now();
        // The observer's socket stays open.
        while target.sockets() > before + 1 {
            assert!(start.elapsed() < HANG_TIMEOUT, "the broker did not close the connection");
            thread::sleep(Duration::from_millis(100));
        }
    } else {
        thread::sleep(Duration::from_secs(10));
    }
    let received = peer.count_remaining_frames();
    // That timeout grows with the last write, which only Linux keeps small (`TCP_NOTSENT_LOWAT`).
    if cfg!(target_os = "linux") {
        assert!(received < 1000, "the broker kept every reply");
    }
    "the unread replies are discarded".into()
}

fn resets(target: &Target) -> String {
    let mut sender = Peer::login(target.tcp);
    sender.send("SEND\ndestination:/queue/a\nreceipt:0\n\nhello\0");
    sender.frame();
    for number in 0..repetitions(1000) {
        // Closing a socket with unread input resets the connection.
        let mut peer = Peer::open(target.tcp);
        peer.send(connect("1.2"));
        match number % 3 {
            0 => peer.send("SEND\ndestination:/queue/a\ncontent-length:1000\n\nbo"),
            1 => {
                peer.frame();
                peer.send("SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client\n\n\0");
                let message = peer.text();
                assert!(message.ends_with("\n\nhello"), "{message}");
                peer.send("BEGIN\ntransaction:t\nreceipt:r\n\n\0");
            }
            _ => peer.send("CONNECT\npasscode:markedpass"),
        }
        peer.wait_for_data();
    }
    let mut peer = Peer::login(target.tcp);
    peer.send("SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client\n\n\0");
    let message = peer.text();
    assert!(
        message.contains("\nredelivered:true\n") && message.ends_with("\n\nhello"),
        "{message}"
    );
    peer.half_close();
    assert_eq!(peer.remaining_frames(), [""; 0]);
    "the message is redelivered to another client".into()
}

fn short_connections(target: &Target) -> String {
    distinct((0..repetitions(2000)).map(|_| {
        let mut peer = Peer::login(target.tcp);
        peer.send("SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:0\n\n\0");
        assert_eq!(peer.text(), "RECEIPT\nreceipt-id:0\n\n");
        peer.half_close();
        peer.read_to_end()
    }))
}
