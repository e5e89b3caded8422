//! Maps the end of a session to a WebSocket close code (RFC 6455, 7.4.1).

use stomp_proto::codec::DecodeErrorKind;
use stomp_proto::server::ErrorResponse;
use stomp_proto::{CloseReason, ProtocolError};
use tokio_tungstenite::tungstenite::error::{
    CapacityError, Error, ProtocolError as WebSocketError,
};
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use crate::backend::{Cause, Failure};

const SEE_MAX_SIZE: &str = "that is --max-message-size and 64 KiB for the headers";

/// The code and reason of a Close frame. The TCP transport ignores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Closing {
    code: CloseCode,
    reason: String,
}

impl Closing {
    /// Chooses the WebSocket close code for a session that has ended. `cause` is that of the
    /// broker's own ERROR, if it sent one.
    ///
    /// 1003 is not used because both text and binary are accepted, 1010 is for clients, and 1012
    /// would promise a restart.
    pub(crate) fn of(reason: &CloseReason, cause: Option<Cause>) -> Self {
        match reason {
            // After `Eof` or `Lost` the peer does not see the code.
            CloseReason::Disconnected | CloseReason::Eof | CloseReason::Lost => Self::normal(),
            CloseReason::Protocol(error) => Self::new(code_of_fault(error), "STOMP protocol error"),
            CloseReason::Failed { message } => {
                Self::new(code_of(cause.unwrap_or(Cause::Internal)), message)
            }
            // All other close reasons of a server session are timeouts.
            reason => Self::new(code_of(Cause::TimedOut), &reason.to_string()),
        }
    }

    pub(crate) fn normal() -> Self {
        Self::new(CloseCode::Normal, "")
    }

    fn new(code: CloseCode, reason: &str) -> Self {
        // RFC 6455, 5.5: a control frame has up to 125 bytes, and two of them are the code.
        let fits = |(start, character): &(usize, char)| start + character.len_utf8() <= 123;
        let reason = reason.char_indices().take_while(fits).map(|(_, character)| character);
        Self { code, reason: reason.collect() }
    }

    pub(super) fn is_shutdown(&self) -> bool {
        self.code == CloseCode::Away
    }

    pub(super) fn frame(&self) -> CloseFrame {
        CloseFrame { code: self.code, reason: self.reason.as_str().into() }
    }
}

/// Returns the close code for a STOMP protocol error.
fn code_of_fault(error: &ProtocolError) -> CloseCode {
    use DecodeErrorKind::{BodyTooLong, HeadTooLong, TooManyHeaders};

    match error {
        ProtocolError::Decode(error) => match error.kind {
            HeadTooLong { .. } | TooManyHeaders { .. } | BodyTooLong { .. } => CloseCode::Size,
            _ => CloseCode::Protocol,
        },
        ProtocolError::LimitExceeded(_) => code_of(Cause::LimitExceeded),
        _ => CloseCode::Protocol,
    }
}

fn code_of(cause: Cause) -> CloseCode {
    match cause {
        // Web pages stop reconnecting at 1008, so it is only for what a reconnect cannot repair.
        Cause::AccessDenied | Cause::LimitExceeded => CloseCode::Policy,
        Cause::Refused | Cause::TimedOut | Cause::Internal => CloseCode::Error,
        Cause::NoCapacity => CloseCode::Again,
        Cause::ShuttingDown => CloseCode::Away,
    }
}

/// A violation of the WebSocket protocol or its limits by the client.
#[derive(Debug)]
pub(crate) struct Fault {
    code: CloseCode,
    message: &'static str,
    explanation: String,
}

impl Fault {
    /// Classifies an error. Returns `None` if the connection is lost, so that nothing can be
    /// reported.
    pub(super) fn of(error: &Error) -> Option<Self> {
        let (code, message) = match error {
            Error::Protocol(WebSocketError::ResetWithoutClosingHandshake) => return None,
            Error::Protocol(_) => (CloseCode::Protocol, "WebSocket protocol error"),
            Error::Utf8(_) => (CloseCode::Invalid, "WebSocket text is not UTF-8"),
            Error::Capacity(_) => (CloseCode::Size, "WebSocket message too large"),
            _ => return None,
        };
        let explanation = match error {
            // The full length of a fragmented message is unknown, so report only the limit.
            Error::Capacity(CapacityError::MessageTooLong { max_size, .. }) => {
                format!("a WebSocket message may have up to {max_size} bytes\n{SEE_MAX_SIZE}\n")
            }
            error => format!("{error}\n"),
        };
        Some(Self { code, message, explanation })
    }

    pub(super) fn too_large_before_login(limit: usize) -> Self {
        let explanation =
            format!("a WebSocket message may have up to {limit} bytes before CONNECTED\n");
        Self { code: CloseCode::Size, message: "WebSocket message too large", explanation }
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.code == CloseCode::Size
    }

    /// Returns the failure that reports the fault. The transport closes with the fault's own code.
    pub(crate) fn failure(&self) -> Failure {
        Failure::new(
            Cause::Refused,
            ErrorResponse::new(self.message).explanation(&*self.explanation),
        )
    }

    pub(super) fn closing(&self) -> Closing {
        Closing::new(self.code, self.message)
    }
}

#[cfg(test)]
mod tests {
    use stomp_proto::codec::{DecodeError, Position};
    use stomp_proto::{Command, ForeignProtocol, LimitExceeded, LimitKind};

    use super::*;

    fn code(reason: &CloseReason) -> u16 {
        Closing::of(reason, None).frame().code.into()
    }

    #[test]
    fn close_reasons_map_to_close_codes() {
        let position = Position::Body { byte: 1 };
        let decode = |kind| ProtocolError::Decode(DecodeError { kind, offset: 7, position });
        let limit = LimitExceeded { kind: LimitKind::Transactions, max: 1 };
        for (error, expected) in [
            (decode(DecodeErrorKind::BodyTooLong { limit: 1 }), 1009),
            (decode(DecodeErrorKind::HeadTooLong { limit: 1 }), 1009),
            (decode(DecodeErrorKind::TooManyHeaders { limit: 1 }), 1009),
            (decode(DecodeErrorKind::NotUtf8), 1002),
            (decode(DecodeErrorKind::Truncated), 1002),
            (ProtocolError::NotConnected(Command::Send), 1002),
            (ProtocolError::Foreign(ForeignProtocol::Http), 1002),
            (ProtocolError::LimitExceeded(limit), 1008),
        ] {
            assert_eq!(code(&CloseReason::Protocol(error.clone())), expected, "{error}");
        }
        for (reason, expected) in [
            (CloseReason::Disconnected, 1000),
            (CloseReason::TimedOut, 1011),
            (CloseReason::PeerSilent, 1011),
        ] {
            assert_eq!(code(&reason), expected, "{reason}");
        }
        for (cause, expected) in [
            (Cause::ShuttingDown, 1001),
            (Cause::AccessDenied, 1008),
            (Cause::LimitExceeded, 1008),
            (Cause::Refused, 1011),
            (Cause::TimedOut, 1011),
            (Cause::Internal, 1011),
            (Cause::NoCapacity, 1013),
        ] {
            let frame =
                Closing::of(&CloseReason::Failed { message: "why".into() }, Some(cause)).frame();
            assert_eq!((frame.code.into(), &*frame.reason), (expected, "why"), "{cause:?}");
        }
    }

    #[test]
    fn a_reason_fits_into_a_control_frame() {
        let message = format!("{}\u{20ac}", "x".repeat(122));
        let reason = CloseReason::Failed { message: (*message).into() };
        assert_eq!(Closing::of(&reason, None).frame().reason, "x".repeat(122));
    }
}
