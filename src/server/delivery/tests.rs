//! Tests how a delivery is encoded for each version.

use alloc::string::String;

use proptest::prelude::*;

use super::*;
use crate::codec::{Decoder, DecoderConfig, Item, MalformedHeader};
use crate::frame::HeaderEncoding;

/// Returns a version's encoded headers as text, and the number of omitted headers.
fn tail(delivery: &Delivery, version: Version) -> (String, usize) {
    let tail = delivery.tail(version).unwrap();
    (String::from_utf8(delivery.buffer[tail.range.clone()].to_vec()).unwrap(), tail.dropped)
}

#[test]
fn plain_headers_are_encoded_once_for_all_versions() {
    let delivery = Delivery::builder("/q").header("k", "v w").header("k", "").body("hi").build();
    let first = &delivery.buffer.slice(delivery.tail(Version::V1_0).unwrap().range.clone());
    assert_eq!(*first, "destination:/q\nk:v w\nk:\ncontent-length:2\n\n");
    for version in Version::ALL {
        let clone = delivery.clone();
        assert_eq!(
            clone.buffer[clone.tail(version).unwrap().range.clone()].as_ptr(),
            first.as_ptr()
        );
        assert_eq!(clone.body.as_ptr(), delivery.body.as_ptr());
    }
}

#[test]
fn each_version_drops_what_it_cannot_carry() {
    for (name, value, lines) in [
        ("k", "v", [Some("k:v"), Some("k:v"), Some("k:v")]),
        ("k", "a:b", [Some("k:a:b"), Some("k:a\\cb"), Some("k:a\\cb")]),
        ("k", "a\\b", [Some("k:a\\b"), Some("k:a\\\\b"), Some("k:a\\\\b")]),
        ("k", "a\nb", [None, Some("k:a\\nb"), Some("k:a\\nb")]),
        ("k", "a\rb", [None, None, Some("k:a\\rb")]),
        ("k", " v", [None, Some("k: v"), Some("k: v")]),
        ("k", "\tv", [None, Some("k:\tv"), Some("k:\tv")]),
        ("k", "v ", [Some("k:v "), Some("k:v "), Some("k:v ")]),
        ("a:b", "v", [None, Some("a\\cb:v"), Some("a\\cb:v")]),
        ("a\rb", "v", [None, None, Some("a\\rb:v")]),
        ("k", "a\0b", [None, None, None]),
        ("", "v", [None, None, None]),
        ("k", "\u{e9}", [Some("k:\u{e9}"), Some("k:\u{e9}"), Some("k:\u{e9}")]),
    ] {
        let delivery = Delivery::builder("/q").header(name, value).header("z", "1").build();
        for (version, line) in Version::ALL.into_iter().zip(lines) {
            let expected = match line {
                Some(line) => (alloc::format!("destination:/q\n{line}\nz:1\n\n"), 0),
                None => ("destination:/q\nz:1\n\n".into(), 1),
            };
            assert_eq!(tail(&delivery, version), expected, "{name:?}: {value:?}");
        }
    }
}

#[test]
fn escaped_headers_are_shared_by_1_1_and_1_2() {
    let delivery = Delivery::builder("/q").header("k", "a:b\n").body("hi").build();
    let bytes = |version| delivery.tail(version).unwrap().range.clone();
    assert_eq!(bytes(Version::V1_1), bytes(Version::V1_2));
    assert_ne!(bytes(Version::V1_0), bytes(Version::V1_2));
}

#[test]
fn a_destination_is_never_dropped() {
    for (destination, carried) in [
        ("/q", [true, true, true]),
        ("a:b", [true, true, true]),
        (" a", [false, true, true]),
        ("a\nb", [false, true, true]),
        ("a\rb", [false, false, true]),
        ("a\0b", [false, false, false]),
        ("", [true, true, true]),
    ] {
        let delivery = Delivery::builder(destination).build();
        let can_be = Version::ALL.map(|version| delivery.tail(version).is_ok());
        assert_eq!(can_be, carried, "{destination:?}");
    }
}

#[test]
fn content_length_is_omitted_only_when_allowed() {
    for (body, request, line) in [
        ("", ContentLength::Automatic, ""),
        ("hi", ContentLength::Automatic, "content-length:2\n"),
        ("hi", ContentLength::Omit, ""),
        ("h\0", ContentLength::Omit, "content-length:2\n"),
        ("", ContentLength::Omit, ""),
    ] {
        // Cover both the plain and the escaped path.
        for destination in ["/q", "/q\\"] {
            let builder = Delivery::builder(destination).body(body).content_length(request);
            let expected = alloc::format!("destination:{destination}\n{line}\n");
            assert_eq!(tail(&builder.build(), Version::V1_0), (expected, 0));
        }
    }
}

#[test]
fn only_owned_headers_are_ignored() {
    let names = [
        "subscription",
        "message-id",
        "ack",
        "destination",
        "content-length",
        "receipt",
        "transaction",
    ];
    let builder = names.into_iter().fold(Delivery::builder("/q"), |to, name| to.header(name, "9"));
    let others = ["Ack", "ack ", "receipt-id", "id", "content-type", "message", "priority"];
    let builder = others.into_iter().fold(builder, |to, name| to.header(name, "9"));
    let expected = "destination:/q\nAck:9\nack :9\nreceipt-id:9\nid:9\ncontent-type:9\n\
                        message:9\npriority:9\n\n";
    assert_eq!(tail(&builder.build(), Version::V1_2), (expected.into(), 0));
}

#[test]
fn later_values_are_omitted_with_the_first() {
    // For each version, the lines that it gets and the number of omitted ones.
    for (values, expected) in [
        (["a\r", "b"], [("", 2), ("", 2), ("k:a\\r\nk:b\n", 0)]),
        ([" a", "b"], [("", 2), ("k: a\nk:b\n", 0), ("k: a\nk:b\n", 0)]),
        (["a\0", "b"], [("", 2), ("", 2), ("", 2)]),
        (["a", "b\r"], [("k:a\n", 1), ("k:a\n", 1), ("k:a\nk:b\\r\n", 0)]),
    ] {
        let builder = Delivery::builder("/q").header("k", values[0]).header("k", values[1]);
        let delivery = builder.header("K", "other").build();
        for (version, (lines, dropped)) in Version::ALL.into_iter().zip(expected) {
            let head = alloc::format!("destination:/q\n{lines}K:other\n\n");
            assert_eq!(tail(&delivery, version), (head, dropped), "{values:?}");
        }
    }
}

/// Returns what [`HeadWriter`] writes for the headers, and the number that are omitted because it
/// rejects them or the first value of their name.
fn written(headers: &[(String, String)], version: Version) -> (String, usize) {
    let mut out = Vec::from("destination:/q\n");
    let mut head = HeadWriter::resume(&mut out, Command::Message, version);
    let mut dropped = 0;
    let mut omitted_names = Vec::new();
    for (index, (name, value)) in headers.iter().enumerate() {
        if omitted_names.contains(&name) || head.header(name.as_bytes(), value.as_bytes()).is_err()
        {
            dropped += 1;
            if headers[..index].iter().all(|(earlier, _)| earlier != name) {
                omitted_names.push(name);
            }
        }
    }
    head.finish();
    (String::from_utf8(out).unwrap(), dropped)
}

/// Headers of which many have colons and backslashes, and some cannot be represented.
fn any_headers() -> impl Strategy<Value = Vec<(String, String)>> {
    const ANY_TEXT: &str = "[k \t]?[cn\u{e9}]{0,18}[\0\n\r\t\u{b}:\\\\]?[cn]{0,18}";
    let name = prop_oneof![4 => "[kcn]{1,3}", 1 => ANY_TEXT];
    let value = prop_oneof![2 => "[cn:\\\\\u{e9}]{0,24}", 1 => ANY_TEXT];
    proptest::collection::vec((name, value), 0..4)
}

/// Header lines as a peer may spell them: with escapes, without those that it should have used, or
/// malformed.
fn any_lines() -> impl Strategy<Value = String> {
    const TIDY: &str = r"[kn]:([cnré]|\\[c\\]){0,12}\n";
    const ESCAPED: &str = r"[kn](\\[cnr\\])?:[ \t]?([cnr]|\\[cnr\\]){0,12}\r?\n";
    const ANY: &str = r"[kn\\\r]{0,2}:[cnr :\t\r\\]{0,8}\r?\n";
    let line = prop_oneof![3 => TIDY, 2 => ESCAPED, 1 => ANY];
    proptest::collection::vec(line, 0..4).prop_map(|lines| lines.concat())
}

fn decoded(text: &str, version: Option<Version>) -> Frame {
    let malformed_header = MalformedHeader::Keep;
    let mut decoder = Decoder::new(DecoderConfig { malformed_header, ..DecoderConfig::default() });
    if let Some(version) = version {
        decoder.set_version(version);
    }
    decoder.push(text.as_bytes());
    let Ok(Some(Item::Frame(frame))) = decoder.next_item() else { panic!("no frame") };
    frame
}

/// Asserts that every version gets what unescaping the frame's headers and writing them gives. The
/// first must be `destination:/q`.
fn assert_relayed_as_written(frame: &Frame) {
    let headers = frame.headers().iter().skip(1);
    let headers: Vec<_> =
        headers.map(|header| (header.name().into(), header.value().into())).collect();
    let delivery = Delivery::relay_frame(frame).build();
    for version in Version::ALL {
        assert_eq!(tail(&delivery, version), written(&headers, version), "to {version}");
    }
}

#[test]
fn escaped_destination_is_relayed_to_the_versions_that_can_represent_it() {
    for (received, expected) in [
        (r"a\cb\\n", [Some(r"a:b\n"), Some(r"a\cb\\n"), Some(r"a\cb\\n")]),
        (r"a\nb", [None, Some(r"a\nb"), Some(r"a\nb")]),
        (r"a\rb", [None, None, Some(r"a\rb")]),
    ] {
        let send = alloc::format!("SEND\ndestination:{received}\n\n\0");
        let delivery = Delivery::relay_frame(&decoded(&send, Some(Version::V1_2))).build();
        for (version, expected) in Version::ALL.into_iter().zip(expected) {
            let head = delivery.tail(version).is_ok().then(|| tail(&delivery, version).0);
            assert_eq!(head, expected.map(|value| alloc::format!("destination:{value}\n\n")));
        }
    }
}

proptest! {
    #[test]
    fn relayed_lines_equal_unescaping_and_escaping_them(lines in any_lines()) {
        let send = alloc::format!("SEND\ndestination:/q\n{lines}\n\0");
        for sender in Version::ALL {
            assert_relayed_as_written(&decoded(&send, Some(sender)));
        }
        // A client does this with an ERROR before CONNECTED, whose escapes nothing has checked.
        for escapes in [EscapeRules::V1_1, EscapeRules::V1_2] {
            let mut frame = decoded(&send, None);
            frame.reread(HeaderEncoding::Escaped(escapes));
            assert_relayed_as_written(&frame);
        }
    }

    #[test]
    fn a_subscriber_reads_the_first_value_or_none(
        headers in proptest::collection::vec(("[ab]", "[ \r\n\0]?[xy]"), 0..6),
    ) {
        let mut builder = Delivery::builder("/q");
        for (name, value) in &headers {
            builder = builder.header(name, value);
        }
        let delivery = builder.build();
        for delivery in [delivery.clone(), delivery.with_header("c", "late")] {
            for version in Version::ALL {
                let mut decoder = Decoder::with_version(DecoderConfig::default(), version);
                decoder.push(alloc::format!("MESSAGE\n{}\0", tail(&delivery, version).0).as_bytes());
                let Ok(Some(Item::Frame(message))) = decoder.next_item() else { panic!("no frame") };
                for name in ["a", "b"] {
                    let first = headers.iter().find(|header| header.0 == name);
                    if let Some(read) = message.header(name) {
                        prop_assert_eq!(Some(&*read), first.map(|header| header.1.as_str()));
                    }
                }
            }
        }
    }

    /// A delivery decides without `HeadWriter::header` that a header fits every version.
    #[test]
    fn every_version_gets_what_the_head_writer_writes(headers in any_headers()) {
        let mut builder = Delivery::builder("/q");
        for (name, value) in &headers {
            builder = builder.header(name, value);
        }
        let delivery = builder.build();
        for version in Version::ALL {
            prop_assert_eq!(tail(&delivery, version), written(&headers, version));
        }
    }

    #[test]
    fn a_relayed_frame_gets_what_the_head_writer_writes(headers in any_headers()) {
        for sender in Version::ALL {
            let send = alloc::format!("SEND\n{}\0", written(&headers, sender).0);
            let send = decoded(&send, Some(sender));
            prop_assert_eq!(send.malformed_headers().count(), 0);
            assert_relayed_as_written(&send);
        }
    }
}
