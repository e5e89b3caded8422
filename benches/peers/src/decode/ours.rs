//! This crate: borrowed frames and owned ones.

use std::borrow::Cow;

use stomp_proto::codec::{Decoder, DecoderConfig, Item, Scanner, Step};
use stomp_proto::frame::FrameRef;
use stomp_proto::{Frame, Version};

use super::{Decode, Read};
use crate::corpora::Corpus;
use crate::tally::{Seen, Tally};

struct Borrowed {
    scanner: Scanner,
    /// What is left of earlier reads.
    rest: Vec<u8>,
}

pub(super) fn borrowed(_: &Corpus, _: Read) -> Result<Box<dyn Decode>, &'static str> {
    let mut scanner = Scanner::new(DecoderConfig::default());
    scanner.set_version(Version::V1_2);
    Ok(Box::new(Borrowed { scanner, rest: Vec::new() }))
}

impl Decode for Borrowed {
    fn read(&mut self, bytes: &[u8], tally: &mut Tally) -> Result<(), String> {
        if self.rest.is_empty() {
            let consumed = scan(&mut self.scanner, bytes, tally)?;
            self.rest.extend_from_slice(&bytes[consumed..]);
        } else {
            self.rest.extend_from_slice(bytes);
            let consumed = scan(&mut self.scanner, &self.rest, tally)?;
            self.rest.drain(..consumed);
        }
        Ok(())
    }
}

/// Scans all that is whole; how many bytes that is.
fn scan(scanner: &mut Scanner, buffer: &[u8], tally: &mut Tally) -> Result<usize, String> {
    let mut at = 0;
    loop {
        match scanner.advance(&buffer[at..]).map_err(|error| error.to_string())? {
            Step::NeedMore => return Ok(at),
            Step::Eol { consumed } | Step::Nul { consumed } => at += consumed,
            Step::Frame { consumed, frame } => {
                tally.frame(&frame);
                at += consumed;
            }
        }
    }
}

struct Owned(Decoder);

pub(super) fn owned(_: &Corpus, _: Read) -> Result<Box<dyn Decode>, &'static str> {
    let mut decoder = Decoder::new(DecoderConfig::default());
    decoder.set_version(Version::V1_2);
    Ok(Box::new(Owned(decoder)))
}

impl Decode for Owned {
    fn read(&mut self, bytes: &[u8], tally: &mut Tally) -> Result<(), String> {
        self.0.push(bytes);
        while let Some(item) = self.0.next_item().map_err(|error| error.to_string())? {
            if let Item::Frame(frame) = item {
                tally.frame(&frame);
            }
        }
        Ok(())
    }
}

impl Seen for FrameRef<'_> {
    fn body_len(&self) -> usize {
        self.body().len()
    }

    fn header(&self, name: &str) -> Option<Cow<'_, str>> {
        FrameRef::header(*self, name)
    }
}

impl Seen for Frame {
    fn body_len(&self) -> usize {
        self.body().len()
    }

    fn header(&self, name: &str) -> Option<Cow<'_, str>> {
        Frame::header(self, name)
    }
}
