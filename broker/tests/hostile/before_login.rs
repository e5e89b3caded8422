//! Oversized and invalid input before CONNECT, where the limits are lowest.

use crate::attack::{Attack, Target};
use crate::peer::{PASSCODE, Peer};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "line-endings-before-login",
        action: "1,000,000 line endings",
        expected: "ERROR malformed frame",
        logged: "protocol error: more than 64 line endings before the handshake",
        run: |target| {
            let mut peer = Peer::open(target.tcp);
            peer.flood(&[b'\n'; 1_000_000]);
            peer.read_to_end()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "endless-command",
        action: "a command that does not end",
        expected: "ERROR unknown command; cut off",
        logged: "protocol error: unknown command at byte 8 of its line (stream offset 7)",
        wait_secs: 5,
        run: |target| endless(target, "", "CONNECT"),
        ..Attack::DEFAULT
    },
    Attack {
        name: "endless-header-before-login",
        action: "CONNECT with a `passcode` that does not end",
        expected: "ERROR head too large; cut off",
        logged: "protocol error: head exceeds 16384 bytes in header line 1 (passcode) (stream offset 16384)",
        wait_secs: 5,
        run: |target| endless(target, "CONNECT\npasscode:", PASSCODE),
        ..Attack::DEFAULT
    },
    Attack {
        name: "endless-headers-before-login",
        action: "CONNECT with header lines that do not end",
        expected: "ERROR head too large; cut off",
        logged: "protocol error: more than 128 header lines",
        wait_secs: 5,
        run: |target| endless(target, "CONNECT\n", &format!("passcode:{PASSCODE}\n")),
        ..Attack::DEFAULT
    },
    Attack {
        name: "endless-body-before-login",
        action: "CONNECT that announces a gigabyte, and then a body that does not end",
        expected: "ERROR body too large; cut off",
        logged: "protocol error: body exceeds 16384 bytes",
        wait_secs: 5,
        run: |target| {
            let head = format!("CONNECT\npasscode:{PASSCODE}\ncontent-length:1073741824\n\n");
            endless(target, &head, "body")
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "send-before-login",
        action: "SEND of a gigabyte instead of CONNECT",
        expected: "ERROR not connected; cut off",
        logged: "protocol error: SEND before CONNECT",
        wait_secs: 5,
        run: |target| {
            let mut peer = Peer::open(target.tcp);
            peer.send("SEND\n");
            // The command alone must cause the ERROR.
            peer.wait_for_data();
            peer.flood_until_closed(&b"content-length:1073741824\n".repeat(8192))
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "http",
        action: "an HTTP request with endless headers",
        expected: "end of stream; cut off",
        logged: "protocol error: peer speaks HTTP, not STOMP",
        wait_secs: 5,
        run: |target| {
            endless(target, "GET / HTTP/1.1\r\n", &format!("Authorization: {PASSCODE}\r\n"))
        },
        ..Attack::DEFAULT
    },
];

/// Sends `start`, and then `repeated` until the broker closes the connection.
fn endless(target: &Target, start: &str, repeated: &str) -> String {
    let mut peer = Peer::open(target.tcp);
    peer.send(start);
    peer.flood_until_closed(repeated.repeat(8192).as_bytes())
}
