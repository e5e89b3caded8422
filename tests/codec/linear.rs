//! Decoding takes linear time however the input is split, because no byte is scanned twice.
//!
//! The tests need no clock. Between two calls they overwrite the scanned bytes with NULs, so a rescan
//! would find a NUL in the head or end the body early.

use core::assert_matches;
use core::ops::Range;

use stomp_proto::Version;
use stomp_proto::codec::{
    DecodeError, DecodeErrorKind, Decoder, DecoderConfig, Item, Position, Scanner, Step,
};

const READ_LENS: Range<usize> = 1..70;

#[test]
fn plain_head_is_scanned_once() {
    let line = format!("name:{}\n", "value".repeat(40));
    let stream = format!("MESSAGE\n{}\n\0", line.repeat(20));
    for read_len in READ_LENS {
        let scanned_range = |buffer: &[u8]| "MESSAGE\n".len()..buffer.len();
        assert_eq!(
            feed_and_overwrite(&stream, read_len, scanned_range),
            Ok(Some(20)),
            "reads of {read_len}"
        );
    }
}

/// A line with an escape, a CR or non-ASCII bytes is scanned once more when it is complete, but not after that.
#[test]
fn completed_line_is_not_rescanned() {
    let odd = "caf\u{e9}\\c:\\\\\u{20ac}\\n\r\ncontent-length:4\r\nkey:value\r\n";
    let stream = format!("MESSAGE\r\n{}\r\nbody\0", odd.repeat(10));
    for read_len in READ_LENS {
        let mut ended = 0;
        let scanned_range = |buffer: &[u8]| {
            let line = buffer.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
            ended = ended.max(line);
            "MESSAGE\r\n".len()..ended
        };
        assert_eq!(
            feed_and_overwrite(&stream, read_len, scanned_range),
            Ok(Some(30)),
            "reads of {read_len}"
        );
    }
}

#[test]
fn body_without_content_length_is_scanned_once() {
    let head = "MESSAGE\nkey:value\n\n";
    let stream = format!("{head}{}\0", "body".repeat(1000));
    for read_len in READ_LENS {
        let scanned_range = |buffer: &[u8]| head.len()..buffer.len();
        assert_eq!(
            feed_and_overwrite(&stream, read_len, scanned_range),
            Ok(Some(1)),
            "reads of {read_len}"
        );
    }
}

/// Shows that the tests above can fail.
#[test]
fn the_check_detects_a_rescan() {
    let mut buffer = *b"MESSAGE\nname:value\n";
    assert_matches!(scanner().advance(&buffer), Ok(Step::NeedMore));
    buffer[8..].fill(0);
    let error = DecodeError {
        kind: DecodeErrorKind::NulInHead,
        offset: 8,
        position: Position::HeaderLine { line: 1, name: None, byte: 1 },
    };
    assert_eq!(scanner().advance(&buffer).map(|_| ()), Err(error));
}

/// Feeds one frame in reads of `read_len` bytes. After each read, it overwrites the range that `scanned_range`
/// returns.
///
/// Returns the number of headers, if the scanner and the decoder agree and both end the frame at the
/// right byte.
fn feed_and_overwrite(
    stream: &str,
    read_len: usize,
    mut scanned_range: impl FnMut(&[u8]) -> Range<usize>,
) -> Result<Option<usize>, DecodeError> {
    let (mut scanner, mut decoder) = (scanner(), Decoder::new(DecoderConfig::default()));
    decoder.set_version(Version::V1_2);
    let mut buffer = Vec::new();
    for bytes in stream.as_bytes().chunks(read_len) {
        buffer.extend_from_slice(bytes);
        decoder.push(bytes);
        let item = decoder.next_item()?;
        match (scanner.advance(&buffer)?, item) {
            (Step::Frame { consumed, frame }, Some(Item::Frame(owned))) => {
                let headers = frame.headers().len();
                let whole = consumed == stream.len() && decoder.buffered() == 0;
                return Ok((whole && headers == owned.headers().len()).then_some(headers));
            }
            (Step::NeedMore, None) => {}
            _ => return Ok(None),
        }
        let scanned_range = scanned_range(&buffer);
        if let Some(bytes) = buffer.get_mut(scanned_range.clone()) {
            bytes.fill(0);
        }
        if let Some(bytes) = decoder.buffer().get_mut(scanned_range) {
            bytes.fill(0);
        }
        let waits = matches!(scanner.advance(&buffer)?, Step::NeedMore);
        if !waits || decoder.next_item()?.is_some() {
            return Ok(None);
        }
    }
    Ok(None)
}

fn scanner() -> Scanner {
    let mut scanner = Scanner::new(DecoderConfig::default());
    scanner.set_version(Version::V1_2);
    scanner
}
