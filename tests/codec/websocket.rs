//! STOMP over WebSocket: message boundaries, text or binary, and subprotocols.

use stomp_proto::VersionSet;
use stomp_proto::client::SendRequest;
use stomp_proto::websocket::{Answer, offer, select, verify};
use stomp_test::client_end::{ClientEnd, config};
use stomp_test::end::End;

use crate::prelude::*;

#[test]
fn frame_boundaries_are_independent_of_websocket_messages() {
    let bytes = b"MESSAGE\nmessage-id:21\ncontent-length:1\n\n0\0\n\
        MESSAGE\nmessage-id:22\ncontent-length:1\n\n1\0";
    for version in ANY_VERSION {
        let message = |id, body: &[u8]| {
            frame(Command::Message, &[("message-id", id), ("content-length", "1")], body)
        };
        let expected = complete([message("21", b"0"), Eol, message("22", b"1")]);
        assert_eq!(decode_both(version, bytes), expected, "messages cut anywhere");
    }
}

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
fn highest_common_subprotocol_is_selected() {
    let all = VersionSet::ALL;
    assert_eq!(offer(all), "v12.stomp, v11.stomp, v10.stomp");
    for (lines, chosen) in [
        (&["v10.stomp, v11.stomp, v12.stomp"][..], Some(V1_2)),
        (&["v10.stomp", "v11.stomp"], Some(V1_1)),
        (&["v11.stomp,v10.stomp"], Some(V1_1)),
        (&["mqtt", " \tv10.stomp , soap"], Some(V1_0)),
        (&["V12.STOMP, v12.stompx, v1.2.stomp, stomp"], None),
        (&["mqtt, amqp"], None),
        (&[""], None),
        (&[], None),
    ] {
        assert_eq!(select(lines.iter().copied(), all), chosen, "{lines:?}");
    }
    let old = VersionSet::of(&[V1_0, V1_1]);
    assert_eq!(select([offer(all).as_str()], old), Some(V1_1));
    assert_eq!(select(["v12.stomp"], old), None, "never one that the server does not speak");
    for version in Version::ALL {
        let answer = Some(version.subprotocol());
        assert_eq!(verify(all, answer), Answer::Negotiated(version));
        let others: VersionSet = all.iter().filter(|other| *other != version).collect();
        assert_eq!(verify(others, answer), Answer::NotOffered(version));
        assert_eq!(verify(VersionSet::EMPTY, answer), Answer::Unsolicited(Some(version)));
    }
    assert_eq!(verify(all, None), Answer::None);
    assert_eq!(verify(all, Some("v12.stomp, v11.stomp")), Answer::Unknown, "one, not a list");
    assert_eq!(verify(all, Some("V12.STOMP")), Answer::Unknown);
    assert_eq!(verify(VersionSet::EMPTY, Some("mqtt")), Answer::Unsolicited(None));
}

#[test]
fn sockjs_framing_is_rejected() {
    for version in ANY_VERSION {
        for message in
            ["o", "h", "a[\"CONNECTED\\nversion:1.2\\n\\n\\u0000\"]", "c[3000,\"Go away!\"]"]
        {
            assert_eq!(decode_both(version, message.as_bytes()), failed([], UnknownCommand, 0));
            let after = [b"\n", message.as_bytes()].concat();
            assert_eq!(decode_both(version, &after), failed([Eol], UnknownCommand, 1));
        }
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
