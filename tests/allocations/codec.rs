//! The codec allocates nothing per frame once its buffers have grown.

use std::assert_matches;

use bytes::BytesMut;
use stomp_proto::codec::{ContentLength, Decoder, DecoderConfig, Item, Scanner, Step, encode};
use stomp_proto::{Frame, Version};

use super::corpus::{self, SMALL as MESSAGE};
use super::counting::{Count, counted};

const FRAMES: usize = 1000;

/// The benchmarks' frames, each with a name and a repeat count.
fn corpora() -> [(&'static str, Vec<u8>, usize); 6] {
    [
        ("small", corpus::SMALL.to_vec(), FRAMES),
        ("escaped", corpus::ESCAPED.to_vec(), FRAMES),
        ("send", corpus::SEND.to_vec(), FRAMES),
        ("beats", [corpus::SMALL, b"\n\n"].concat(), FRAMES),
        ("large, counted", corpus::large_counted(), 2),
        ("large, to NUL", corpus::large_to_nul(), 2),
    ]
}

#[test]
fn a_decoder_does_not_allocate_for_frames_that_are_dropped_before_the_next_read() {
    for (name, frame, count) in corpora() {
        let stream = frame.repeat(count);
        for read in [4096, 1448, 322, 16] {
            let mut decoder = decoder();
            let mut frames = 0;
            let mut run = || {
                for bytes in stream.chunks(read) {
                    decoder.push(bytes);
                    while let Ok(Some(item)) = decoder.next_item() {
                        let Item::Frame(frame) = item else { continue };
                        assert!(frame.body().len() >= 64);
                        frames += 1;
                    }
                }
            };
            run();
            assert_eq!(counted(run), Count::NONE, "{name}, reads of {read}");
            assert_eq!(frames, 2 * count, "{name}, reads of {read}");
        }
    }
}

#[test]
fn decoder_does_not_allocate_for_frames_read_byte_by_byte() {
    let mut decoder = decoder();
    let mut run = || {
        for byte in MESSAGE {
            decoder.push(&[*byte]);
        }
        let Ok(Some(Item::Frame(frame))) = decoder.next_item() else { panic!("no frame") };
        assert_eq!(frame.header("persistent").as_deref(), Some("true"));
    };
    run();
    assert_eq!(counted(run), Count::NONE);
}

#[test]
fn scanner_does_not_allocate_after_its_first_frame() {
    for (name, frame, count) in corpora() {
        let mut scanner = Scanner::new(DecoderConfig::default());
        scanner.set_version(Version::V1_2);
        let mut frames = 0;
        let mut scan = || {
            let mut rest = frame.as_slice();
            loop {
                let consumed = match scanner.advance(rest) {
                    Ok(Step::Frame { consumed, frame }) => {
                        assert!(frame.headers().len() >= 3);
                        frames += 1;
                        consumed
                    }
                    Ok(Step::Eol { consumed }) => consumed,
                    _ => break,
                };
                rest = rest.get(consumed..).unwrap_or_default();
            }
        };
        scan();
        assert_eq!(counted(|| (0..count).for_each(|_| scan())), Count::NONE, "{name}");
        assert_eq!(frames, 1 + count, "{name}");
    }
}

#[test]
fn writing_a_frame_from_parts_does_not_allocate() {
    let mut out = Vec::with_capacity(194);
    assert_eq!(counted(|| corpus::write_send(&mut out).unwrap()), Count::NONE);
    assert_eq!(out.len(), 194);
}

#[test]
fn encoding_does_not_allocate_once_the_buffer_has_grown() {
    for (name, frame, count) in corpora() {
        let mut decoder = decoder();
        decoder.push(&frame);
        let Ok(Some(Item::Frame(received))) = decoder.next_item() else {
            panic!("no frame: {name}")
        };
        let mut builder = Frame::builder(received.command());
        for header in received.headers().iter() {
            builder = builder.header(&header.name(), &header.value());
        }
        let built = builder.body(received.body().clone()).build();
        let mut out = BytesMut::new();
        for frame in [&built, &received] {
            let mut write = || {
                out.clear();
                encode(frame.as_frame_ref(), Version::V1_2, ContentLength::Automatic, &mut out)
            };
            assert_eq!(write(), Ok(()));
            let counted = counted(|| {
                for _ in 0..count {
                    assert_eq!(write(), Ok(()));
                }
            });
            assert_eq!(counted, Count::NONE, "{name}");
            assert!(out.len() > frame.body().len(), "{name}");
        }
    }
}

#[test]
fn reading_a_header_allocates_only_if_it_has_escapes() {
    let mut decoder = decoder();
    decoder.push(b"MESSAGE\nplain:a\nescaped:a\\cb\n\n\0");
    let Ok(Some(Item::Frame(message))) = decoder.next_item() else { panic!("no frame") };
    let mut values = Vec::with_capacity(2);
    assert_eq!(counted(|| values.extend(message.header("plain"))).allocations, 0);
    assert_eq!(counted(|| values.extend(message.header("escaped"))).allocations, 1);
    assert_eq!(values, ["a", "a:b"]);
}

#[test]
fn idle_decoder_and_heart_beats_do_not_allocate() {
    assert_eq!(counted(|| drop(decoder())), Count::NONE);
    let mut decoder = decoder();
    let mut beat = || {
        decoder.push(b"\n");
        decoder.next_item()
    };
    assert_eq!(beat(), Ok(Some(Item::Eol)));
    let count = counted(|| {
        for _ in 0..FRAMES {
            assert_eq!(beat(), Ok(Some(Item::Eol)));
        }
    });
    assert_eq!(count, Count::NONE);
}

/// requirement B-010
#[test]
fn content_length_reserves_no_memory() {
    let mut decoder = decoder();
    let announcement = b"SEND\ncontent-length:16777216\n\n";
    let count = counted(|| {
        decoder.push(announcement);
        assert_eq!(decoder.next_item(), Ok(None));
    });
    assert!(count.bytes < 1024, "{count:?}");
}

#[test]
fn slowly_arriving_body_is_copied_a_bounded_number_of_times() {
    const LEN: usize = 1 << 20;
    for head in ["SEND\n\n".to_owned(), format!("SEND\ncontent-length:{LEN}\n\n")] {
        let mut decoder = decoder();
        let count = counted(|| {
            decoder.push(head.as_bytes());
            for _ in 0..LEN / 16 {
                decoder.push(&[b'x'; 16]);
                assert_eq!(decoder.next_item(), Ok(None));
            }
            decoder.push(b"\0");
            let body = decoder.next_item().map(|item| match item {
                Some(Item::Frame(frame)) => frame.body().len(),
                _ => 0,
            });
            assert_eq!(body, Ok(LEN));
        });
        assert!(count.bytes < 5 * LEN, "the buffer must grow by doubling: {count:?}");
    }
}

#[test]
fn backlog_is_copied_a_bounded_number_of_times_while_a_frame_is_held() {
    const PUSHES: usize = 4000;
    let two_frames = MESSAGE.repeat(2);
    let mut decoder = decoder();
    let mut held = None;
    let count = counted(|| {
        for _ in 0..PUSHES {
            decoder.push(&two_frames);
            held = decoder.next_item().unwrap();
        }
    });
    assert_matches!(held, Some(Item::Frame(_)));
    assert_eq!(decoder.buffered(), PUSHES * MESSAGE.len());
    assert!(count.bytes < 5 * PUSHES * two_frames.len(), "{count:?}");
}

#[test]
fn each_edit_of_a_frame_allocates_its_head_once() {
    let frame = corpus::decoded(MESSAGE);
    let long_value = "x".repeat(1000);
    let count = counted(|| {
        let builder = frame.to_builder().set_header("destination", &long_value);
        drop(builder.set_header("new", &long_value).remove_header("ack"));
    });
    assert_eq!(count.allocations, 4, "one for `to_builder`, and one for each edit");
}

fn decoder() -> Decoder {
    let mut decoder = Decoder::new(DecoderConfig::default());
    decoder.set_version(Version::V1_2);
    decoder
}
