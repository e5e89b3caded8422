//! Who decodes, and what of it is measured.

mod agnostic;
mod codecs;
mod http;
mod ours;
mod slices;

use crate::corpora::Corpus;
use crate::tally::Tally;

/// A decoder as a driver uses it.
pub(crate) trait Decode {
    /// Takes in what one read has given, and hands out every frame that is whole by now.
    fn read(&mut self, bytes: &[u8], tally: &mut Tally) -> Result<(), String>;
}

/// How much one read gives.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Read {
    /// 4 frames, or one large one.
    Whole,
    Of(usize),
}

const FRAMES_PER_READ: usize = 4;

pub(crate) const READS: [(&str, Read); 3] =
    [("whole", Read::Whole), ("1448", Read::Of(1448)), ("16", Read::Of(16))];

/// Makes a contestant for a corpus and a read, or says why it cannot take part.
type Enter = fn(&Corpus, Read) -> Result<Box<dyn Decode>, &'static str>;

pub(crate) const CONTESTANTS: [(&str, Enter); 10] = [
    ("httparse", http::httparse),
    ("ours-borrowed", ours::borrowed),
    ("ours-owned", ours::owned),
    ("iridium-stomp", codecs::iridium_stomp),
    ("async-stomp", codecs::async_stomp),
    ("tokio-stomp", codecs::tokio_stomp),
    ("tokio-stomp-2", codecs::tokio_stomp_2),
    ("stomp-agnostic", agnostic::enter),
    ("stomp-rs", slices::stomp_rs),
    ("stomp-parser", slices::stomp_parser),
];

impl Read {
    /// Splits a corpus into reads.
    pub(crate) fn split(self, corpus: &Corpus) -> Vec<&[u8]> {
        let mut rest = &corpus.stream[..];
        if let Self::Of(len) = self {
            return rest.chunks(len).collect();
        }
        let mut reads = Vec::new();
        for frames in corpus.frames.chunks(FRAMES_PER_READ) {
            let (read, after) = rest.split_at(frames.iter().map(|frame| frame.layout.total).sum());
            reads.push(read);
            rest = after;
        }
        reads
    }
}

/// Has a batch decoded as many times as that.
pub(crate) fn run(
    decoder: &mut dyn Decode,
    reads: &[&[u8]],
    batches: usize,
    tally: &mut Tally,
) -> Result<(), String> {
    for _ in 0..batches {
        for bytes in reads {
            decoder.read(bytes, tally)?;
        }
    }
    Ok(())
}
