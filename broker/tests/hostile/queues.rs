//! Sessions that exhaust what all clients share: queues, topic patterns and memory.

use core::fmt::Write;

use crate::amqp::assert_resources_released;
use crate::attack::{Attack, Target};
use crate::peer::{Flood, Peer, message};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "destinations",
        action: "100,000 SEND, each to a different queue",
        expected: "ERROR resource_error",
        logged: r#"session closed by the application: "resource_error""#,
        // It creates all 16,384 queues that the broker allows.
        ceiling_mib: 48,
        run: |target| destinations(target, 100_000, ""),
        ..Attack::DEFAULT
    },
    Attack {
        name: "long-names",
        action: "SEND to a queue and SUBSCRIBE to a topic with a name of 60,000 bytes",
        expected: "ERROR Processing error",
        logged: r#"session closed by the application: "Processing error""#,
        run: long_names,
        ..Attack::DEFAULT
    },
    Attack {
        name: "many-subscribers",
        action: "16 sessions with 1,000 subscriptions each, all to different topics",
        expected: "a RECEIPT for each",
        logged: "peer closed the connection",
        ceiling_mib: 64,
        min_round_trips: 10,
        run: many_subscribers,
        ..Attack::DEFAULT
    },
    Attack {
        name: "too-many-queues",
        action: "16 sessions that each send to 1,024 new queues",
        expected: "ERROR resource_error to the last",
        logged: r#"session closed by the application: "resource_error""#,
        ceiling_mib: 64,
        min_round_trips: 10,
        run: too_many_queues,
        ..Attack::DEFAULT
    },
    Attack {
        name: "unlimited-prefetch",
        action: "subscribes 1,000 times with unlimited prefetch to 20,000 messages, and unsubscribes without reading",
        expected: "end of stream",
        logged: "peer closed the connection",
        ceiling_mib: 64,
        min_round_trips: 10,
        run: unlimited_prefetch,
        ..Attack::DEFAULT
    },
    Attack {
        name: "patterns",
        action: "1,000 subscriptions to topics like `#.a.#.a`, of maximum length, and 20 SEND to `a.a.a`",
        expected: "a RECEIPT for each",
        logged: "peer closed the connection",
        run: patterns,
        ..Attack::DEFAULT
    },
    Attack {
        name: "emptied-queue",
        action: "fills a queue with 60 MB, interleaved with messages for another queue, and empties it",
        expected: "every message arrives, and its memory is released",
        logged: "peer closed the connection",
        ceiling_mib: 96,
        wait_secs: 5,
        run: emptied_queue,
        ..Attack::DEFAULT
    },
    Attack {
        name: "filled-queues",
        action: "fills 40 queues with 60 MB each that nobody reads",
        expected: "stalled, then ERROR queue is full",
        logged: r#"session closed by the application: "queue is full""#,
        // The broker runs with `--memory 256`, and queues without a consumer can use half of that.
        ceiling_mib: 192,
        wait_secs: 11,
        run: filled_queues,
        ..Attack::DEFAULT
    },
    Attack {
        name: "committed-queues",
        action: "commits 15 MB to each of 40 queues, and then 3 KB to each of 15,000 queues",
        expected: "RECEIPT to 8, then ERROR queue is full; RECEIPT to each of the small ones",
        logged: r#"session closed by the application: "queue is full""#,
        ceiling_mib: 256,
        wait_secs: 11,
        run: committed_queues,
        ..Attack::DEFAULT
    },
];

fn destinations(target: &Target, count: usize, suffix: &str) -> String {
    let mut sends = String::new();
    for number in 0..count {
        write!(sends, "SEND\ndestination:/queue/{number}{suffix}\n\n\0").unwrap();
    }
    let mut peer = Peer::login(target.tcp);
    peer.flood(sends.as_bytes());
    peer.read_to_end()
}

fn long_names(target: &Target) -> String {
    let name = "n".repeat(60_000);
    let ended = destinations(target, 1000, &name);
    let mut peer = Peer::login(target.tcp);
    peer.send(format!("SUBSCRIBE\nid:0\ndestination:/topic/{name}\n\n\0"));
    assert_eq!(peer.read_to_end(), ended);
    ended
}

fn many_subscribers(target: &Target) -> String {
    let mut peers: Vec<_> = (0..16).map(|_| Peer::login(target.tcp)).collect();
    for (session, peer) in peers.iter_mut().enumerate() {
        let mut requests = String::new();
        for number in 0..1000 {
            let destination = format!("/topic/{session}.{number}");
            write!(requests, "SUBSCRIBE\nid:{number}\ndestination:{destination}\n\n\0").unwrap();
        }
        peer.send(requests.as_bytes());
        peer.sync();
    }
    for peer in &mut peers {
        peer.half_close();
        assert_eq!(peer.read_to_end(), "end of stream");
    }
    "a RECEIPT for each".into()
}

fn too_many_queues(target: &Target) -> String {
    for session in 0..16 {
        let mut sends = String::new();
        for number in 0..1024 {
            write!(sends, "SEND\ndestination:/queue/{session}-{number}\n\n\0").unwrap();
        }
        let mut peer = Peer::login(target.tcp);
        // The bystander has two queues, so the last session exceeds the limit of 16,384.
        if session < 15 {
            peer.send(sends.as_bytes());
            peer.sync();
            continue;
        }
        peer.flood(sends.as_bytes());
        return format!("{} to the last", peer.read_to_end());
    }
    "every queue was created".into()
}

fn unlimited_prefetch(target: &Target) -> String {
    let mut sender = Peer::login(target.tcp);
    sender.flood("SEND\ndestination:/queue/a\n\n\0".repeat(20_000).as_bytes());
    sender.sync();
    let mut peer = Peer::login(target.tcp);
    let mut requests = String::new();
    for number in 0..1000 {
        let ids = format!("id:{number}\nack:client\nprefetch-count:0");
        write!(requests, "SUBSCRIBE\n{ids}\ndestination:/queue/a\n\n\0").unwrap();
    }
    for number in 0..1000 {
        write!(requests, "UNSUBSCRIBE\nid:{number}\n\n\0").unwrap();
    }
    peer.send(requests.as_bytes());
    peer.half_close();
    peer.read_to_end()
}

fn patterns(target: &Target) -> String {
    let mut peer = Peer::login(target.tcp);
    // The key never matches, but each `#` can match many parts of it, which defeats naive backtracking.
    let pattern = "#.a.".repeat(60) + "b";
    let mut requests = String::new();
    for number in 0..1000 {
        let destination = format!("/topic/{pattern}.{number}");
        write!(requests, "SUBSCRIBE\nid:{number}\ndestination:{destination}\n\n\0").unwrap();
    }
    peer.send(requests.as_bytes());
    peer.sync();
    let key = ["a"; 126].join(".");
    for number in 0..20 {
        peer.send(format!("SEND\ndestination:/topic/{key}\nreceipt:{number}\n\n\0"));
        assert_eq!(peer.text(), format!("RECEIPT\nreceipt-id:{number}\n\n"));
    }
    peer.half_close();
    assert_eq!(peer.read_to_end(), "end of stream");
    "a RECEIPT for each".into()
}

/// Fills a queue. Returns a SEND of 2 MB for it, followed by the start of the next frame.
pub(crate) fn fill_queue(target: &Target) -> String {
    let body = "x".repeat(2_000_000);
    let send = format!("SEND\ndestination:/queue/a\ncontent-length:2000000\n\n{body}\0");
    let mut peer = Peer::login(target.tcp);
    for _ in 0..34 {
        peer.send(&send);
    }
    peer.sync();
    send + "SEND\n"
}

fn filled_queues(target: &Target) -> String {
    let (mut peer, mut other) = (Peer::login(target.tcp), Peer::login(target.tcp));
    let body = "x".repeat(1_000_000);
    for queue in 0..40 {
        for _ in 0..60 {
            let send = format!("SEND\ndestination:/queue/{queue}\n\n{body}\0");
            if let Flood::Stalled(_) = peer.flood_until_stalled(&mut other, send.as_bytes()) {
                return format!("stalled, then {}", peer.read_to_end());
            }
        }
    }
    "every message was accepted".into()
}

/// The small messages fit in the share that is reserved for each queue: 256 MiB / 4 / 16,384 = 4 KiB.
fn committed_queues(target: &Target) -> String {
    let mut large = Peer::login(target.tcp);
    let body = "x".repeat(1_000_000);
    let mut accepted = 0;
    let error = loop {
        commit(&mut large, 15, |_| format!("/queue/{accepted}"), &body);
        match large.text() {
            answer if answer == "RECEIPT\nreceipt-id:c\n\n" => accepted += 1,
            answer => break answer,
        }
        assert!(accepted < 40, "every message was accepted");
    };
    let body = "x".repeat(3000);
    for session in 0..15 {
        let mut small = Peer::login(target.tcp);
        commit(&mut small, 1000, |number| format!("/queue/small-{session}-{number}"), &body);
        assert_eq!(small.text(), "RECEIPT\nreceipt-id:c\n\n");
    }
    let error = message(&error);
    format!("RECEIPT to {accepted}, then ERROR {error}; RECEIPT to each of the small ones")
}

/// Sends `count` messages in a transaction, and commits it with the receipt `c`.
fn commit(peer: &mut Peer, count: usize, destination: impl Fn(usize) -> String, body: &str) {
    peer.send("BEGIN\ntransaction:t\n\n\0");
    for number in 0..count {
        let destination = destination(number);
        peer.send(format!("SEND\ndestination:{destination}\ntransaction:t\n\n{body}\0"));
    }
    peer.send("COMMIT\ntransaction:t\nreceipt:c\n\n\0");
}

fn emptied_queue(target: &Target) -> String {
    let mut peer = Peer::login(target.tcp);
    let send = |queue: &str, len| {
        format!("SEND\ndestination:{queue}\ncontent-length:{len}\n\n{}\0", "x".repeat(len))
    };
    let frames = send("/queue/emptied", 60_000).repeat(20) + &send("/queue/stays", 60_000);
    for _ in 0..50 {
        peer.send(&frames);
    }
    peer.send("SUBSCRIBE\nid:0\ndestination:/queue/emptied\n\n\0");
    for _ in 0..1000 {
        assert!(peer.frame().starts_with(b"MESSAGE\n"));
    }
    assert_resources_released(target, 40);
    "every message arrives, and its memory is released".into()
}
