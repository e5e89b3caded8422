//! The states of a server session. Only this file changes them.

use core::fmt;

use crate::session::HeartBeat;
use crate::version::Version;

/// How far a session has come.
///
/// | phase           | what happens                     | next phase      |
/// |-----------------|----------------------------------|-----------------|
/// | (none)          | the session is made              | `AwaitConnect`  |
/// | `AwaitConnect`  | CONNECT or STOMP is read         | `Answering`     |
/// | `Answering`     | the application accepts          | `Connected`     |
/// | `Connected`     | DISCONNECT is read               | `Disconnecting` |
///
/// The end of the session is not a phase: `Connection::is_closed` tells it, and the phase stays as it
/// was.
#[derive(Clone, Copy)]
pub(super) struct State {
    phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The first frame has to be CONNECT or STOMP.
    AwaitConnect,
    /// CONNECT waits for the answer of the application. Nothing behind it is read.
    Answering(Handshake),
    Connected(Version),
    /// DISCONNECT waits for the answer of the application. Nothing behind it is read.
    Disconnecting(Version),
}

/// What CONNECT settled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Handshake {
    pub(super) version: Version,
    /// The `heart-beat` of the client; `None`: CONNECTED has none either.
    pub(super) heart_beat: Option<HeartBeat>,
}

impl State {
    pub(super) fn new() -> Self {
        Self { phase: Phase::AwaitConnect }
    }

    pub(super) fn connect_read(&mut self, handshake: Handshake) {
        debug_assert_eq!(self.phase, Phase::AwaitConnect, "a second CONNECT is refused");
        self.phase = Phase::Answering(handshake);
    }

    pub(super) fn accepted(&mut self, version: Version) {
        debug_assert!(matches!(self.phase, Phase::Answering(_)), "nothing else is accepted");
        self.phase = Phase::Connected(version);
    }

    pub(super) fn disconnect_read(&mut self, version: Version) {
        debug_assert_eq!(self.phase, Phase::Connected(version), "a second one is not read");
        self.phase = Phase::Disconnecting(version);
    }

    #[inline]
    pub(super) fn phase(self) -> Phase {
        self.phase
    }

    /// The version of the session, once CONNECT was read.
    pub(super) fn version(self) -> Option<Version> {
        match self.phase {
            Phase::AwaitConnect => None,
            Phase::Answering(handshake) => Some(handshake.version),
            Phase::Connected(version) | Phase::Disconnecting(version) => Some(version),
        }
    }

    /// The version that the client knows of: before CONNECTED it does not know how escapes are read.
    pub(super) fn announced_version(self) -> Option<Version> {
        match self.phase {
            Phase::AwaitConnect | Phase::Answering(_) => None,
            Phase::Connected(version) | Phase::Disconnecting(version) => Some(version),
        }
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.phase.fmt(f)
    }
}
