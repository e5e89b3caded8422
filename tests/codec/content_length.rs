//! Decoding `content-length`, including mistakes seen in other STOMP software.

use crate::prelude::*;

/// The commands that may have a body.
const BODY_COMMANDS: [Command; 3] = [Command::Send, Command::Message, Command::Error];

#[test]
fn body_with_content_length_may_contain_nul() {
    for version in ANY_VERSION {
        for command in BODY_COMMANDS {
            for body in [&b"a\0b\0c"[..], b"\0\0\0\0\0", b"abcd\0", b"\n\n\0\n\n"] {
                let head = format!("{command}\nid:1\ncontent-length:5\n\n");
                let bytes = [head.as_bytes(), body, b"\0"].concat();
                let expected = frame(command, &[("id", "1"), ("content-length", "5")], body);
                assert_eq!(decode_both(version, &bytes), complete([expected]));
            }
        }
    }
}

#[test]
fn terminating_nul_is_consumed_with_its_frame() {
    let message = |id, len, body: &[u8]| {
        frame(Command::Message, &[("message-id", id), ("content-length", len)], body)
    };
    let bytes = b"MESSAGE\nmessage-id:1\ncontent-length:1\n\nA\0\
        MESSAGE\nmessage-id:2\ncontent-length:0\n\n\0\
        MESSAGE\nmessage-id:3\ncontent-length:1\n\nB\0";
    for version in ANY_VERSION {
        let expected = [message("1", "1", b"A"), message("2", "0", b""), message("3", "1", b"B")];
        assert_eq!(decode_both(version, bytes), complete(expected));
    }
}

#[test]
fn missing_nul_after_the_body_is_fatal() {
    for version in ANY_VERSION {
        for command in BODY_COMMANDS {
            let head = format!("RECEIPT\n\n\0{command}\ncontent-length:3\n\n");
            let nul = head.len() as u64 + 3;
            let before = [frame(Command::Receipt, &[], b"")];
            for byte in (1..=u8::MAX).step_by(quick_or_full(9, 1)) {
                let bytes = [head.as_bytes(), b"hel", &[byte]].concat();
                assert_eq!(decode_both(version, &bytes), failed(before.clone(), MissingNul, nul));
            }
            let bytes = [head.as_bytes(), b"hello\0RECEIPT\n\n\0"].concat();
            assert_eq!(decode_both(version, &bytes), failed(before, MissingNul, nul));
        }
    }
}

#[test]
fn short_body_waits_and_is_truncated_at_eof() {
    for version in ANY_VERSION {
        let bytes = b"SEND\ndestination:/queue/a\ncontent-length:10\n\nabc\0";
        assert_eq!(decode_both(version, bytes), incomplete([], bytes, bytes.len() as u64));
        let headers = [("destination", "/queue/a"), ("content-length", "10")];
        let with_next_frame = [bytes, &b"SEND\n\n\0"[..]].concat();
        let expected = frame(Command::Send, &headers, b"abc\0SEND\n\n");
        assert_eq!(decode_both(version, &with_next_frame), complete([expected]), "a legal body");
    }
    for version in Version::ALL {
        let mut setup = Setup::of(version);
        setup.config.limits.max_body_len = 9;
        let outcome = setup.outcome(b"SEND\ndestination:/queue/a\ncontent-length:10\n\n");
        assert_eq!(
            outcome,
            failed([], BodyTooLong { limit: 9 }, 41),
            "fails before the body arrives"
        );
    }
}

#[test]
fn a_negative_length_is_malformed_on_every_command() {
    for version in ANY_VERSION {
        for command in Command::ALL {
            for value in ["+1", "-1", "-0", "-99999999999999999999"] {
                let line = format!("{command}\ncontent-length:");
                let bytes = format!("{line}{value}\n\nhello\0");
                let expected = failed([], InvalidContentLength, line.len() as u64);
                assert_eq!(decode_both(version, &bytes), expected);
            }
        }
    }
}

#[test]
fn length_must_be_decimal_and_within_the_limit() {
    const LINE: &str = "SEND\ndestination:/q\ncontent-length:";
    let at = LINE.len() as u64;
    for version in ANY_VERSION {
        for value in
            ["", "abc", "+5", "5abc", "0x5", "5.0", "5,5", "1e3", "5 5", "\u{665}", "\x0b5"]
        {
            let bytes = format!("{LINE}{value}\n\nhello\0");
            let outcome = decode_both(version, &bytes);
            assert_eq!(outcome, failed([], InvalidContentLength, at), "{value:?}");
        }
        let limit = if version.is_some() { 16 << 20 } else { 16 << 10 };
        for value in ["18446744073709551615", "18446744073709551616", &"9".repeat(40), "16777217"] {
            let bytes = format!("{LINE}{value}\n\n");
            let outcome = decode_both(version, &bytes);
            assert_eq!(outcome, failed([], BodyTooLong { limit }, at), "at once: {value}");
        }
        let bytes = format!("{LINE}005\n\nhello\0");
        let headers = [("destination", "/q"), ("content-length", "005")];
        let expected = complete([frame(Command::Send, &headers, b"hello")]);
        assert_eq!(decode_both(version, &bytes), expected, "leading zeros are allowed");
    }
    for (version, value) in [(None, " 5 \t"), (Some(V1_0), "5 \t")] {
        let headers = [("destination", "/q"), ("content-length", value)];
        let expected = complete([frame(Command::Send, &headers, b"hello")]);
        assert_eq!(decode_both(version, format!("{LINE} 5 \t\n\nhello\0").as_bytes()), expected);
    }
    for version in [V1_1, V1_2] {
        for value in [" 5", "5 ", " 5 ", "\t5"] {
            let bytes = format!("{LINE}{value}\n\nhello\0");
            let expected = failed([], InvalidContentLength, at);
            assert_eq!(decode_both(version, &bytes), expected, "{value:?}");
        }
    }
}

#[test]
fn length_is_ignored_on_a_bodyless_command() {
    for version in ANY_VERSION {
        for command in Command::ALL.into_iter().filter(|command| !command.may_have_body()) {
            for len in ["5", "0", "18446744073709551616"] {
                let head = format!("{command}\nmessage-id:7\ncontent-length:{len}\n\n");
                let bytes = format!("{head}\0SEND\ndestination:/q\n\nx\0");
                let copied = frame(command, &[("message-id", "7"), ("content-length", len)], b"");
                let send = frame(Command::Send, &[("destination", "/q")], b"x");
                assert_eq!(decode_both(version, &bytes), complete([copied, send]));
            }
            if version >= Some(V1_1) {
                let head = format!("{command}\ncontent-length:1\n\n");
                let outcome = decode_both(version, format!("{head}x\0").as_bytes());
                assert_eq!(outcome, failed([], UnexpectedBody, head.len() as u64));
            }
        }
    }
}

#[test]
fn limits_are_per_frame_and_not_per_connection() {
    let mut setup = Setup::default();
    let limits = &mut setup.config.limits;
    limits.max_body_len = 8;
    limits.max_headers = 2;
    limits.max_head_len = 40;
    limits.max_connect_head_len = 40;
    limits.max_idle_eols = 1;
    let frames = [
        (&b"SEND\na:1\nb:2\n\nabcdefgh\0\n"[..], [("a", "1"), ("b", "2")]),
        (b"SEND\na:1\ncontent-length:8\n\nabcdefgh\0\n", [("a", "1"), ("content-length", "8")]),
    ];
    for (bytes, headers) in frames {
        for version in ANY_VERSION {
            setup.version = version;
            let frame = frame(Command::Send, &headers, b"abcdefgh");
            let outcome = setup.outcome(&bytes.repeat(10));
            assert_eq!(outcome, complete(vec![[frame, Eol]; 10].concat()));
        }
    }
}

#[test]
fn conflicting_lengths_follow_the_malformed_header_policy() {
    let first = "SEND\ncontent-length:3\ncontent-length:";
    let bytes = format!("{first}5\n\nabc\0");
    for version in ANY_VERSION {
        let expected = failed([], ConflictingContentLength, first.len() as u64);
        assert_eq!(decode_strict(version, &bytes), expected);
        let headers = [("content-length", "3"), ("content-length", "5")];
        let expected = complete([frame(Command::Send, &headers, b"abc")]);
        assert_eq!(decode_lenient(version, &bytes), expected);
        let same = format!("{first}03\n\nabc\0");
        let headers = [("content-length", "3"), ("content-length", "03")];
        let expected = complete([frame(Command::Send, &headers, b"abc")]);
        assert_eq!(decode_both(version, same.as_bytes()), expected, "the same number");
    }
}
