//! The variant that uses only the codec.

use stomp_programs::library::codec::{Codec, Frame};
use stomp_proto::bytes::BytesMut;

fn frame(command: &str, value: &str, body: &str) -> Frame {
    Frame { command: command.into(), headers: vec![("k".into(), value.into())], body: body.into() }
}

#[test]
fn codec_follows_the_version_and_continues_after_an_error_frame() {
    for (version, escaped) in [("", "a:b"), ("version:1.1\n", "a\\cb"), ("version:1.2\n", "a\\cb")]
    {
        let stream =
            format!("CONNECTED\n{version}\n\0\nERROR\nk:v\n\n\0MESSAGE\nk:{escaped}\n\nhi\0");
        let mut codec = Codec::default();
        let mut input = BytesMut::new();
        let mut frames = Vec::new();
        for byte in stream.bytes() {
            input.extend([byte]);
            frames.extend(codec.decode(&mut input).unwrap());
        }
        assert_eq!(frames[1..], [frame("ERROR", "v", ""), frame("MESSAGE", "a:b", "hi")]);

        let mut output = BytesMut::new();
        codec.encode(&frame("SEND", "a:b", "hi"), &mut output).unwrap();
        assert_eq!(output, format!("SEND\nk:{escaped}\n\nhi\0"));
    }
}

#[test]
fn codec_adds_content_length_only_for_a_nul_and_writes_nothing_on_error() {
    let codec = Codec::default();
    let mut output = BytesMut::new();
    codec.encode(&frame("SEND", "v", "\0"), &mut output).unwrap();
    codec.encode(&frame("SEND", "\0", ""), &mut output).unwrap_err();
    codec.encode(&frame("PUBLISH", "v", ""), &mut output).unwrap_err();
    assert_eq!(output, "SEND\nk:v\ncontent-length:1\n\n\0\0");
}
