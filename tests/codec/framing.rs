//! Frame boundaries, heart-beats and bodies, including mistakes seen in other STOMP software.

use std::assert_matches;

use crate::prelude::*;

/// Removing bytes that were already scanned must not produce a frame from stale positions.
#[test]
fn shortened_buffer_is_scanned_again() {
    for before in ["SEND\ndestination:/q", "SEND\ncontent-length:9\n\nab", "SEND\n\nabcdef"] {
        let mut scanner = Scanner::new(DecoderConfig::default());
        assert_matches!(scanner.advance(before.as_bytes()), Ok(Step::NeedMore));
        assert_eq!(scanner.command(), Some(Command::Send));
        assert_matches!(scanner.advance(b"ABORT\n"), Ok(Step::NeedMore));
        assert_eq!(scanner.command(), Some(Command::Abort), "after {before:?}");
        let Ok(Step::Frame { frame, consumed }) = scanner.advance(b"ABORT\na:b\n\n\0") else {
            panic!("no frame after {before:?}")
        };
        assert_eq!((frame.header("a").as_deref(), consumed), (Some("b"), 12));
    }
}

#[test]
fn trailing_line_endings_are_decoded_but_not_encoded() {
    for version in ANY_VERSION {
        let counted = [("content-length", "4")];
        for (head, headers) in [("\n\n", &[][..]), ("\ncontent-length:4\n\n", &counted[..])] {
            let bytes = format!("MESSAGE{head}body\0\n\n\r\n");
            let message = frame(Command::Message, headers, b"body");
            assert_eq!(decode_both(version, &bytes), complete([message, Eol, Eol, Eol]));
        }
    }
    for version in Version::ALL {
        let send = Frame::builder(Command::Send).body("body").build();
        assert_eq!(written_as(&send, version, ContentLength::Omit).unwrap(), "SEND\n\nbody\0");
    }
}

#[test]
fn stray_nuls_between_frames_are_skipped_but_not_before_a_version_is_agreed() {
    let bytes = b"\0\0CONNECT\nhost:/\n\n\0";
    assert_eq!(decode_both(None, bytes), failed([], UnknownCommand, 0));
    let connect = || frame(Command::Connect, &[("host", "/")], b"");
    let between = b"CONNECT\nhost:/\n\n\0\n\0";
    assert_eq!(decode_both(None, between), failed([connect(), Eol], UnknownCommand, 18));
    for version in Version::ALL {
        assert_eq!(decode_both(version, bytes), complete([connect()]));
        let after = [bytes, &b"\0\0\0\n\0\r\n\0"[..], bytes].concat();
        assert_eq!(decode_both(version, &after), complete([connect(), Eol, Eol, connect()]));
        assert_eq!(decode_both(version, [0; 40]), complete([]));
    }
}

#[test]
fn heart_beat_decodes_as_eol() {
    for version in ANY_VERSION {
        for eol in ["\n", "\r\n"] {
            assert_eq!(decode_both(version, eol), complete([Eol]));
            assert_eq!(decode_both(version, eol.repeat(64)), complete(vec![Eol; 64]));
            let too_many = failed(vec![Eol; 64], TooManyEols { limit: 64 }, 64 * eol.len() as u64);
            let expected = if version.is_some() { complete(vec![Eol; 65]) } else { too_many };
            assert_eq!(decode_both(version, eol.repeat(65)), expected);
        }
    }
}

#[test]
fn crlf_is_accepted_from_the_first_frame() {
    for command in [Command::Connect, Command::Stomp, Command::Connected] {
        for eols in
            [["\r\n"; 4], ["\n"; 4], ["\r\n", "\n", "\r\n", "\n"], ["\n", "\r\n", "\n", "\r\n"]]
        {
            let [a, b, c, d] = eols;
            let bytes = format!("{command}{a}accept-version:1.2{b}host:/{c}{d}\0{a}");
            let handshake = frame(command, &[("accept-version", "1.2"), ("host", "/")], b"");
            for version in ANY_VERSION {
                assert_eq!(decode_both(version, &bytes), complete([handshake.clone(), Eol]));
            }
        }
    }
}

#[test]
fn a_carriage_return_inside_a_command_line_is_never_dropped() {
    for version in ANY_VERSION {
        for (bytes, at) in
            [("SE\rND\n\n\0", 2), ("CONNECT\r\r\n\n\0", 8), ("\rSEND\n\n\0", 1), ("\r\r\n", 1)]
        {
            assert_eq!(decode_both(version, bytes), failed([], UnknownCommand, at));
        }
        assert_eq!(decode_both(version, b"SEND\r"), incomplete([], b"SEND\r", 5), "LF may follow");
        let alone = decode_both(version, b"\n\r");
        assert_eq!((alone.items, alone.rest), (vec![Eol], Ok(b"\r".to_vec())), "LF may follow");
    }
}

#[test]
fn carriage_return_inside_a_header_is_malformed_only_on_1_2() {
    for (line, value) in [("k:a\rb", "a\rb"), ("k:\ra", "\ra"), ("k:a\r\r", "a\r")] {
        let bytes = format!("SEND\ndestination:/q\n{line}\n\nx\0");
        for version in [None, Some(V1_0), Some(V1_1)] {
            let send = frame(Command::Send, &[("destination", "/q"), ("k", value)], b"x");
            assert_eq!(decode_both(version, &bytes), complete([send]));
        }
        let line = format!("k:{value}");
        assert_malformed(
            &[Some(V1_2)],
            line.as_bytes(),
            StrayCarriageReturn,
            line.find('\r').unwrap(),
        );
    }
}

#[test]
fn unexpected_body_is_handled_according_to_the_version() {
    for command in Command::ALL.into_iter().filter(|command| !command.may_have_body()) {
        let head = format!("{command}\nid:0\ndestination:/q\n\n");
        let bytes = format!("{head}junk\0RECEIPT\n\n\0");
        let parsed = |body| frame(command, &[("id", "0"), ("destination", "/q")], body);
        let receipt = || frame(Command::Receipt, &[], b"");
        for version in [V1_1, V1_2] {
            let expected = failed([], UnexpectedBody, head.len() as u64);
            assert_eq!(decode_both(version, &bytes), expected);
        }
        assert_eq!(decode_both(V1_0, &bytes), complete([parsed(b""), receipt()]));
        assert_eq!(decode_both(None, &bytes), complete([parsed(b"junk"), receipt()]));
    }
}

#[test]
fn commands_are_matched_byte_for_byte() {
    for version in ANY_VERSION {
        for (line, at) in [
            ("message", 0),
            ("mESSAGE", 0),
            ("Message", 1),
            ("MESSAGe", 6),
            ("SENDX", 4),
            ("SEND ", 4),
            (" SEND", 0),
            ("SEN", 3),
            ("SENT", 3),
            ("SUB", 3),
            ("CONNECTEDX", 9),
            ("PING", 0),
            ("MESSAGES", 7),
            ("SEND\u{e9}", 4),
        ] {
            let bytes = format!("RECEIPT\n\n\0{line}\nid:1\n\nx\0");
            let before = [frame(Command::Receipt, &[], b"")];
            let expected = failed(before, UnknownCommand, 10 + at);
            assert_eq!(decode_both(version, &bytes), expected, "{line}");
        }
        let capitalised = frame(Command::Send, &[("Destination", "/q")], b"");
        let outcome = decode_both(version, b"SEND\nDestination:/q\n\n\0");
        assert_eq!(outcome, complete([capitalised]), "header names keep their case");
    }
}

#[test]
fn other_protocols_fail_at_the_first_invalid_byte() {
    let greetings: [(&[u8], u64); 14] = [
        (b"\0\0\x01\xf0\x01ActiveMQ\0\0", 0),
        (b"GET / HTTP/1.1\r\nHost: x\r\nAccept: */*\r\n\r\n", 0),
        (b"POST /login HTTP/1.1\r\n", 0),
        (b"DELETE / HTTP/1.1\r\n", 1),
        (b"CONNECT proxy:443 HTTP/1.1\r\n", 7),
        (b"PRI * HTTP/2.0\r\n", 0),
        (b"0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c\n4b5a", 0),
        (b"\x16\x03\x01\x02\0", 0),
        (b"\xef\xbb\xbfCONNECT\n\n\0", 0),
        (b"SSH-2.0-OpenSSH_9.6\r\n", 1),
        (b"AMQP\0\x01\0\0", 1),
        (b"\x10\x0e\0\x04MQTT", 0),
        (b"*1\r\n$4\r\nPING\r\n", 0),
        (b"<?xml version='1.0'?>", 0),
    ];
    for (greeting, at) in greetings {
        assert_eq!(decode_both(None, greeting), failed([], UnknownCommand, at));
        let shortest = &greeting[..=at.try_into().unwrap()];
        assert_eq!(decode_both(None, shortest), failed([], UnknownCommand, at), "fails at once");
    }
    for version in Version::ALL {
        let openwire = decode_both(version, b"\0\0\x01\xf0\x01ActiveMQ\0\0");
        assert_eq!(openwire, failed([], UnknownCommand, 2), "skipped NULs do not hide it");
    }
}

#[test]
fn utf_8_character_may_span_reads() {
    for version in ANY_VERSION {
        let bytes = "MESSAGE\nk\u{20ac}:\u{20ac}\u{1f600}\n\n\u{20ac}\0";
        let message =
            frame(Command::Message, &[("k\u{20ac}", "\u{20ac}\u{1f600}")], "\u{20ac}".as_bytes());
        assert_eq!(decode_both(version, bytes), complete([message]), "split at any byte");
    }
}

#[test]
fn body_may_contain_arbitrary_bytes() {
    for version in ANY_VERSION {
        let gzip = b"\x1f\x8b\x08\0";
        let bytes = [&b"MESSAGE\ncontent-length:4\n\n"[..], gzip, b"\0"].concat();
        let message = frame(Command::Message, &[("content-length", "4")], gzip);
        assert_eq!(decode_both(version, &bytes), complete([message]));
        let all: Vec<u8> = (1..=u8::MAX).collect();
        let bytes = [b"ERROR\ncontent-type:text/plain\n\n", &all[..], b"\0"].concat();
        let error = frame(Command::Error, &[("content-type", "text/plain")], &all);
        assert_eq!(decode_both(version, &bytes), complete([error]));
    }
}
