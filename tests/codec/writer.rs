//! `FrameWriter` with each kind of buffer.

use crate::prelude::*;
use proptest::prelude::*;
use proptest::sample::select;

use super::streams::{any_frames, built, carried_frames, versions};

proptest! {
    #![proptest_config(crate::properties::cases(600))]

    #[test]
    fn frame_writer_matches_encode(
        version in versions(),
        mut frame in prop_oneof![any_frames(), carried_frames(V1_2)],
        announced in select(&[None, None, Some(0), Some(1)]),
        content_length in select(&[ContentLength::Automatic, ContentLength::Omit]),
    ) {
        let announced = announced.map(|excess| (frame.body.len() + excess).to_string());
        frame.headers.extend(announced.map(|len| ("content-length".into(), len)));
        let mut expected = BytesMut::from("before");
        let result = encode(built(&frame).as_frame_ref(), version, content_length, &mut expected);

        let mut out = b"before".to_vec();
        let writer = FrameWriter::new(&mut out, frame.command, version, &frame.body);
        let written = writer.and_then(|mut writer| {
            frame.headers.iter().try_for_each(|(name, value)| writer.header(name, value))?;
            writer.finish(content_length)
        });
        prop_assert_eq!((written, out), (result, expected.to_vec()));
    }
}

fn send<B: Buffer>(out: &mut B) -> Result<FrameWriter<'_, B>, EncodeError> {
    let mut frame = FrameWriter::new(out, Command::Send, V1_2, b"hi")?;
    frame.header("passcode", "a:b")?;
    Ok(frame)
}

const HEAD: &[u8] = b"SEND\npasscode:a\\cb\ncontent-length:2\n\n";

#[test]
fn a_slice_of_any_size_holds_only_whole_frames() {
    let frame = [HEAD, b"hi\0"].concat();
    let needed = frame.len();
    for size in 0..=2 * needed {
        let mut memory = vec![0; size];
        let mut out = SliceBuffer::new(&mut memory);
        let error =
            (0..3).find_map(|_| send(&mut out).unwrap().finish(ContentLength::Automatic).err());
        assert_eq!(error, Some(EncodeError::BufferTooSmall { needed, available: size % needed }));
        assert_eq!(out.filled(), frame.repeat(size / needed));
    }
    let error = EncodeError::BufferTooSmall { needed: 40, available: 7 };
    assert_eq!(error.to_string(), "frame of 40 bytes does not fit into 7 free bytes");
}

#[test]
fn writer_can_continue_after_a_rejected_header() {
    const LIMIT: usize = 16 << 20;
    let (command, version) = (Command::Send, V1_2);
    let mut out = BytesMut::new();
    let mut frame = send(&mut out).unwrap();
    // Together with the line already written, this is one byte over the limit.
    let long = "x".repeat(LIMIT + 1 - "passcode:a:b\nk:\n".len());
    for (name, value, error) in [
        ("", "v", EncodeError::EmptyName),
        ("k", "a\0", EncodeError::Unrepresentable { name: "k".into(), command, version }),
        ("content-length", "3", EncodeError::ContentLengthMismatch { body_len: 2 }),
        ("k", &long, EncodeError::HeadTooLong { limit: LIMIT }),
    ] {
        assert_eq!(frame.header(name, value), Err(error));
    }
    frame.finish_head(ContentLength::Automatic).unwrap();
    assert_eq!(out, HEAD);
}

#[test]
fn unfinished_writer_rolls_back_and_hides_headers_from_debug() {
    let mut memory = [0; 64];
    let mut out = SliceBuffer::new(&mut memory);
    assert_eq!(format!("{:?}", send(&mut out).unwrap()), "FrameWriter { command: Send, .. }");
    let command = Command::Ack;
    let error = FrameWriter::new(&mut out, command, V1_2, b"x").unwrap_err();
    assert_eq!(error, EncodeError::UnexpectedBody { command });
    assert_eq!(format!("{out:?}"), "SliceBuffer { position: 0, .. }");
}
