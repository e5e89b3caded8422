//! Reads transcripts: lossless text recordings of both directions of a connection.

use std::io;

use hex::FromHex;
use stomp_proto::frame::Role;

use super::lines::Lines;

const NO_TITLE: &str = "expected `connection NAME tcp` or `connection NAME ws`";
const NO_READ: &str =
    "expected milliseconds, c2s or s2c, and the bytes, separated by single spaces";
const NO_ESCAPE: &str =
    "a backslash needs n, r, t, a backslash, a quote, or x and two digits after it";

/// Reads a transcript line by line.
#[derive(Debug)]
pub(crate) struct Reader<R> {
    lines: Lines<R>,
    /// The whitespace after the last `connection` line, or `None` before the first. A recorder writes
    /// none, so an editor or a terminal has added it, and it is not data in the following lines either.
    padding: Option<String>,
}

/// A parsed line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Line {
    /// A connection begins.
    Connection(Title),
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

impl<R: io::Read> Reader<R> {
    pub(crate) fn new(input: R) -> Self {
        Self { lines: Lines::new(input), padding: None }
    }

    /// Parses the next line that is not a comment. Returns `None` at EOF.
    pub(crate) fn next_line(&mut self) -> io::Result<Option<Line>> {
        while let Some(line) = self.lines.next_line()? {
            let line = line.trim_ascii_start();
            if !line.starts_with('#') {
                return self.parse(line).map(Some).map_err(|cause| self.lines.error(cause));
            }
        }
        Ok(None)
    }

    fn parse(&mut self, line: &str) -> Result<Line, &'static str> {
        if let Some(title) = line.strip_prefix("connection ") {
            let (name, transport) = title.trim_ascii().split_once(' ').ok_or(NO_TITLE)?;
            let (_, padding) = title.split_at(title.trim_ascii_end().len());
            self.padding = Some(padding.to_owned());
            return Ok(Line::Connection(Title { name: name.into(), transport: transport.into() }));
        }
        let padding = self.padding.as_deref().ok_or(NO_TITLE)?;
        let line = line.strip_suffix(padding).unwrap_or(line);
        let (at_ms, from, escaped) = parse_head(line).ok_or(NO_READ)?;
        let bytes = unescape(escaped.as_bytes()).ok_or(NO_ESCAPE)?;
        Ok(Line::Read(Read { at_ms, from, bytes, line: self.lines.number }))
    }
}

/// Splits a line into its time, direction and escaped bytes.
fn parse_head(line: &str) -> Option<(u64, Role, &str)> {
    let mut words = line.splitn(3, ' ');
    let at_ms = words.next()?.parse().ok()?;
    let from = match words.next()? {
        "c2s" => Role::Client,
        "s2c" => Role::Server,
        _ => return None,
    };
    Some((at_ms, from, words.next().unwrap_or_default()))
}

/// Reverses `escape_ascii`.
fn unescape(mut escaped: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(escaped.len());
    while let Some((byte, rest)) = escaped.split_first() {
        let (byte, rest) = match (byte, rest) {
            (b'\\', [b't', rest @ ..]) => (b'\t', rest),
            (b'\\', [b'n', rest @ ..]) => (b'\n', rest),
            (b'\\', [b'r', rest @ ..]) => (b'\r', rest),
            (b'\\', [b'x', high, low, rest @ ..]) => {
                let [byte] = <[u8; 1]>::from_hex([*high, *low]).ok()?;
                (byte, rest)
            }
            (b'\\', [byte @ (b'\\' | b'\'' | b'"'), rest @ ..]) => (*byte, rest),
            (b'\\', _) => return None,
            (byte, rest) => (*byte, rest),
        };
        bytes.push(byte);
        escaped = rest;
    }
    Some(bytes)
}
