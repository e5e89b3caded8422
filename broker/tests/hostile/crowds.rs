//! Many connections at once, none of which finishes its handshake or login.

use core::time::Duration;
use std::thread;
use std::time::Instant;

use stomp_test::HANG_TIMEOUT;

use crate::attack::{Attack, Target, distinct};
use crate::peer::{CREDENTIALS, Peer};
use crate::tls::handshake_record;
use crate::websocket::HANDSHAKE;

/// The number of connections that each of these cases opens.
pub(crate) const SIZE: usize = 200;

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "silent",
        action: "opens 200 connections and sends nothing",
        expected: "ERROR connect timeout",
        logged: "peer timed out (see connect_timeout, disconnect_timeout or write_timeout)",
        wait_secs: 10,
        run: sends_nothing,
        ..Attack::DEFAULT
    },
    Attack {
        name: "slow-loris",
        action: "sends CONNECT byte by byte on 200 connections, half of which then fall silent",
        expected: "ERROR connect timeout",
        logged: "peer timed out (see connect_timeout, disconnect_timeout or write_timeout)",
        wait_secs: 10,
        run: slow_loris,
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-half-a-handshake",
        action: "sends half of a WebSocket handshake on each of 200 connections",
        expected: "end of stream",
        logged: "timed out",
        wait_secs: 10,
        run: |target| {
            let mut peers: Vec<_> = (0..SIZE).map(|_| Peer::open(target.ws)).collect();
            for peer in &mut peers {
                peer.send(HANDSHAKE.split_at(HANDSHAKE.len() / 2).0);
            }
            distinct(peers.iter_mut().map(Peer::read_to_end))
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "tls-half-a-handshake",
        action: "sends nothing, or 48 KiB of a longer ClientHello, on each of 200 connections",
        expected: "end of stream",
        logged: "timed out",
        ceiling_mib: 48,
        wait_secs: 10,
        run: |target| {
            let ports = [target.tls, target.wss].into_iter().cycle();
            let mut peers: Vec<_> = ports.take(SIZE).map(Peer::open).collect();
            for peer in peers.iter_mut().skip(20) {
                peer.send(handshake_record(&[1, 0, 0xff, 0]));
                peer.send(handshake_record(&[0; 16 << 10]).repeat(3));
            }
            distinct(peers.iter_mut().map(Peer::read_to_end))
        },
        ..Attack::DEFAULT
    },
];

fn sends_nothing(target: &Target) -> String {
    let mut peers: Vec<_> = (0..SIZE).map(|_| Peer::open(target.tcp)).collect();
    distinct(peers.iter_mut().map(Peer::read_to_end))
}

fn slow_loris(target: &Target) -> String {
    let mut peers: Vec<_> = (0..SIZE).map(|_| Peer::open(target.tcp)).collect();
    let [login, passcode] = CREDENTIALS;
    let start = format!("CONNECT\nlogin:{login}\npasscode:{passcode}");
    let mut bytes = start.bytes().chain(core::iter::repeat(b'x'));
    let mut endings = vec![None; peers.len()];
    let start = Instant::now();
    for turn in 0.. {
        let byte = [bytes.next().unwrap()];
        for (index, (peer, ending)) in peers.iter_mut().zip(&mut endings).enumerate() {
            let is_silent = index % 2 == 0 && turn > 10;
            if ending.is_none() {
                *ending = peer.try_read_to_end();
            }
            if ending.is_none() && !is_silent {
                // The write may fail, because the broker can close the connection at any moment.
                peer.flood(&byte);
            }
        }
        if endings.iter().all(Option::is_some) {
            break;
        }
        assert!(start.elapsed() < HANG_TIMEOUT, "the broker did not close every connection");
        thread::sleep(Duration::from_millis(100));
    }
    distinct(endings.into_iter().flatten())
}
