//! The configuration of a server.

use core::time::Duration;

use super::dialect::Dialect;
use crate::HeartBeatTiming;
use crate::codec::Limits;
use crate::version::{Version, VersionSet};

/// The configuration of a [`Server`](super::Server): a builder.
///
/// ```
/// use stomp_proto::server::{Dialect, ServerConfig};
/// let config = ServerConfig::new().dialect(Dialect::SPEC);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct ServerConfig {
    pub(super) versions: VersionSet,
    pub(super) subprotocol: Option<Version>,
    pub(super) dialect: Dialect,
    pub(super) frame_end: FrameEnd,
    pub(super) limits: Limits,
    pub(super) write_timeout_ms: u32,
    pub(super) heart_beat_timing: HeartBeatTiming,
}

impl ServerConfig {
    /// A server that speaks all versions and accepts what widely used brokers accept.
    pub fn new() -> Self {
        Self {
            versions: VersionSet::ALL,
            subprotocol: None,
            dialect: Dialect::default(),
            frame_end: FrameEnd::default(),
            limits: Limits::SERVER,
            write_timeout_ms: 60_000,
            heart_beat_timing: HeartBeatTiming::default(),
        }
    }

    /// The versions to speak. Default: all.
    pub fn versions(mut self, versions: impl Into<VersionSet>) -> Self {
        self.versions = versions.into();
        self
    }

    /// The version of the WebSocket subprotocol, if the handshake has chosen one: a CONNECT that does not
    /// offer it is refused.
    pub fn subprotocol(mut self, version: impl Into<Option<Version>>) -> Self {
        self.subprotocol = version.into();
        self
    }

    /// How a server reads what the texts leave open, and which deviations it accepts. Default:
    /// [`Dialect::LENIENT`].
    pub fn dialect(mut self, dialect: Dialect) -> Self {
        self.dialect = dialect;
        self
    }

    /// How frames end. Default: [`FrameEnd::Nul`].
    pub fn frame_end(mut self, frame_end: FrameEnd) -> Self {
        self.frame_end = frame_end;
        self
    }

    /// The limits of memory and the timeouts. Default: [`Limits::SERVER`].
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// How long a client may take no byte while the server does not read it because the outbox is full.
    /// Default: 60 s. It counts in whole milliseconds, and is at most 49 days.
    ///
    /// With more than [`Limits::max_outbox_len`] to write, a server handles no frames. When more than
    /// [`Limits::max_inbox_len`] has come meanwhile, it stops reading and cannot see heart-beats. Then this time
    /// runs, anew with each byte that the socket takes. When it is over, the output is discarded, the frames that
    /// have come are delivered, and the session ends with [`CloseReason::TimedOut`](crate::CloseReason::TimedOut).
    pub fn write_timeout(mut self, timeout: Duration) -> Self {
        self.write_timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        self
    }

    /// How early heart-beats are sent, and how late those of the client may come.
    pub fn heart_beat_timing(mut self, timing: HeartBeatTiming) -> Self {
        self.heart_beat_timing = timing;
        self
    }

    /// The versions that this connection can speak.
    pub(super) fn open_versions(&self) -> VersionSet {
        match self.subprotocol {
            Some(version) => self.versions.intersection(version.into()),
            None => self.versions,
        }
    }
}

impl Default for ServerConfig {
    fn default() -> Self {
        Self::new()
    }
}

/// How the frames of a server end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FrameEnd {
    /// With NUL and nothing behind it.
    #[default]
    Nul,
    /// With NUL and LF, as those of many brokers do on TCP.
    ///
    /// Clients skip the LF. The STOMP extension of PHP needs it: it drops the byte behind NUL, whatever it
    /// is.
    NulAndEol,
}
