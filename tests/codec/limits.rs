//! Decoder limits stop floods early and admit ordinary traffic.

use crate::prelude::*;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

#[test]
fn every_header_line_counts_towards_max_headers() {
    for version in ANY_VERSION {
        for line in ["h1:v\n", "k:\n", "key:value\r\n", "content-length:5\n"] {
            let flood = format!("CONNECT\n{}", line.repeat(129));
            let last = flood.len() - line.len();
            let outcome = outcome(version, flood.as_bytes());
            assert_eq!(outcome, failed([], TooManyHeaders { limit: 128 }, last as u64));
            let end_of_last = &flood.as_bytes()[..flood.len() - 1];
            let waits = Setup::of(version).decode(once(end_of_last));
            assert_eq!(waits, incomplete([], end_of_last, end_of_last.len() as u64));
        }
        let mut setup = Setup::of(version);
        setup.config.malformed_header = MalformedHeader::Keep;
        setup.config.limits.max_headers = 3;
        let outcome = setup.outcome(b"SEND\na:1\nnocolon\n:v\nb:2\n\n\0");
        assert_eq!(outcome, failed([], TooManyHeaders { limit: 3 }, 20), "malformed ones count");
        let fits = frame(Command::Send, &[("a", "1"); 3], b"");
        assert_eq!(setup.outcome(b"SEND\na:1\na:1\na:1\n\n\0"), complete([fits]));
    }
}

#[test]
fn unterminated_head_fails_at_max_head_len() {
    for version in ANY_VERSION {
        let outcome = decode_both(version, b"SENDSENDSENDSENDSENDSENDSENDSENDSENDSENDSEND");
        assert_eq!(outcome, failed([], UnknownCommand, 4));
        let mut setup = Setup::of(version);
        setup.config.limits.max_head_len = 24;
        setup.config.limits.max_connect_head_len = 24;
        for flood in [
            "SEND\nxxxxxxxxxxxxxxxxxxxxxxxxxxxx",
            "SEND\nk:vvvvvvvvvvvvvvvvvvvvvvvvvv",
            "SEND\na:1\nb:2\nc:3\nd:4\ne:5\nf:6\n",
            "SEND\nkkkkkkkkkk:vvvvvvvv\nxxxxx\0",
        ] {
            let flood = flood.as_bytes();
            let too_long = failed([], HeadTooLong { limit: 24 }, 24);
            assert_eq!(setup.outcome(flood), too_long);
            assert_eq!(setup.outcome(&flood[..25]), too_long, "fails at once");
            assert_eq!(setup.outcome(&flood[..24]), incomplete([], &flood[..24], 24));
        }
        let fits = setup.outcome(b"SEND\nkey:0123456789abc\n\nbody\0");
        let send = frame(Command::Send, &[("key", "0123456789abc")], b"body");
        assert_eq!(fits, complete([send]), "24 bytes, including the blank line");
    }
}

#[test]
fn pre_handshake_limit_applies_to_head_and_body() {
    let too_long = HeadTooLong { limit: 16 * KIB };
    let one_line = format!("CONNECT\nx-pad:{}", "a".repeat(70_000));
    assert_eq!(outcome(None, one_line.as_bytes()), failed([], too_long, 16 << 10));
    let long_lines = format!("CONNECT\n{}", format!("x-pad:{}\n", "a".repeat(699)).repeat(100));
    assert_eq!(outcome(None, long_lines.as_bytes()), failed([], too_long, 16 << 10));
    let body = format!("CONNECT\n\n{}", "a".repeat(70_000));
    let too_long = BodyTooLong { limit: 16 * KIB };
    assert_eq!(outcome(None, body.as_bytes()), failed([], too_long, 9 + (16 << 10)));
    let reason = "a".repeat(70_000);
    let error = frame(Command::Error, &[], reason.as_bytes());
    let bytes = format!("ERROR\n\n{reason}\0");
    assert_eq!(outcome(None, bytes.as_bytes()), complete([error]), "an ERROR may be longer");
}

#[test]
fn default_limits_fit_typical_frames_and_can_be_raised() {
    for len in [4096, 15 * KIB] {
        let token = "a".repeat(len);
        let connect = format!("CONNECT\naccept-version:1.2\nhost:/\npasscode:{token}\n\n\0");
        let headers = [("accept-version", "1.2"), ("host", "/"), ("passcode", &token)];
        let expected = complete([frame(Command::Connect, &headers, b"")]);
        assert_eq!(outcome(None, connect.as_bytes()), expected);
    }
    let body = vec![b'x'; 4 * MIB];
    for version in Version::ALL {
        let setup = Setup::of(version);
        for (line, headers) in
            [("", &[][..]), ("content-length:4194304\n", &[("content-length", "4194304")][..])]
        {
            let bytes = [format!("SEND\n{line}\n").as_bytes(), &body, b"\0"].concat();
            let sent = complete([frame(Command::Send, headers, &body)]);
            assert_eq!(setup.decode(bytes.chunks(64 * KIB)), sent);
        }
    }
    let mut config = DecoderConfig::default();
    config.limits.max_connect_head_len = MIB;
    config.limits.max_headers = 20_000;
    let setup = Setup { version: None, config };
    let bytes = format!("CONNECT\n{}\n\0", "header:of twenty-five bytes\n".repeat(20_000));
    let headers = [("header", "of twenty-five bytes")].repeat(20_000);
    let expected = complete([frame(Command::Connect, &headers, b"")]);
    assert_eq!(setup.decode(once(bytes.as_bytes())), expected);
}

/// Decodes a long stream in reads of several sizes, and checks that the outcomes agree.
fn outcome(version: impl Into<Option<Version>>, bytes: &[u8]) -> Outcome {
    let setup = Setup { version: version.into(), ..Setup::default() };
    let whole = setup.decode(once(bytes));
    assert_eq!(setup.scan(once(bytes)), whole);
    for size in [1, 7, 1448] {
        assert_eq!(setup.decode(bytes.chunks(size)), whole, "reads of {size}");
        assert_eq!(setup.scan(bytes.chunks(size)), whole, "reads of {size}");
    }
    whole
}
