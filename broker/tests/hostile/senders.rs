//! Many sessions at once, each of which sends a large message.

use std::panic::resume_unwind;
use std::thread::{self, ScopedJoinHandle};

use crate::attack::{Attack, distinct};
use crate::peer::Peer;
use crate::queues::fill_queue;
use crate::websocket::{TEXT, login, message, next, refused};

/// The number of connections that each of these cases opens.
pub(crate) const SIZE: usize = 40;

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "waiting-senders",
        action: "fills a queue with 68 MB, and then 40 sessions each send it 2 MB and begin another frame",
        expected: "ERROR queue is full",
        logged: r#"session closed by the application: "queue is full""#,
        // The queue and one copy of each waiting message take 141 MiB. A second copy would add 76.
        ceiling_mib: 216,
        wait_secs: 9,
        run: |target| {
            let frames = fill_queue(target);
            let mut peers: Vec<_> = (0..SIZE).map(|_| Peer::login(target.tcp)).collect();
            for peer in &mut peers {
                peer.send(&frames);
            }
            distinct(peers.iter_mut().map(Peer::read_to_end))
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-waiting-senders",
        action: "fills a queue with 68 MB, and then 40 WebSockets each send it 2 MB and 80 kB after that",
        expected: "ERROR queue is full, closed with 1013",
        logged: r#"session closed by the application: "queue is full""#,
        // The queue and one copy of each waiting message take 141 MiB. A second copy would add 76.
        ceiling_mib: 216,
        wait_secs: 9,
        run: |target| {
            let frames = fill_queue(target) + &"a:b\n".repeat(20_000);
            let bytes = message(TEXT, frames.as_bytes());
            let mut peers: Vec<_> = (0..SIZE).map(|_| login(target)).collect();
            // The broker waits only 5 s for the answer to a Close frame. Answering in turn takes
            // longer on a busy machine, and a late answer can reset the connection.
            thread::scope(|scope| {
                let mut readers = Vec::new();
                for peer in &mut peers {
                    peer.send(&bytes);
                    readers.push(scope.spawn(|| refused(peer)));
                }
                let results = readers.into_iter().map(ScopedJoinHandle::join);
                distinct(results.map(|result| result.unwrap_or_else(|panic| resume_unwind(panic))))
            })
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-idle-after-large-messages",
        action: "sends 1 MiB on each of 40 WebSockets, and keeps them open",
        expected: "a RECEIPT for each",
        logged: "connection was lost",
        ceiling_mib: 40,
        run: |target| {
            let head = "SEND\ndestination:/topic/none\nreceipt:r\ncontent-length:1048576";
            let send = format!("{head}\n\n{}\0", "x".repeat(1 << 20));
            let mut peers: Vec<_> = (0..SIZE).map(|_| login(target)).collect();
            for frame in [&*send, "BEGIN\ntransaction:t\nreceipt:r\n\n\0"] {
                for peer in &mut peers {
                    peer.send(message(TEXT, frame.as_bytes()));
                    assert_eq!(next(peer).1, b"RECEIPT\nreceipt-id:r\n\n\0");
                }
            }
            "a RECEIPT for each".into()
        },
        ..Attack::DEFAULT
    },
];
