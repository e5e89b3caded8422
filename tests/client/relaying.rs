//! The `content-length` of a relayed SEND, from which ActiveMQ derives the message's type.

use crate::prelude::*;

/// Bodies, and whether each is text.
const BODIES: [(&[u8], bool); 6] = [
    (b"", true),
    (b"plain", true),
    (b"caf\xc3\xa9", true),
    (b"a\0", false),
    (b"\x8f\x12\xfe", false),
    (b"caf\xc3", false),
];

fn source(body: &'static [u8], has_length: bool) -> Frame {
    let mut frame = Frame::builder(Command::Message).header("destination", "/q");
    if has_length {
        frame = frame.header("content-length", &body.len().to_string());
    }
    frame.body(body).build()
}

#[track_caller]
fn assert_sent(request: &SendRequest<'_>, body: &[u8], has_length: bool) {
    let line = if has_length { format!("content-length:{}\n", body.len()) } else { String::new() };
    let expected = [b"SEND\ndestination:/q\n", line.as_bytes(), b"\n", body, b"\0"].concat();
    for version in Version::ALL {
        let mut client = ClientEnd::connected(version).client;
        client.send(request).unwrap();
        assert_eq!(client.outbox().next_frame().unwrap().bytes, expected);
    }
}

#[test]
fn content_length_is_omitted_only_for_text_that_had_none() {
    for had_length in [false, true] {
        for (original, is_text) in BODIES {
            let frame = source(original, had_length);
            assert_sent(&SendRequest::relay(&frame), original, had_length || !is_text);
            for (body, is_text) in BODIES {
                assert_sent(&SendRequest::relay(&frame).body(body), body, had_length || !is_text);
            }
        }
    }
}

#[test]
fn explicit_content_length_overrides_the_relayed_one() {
    for had_length in [false, true] {
        for (body, _) in BODIES {
            let frame = source(body, had_length);
            let request = |choice| SendRequest::relay(&frame).content_length(choice);
            assert_sent(&request(ContentLength::Automatic), body, !body.is_empty());
            if body.contains(&0) {
                let refused = ClientEnd::connected(V1_2).client.send(&request(ContentLength::Omit));
                assert_eq!(refused, Err(EncodeError::NulWithoutContentLength.into()));
            } else {
                assert_sent(&request(ContentLength::Omit), body, false);
            }
        }
    }
}
