//! A simple and slow reference decoder, which the real one is compared with.
//!
//! It reads the whole input byte by byte, and reports the error that the earliest byte causes. An error
//! in a header line is reported when its LF is read.

use stomp_proto::codec::{DecodeError, DecodeErrorKind, MalformedHeader, Position};
use stomp_proto::{Command, Version};

use crate::decoding::{Item, Outcome, PlainFrame, Setup};

/// Decodes `bytes`.
pub fn decode(bytes: &[u8], setup: &Setup) -> Outcome {
    let mut reader = Reader { bytes, setup, at: 0, eols: 0 };
    let mut items = Vec::new();
    loop {
        let start = reader.at;
        match reader.item() {
            Ok(Some(item)) => items.push(item),
            Ok(None) => {}
            Err(Stop::NeedMore) => {
                let rest = bytes.get(start..).unwrap_or_default();
                let between = matches!(rest, [] | [b'\r']);
                let offset = bytes.len() as u64;
                let position = position(rest, rest.len());
                let kind = DecodeErrorKind::Truncated;
                let truncated = DecodeError { kind, offset, position };
                let finish = if between { Ok(()) } else { Err(truncated) };
                return Outcome { items, rest: Ok(rest.to_vec()), finish };
            }
            Err(Stop::Failed { kind, at }) => {
                let frame = bytes.get(start..).unwrap_or_default();
                let position = position(frame, at - start);
                let error = DecodeError { kind, offset: at as u64, position };
                return Outcome { items, rest: Err(error), finish: Err(error) };
            }
        }
    }
}

/// The reason that decoding stopped.
enum Stop {
    NeedMore,
    /// An error at the byte with index `at`.
    Failed {
        kind: DecodeErrorKind,
        at: usize,
    },
}

fn fail<T>(kind: DecodeErrorKind, at: usize) -> Result<T, Stop> {
    Err(Stop::Failed { kind, at })
}

/// Returns the position of byte `at` within its frame.
fn position(frame: &[u8], at: usize) -> Position {
    let (mut start, mut number) = (0, 0);
    for line in frame.split_inclusive(|byte| *byte == b'\n') {
        let end = start + line.len();
        if at < end || !line.ends_with(b"\n") {
            break;
        }
        if number > 0 && matches!(line, b"\n" | b"\r\n") {
            return Position::Body { byte: at - end + 1 };
        }
        start = end;
        number += 1;
    }
    position_in_line(frame.get(start..at).unwrap_or_default(), number)
}

/// Returns the position that follows the bytes `before` in line number `line`.
fn position_in_line(before: &[u8], line: usize) -> Position {
    let byte = before.len() + 1;
    if line == 0 {
        return Position::CommandLine { byte };
    }
    // Only the specification's header names are reported. Any other name could be part of a secret.
    let names = "accept-version ack content-length content-type destination heart-beat host id login \
        message message-id passcode receipt receipt-id selector server session subscription \
        transaction version";
    let text = String::from_utf8_lossy(before);
    let name = names.split(' ').find(|name| text.starts_with(&format!("{name}:")));
    Position::HeaderLine { line, name, byte }
}

struct Reader<'a> {
    bytes: &'a [u8],
    setup: &'a Setup,
    /// The index of the next byte.
    at: usize,
    /// Consecutive line endings, which are limited until a version is set.
    eols: usize,
}

impl Reader<'_> {
    fn byte(&self) -> Result<u8, Stop> {
        self.bytes.get(self.at).copied().ok_or(Stop::NeedMore)
    }

    fn version(&self) -> Option<Version> {
        self.setup.version
    }

    /// Reads the next item. Returns `None` for a NUL between frames.
    fn item(&mut self) -> Result<Option<Item>, Stop> {
        let start = self.at;
        match self.byte()? {
            0 if self.version().is_some() => {
                self.at += 1;
                Ok(None)
            }
            b'\n' | b'\r' => {
                if self.byte()? == b'\r' {
                    self.at += 1;
                }
                if self.byte()? != b'\n' {
                    return fail(DecodeErrorKind::UnknownCommand, self.at);
                }
                self.at += 1;
                self.eols += 1;
                let limit = self.setup.config.limits.max_idle_eols;
                if self.version().is_none() && self.eols > limit {
                    return fail(DecodeErrorKind::TooManyEols { limit }, start);
                }
                Ok(Some(Item::Eol))
            }
            _ => {
                let frame = self.frame()?;
                self.eols = 0;
                Ok(Some(Item::Frame(frame)))
            }
        }
    }

    fn frame(&mut self) -> Result<PlainFrame, Stop> {
        let start = self.at;
        let command = self.command(start)?;
        let mut head = Head { command, headers: Vec::new(), malformed: Vec::new(), length: None };
        loop {
            let line_start = self.at;
            let line = self.line(start)?;
            if line.is_empty() {
                break;
            }
            self.header(&mut head, &line, line_start)?;
        }
        let body = self.body(command, head.length)?;
        Ok(PlainFrame { command, headers: head.headers, malformed: head.malformed, body })
    }

    /// Takes a byte of the head that starts at `start`.
    fn head_byte(&mut self, start: usize) -> Result<u8, Stop> {
        let limits = &self.setup.config.limits;
        let limit = match self.version() {
            Some(_) => limits.max_head_len,
            None => limits.max_connect_head_len,
        };
        let byte = self.byte()?;
        if self.at - start == limit {
            return fail(DecodeErrorKind::HeadTooLong { limit }, self.at);
        }
        self.at += 1;
        Ok(byte)
    }

    fn command(&mut self, start: usize) -> Result<Command, Stop> {
        let mut line = Vec::new();
        loop {
            line.push(self.head_byte(start)?);
            let mut possible = false;
            for command in Command::ALL {
                for eol in ["\n", "\r\n"] {
                    let wanted = format!("{command}{eol}");
                    if wanted.as_bytes() == line {
                        return Ok(command);
                    }
                    possible |= wanted.as_bytes().starts_with(&line);
                }
            }
            if !possible {
                return fail(DecodeErrorKind::UnknownCommand, self.at - 1);
            }
        }
    }

    /// Takes a line of the head, without its LF and one CR before that.
    fn line(&mut self, start: usize) -> Result<Vec<u8>, Stop> {
        let mut line = Vec::new();
        loop {
            match self.head_byte(start)? {
                0 => return fail(DecodeErrorKind::NulInHead, self.at - 1),
                b'\n' => break,
                byte => line.push(byte),
            }
        }
        if line.last() == Some(&b'\r') {
            line.pop();
        }
        Ok(line)
    }

    /// Checks a header line: its syntax, then the number of lines, then `content-length`.
    fn header(&self, head: &mut Head, line: &[u8], start: usize) -> Result<(), Stop> {
        let parsed = self.split(head.command, line);
        let keeps = self.setup.config.malformed_header == MalformedHeader::Keep;
        if let (Err((kind, at)), false) = (&parsed, keeps) {
            return fail(*kind, start + at);
        }
        let limit = self.setup.config.limits.max_headers;
        if head.headers.len() + head.malformed.len() == limit {
            return fail(DecodeErrorKind::TooManyHeaders { limit }, start);
        }
        if let Some(value) = line.strip_prefix(b"content-length:") {
            self.content_length(head, value, start + b"content-length:".len())?;
        }
        let name = line.split_inclusive(|byte| *byte == b':').next().unwrap_or_default();
        let repeats_malformed = head.malformed.iter().any(|earlier| earlier.starts_with(name));
        match parsed {
            Ok(header) if !repeats_malformed => head.headers.push(header),
            _ => head.malformed.push(line.to_vec()),
        }
        Ok(())
    }

    /// Returns the name and value of a header line, or the error and its offset in the line.
    fn split(
        &self,
        command: Command,
        line: &[u8],
    ) -> Result<(String, String), (DecodeErrorKind, usize)> {
        let Some(colon) = line.iter().position(|byte| *byte == b':') else {
            return Err((DecodeErrorKind::MissingColon, line.len()));
        };
        if colon == 0 {
            return Err((DecodeErrorKind::EmptyName, 0));
        }
        if self.version() == Some(Version::V1_2)
            && let Some(at) = line.iter().position(|byte| *byte == b'\r')
        {
            return Err((DecodeErrorKind::StrayCarriageReturn, at));
        }
        let text = core::str::from_utf8(line);
        let text = text.map_err(|error| (DecodeErrorKind::NotUtf8, error.valid_up_to()))?;
        let (name, value) = text.split_once(':').unwrap_or_default();
        let unescape = |text, start| {
            let plain = self.unescape(command, text);
            plain.map_err(|at| (DecodeErrorKind::InvalidEscape, start + at))
        };
        let (name, value) = (unescape(name, 0)?, unescape(value, colon + 1)?);
        if self.version() == Some(Version::V1_0) {
            return Ok((name, value.trim_start_matches([' ', '\t']).to_owned()));
        }
        Ok((name, value))
    }

    /// Returns `text` unescaped, or the offset of an invalid escape.
    fn unescape(&self, command: Command, text: &str) -> Result<String, usize> {
        let exempt = matches!(command, Command::Connect | Command::Stomp | Command::Connected);
        let version = self.version().filter(|version| *version != Version::V1_0 && !exempt);
        let Some(version) = version else {
            return Ok(text.to_owned());
        };
        let mut plain = String::new();
        let mut rest = text.char_indices();
        while let Some((at, character)) = rest.next() {
            if character != '\\' {
                plain.push(character);
                continue;
            }
            match rest.next() {
                Some((_, 'n')) => plain.push('\n'),
                Some((_, 'c')) => plain.push(':'),
                Some((_, '\\')) => plain.push('\\'),
                Some((_, 'r')) if version == Version::V1_2 => plain.push('\r'),
                _ => return Err(at),
            }
        }
        Ok(plain)
    }

    /// Checks and records a `content-length` whose value starts at offset `at`.
    fn content_length(&self, head: &mut Head, value: &[u8], at: usize) -> Result<(), Stop> {
        let keeps = self.setup.config.malformed_header == MalformedHeader::Keep;
        if keeps && head.length.is_some() {
            return Ok(());
        }
        let pads = matches!(self.version(), None | Some(Version::V1_0));
        let digits = match core::str::from_utf8(value) {
            Ok(value) if pads => value.trim_matches([' ', '\t']),
            Ok(value) => value,
            Err(_) => return fail(DecodeErrorKind::InvalidContentLength, at),
        };
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return fail(DecodeErrorKind::InvalidContentLength, at);
        }
        // Parsing can only fail by overflow here.
        let bytes = digits.parse().unwrap_or(u64::MAX);
        match head.length {
            Some((first, _)) if first != bytes => {
                fail(DecodeErrorKind::ConflictingContentLength, at)
            }
            Some(_) => Ok(()),
            None => {
                head.length = Some((bytes, at));
                Ok(())
            }
        }
    }

    /// Reads the body and its terminating NUL.
    fn body(&mut self, command: Command, length: Option<(u64, usize)>) -> Result<Vec<u8>, Stop> {
        let may_have_body = matches!(command, Command::Send | Command::Message | Command::Error);
        let limits = &self.setup.config.limits;
        let limit = match self.version() {
            None if command != Command::Error => limits.max_connect_head_len,
            _ => limits.max_body_len,
        };
        let counted = if may_have_body { length } else { None };
        if let Some((bytes, at)) = counted
            && bytes > limit as u64
        {
            return fail(DecodeErrorKind::BodyTooLong { limit }, at);
        }
        let mut body = Vec::new();
        loop {
            let byte = self.byte()?;
            match counted {
                Some((bytes, _)) if (body.len() as u64) < bytes => {}
                _ if byte == 0 => break,
                Some(_) => return fail(DecodeErrorKind::MissingNul, self.at),
                None if !may_have_body && self.version() > Some(Version::V1_0) => {
                    return fail(DecodeErrorKind::UnexpectedBody, self.at);
                }
                None if body.len() == limit => {
                    return fail(DecodeErrorKind::BodyTooLong { limit }, self.at);
                }
                None => {}
            }
            body.push(byte);
            self.at += 1;
        }
        self.at += 1;
        // On 1.0 such a body is ignored; before a version is set the session decides.
        if !may_have_body && self.version() == Some(Version::V1_0) {
            body.clear();
        }
        Ok(body)
    }
}

/// The part of a head that has been read.
struct Head {
    command: Command,
    headers: Vec<(String, String)>,
    malformed: Vec<Vec<u8>>,
    /// The first `content-length`, and the offset of its value.
    length: Option<(u64, usize)>,
}
