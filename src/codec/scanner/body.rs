//! Finds the end of a frame's body, by its `content-length` or by its NUL.

use super::{Body, Layout, Phase, ScanResult, Scanner};
use crate::codec::error::DecodeErrorKind::{BodyTooLong, MissingNul, UnexpectedBody};
use crate::codec::error::FrameError;
use crate::frame::Command;
use crate::frame::search::contains;
use crate::frame::text::is_line_ending;
use crate::version::Version;

/// The longest read for which an inline search for NUL is used instead of `memchr`.
const SHORT: usize = 64;

impl Scanner {
    /// Returns `true` if `buffer` still ends inside the current body, so that [`Scanner::scan`] can
    /// be skipped. This is the fast path for a large body that arrives in many reads.
    #[inline]
    pub(in crate::codec) fn skip_body(&mut self, buffer: &[u8]) -> bool {
        match &mut self.phase {
            Phase::CountedBody { head_len, len, .. } => {
                buffer.len().checked_sub(*head_len).is_some_and(|received| received <= *len)
            }
            Phase::BodyToNul { searched, max_nul, .. } => match buffer.get(*searched..) {
                Some(new)
                    if new.len() <= SHORT && buffer.len() <= *max_nul && !contains(new, 0) =>
                {
                    *searched = buffer.len();
                    true
                }
                _ => false,
            },
            Phase::BetweenFrames | Phase::Head | Phase::Failed(_) => false,
        }
    }

    /// Finds the end of a frame whose head is complete.
    #[inline]
    pub(super) fn read_body(
        &mut self,
        buffer: &[u8],
        command: Command,
        head_len: usize,
    ) -> Result<ScanResult, FrameError> {
        // Ignore `content-length` on a command without a body: some clients copy the headers of a
        // MESSAGE into their ACK.
        let length = if command.may_have_body() { self.head.content_length } else { None };
        let Some(length) = length else {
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
    pub(super) fn find_end(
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

    /// Searches for the NUL that ends a body without `content-length`.
    #[inline]
    pub(super) fn find_nul(
        &mut self,
        buffer: &[u8],
        command: Command,
        head_len: usize,
        searched: usize,
    ) -> Result<ScanResult, FrameError> {
        let body = match (command.may_have_body(), self.rules.version) {
            // Before the handshake the version may still turn out to be 1.0, which tolerates a body
            // on any command, so the session decides.
            (true, _) | (false, None) => Body::Deliver,
            // STOMP 1.0 ignores an unexpected body instead of rejecting it.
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
                    Some(_) => self.read_unexpected_body(buffer, command, head_len, searched),
                };
            }
        };
        let limit = self.rules.max_body_len(command);
        let max_nul = head_len.saturating_add(limit);
        // Search one byte beyond the body limit, where the terminating NUL may be.
        let window = buffer.get(..=max_nul).unwrap_or(buffer);
        debug_assert!((head_len..=window.len()).contains(&searched), "the search is in the body");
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

    /// Rejects the body of a frame that must not have one, unless it is blank and the rules ignore
    /// that.
    #[cold]
    #[inline(never)]
    fn read_unexpected_body(
        &mut self,
        buffer: &[u8],
        command: Command,
        head_len: usize,
        searched: usize,
    ) -> Result<ScanResult, FrameError> {
        let unexpected = FrameError::new(UnexpectedBody, head_len);
        if !self.rules.ignores_blank_body {
            return Err(unexpected);
        }
        let limit = self.rules.max_body_len(command);
        let max_nul = head_len.saturating_add(limit);
        let window = buffer.get(..=max_nul).unwrap_or(buffer);
        let unsearched = window.iter().skip(searched);
        let end = searched + unsearched.take_while(|byte| is_line_ending(**byte)).count();
        match window.get(end) {
            Some(0) => Ok(self.end_frame(command, head_len, end - head_len, Body::Drop)),
            Some(_) => Err(unexpected),
            None if buffer.len() > max_nul => Err(FrameError::new(BodyTooLong { limit }, max_nul)),
            None => {
                // This `max_nul` disables `skip_body`, which would skip any byte but NUL.
                self.phase =
                    Phase::BodyToNul { command, head_len, searched: end, max_nul: head_len };
                Ok(ScanResult::NeedMore)
            }
        }
    }

    /// Resets the state for the next frame, and returns the layout of the completed one.
    #[inline]
    fn end_frame(
        &mut self,
        command: Command,
        head_len: usize,
        len: usize,
        body: Body,
    ) -> ScanResult {
        debug_assert!(head_len <= self.rules.max_head_len(), "the head is within its limit");
        debug_assert!(len <= self.rules.max_body_len(command), "the body is within its limit");
        self.phase = Phase::BetweenFrames;
        self.eols = 0;
        let encoding = self.head.encoding(&self.rules);
        ScanResult::Frame(Layout { command, encoding, head_len, len, body })
    }
}
