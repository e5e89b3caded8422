//! Encoding jobs.

use core::hint::black_box;

use bytes::BytesMut;
use stomp_proto::codec::{ContentLength, Decoder, DecoderConfig, EncodeError, Item, encode};
use stomp_proto::{Frame, Version};

use crate::corpus;
use crate::runner::Runner;

pub(crate) fn jobs(runner: &mut impl Runner) {
    for (name, frame) in [
        ("encode/send", corpus::send()),
        ("encode/small", corpus::decoded(corpus::SMALL)),
        ("encode/escaped", corpus::decoded(corpus::ESCAPED)),
    ] {
        runner.job(name, 1, || with_buffer(|out| write(black_box(&frame), out)));
    }
    runner
        .job("encode/send/frame-built-anew", 1, || with_buffer(|out| write(&corpus::send(), out)));
    runner.job("encode/send/from-parts", 1, || with_buffer(corpus::write_send));
    for (name, frame) in [("small", corpus::SMALL), ("escaped", corpus::ESCAPED)] {
        runner.job(&format!("encode/{name}/edited"), 1, || edit(frame));
    }
}

/// Decodes a frame, replaces one header, removes another, and encodes the result, as a proxy does.
fn edit(bytes: &[u8]) -> impl FnMut() {
    let mut decoder = Decoder::with_version(DecoderConfig::default(), Version::V1_2);
    with_buffer(move |out| {
        decoder.push(black_box(bytes));
        let Ok(Some(Item::Frame(frame))) = decoder.next_item() else { panic!("no frame") };
        let edited = frame
            .to_builder()
            .set_header("destination", black_box("/queue/tenant-7.orders.eu-west-1.created"))
            .remove_header("message-id")
            .build();
        write(&edited, out)
    })
}

fn write(frame: &Frame, out: &mut BytesMut) -> Result<(), EncodeError> {
    encode(frame.as_frame_ref(), Version::V1_2, ContentLength::Automatic, out)
}

fn with_buffer(mut write: impl FnMut(&mut BytesMut) -> Result<(), EncodeError>) -> impl FnMut() {
    let mut out = BytesMut::with_capacity(1024);
    move || {
        out.clear();
        write(&mut out).expect("a valid frame");
        black_box(&out);
    }
}
