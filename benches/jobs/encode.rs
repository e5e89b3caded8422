//! Encoding jobs.

use core::hint::black_box;

use bytes::BytesMut;
use stomp_proto::codec::{ContentLength, EncodeError, encode};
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
}

fn write(frame: &Frame, out: &mut BytesMut) -> Result<(), EncodeError> {
    encode(frame.as_frame_ref(), Version::V1_2, ContentLength::Automatic, out)
}

fn with_buffer(write: impl Fn(&mut BytesMut) -> Result<(), EncodeError>) -> impl FnMut() {
    let mut out = BytesMut::with_capacity(1024);
    move || {
        out.clear();
        write(&mut out).expect("a valid frame");
        black_box(&out);
    }
}
