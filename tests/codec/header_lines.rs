//! Splitting header lines, and handling malformed and repeated ones.

use crate::prelude::*;

#[test]
fn crlf_ends_a_header_line_in_every_version() {
    for version in ANY_VERSION {
        let send = frame(Command::Send, &[("destination", "/queue/a"), ("x", "y")], b"body");
        for bytes in [
            "SEND\ndestination:/queue/a\r\nx:y\r\n\r\nbody\0",
            "SEND\r\ndestination:/queue/a\nx:y\r\n\nbody\0",
            "SEND\ndestination:/queue/a\nx:y\n\r\nbody\0",
        ] {
            assert_eq!(decode_both(version, bytes), complete([send.clone()]));
        }
        let body = frame(Command::Send, &[], b"a\r\n");
        let outcome = decode_both(version, b"SEND\n\na\r\n\0");
        assert_eq!(outcome, complete([body]), "a body keeps its CRLF");
    }
}

#[test]
fn line_without_a_colon_is_malformed() {
    for line in ["broken", "\r", " ", "content-length"] {
        assert_malformed(&ANY_VERSION, line.as_bytes(), MissingColon, line.len());
    }
    for version in ANY_VERSION {
        for command in Command::ALL {
            let bytes = format!("{command}\nbroken\n\n\0");
            assert_eq!(
                decode_strict(version, &bytes),
                failed([], MissingColon, bytes.len() as u64 - 3)
            );
            let kept = frame_with_malformed(command, &[], &[b"broken"], b"");
            assert_eq!(decode_lenient(version, bytes), complete([kept]));
        }
    }
}

#[test]
fn a_header_without_a_name_is_malformed() {
    for line in [":header-value", ":", "::", ": ", ":content-length:5"] {
        assert_malformed(&ANY_VERSION, line.as_bytes(), EmptyName, 0);
    }
}

#[test]
fn header_value_may_be_empty() {
    for version in ANY_VERSION {
        for eol in ["\n", "\r\n"] {
            let bytes = format!("MESSAGE{eol}type:{eol}correlation-id:{eol}{eol}x\0");
            let headers = [("type", ""), ("correlation-id", "")];
            let message = frame(Command::Message, &headers, b"x");
            assert_eq!(decode_both(version, &bytes), complete([message]));
        }
    }
}

#[test]
fn whitespace_is_kept_except_before_a_1_0_value() {
    let bytes = b"ERROR\nmessage:malformed frame received\nmy key: \tpadded \t\n\n\0";
    let error = |padded| {
        let headers = [("message", "malformed frame received"), ("my key", padded)];
        complete([frame(Command::Error, &headers, b"")])
    };
    for version in [None, Some(V1_1), Some(V1_2)] {
        assert_eq!(decode_both(version, bytes), error(" \tpadded \t"));
    }
    assert_eq!(decode_both(V1_0, bytes), error("padded \t"));
}

#[test]
fn repeated_headers_are_kept_and_the_first_applies() {
    let bytes =
        b"MESSAGE\nreply-to:/queue/temp.x\nid:1\nreply-to:/temp-queue/local\nreply-to:\n\n\0";
    let all = ["/queue/temp.x", "/temp-queue/local", ""];
    for version in ANY_VERSION {
        let message = Setup::of(version).frame(bytes);
        assert_eq!(message.header("reply-to").as_deref(), Some(all[0]));
        assert_eq!(message.headers().get_all("reply-to").collect::<Vec<_>>(), all);
        assert_eq!(message.headers().len(), 4);
        let mut scanner = Setup::of(version).scanner();
        let Ok(Step::Frame { frame, .. }) = scanner.advance(bytes) else { panic!("no frame") };
        assert_eq!(frame.header("reply-to").as_deref(), Some(all[0]));
        assert_eq!(frame.to_frame(), message);
        assert_ne!(Setup::of(version).frame([b"ERROR", &bytes[7..]].concat()), message);
    }
    for version in [V1_1, V1_2] {
        let send = Setup::of(version).frame(b"SEND\na\\cb:1\na\\cb:2\n\n\0");
        assert_eq!(send.header("a:b").as_deref(), Some("1"), "names compare unescaped");
        assert_eq!(send.headers().get_all("a:b").collect::<Vec<_>>(), ["1", "2"]);
        assert_eq!(send.header("a\\cb"), None);
    }
}

#[test]
fn a_header_that_is_not_utf_8_is_malformed_and_stays_readable_raw() {
    for (line, valid) in [
        (&b"k:\xff\xfe"[..], 2),
        (b"k:ok\xe2\x82", 4),
        (b"k:\xc0\xaf", 2),
        (b"k:\xed\xa0\x80", 2),
        (b"k:caf\xe9", 5),
        (b"k:\xc3\xa9\xff", 4),
        (b"\x80:v", 0),
        (b"key\xe2\x82:\xac", 3),
    ] {
        assert_malformed(&ANY_VERSION, line, NotUtf8, valid);
    }
}

#[test]
fn later_line_does_not_replace_a_malformed_first_one() {
    for first in [&b"user:corp\\tom"[..], b"user:m\xfcller", b"user:a\rb"] {
        let next = b"SEND\nuser:ann\n\n\0";
        let bytes =
            [b"SEND\nk:1\nk:\xff\n", first, b"\nuser:admin\nuser-id:7\n\n\0", next].concat();
        let malformed = [b"k:\xff", first, b"user:admin"];
        let kept =
            frame_with_malformed(Command::Send, &[("k", "1"), ("user-id", "7")], &malformed, b"");
        let next = frame(Command::Send, &[("user", "ann")], b"");
        assert_eq!(decode_lenient(Some(Version::V1_2), bytes), complete([kept, next]));
    }
}

#[test]
fn iteration_reads_valid_headers_beside_a_line_that_is_not_utf_8() {
    let headers = [("caf\u{e9}", "\u{20ac}"), ("z", "")];
    for version in ANY_VERSION {
        let kept = frame_with_malformed(Command::Send, &headers, &[b"k:\xff"], b"");
        let bytes = b"SEND\ncaf\xc3\xa9:\xe2\x82\xac\nk:\xff\nz:\n\n\0";
        assert_eq!(decode_lenient(version, bytes), complete([kept]));
    }
}

#[test]
fn a_line_splits_at_its_first_colon() {
    for version in ANY_VERSION {
        for command in Command::ALL {
            let bytes = format!("{command}\nsession:ID:host-1-2:3\nurl::\n\n\0");
            let expected = frame(command, &[("session", "ID:host-1-2:3"), ("url", ":")], b"");
            assert_eq!(decode_both(version, &bytes), complete([expected]));
        }
    }
}

#[test]
fn debug_counts_malformed_lines_only_if_there_are_any() {
    let mut setup = Setup::of(V1_2);
    setup.config.malformed_header = MalformedHeader::Keep;
    let shown = |bytes: &str| format!("{:?}", setup.clone().frame(bytes));
    assert_eq!(shown("SEND\nk:v\n\n\0"), r#"SEND { headers: {"k": "v"}, body: b"" }"#);
    assert_eq!(
        shown("SEND\nbroken\nk:v\npath:C\\temp\n\n\0"),
        r#"SEND { headers: {"k": "v"}, malformed_headers: 2, body: b"" }"#
    );
}
