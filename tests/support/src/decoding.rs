//! Decodes a stream with each API and each chunking, and returns the result as comparable values.

use core::iter::once;

use stomp_proto::codec::{self, DecodeError, Decoder, DecoderConfig, Scanner, Step};
use stomp_proto::{Command, Frame, FrameRef, Version};

/// The settings with which a stream is decoded.
#[derive(Clone, Debug, Default)]
pub struct Setup {
    pub version: Option<Version>,
    pub config: DecoderConfig,
}

/// The result of decoding a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub items: Vec<Item>,
    /// The bytes of an incomplete frame, or the error.
    pub rest: Result<Vec<u8>, DecodeError>,
    /// The result of `finish` at the end of the stream.
    pub finish: Result<(), DecodeError>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    Eol,
    Frame(PlainFrame),
}

/// An owned frame with unescaped names and values, and raw malformed header lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlainFrame {
    pub command: Command,
    pub headers: Vec<(String, String)>,
    pub malformed: Vec<Vec<u8>>,
    pub body: Vec<u8>,
}

impl From<FrameRef<'_>> for Item {
    fn from(frame: FrameRef<'_>) -> Self {
        let headers = frame.headers().iter();
        Self::Frame(PlainFrame {
            command: frame.command(),
            headers: headers.map(|h| (h.name().into_owned(), h.value().into_owned())).collect(),
            malformed: frame.malformed_headers().map(<[u8]>::to_vec).collect(),
            body: frame.body().to_vec(),
        })
    }
}

impl Setup {
    pub fn of(version: impl Into<Option<Version>>) -> Self {
        Self { version: version.into(), ..Self::default() }
    }

    /// Decodes the first frame of `bytes`.
    pub fn frame(&self, bytes: impl AsRef<[u8]>) -> Frame {
        let mut decoder = self.decoder();
        decoder.push(bytes.as_ref());
        let Ok(Some(codec::Item::Frame(frame))) = decoder.next_item() else { panic!("no frame") };
        frame
    }

    pub fn decoder(&self) -> Decoder {
        let mut decoder = Decoder::new(self.config.clone());
        if let Some(version) = self.version {
            decoder.set_version(version);
        }
        decoder
    }

    pub fn scanner(&self) -> Scanner {
        let mut scanner = Scanner::new(self.config.clone());
        if let Some(version) = self.version {
            scanner.set_version(version);
        }
        scanner
    }

    /// Decodes `bytes` with [`Decoder`] and [`Scanner`]: at once, split at each position, and byte by
    /// byte. Asserts that all results are equal.
    pub fn outcome(&self, bytes: &[u8]) -> Outcome {
        let whole = self.decode(once(bytes));
        assert_eq!(self.scan(once(bytes)), whole, "Scanner, whole: {self:?}");
        for at in 1..bytes.len() {
            let (start, end) = bytes.split_at(at);
            assert_eq!(self.decode([start, end]), whole, "Decoder, cut at {at}: {self:?}");
            assert_eq!(self.scan([start, end]), whole, "Scanner, cut at {at}: {self:?}");
        }
        assert_eq!(self.decode(bytes.chunks(1)), whole, "Decoder, byte by byte: {self:?}");
        assert_eq!(self.scan(bytes.chunks(1)), whole, "Scanner, byte by byte: {self:?}");
        whole
    }

    /// Decodes `chunks` with a [`Decoder`], alternating between `push` and appending to its buffer.
    pub fn decode<'a>(&self, chunks: impl IntoIterator<Item = &'a [u8]>) -> Outcome {
        let mut decoder = self.decoder();
        let mut items = Vec::new();
        for (index, chunk) in chunks.into_iter().enumerate() {
            if index % 2 == 0 {
                decoder.push(chunk);
            } else {
                decoder.buffer().extend_from_slice(chunk);
            }
            if let Err(error) = take_items(&mut decoder, &mut items) {
                decoder.push(b"\n");
                assert_eq!(decoder.next_item(), Err(error), "the error must be sticky");
                return Outcome { items, rest: Err(error), finish: decoder.finish() };
            }
            assert_eq!(decoder.command(), command_of(decoder.buffer()));
        }
        let rest = decoder.buffer().to_vec();
        assert_eq!(decoder.buffered(), rest.len());
        Outcome { items, rest: Ok(rest), finish: decoder.finish() }
    }

    /// Decodes `chunks` with a [`Scanner`].
    pub fn scan<'a>(&self, chunks: impl IntoIterator<Item = &'a [u8]>) -> Outcome {
        let mut scanner = self.scanner();
        let mut items = Vec::new();
        let mut rest = Vec::new();
        for chunk in chunks {
            rest.extend_from_slice(chunk);
            loop {
                let consumed = match scanner.advance(&rest) {
                    Ok(Step::NeedMore) => break,
                    Ok(Step::Nul { consumed }) => consumed,
                    Ok(Step::Eol { consumed }) => {
                        items.push(Item::Eol);
                        consumed
                    }
                    Ok(Step::Frame { consumed, frame }) => {
                        items.push(frame.into());
                        consumed
                    }
                    Err(error) => {
                        let again = scanner.advance(b"\n").map(|_| ());
                        assert_eq!(again, Err(error), "the error must be sticky");
                        return Outcome { items, rest: Err(error), finish: scanner.finish(&rest) };
                    }
                };
                rest.drain(..consumed);
            }
            assert_eq!(scanner.command(), command_of(&rest));
        }
        Outcome { items, finish: scanner.finish(&rest), rest: Ok(rest) }
    }
}

/// Moves all complete items from the decoder to `items`.
pub fn take_items(decoder: &mut Decoder, items: &mut Vec<Item>) -> Result<(), DecodeError> {
    while let Some(item) = decoder.next_item()? {
        items.push(match item {
            codec::Item::Eol => Item::Eol,
            codec::Item::Frame(frame) => frame.as_frame_ref().into(),
        });
    }
    Ok(())
}

/// Returns the command of an incomplete frame, if its command line is complete.
fn command_of(rest: &[u8]) -> Option<Command> {
    let line = rest.split_inclusive(|byte| *byte == b'\n').next()?.strip_suffix(b"\n")?;
    let name = line.strip_suffix(b"\r").unwrap_or(line);
    Command::ALL.into_iter().find(|command| command.as_str().as_bytes() == name)
}
