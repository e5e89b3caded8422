//! What is decoded and what is encoded, by name.

use std::iter::Cycle;
use std::slice;

use stomp_proto::codec::{Decoder, DecoderConfig, Item};
use stomp_proto::{Command, Frame, Version};

use crate::{corpus, varied};

/// A batch of frames to decode, over and over.
pub(crate) struct Corpus {
    pub(crate) stream: Vec<u8>,
    pub(crate) frames: Vec<Sample>,
    pub(crate) is_send: bool,
}

/// What a decoder must find in one frame of a corpus.
pub(crate) struct Sample {
    pub(crate) layout: Layout,
    /// Its headers, without escapes.
    pub(crate) headers: Vec<(String, String)>,
}

/// The lengths of a frame, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Layout {
    pub(crate) body: usize,
    /// With the NUL, and the heart-beats after it.
    pub(crate) total: usize,
}

/// The layouts of a corpus, repeated as its frames are.
pub(crate) type Layouts = Cycle<slice::Iter<'static, Layout>>;

pub(crate) const DECODED: [&str; 8] = [
    "varied",
    "varied-escaped",
    "small",
    "escaped",
    "send",
    "beats",
    "large-counted",
    "large-to-nul",
];

/// Line ends between two frames of `beats`.
const BEATS: usize = 2;

impl Corpus {
    pub(crate) fn named(name: &'static str) -> Self {
        let repeated = |frame: &[u8]| vec![frame.to_vec(); corpus::BATCH];
        let (frames, beats) = match name {
            "varied" => (varied::plain(), 0),
            "varied-escaped" => (varied::escaped(), 0),
            "small" => (repeated(corpus::SMALL), 0),
            "escaped" => (repeated(corpus::ESCAPED), 0),
            "send" => (repeated(corpus::SEND), 0),
            "beats" => (repeated(corpus::SMALL), BEATS),
            "large-counted" => (vec![corpus::large_counted()], 0),
            "large-to-nul" => (vec![corpus::large_to_nul()], 0),
            _ => panic!("no corpus is named {name}"),
        };
        let mut corpus = Self { stream: Vec::new(), frames: Vec::new(), is_send: false };
        for bytes in frames {
            let frame = decoded(&bytes);
            let body = frame.body().len();
            let layout = Layout { body, total: bytes.len() + beats };
            corpus.frames.push(Sample { layout, headers: pairs(&frame) });
            corpus.is_send = frame.command() == Command::Send;
            corpus.stream.extend(bytes);
            corpus.stream.extend(vec![b'\n'; beats]);
        }
        corpus
    }

    pub(crate) fn layouts(&self) -> Layouts {
        let layouts: Vec<_> = self.frames.iter().map(|frame| frame.layout).collect();
        // Cycling an owning iterator would allocate during the measurement.
        layouts.leak().iter().cycle()
    }
}

/// What is encoded, over and over.
pub(crate) struct Outgoing {
    pub(crate) name: &'static str,
    /// Without `content-length`, which is the encoder's to add or not.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

pub(crate) const ENCODED: [&str; 3] = ["send", "escaped", "large"];

impl Outgoing {
    pub(crate) fn named(name: &'static str) -> Self {
        let frame = match name {
            "send" => corpus::send(),
            "escaped" => decoded(corpus::ESCAPED),
            "large" => decoded(&corpus::large_counted()),
            _ => panic!("no corpus is named {name}"),
        };
        // Those of a MESSAGE that a broker adds are no client's to send.
        let own = |name: &str| !matches!(name, "content-length" | "subscription" | "message-id");
        let headers = pairs(&frame).into_iter().filter(|(name, _)| own(name)).collect();
        Self { name, headers, body: frame.body().to_vec() }
    }

    pub(crate) fn destination(&self) -> &str {
        self.header("destination").expect("each corpus has a destination")
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|(key, _)| key == name)?;
        Some(value)
    }

    /// All headers but the destination.
    pub(crate) fn others(&self) -> Vec<(String, String)> {
        self.headers.iter().filter(|(name, _)| name != "destination").cloned().collect()
    }
}

fn pairs(frame: &Frame) -> Vec<(String, String)> {
    let owned = |text: std::borrow::Cow<'_, str>| text.into_owned();
    frame.headers().iter().map(|header| (owned(header.name()), owned(header.value()))).collect()
}

/// The first frame of some bytes.
fn decoded(bytes: &[u8]) -> Frame {
    try_decoded(bytes).expect("a sound corpus")
}

/// The same of bytes that somebody else wrote.
pub(crate) fn try_decoded(bytes: &[u8]) -> Result<Frame, String> {
    let mut decoder = Decoder::new(DecoderConfig::default());
    decoder.set_version(Version::V1_2);
    decoder.push(bytes);
    match decoder.next_item() {
        Ok(Some(Item::Frame(frame))) => Ok(frame),
        Ok(other) => Err(format!("what it writes is no frame: {other:?}")),
        Err(error) => Err(format!("what it writes is refused: {error}")),
    }
}
