//! Before CONNECT: nobody has said who it is, and nobody gets far.

use crate::attack::{Attack, Target};
use crate::peer::{MARKS, Peer};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "line-endings-before-login",
        does: "1,000,000 line ends",
        answer: "ERROR malformed frame",
        logged: "protocol error: more than 64 line endings before the handshake",
        ceiling: 32,
        waits: 0,
        rounds: 0,
        run: |target| {
            let mut peer = Peer::open(target.tcp);
            peer.flood(&[b'\n'; 1_000_000]);
            peer.ending()
        },
    },
    Attack {
        name: "endless-command",
        does: "a command that does not end",
        answer: "ERROR unknown command; cut off",
        logged: "protocol error: unknown command at byte 8 of its line (stream offset 7)",
        ceiling: 32,
        waits: 5,
        rounds: 0,
        run: |target| endless(target, "", "CONNECT"),
    },
    Attack {
        name: "endless-header-before-login",
        does: "CONNECT with a `passcode` that does not end",
        answer: "ERROR head too large; cut off",
        logged: "protocol error: head exceeds 16384 bytes in header line 1 (passcode) (stream offset 16384)",
        ceiling: 32,
        waits: 5,
        rounds: 0,
        run: |target| endless(target, "CONNECT\npasscode:", MARKS[1]),
    },
    Attack {
        name: "endless-headers-before-login",
        does: "CONNECT with header lines that do not end",
        answer: "ERROR head too large; cut off",
        logged: "protocol error: more than 128 header lines",
        ceiling: 32,
        waits: 5,
        rounds: 0,
        run: |target| endless(target, "CONNECT\n", &format!("passcode:{}\n", MARKS[1])),
    },
    Attack {
        name: "endless-body-before-login",
        does: "CONNECT that announces a gigabyte, and then a body that does not end",
        answer: "ERROR body too large; cut off",
        logged: "protocol error: body exceeds 16384 bytes",
        ceiling: 32,
        waits: 5,
        rounds: 0,
        run: |target| {
            let head = format!("CONNECT\npasscode:{}\ncontent-length:1073741824\n\n", MARKS[1]);
            endless(target, &head, "body")
        },
    },
    Attack {
        name: "send-before-login",
        does: "SEND of a gigabyte in the place of CONNECT",
        answer: "ERROR not connected; cut off",
        logged: "protocol error: SEND before CONNECT",
        ceiling: 32,
        waits: 5,
        rounds: 0,
        run: |target| {
            let mut peer = Peer::open(target.tcp);
            peer.say("SEND\n");
            // It is not waited for more than that.
            peer.await_answer();
            peer.flood_on(&b"content-length:1073741824\n".repeat(8192))
        },
    },
    Attack {
        name: "http",
        does: "an HTTP request, headers without end",
        answer: "end of stream; cut off",
        logged: "protocol error: peer speaks HTTP, not STOMP",
        ceiling: 32,
        waits: 5,
        rounds: 0,
        run: |target| {
            endless(target, "GET / HTTP/1.1\r\n", &format!("Authorization: {}\r\n", MARKS[1]))
        },
    },
];

/// What a connection comes to that starts so, and goes on for as long as it is let.
fn endless(target: &Target, start: &str, over_and_over: &str) -> String {
    let mut peer = Peer::open(target.tcp);
    peer.say(start);
    peer.flood_on(over_and_over.repeat(8192).as_bytes())
}

/// What all of them came to.
pub(crate) fn common(endings: impl Iterator<Item = String>) -> String {
    let mut all: Vec<_> = endings.collect();
    all.sort();
    all.dedup();
    all.join(", or ")
}
