//! The configuration of a decoder, and the rules that follow from it and from the version.

use super::limits::Limits;
use crate::frame::{Command, MAX_HEAD_LEN};
use crate::version::Version;

/// The configuration of a [`Decoder`](super::Decoder) or [`Scanner`](super::Scanner). The default is for a
/// server.
///
/// ```
/// use stomp_proto::codec::{DecoderConfig, Limits};
/// let config = DecoderConfig { limits: Limits::CLIENT, ..DecoderConfig::default() };
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecoderConfig {
    /// How much the peer can make the decoder keep. Default: [`Limits::SERVER`].
    pub limits: Limits,
    /// What to do with malformed header lines. Default: [`MalformedHeader::Reject`].
    pub malformed_header: MalformedHeader,
}

impl Default for DecoderConfig {
    fn default() -> Self {
        Self { limits: Limits::SERVER, malformed_header: MalformedHeader::default() }
    }
}

/// What to do with a header line that has no colon, an empty name, an undefined escape, invalid UTF-8, or on
/// 1.2 a CR inside.
///
/// A NUL in a head and an invalid `content-length` are always errors, so that both ends agree where a frame
/// ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MalformedHeader {
    /// Such a line is an error. For servers.
    #[default]
    Reject,
    /// The frame is decoded without the line, which
    /// [`Frame::malformed_headers`](crate::Frame::malformed_headers) returns. If `content-length` entries
    /// contradict each other, the first counts.
    ///
    /// For clients: brokers relay such lines, so with [`Reject`](Self::Reject) one bad producer would
    /// disconnect every consumer.
    Keep,
}

/// The rules under which frames are decoded.
///
/// Invariant: the limits for a head are at most [`MAX_HEAD_LEN`].
#[derive(Clone, Debug)]
pub(super) struct Rules {
    /// `None` before the version is known.
    pub(super) version: Option<Version>,
    pub(super) malformed_header: MalformedHeader,
    pub(super) limits: Limits,
}

impl Rules {
    /// The rules before the version is known.
    pub(super) fn new(config: DecoderConfig) -> Self {
        let DecoderConfig { mut limits, malformed_header } = config;
        for limit in [&mut limits.max_head_len, &mut limits.max_connect_head_len] {
            *limit = (*limit).min(MAX_HEAD_LEN);
        }
        Self { version: None, malformed_header, limits }
    }

    pub(super) fn max_head_len(&self) -> usize {
        match self.version {
            Some(_) => self.limits.max_head_len,
            None => self.limits.max_connect_head_len,
        }
    }

    /// The body of a CONNECT has the limit of its head. The body of an ERROR before login has the usual
    /// limit: it can explain why the login failed.
    pub(super) fn max_body_len(&self, command: Command) -> usize {
        match self.version {
            None if command != Command::Error => self.limits.max_connect_head_len,
            _ => self.limits.max_body_len,
        }
    }
}
