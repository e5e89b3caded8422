//! Decoding jobs.

use core::hint::black_box;

use stomp_proto::codec::{Decoder, DecoderConfig, Item, Scanner, Step};
use stomp_proto::{Frame, Version};

use crate::corpus::{self, BATCH, ESCAPED, SEND, SMALL};
use crate::runner::Runner;

pub(crate) fn jobs(runner: &mut impl Runner) {
    for (name, frame) in
        [("small", SMALL), ("escaped", ESCAPED), ("send-to-nul", SEND), ("eol", b"\n")]
    {
        runner.job(&format!("decode/{name}/borrowed"), BATCH, || borrowed(frame.repeat(BATCH)));
    }
    for (name, read_len) in [
        ("decode/small/owned", 4 * SMALL.len()),
        ("decode/small/owned/16-byte-reads", 16),
        ("decode/small/owned/1448-byte-reads", 1448),
    ] {
        runner.job(name, BATCH, || owned(SMALL.repeat(BATCH), read_len, ignore));
    }
    runner.job("decode/crlf/owned", BATCH, || {
        let frame = corpus::small_with_crlf();
        owned(frame.repeat(BATCH), 4 * frame.len(), ignore)
    });
    runner.job("decode/eol/owned", BATCH, || owned(b"\n".repeat(BATCH), 1, ignore));
    for (name, frame) in [("small", SMALL), ("escaped", ESCAPED)] {
        runner.job(&format!("decode/{name}/get-headers"), BATCH, || {
            owned(frame.repeat(BATCH), 4 * frame.len(), get_headers(frame))
        });
        runner.job(&format!("decode/{name}/iterate-headers"), BATCH, || {
            owned(frame.repeat(BATCH), 4 * frame.len(), iterate_headers)
        });
    }
    runner.job("decode/small/iterate-raw-names", BATCH, || {
        owned(SMALL.repeat(BATCH), 4 * SMALL.len(), iterate_raw_names)
    });
    for (name, frame) in [
        ("decode/large-counted", corpus::large_counted as fn() -> _),
        ("decode/large-to-nul", corpus::large_to_nul),
    ] {
        runner.job(&format!("{name}/borrowed"), 1, || borrowed(frame()));
        runner.job(&format!("{name}/owned/16-byte-reads"), 1, || owned(frame(), 16, ignore));
    }
}

fn borrowed(stream: Vec<u8>) -> impl FnMut() {
    let mut scanner = Scanner::with_version(DecoderConfig::default(), Version::V1_2);
    move || {
        let mut rest = black_box(stream.as_slice());
        loop {
            let consumed = match scanner.advance(rest).expect("valid input") {
                Step::NeedMore => break,
                Step::Eol { consumed } | Step::Nul { consumed } => consumed,
                Step::Frame { consumed, frame } => {
                    black_box(frame);
                    consumed
                }
            };
            rest = rest.split_at(consumed).1;
        }
    }
}

/// Feeds `stream` to a decoder in reads of `read_len` bytes, and drops each frame after `handle`.
fn owned(stream: Vec<u8>, read_len: usize, handle: impl Fn(&Frame)) -> impl FnMut() {
    let mut decoder = Decoder::with_version(DecoderConfig::default(), Version::V1_2);
    move || {
        for bytes in stream.chunks(black_box(read_len)) {
            decoder.push(bytes);
            while let Some(item) = decoder.next_item().expect("valid input") {
                if let Item::Frame(frame) = black_box(&item) {
                    handle(frame);
                }
            }
        }
    }
}

fn ignore(_: &Frame) {}

/// Looks up every header of `sample` by its name.
fn get_headers(sample: &[u8]) -> impl Fn(&Frame) {
    let sample = corpus::decoded(sample);
    let names: Vec<_> = sample.headers().iter().map(|header| header.name().into_owned()).collect();
    move |frame| {
        for name in &names {
            black_box(&*frame.header(name).expect("the header is present"));
        }
    }
}

fn iterate_headers(frame: &Frame) {
    for header in frame.headers().iter() {
        black_box((&*header.name(), &*header.value()));
    }
}

fn iterate_raw_names(frame: &Frame) {
    for header in frame.headers() {
        black_box(header.raw_name());
    }
}
