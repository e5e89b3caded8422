//! What a contestant has handed out, so that no number is one of a failure.

use std::borrow::Cow;
use std::hint::black_box;
use std::iter::Cycle;
use std::slice;

use crate::corpora::Sample;

/// A frame as a contestant hands it out.
pub(crate) trait Seen {
    /// Whether it is a frame, and no heart-beat.
    fn is_frame(&self) -> bool {
        true
    }

    fn body_len(&self) -> usize;

    /// The value of a header, without its escapes.
    fn header(&self, name: &str) -> Option<Cow<'_, str>>;
}

/// What is done with the headers of each frame.
#[derive(Clone, Copy)]
pub(crate) enum Headers {
    Ignore,
    /// Looks up each one by its name.
    Read,
    /// Also compares each value with the one that was sent.
    Compare,
}

/// Counts frames and the bytes of their bodies.
pub(crate) struct Tally<'a> {
    pub(crate) frames: usize,
    pub(crate) body_bytes: usize,
    /// The first difference from what was sent.
    pub(crate) wrong: Option<String>,
    headers: Headers,
    expected: Cycle<slice::Iter<'a, Sample>>,
}

impl<'a> Tally<'a> {
    pub(crate) fn new(expected: &'a [Sample], headers: Headers) -> Self {
        Self { frames: 0, body_bytes: 0, wrong: None, headers, expected: expected.iter().cycle() }
    }

    /// Counts what was handed out, unless it is a heart-beat.
    pub(crate) fn frame(&mut self, seen: &impl Seen) {
        if !seen.is_frame() {
            return;
        }
        match self.headers {
            Headers::Ignore => {}
            Headers::Read => {
                for (name, _) in self.next_headers() {
                    black_box(seen.header(name).as_deref());
                }
            }
            Headers::Compare => self.compare(seen),
        }
        self.frames += 1;
        self.body_bytes += seen.body_len();
        black_box(seen);
    }

    fn next_headers(&mut self) -> &'a [(String, String)] {
        &self.expected.next().expect("a corpus has frames").headers
    }

    #[cold]
    fn compare(&mut self, seen: &impl Seen) {
        for (name, value) in self.next_headers() {
            let found = seen.header(name);
            if found.as_deref() != Some(value) && self.wrong.is_none() {
                let found = found.map_or_else(|| "lost".to_owned(), |found| format!("{found:?}"));
                self.wrong = Some(format!("header {name} is {found}, not {value:?}"));
            }
        }
    }
}

/// Looks for a header in a list of pairs.
pub(crate) fn find<'a>(headers: &'a [(String, String)], name: &str) -> Option<Cow<'a, str>> {
    let (_, value) = headers.iter().find(|(key, _)| key == name)?;
    Some(Cow::Borrowed(value))
}

/// The same among bytes.
pub(crate) fn find_bytes<'a>(
    headers: &'a [(Vec<u8>, Vec<u8>)],
    name: &str,
) -> Option<Cow<'a, str>> {
    let (_, value) = headers.iter().find(|(key, _)| key == name.as_bytes())?;
    str::from_utf8(value).ok().map(Cow::Borrowed)
}
