//! Many sessions and logins on the RabbitMQ backend, where each one costs an AMQP connection.

use core::time::Duration;
use std::thread;
use std::time::Instant;

use stomp_test::HANG_TIMEOUT;

use crate::attack::{Attack, Target, distinct};
use crate::broker::MAX_SESSIONS;
use crate::peer::{Peer, connect};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "amqp-idle-sessions",
        action: "opens and closes 1,000 idle sessions, three times",
        expected: "all sessions connect, and their memory and threads are released",
        logged: "peer closed the connection",
        ceiling_mib: 200,
        wait_secs: 20,
        run: |target| {
            for _ in 0..3 {
                let mut sessions = Vec::new();
                for _ in 0..20 {
                    for (peer, answer) in open(target, 50) {
                        assert_eq!(answer, "CONNECTED");
                        sessions.push(peer);
                    }
                }
                drop(sessions);
                assert_resources_released(target, 100);
            }
            "all sessions connect, and their memory and threads are released".into()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "amqp-wrong-passcodes",
        action: "makes 300 concurrent logins with a wrong `passcode`, three times",
        expected: "ERROR Bad CONNECT",
        logged: "session closed by the application",
        ceiling_mib: 64,
        wait_secs: 10,
        run: |target| {
            let endings = (0..3).map(|_| {
                let mut peers: Vec<_> = (0..300).map(|_| Peer::open(target.tcp)).collect();
                for peer in &mut peers {
                    peer.send(connect("1.2"));
                }
                distinct(peers.iter_mut().map(Peer::read_to_end))
            });
            let ending = distinct(endings);
            assert_resources_released(target, 64);
            ending
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "amqp-too-many-sessions",
        action: "opens 100 sessions more than the limit",
        expected: "CONNECTED to 1009, ERROR too many sessions to 101",
        logged: "peer closed the connection",
        ceiling_mib: 200,
        wait_secs: 10,
        run: |target| {
            let sessions: Vec<_> =
                (0..(MAX_SESSIONS + 100) / 10).flat_map(|_| open(target, 10)).collect();
            let connected = sessions.iter().filter(|(_, answer)| answer == "CONNECTED").count();
            let refused = sessions.iter().filter(|(_, answer)| answer == "too many sessions");
            let refused = refused.count();
            drop(sessions);
            // The sessions must have ended before the final check connects a new client.
            assert_resources_released(target, 100);
            format!("CONNECTED to {connected}, ERROR too many sessions to {refused}")
        },
        ..Attack::DEFAULT
    },
];

/// Makes concurrent anonymous logins. Returns each peer with `CONNECTED` or the message of its ERROR.
fn open(target: &Target, count: usize) -> Vec<(Peer, String)> {
    let mut peers: Vec<_> = (0..count).map(|_| Peer::open(target.tcp)).collect();
    for peer in &mut peers {
        peer.send("CONNECT\naccept-version:1.2\nhost:/\n\n\0");
    }
    let answered = peers.into_iter().map(|mut peer| {
        let answer = peer.text();
        let message = answer.lines().find_map(|line| line.strip_prefix("message:"));
        let outcome =
            message.unwrap_or_else(|| answer.lines().next().unwrap_or_default()).to_owned();
        (peer, outcome)
    });
    answered.collect()
}

/// Waits until the broker's memory is at most `max_mib` and its extra threads have ended. Linux only.
pub(crate) fn assert_resources_released(target: &Target, max_mib: usize) {
    let start = Instant::now();
    while let Some(memory) = target.memory() {
        let threads = target.threads();
        if memory <= max_mib && threads < 64 {
            return;
        }
        assert!(
            start.elapsed() < HANG_TIMEOUT,
            "the broker still has {memory} MiB and {threads} threads"
        );
        thread::sleep(Duration::from_millis(100));
    }
}
