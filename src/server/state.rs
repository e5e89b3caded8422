//! The states of a server session.

use crate::session::HeartBeat;
use crate::version::Version;

/// How far a session has come.
///
/// | state           | what happens                     | next state      |
/// |-----------------|----------------------------------|-----------------|
/// | (none)          | the session is made              | `AwaitConnect`  |
/// | `AwaitConnect`  | CONNECT or STOMP is read         | `Answering`     |
/// | `Answering`     | the application accepts          | `Connected`     |
/// | `Connected`     | DISCONNECT is read               | `Disconnecting` |
///
/// The end of the session is not a state: `Connection::is_closed` tells it, and the state stays as it
/// was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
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
    /// The version of the session, once CONNECT was read.
    pub(super) fn version(self) -> Option<Version> {
        match self {
            Self::AwaitConnect => None,
            Self::Answering(handshake) => Some(handshake.version),
            Self::Connected(version) | Self::Disconnecting(version) => Some(version),
        }
    }

    /// The version that the client knows of: before CONNECTED it does not know how escapes are read.
    pub(super) fn announced_version(self) -> Option<Version> {
        match self {
            Self::AwaitConnect | Self::Answering(_) => None,
            Self::Connected(version) | Self::Disconnecting(version) => Some(version),
        }
    }
}
