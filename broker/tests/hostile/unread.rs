//! Peers that do not read or acknowledge what the broker sends.

use core::fmt::Write;

use crate::attack::{Attack, Target};
use crate::peer::{Flood, Peer};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "receipts-unread",
        action: "sends 400 MB of SEND frames with receipt ids of 16 KiB, and reads nothing",
        expected: "stalled",
        logged: "connection was lost",
        ceiling_mib: 64,
        wait_secs: 5,
        run: receipts_unread,
        ..Attack::DEFAULT
    },
    Attack {
        name: "receipts-read-late",
        action: "sends 40 MB of BEGIN and ABORT with receipt ids of 1 KiB, and reads only once it is stalled",
        expected: "stalled until it reads, then each RECEIPT",
        logged: "peer closed the connection",
        ceiling_mib: 64,
        wait_secs: 5,
        run: receipts_read_late,
        ..Attack::DEFAULT
    },
    Attack {
        name: "topic-unread",
        action: "subscribes to a topic and reads nothing, while another client sends it 200 MB",
        expected: "the sender gets every RECEIPT",
        logged: "connection was lost",
        ceiling_mib: 128,
        run: topic_unread,
        ..Attack::DEFAULT
    },
    Attack {
        name: "queue-unread",
        action: "subscribes to a queue and reads nothing, while another client sends it 200 MB",
        expected: "the sender is stalled",
        logged: "connection was lost",
        ceiling_mib: 128,
        wait_secs: 5,
        run: queue_unread,
        ..Attack::DEFAULT
    },
    Attack {
        name: "never-acknowledges",
        action: "subscribes to 100,000 messages with prefetch-count 65535, and acknowledges none",
        expected: "65535 messages",
        logged: "peer closed the connection",
        ceiling_mib: 160,
        wait_secs: 5,
        run: never_acknowledges,
        ..Attack::DEFAULT
    },
];

const MEGABYTE: usize = 1_000_000;
/// The size of a session's outbox at which the broker stops reading from its peer.
const OUTBOX_LIMIT: usize = 16 << 20;
/// The size of a queue at which the broker stops reading from its senders.
const QUEUE_LIMIT: usize = 64 << 20;
/// The most that sockets and other buffers can hold in addition to those limits.
const IN_FLIGHT: usize = 32 << 20;

fn receipts_unread(target: &Target) -> String {
    let receipt = "r".repeat(16 << 10);
    let send = format!("SEND\ndestination:/topic/nobody\nreceipt:{receipt}\n\n\0");
    let mut peer = Peer::login(target.tcp);
    match flood(target, &mut peer, send.as_bytes(), 400 * MEGABYTE) {
        // Each SEND adds a RECEIPT of almost the same size to the outbox.
        Flood::Stalled(written) if stalled_at(written, OUTBOX_LIMIT) => "stalled".into(),
        flood => format!("{flood:?}"),
    }
}

fn receipts_read_late(target: &Target) -> String {
    const COUNT: usize = 20_000;
    let fill = "r".repeat(1000);
    let mut frames = String::new();
    for number in 0..COUNT {
        write!(frames, "BEGIN\ntransaction:t\nreceipt:b{number}{fill}\n\n\0").unwrap();
        write!(frames, "ABORT\ntransaction:t\nreceipt:a{number}{fill}\n\n\0").unwrap();
    }
    let (mut peer, mut other) = (Peer::login(target.tcp), Peer::login(target.tcp));
    let flood = peer.flood_until_stalled(&mut other, frames.as_bytes());
    let Flood::Stalled(written) = flood else { return format!("{flood:?}") };
    assert!(stalled_at(written, OUTBOX_LIMIT), "{flood:?}");
    let rest = frames.as_bytes()[written..].to_vec();
    peer.send_while_reading(rest, |peer| {
        for number in 0..COUNT {
            assert_eq!(peer.text(), format!("RECEIPT\nreceipt-id:b{number}{fill}\n\n"));
            assert_eq!(peer.text(), format!("RECEIPT\nreceipt-id:a{number}{fill}\n\n"));
        }
    });
    peer.half_close();
    assert_eq!(peer.read_to_end(), "end of stream");
    "stalled until it reads, then each RECEIPT".into()
}

fn topic_unread(target: &Target) -> String {
    let mut slow = Peer::login(target.tcp);
    slow.send("SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:s\n\n\0");
    slow.frame();
    let mut sender = Peer::login(target.tcp);
    let body = "x".repeat(MEGABYTE);
    for number in 0..200 {
        sender.send(format!("SEND\ndestination:/topic/a\nreceipt:{number}\n\n{body}\0"));
        assert_eq!(sender.text(), format!("RECEIPT\nreceipt-id:{number}\n\n"));
    }
    "the sender gets every RECEIPT".into()
}

fn queue_unread(target: &Target) -> String {
    let mut slow = Peer::login(target.tcp);
    slow.send("SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client\nreceipt:s\n\n\0");
    slow.frame();
    let mut sender = Peer::login(target.tcp);
    let send = format!("SEND\ndestination:/queue/a\n\n{}\0", "x".repeat(MEGABYTE));
    match flood(target, &mut sender, send.as_bytes(), 200 * MEGABYTE) {
        Flood::Stalled(written) if stalled_at(written, QUEUE_LIMIT) => {
            "the sender is stalled".into()
        }
        flood => format!("{flood:?}"),
    }
}

fn never_acknowledges(target: &Target) -> String {
    const COUNT: usize = 100_000;
    let mut peer = Peer::login(target.tcp);
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client\nprefetch-count:65535\n";
    peer.send(format!("{subscribe}receipt:s\n\n\0"));
    peer.frame();
    let mut sender = Peer::login(target.tcp);
    let sends = "SEND\ndestination:/queue/a\n\n\0".repeat(COUNT);
    sender.send(sends.as_bytes());
    for _ in 0..u16::MAX {
        let message = peer.text();
        assert!(message.starts_with("MESSAGE\n"), "{message}");
    }
    // After this the broker has all the messages, so it would have delivered any beyond the prefetch.
    sender.sync();
    peer.half_close();
    assert_eq!(peer.remaining_frames(), [""; 0]);
    "65535 messages".into()
}

/// Returns whether the broker stopped reading at `limit`, allowing for the bytes in flight.
fn stalled_at(written: usize, limit: usize) -> bool {
    (limit..limit + IN_FLIGHT).contains(&written)
}

/// Writes `piece` repeatedly, up to `max_len` bytes.
fn flood(target: &Target, peer: &mut Peer, piece: &[u8], max_len: usize) -> Flood {
    let mut other = Peer::login(target.tcp);
    let mut written = 0;
    while written < max_len {
        match peer.flood_until_stalled(&mut other, piece) {
            Flood::Accepted => written += piece.len(),
            Flood::Closed => return Flood::Closed,
            Flood::Stalled(count) => return Flood::Stalled(written + count),
        }
    }
    Flood::Accepted
}
