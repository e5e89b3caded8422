//! The output and exit status of the `inspect` example.

#[path = "../../examples/inspect/main.rs"]
#[expect(dead_code, reason = "its `main` would need a process of its own")]
mod inspect;

use core::cell::Cell;
use std::io::{self, ErrorKind, Write};
#[cfg(target_os = "linux")]
use std::process::{Command, Stdio};
#[cfg(target_os = "linux")]
use std::{env, fs};

use inspect::Verdict::{self, Broken, Valid};

const NO_TITLE: &str = "expected `connection NAME tcp` or `connection NAME ws`";
const NO_READ: &str =
    "expected milliseconds, c2s or s2c, and the bytes, separated by single spaces";
const NO_ESCAPE: &str =
    "a backslash needs n, r, t, a backslash, a quote, or x and two digits after it";

/// A 1.1 session with a SUBSCRIBE before CONNECTED, heart-beats, a relayed malformed header, a body in
/// two reads, and finally an invalid escape from the client.
const SESSION: &str = r"# STOMP transcript: session
# ms, direction, bytes
connection 1 tcp
0 c2s CONNECT\naccept-version:1.0,1.1\npasscode:s\\ecret\nhost:h\n\n\x00SUB
0 c2s SCRIBE\nid:0\ndestination:/queue/a\\cb\nesc:\x1b[2J\n\n\x00
3 s2c CONNECTED\nversion:1.1\n\n\x00\n
1003 s2c \n
1004 c2s \n
2004 s2c \r\n
2210 s2c MESSAGE\ndestination:/queue/a\\cb\nmessage-id:7\nsubscription:0\nk:a\\tb\n\nh\xc3\xa9\nllo
2211 s2c \x00
2215 c2s SEND\ndestination:/q\ncontent-length:4\n\nb\x00\xff\\\x00\n\n
2218 s2c
2300 c2s ACK\nmessage-id:7\\\n
2300 c2s
";

/// Two connections, the first of which ends inside a frame of the client.
const TWO_CONNECTIONS: &str = r"# STOMP transcript: two
connection probe/10 tcp
5 c2s CONNECT\n\n\x00SEND\nk: v\n\n\x00SEND\n
9 s2c CONNECTED\n\n\x00
12 c2s
connection probe/12 ws
5 c2s STOMP\naccept-version:1.2\n\n\x00
6 s2c ERROR\n\nno\x00
";

#[test]
fn plain_output_is_in_time_order() {
    let shown = r"
connection 1 (tcp)
     0 ms → CONNECT
              accept-version: 1.0,1.1
              passcode: …
              host: h
     0 ms → SUBSCRIBE
              id: 0
              destination: /queue/a:b
              esc: \u{1b}[2J
     3 ms ← CONNECTED
              version: 1.1
     3 ms ← 3 EOLs until 2004 ms
  1004 ms → 1 EOL
  2211 ms ← MESSAGE
              destination: /queue/a:b
              message-id: 7
              subscription: 0
              malformed header: k:a\\tb
              [7 bytes] hé\nllo
  2215 ms → SEND
              destination: /q
              content-length: 4
              [4 bytes] b\0\xff\\
  2215 ms → 2 EOLs
  2300 ms → error: header line 1 (message-id) has an undefined escape at byte 13 (stream offset 169), in line 14 of the input
";
    assert_eq!(inspect(&["-"], SESSION), printed(Broken, shown.trim_start_matches('\n')));
}

#[test]
fn plain_output_has_a_heading_per_connection() {
    let shown = r"
connection probe/10 (tcp)
     5 ms → CONNECT
     5 ms → SEND
              k: v
     9 ms ← CONNECTED
    12 ms → error: stream ended inside a frame, before byte 1 of its header line 1 (stream offset 27), in line 5 of the input

connection probe/12 (ws)
     5 ms → STOMP
              accept-version: 1.2
     6 ms ← ERROR
              [2 bytes] no
";
    assert_eq!(inspect(&["-"], TWO_CONNECTIONS), printed(Broken, shown.trim_start_matches('\n')));
    let (_, json) = inspect(&["--json", "-"], TWO_CONNECTIONS).unwrap();
    let headings: Vec<_> = json.lines().step_by(5).collect();
    assert_eq!(headings, [r#"{"connection":"probe/10"}"#, r#"{"connection":"probe/12"}"#]);
}

#[test]
fn plain_output_omits_unknown_times_and_truncates_bodies() {
    let long = "é\t".repeat(40);
    let shown = format!("→ SEND\n    [120 bytes] {}…\n→ 1 EOL\n", r"é\t".repeat(32));
    assert_eq!(inspect(&["-"], format!("SEND\n\n{long}\0\n")), printed(Valid, &shown));
    let shown = format!("→ SEND\n    [64 bytes] {}\n", "x".repeat(64));
    assert_eq!(inspect(&["-"], format!("SEND\n\n{}\0", "x".repeat(64))), printed(Valid, &shown));
}

#[test]
fn plain_output_hides_credentials() {
    let connect =
        b"CONNECT\npasscode:hush\nPasscode:hush\nAuthorization:hush\npasscode:hush\xff\n\n\0";
    let shown = "← CONNECT
    passcode: …
    Passcode: …
    Authorization: …
    malformed header: …
";
    assert_eq!(inspect(&["--from", "server", "-"], connect), printed(Valid, shown));
}

#[test]
fn json_has_one_line_per_frame_eol_run_or_error() {
    let sent = r#""command":"SEND","headers":[["destination","/q"]],"body":"hi","body_len":2"#;
    let kept = r#""command":"SEND","headers":[],"body":"","body_len":0,"malformed":["no colon"]"#;
    let (malformed, rejected) = ("SEND\nno colon\n\n\0", r#""error":"MissingColon","offset":13"#);
    for (option, bytes, from, fields) in [
        ("--", "SEND\ndestination:/q\n\nhi\0", "client", sent),
        ("--from=server", "\n\r\n\n", "server", r#""eols":3"#),
        ("--version=1.2", "SEND\nk:\\t\n\n\0", "client", r#""error":"InvalidEscape","offset":7"#),
        ("--", "SEND\n\nhi", "client", r#""error":"Truncated","offset":8"#),
        ("--", malformed, "client", rejected),
        ("--from=client", malformed, "client", rejected),
        ("--from=server", malformed, "server", kept),
    ] {
        let verdict = if fields.contains("error") { Broken } else { Valid };
        assert_json(&[option, "-"], bytes, verdict, &[&format!(r#"{{"from":"{from}",{fields}}}"#)]);
    }
    let error = r#"{"from":"client","error":"TooManyEols","offset":64}"#;
    assert_json(&["-"], "\n".repeat(65), Broken, &[r#"{"from":"client","eols":64}"#, error]);
}

/// Returns the plain output for these reads of one connection, collapsed into one line.
fn timeline(reads: &[&str]) -> String {
    let file = format!("connection 1 tcp\n{}\n", reads.join("\n"));
    let (_, shown) = inspect(&["-"], file).unwrap_or_else(|failure| (Broken, failure));
    shown.lines().skip(1).flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

#[test]
fn json_includes_times_malformed_lines_and_credentials() {
    assert_json(
        &["-"],
        SESSION,
        Broken,
        &[
            r#"{"connection":"1"}"#,
            r#"{"from":"client","command":"CONNECT","headers":[["accept-version","1.0,1.1"],["passcode","s\\ecret"],["host","h"]],"body":"","body_len":0,"at_ms":0}"#,
            r#"{"from":"client","command":"SUBSCRIBE","headers":[["id","0"],["destination","/queue/a:b"],["esc","\u001b[2J"]],"body":"","body_len":0,"at_ms":0}"#,
            r#"{"from":"server","command":"CONNECTED","headers":[["version","1.1"]],"body":"","body_len":0,"at_ms":3}"#,
            r#"{"from":"server","eols":3,"at_ms":3}"#,
            r#"{"from":"client","eols":1,"at_ms":1004}"#,
            r#"{"from":"server","command":"MESSAGE","headers":[["destination","/queue/a:b"],["message-id","7"],["subscription","0"]],"body":"h\\xc3\\xa9\\nllo","body_len":7,"malformed":["k:a\\\\tb"],"at_ms":2211}"#,
            r#"{"from":"client","command":"SEND","headers":[["destination","/q"],["content-length","4"]],"body":"b\\x00\\xff\\\\","body_len":4,"at_ms":2215}"#,
            r#"{"from":"client","eols":2,"at_ms":2215}"#,
            r#"{"from":"client","error":"InvalidEscape","offset":169,"at_ms":2300}"#,
        ],
    );
}

#[test]
fn frame_from_either_side_ends_a_run_of_eols() {
    let reads = [
        r"1 s2c CONNECTED\n\n\x00\n",
        r"2 c2s CONNECT\n\n\x00",
        r"3 s2c \n",
        r"4 s2c RECEIPT\n\n\x00",
        r"5 s2c \n",
    ];
    let shown =
        "1 ms ← CONNECTED 1 ms ← 1 EOL 2 ms → CONNECT 3 ms ← 1 EOL 4 ms ← RECEIPT 5 ms ← 1 EOL";
    assert_eq!(timeline(&reads), shown);
}

#[test]
fn error_stops_only_its_own_direction() {
    let shown = "1 ms → error: peer speaks HTTP, not STOMP, in line 2 of the input 3 ms ← ERROR";
    assert_eq!(timeline(&[r"1 c2s GET / HTTP/1.1\n", r"2 c2s \n", r"3 s2c ERROR\n\n\x00"]), shown);
    let error = r#"{"from":"client","error":"UnknownCommand","offset":0}"#;
    assert_json(&["-"], "GET / HTTP/1.1\n", Broken, &[error]);
}

#[test]
fn a_client_that_is_never_connected_has_no_version() {
    let read = r"1 c2s CONNECT\naccept-version:1.2\n\n\x00SEND\nk: a\\c\n\n\x00";
    let (verdict, shown) = inspect(&["--json", "-"], format!("connection 1 tcp\n{read}")).unwrap();
    assert!(verdict == Valid && shown.contains(r#"[["k"," a\\c"]]"#), "{shown}");
}

#[test]
fn version_option_overrides_the_version_in_the_stream() {
    let connect = "CONNECT\naccept-version:1.2\n\n\0";
    for (option, first, value) in [
        ("--version=pre", "", r" a\\n"),
        ("--version=1.0", "", r"a\\n"),
        ("--version=1.1", "", r" a\n"),
        ("--version=1.2", "", r" a\n"),
        ("--version=pre", connect, r" a\\n"),
        ("--version=1.0", connect, r"a\\n"),
        ("--", "", r" a\\r"),
        ("--", "CONNECT\n\n\0", r"a\\r"),
        ("--", "CONNECT\naccept-version:1.2,1.0,9.9\n\n\0", r" a\r"),
        ("--", "STOMP\naccept-version:1.0,1.2\n\n\0", r" a\r"),
        ("--", "CONNECT\naccept-version:2.0\n\n\0", r" a\\r"),
        ("--", "CONNECTED\n\n\0", r"a\\r"),
        ("--", "CONNECTED\nversion:1.2\n\n\0", r" a\r"),
        ("--", "CONNECTED\nversion:2.0\n\n\0", r" a\\r"),
    ] {
        let bytes = format!("{first}SEND\nk: a\\{}\n\n\0", value.chars().last().unwrap());
        let (_, shown) = inspect(&["--json", option, "-"], bytes).unwrap();
        assert!(shown.contains(&format!(r#"[["k","{value}"]]"#)), "{option} {first:?} {shown}");
    }
}

/// A client accepts more header lines than a server, and `inspect` applies the receiver's limits.
#[test]
fn from_option_selects_the_limits() {
    let lines = "a:1\n".repeat(129);
    let message = |command: &str| format!("{command}\n{lines}\n\0");
    let (verdict, shown) = inspect(&["--json", "-"], message("MESSAGE")).unwrap();
    assert!(verdict == Valid && !shown.contains("error"), "{shown}");
    let broken = r#"{"from":"client","error":"TooManyHeaders","offset":517}"#;
    assert_json(&["-"], message("SEND"), Broken, &[broken]);
}

#[test]
fn sender_is_inferred_from_the_first_command_by_default() {
    for (bytes, sender) in [
        ("CONNECT\n\n\0", "client"),
        ("CONNECTED\n\n\0", "server"),
        ("\n\r\nMESSAGE\n\n\0", "server"),
        ("RECEIPT\n\n\0", "server"),
        ("ERROR\n\n\0", "server"),
        ("SEND\n\nERROR\0", "client"),
        ("\n", "client"),
    ] {
        let (_, shown) = inspect(&["--json", "-"], bytes).unwrap();
        assert!(shown.starts_with(&format!(r#"{{"from":"{sender}""#)), "{bytes:?} {shown}");
    }
    let beat = r#"{"from":"client","eols":1}"#;
    assert_json(&["--from", "client", "-"], "\n", Valid, &[beat]);
    assert_json(&["-"], "", Valid, &[]);
}

#[test]
fn plain_output_escapes_misleading_characters() {
    let misleading = "a\u{202e}b\u{2028}c\u{2069}d\u{200b}e\u{feff}f\u{85}g\u{61c}h\u{e0041}";
    let shown = r"a\u{202e}b\u{2028}c\u{2069}d\u{200b}e\u{feff}f\u{85}g\u{61c}h\u{e0041}";
    let bytes = format!("SEND\n{misleading}:{misleading}\n\n{misleading}\0");
    let len = misleading.len();
    let shown = format!("→ SEND\n    {shown}: {shown}\n    [{len} bytes] {shown}\n");
    assert_eq!(inspect(&["-"], bytes), printed(Valid, &shown));

    let (_, shown) = inspect(
        &["-"],
        "# STOMP transcript\nconnection \u{202e}1 \u{2066}tcp\n1 c2s SEND\\nk:\\xff\\n\\n\\x00\n",
    )
    .unwrap();
    assert_eq!(
        shown,
        "connection \\u{202e}1 (\\u{2066}tcp)\n     1 ms → error: header line 1 is not UTF-8 at byte 3 (stream offset 7), in line 3 of the input\n"
    );
}

#[test]
fn json_escapes_misleading_characters() {
    let bytes = "SEND\n\u{202e}:\u{2028}\u{e0041}\u{85}é\n\n\u{202e}\0";
    let line = r#"{"from":"client","command":"SEND","headers":[["\u202e","\u2028\udb40\udc41\u0085é"]],"body":"\\xe2\\x80\\xae","body_len":3}"#;
    assert_json(&["-"], bytes, Valid, &[line]);
    let headers: serde_json::Value = serde_json::from_str(line).unwrap();
    assert_eq!(headers["headers"][0][1], "\u{2028}\u{e0041}\u{85}é");
}

#[test]
fn files_of_another_kind_are_not_decoded() {
    let raw = "the input was read as raw STOMP, see --help for the other formats\n";
    for (start, cause) in [
        (&b"\xd4\xc3\xb2\xa1\x02\0\x04\0"[..], raw),
        (b"\n\r\r\n\x1c\0\0\0\x4d\x3c\x2b\x1a", raw),
        (b"00000000: 5345 4e44 0a0a 00  SEND...\n", raw),
        (b"53454e440a0a00\n", raw),
        (b"\x1f\x8b\x08", "compressed with gzip\n"),
        // An editor that adds a byte order mark may also have changed the line endings in a body.
        (b"\xef\xbb\xbfSEND\n\n\0", "starts with a byte order mark, not with STOMP\n"),
        (&utf_16("SEND\n\n\0", u16::to_le_bytes), "encoded in UTF-16, and STOMP in UTF-8\n"),
    ] {
        let (verdict, shown) = inspect(&["-"], start).unwrap();
        assert!(verdict == Broken && shown.ends_with(cause), "{shown}");
    }
}

#[test]
fn long_lines_are_read_and_an_endless_one_is_refused() {
    let body = r"\xe9\n\\".repeat(30_000);
    let (verdict, shown) =
        inspect(&["-"], format!("connection 1 tcp\n5 s2c ERROR\\n\\n{body}\\x00")).unwrap();
    assert!(verdict == Valid && shown.contains("[90000 bytes]"), "{shown}");
    let failure = inspect::run(["-"], &mut io::repeat(b'#'), &mut io::sink()).unwrap_err();
    assert_eq!(failure.to_string(), "standard input: line 1: the line is 256 MiB long, or longer");
}

#[test]
fn output_does_not_wait_long_for_the_version() {
    let sends = format!("2 c2s SEND\\nk:a\\\\nb\\n\\n{}\\x00\n", "x".repeat(4_000));
    let [early, late] = [200, 300].map(|count| {
        let file = format!(
            "# STOMP transcript\nconnection 1 tcp\n{}3 s2c CONNECTED\\nversion:1.2\\n\\n\\x00\n",
            sends.repeat(count).replacen("SEND", "CONNECT\\naccept-version:1.2\\n\\n\\x00SEND", 1)
        );
        inspect(&["-"], file).unwrap().1
    });
    assert_eq!((early.matches(r"k: a\nb").count(), early.matches(r"k: a\\nb").count()), (200, 0));
    assert_eq!((late.matches(r"k: a\nb").count(), late.matches(r"k: a\\nb").count()), (0, 300));
}

#[test]
fn entries_before_a_malformed_line_are_printed() {
    let file = "# STOMP transcript\nconnection 1 tcp\n1 c2s SEND\\n\\n\\x00\\n\nnonsense\n";
    let mut out = Vec::new();
    let failure = inspect::run(["-"], &mut file.as_bytes(), &mut out).unwrap_err();
    assert_eq!(failure.to_string(), format!("standard input: line 4: {NO_READ}"));
    let shown = "connection 1 (tcp)\n     1 ms → SEND\n     1 ms → 1 EOL\n";
    assert_eq!(String::from_utf8(out).unwrap(), shown);
}

#[test]
fn each_frame_is_printed_before_the_next_read() {
    /// Returns one frame, and fails if it is read again before that frame was printed.
    struct Slow<'a>(&'a Cell<usize>, &'a [u8]);
    impl io::Read for Slow<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            if self.1.is_empty() && self.0.get() == 0 {
                return Err(io::Error::other("nothing was printed"));
            }
            self.1.read(buffer)
        }
    }
    struct Counted<'a>(&'a Cell<usize>);
    impl Write for Counted<'_> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.set(self.0.get() + bytes.len());
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let printed = Cell::new(0);
    let mut slow = Slow(&printed, b"SEND\ndestination:/queue/a\n\nhello\0");
    let verdict = inspect::run(["-"], &mut slow, &mut Counted(&printed)).unwrap();
    assert_eq!(verdict, Valid);
}

/// The test runs itself as a child process, and measures that process's peak memory.
#[cfg(target_os = "linux")]
#[test]
fn memory_does_not_grow_with_the_input() {
    const NAME: &str = "inspect_example::memory_does_not_grow_with_the_input";
    const ARGS: &str = "INSPECT_ARGS";
    /// In KiB. Buffering the input would exceed it.
    const BOUND: u64 = 24 << 10;
    let input_len: usize = stomp_test::quick_or_full(25 << 20, 64 << 20);
    if let Ok(args) = env::var(ARGS) {
        inspect::run(args.split(' '), &mut io::stdin().lock(), &mut io::sink()).unwrap();
        let status = fs::read_to_string("/proc/self/status").unwrap();
        let peak = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
        writeln!(io::stderr(), "{peak}").unwrap();
        return;
    }
    let frame = format!("SEND\ndestination:/queue/a\n\n{}\0\n", "x".repeat(4_000));
    let connected = "# STOMP transcript\nconnection 1 tcp\n0 s2c CONNECTED\\n\\n\\x00\n";
    let escaped = frame.as_bytes().escape_ascii().to_string();
    let cases = [
        ("-", "CONNECT\n\n\0", &frame),
        ("--json /dev/stdin", "CONNECT\n\n\0", &frame),
        ("/dev/stdin", connected, &format!("1 c2s {escaped}\n2 s2c \\n\n")),
        ("-", "# STOMP transcript\nconnection 1 tcp\n", &format!("1 c2s {escaped}\n")),
        ("-", "========\n", &(hex::encode(&frame) + "\n")),
    ];
    let check = |args: &str, start: &str, more: &str| {
        let mut child = Command::new(env::current_exe().unwrap())
            .args([NAME, "--exact", "--nocapture"])
            .env(ARGS, args)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = child.stdin.take().unwrap();
        stdin.write_all(start.as_bytes()).unwrap();
        for _ in 0..input_len / more.len() {
            stdin.write_all(more.as_bytes()).unwrap();
        }
        drop(stdin);
        let output = child.wait_with_output().unwrap();
        let message = String::from_utf8(output.stderr).unwrap();
        let peak = message.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        let peak: u64 = peak.trim().strip_suffix(" kB").unwrap().parse().unwrap();
        assert!(peak < BOUND, "{peak} KiB for {args} and {start:?}");
    };
    std::thread::scope(|scope| {
        for (args, start, more) in cases {
            scope.spawn(move || check(args, start, more));
        }
    });
}

#[test]
fn files_are_read() {
    let file =
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/captures/raw-auth-ok-activemq_auth_42211.txt");
    let (verdict, shown) = inspect(&[file], "not looked at").unwrap();
    assert_eq!(verdict, Valid);
    assert!(shown.contains("← CONNECTED\n"), "{shown}");
}

#[test]
fn help_is_printed_at_once() {
    for args in [&["--help"][..], &["-h"], &["--json", "--help", "file"]] {
        let (verdict, shown) = inspect(args, "").unwrap();
        assert_eq!(verdict, Valid);
        assert!(shown.contains("Usage: inspect [OPTIONS] <FILE>"), "{shown}");
    }
}

#[test]
fn wrong_usage_is_reported_with_its_cause() {
    let both = "--from and --version are not for transcripts, which tell both";
    for (args, message) in [
        (&[][..], "not provided:\n  <FILE>"),
        (&["a", "b"], "unexpected argument 'b'"),
        (&["--yaml", "a"], "unexpected argument '--yaml'"),
        (&["--version", "1.3", "a"], "not 1.0, 1.1, 1.2 or pre"),
        (&["--from", "broker", "a"], "not client or server"),
        (&["--from", "client", "-"], both),
        (&["--version", "1.2", "-"], both),
    ] {
        let failure = inspect(args, SESSION).unwrap_err();
        assert!(failure.contains(message), "{failure}");
    }
    let message = inspect(&["no such file"], "").unwrap_err();
    assert!(message.starts_with("no such file: ") && message.lines().count() == 1, "{message}");
}

#[test]
fn malformed_transcripts_are_refused_with_the_line() {
    for (line, why) in [
        ("1 c2s", NO_TITLE),
        ("connection 1", NO_TITLE),
        ("connection 1 tcp\nc2s x", NO_READ),
        ("connection 1 tcp\n-1 c2s x", NO_READ),
        ("connection 1 tcp\n1 c2c x", NO_READ),
        ("connection 1 tcp\n1 c2s \\", NO_ESCAPE),
        ("connection 1 tcp\n1 c2s \\q", NO_ESCAPE),
        ("connection 1 tcp\n1 c2s \\x0", NO_ESCAPE),
        ("connection 1 tcp\n1 c2s \\x0g", NO_ESCAPE),
    ] {
        let message = format!("standard input: line {}: {why}", 1 + line.lines().count());
        assert_eq!(inspect(&["-"], format!("# STOMP transcript\n{line}")), Err(message));
    }
}

#[test]
fn transcripts_may_have_other_line_endings_and_every_escape() {
    assert_json(
        &["-"],
        "# STOMP transcript\r\n\r\nconnection 1 tcp\r\n1 c2s SEND\\n\\n\\t\\r\\\"\\'\\\\\\x7F\\xe9é\\x00\r\n",
        Valid,
        &[
            r#"{"connection":"1"}"#,
            r#"{"from":"client","command":"SEND","headers":[],"body":"\\t\\r\\\"\\'\\\\\\x7f\\xe9\\xc3\\xa9","body_len":9,"at_ms":1}"#,
        ],
    );
}

#[test]
fn broken_pipe_is_not_an_error() {
    for (kind, failure) in [(ErrorKind::BrokenPipe, false), (ErrorKind::StorageFull, true)] {
        for args in [&["-"][..], &["--json", "-"], &["--help"]] {
            let result =
                inspect::run(args, &mut SESSION.as_bytes(), &mut stomp_test::peer::Failing(kind));
            assert_eq!(result.is_err(), failure, "{kind} {args:?}");
        }
    }
}

/// Returns `text` as editors and shells save it.
fn as_saved(text: &str) -> [Vec<u8>; 10] {
    let windows = text.replace('\n', "\r\n");
    [
        text.into(),
        text.trim_end().into(),
        format!("\n \n{text}\n  \n\n").into(),
        text.replace('\n', " \n").into(),
        text.replace('\n', "\t\r\n").into(),
        format!("\u{feff}{windows}").into(),
        // This is what `>` writes in Windows PowerShell.
        utf_16(&windows, u16::to_le_bytes),
        utf_16(&("\r\n".repeat(20) + &windows), u16::to_le_bytes),
        utf_16(text, u16::to_be_bytes),
        windows.into(),
    ]
}

fn utf_16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(to_bytes).collect()
}

/// The body is split between two lines, so a line ending or padding that is taken for data changes it.
#[test]
fn text_is_read_however_it_was_saved_and_in_reads_of_any_size() {
    struct Drip<'a>(&'a [u8]);
    impl io::Read for Drip<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            io::Read::take(&mut self.0, 1).read(buffer)
        }
    }
    let transcript =
        "connection 1 tcp\n1 s2c CONNECTED\\n\\n\\x00\n2 c2s SEND\\n\\nhé  \n3 c2s lo\\x00\n";
    let with_times = "connection 1 (tcp)
     1 ms ← CONNECTED
     3 ms → SEND
              [7 bytes] hé  lo
";
    let [connected, first, second] = ["CONNECTED\n\n\0", "SEND\n\nhé  ", "lo\0"].map(hex::encode);
    let tshark =
        format!("\n========\nFollow: tcp,raw\n\t{connected}\n{first}\n{second}\n========\n");
    for (text, shown) in [
        (transcript, with_times),
        (&format!("# STOMP transcript\n{transcript}"), with_times),
        (&transcript.replace('\n', "\n    "), with_times),
        (&tshark, "← CONNECTED\n→ SEND\n    [7 bytes] hé  lo\n"),
    ] {
        for saved in as_saved(text) {
            assert_eq!(inspect(&["-"], &saved), printed(Valid, shown), "{}", saved.escape_ascii());
            let mut out = Vec::new();
            inspect::run(["-"], &mut Drip(&saved), &mut out).unwrap();
            assert_eq!(String::from_utf8(out).unwrap(), shown, "{}", saved.escape_ascii());
        }
    }
}

#[test]
fn output_of_tshark_has_both_directions() {
    let connect = "→ CONNECT\n    accept-version: 1.2\n    host: h\n";
    let connected = "← CONNECTED\n    version: 1.2\n";
    let send = format!("→ SEND\n    destination: /q\n    [70 bytes] {}…\n", "a".repeat(64));
    let shown = inspect(&["-"], include_str!("../data/dumps/tshark-raw.txt"));
    assert_eq!(shown, printed(Valid, &format!("{connect}{connected}{send}")));
}

#[test]
fn a_capture_that_starts_with_the_server_has_the_right_senders() {
    let text = "========\n524543454950540a6b3a5c630a0a00\n\t41434b0a0a00\n";
    let shown = "← RECEIPT\n    k: :\n→ ACK\n";
    assert_eq!(inspect(&["--version", "1.2", "-"], text), printed(Valid, shown));
    assert_eq!(inspect(&["--from", "server", "-"], "========\n0a\n"), printed(Valid, "← 1 EOL\n"));
}

#[test]
fn capture_that_starts_after_the_handshake_has_no_handshake_limits() {
    let body = "x".repeat(70_000);
    for (command, direction) in [("SEND", "c2s"), ("MESSAGE", "s2c")] {
        let raw = format!("\n{command}\ndestination:/q\n\n{body}\0{}", "\n".repeat(100));
        let (first, rest) = raw.as_bytes().split_at(2);
        let reads = [first, rest].map(|read| format!("0 {direction} {}\n", read.escape_ascii()));
        for input in [&raw, &format!("connection 1 tcp\n{}", reads.concat())] {
            let (verdict, shown) = inspect(&["-"], input).unwrap();
            assert!(verdict == Valid && shown.contains("[70000 bytes]"), "{shown}");
        }
        assert_eq!(inspect(&["--version", "pre", "-"], raw).unwrap().0, Broken);
    }
    assert_eq!(inspect(&["-"], format!("CONNECT\nk:{body}\n\n\0")).unwrap().0, Broken);
}

#[test]
fn error_for_leading_heart_beats_names_the_version_option() {
    let capture = "\n".repeat(2000) + "SEND\ndestination:/q\n\n\0";
    let (verdict, shown) = inspect(&["-"], &capture).unwrap();
    assert!(verdict == Broken && shown.contains("pass --version"), "{shown}");
    assert_eq!(inspect(&["--version", "1.2", "-"], &capture).unwrap().0, Valid);
}

#[test]
fn text_that_could_be_misread_is_refused_with_the_line() {
    let cr = "1: a CR is inside the line; end lines with LF or CRLF";
    let invalid = "2: the line has a NUL, or is not valid UTF-8 or UTF-16";
    let indented = "2: the line must start with one tab or no whitespace";
    let cut_utf_16 = [utf_16("connection 1 tcp\n1 c2s ", u16::to_le_bytes), vec![b'S']].concat();
    for (text, message) in [
        (SESSION.replace('\n', "\r").as_bytes(), cr),
        (b"========\r0a\r", cr),
        (b"connection 1 tcp\n1 c2s SEND\\n\\n\xe9\\x00\n", invalid),
        (&cut_utf_16, invalid),
        (b"# raw bytes\n\0SEND\n\n\0", invalid),
        (b"========\n0a0\n", "2: Odd number of digits"),
        (b"========\n0g\n", "2: Invalid character 'g' at position 1"),
        (b"========\n    0a\n", indented),
        (b"========\n\t\t0a\n", indented),
        (b"========\nFollow: tcp,ascii\n", "2: only tshark's follow,tcp,raw is supported"),
        (b"========\nFollow: tcp,hex\n", "2: only tshark's follow,tcp,raw is supported"),
        (b"========\n0a\nFollow: tcp,raw\n", "3: a second connection starts; follow only one"),
    ] {
        assert_eq!(inspect(&["-"], text), Err(format!("standard input: line {message}")));
    }
}

#[test]
fn another_protocol_is_named_as_a_session_names_it() {
    let tls = "TLS, not STOMP in the clear";
    for (bytes, name) in [
        (&b"GET /a/path/that/is/long HTTP/1.1\r\n\r\n"[..], "HTTP, not STOMP"),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", "HTTP, not STOMP"),
        (b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03", tls),
    ] {
        assert_eq!(
            inspect(&["-"], bytes),
            printed(Broken, &format!("→ error: peer speaks {name}\n"))
        );
    }
    let (_, shown) = inspect(&["-"], "connection 1 tcp\n1 s2c \\x15\\x03\\x03\\x00\\x02").unwrap();
    assert!(
        shown.ends_with(&format!("← error: peer speaks {tls}, in line 2 of the input\n")),
        "{shown}"
    );
}

/// Runs the example, and returns its verdict and output, or its error message.
fn inspect(args: &[&str], stdin: impl AsRef<[u8]>) -> Result<(Verdict, String), String> {
    let mut out = Vec::new();
    let verdict = inspect::run(args, &mut stdin.as_ref(), &mut out);
    let verdict = verdict.map_err(|failure| failure.to_string())?;
    let shown = String::from_utf8(out).map_err(|error| error.to_string())?;
    Ok((verdict, shown))
}

#[expect(clippy::unnecessary_wraps, reason = "to compare with what `inspect` returns")]
fn printed(verdict: Verdict, shown: &str) -> Result<(Verdict, String), String> {
    Ok((verdict, shown.to_owned()))
}

#[track_caller]
fn assert_json(args: &[&str], stdin: impl AsRef<[u8]>, verdict: Verdict, lines: &[&str]) {
    let args = [&["--json"], args].concat();
    let shown: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
    assert_eq!(inspect(&args, stdin), printed(verdict, &shown));
}
