//! Frames after CONNECT that exceed each of the size limits.

use crate::attack::{Attack, Target, distinct};
use crate::peer::{PASSCODE, Peer};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "gigabyte-announced",
        action: "SEND with `content-length:1073741824`, and then its bytes",
        expected: "ERROR body too large; cut off",
        logged: "protocol error: body exceeds 16777216 bytes",
        wait_secs: 5,
        run: |target| {
            let head = format!("{SEND}passcode:{PASSCODE}\ncontent-length:1073741824\n\n");
            endless(target, &head, "body")
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "endless-body",
        action: "SEND without `content-length`, and a body that does not end",
        expected: "ERROR body too large; cut off",
        logged: "protocol error: body exceeds 16777216 bytes",
        ceiling_mib: 64,
        wait_secs: 5,
        run: |target| endless(target, &format!("{SEND}\n"), PASSCODE),
        ..Attack::DEFAULT
    },
    Attack {
        name: "endless-header",
        action: "SEND with a header line that does not end",
        expected: "ERROR head too large; cut off",
        logged: "protocol error: head exceeds 65536 bytes",
        wait_secs: 5,
        run: |target| endless(target, &format!("{SEND}passcode:"), PASSCODE),
        ..Attack::DEFAULT
    },
    Attack {
        name: "million-headers",
        action: "SEND with 1,000,000 header lines",
        expected: "ERROR head too large",
        logged: "protocol error: more than 128 header lines",
        run: |target| {
            let mut peer = Peer::login(target.tcp);
            peer.send(SEND);
            peer.flood(&b"passcode:markedpasscode\n".repeat(1_000_000));
            peer.read_to_end()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "bad-command",
        action: "an unknown command that does not end",
        expected: "ERROR unknown command; cut off",
        logged: "protocol error: unknown command",
        wait_secs: 5,
        run: |target| endless(target, "SUBSCRIBER", PASSCODE),
        ..Attack::DEFAULT
    },
    Attack {
        name: "line-endings-and-nuls",
        action: "1,000,000 line endings and 1,000,000 NULs between two frames",
        expected: "only the RECEIPT of the second frame",
        logged: "peer closed the connection",
        run: |target| {
            let mut peer = Peer::login(target.tcp);
            peer.flood(&[b'\n'; 1_000_000]);
            peer.flood(&[0; 1_000_000]);
            peer.send("BEGIN\ntransaction:t\nreceipt:r\n\n\0");
            assert_eq!(peer.text(), "RECEIPT\nreceipt-id:r\n\n");
            peer.half_close();
            assert_eq!(peer.read_to_end(), "end of stream");
            "only the RECEIPT of the second frame".into()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "incomplete-frame",
        action: "ends 8 connections, each one byte before the end of a SEND of 16 MiB",
        expected: "ERROR malformed frame",
        logged: "protocol error: stream ended inside a frame",
        // All eight bodies are buffered at once, and each buffer may have 50 % spare capacity.
        ceiling_mib: 8 * 24 + 16,
        run: |target| {
            let body = vec![b'x'; (16 << 20) - 1];
            let mut peers: Vec<_> = (0..8).map(|_| Peer::login(target.tcp)).collect();
            for peer in &mut peers {
                peer.send(format!("{SEND}content-length:16777216\n\n"));
                peer.send(&body);
            }
            distinct(peers.iter_mut().map(|peer| {
                peer.half_close();
                peer.read_to_end()
            }))
        },
        ..Attack::DEFAULT
    },
];

const SEND: &str = "SEND\ndestination:/queue/a\n";

/// Logs in and sends `start`, and then `repeated` until the broker closes the connection.
fn endless(target: &Target, start: &str, repeated: &str) -> String {
    let mut peer = Peer::login(target.tcp);
    peer.send(start);
    peer.flood_until_closed(repeated.repeat(8192).as_bytes())
}
