//! Reads transcripts: lossless text recordings of both directions of a connection.

use std::io::{self, BufRead, Read as _};

use stomp_proto::frame::Role;

const NO_TITLE: &str = "expected `connection NAME tcp` or `connection NAME ws`";
const NO_READ: &str =
    "expected milliseconds, c2s or s2c, and the bytes, separated by single spaces";
const NO_ESCAPE: &str =
    "a backslash needs n, r, t, a backslash, a quote, or x and two digits after it";

/// The maximum number of bytes buffered from one line. Longer lines yield several reads.
const PIECE_LEN: u64 = 16 << 10;

/// Returns whether the input is a transcript, even if its first lines are missing.
pub(crate) fn is_transcript(start: &[u8]) -> bool {
    let start = start.trim_ascii_start();
    start.starts_with(b"#") || start.starts_with(b"connection ") || parse_head(start).is_some()
}

/// Reads a transcript piece by piece.
#[derive(Debug)]
pub(crate) struct Reader<R> {
    input: R,
    /// The unprocessed part of the current line.
    line: Vec<u8>,
    /// Whether the end of the line was reached.
    is_whole: bool,
    /// The current line number, starting at 1.
    number: usize,
    /// The time and sender of a line that continues in the next piece.
    unfinished_line: Option<(u64, Role)>,
    /// Whether a `connection` line has been seen. Reads are invalid before it.
    has_title: bool,
    /// The whitespace after the last `connection` line. A recorder writes none, so an editor or a
    /// terminal has added it, and it is not data at the end of the following lines either.
    padding: Vec<u8>,
}

/// A parsed line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Line {
    /// A connection begins.
    Connection(Title),
    /// A read, or one piece of a long read.
    Read(Read),
}

/// The contents of a `connection` line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Title {
    pub(crate) name: String,
    /// `tcp` or `ws`.
    pub(crate) transport: String,
}

/// The bytes that one read returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Read {
    pub(crate) at_ms: u64,
    pub(crate) from: Role,
    /// Empty: the end of that direction.
    pub(crate) bytes: Vec<u8>,
    /// The line number in the input, starting at 1.
    pub(crate) line: usize,
}

/// An error in reading a transcript.
#[derive(Debug)]
pub(crate) enum Failure {
    Input(io::Error),
    /// The number of a line, counted from 1, and what is wrong with it.
    Malformed(usize, &'static str),
}

impl<R: BufRead> Reader<R> {
    pub(crate) fn new(input: R) -> Self {
        Self {
            input,
            line: Vec::new(),
            is_whole: true,
            number: 0,
            unfinished_line: None,
            has_title: false,
            padding: Vec::new(),
        }
    }

    /// Parses the next line. Returns `None` at EOF.
    pub(crate) fn next_line(&mut self) -> Result<Option<Line>, Failure> {
        if let Some(read) = self.go_on()? {
            return Ok(Some(Line::Read(read)));
        }
        loop {
            self.skip_line()?;
            if !self.fill()? {
                return Ok(None);
            }
            self.number += 1;
            self.line.drain(..self.line.len() - self.line.trim_ascii_start().len());
            if self.line.is_empty() || self.line.starts_with(b"#") {
                continue;
            }
            return self.parse().map(Some);
        }
    }

    fn parse(&mut self) -> Result<Line, Failure> {
        if let Some(title) = self.line.strip_prefix(b"connection ") {
            self.padding = title.get(title.trim_ascii_end().len()..).unwrap_or_default().to_vec();
            let title = if self.is_whole { parse_title(title) } else { None };
            let title = title.ok_or(Failure::Malformed(self.number, NO_TITLE))?;
            self.has_title = true;
            return Ok(Line::Connection(title));
        }
        self.remove_padding();
        let why = if self.has_title { NO_READ } else { NO_TITLE };
        let head = if self.has_title { parse_head(&self.line) } else { None };
        let (at_ms, from, bytes) = head.ok_or(Failure::Malformed(self.number, why))?;
        let used = self.line.len() - bytes.len();
        self.line.drain(..used);
        let bytes = self.bytes()?;
        self.unfinished_line = if self.is_whole { None } else { Some((at_ms, from)) };
        Ok(Line::Read(Read { at_ms, from, bytes, line: self.number }))
    }

    /// Returns the next piece of a long line.
    fn go_on(&mut self) -> Result<Option<Read>, Failure> {
        let Some((at_ms, from)) = self.unfinished_line else { return Ok(None) };
        self.fill()?;
        self.remove_padding();
        let bytes = self.bytes()?;
        if self.is_whole {
            self.unfinished_line = None;
        }
        // An empty last piece must not be mistaken for EOF.
        Ok(Some(Read { at_ms, from, bytes, line: self.number })
            .filter(|read| !read.bytes.is_empty()))
    }

    fn remove_padding(&mut self) {
        if self.is_whole && self.line.ends_with(&self.padding) {
            self.line.truncate(self.line.len() - self.padding.len());
        }
    }

    /// Unescapes the buffered piece, leaving an incomplete escape or line ending for the next one.
    fn bytes(&mut self) -> Result<Vec<u8>, Failure> {
        let mut bytes = Vec::with_capacity(self.line.len());
        let rest =
            unescape(&self.line, &mut bytes).ok_or(Failure::Malformed(self.number, NO_ESCAPE))?;
        let mut rest = rest.to_vec();
        if self.is_whole {
            if !rest.is_empty() {
                return Err(Failure::Malformed(self.number, NO_ESCAPE));
            }
        } else if rest.is_empty() {
            // The last bytes may be padding, and the first half of CRLF.
            let whitespace_len = self.line.len() - self.line.trim_ascii_end().len();
            rest = bytes.split_off(bytes.len() - whitespace_len.min(self.padding.len() + 1));
        }
        self.line = rest;
        Ok(bytes)
    }

    /// Reads up to one more piece of the line. Returns `false` at EOF.
    fn fill(&mut self) -> Result<bool, Failure> {
        let count = (&mut self.input).take(PIECE_LEN).read_until(b'\n', &mut self.line)?;
        self.is_whole = self.line.ends_with(b"\n") || (count as u64) < PIECE_LEN;
        if self.line.ends_with(b"\n") {
            self.line.pop();
        }
        if self.is_whole && self.line.ends_with(b"\r") {
            self.line.pop();
        }
        Ok(count > 0)
    }

    /// Drops what is left of a line.
    fn skip_line(&mut self) -> Result<(), Failure> {
        while !self.is_whole {
            self.line.clear();
            self.fill()?;
        }
        self.line.clear();
        Ok(())
    }
}

fn parse_title(title: &[u8]) -> Option<Title> {
    let (name, transport) = core::str::from_utf8(title).ok()?.trim().split_once(' ')?;
    Some(Title { name: name.to_owned(), transport: transport.to_owned() })
}

/// Splits a line into its time, direction and escaped bytes.
fn parse_head(line: &[u8]) -> Option<(u64, Role, &[u8])> {
    let mut words = line.splitn(3, |byte| *byte == b' ');
    let at_ms = core::str::from_utf8(words.next()?).ok()?.parse().ok()?;
    let from = match words.next()? {
        b"c2s" => Role::Client,
        b"s2c" => Role::Server,
        _ => return None,
    };
    Some((at_ms, from, words.next().unwrap_or_default()))
}

/// Reverses `escape_ascii`. Stops at an incomplete escape and returns the remainder.
fn unescape<'a>(mut escaped: &'a [u8], bytes: &mut Vec<u8>) -> Option<&'a [u8]> {
    while let Some((byte, rest)) = escaped.split_first() {
        let (byte, rest) = match (byte, rest) {
            (b'\\', [] | [b'x'] | [b'x', _]) => return Some(escaped),
            (b'\\', [b't', rest @ ..]) => (b'\t', rest),
            (b'\\', [b'n', rest @ ..]) => (b'\n', rest),
            (b'\\', [b'r', rest @ ..]) => (b'\r', rest),
            (b'\\', [b'x', high, low, rest @ ..]) => {
                ((hex_digit(*high)? << 4) | hex_digit(*low)?, rest)
            }
            (b'\\', [byte @ (b'\\' | b'\'' | b'"'), rest @ ..]) => (*byte, rest),
            (b'\\', _) => return None,
            (byte, rest) => (*byte, rest),
        };
        bytes.push(byte);
        escaped = rest;
    }
    Some(escaped)
}

pub(crate) fn hex_digit(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16)?.try_into().ok()
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Input(error)
    }
}
