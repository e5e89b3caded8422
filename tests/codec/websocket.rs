//! STOMP over WebSocket: message boundaries, and text or binary.

use stomp_proto::client::SendRequest;
use stomp_test::client_end::{ClientEnd, config};
use stomp_test::end::End;

use crate::prelude::*;

#[test]
fn text_and_binary_messages_can_mix_inside_a_frame() {
    for version in ANY_VERSION {
        let text = "SEND\ndestination:/q\ncontent-length:4\n\nh\u{e9}".as_bytes();
        let setup = Setup::of(version);
        let outcome = setup.decode([text, &b"\xff"[..], b"\0", b"\n"]);
        let headers = [("destination", "/q"), ("content-length", "4")];
        let send = frame(Command::Send, &headers, b"h\xc3\xa9\xff");
        assert_eq!(outcome, complete([send, Eol]));
    }
}

#[test]
fn only_utf_8_frames_are_sent_as_text() {
    let mut client = ClientEnd::connected(V1_2).client;
    for (k, body, is_text) in [
        ("v", &b"hi"[..], true),
        ("\u{e9}", "\u{20ac}\0".as_bytes(), true),
        ("\u{e9}", b"caf\xe9", false),
        ("v", b"\xff\xfe", false),
        ("v", b"\xe2\x82", false),
    ] {
        client.send(&SendRequest::new("/q").header("k", k).body(body.to_vec())).unwrap();
        assert_eq!(client.outbox().next_frame().map(|frame| frame.is_text), Some(is_text));
        assert!(client.outbox().next_frame().is_none(), "one message");
    }
}

#[test]
fn message_without_nul_is_an_incomplete_frame() {
    for version in ANY_VERSION {
        let cut = b"CONNECTED\nversion:1.2\n\n";
        assert_eq!(decode_both(version, cut), incomplete([], cut, cut.len() as u64));
        let counted = b"MESSAGE\ncontent-length:2\n\nhi";
        assert_eq!(decode_both(version, counted), incomplete([], counted, counted.len() as u64));
    }
}

#[test]
fn line_ending_is_a_heart_beat_but_an_empty_message_is_not() {
    let mut app = ClientEnd::with_heart_beats(config().heart_beat(beats(1000, 1000)), "1000,1000");
    for (turn, message) in (1..).zip([["\n"; 10], ["\r\n"; 10]].concat().into_iter().chain([""; 2]))
    {
        app.feed(message);
        assert_eq!(app.events_at(750 * turn), NOTHING);
        let beat = app.client.outbox().next_frame().unwrap();
        assert_eq!(
            (&beat.bytes[..], beat.is_text),
            (&b"\n"[..], true),
            "a text message, not a ping"
        );
        assert_eq!(app.written(), NOTHING);
    }
    app.assert_due(750 * 20 + 3500, "CLOSED PeerSilent");
}
