//! `Dialect::blank_body`: line endings before the NUL of a frame that has no body.

use crate::prelude::*;

const BLANK: [&str; 4] = ["\n", "\r\n", "\n\n\r\n", "\r"];
const NOT_BLANK: [&str; 4] = ["x", " ", "\nx\n", "\n\n\t"];
const READ_LENS: [usize; 4] = [1, 2, 5, 1000];

fn refusing() -> ServerConfig {
    with_dialect(Dialect { blank_body: Tolerance::Refuse, ..LENIENT })
}

/// Feeds `bytes` in reads of `read_len`, confirms each request, and returns the events.
fn events(broker: &mut ServerEnd, bytes: &str, read_len: usize) -> Vec<String> {
    let mut events = Vec::new();
    for read in bytes.as_bytes().chunks(read_len) {
        broker.feed(read);
        while let Some(event) = broker.next_event() {
            events.push(event);
            if !broker.responders.is_empty() {
                broker.confirm();
            }
        }
    }
    events
}

/// Plays a session in which each frame without a body ends with `body`. Returns the events and the
/// output.
fn play(config: ServerConfig, version: Version, body: &str, read_len: usize) -> [Vec<String>; 2] {
    let mut broker = ServerEnd::connected_with(config, version);
    broker.subscribe("0", "client-individual");
    let [first, second] = [1, 2].map(|value| broker.deliver(0, value));
    let frames = [
        "SUBSCRIBE\nid:1\ndestination:/q\ncontent-length:9\n\n\0",
        "UNSUBSCRIBE\nid:1\n\n\0",
        &first.ack(),
        &second.settle("NACK", ""),
        "BEGIN\ntransaction:t\n\n\0ABORT\ntransaction:t\n\n\0",
        "BEGIN\ntransaction:t\n\n\0COMMIT\ntransaction:t\n\n\0",
        "DISCONNECT\nreceipt:r\n\n\0",
    ];
    let bytes = frames.concat().replace('\0', &format!("{body}\0"));
    [events(&mut broker, &bytes, read_len), broker.written()]
}

/// requirement B-007
#[test]
fn blank_body_is_ignored_on_every_command_without_a_body() {
    for version in Version::ALL {
        let expected = play(refusing(), version, "", 1000);
        assert_eq!(expected[1], [receipt("r")]);
        for body in BLANK {
            for read_len in READ_LENS {
                assert_eq!(
                    play(ServerConfig::new(), version, body, read_len),
                    expected,
                    "{body:?}"
                );
            }
        }
    }
}

#[test]
fn any_other_body_is_refused_as_by_a_strict_dialect() {
    for version in [V1_1, V1_2] {
        let expected = play(refusing(), version, "x", 1000);
        assert!(expected[1].concat().contains("must not have one"), "{expected:?}");
        for read_len in READ_LENS {
            for body in NOT_BLANK {
                assert_eq!(
                    play(ServerConfig::new(), version, body, read_len),
                    expected,
                    "{body:?}"
                );
            }
            for body in BLANK {
                assert_eq!(play(refusing(), version, body, read_len), expected);
            }
        }
    }
}

/// requirement C-032
#[test]
fn blank_body_of_connect_is_ignored() {
    for command in ["CONNECT", "STOMP"] {
        for version in [V1_1, V1_2] {
            let connect = |config, body: &str| {
                let mut broker = ServerEnd::new(config);
                let bytes = format!("{command}\naccept-version:{version}\nhost:h\n\n{body}\0");
                events(&mut broker, &bytes, 1);
                broker.client.map(|frame| frame.as_frame().body().len())
            };
            for body in BLANK {
                assert_eq!(connect(ServerConfig::new(), body), Some(0), "{body:?}");
                assert_eq!(connect(refusing(), body), None, "{body:?}");
            }
            for body in NOT_BLANK {
                assert_eq!(connect(ServerConfig::new(), body), None, "{body:?}");
            }
        }
    }
}

#[test]
fn blank_body_is_dropped_but_a_send_keeps_it() {
    let mut broker = ServerEnd::connected_with(ServerConfig::new(), V1_2);
    broker.feed("SUBSCRIBE\nid:0\ndestination:/q\n\n\n\0SEND\ndestination:/q\n\n\n\0");
    let Some(Event::Subscribe { frame, .. }) = broker.event() else { panic!("no SUBSCRIBE") };
    assert_eq!(frame.as_frame().body(), "");
    let Some(Event::Send { frame, .. }) = broker.event() else { panic!("no SEND") };
    assert_eq!(frame.body(), "\n");
}

#[test]
fn blank_body_is_bounded() {
    let config = limited(|limits| limits.max_body_len = 8);
    for read_len in READ_LENS {
        assert_eq!(play(config.clone(), V1_2, &"\n".repeat(8), read_len)[1], [receipt("r")]);
        for body in ["\n".repeat(9), "\n".repeat(9) + "x"] {
            let [_, written] = play(config.clone(), V1_2, &body, read_len);
            assert!(written.concat().contains("body exceeds 8 bytes"), "{written:?}");
        }
    }
}
