//! Many connections at once, none of which finishes its handshake or login.

use core::time::Duration;
use std::thread;
use std::time::Instant;

use crate::attack::{Attack, Target};
use crate::before_login::common;
use crate::peer::{MARKS, Peer, TIMEOUT};
use crate::tls::handshake_record;
use crate::websocket::HANDSHAKE;

/// The number of connections that each of these cases opens.
pub(crate) const SIZE: usize = 200;

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "silent",
        does: "opens 200 connections and says nothing",
        answer: "ERROR connect timeout",
        logged: "peer timed out (see connect_timeout, disconnect_timeout or write_timeout)",
        ceiling: 32,
        waits: 10,
        rounds: 0,
        run: says_nothing,
    },
    Attack {
        name: "slow-loris",
        does: "opens 200 connections, on each a byte of CONNECT at a time; half of them fall silent",
        answer: "ERROR connect timeout",
        logged: "peer timed out (see connect_timeout, disconnect_timeout or write_timeout)",
        ceiling: 32,
        waits: 10,
        rounds: 0,
        run: slow_loris,
    },
    Attack {
        name: "ws-half-a-handshake",
        does: "opens 200 connections, on each half of a WebSocket handshake",
        answer: "end of stream",
        logged: "timed out",
        ceiling: 32,
        waits: 10,
        rounds: 0,
        run: |target| {
            let mut peers: Vec<_> = (0..SIZE).map(|_| Peer::open(target.ws)).collect();
            for peer in &mut peers {
                peer.say(HANDSHAKE.split_at(HANDSHAKE.len() / 2).0);
            }
            common(peers.iter_mut().map(Peer::ending))
        },
    },
    Attack {
        name: "tls-half-a-handshake",
        does: "opens 200 connections, on each nothing or 48 KiB of a longer ClientHello",
        answer: "end of stream",
        logged: "timed out",
        ceiling: 48,
        waits: 10,
        rounds: 0,
        run: |target| {
            let ports = [target.tls, target.wss].into_iter().cycle();
            let mut peers: Vec<_> = ports.take(SIZE).map(Peer::open).collect();
            for peer in peers.iter_mut().skip(20) {
                peer.say(handshake_record(&[1, 0, 0xff, 0]));
                peer.say(handshake_record(&[0; 16 << 10]).repeat(3));
            }
            common(peers.iter_mut().map(Peer::ending))
        },
    },
];

fn says_nothing(target: &Target) -> String {
    let mut peers: Vec<_> = (0..SIZE).map(|_| Peer::open(target.tcp)).collect();
    common(peers.iter_mut().map(Peer::ending))
}

fn slow_loris(target: &Target) -> String {
    let mut peers: Vec<_> = (0..SIZE).map(|_| Peer::open(target.tcp)).collect();
    let [login, passcode] = MARKS;
    let start = format!("CONNECT\nlogin:{login}\npasscode:{passcode}");
    let mut bytes = start.bytes().chain(core::iter::repeat(b'x'));
    let mut endings = vec![None; peers.len()];
    let start = Instant::now();
    for turn in 0.. {
        let byte = [bytes.next().unwrap()];
        for (index, (peer, ending)) in peers.iter_mut().zip(&mut endings).enumerate() {
            let is_silent = index % 2 == 0 && turn > 10;
            *ending = ending.take().or_else(|| peer.ending_by_now());
            if ending.is_none() && !is_silent {
                // It may end just now.
                peer.flood(&byte);
            }
        }
        if endings.iter().all(Option::is_some) {
            break;
        }
        assert!(start.elapsed() < TIMEOUT, "neither answered nor cut off");
        thread::sleep(Duration::from_millis(100));
    }
    common(endings.into_iter().flatten())
}
