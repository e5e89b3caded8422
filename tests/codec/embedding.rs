//! The API for building a codec on top: caller-owned buffers, known versions and conversions.

use crate::prelude::*;

#[test]
fn frame_shares_the_callers_buffer() {
    let mut scanner = Scanner::with_version(DecoderConfig::default(), V1_2);
    let mut buffer = BytesMut::from("\0\nSEND\n\nbody\0BEG");
    let body = buffer[8..].as_ptr();
    assert_eq!(scanner.decode(&mut buffer), Ok(Some(codec::Item::Eol)));
    let Ok(Some(codec::Item::Frame(frame))) = scanner.decode(&mut buffer) else { panic!() };
    assert_eq!((frame.body().as_ptr(), frame.body().len()), (body, 4));
    assert_eq!(scanner.decode(&mut buffer), Ok(None));
    assert_eq!(buffer, "BEG");
    assert_eq!(scanner.finish(&buffer).unwrap_err().kind, Truncated);
}

#[test]
fn cloned_step_borrows_the_same_buffer() {
    let mut scanner = Scanner::with_version(DecoderConfig::default(), V1_2);
    let buffer = b"SEND\n\nbody\0";
    let step = scanner.advance(buffer).unwrap();
    for step in [step.clone(), step] {
        let Step::Frame { consumed, frame } = step else { panic!("no frame") };
        assert_eq!((consumed, frame.body().as_ptr()), (buffer.len(), buffer[6..].as_ptr()));
    }
}

#[test]
fn known_version_applies_its_escapes_and_limits_to_the_first_frame() {
    let body = "x".repeat(20_000);
    assert_eq!(Decoder::new(DecoderConfig::default()).version(), None);
    for (version, value) in [(V1_0, "a\\cb"), (V1_1, "a:b"), (V1_2, "a:b")] {
        let mut decoder = Decoder::with_version(DecoderConfig::default(), version);
        assert_eq!(decoder.version(), Some(version));
        decoder.push(format!("SEND\nk:a\\cb\n\n{body}\0").as_bytes());
        let frame = Frame::builder(Command::Send).header("k", value).body(body.clone()).build();
        assert_eq!(decoder.next_item(), Ok(Some(frame.into())));
    }
}

#[test]
fn commands_parse_from_their_exact_names() {
    for command in Command::ALL {
        assert_eq!(command.as_str().parse(), Ok(command));
    }
    for text in ["", "send", "SEND\n", " SEND", "SENDS"] {
        assert!(text.parse::<Command>().unwrap_err().to_string().contains("upper-case"));
    }
}

#[cfg(feature = "std")]
#[test]
fn io_errors_keep_the_codec_error() {
    use std::io::{Error, ErrorKind};
    for (bytes, kind) in [("SEND\n", ErrorKind::UnexpectedEof), ("HELO", ErrorKind::InvalidData)] {
        let error = Setup::default().outcome(bytes.as_bytes()).finish.unwrap_err();
        assert_eq!(Error::from(error).kind(), kind);
        assert_eq!(Error::from(error).downcast().ok(), Some(error));
    }
    let error = Error::from(EncodeError::EmptyName);
    assert_eq!(error.kind(), ErrorKind::InvalidInput);
    assert_eq!(error.downcast().ok(), Some(EncodeError::EmptyName));
}
