//! The position, message and priority of codec errors.

use crate::prelude::*;

/// Valid input that precedes each error.
const BEFORE: &[u8] = b"RECEIPT\n\n\0\r\n";

#[test]
fn after_an_error_bytes_are_dropped() {
    let mut decoder = Setup::default().decoder();
    decoder.push(b"HELO\n");
    let error = decoder.next_item().unwrap_err();
    let held = decoder.buffered();
    decoder.push(b"SEND\n\n\0");
    assert_eq!(decoder.buffered(), held);
    decoder.buffer().clear();
    decoder.set_version(V1_2);
    assert_eq!(decoder.next_item().unwrap_err(), error);
}

#[test]
fn nul_in_head_is_reported_with_its_position() {
    for version in ANY_VERSION {
        for (bytes, at, byte) in
            [("SEND\nk:v\0", 8, 4), ("BEGIN\na:\0b\n\n\0", 8, 3), ("ABORT\r\n\0", 7, 1)]
        {
            let outcome = decode_both(version, prefixed(bytes));
            let message =
                format!("header line 1 has a NUL at byte {byte}, before the end of the head");
            assert_failed(&outcome, NulInHead, at, &message);
        }
    }
}

#[test]
fn head_over_the_limit_is_reported_with_its_line() {
    for version in ANY_VERSION {
        let mut setup = Setup::of(version);
        let (limits, limit) = (&mut setup.config.limits, 11);
        (limits.max_head_len, limits.max_connect_head_len) = match version {
            Some(_) => (limit, usize::MAX),
            None => (usize::MAX, limit),
        };
        for bytes in ["SEND\nkkkkkkk", "SEND\nk:vvvvvvvvv", "SEND\nk:vvv\n\n\0", "SEND\nk:vvvv\0"] {
            let outcome = setup.outcome(&prefixed(bytes));
            let line = if bytes.contains("\n\n") { 2 } else { 1 };
            let message = format!("head exceeds 11 bytes in header line {line}");
            assert_failed(&outcome, HeadTooLong { limit }, 11, &message);
        }
        let fits = setup.outcome(b"SEND\nk:vv\n\n\0");
        assert_eq!(fits, complete([frame(Command::Send, &[("k", "vv")], b"")]));
        // A head that is exactly at the limit does not fail until another byte arrives.
        assert_eq!(setup.outcome(b"SEND\nk:vvvv"), incomplete([], b"SEND\nk:vvvv", 11));
    }
}

#[test]
fn body_over_the_limit_is_reported() {
    for version in ANY_VERSION {
        for command in [Command::Send, Command::Message, Command::Error] {
            let mut setup = Setup::of(version);
            let (limits, limit) = (&mut setup.config.limits, 40);
            (limits.max_body_len, limits.max_connect_head_len) = match (version, command) {
                (None, Command::Send | Command::Message) => (usize::MAX, limit),
                _ => (limit, 64),
            };
            let too_long = BodyTooLong { limit };
            let line = format!("{command}\ncontent-length:");
            let at = line.len() as u64;
            let announced = setup.outcome(&prefixed(line + "41\n\n"));
            let message = "body exceeds 40 bytes according to header line 1 (content-length)";
            assert_failed(&announced, too_long, at, message);
            let head = format!("{command}\n\n");
            let at = head.len() as u64 + 40;
            let outcome = setup.outcome(&prefixed(head.clone() + &"x".repeat(41)));
            assert_failed(&outcome, too_long, at, "body exceeds 40 bytes");
            let fits = setup.outcome((head + &"x".repeat(40) + "\0").as_bytes());
            assert_eq!(fits, complete([frame(command, &[], &[b'x'; 40])]));
        }
    }
}

#[test]
fn count_limits_name_their_setting() {
    let headers = format!("SEND\n{}", "a:b\n".repeat(129));
    for (bytes, setting) in [(headers, "max_headers"), ("\n".repeat(65), "max_idle_eols")] {
        let error = Setup::default().decode([bytes.as_bytes()]).finish.unwrap_err();
        assert!(error.to_string().ends_with(&format!("; the limit is {setting}")), "{error}");
    }
}

#[test]
fn truncated_frame_is_reported_with_its_position() {
    for version in ANY_VERSION {
        for (bytes, place) in [
            ("S", "byte 2 of its command line"),
            ("SEND", "byte 5 of its command line"),
            ("SEND\r", "byte 6 of its command line"),
            ("SEND\n", "byte 1 of its header line 1"),
            ("SEND\nk:v\n\r", "byte 2 of its header line 2"),
            ("SEND\nhost:h", "byte 7 of its header line 1 (host)"),
            ("SEND\n\n", "byte 1 of its body"),
            ("SEND\n\nbody", "byte 5 of its body"),
        ] {
            let end = 12 + bytes.len() as u64;
            let outcome = decode_both(version, prefixed(bytes));
            assert_eq!(outcome, incomplete(before(), bytes.as_bytes(), end));
            let message = "stream ended inside a frame, before";
            assert_message(&outcome, &format!("{message} {place} (stream offset {end})"));
        }
        assert_eq!(decode_both(version, BEFORE), complete(before()));
        let mut decoder = Setup::of(version).decoder();
        decoder.push(b"SEND\n");
        let position = Position::HeaderLine { line: 1, name: None, byte: 1 };
        let truncated = DecodeError { kind: Truncated, offset: 5, position };
        assert_eq!(decoder.finish(), Err(truncated), "even if the input was never scanned");
    }
}

#[test]
fn errors_in_one_line_have_a_fixed_priority() {
    let mut setup = Setup::of(V1_2);
    setup.config.limits.max_headers = 0;
    for (line, kind, at) in [
        (&b"\xff\r\\x"[..], MissingColon, 9),
        (b":\r\xff\\x", EmptyName, 5),
        (b"k:\xff\r\\x", StrayCarriageReturn, 8),
        (b"k:\\x\xff", NotUtf8, 9),
        (b"k:\\x", InvalidEscape, 7),
        (b"content-length:x", TooManyHeaders { limit: 0 }, 5),
    ] {
        let bytes = [b"SEND\n", line, b"\n"].concat();
        assert_eq!(setup.outcome(&bytes), failed([], kind, at), "{}", line.escape_ascii());
        let unended = bytes.strip_suffix(b"\n").unwrap_or_default();
        assert_eq!(
            setup.outcome(unended).rest,
            Ok(unended.to_vec()),
            "reported only at the line ending"
        );
    }
}

#[test]
fn a_stream_with_several_errors_reports_the_first() {
    let mut setup = Setup::of(V1_2);
    setup.config.limits.max_head_len = 30;
    setup.config.limits.max_body_len = 5;
    for (bytes, kind, at) in [
        ("SEND\nk:\\x\0\n", NulInHead, 9),
        ("SEND\nbroken\n\0", MissingColon, 11),
        ("SEND\ncontent-length:6\nbroken\n", MissingColon, 28),
        ("SEND\ncontent-length:6\nk:v\n\n\0", BodyTooLong { limit: 5 }, 20),
        ("SEND\ncontent-length:66666666\0\n", NulInHead, 28),
        ("SEND\ncontent-length:666666666\n\n", HeadTooLong { limit: 30 }, 30),
        ("SEND\ncontent-length:66666666\n\n", BodyTooLong { limit: 5 }, 20),
        ("SEND\ncontent-length:6666666666\0", HeadTooLong { limit: 30 }, 30),
    ] {
        assert_eq!(setup.outcome(bytes.as_bytes()), failed([], kind, at), "{bytes:?}");
    }
}

#[test]
fn encoder_rejects_a_body_on_a_bodyless_command() {
    for version in Version::ALL {
        for command in Command::ALL.into_iter().filter(|command| !command.may_have_body()) {
            let refusal = written(&Frame::builder(command).body("x").build(), version);
            assert_eq!(refusal, Err(EncodeError::UnexpectedBody { command }));
        }
    }
}

#[test]
fn a_head_of_more_than_16_mib_is_not_written() {
    let limit = 16 << 20;
    for (len, error) in [(limit, None), (limit + 1, Some(EncodeError::HeadTooLong { limit }))] {
        let value = "x".repeat(len - "a:1\nk:\n".len());
        let frame = Frame::builder(Command::Send).header("a", "1").header("k", &value).build();
        assert_eq!(written(&frame, V1_2).err(), error);
    }
}

#[test]
fn each_kind_has_its_own_text() {
    for (kind, message) in [
        (UnknownCommand, "unknown command"),
        (MissingColon, "header line without a colon"),
        (EmptyName, "header line without a name"),
        (InvalidEscape, "undefined escape in a header"),
        (NotUtf8, "header line is not UTF-8"),
        (StrayCarriageReturn, "carriage return inside a line"),
        (NulInHead, "NUL before the end of the head"),
        (HeadTooLong { limit: 11 }, "head exceeds 11 bytes"),
        (TooManyHeaders { limit: 2 }, "more than 2 header lines"),
        (InvalidContentLength, "invalid content-length"),
        (ConflictingContentLength, "conflicting content-length"),
        (BodyTooLong { limit: 40 }, "body exceeds 40 bytes"),
        (MissingNul, "no NUL after the body"),
        (UnexpectedBody, "body on a frame that must not have one"),
        (TooManyEols { limit: 3 }, "more than 3 line endings before the handshake"),
        (Truncated, "stream ended inside a frame"),
    ] {
        assert_eq!(kind.to_string(), message);
    }
    let mismatch = EncodeError::ContentLengthMismatch { body_len: 2 };
    for (error, message) in [
        (EncodeError::EmptyName, "header name is empty"),
        (mismatch, "content-length does not match the 2 bytes of the body"),
        (EncodeError::NulWithoutContentLength, "body contains a NUL and needs a content-length"),
        (EncodeError::UnexpectedBody { command: Command::Ack }, "ACK frame must not have a body"),
        (EncodeError::HeadTooLong { limit: 9 }, "head exceeds 9 bytes"),
    ] {
        assert_eq!(error.to_string(), message);
    }
}

fn before() -> Vec<Item> {
    vec![frame(Command::Receipt, &[], b""), Eol]
}

fn prefixed(bytes: impl AsRef<[u8]>) -> Vec<u8> {
    [BEFORE, bytes.as_ref()].concat()
}

/// Asserts that `BEFORE` was decoded, and that this error occurred `at` bytes after it.
fn assert_failed(outcome: &Outcome, kind: DecodeErrorKind, at: u64, message: &str) {
    let offset = BEFORE.len() as u64 + at;
    assert_eq!(*outcome, failed(before(), kind, offset));
    let before = "max_connect_head_len before the handshake (set_version)";
    let setting = match kind {
        HeadTooLong { .. } => format!("; the limit is max_head_len, or {before}"),
        BodyTooLong { .. } => format!("; the limit is max_body_len, or {before}"),
        _ => String::new(),
    };
    assert_message(outcome, &format!("{message} (stream offset {offset}){setting}"));
}

fn assert_message(outcome: &Outcome, message: &str) {
    assert_eq!(outcome.finish.map_err(|error| error.to_string()), Err(message.to_owned()));
}

/// Asserts that `Reject` fails at byte `at` of a header line, and that `Keep` sets the line aside.
pub(crate) fn assert_malformed(
    versions: &[Option<Version>],
    line: &[u8],
    kind: DecodeErrorKind,
    at: usize,
) {
    let text = match kind {
        MissingColon => "has no colon".to_owned(),
        EmptyName => "has no name before its colon".to_owned(),
        InvalidEscape => format!("has an undefined escape at byte {}", at + 1),
        NotUtf8 => format!("is not UTF-8 at byte {}", at + 1),
        _ => format!("has a carriage return at byte {} that ends no line", at + 1),
    };
    // A trailing CR followed by LF would be read as CRLF.
    let eols = if line.ends_with(b"\r") { &["\r\n"][..] } else { &["\r\n", "\n"] };
    for &version in versions {
        for eol in eols {
            let (start, end) = (format!("SEND{eol}a:1{eol}"), format!("{eol}b:2{eol}{eol}x\0"));
            let bytes = [start.as_bytes(), line, end.as_bytes()].concat();
            let outcome = decode_strict(version, prefixed(&bytes));
            assert_failed(
                &outcome,
                kind,
                (start.len() + at) as u64,
                &format!("header line 2 {text}"),
            );
            let kept =
                frame_with_malformed(Command::Send, &[("a", "1"), ("b", "2")], &[line], b"x");
            assert_eq!(decode_lenient(version, bytes), complete([kept]));
        }
    }
}
