//! Properties of the codec, on generated frames and bytes.

use crate::prelude::*;
use crate::streams::{
    any_frames, built, can_carry, carried_frames, crlf_frames, in_reads, mutated_streams,
    nasty_bytes, read_sizes, setups, tight_limits, versions,
};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::Config;

pub(crate) fn cases(cases: u32) -> Config {
    let cases = quick_or_full(cases.div_ceil(10), cases);
    Config { cases, failure_persistence: None, ..Config::default() }
}

proptest! {
    #![proptest_config(cases(600))]

    /// requirements H-011, B-001, F-018
    #[test]
    fn an_encoded_frame_decodes_to_itself(
        (version, frame) in versions().prop_flat_map(|v| (Just(v), carried_frames(v))),
    ) {
        let mut out = BytesMut::new();
        encode(built(&frame).as_frame_ref(), version, ContentLength::Automatic, &mut out).unwrap();
        let expected = with_length(frame);
        let escapes = can_carry(version, expected.command, ':');
        if escapes {
            let head = out[..].split(|byte| *byte == b'\n').skip(1);
            for line in head.take_while(|line| !line.is_empty()) {
                let parts = line.split(|byte| *byte == b':').count();
                prop_assert_eq!(parts, 2, "{}", line.escape_ascii());
                prop_assert!(!line.contains(&b'\r'), "{}", line.escape_ascii());
            }
        }
        let setup = Setup::of(version);
        prop_assert_eq!(setup.outcome(&out), single_frame(expected.clone()));
        let decoded = setup.frame(&out);
        for (name, _) in &expected.headers {
            let all = expected.headers.iter().filter(|header| header.0 == *name);
            let all: Vec<_> = all.map(|(_, value)| value.as_str()).collect();
            let first = decoded.header(name);
            prop_assert_eq!(first.as_deref(), all.first().copied());
            prop_assert_eq!(decoded.headers().get_all(name).collect::<Vec<_>>(), all);
        }
    }

    #[test]
    fn a_frame_encoded_without_length_decodes_to_itself(
        (version, mut frame) in versions().prop_flat_map(|v| (Just(v), carried_frames(v))),
    ) {
        frame.body.retain(|byte| *byte != 0);
        frame.headers.retain(|(name, _)| name != name::CONTENT_LENGTH);
        let mut out = BytesMut::new();
        encode(built(&frame).as_frame_ref(), version, ContentLength::Omit, &mut out).unwrap();
        let setup = Setup::of(version);
        prop_assert_eq!(setup.outcome(&out), single_frame(frame));
    }

    /// requirements H-013, H-014, H-016, B-004, B-012
    #[test]
    fn encode_rejects_exactly_the_unrepresentable_frames(
        version in versions(),
        mut frame in any_frames(),
        announced in select(&[None, None, Some(0), Some(1)]),
        content_length in select(&[ContentLength::Automatic, ContentLength::Omit]),
    ) {
        if let Some(excess) = announced {
            let len = frame.body.len() + excess;
            frame.headers.push((name::CONTENT_LENGTH.into(), len.to_string()));
        }
        let mut out = BytesMut::from("before");
        let result = encode(built(&frame).as_frame_ref(), version, content_length, &mut out);
        let expected_error = expected_error(&frame, version, content_length);
        prop_assert_eq!(&out[..] == b"before", expected_error.is_some());
        prop_assert_eq!(result.err(), expected_error);
    }
}

proptest! {
    #![proptest_config(cases(1500))]

    /// requirement F-019
    #[test]
    fn items_and_error_do_not_depend_on_read_sizes(
        (setup, stream) in setups().prop_flat_map(with_mutated_stream),
        sizes in read_sizes(),
    ) {
        let whole = setup.decode(once(stream.as_slice()));
        prop_assert_eq!(&setup.decode(in_reads(&stream, &sizes)), &whole);
        prop_assert_eq!(&setup.scan(in_reads(&stream, &sizes)), &whole);
        prop_assert_eq!(setup.outcome(&stream), naive::decode(&stream, &setup));
    }

    /// The decoder skips the full check of a line whose only unusual byte is the CR of its CRLF.
    #[test]
    fn crlf_lines_decode_as_in_the_reference_decoder(setup in setups(), bytes in crlf_frames()) {
        prop_assert_eq!(setup.outcome(&bytes), naive::decode(&bytes, &setup));
    }
}

proptest! {
    #![proptest_config(cases(6000))]

    /// Relaying preserves a frame, except for its line endings.
    #[test]
    fn a_relayed_frame_decodes_to_the_received_one(
        (version, stream) in versions().prop_flat_map(|v| (Just(v), mutated_streams(v))),
    ) {
        let setup = Setup::of(version);
        let mut decoder = setup.decoder();
        decoder.push(&stream);
        while let Ok(Some(item)) = decoder.next_item() {
            let codec::Item::Frame(frame) = item else { continue };
            let mut out = BytesMut::new();
            if encode(frame.as_frame_ref(), version, ContentLength::Automatic, &mut out).is_err() {
                continue;
            }
            let Item::Frame(read) = frame.as_frame_ref().into() else { continue };
            prop_assert_eq!(setup.decode(once(&out[..])), single_frame(with_length(read)));
        }
    }

    #[test]
    fn malformed_streams_match_the_reference_decoder(setup in setups(), bytes in nasty_bytes()) {
        prop_assert_eq!(setup.outcome(&bytes), naive::decode(&bytes, &setup));
    }

    #[test]
    fn any_bytes_decode_as_in_the_reference_decoder(
        setup in setups(),
        bytes in vec(any::<u8>(), 0..200),
    ) {
        prop_assert_eq!(setup.outcome(&bytes), naive::decode(&bytes, &setup));
    }
}

proptest! {
    #![proptest_config(cases(1000))]

    #[test]
    fn set_version_applies_to_the_frame_being_received(
        setup in setups(),
        version in versions(),
        bytes in nasty_bytes(),
        cut in any::<prop::sample::Index>(),
    ) {
        let (start, rest) = bytes.split_at(cut.index(bytes.len() + 1));
        let mut decoder = Setup { version: None, ..setup.clone() }.decoder();
        decoder.push(start);
        prop_assume!(decoder.next_item() == Ok(None));
        decoder.set_version(version);
        decoder.push(rest);
        let mut items = Vec::new();
        let error = take_items(&mut decoder, &mut items).err();
        let expected = Setup { version: Some(version), ..setup }.outcome(&bytes);
        prop_assert_eq!(items, expected.items);
        prop_assert_eq!(error, expected.rest.err());
    }

    /// requirement H-022
    #[test]
    fn set_version_applies_to_bytes_already_pushed(
        mut setup in setups(),
        version in versions(),
        bytes in nasty_bytes(),
    ) {
        const CONNECT: &[u8] = b"CONNECT\n\n\0";
        setup.config.limits.max_connect_head_len += CONNECT.len();
        let mut decoder = Setup { version: None, ..setup.clone() }.decoder();
        decoder.push(&[CONNECT, &bytes].concat());
        prop_assert!(matches!(decoder.next_item(), Ok(Some(codec::Item::Frame(_)))));
        decoder.set_version(version);
        let mut items = Vec::new();
        let error = take_items(&mut decoder, &mut items).err();
        setup.version = Some(version);
        let expected = setup.outcome(&bytes);
        prop_assert_eq!(items, expected.items);
        let moved = |error: DecodeError| DecodeError {
            offset: error.offset + CONNECT.len() as u64,
            ..error
        };
        prop_assert_eq!(error, expected.rest.err().map(moved));
    }

    /// requirement L-005
    #[test]
    fn a_decoder_buffers_no_more_than_its_limits(
        version in option::of(versions()),
        limits in tight_limits(),
        start in nasty_bytes(),
        flood in select(FLOODS),
        sizes in read_sizes(),
    ) {
        let max_buffered = limits.max_head_len.max(limits.max_connect_head_len)
            + limits.max_body_len.max(limits.max_connect_head_len);
        let longest_read = sizes.iter().copied().max().unwrap_or_default();
        let mut setup = Setup::of(version);
        setup.config.limits = limits;
        let mut decoder = setup.decoder();
        let stream = [start, flood.repeat(40)].concat();
        for read in in_reads(&stream, &sizes) {
            decoder.push(read);
            while let Ok(Some(_)) = decoder.next_item() {}
            if decoder.next_item().is_err() {
                break;
            }
            prop_assert!(decoder.buffered() <= max_buffered);
            // `BytesMut` doubles, and may do so before it moves what is left to the front.
            prop_assert!(decoder.buffer().capacity() <= 4 * max_buffered + 2 * longest_read.max(32));
        }
    }

    #[test]
    fn modifying_the_input_buffer_does_not_panic(
        setup in setups(),
        calls in vec((0..14, nasty_bytes(), 0..40usize, versions()), 1..24),
    ) {
        let mut decoder = setup.decoder();
        for (call, bytes, number, version) in calls {
            let inbox = decoder.buffer();
            match call {
                0 => inbox.clear(),
                1 => inbox.truncate(number),
                2 => inbox.advance(inbox.len().min(number % 9)),
                3 => inbox.fill(b"\0\n\\:x\xff"[number % 6]),
                4 => *inbox = BytesMut::from(&bytes[..]),
                5 => decoder.set_version(version),
                _ => decoder.push(&bytes),
            }
            match decoder.next_item() {
                Ok(Some(codec::Item::Frame(frame))) => call_all_accessors(&frame),
                Ok(_) => {}
                Err(error) => {
                    prop_assert_eq!(decoder.next_item(), Err(error));
                    prop_assert_eq!(decoder.finish(), Err(error));
                }
            }
            let _ = (decoder.finish(), decoder.command());
        }
    }

    #[test]
    fn a_different_buffer_each_call_does_not_panic(
        setup in setups(),
        buffers in vec((nasty_bytes(), option::weighted(0.1, versions())), 1..8),
    ) {
        let mut scanner = setup.scanner();
        for (buffer, version) in buffers {
            if let Some(version) = version {
                scanner.set_version(version);
            }
            match scanner.advance(&buffer) {
                Ok(Step::Frame { consumed, frame }) => {
                    prop_assert!(consumed <= buffer.len());
                    call_all_accessors(&frame.to_frame());
                }
                Ok(Step::Eol { consumed } | Step::Nul { consumed }) => {
                    prop_assert!(consumed <= buffer.len());
                }
                Ok(Step::NeedMore) => {}
                Err(error) => prop_assert_eq!(scanner.finish(&buffer), Err(error)),
            }
            let _ = (scanner.finish(&buffer), scanner.command());
        }
    }
}

/// Input that a peer can repeat forever.
const FLOODS: &[&[u8]] = &[
    b"x",
    b"\n",
    b"\0",
    b"SEND\n",
    b"key:value\n",
    b"SEND\n\nabc\0",
    b"CONNECT\nhost:h\n\n\0",
    b"MESSAGE\ncontent-length:9\n\n",
];

fn with_mutated_stream(setup: Setup) -> impl Strategy<Value = (Setup, Vec<u8>)> {
    let version = setup.version.unwrap_or(V1_0);
    (Just(setup), mutated_streams(version))
}

/// A frame with the `content-length` that the encoder adds.
fn with_length(mut frame: PlainFrame) -> PlainFrame {
    if !frame.body.is_empty() && frame.headers.iter().all(|header| header.0 != name::CONTENT_LENGTH)
    {
        frame.headers.push((name::CONTENT_LENGTH.into(), frame.body.len().to_string()));
    }
    frame
}

fn single_frame(frame: PlainFrame) -> Outcome {
    Outcome { items: vec![Item::Frame(frame)], rest: Ok(Vec::new()), finish: Ok(()) }
}

/// Returns the error that encoding should report. The frame must not have an unexpected body.
fn expected_error(
    frame: &PlainFrame,
    version: Version,
    content_length: ContentLength,
) -> Option<EncodeError> {
    let PlainFrame { command, ref headers, ref body, .. } = *frame;
    for (name, value) in headers {
        if name.is_empty() {
            return Some(EncodeError::EmptyName);
        }
        if name == name::CONTENT_LENGTH && *value != body.len().to_string() {
            return Some(EncodeError::ContentLengthMismatch { body_len: body.len() });
        }
        let carried = name.chars().all(|byte| can_carry(version, command, byte))
            && value.chars().all(|byte| byte == ':' || can_carry(version, command, byte))
            && !(version == V1_0 && value.starts_with([' ', '\t']));
        if !carried {
            let name = name.as_str().into();
            return Some(EncodeError::Unrepresentable { name, command, version });
        }
    }
    let announced = headers.iter().any(|(name, _)| name == name::CONTENT_LENGTH);
    let omitted = !announced && content_length == ContentLength::Omit;
    (omitted && body.contains(&0)).then_some(EncodeError::NulWithoutContentLength)
}

/// Calls every accessor of a frame.
fn call_all_accessors(frame: &Frame) {
    let compact = frame.to_compact();
    assert_eq!(&compact, frame);
    assert_eq!(Item::from(compact.as_frame_ref()), Item::from(frame.as_frame_ref()));
    let headers = frame.headers();
    for header in headers.iter() {
        assert!(header.value().len() <= header.raw_value().len());
        assert!(headers.get_all(&header.name()).count() <= headers.len());
    }
    assert!(format!("{frame:?}").starts_with(frame.command().as_str()));
}

/// Any mix of LF and CRLF is encoded with LF only.
#[test]
fn relayed_frame_has_lf_line_endings() {
    let lines = ["SEND", "a:b", "content-length:2", "c:d", ""];
    for with_cr in 0..1 << lines.len() {
        let end = |line| if with_cr >> line & 1 == 1 { "\r\n" } else { "\n" };
        let lines = lines.iter().enumerate().map(|(at, line)| [line, end(at)].concat());
        let head: String = lines.collect();
        for version in Version::ALL {
            let frame = Setup::of(version).frame(format!("{head}hi\0"));
            assert_eq!(
                written(&frame, version).unwrap(),
                "SEND\na:b\ncontent-length:2\nc:d\n\nhi\0"
            );
        }
    }
}
