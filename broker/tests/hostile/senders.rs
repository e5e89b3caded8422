//! Many sessions at once, each of which sends a large message.

use crate::attack::Attack;
use crate::before_login::common;
use crate::peer::Peer;
use crate::queues::fill_queue;
use crate::websocket::{TEXT, login, message, next, refused};

/// The number of connections that each of these cases opens.
pub(crate) const SIZE: usize = 40;

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "waiting-senders",
        does: "fills a queue with 68 MB, and then 40 sessions each send it 2 MB and begin another frame",
        answer: "ERROR queue is full",
        logged: r#"session closed by the application: "queue is full""#,
        // The queue and one copy of each waiting message take 141 MiB. A second copy would add 76.
        ceiling: 192,
        waits: 9,
        rounds: 0,
        run: |target| {
            let frames = fill_queue(target);
            let mut peers: Vec<_> = (0..SIZE).map(|_| Peer::login(target.tcp)).collect();
            for peer in &mut peers {
                peer.say(&frames);
            }
            common(peers.iter_mut().map(Peer::ending))
        },
    },
    Attack {
        name: "ws-waiting-senders",
        does: "fills a queue with 68 MB, and then 40 WebSockets each send it 2 MB and 80 kB after that",
        answer: "ERROR queue is full, closed with 1013",
        logged: r#"session closed by the application: "queue is full""#,
        // The queue and one copy of each waiting message take 141 MiB. A second copy would add 76.
        ceiling: 192,
        waits: 9,
        rounds: 0,
        run: |target| {
            let frames = fill_queue(target) + &"a:b\n".repeat(20_000);
            let bytes = message(TEXT, frames.as_bytes());
            let mut peers: Vec<_> = (0..SIZE).map(|_| login(target)).collect();
            for peer in &mut peers {
                peer.say(&bytes);
            }
            common(peers.iter_mut().map(refused))
        },
    },
    Attack {
        name: "ws-idle-after-large-messages",
        does: "sends 1 MiB on each of 40 WebSockets, and keeps them open",
        answer: "a RECEIPT for each",
        logged: "connection was lost",
        ceiling: 40,
        waits: 0,
        rounds: 0,
        run: |target| {
            let head = "SEND\ndestination:/topic/none\nreceipt:r\ncontent-length:1048576";
            let send = format!("{head}\n\n{}\0", "x".repeat(1 << 20));
            let mut peers: Vec<_> = (0..SIZE).map(|_| login(target)).collect();
            for frame in [&*send, "BEGIN\ntransaction:t\nreceipt:r\n\n\0"] {
                for peer in &mut peers {
                    peer.say(message(TEXT, frame.as_bytes()));
                    assert_eq!(next(peer).1, b"RECEIPT\nreceipt-id:r\n\n\0");
                }
            }
            "a RECEIPT for each".into()
        },
    },
];
