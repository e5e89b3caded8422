//! Sessions and logins in a RabbitMQ, each of which is an AMQP connection: `STOMP_BROKER_AMQP` names it.

use core::time::Duration;
use std::thread;
use std::time::Instant;

use crate::attack::{Attack, Target};
use crate::before_login::common;
use crate::broker::MAX_SESSIONS;
use crate::peer::{Peer, TIMEOUT, connect};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "amqp-idle-sessions",
        does: "three times opens 1,000 sessions that say nothing, and closes them",
        answer: "CONNECTED to each, and each time the broker gives back their memory and threads",
        logged: "peer closed the connection",
        ceiling: 200,
        waits: 20,
        rounds: 0,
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
                assert_given_back(target, 100);
            }
            "CONNECTED to each, and each time the broker gives back their memory and threads".into()
        },
    },
    Attack {
        name: "amqp-wrong-passcodes",
        does: "three times logs in 300 times at once with a wrong `passcode`",
        answer: "ERROR Bad CONNECT",
        logged: "session closed by the application",
        ceiling: 64,
        waits: 10,
        rounds: 0,
        run: |target| {
            let endings = (0..3).map(|_| {
                let mut peers: Vec<_> = (0..300).map(|_| Peer::open(target.tcp)).collect();
                for peer in &mut peers {
                    peer.say(connect("1.2"));
                }
                common(peers.iter_mut().map(Peer::ending))
            });
            let ending = common(endings);
            assert_given_back(target, 64);
            ending
        },
    },
    Attack {
        name: "amqp-too-many-sessions",
        does: "opens 100 sessions more than there may be",
        answer: "CONNECTED to 1009, ERROR too many sessions to 101",
        logged: "peer closed the connection",
        ceiling: 200,
        waits: 10,
        rounds: 0,
        run: |target| {
            let sessions: Vec<_> =
                (0..(MAX_SESSIONS + 100) / 10).flat_map(|_| open(target, 10)).collect();
            let connected = sessions.iter().filter(|(_, answer)| answer == "CONNECTED").count();
            let refused = sessions.iter().filter(|(_, answer)| answer == "too many sessions");
            let refused = refused.count();
            drop(sessions);
            // Or there would be no place for a newcomer.
            assert_given_back(target, 100);
            format!("CONNECTED to {connected}, ERROR too many sessions to {refused}")
        },
    },
];

/// Connects at once, as the user of the URI; each with `CONNECTED`, or the message of its ERROR.
fn open(target: &Target, count: usize) -> Vec<(Peer, String)> {
    let mut peers: Vec<_> = (0..count).map(|_| Peer::open(target.tcp)).collect();
    for peer in &mut peers {
        peer.say("CONNECT\naccept-version:1.2\nhost:/\n\n\0");
    }
    let answered = peers.into_iter().map(|mut peer| {
        let answer = peer.text();
        let message = answer.lines().find_map(|line| line.strip_prefix("message:"));
        let told = message.unwrap_or_else(|| answer.lines().next().unwrap_or_default()).to_owned();
        (peer, told)
    });
    answered.collect()
}

/// What the broker holds comes down to so many MiB, and its threads have ended. Elsewhere than on Linux
/// it is not looked at.
pub(crate) fn assert_given_back(target: &Target, most: usize) {
    let start = Instant::now();
    while let Some(held) = target.memory() {
        let threads = target.threads();
        if held <= most && threads < 64 {
            return;
        }
        assert!(start.elapsed() < TIMEOUT, "it holds {held} MiB and {threads} threads");
        thread::sleep(Duration::from_millis(100));
    }
}
