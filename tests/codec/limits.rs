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
