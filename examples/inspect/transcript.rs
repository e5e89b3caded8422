//! Transcripts: text files that hold recorded connections, both directions, without loss.

use core::mem;
use std::io::{self, BufRead, Read as _};

use stomp_proto::frame::Role;

/// What can be wrong with a line.
const NO_TITLE: &str = "expected `connection NAME tcp` or `connection NAME ws`";
const NO_READ: &str =
    "expected milliseconds, c2s or s2c, and the bytes, with one blank between them";
const NO_ESCAPE: &str =
    "a backslash needs n, r, t, a backslash, a quote, or x and two digits behind it";

/// Bytes of a line that are held at once. What a longer line holds comes in several reads.
const PIECE_LEN: u64 = 16 << 10;

/// Whether input that starts so is a transcript, also one whose first lines are missing.
pub(crate) fn is_transcript(start: &[u8]) -> bool {
    let start = start.trim_ascii_start();
    start.starts_with(b"#") || start.starts_with(b"connection ") || parse_head(start).is_some()
}

/// Reads a transcript piece by piece.
#[derive(Debug)]
pub(crate) struct Reader<R> {
    input: R,
    /// What is not yet used of the line.
    line: Vec<u8>,
    /// Whether the end of the line was reached.
    is_whole: bool,
    /// Of the line, counted from 1.
    number: usize,
    /// When and from where the rest of the line came.
    going_on: Option<(u64, Role)>,
    /// Whether a connection was named: a read belongs to one.
    has_title: bool,
}

/// What a line says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Line {
    /// A connection begins.
    Connection(Title),
    /// Something arrived, or a part of it.
    Read(Read),
}

/// Which connection it was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Title {
    pub(crate) name: String,
    /// `tcp` or `ws`.
    pub(crate) transport: String,
}

/// What arrived from one end at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Read {
    pub(crate) at_ms: u64,
    pub(crate) from: Role,
    /// Empty: the end of that direction.
    pub(crate) bytes: Vec<u8>,
    /// Where it stands, counted from 1.
    pub(crate) line: usize,
}

/// Why a transcript cannot be read on.
#[derive(Debug)]
pub(crate) enum Trouble {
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
            going_on: None,
            has_title: false,
        }
    }

    /// What the next line says; `None`: that was the last one.
    pub(crate) fn next_line(&mut self) -> Result<Option<Line>, Trouble> {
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

    fn parse(&mut self) -> Result<Line, Trouble> {
        if let Some(title) = self.line.strip_prefix(b"connection ") {
            let title = parse_title(title).filter(|_| self.is_whole);
            let title = title.ok_or(Trouble::Malformed(self.number, NO_TITLE))?;
            self.has_title = true;
            return Ok(Line::Connection(title));
        }
        let why = if self.has_title { NO_READ } else { NO_TITLE };
        let head = parse_head(&self.line).filter(|_| self.has_title);
        let (at_ms, from, bytes) = head.ok_or(Trouble::Malformed(self.number, why))?;
        let used = self.line.len() - bytes.len();
        self.line.drain(..used);
        let bytes = self.bytes()?;
        self.going_on = Some((at_ms, from)).filter(|_| !self.is_whole);
        Ok(Line::Read(Read { at_ms, from, bytes, line: self.number }))
    }

    /// The next piece of a line that is too long for one.
    fn go_on(&mut self) -> Result<Option<Read>, Trouble> {
        let Some((at_ms, from)) = self.going_on else { return Ok(None) };
        self.fill()?;
        let bytes = self.bytes()?;
        if self.is_whole {
            self.going_on = None;
        }
        // Nothing more is no end of the direction.
        Ok(Some(Read { at_ms, from, bytes, line: self.number })
            .filter(|read| !read.bytes.is_empty()))
    }

    /// Takes what the piece holds, all but the start of an escape or line end at its end.
    fn bytes(&mut self) -> Result<Vec<u8>, Trouble> {
        let mut bytes = Vec::with_capacity(self.line.len());
        let rest =
            unescape(&self.line, &mut bytes).ok_or(Trouble::Malformed(self.number, NO_ESCAPE))?;
        let mut rest = rest.to_vec();
        if self.is_whole {
            if !rest.is_empty() {
                return Err(Trouble::Malformed(self.number, NO_ESCAPE));
            }
        } else if rest.is_empty() && self.line.ends_with(b"\r") {
            // Perhaps that of the line end.
            bytes.pop();
            rest.push(b'\r');
        }
        self.line = rest;
        Ok(bytes)
    }

    /// Reads on in the line, a piece at most; `false`: the input ended.
    fn fill(&mut self) -> Result<bool, Trouble> {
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
    fn skip_line(&mut self) -> Result<(), Trouble> {
        while !mem::replace(&mut self.is_whole, true) {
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

/// What stands in front of the bytes of a read, and them.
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

/// Undoes `escape_ascii`, up to an escape that is not whole: that is the answer.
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

impl From<io::Error> for Trouble {
    fn from(error: io::Error) -> Self {
        Self::Input(error)
    }
}
