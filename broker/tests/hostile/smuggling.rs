//! Frame smuggling: input that one parser could read as one frame, and another as two.
//!
//! Subscribers of all three versions check the relayed bytes, with a parser independent of stomp-proto.

use crate::attack::{Attack, Target};
use crate::peer::{Peer, message};

pub(crate) const ATTACKS: &[Attack] = &[Attack {
    name: "smuggling",
    action: "hides frames inside frames with NUL, CR, LF, escapes and wrong lengths",
    expected: "each input is relayed as one frame, or ends the session with an ERROR",
    logged: "protocol error: header line",
    run: |target| {
        for case in CASES {
            check(target, case);
        }
        "each input is relayed as one frame, or ends the session with an ERROR".into()
    },
    ..Attack::DEFAULT
}];

struct Case {
    /// The version of the sender.
    version: &'static str,
    input: &'static [u8],
    /// The replies to the sender. `check` appends a SEND with the receipt `end` to the input.
    replies: &'static [&'static str],
    /// The messages that subscribers of 1.0, 1.1 and 1.2 get, starting at the value of `destination`.
    relayed: [&'static [&'static str]; 3],
}

const NOTHING: [&[&str]; 3] = [&[], &[], &[]];
const MALFORMED: &[&str] = &["ERROR malformed frame"];

const CASES: &[Case] = &[
    // ---- NUL
    refused("1.2", b"SEND\ndestination:/topic/a\nx:1\0SEND\ndestination:/topic/evil\n\nevil\0"),
    refused("1.0", b"SEND\ndestination:/topic/a\nx:1\0SEND\ndestination:/topic/evil\n\nevil\0"),
    refused("1.1", b"SEND\ndestination:/topic/a\0\nSEND\ndestination:/topic/evil\n\nevil\0"),
    Case {
        version: "1.2",
        input: b"SEND\0\ndestination:/topic/evil\n\nevil\0",
        replies: &["ERROR unknown command"],
        relayed: NOTHING,
    },
    refused("1.2", b"BEGIN\ntransaction:t\n\nSEND\ndestination:/topic/evil\n\nevil\0"),
    Case {
        // The NUL ends the frame, and the bytes after it are not a valid frame.
        version: "1.2",
        input: b"SEND\ndestination:/topic/a\n\none\0two\0",
        replies: &["ERROR unknown command"],
        relayed: same(&["/topic/a\nredelivered:false\ncontent-length:3\n\none"]),
    },
    // ---- content-length
    Case {
        // The second frame is part of the first one's body, for every subscriber.
        version: "1.2",
        input: b"SEND\ndestination:/topic/a\ncontent-length:38\n\n\
            one\0SEND\ndestination:/topic/evil\n\nevil\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: same(&["/topic/a\nredelivered:false\ncontent-length:38\n\n\
            one\0SEND\ndestination:/topic/evil\n\nevil"]),
    },
    Case {
        version: "1.2",
        input: b"SEND\ndestination:/topic/a\ncontent-length:3\ncontent-length:3\n\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: same(&["/topic/a\nredelivered:false\ncontent-length:3\n\none"]),
    },
    Case {
        // Header names are case-sensitive, so this is an application header.
        version: "1.2",
        input: b"SEND\ndestination:/topic/a\nContent-Length:38\n\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: same(&["/topic/a\nredelivered:false\nContent-Length:38\ncontent-length:3\n\none"]),
    },
    Case {
        // `content-length` is ignored on a frame that cannot have a body.
        version: "1.2",
        input: b"BEGIN\ntransaction:t\ncontent-length:38\n\n\0ABORT\ntransaction:t\nreceipt:a\n\n\0",
        replies: &["RECEIPT\nreceipt-id:a\n\n", "RECEIPT\nreceipt-id:end\n\n"],
        relayed: NOTHING,
    },
    Case {
        // 1.0 allows whitespace around values.
        version: "1.0",
        input: b"SEND\ndestination: /topic/a\ncontent-length: 3 \n\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: same(&["/topic/a\nredelivered:false\ncontent-length:3\n\none"]),
    },
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length: 3\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:3\ncontent-length:38\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:38\ncontent-length:3\n\none\0"),
    refused("1.0", b"SEND\ndestination:/topic/a\ncontent-length:0\ncontent-length:3\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:0\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:2\n\none\0"),
    refused("1.1", b"SEND\ndestination:/topic/a\ncontent-length:2\n\none\0"),
    refused("1.0", b"SEND\ndestination:/topic/a\ncontent-length:2\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:-1\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:-3\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:+3\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:0x3\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:3.0\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:3,3\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\ncontent-length:\xd9\xa3\n\none\0"),
    refused("1.2", b"BEGIN\ntransaction:t\ncontent-length:-1\n\n\0"),
    // 2^64 + 3, 2^32 + 3, and a number that fits in no integer type.
    too_large(b"SEND\ndestination:/topic/a\ncontent-length:18446744073709551619\n\none\0"),
    too_large(b"SEND\ndestination:/topic/a\ncontent-length:4294967299\n\none\0"),
    too_large(
        b"SEND\ndestination:/topic/a\n\
        content-length:99999999999999999999999999999999999999999999999\n\none\0",
    ),
    Case {
        version: "1.2",
        input: b"SEND\ndestination:/topic/a\ncontent-length:00000000000000000000003\n\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: same(&["/topic/a\nredelivered:false\ncontent-length:3\n\none"]),
    },
    // ---- CR and LF
    refused("1.2", b"SEND\ndestination:/topic/a\nx:1\r2\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\r\r\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\n\r\rone\0"),
    Case {
        version: "1.2",
        input: b"SEND\r\ndestination:/topic/a\r\nx:1\n\r\n\r\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        // The first blank line ends the head, with either line ending.
        relayed: same(&["/topic/a\nredelivered:false\nx:1\ncontent-length:5\n\n\r\none"]),
    },
    Case {
        // In 1.1 CR is an ordinary byte. Only 1.2 has an escape for it, so the others lose the header.
        version: "1.1",
        input: b"SEND\ndestination:/topic/a\nx:1\rdestination:/topic/evil\n\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: [
            &["/topic/a\nredelivered:false\ncontent-length:3\n\none"],
            &["/topic/a\nredelivered:false\ncontent-length:3\n\none"],
            &["/topic/a\nredelivered:false\nx:1\\rdestination\\c/topic/evil\ncontent-length:3\n\none"],
        ],
    },
    Case {
        // Escaped line endings are relayed escaped. 1.0 has no escapes, so it loses the header.
        version: "1.2",
        input: b"SEND\ndestination:/topic/a\nx:1\\ndestination\\c/topic/evil\\n\\nevil\n\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: [
            &["/topic/a\nredelivered:false\ncontent-length:3\n\none"],
            &["/topic/a\nredelivered:false\nx:1\\ndestination\\c/topic/evil\\n\\nevil\n\
                content-length:3\n\none"],
            &["/topic/a\nredelivered:false\nx:1\\ndestination\\c/topic/evil\\n\\nevil\n\
                content-length:3\n\none"],
        ],
    },
    Case {
        version: "1.2",
        input: b"SEND\ndestination:/topic/a\nx\\c1\\ny:2\n\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: [
            &["/topic/a\nredelivered:false\ncontent-length:3\n\none"],
            &["/topic/a\nredelivered:false\nx\\c1\\ny:2\ncontent-length:3\n\none"],
            &["/topic/a\nredelivered:false\nx\\c1\\ny:2\ncontent-length:3\n\none"],
        ],
    },
    Case {
        // In 1.0 a backslash is literal, so it is escaped for the other versions.
        version: "1.0",
        input: b"SEND\ndestination:/topic/a\nx:1\\ny\\c2\n\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: [
            &["/topic/a\nredelivered:false\nx:1\\ny\\c2\ncontent-length:3\n\none"],
            &["/topic/a\nredelivered:false\nx:1\\\\ny\\\\c2\ncontent-length:3\n\none"],
            &["/topic/a\nredelivered:false\nx:1\\\\ny\\\\c2\ncontent-length:3\n\none"],
        ],
    },
    refused("1.2", b"SEND\ndestination:/topic/a\nx:1\\\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\nx:1\\t2\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\nx:1\\0SEND\n\none\0"),
    refused("1.1", b"SEND\ndestination:/topic/a\nx:1\\r2\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\nx:\xff\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\n:x\n\none\0"),
    refused("1.2", b"SEND\ndestination:/topic/a\nx\n\none\0"),
    // ---- repeated and reserved headers
    Case {
        version: "1.2",
        input: b"SEND\ndestination:/topic/a\ndestination:/topic/evil\n\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: same(&["/topic/a\nredelivered:false\ncontent-length:3\n\none"]),
    },
    Case {
        // Headers that the broker sets are not relayed.
        version: "1.2",
        input: b"SEND\ndestination:/topic/a\nsubscription:9\nredelivered:true\nack:9\nx:1\nx:2\n\none\0",
        replies: &["RECEIPT\nreceipt-id:end\n\n"],
        relayed: same(&["/topic/a\nredelivered:false\nx:1\nx:2\ncontent-length:3\n\none"]),
    },
    Case {
        // The receipt id is echoed with its escapes.
        version: "1.2",
        input: b"SEND\ndestination:/topic/a\nreceipt:1\\n\\n\\cERROR\n\none\0",
        replies: &["RECEIPT\nreceipt-id:1\\n\\n\\cERROR\n\n", "RECEIPT\nreceipt-id:end\n\n"],
        relayed: same(&["/topic/a\nredelivered:false\ncontent-length:3\n\none"]),
    },
];

const fn refused(version: &'static str, input: &'static [u8]) -> Case {
    Case { version, input, replies: MALFORMED, relayed: NOTHING }
}

const fn too_large(input: &'static [u8]) -> Case {
    Case { version: "1.2", input, replies: &["ERROR body too large"], relayed: NOTHING }
}

const fn same(relayed: &'static [&'static str]) -> [&'static [&'static str]; 3] {
    [relayed, relayed, relayed]
}

fn check(target: &Target, case: &Case) {
    let mut subscribers = ["1.0", "1.1", "1.2"].map(|version| {
        let mut peer = Peer::login_with_version(target.tcp, version);
        for topic in ["a", "evil"] {
            peer.send(format!("SUBSCRIBE\nid:{topic}\ndestination:/topic/{topic}\n\n\0"));
        }
        peer.sync();
        peer
    });
    let mut peer = Peer::login_with_version(target.tcp, case.version);
    peer.send(case.input);
    // This is confirmed only if the input has not ended the session.
    peer.send("SEND\ndestination:/topic/end\nreceipt:end\n\n\0");
    peer.half_close();
    let input = case.input.escape_ascii();
    let replies: Vec<_> = peer.remaining_frames().iter().map(|frame| shortened(frame)).collect();
    assert_eq!(replies, escaped(case.replies), "{} {input}", case.version);
    for (peer, expected) in subscribers.iter_mut().zip(case.relayed) {
        // A message that was queued before the first RECEIPT arrives before the second.
        let mut arrived = peer.sync();
        arrived.extend(peer.sync());
        let arrived: Vec<_> = arrived.iter().map(|frame| from_destination(frame)).collect();
        assert_eq!(arrived, escaped(expected), "{} {input}", case.version);
    }
}

fn escaped(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| text.as_bytes().escape_ascii().to_string()).collect()
}

/// Reduces an ERROR to its `message` header, and leaves other frames unchanged.
fn shortened(frame: &str) -> String {
    match frame.strip_prefix("ERROR\\n") {
        Some(error) => format!("ERROR {}", message(&error.replace("\\n", "\n"))),
        None => frame.into(),
    }
}

/// Returns the part of a MESSAGE that the sender can influence.
fn from_destination(frame: &str) -> String {
    assert!(frame.starts_with("MESSAGE\\nsubscription:a\\n"), "{frame}");
    frame.split_once("destination:").expect("no destination").1.into()
}
