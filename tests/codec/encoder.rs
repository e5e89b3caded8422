//! Encoding: escapes, rejected frames and `content-length`.

use crate::prelude::*;

#[test]
fn version_1_0_rejects_headers_that_need_escapes() {
    let ack = Frame::builder(Command::Ack).header("message-id", "ID:host-1:2:1\\c").build();
    assert_eq!(written(&ack, V1_0), Ok("ACK\nmessage-id:ID:host-1:2:1\\c\n\n\0".into()));
    let values = ["a\nb", "a\rb", "a\0b", " a", "\ta"].map(|value| ("k", value));
    let names = ["a\nb", "a\rb", "a\0b", "a:b"].map(|name| (name, ""));
    for header in values.into_iter().chain(names) {
        for command in Command::ALL {
            assert_refused(command, header, V1_0);
        }
    }
}

#[test]
fn a_body_is_never_escaped() {
    let body = "foo\\cbar:\r\n\\";
    for version in Version::ALL {
        for command in [Command::Send, Command::Message, Command::Error] {
            let built = Frame::builder(command).body(body).build();
            let bytes = format!("{command}\ncontent-length:12\n\n{body}\0");
            assert_eq!(written(&built, version).as_ref(), Ok(&bytes));
            let decoded = frame(command, &[("content-length", "12")], body.as_bytes());
            assert_eq!(decode_both(version, &bytes), complete([decoded]));
        }
    }
}

#[test]
fn no_header_can_smuggle_in_another_line_or_frame() {
    for version in Version::ALL {
        for command in [Command::Connect, Command::Stomp, Command::Connected] {
            for (name, value) in [
                ("passcode", "x\nclient-id:evil"),
                ("passcode", "x\r"),
                ("passcode", "x\0"),
                ("pass\ncode", "x"),
                ("pass\rcode", "x"),
                ("pass\0code", "x"),
                ("pass:code", "x"),
                ("a value after a long name", "0123456789abcdef\n"),
            ] {
                assert_refused(command, (name, value), version);
            }
        }
        for command in Command::ALL {
            assert_refused(command, ("k", "a\0SEND\n\n\0"), version);
            assert_refused(command, ("k\0", ""), version);
        }
    }
}

#[test]
fn content_length_is_written_unless_omitted() {
    let send = |body| Frame::builder(Command::Send).header("destination", "/q").body(body).build();
    for version in Version::ALL {
        let bytes = "SEND\ndestination:/q\ncontent-length:5\n\nhello\0";
        assert_eq!(written(&send("hello"), version), Ok(bytes.into()));
        let text = written_as(&send("hello"), version, ContentLength::Omit);
        assert_eq!(text, Ok("SEND\ndestination:/q\n\nhello\0".into()));
        let binary = written_as(&send("hel\0"), version, ContentLength::Omit);
        assert_eq!(binary, Err(EncodeError::NulWithoutContentLength));
        assert_eq!(
            written(&send("hel\0"), version),
            Ok("SEND\ndestination:/q\ncontent-length:4\n\nhel\0\0".into())
        );
        for content_length in [ContentLength::Automatic, ContentLength::Omit] {
            let empty = written_as(&send(""), version, content_length);
            assert_eq!(empty, Ok("SEND\ndestination:/q\n\n\0".into()));
        }
    }
}

/// Some clients copy the headers of a MESSAGE into its ACK.
#[test]
fn wrong_content_length_is_rejected() {
    for version in Version::ALL {
        for command in Command::ALL {
            let body = if command.may_have_body() { "twenty-four bytes, truly" } else { "" };
            let with = |len: &str, body| {
                Frame::builder(command).header("content-length", len).body(body).build()
            };
            for value in ["5", "25", "abc", "", "+24", "-24", "0x18", "18446744073709551640"] {
                for body in [body, ""] {
                    let mismatch = Err(EncodeError::ContentLengthMismatch { body_len: body.len() });
                    assert_eq!(written(&with(value, body), version), mismatch, "{value}");
                    assert_eq!(
                        written_as(&with(value, body), version, ContentLength::Omit),
                        mismatch
                    );
                }
            }
            assert!(written(&with(&format!("0{}", body.len()), body), version).is_ok());
        }
    }
}

/// A relayed frame follows the version of the outgoing connection, not of the incoming one.
#[test]
fn decoded_frame_is_re_encoded_for_the_target_version() {
    // Long lines take the word-at-a-time path that counts special bytes.
    let k = |line: &str| format!("MESSAGE\nlengthy-{line}\n\n\0");
    for (from, line, to, expected) in [
        (V1_0, "k: a", V1_0, Some("k:a")),
        (V1_0, "k: a", V1_2, Some("k:a")),
        (V1_0, r"k:a\n:b", V1_2, Some(r"k:a\\n\cb")),
        (V1_1, "k: a", V1_0, None),
        (V1_1, "k: a", V1_2, Some("k: a")),
        (V1_1, r"k:a\cb", V1_2, Some(r"k:a\cb")),
        (V1_2, r"k:a\cb", V1_0, Some("k:a:b")),
        (V1_2, "k:a:b", V1_2, Some(r"k:a\cb")),
        (V1_2, "k:a:b", V1_0, Some("k:a:b")),
        (V1_2, r"k:a\cb:c", V1_2, Some(r"k:a\cb\cc")),
        (V1_1, "k:a\rb", V1_1, None),
        (V1_1, "k:a\\\\\rb", V1_2, Some(r"k:a\\\rb")),
        (V1_2, r"k:a\nb", V1_0, None),
        (V1_2, r"k:a\rb", V1_1, None),
        (V1_2, r"k:a\rb", V1_2, Some(r"k:a\rb")),
    ] {
        let read = Setup::of(from).frame(k(line));
        assert_eq!(written(&read, to).ok(), expected.map(k), "{line} from {from} to {to}");
    }
}

/// Lines that `MalformedHeader::Keep` set aside must not be relayed as headers.
#[test]
fn a_malformed_line_is_not_written() {
    for line in [&b":v"[..], b"k:\xff", b"k", b"k:\\t", b"k:a\rb"] {
        let mut setup = Setup::of(V1_2);
        setup.config.malformed_header = MalformedHeader::Keep;
        let read = setup.frame([b"MESSAGE\na:1\n", line, b"\nb:2\n\n\0"].concat());
        assert_eq!(read.malformed_headers().collect::<Vec<_>>(), [line]);
        for version in Version::ALL {
            assert_eq!(written(&read, version), Ok("MESSAGE\na:1\nb:2\n\n\0".into()));
        }
    }
}

fn assert_refused(command: Command, (name, value): (&str, &str), version: Version) {
    let frame = Frame::builder(command).header("a", "1").header(name, value).build();
    let error = written(&frame, version).unwrap_err();
    assert_eq!(error, EncodeError::Unrepresentable { name: name.into(), command, version });
    let text = format!("header {name:?} of {command} cannot be written on STOMP {version}: ");
    assert!(error.to_string().starts_with(&text), "{error}");
}

#[test]
fn error_lists_exactly_what_cannot_be_written() {
    let causes: [(_, &[_]); 5] = [
        (("k", "a\0"), &["NUL"]),
        (("k", "hush\n"), &["line ending"]),
        (("k", "a\rb"), &["line ending", "carriage return"]),
        (("k:", "a"), &["colon in its name"]),
        (("k", " a"), &["whitespace at the start of its value"]),
    ];
    for command in Command::ALL {
        for version in Version::ALL {
            let error = EncodeError::Unrepresentable { name: "k".into(), command, version };
            let text = error.to_string();
            for ((name, value), phrases) in causes {
                let frame = Frame::builder(command).header(name, value).build();
                let is_listed = phrases.iter().any(|phrase| text.contains(phrase));
                assert_eq!(written(&frame, version).is_err(), is_listed, "{frame:?}: {text}");
            }
        }
    }
}
