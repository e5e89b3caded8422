//! Abuse of the WebSocket handshake and of WebSocket frames.

use crate::attack::{Attack, Target, distinct, repetitions};
use crate::peer::{Flood, PASSCODE, Peer, connect};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "ws-endless-handshake",
        action: "a WebSocket handshake with header lines that do not end",
        expected: "cut off",
        logged: "Space limit exceeded: Too many headers",
        run: |target| {
            let mut peer = Peer::open(target.ws);
            peer.send("GET / HTTP/1.1\r\n");
            let lines = format!("Authorization: {PASSCODE}\r\n").repeat(1_000_000);
            assert_eq!(peer.flood(lines.as_bytes()), Flood::Closed);
            "cut off".into()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-silent-after-handshake",
        action: "opens 100 WebSockets, and sends a ping but no CONNECT on each",
        expected: "ERROR connect timeout, closed with 1011",
        logged: "peer timed out (see connect_timeout, disconnect_timeout or write_timeout)",
        wait_secs: 10,
        run: |target| {
            let mut peers = Vec::new();
            for _ in 0..100 {
                let mut peer = open(target);
                peer.send(message(PING, b"there?"));
                assert_eq!(next(&mut peer), (PONG, b"there?".to_vec()));
                peers.push(peer);
            }
            // On a slow machine the first ones are past their close timeout, so only the last one
            // must complete the closing handshake.
            let last = refused(&mut peers.pop().unwrap());
            let others = peers.iter_mut().map(|peer| {
                let ending = format!("{}, {}", read_error(peer), read_close(peer));
                peer.flood(&message(CLOSE, b""));
                ending
            });
            distinct(others.chain([last]))
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-incomplete-frame-before-login",
        action: "sends most of a message of 16 MiB before CONNECT, on each of 8 WebSockets",
        expected: "ERROR WebSocket message too large, closed with 1009",
        logged: r#"session closed by the application: "WebSocket message too large""#,
        run: |target| {
            let fragments =
                [fragment(TEXT, b"x"), fragment(CONTINUATION, &[b'x'; 1000]).repeat(16_000)];
            let whole = [head(TEXT, Fragment::Last, 16 << 20), vec![b'x'; 16_000_000]];
            let messages = [fragments.concat(), whole.concat()];
            distinct(messages.iter().cycle().take(8).map(|bytes| {
                let mut peer = open(target);
                peer.flood(bytes);
                format!("{}, {}", read_error(&mut peer), read_close(&mut peer))
            }))
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-gigabyte-announced",
        action: "SEND of a gigabyte, in messages of 64 KiB",
        expected: "ERROR body too large, closed with 1009",
        logged: "protocol error: body exceeds 16777216 bytes",
        run: |target| {
            let mut peer = login(target);
            let head = "SEND\ndestination:/queue/a\ncontent-length:1073741824\n\n";
            peer.send(message(TEXT, head.as_bytes()));
            peer.flood(&message(TEXT, &[b'x'; 64 << 10]).repeat(1000));
            // The flood can outlast the close timeout, so the Close is not answered.
            format!("{}, {}", read_error(&mut peer), read_close(&mut peer))
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-giant-frame",
        action: "a WebSocket frame of 2^62 bytes",
        expected: "ERROR WebSocket message too large, closed with 1009; cut off",
        logged: r#"session closed by the application: "WebSocket message too large""#,
        wait_secs: 5,
        run: |target| {
            let mut peer = login(target);
            peer.send(head(TEXT, Fragment::Last, 1 << 62));
            flood_until_closed(&mut peer, PASSCODE.repeat(1000).as_bytes())
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-endless-fragments",
        action: "a WebSocket message in fragments that do not end",
        expected: "ERROR WebSocket message too large, closed with 1009; cut off",
        logged: r#"session closed by the application: "WebSocket message too large""#,
        ceiling_mib: 80,
        wait_secs: 5,
        run: |target| {
            let mut peer = login(target);
            peer.send(fragment(TEXT, &[b'\n'; 64 << 10]));
            flood_until_closed(&mut peer, &fragment(CONTINUATION, &[b'\n'; 64 << 10]))
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-empty-fragments",
        action: "a WebSocket message in 1,000,000 empty fragments, and a last one with a BEGIN",
        expected: "its RECEIPT",
        logged: "connection was lost",
        min_round_trips: 10,
        run: |target| {
            let mut peer = login(target);
            peer.send(fragment(TEXT, b""));
            peer.send(fragment(CONTINUATION, b"").repeat(1_000_000));
            let begin = b"BEGIN\ntransaction:t\nreceipt:r\n\n\0";
            peer.send(message(CONTINUATION, begin));
            assert_eq!(next(&mut peer), (TEXT, b"RECEIPT\nreceipt-id:r\n\n\0".to_vec()));
            peer.half_close();
            "its RECEIPT".into()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-pings-unread",
        action: "up to 400,000 pings, and reads no pong",
        expected: "fewer pongs than pings, closed",
        logged: "peer closed the connection",
        // All pongs would be 48 MiB.
        wait_secs: 10,
        run: pings_unread,
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-broken-frames",
        action: "frames without a mask, or with an unknown opcode",
        expected: "ERROR WebSocket protocol error, closed with 1002; cut off",
        logged: r#"session closed by the application: "WebSocket protocol error""#,
        wait_secs: 5,
        run: |target| {
            let unmasked = [0x80 | TEXT, 4, b'B', b'E', b'G', b'I'];
            let unknown_opcode = message(0x3, b"x");
            send_invalid_frames(target, &[&unmasked, &unknown_opcode])
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "ws-invalid-utf-8",
        action: "a text message with invalid UTF-8, whole and in two fragments",
        expected: "ERROR WebSocket text is not UTF-8, closed with 1007; cut off",
        logged: r#"session closed by the application: "WebSocket text is not UTF-8""#,
        wait_secs: 5,
        run: |target| {
            let parts = [fragment(TEXT, b"SEND\n"), message(CONTINUATION, b"\xc3\x28")].concat();
            send_invalid_frames(target, &[&message(TEXT, b"\xff\xfe"), &parts])
        },
        ..Attack::DEFAULT
    },
];

pub(crate) const HANDSHAKE: &str = "GET /stomp HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\n\
    Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
    Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
// RFC 6455, 5.2.
const CONTINUATION: u8 = 0x0;
pub(crate) const TEXT: u8 = 0x1;
const CLOSE: u8 = 0x8;
const PING: u8 = 0x9;
const PONG: u8 = 0xa;

#[derive(Clone, Copy)]
enum Fragment {
    Last,
    MoreFollow,
}

fn open(target: &Target) -> Peer {
    let mut peer = Peer::open(target.ws);
    peer.send(HANDSHAKE);
    let mut answer = Vec::new();
    while !answer.ends_with(b"\r\n\r\n") {
        answer.extend(peer.bytes(1));
    }
    assert!(answer.starts_with(b"HTTP/1.1 101 "));
    peer
}

pub(crate) fn login(target: &Target) -> Peer {
    let mut peer = open(target);
    peer.send(message(TEXT, connect("1.2").as_bytes()));
    let (_, connected) = next(&mut peer);
    assert!(connected.starts_with(b"CONNECTED\n"));
    peer
}

/// Encodes the header of a WebSocket frame. Its mask is zero, so the payload stays unchanged.
fn head(opcode: u8, fragment: Fragment, len: u64) -> Vec<u8> {
    let mut head = match fragment {
        Fragment::Last => vec![0x80 | opcode],
        Fragment::MoreFollow => vec![opcode],
    };
    match u16::try_from(len) {
        Ok(len @ 0..=125) => head.push(0x80 | len.to_be_bytes()[1]),
        Ok(len) => {
            head.push(0x80 | 0x7e);
            head.extend(len.to_be_bytes());
        }
        Err(_) => {
            head.push(0x80 | 0x7f);
            head.extend(len.to_be_bytes());
        }
    }
    head.extend([0; 4]);
    head
}

pub(crate) fn message(opcode: u8, bytes: &[u8]) -> Vec<u8> {
    [&head(opcode, Fragment::Last, bytes.len() as u64), bytes].concat()
}

fn fragment(opcode: u8, bytes: &[u8]) -> Vec<u8> {
    [&head(opcode, Fragment::MoreFollow, bytes.len() as u64), bytes].concat()
}

/// Reads a WebSocket frame, and returns its opcode and payload.
pub(crate) fn next(peer: &mut Peer) -> (u8, Vec<u8>) {
    let head = peer.bytes(2);
    assert_eq!(head[0] & 0x80, 0x80, "unexpected fragment");
    let len = match head[1] {
        126 => u16::from_be_bytes(peer.bytes(2).try_into().unwrap()).into(),
        127 => panic!("unexpected frame of 64 KiB or more"),
        len => usize::from(len),
    };
    (head[0] & 0xf, peer.bytes(len))
}

/// Reads a Close frame, answers it, and checks that the stream ends.
fn complete_close(peer: &mut Peer) -> String {
    let closed = read_close(peer);
    peer.send(message(CLOSE, b""));
    assert_eq!(peer.read_to_end(), "end of stream");
    closed
}

/// Reads a Close frame and describes its status code.
fn read_close(peer: &mut Peer) -> String {
    let (opcode, payload) = next(peer);
    assert_eq!(opcode, CLOSE);
    format!("closed with {}", u16::from_be_bytes(payload[..2].try_into().unwrap()))
}

/// Reads an ERROR frame and describes its message.
fn read_error(peer: &mut Peer) -> String {
    let error = String::from_utf8(next(peer).1).unwrap();
    format!("ERROR {}", crate::peer::message(&error))
}

/// Reads an ERROR and completes the closing handshake.
pub(crate) fn refused(peer: &mut Peer) -> String {
    format!("{}, {}", read_error(peer), complete_close(peer))
}

/// Writes `bytes` repeatedly, and checks that an ERROR, a Close and the end of the connection follow.
fn flood_until_closed(peer: &mut Peer, bytes: &[u8]) -> String {
    peer.flood_while_reading(bytes, |peer| format!("{}, {}", read_error(peer), read_close(peer)))
}

/// Sends each invalid input on its own connection, and returns the outcome.
fn send_invalid_frames(target: &Target, inputs: &[&[u8]]) -> String {
    distinct(inputs.iter().map(|bytes| {
        let mut peer = login(target);
        peer.send(bytes);
        flood_until_closed(&mut peer, &message(PING, b"").repeat(1000))
    }))
}

fn pings_unread(target: &Target) -> String {
    // The socket buffers of other systems can hold all 10 MB of pongs of a quick run.
    let sent = if cfg!(target_os = "linux") { repetitions(400_000) } else { 400_000 };
    let mut peer = login(target);
    // Pongs of 125 bytes leave no space for the Close reply in tungstenite's buffer of 2 MiB. It can
    // then drop that reply if the socket takes the whole buffer at once, as on Windows.
    let len = if cfg!(windows) { 124 } else { 125 };
    peer.send(message(PING, &vec![b'x'; len]).repeat(sent));
    peer.send(message(CLOSE, b""));
    // RFC 6455, 5.5.3: only the last of them has to be answered.
    let mut pongs = 0;
    while next(&mut peer).0 == PONG {
        pongs += 1;
    }
    assert_eq!(peer.read_to_end(), "end of stream");
    match pongs {
        1.. if pongs < sent => "fewer pongs than pings, closed".into(),
        pongs => format!("{pongs} pongs"),
    }
}
