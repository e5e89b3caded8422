//! Finds frames in a buffer that the caller owns. No byte is searched twice.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::config::{DecoderConfig, Rules};
use super::error::DecodeErrorKind::{
    BodyTooLong, MissingNul, TooManyEols, Truncated, UnexpectedBody, UnknownCommand,
};
use super::error::{DecodeError, FrameError, Position};
use super::head::Head;
use super::limits::Limits;
use super::special_bytes::has_nul;
use crate::frame::{Command, FrameRef, HeaderEncoding, Headers, Span};
use crate::version::Version;

/// Finds frames in a buffer of the caller, without copying the bytes.
///
/// Pass all bytes that are not consumed yet to each call. After [`Step::NeedMore`], pass the same bytes with
/// more appended: the search continues where it stopped.
///
/// ```
/// use stomp_proto::Version;
/// use stomp_proto::codec::{DecoderConfig, Scanner, Step};
/// # fn main() -> Result<(), stomp_proto::codec::DecodeError> {
/// let mut scanner = Scanner::new(DecoderConfig::default());
/// scanner.set_version(Version::V1_2);
/// let mut buffer = &b"\nSEND\ndestination:/queue/a\n\nhi\0BEG"[..];
/// loop {
///     let consumed = match scanner.advance(buffer)? {
///         Step::NeedMore => break,
///         Step::Eol { consumed } | Step::Nul { consumed } => consumed,
///         Step::Frame { consumed, frame } => {
///             assert_eq!(frame.header("destination").as_deref(), Some("/queue/a"));
///             assert_eq!(frame.body(), b"hi");
///             consumed
///         }
///     };
///     buffer = &buffer[consumed..];
/// }
/// assert_eq!(buffer, b"BEG");
/// # Ok(())
/// # }
/// ```
// Invariant: `head` describes the frame at the start of the buffer unless `phase` is
// `Phase::BetweenFrames`. `failure` is `None` until `phase` is `Phase::DecodingFailed`.
#[derive(Debug)]
pub struct Scanner {
    rules: Rules,
    /// The number of bytes that were consumed, saturating: the offset of the buffer in the stream.
    offset: u64,
    /// Line ends in a row; counted only before the version is known.
    eols: u32,
    /// Line ends between frames that a session has skipped, modulo 2^32: a plain addition, because
    /// heart-beats are on the fastest path.
    skipped_eols: u32,
    phase: Phase,
    head: Head,
    /// The error, once the caller has read it. In a box to keep the scanner small.
    failure: Option<Box<DecodeError>>,
}

/// What is at the start of the buffer.
#[derive(Debug)]
pub enum Step<'a> {
    /// Nothing complete: call again with more bytes.
    NeedMore,
    /// A line end between frames. A heart-beat is such a line end.
    Eol {
        /// How many bytes to remove from the start of the buffer.
        consumed: usize,
    },
    /// NULs between frames. Ignore them.
    Nul {
        /// How many bytes to remove from the start of the buffer.
        consumed: usize,
    },
    /// A frame.
    Frame {
        /// How many bytes to remove from the start of the buffer.
        consumed: usize,
        /// The frame.
        frame: FrameRef<'a>,
    },
}

/// Which part of the stream comes next. Positions are relative to the start of the frame.
#[derive(Clone, Copy, Debug)]
enum Phase {
    BetweenFrames,
    Head,
    /// A body whose length is known.
    CountedBody {
        command: Command,
        head_len: usize,
        len: usize,
    },
    /// A body up to the first NUL. There is none before `searched`, and it must not be behind `max_nul`.
    BodyToNul {
        command: Command,
        head_len: usize,
        searched: usize,
        max_nul: usize,
    },
    DecodingFailed(FrameError),
}

impl Scanner {
    /// A scanner at the start of a stream, before the version is known.
    #[must_use]
    pub fn new(config: DecoderConfig) -> Self {
        Self {
            rules: Rules::new(config),
            offset: 0,
            eols: 0,
            skipped_eols: 0,
            phase: Phase::BetweenFrames,
            head: Head::new(),
            failure: None,
        }
    }

    /// Sets the version. Its rules apply to all following frames, and to the frame that is being received.
    ///
    /// Before that, nothing is unescaped or trimmed, and heads and bodies are limited by
    /// [`Limits::max_connect_head_len`]. The body of an ERROR is not: a server that uses a scanner without a
    /// session should check the [command](Self::command).
    pub fn set_version(&mut self, version: Version) {
        self.rules.version = Some(version);
        if !self.has_failed() {
            // The start of a frame was read under other rules: read it again.
            self.phase = Phase::BetweenFrames;
        }
    }

    /// Finds what is at the start of `buffer`.
    ///
    /// # Errors
    ///
    /// The bytes break the protocol or a limit. Every later call returns the same error.
    #[inline]
    pub fn advance<'a>(&'a mut self, buffer: &'a [u8]) -> Result<Step<'a>, DecodeError> {
        if self.skip_body(buffer) {
            return Ok(Step::NeedMore);
        }
        Ok(match self.scan(buffer).map_err(|_| self.failure(buffer))? {
            ScanResult::NeedMore => Step::NeedMore,
            ScanResult::Eol { consumed } => Step::Eol { consumed },
            ScanResult::Nul { consumed } => Step::Nul { consumed },
            ScanResult::Frame(layout) => {
                Step::Frame { consumed: layout.consumed(), frame: self.frame(layout, buffer) }
            }
        })
    }

    /// Reports that the stream has ended, with `rest` not consumed.
    ///
    /// # Errors
    ///
    /// [`Truncated`] inside a frame, or the error that ended decoding before.
    pub fn finish(&self, rest: &[u8]) -> Result<(), DecodeError> {
        match self.phase {
            Phase::DecodingFailed(_) => Err(self.known_failure(rest)),
            Phase::BetweenFrames if matches!(rest, [] | [b'\r']) => Ok(()),
            _ => Err(self.error(FrameError::new(Truncated, rest.len()), rest)),
        }
    }

    /// The command of the frame that is being received, once its line is complete.
    #[must_use]
    pub fn command(&self) -> Option<Command> {
        match self.phase {
            Phase::Head => self.head.command,
            Phase::CountedBody { command, .. } | Phase::BodyToNul { command, .. } => Some(command),
            Phase::BetweenFrames | Phase::DecodingFailed(_) => None,
        }
    }

    /// Whether the buffer starts between two frames.
    #[inline]
    pub(super) fn is_between_frames(&self) -> bool {
        matches!(self.phase, Phase::BetweenFrames)
    }

    /// Whether decoding has failed.
    #[inline]
    pub(super) fn has_failed(&self) -> bool {
        matches!(self.phase, Phase::DecodingFailed(_))
    }

    /// Consumes a heart-beat that is the whole input. Returns `false`, and does nothing, before the version is
    /// known: then line ends are limited.
    #[inline]
    pub(super) fn skip_heart_beat(&mut self) -> bool {
        if self.rules.version.is_none() {
            return false;
        }
        self.offset = self.at(1);
        self.note_eol();
        true
    }

    /// Counts a line end that a session skips.
    #[inline]
    pub(super) fn note_eol(&mut self) {
        self.skipped_eols = self.skipped_eols.wrapping_add(1);
    }

    pub(super) fn skipped_eols(&self) -> u32 {
        self.skipped_eols
    }

    pub(super) fn limits(&self) -> &Limits {
        &self.rules.limits
    }

    /// The offset of the buffer in the stream.
    pub(super) fn offset(&self) -> u64 {
        self.offset
    }

    /// Frees the memory for the headers of the last frame.
    pub(super) fn shrink(&mut self) {
        self.head.spans = Vec::new();
    }

    pub(super) fn spans(&self) -> &[Span] {
        &self.head.spans
    }

    /// The headers of the frame that was found.
    #[inline]
    pub(super) fn headers<'a>(&'a self, layout: Layout, buffer: &'a [u8]) -> Headers<'a> {
        let head = buffer.get(..layout.head_len).unwrap_or_default();
        Headers::new(head, self.spans(), layout.encoding)
    }

    #[inline]
    fn frame<'a>(&'a self, layout: Layout, buffer: &'a [u8]) -> FrameRef<'a> {
        let (head, rest) = buffer.split_at_checked(layout.head_len).unwrap_or_default();
        let body = match layout.body {
            Body::Deliver => rest.get(..layout.len).unwrap_or_default(),
            Body::Drop => &[],
        };
        FrameRef::new(layout.command, Headers::new(head, self.spans(), layout.encoding), body)
    }

    /// Finds what is at the start of `buffer`, and counts it as consumed.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "each caller matches the result again")]
    pub(super) fn scan(&mut self, buffer: &[u8]) -> Result<ScanResult, FrameError> {
        let found = self.step(buffer);
        match &found {
            Ok(ScanResult::NeedMore) => {}
            Ok(ScanResult::Eol { consumed } | ScanResult::Nul { consumed }) => {
                self.offset = self.at(*consumed);
            }
            Ok(ScanResult::Frame(layout)) => self.offset = self.at(layout.consumed()),
            Err(error) => self.phase = Phase::DecodingFailed(*error),
        }
        found
    }

    /// Skips a read that lies in the middle of a body, as most reads of a large one do. Returns whether it
    /// did: then [`Scanner::scan`] would find nothing.
    #[inline]
    pub(super) fn skip_body(&mut self, buffer: &[u8]) -> bool {
        match &mut self.phase {
            Phase::CountedBody { head_len, len, .. } => {
                buffer.len().checked_sub(*head_len).is_some_and(|received| received <= *len)
            }
            Phase::BodyToNul { searched, max_nul, .. } => match buffer.get(*searched..) {
                Some(new) if new.len() <= SHORT && buffer.len() <= *max_nul && !has_nul(new) => {
                    *searched = buffer.len();
                    true
                }
                _ => false,
            },
            Phase::BetweenFrames | Phase::Head | Phase::DecodingFailed(_) => false,
        }
    }

    #[inline]
    fn step(&mut self, buffer: &[u8]) -> Result<ScanResult, FrameError> {
        if self.is_between_frames() {
            if let Some(found) = self.scan_between_frames(buffer)? {
                return Ok(found);
            }
        }
        self.read_frame(buffer)
    }

    /// Starts to read a frame, or continues where the last call stopped.
    #[inline(never)]
    fn read_frame(&mut self, buffer: &[u8]) -> Result<ScanResult, FrameError> {
        match self.phase {
            Phase::BetweenFrames => self.head.command = None,
            Phase::Head if !self.head.has_read_more_than(buffer) => {}
            Phase::CountedBody { command, head_len, len } if head_len <= buffer.len() => {
                return self.find_end(buffer, command, head_len, len);
            }
            Phase::BodyToNul { command, head_len, searched, .. } if searched <= buffer.len() => {
                return self.find_nul(buffer, command, head_len, searched);
            }
            Phase::DecodingFailed(error) => return Err(error),
            // The caller has removed bytes that were searched already: the search starts again.
            Phase::Head | Phase::CountedBody { .. } | Phase::BodyToNul { .. } => {
                self.phase = Phase::BetweenFrames;
                return self.step(buffer);
            }
        }
        let Some((command, head_len)) = self.head.advance(buffer, &self.rules)? else {
            self.phase = Phase::Head;
            return Ok(ScanResult::NeedMore);
        };
        self.read_body(buffer, command, head_len)
    }

    /// Finds a line end or NULs; `None` if a frame starts here.
    #[inline]
    fn scan_between_frames(&mut self, buffer: &[u8]) -> Result<Option<ScanResult>, FrameError> {
        let consumed = match buffer {
            [] | [b'\r'] => return Ok(Some(ScanResult::NeedMore)),
            [b'\n', ..] => 1,
            [b'\r', b'\n', ..] => 2,
            // The byte after the CR is the wrong one.
            [b'\r', ..] => return Err(FrameError::new(UnknownCommand, 1)),
            // Large brokers skip NULs too. Before login they may belong to another protocol (OpenWire).
            [0, ..] if self.rules.version.is_some() => {
                let consumed = buffer.iter().take_while(|byte| **byte == 0).count();
                return Ok(Some(ScanResult::Nul { consumed }));
            }
            _ => return Ok(None),
        };
        if self.rules.version.is_none() {
            let limit = self.rules.limits.max_idle_eols;
            if self.eols as usize >= limit {
                return Err(FrameError::new(TooManyEols { limit }, 0));
            }
            self.eols += 1;
        }
        Ok(Some(ScanResult::Eol { consumed }))
    }

    /// The error that ended decoding. `buffer` must be as it was then; later calls ignore it.
    #[cold]
    #[inline(never)]
    pub(super) fn failure(&mut self, buffer: &[u8]) -> DecodeError {
        let error = self.known_failure(buffer);
        self.failure = Some(Box::new(error));
        error
    }

    fn known_failure(&self, buffer: &[u8]) -> DecodeError {
        match (&self.failure, self.phase) {
            (Some(error), _) => **error,
            (None, Phase::DecodingFailed(error)) => self.error(error, buffer),
            // Not reached: the callers have failed.
            (None, _) => self.error(FrameError::new(Truncated, buffer.len()), buffer),
        }
    }

    /// The public error for an error in the frame at the start of `buffer`.
    #[cold]
    #[inline(never)]
    fn error(&self, error: FrameError, buffer: &[u8]) -> DecodeError {
        let FrameError { kind, at } = error;
        let position = Position::locate(buffer, at);
        DecodeError { kind, offset: self.at(at), position }
    }

    fn at(&self, position: usize) -> u64 {
        self.offset.saturating_add(position as u64)
    }
}

/// Up to this length a NUL is searched without calling `memchr`.
const SHORT: usize = 64;

impl Scanner {
    /// Finds the end of a frame whose head is complete.
    #[inline]
    fn read_body(
        &mut self,
        buffer: &[u8],
        command: Command,
        head_len: usize,
    ) -> Result<ScanResult, FrameError> {
        // A `content-length` on a command without a body is ignored: it was copied from a MESSAGE.
        let Some(length) = self.head.content_length.filter(|_| command.may_have_body()) else {
            return self.find_nul(buffer, command, head_len, head_len);
        };
        let limit = self.rules.max_body_len(command);
        match usize::try_from(length.bytes) {
            Ok(len) if len <= limit => self.find_end(buffer, command, head_len, len),
            _ => Err(FrameError::new(BodyTooLong { limit }, length.at)),
        }
    }

    /// Checks the NUL after a body whose length is known.
    #[inline]
    fn find_end(
        &mut self,
        buffer: &[u8],
        command: Command,
        head_len: usize,
        len: usize,
    ) -> Result<ScanResult, FrameError> {
        let nul = head_len.saturating_add(len);
        match buffer.get(nul) {
            None => {
                self.phase = Phase::CountedBody { command, head_len, len };
                Ok(ScanResult::NeedMore)
            }
            Some(0) => Ok(self.end_frame(command, head_len, len, Body::Deliver)),
            Some(_) => Err(FrameError::new(MissingNul, nul)),
        }
    }

    /// Searches the NUL that ends a body of unknown length.
    #[inline]
    fn find_nul(
        &mut self,
        buffer: &[u8],
        command: Command,
        head_len: usize,
        searched: usize,
    ) -> Result<ScanResult, FrameError> {
        let body = match (command.may_have_body(), self.rules.version) {
            // Before the version is known it may turn out to be 1.0: the session decides.
            (true, _) | (false, None) => Body::Deliver,
            // STOMP 1.0 ignores the body of some commands, and never calls a body an error.
            (false, Some(Version::V1_0)) => Body::Drop,
            (false, Some(_)) => {
                return match buffer.get(head_len) {
                    None => {
                        self.phase = Phase::BodyToNul {
                            command,
                            head_len,
                            searched: head_len,
                            max_nul: head_len,
                        };
                        Ok(ScanResult::NeedMore)
                    }
                    Some(0) => Ok(self.end_frame(command, head_len, 0, Body::Deliver)),
                    Some(_) => Err(FrameError::new(UnexpectedBody, head_len)),
                };
            }
        };
        let limit = self.rules.max_body_len(command);
        let max_nul = head_len.saturating_add(limit);
        // One byte more than the limit, for the NUL.
        let window = buffer.get(..=max_nul).unwrap_or(buffer);
        let unsearched = window.get(searched..).unwrap_or_default();
        match memchr::memchr(0, unsearched) {
            Some(found) => {
                let len = searched - head_len + found;
                Ok(self.end_frame(command, head_len, len, body))
            }
            None if buffer.len() > max_nul => Err(FrameError::new(BodyTooLong { limit }, max_nul)),
            None => {
                self.phase =
                    Phase::BodyToNul { command, head_len, searched: window.len(), max_nul };
                Ok(ScanResult::NeedMore)
            }
        }
    }

    /// The whole frame was found.
    #[inline]
    fn end_frame(
        &mut self,
        command: Command,
        head_len: usize,
        len: usize,
        body: Body,
    ) -> ScanResult {
        self.phase = Phase::BetweenFrames;
        self.eols = 0;
        let encoding = self.head.encoding(&self.rules);
        ScanResult::Frame(Layout { command, encoding, head_len, len, body })
    }
}

/// What the scanner found: a [`Step`] without the frame, for the owner of the buffer.
#[derive(Clone, Copy, Debug)]
pub(super) enum ScanResult {
    NeedMore,
    Eol { consumed: usize },
    Nul { consumed: usize },
    Frame(Layout),
}

/// Decoding has failed. The scanner keeps the error, so that the usual result stays small.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DecodingFailed;

/// Where the parts of a frame lie in the buffer.
///
/// Invariant: the buffer starts with `head_len` bytes of head and `len` bytes of body, and a NUL follows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout {
    pub(crate) command: Command,
    pub(super) encoding: HeaderEncoding,
    pub(super) head_len: usize,
    pub(super) len: usize,
    pub(super) body: Body,
}

/// What to do with the bytes between head and NUL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Body {
    Deliver,
    /// 1.0 ignores the body of a command that has none.
    Drop,
}

impl Layout {
    #[inline]
    pub(crate) fn consumed(self) -> usize {
        self.head_len + self.len + 1
    }
}
