//! Puts credentials in every part of a frame. They must not appear in a reply or in the log.
//!
//! `Peer` searches every reply for them, and `Attack` searches the log.
//!
//! Two positions are left out, because an ERROR may quote them to the sender:
//!
//! * an unknown command of up to 16 upper-case letters, which RabbitMQ also quotes, and which cannot be
//!   told apart from a passcode;
//! * the unknown `destination`, `id` or `transaction` that causes the ERROR.

use crate::attack::{Attack, Target};
use crate::peer::{CREDENTIALS, Peer, UPPER_CASE_CREDENTIALS, connect};

pub(crate) const ATTACKS: &[Attack] = &[Attack {
    name: "credentials",
    action: "sends credentials in valid and invalid CONNECT frames, and in other frames",
    expected: "each invalid frame gets an ERROR without credentials",
    logged: "protocol error: header line",
    run: credentials,
    ..Attack::DEFAULT
}];

/// The placeholder that is replaced by each credential.
const SECRET: &str = "SECRET";

/// The first input of a connection, and its outcome.
const BEFORE_LOGIN: &[(&str, &str)] = &[
    ("CONNECT\naccept-version:9\npasscode:SECRET\nlogin:SECRET\n\n\0", "ERROR unsupported version"),
    ("CONNECT\naccept-version:SECRET\n\n\0", "ERROR unsupported version"),
    ("CONNECT\naccept-version:1.2\nheart-beat:SECRET\n\n\0", "ERROR invalid heart-beat"),
    ("CONNECT\naccept-version:1.2\npasscode:SECRET\n\nSECRET\0", "ERROR body on CONNECT"),
    ("CONNECT\npasscode:a\nSECRET\n\n\0", "ERROR malformed frame"),
    ("CONNECT\npasscode SECRET\n\n\0", "ERROR malformed frame"),
    ("CONNECT\n:SECRET\n\n\0", "ERROR malformed frame"),
    ("CONNECT\npasscode:SECRET\u{0}SECRET\n\n\0", "ERROR malformed frame"),
    ("CONNECT\npasscode:SECRET\ncontent-length:SECRET\n\n\0", "ERROR malformed frame"),
    ("CONNECT\npasscode:SECRET", "ERROR malformed frame"),
    ("CONNECT SECRET\n\n\0", "ERROR unknown command"),
    ("SECRET\npasscode:SECRET\n\n\0", "ERROR unknown command"),
    ("passcode:SECRET\n\n\0", "ERROR unknown command"),
    ("SEND\npasscode:SECRET\ndestination:SECRET\n\nSECRET\0", "ERROR not connected"),
    ("GET / HTTP/1.1\nAuthorization:SECRET\n\n", "end of stream"),
    ("CONNECT\nlogin:SECRET\npasscode:SECRET\n\n\0DISCONNECT\n\n\0", "end of stream"),
    ("STOMP\naccept-version:1.1\nlogin:SECRET\npasscode:SECRET\n\n\0", "end of stream"),
];

/// Input after a login, and its outcome.
const AFTER_LOGIN: &[(&str, &str)] = &[
    ("CONNECT\nlogin:SECRET\npasscode:SECRET\n\n\0", "ERROR already connected"),
    ("STOMP\npasscode:SECRET\n\nSECRET\0", "ERROR malformed frame"),
    ("passcode:SECRET\n\n\0", "ERROR unknown command"),
    ("MESSAGE\npasscode:SECRET\n\nSECRET\0", "ERROR unexpected MESSAGE"),
    ("SEND\npasscode:SECRET\n\n\0", "ERROR missing destination"),
    ("SEND\npasscode:SECRET\ndestination:/nowhere\n\n\0", "ERROR Unknown destination"),
    ("SEND\npasscode:SEC\\RET\n\n\0", "ERROR malformed frame"),
    (
        "SEND\ndestination:/queue/a\npasscode:SECRET\ncontent-length:1\n\nSECRET\0",
        "ERROR malformed frame",
    ),
    (
        "SEND\ndestination:/queue/a\npasscode:SECRET\ntransaction:t\n\n\0",
        "ERROR no such transaction",
    ),
    ("SUBSCRIBE\nid:0\npasscode:SECRET\n\n\0", "ERROR missing destination"),
    ("SUBSCRIBE\nid:0\ndestination:/queue/a\nack:SECRET\n\n\0", "ERROR invalid ack"),
    (
        "SUBSCRIBE\nid:0\ndestination:/queue/a\nprefetch-count:SECRET\n\n\0",
        "ERROR invalid prefetch-count",
    ),
    ("ACK\nid:0\nsubscription:0\nmessage-id:0\npasscode:SECRET\n\n\0", "ERROR unknown ack id"),
    ("BEGIN\npasscode:SECRET\n\n\0", "ERROR missing transaction"),
    ("ABORT\ntransaction:t\npasscode:SECRET\n\nSECRET\0", "ERROR malformed frame"),
    ("UNSUBSCRIBE\nid:0\npasscode:SECRET\n\n\0", "ERROR no such subscription"),
    ("DISCONNECT\npasscode:SECRET\n\n\0", "end of stream"),
];

/// Input with a credential as its command. Only lower-case credentials are tried here.
const AS_COMMAND: &[(&str, &str)] = &[
    ("SECRET\npasscode:SECRET\n\n\0", "ERROR unknown command"),
    ("SENDSECRET\n\n\0", "ERROR unknown command"),
];

fn credentials(target: &Target) -> String {
    let check_after_login = |bytes: &str, credential: &str, expected: &str| {
        for version in ["1.1", "1.2"] {
            check(Peer::login_with_version(target.tcp, version), bytes, credential, expected);
        }
    };
    for credential in CREDENTIALS.into_iter().chain(UPPER_CASE_CREDENTIALS) {
        for (bytes, expected) in BEFORE_LOGIN {
            check(Peer::open(target.tcp), bytes, credential, expected);
        }
        for (bytes, expected) in AFTER_LOGIN {
            check_after_login(bytes, credential, expected);
        }
    }
    for credential in CREDENTIALS {
        for (bytes, expected) in AS_COMMAND {
            check_after_login(bytes, credential, expected);
        }
        // A NUL ends this CONNECT in the middle of a header line, and the stream stays open.
        let mut peer = Peer::open(target.tcp);
        peer.send(connect("1.2").replace("\n\n\0", "\npasscode:\0"));
        assert_eq!(peer.read_to_end(), "ERROR malformed frame");
    }
    "each invalid frame gets an ERROR without credentials".into()
}

fn check(mut peer: Peer, bytes: &str, credential: &str, expected: &str) {
    peer.send(bytes.replace(SECRET, credential));
    peer.half_close();
    assert_eq!(peer.read_to_end(), expected, "{bytes:?}");
}
