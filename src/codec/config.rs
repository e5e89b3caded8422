//! Decoder settings, and the limits that apply before and after the handshake.

use super::limits::Limits;
use crate::frame::{Command, MAX_HEAD_LEN};
use crate::version::Version;

/// Settings for a [`Decoder`](super::Decoder) or [`Scanner`](super::Scanner). The defaults suit a
/// server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecoderConfig {
    /// The size limits for incoming frames. Default: [`Limits::SERVER`].
    pub limits: Limits,
    /// The policy for malformed header lines. Default: [`MalformedHeader::Reject`].
    pub malformed_header: MalformedHeader,
}

impl Default for DecoderConfig {
    fn default() -> Self {
        Self { limits: Limits::SERVER, malformed_header: MalformedHeader::default() }
    }
}

/// Selects how a decoder handles malformed header lines.
///
/// A line is malformed if it has no colon, an empty name, an undefined escape, invalid UTF-8 or, in
/// STOMP 1.2, a CR that is not part of its line ending.
///
/// A NUL in a head and an invalid first `content-length` are always errors for a decoder, so that
/// both ends agree where a frame ends. Only a [`Client`](crate::Client) makes
/// [an exception](crate::ClientConfig::malformed_header).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MalformedHeader {
    /// Fails with a [`DecodeError`](super::DecodeError) at a malformed line. Recommended for
    /// servers.
    #[default]
    Reject,
    /// Decodes the frame, and sets malformed lines aside in
    /// [`Frame::malformed_headers`](crate::Frame::malformed_headers). If `content-length` headers
    /// conflict, the first applies.
    ///
    /// Recommended for clients. Brokers relay such lines, so with [`Reject`](Self::Reject) one
    /// faulty producer would disconnect every consumer.
    Keep,
}

/// A decoder's settings, together with the negotiated version.
///
/// Invariant: the limits for a head are at most [`MAX_HEAD_LEN`].
#[derive(Clone, Debug)]
pub(super) struct Rules {
    /// The negotiated version, or `None` before the handshake.
    pub(super) version: Option<Version>,
    pub(super) malformed_header: MalformedHeader,
    pub(super) limits: Limits,
    /// Whether a MESSAGE's header line with a NUL in its value is set aside as malformed. Only a
    /// client session may do that: a proxy's next hop could end the frame at the NUL.
    pub(super) keeps_nul_values: bool,
    /// Whether a body of only line endings is dropped from a frame that must not have a body.
    pub(super) ignores_blank_body: bool,
}

impl Rules {
    /// Creates the rules that apply before the handshake.
    pub(super) fn new(config: DecoderConfig) -> Self {
        let DecoderConfig { mut limits, malformed_header } = config;
        for limit in [&mut limits.max_head_len, &mut limits.max_connect_head_len] {
            *limit = (*limit).min(MAX_HEAD_LEN);
        }
        Self {
            version: None,
            malformed_header,
            limits,
            keeps_nul_values: false,
            ignores_blank_body: false,
        }
    }

    pub(super) fn max_head_len(&self) -> usize {
        match self.version {
            Some(_) => self.limits.max_head_len,
            None => self.limits.max_connect_head_len,
        }
    }

    /// Returns the body limit for a command. Before the handshake, `max_connect_head_len` also
    /// limits bodies. ERROR is exempt, because its body may explain why the login failed.
    pub(super) fn max_body_len(&self, command: Command) -> usize {
        match self.version {
            None if command != Command::Error => self.limits.max_connect_head_len,
            _ => self.limits.max_body_len,
        }
    }
}
