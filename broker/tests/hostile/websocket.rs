//! WebSocket, whose own frames can be abused as well.

use crate::attack::{Attack, Target, repetitions};
use crate::before_login::common;
use crate::peer::{Flood, MARKS, Peer, connect};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "ws-endless-handshake",
        does: "a WebSocket handshake with header lines that do not end",
        answer: "cut off",
        logged: "Space limit exceeded: Too many headers",
        ceiling: 32,
        waits: 0,
        rounds: 0,
        run: |target| {
            let mut peer = Peer::open(target.ws);
            peer.say("GET / HTTP/1.1\r\n");
            let lines = format!("Authorization: {}\r\n", MARKS[1]).repeat(1_000_000);
            assert_eq!(peer.flood(lines.as_bytes()), Flood::Cut);
            "cut off".into()
        },
    },
    Attack {
        name: "ws-silent-after-handshake",
        does: "opens 100 WebSockets, and on each pings but says no CONNECT",
        answer: "ERROR connect timeout, closed with 1008",
        logged: "peer timed out (see connect_timeout, disconnect_timeout or write_timeout)",
        ceiling: 32,
        waits: 10,
        rounds: 0,
        run: |target| {
            let mut peers = Vec::new();
            for _ in 0..100 {
                let mut peer = open(target);
                peer.say(message(PING, b"there?"));
                assert_eq!(next(&mut peer), (PONG, b"there?".to_vec()));
                peers.push(peer);
            }
            // On a slow machine the first ones are past their close timeout, so only the last one
            // must complete the closing handshake.
            let last = refused(&mut peers.pop().unwrap());
            let others = peers.iter_mut().map(|peer| {
                let ending = format!("{}, {}", error(peer), close(peer));
                peer.flood(&message(CLOSE, b""));
                ending
            });
            common(others.chain([last]))
        },
    },
    Attack {
        name: "ws-incomplete-frame-before-login",
        does: "on 8 WebSockets a message of 16 MiB before CONNECT, but for its end",
        answer: "ERROR WebSocket message too large, closed with 1009",
        logged: r#"session closed by the application: "WebSocket message too large""#,
        ceiling: 32,
        waits: 0,
        rounds: 0,
        run: |target| {
            let fragments =
                [fragment(TEXT, b"x"), fragment(CONTINUATION, &[b'x'; 1000]).repeat(16_000)];
            let whole = [head(TEXT, Fragment::Last, 16 << 20), vec![b'x'; 16_000_000]];
            let messages = [fragments.concat(), whole.concat()];
            common(messages.iter().cycle().take(8).map(|bytes| {
                let mut peer = open(target);
                peer.flood(bytes);
                format!("{}, {}", error(&mut peer), close(&mut peer))
            }))
        },
    },
    Attack {
        name: "ws-gigabyte-announced",
        does: "SEND of a gigabyte, in messages of 64 KiB",
        answer: "ERROR body too large, closed with 1009",
        logged: "protocol error: body exceeds 16777216 bytes",
        ceiling: 32,
        waits: 0,
        rounds: 0,
        run: |target| {
            let mut peer = login(target);
            let head = "SEND\ndestination:/queue/a\ncontent-length:1073741824\n\n";
            peer.say(message(TEXT, head.as_bytes()));
            peer.flood(&message(TEXT, &[b'x'; 64 << 10]).repeat(1000));
            // The flood can outlast the close timeout, so the Close is not answered.
            format!("{}, {}", error(&mut peer), close(&mut peer))
        },
    },
    Attack {
        name: "ws-giant-frame",
        does: "a WebSocket frame of 2^62 bytes",
        answer: "ERROR WebSocket message too large, closed with 1009; cut off",
        logged: r#"session closed by the application: "WebSocket message too large""#,
        ceiling: 32,
        waits: 5,
        rounds: 0,
        run: |target| {
            let mut peer = login(target);
            peer.say(head(TEXT, Fragment::Last, 1 << 62));
            cut(&mut peer, MARKS[1].repeat(1000).as_bytes())
        },
    },
    Attack {
        name: "ws-endless-fragments",
        does: "a WebSocket message in fragments that do not end",
        answer: "ERROR WebSocket message too large, closed with 1009; cut off",
        logged: r#"session closed by the application: "WebSocket message too large""#,
        ceiling: 80,
        waits: 5,
        rounds: 0,
        run: |target| {
            let mut peer = login(target);
            peer.say(fragment(TEXT, &[b'\n'; 64 << 10]));
            cut(&mut peer, &fragment(CONTINUATION, &[b'\n'; 64 << 10]))
        },
    },
    Attack {
        name: "ws-empty-fragments",
        does: "a WebSocket message in up to 1,000,000 fragments of nothing, and then a SEND in it",
        answer: "its RECEIPT",
        logged: "connection was lost",
        ceiling: 32,
        waits: 0,
        rounds: 10,
        run: |target| {
            let mut peer = login(target);
            peer.say(fragment(TEXT, b""));
            peer.say(fragment(CONTINUATION, b"").repeat(repetitions(1_000_000)));
            let begin = b"BEGIN\ntransaction:t\nreceipt:r\n\n\0";
            peer.say(message(CONTINUATION, begin));
            assert_eq!(next(&mut peer), (TEXT, b"RECEIPT\nreceipt-id:r\n\n\0".to_vec()));
            peer.half_close();
            "its RECEIPT".into()
        },
    },
    Attack {
        name: "ws-pings-unread",
        does: "up to 400,000 pings, and reads no pong",
        answer: "fewer pongs than pings, closed",
        logged: "peer closed the connection",
        // All pongs would be 48 MiB.
        ceiling: 32,
        waits: 10,
        rounds: 0,
        run: pings_unread,
    },
    Attack {
        name: "ws-broken-frames",
        does: "frames without a mask, and of no kind that there is",
        answer: "ERROR WebSocket protocol error, closed with 1002; cut off",
        logged: r#"session closed by the application: "WebSocket protocol error""#,
        ceiling: 32,
        waits: 5,
        rounds: 0,
        run: |target| {
            let unmasked = [0x80 | TEXT, 4, b'B', b'E', b'G', b'I'];
            let no_kind = message(0x3, b"x");
            broken(target, &[&unmasked, &no_kind])
        },
    },
    Attack {
        name: "ws-invalid-utf-8",
        does: "a WebSocket message of text that is no UTF-8, at once and in two parts",
        answer: "ERROR WebSocket text is not UTF-8, closed with 1007; cut off",
        logged: r#"session closed by the application: "WebSocket text is not UTF-8""#,
        ceiling: 32,
        waits: 5,
        rounds: 0,
        run: |target| {
            let parts = [fragment(TEXT, b"SEND\n"), message(CONTINUATION, b"\xc3\x28")].concat();
            broken(target, &[&message(TEXT, b"\xff\xfe"), &parts])
        },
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

/// Which part of a message a frame is.
#[derive(Clone, Copy)]
enum Fragment {
    Last,
    MoreFollow,
}

fn open(target: &Target) -> Peer {
    let mut peer = Peer::open(target.ws);
    peer.say(HANDSHAKE);
    let mut answer = Vec::new();
    while !answer.ends_with(b"\r\n\r\n") {
        answer.extend(peer.bytes(1));
    }
    assert!(answer.starts_with(b"HTTP/1.1 101 "));
    peer
}

pub(crate) fn login(target: &Target) -> Peer {
    let mut peer = open(target);
    peer.say(message(TEXT, connect("1.2").as_bytes()));
    let (_, connected) = next(&mut peer);
    assert!(connected.starts_with(b"CONNECTED\n"));
    peer
}

/// The head of a frame, with a mask that leaves all as it is.
fn head(kind: u8, fragment: Fragment, len: u64) -> Vec<u8> {
    let mut head = match fragment {
        Fragment::Last => vec![0x80 | kind],
        Fragment::MoreFollow => vec![kind],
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

pub(crate) fn message(kind: u8, bytes: &[u8]) -> Vec<u8> {
    [&head(kind, Fragment::Last, bytes.len() as u64), bytes].concat()
}

fn fragment(kind: u8, bytes: &[u8]) -> Vec<u8> {
    [&head(kind, Fragment::MoreFollow, bytes.len() as u64), bytes].concat()
}

/// The next frame: its kind and what it holds.
pub(crate) fn next(peer: &mut Peer) -> (u8, Vec<u8>) {
    let head = peer.bytes(2);
    assert_eq!(head[0] & 0x80, 0x80, "a fragment");
    let len = match head[1] {
        126 => u16::from_be_bytes(peer.bytes(2).try_into().unwrap()).into(),
        127 => panic!("a long frame"),
        len => usize::from(len),
    };
    (head[0] & 0xf, peer.bytes(len))
}

/// The broker has closed it in order.
fn closed(peer: &mut Peer) -> String {
    let closed = close(peer);
    peer.say(message(CLOSE, b""));
    assert_eq!(peer.ending(), "end of stream");
    closed
}

/// The Close that comes next, by its code.
fn close(peer: &mut Peer) -> String {
    let (kind, payload) = next(peer);
    assert_eq!(kind, CLOSE);
    format!("closed with {}", u16::from_be_bytes(payload[..2].try_into().unwrap()))
}

/// The ERROR that comes next.
fn error(peer: &mut Peer) -> String {
    let error = String::from_utf8(next(peer).1).unwrap();
    format!("ERROR {}", crate::peer::message(&error))
}

/// An ERROR, and a close in order.
pub(crate) fn refused(peer: &mut Peer) -> String {
    format!("{}, {}", error(peer), closed(peer))
}

/// It comes to its ERROR, its Close and its end, whatever else is sent.
fn cut(peer: &mut Peer, bytes: &[u8]) -> String {
    peer.flood_while(bytes, |peer| format!("{}, {}", error(peer), close(peer)))
}

/// What each of them comes to, on a connection of its own.
fn broken(target: &Target, faults: &[&[u8]]) -> String {
    common(faults.iter().map(|bytes| {
        let mut peer = login(target);
        peer.say(bytes);
        cut(&mut peer, &message(PING, b"").repeat(1000))
    }))
}

fn pings_unread(target: &Target) -> String {
    let sent = repetitions(400_000);
    let mut peer = login(target);
    peer.say(message(PING, &[b'x'; 125]).repeat(sent));
    peer.say(message(CLOSE, b""));
    // RFC 6455, 5.5.3: only the last of them has to be answered.
    let mut pongs = 0;
    while next(&mut peer).0 == PONG {
        pongs += 1;
    }
    assert_eq!(peer.ending(), "end of stream");
    match pongs {
        1.. if pongs < sent => "fewer pongs than pings, closed".into(),
        pongs => format!("{pongs} pongs"),
    }
}
