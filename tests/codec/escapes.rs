//! Header escapes in each version, including mistakes seen in other STOMP software.

use crate::prelude::*;

/// The commands whose headers are never escaped.
const EXEMPT: [Command; 3] = [Command::Connect, Command::Stomp, Command::Connected];

#[test]
fn backslash_r_is_an_escape_on_1_2_only() {
    for command in Command::ALL.into_iter().filter(|command| !EXEMPT.contains(command)) {
        let bytes = format!("{command}\nid:1\nk:a\\rb\n\n\0");
        let with = |value| complete([frame(command, &[("id", "1"), ("k", value)], b"")]);
        assert_eq!(decode_both(V1_2, &bytes), with("a\rb"));
        let at = bytes.find('\\').unwrap() as u64;
        assert_eq!(decode_strict(V1_1, &bytes), failed([], InvalidEscape, at));
        let kept = frame_with_malformed(command, &[("id", "1")], &[b"k:a\\rb"], b"");
        assert_eq!(decode_lenient(V1_1, &bytes), complete([kept]));
        assert_eq!(decode_both(V1_0, &bytes), with("a\\rb"));
        assert_eq!(decode_both(None, &bytes), with("a\\rb"));
        let carriage_return = Frame::builder(command).header("k", "a\rb").build();
        assert_eq!(written(&carriage_return, V1_2), Ok(format!("{command}\nk:a\\rb\n\n\0")));
        for version in [V1_0, V1_1] {
            let refusal = EncodeError::Unrepresentable { name: "k".into(), command, version };
            assert_eq!(written(&carriage_return, version), Err(refusal));
        }
    }
}

#[test]
fn unescaped_colons_are_accepted_but_undefined_escapes_are_not() {
    let destination = ("destination", "/topic/a:b");
    for version in [None, Some(V1_0)] {
        let send = frame(Command::Send, &[destination, ("k", "C:\\temp")], b"x");
        assert_eq!(
            decode_both(version, "SEND\ndestination:/topic/a:b\nk:C:\\temp\n\nx\0"),
            complete([send])
        );
    }
    for version in [V1_1, V1_2] {
        for colon in [":", "\\c"] {
            let outcome =
                decode_both(version, format!("SEND\ndestination:/topic/a{colon}b\n\nx\0"));
            assert_eq!(outcome, complete([frame(Command::Send, &[destination], b"x")]));
        }
    }
    let trailing = [r"k:\", r"k:a\", r"k\:v", r"k:\\\"];
    let undefined = [r"k:C:\temp", r"k:\N", r"k:\ n", r"k:\:", r"k:\é"];
    let after_others = [r"k:\n\t", r"k:n\t", r"k:\\\t"];
    for line in [&trailing[..], &undefined, &after_others].concat() {
        assert_malformed(
            &[Some(V1_1), Some(V1_2)],
            line.as_bytes(),
            InvalidEscape,
            line.rfind('\\').unwrap(),
        );
    }
}

#[test]
fn names_and_values_are_unescaped_in_one_pass() {
    for version in [V1_1, V1_2] {
        for (escaped, plain) in [
            ("a\\\\cb", "a\\cb"),
            ("a\\\\nb", "a\\nb"),
            ("a\\\\rb", "a\\rb"),
            ("\\\\\\\\n", "\\\\n"),
            ("\\\\\\n", "\\\n"),
            ("\\\\\\c\\\\c", "\\:\\c"),
            ("\\n\\c\\\\", "\n:\\"),
        ] {
            let bytes = format!("SEND\n{escaped}:{escaped}\n\nx\0");
            let send = frame(Command::Send, &[(plain, plain)], b"x");
            assert_eq!(decode_both(version, &bytes), complete([send]));
            let send = Frame::builder(Command::Send).header(plain, plain).build();
            assert_eq!(written(&send, version), Ok(format!("SEND\n{escaped}:{escaped}\n\n\0")));
        }
    }
}

#[test]
fn handshake_frames_have_no_escapes() {
    for command in EXEMPT {
        for passcode in ["p\"w\\9x:y\\c", "a\\tb", "\\", "\\n\\r\\\\", "C:\\temp\\"] {
            let bytes = format!("{command}\nhost:/\npasscode:{passcode}\n\n\0");
            for version in ANY_VERSION {
                let handshake = frame(command, &[("host", "/"), ("passcode", passcode)], b"");
                assert_eq!(decode_both(version, &bytes), complete([handshake]));
            }
            let handshake =
                Frame::builder(command).header("host", "/").header("passcode", passcode);
            let handshake = handshake.build();
            for version in Version::ALL {
                assert_eq!(written(&handshake, version), Ok(bytes.clone()));
            }
        }
    }
}

#[test]
fn error_frame_before_the_handshake_is_not_unescaped() {
    for message in ["bad CONNECT\\c no such host", "bad \\x", "no\\", "a\\nb"] {
        let bytes = format!("ERROR\nversion:1.0,1.1,1.2\nmessage:{message}\n\nwhy\\q\0");
        let headers = [("version", "1.0,1.1,1.2"), ("message", message)];
        let error = frame(Command::Error, &headers, b"why\\q");
        assert_eq!(decode_both(None, &bytes), complete([error]));
    }
}

#[test]
fn lookup_compares_unescaped_names() {
    let frame = Setup::of(V1_2).frame("SEND\na\\cb:1\na\\\\cb:2\na\tb:3\nab:\\c\nab:5\n\n\0");
    for (name, value) in [("a:b", "1"), ("a\\cb", "2"), ("a\tb", "3"), ("ab", ":")] {
        assert_eq!(frame.header(name).as_deref(), Some(value), "{name}");
    }
    assert_eq!(frame.header("a\\\\cb"), None);
    assert_eq!(frame.headers().get_all("ab").collect::<Vec<_>>(), [":", "5"]);
}

#[test]
fn raw_name_keeps_its_escapes() {
    for (version, unescaped) in [(V1_0, "a\\cb"), (V1_1, "a:b"), (V1_2, "a:b")] {
        let frame = Setup::of(version).frame("SEND\na\\cb:1\n\n\0");
        let header = frame.headers().iter().next().unwrap();
        assert_eq!(header.raw_name(), b"a\\cb");
        assert_eq!(header.name(), unescaped);
    }
}
