//! The `inspect` example names the likely cause when it cannot decode a common kind of capture.

use crate::inspect_example::inspect::{self, Verdict};

const UPGRADE: &str = "Upgrade: websocket\r\nConnection: Upgrade\r\n\r\n";

/// Returns the error lines that `inspect` prints for a broken capture.
fn errors(capture: &str) -> Vec<String> {
    let mut output = Vec::new();
    let verdict = inspect::run(["-"], &mut capture.as_bytes(), &mut output).unwrap();
    assert_eq!(verdict, Verdict::Broken, "{capture:?}");
    let output = String::from_utf8(output).unwrap();
    output.lines().filter(|line| line.contains("error: ")).map(str::to_owned).collect()
}

/// Encodes `text` as hexadecimal digits, with `line_len` bytes in each line.
fn hex(text: &str, line_len: usize) -> String {
    let digits = |line: &[u8]| line.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>();
    text.as_bytes().chunks(line_len).map(|line| digits(line).concat() + "\n").collect()
}

#[test]
fn websocket_upgrade_is_named_but_other_http_is_not() {
    for (headers, status, is_websocket) in
        [(UPGRADE, "101 Switching Protocols", true), ("\r\n", "200 OK", false)]
    {
        let request = format!("GET /ws HTTP/1.1\r\nHost: example.org\r\n{headers}");
        let response = format!("HTTP/1.1 {status}\r\n{headers}");
        let followed = format!("========\n{}\t{}", hex(&request, 999), hex(&response, 999));
        for capture in [hex(&request, 30), hex(&response, 30), followed, request, response] {
            let errors = errors(&capture);
            let is_named = errors.iter().any(|error| error.contains("opens a WebSocket"));
            assert_eq!(is_named, is_websocket, "{capture:?}: {errors:?}");
        }
    }
}

#[test]
fn missing_nul_is_named_only_if_the_capture_has_none() {
    for (capture, is_named) in [
        ("CONNECT\naccept-version:1.2\nhost:h\n\n^@\nSUBSCRIBE\nid:1\n\n^@\n", true),
        ("SEND\ndestination:/q\n\nhello\n", true),
        ("SEND\ncontent-length:2\n\nhi^@\n", true),
        ("CONNECTED\nversion:1.2\n", true),
        ("SEND\n\none\0SEND\n\ntwo", false),
        ("SEND\nno colon\n\n", false),
    ] {
        let error = errors(capture).concat();
        assert_eq!(error.contains("no NUL has been read"), is_named, "{capture:?}: {error}");
    }
}

#[test]
fn unknown_command_is_quoted_without_what_follows_it() {
    for (frame, hint) in [
        ("message\ndestination:/q\n\nx\0", r#""message", but commands are upper case"#),
        ("PING\n\n\0", r#""PING""#),
        ("passcode:secret\n\n\0", r#""passcode""#),
        ("\x1b[2J\n", r#""\u{1b}[2J""#),
        (&"x".repeat(100), &format!("\"{}\"", "x".repeat(32))),
    ] {
        let error = errors(&format!("CONNECTED\nversion:1.1\n\n\0{frame}")).concat();
        assert!(error.ends_with(&format!("; the line starts with {hint}")), "{error}");
    }
}
