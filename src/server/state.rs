//! The states of a server session.

use crate::session::HeartBeat;
use crate::version::Version;

/// The phase of a server session.
///
/// | state           | what happens                     | next state      |
/// |-----------------|----------------------------------|-----------------|
/// | (none)          | the session is made              | `AwaitConnect`  |
/// | `AwaitConnect`  | CONNECT or STOMP is read         | `Answering`     |
/// | `Answering`     | the application accepts          | `Connected`     |
/// | `Connected`     | DISCONNECT is read               | `Disconnecting` |
///
/// Closing does not change the state. Use `Connection::is_closed` to test for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionState {
    /// The first frame has to be CONNECT or STOMP.
    AwaitConnect,
    /// Reading is paused until the application answers CONNECT.
    Answering(Handshake),
    Connected(Version),
    /// The application has yet to answer DISCONNECT. Further input is ignored.
    Disconnecting(Version),
}

/// The values negotiated from CONNECT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Handshake {
    pub(super) version: Version,
    /// The client's heart-beat offer. `None` means that CONNECTED omits the header.
    pub(super) heart_beat: Option<HeartBeat>,
}

impl SessionState {
    pub(super) fn version(self) -> Option<Version> {
        match self {
            Self::AwaitConnect => None,
            Self::Answering(handshake) => Some(handshake.version),
            Self::Connected(version) | Self::Disconnecting(version) => Some(version),
        }
    }

    /// Returns the version once CONNECTED has announced it. Until then the client cannot know which
    /// escapes apply.
    pub(super) fn announced_version(self) -> Option<Version> {
        match self {
            Self::AwaitConnect | Self::Answering(_) => None,
            Self::Connected(version) | Self::Disconnecting(version) => Some(version),
        }
    }
}
