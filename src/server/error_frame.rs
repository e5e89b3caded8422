//! Builds the ERROR frame for a client's protocol violation or timeout.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use super::response::ErrorResponse;
use crate::codec::{DecodeError, DecodeErrorKind, Position};
use crate::frame::text::EscapeRules;
use crate::frame::{Command, SharedStr, name, text};
use crate::session::ProtocolError;
use crate::version::{Version, VersionSet, WHITESPACE};

/// The contents of an ERROR frame.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ErrorFrame {
    /// A short description of the kind of error. Clients match on it, so it must stay stable.
    pub(super) message: String,
    /// A plain text body: what exactly was wrong, and where.
    pub(super) explanation: String,
    /// The supported versions, sent when negotiation fails.
    pub(super) versions: Option<VersionSet>,
    /// Headers that the application added.
    pub(super) headers: Vec<(String, String)>,
}

impl From<ErrorResponse> for ErrorFrame {
    fn from(failure: ErrorResponse) -> Self {
        let ErrorResponse { message, explanation, headers } = failure;
        Self { message, explanation, headers, versions: None }
    }
}

impl ErrorFrame {
    /// Builds the ERROR for a protocol violation. Returns `None` if the client speaks another
    /// protocol that could misread an ERROR.
    ///
    /// The body is the error's `Display` text, so it matches the server's log. Two errors use the
    /// wording of KubeMQ's documentation instead, because clients expect it.
    pub(super) fn of(error: &ProtocolError) -> Option<Self> {
        let message = match error {
            ProtocolError::Foreign(foreign) if !foreign.is_answered() => return None,
            ProtocolError::NoCommonVersion { available, subprotocol, .. } => {
                return Some(Self::unsupported_version(error, *available, *subprotocol));
            }
            ProtocolError::MissingHeader { command: Command::Subscribe, name: name::ID } => {
                return Some(Self::new("invalid subscription", "id header required"));
            }
            ProtocolError::Decode(error) => decode_message(error.kind).into(),
            ProtocolError::AlreadyConnected(_) => "already connected".into(),
            ProtocolError::ServerCommand(command) => format!("unexpected {command}"),
            ProtocolError::NotInVersion { what, version, .. } => {
                format!("{what} on STOMP {version}")
            }
            ProtocolError::NotConnected(_) => "not connected".into(),
            ProtocolError::MissingHeader { name, .. } => format!("missing {name}"),
            ProtocolError::InvalidHeader { name, .. } => format!("invalid {name}"),
            ProtocolError::DuplicateSubscription => "subscription id is in use".into(),
            ProtocolError::UnknownSubscription => "no such subscription".into(),
            ProtocolError::DuplicateTransaction => "transaction was begun already".into(),
            ProtocolError::UnknownTransaction => "no such transaction".into(),
            ProtocolError::UnknownDelivery
            | ProtocolError::AckByMessageId(_)
            | ProtocolError::WrongSubscription(_) => "unknown ack id".into(),
            ProtocolError::LimitExceeded(limit) => {
                format!("more than {} {}", limit.max, limit.kind.unit_and_setting().0)
            }
            ProtocolError::UnexpectedBody(command) => format!("body on {command}"),
            error => format!("{error}"),
        };
        Some(Self { message, explanation: error.to_string(), ..Self::default() })
    }

    /// Like [`ErrorFrame::of`], but prefixes the command and frame number where the error does not
    /// identify the frame, since many can be in flight. CONNECT is frame 1.
    ///
    /// The offending id is not echoed, because any value from the client may be a misplaced
    /// credential.
    #[cold]
    pub(super) fn about(
        command: Command,
        number: u64,
        error: &ProtocolError,
        has_id_prefix: bool,
    ) -> Option<Self> {
        let mut frame = Self::of(error)?;
        let hint = match error {
            // Without a prefix, an id of an earlier session can well be valid in this one.
            ProtocolError::UnknownDelivery if has_id_prefix => {
                "ids do not survive a reconnect, and in this session "
            }
            ProtocolError::UnknownDelivery | ProtocolError::UnknownTransaction => "",
            _ => return Some(frame),
        };
        frame.explanation = format!("{command} (frame {number} of the connection): {hint}{error}");
        Some(frame)
    }

    /// The client did not send a whole CONNECT in time.
    pub(super) fn connect_timeout(after: Duration) -> Self {
        let after = after.as_millis();
        Self::new("connect timeout", format!("no complete CONNECT frame arrived within {after} ms"))
    }

    /// The client sent nothing for `after`, although a heart-beat in each `interval` was agreed.
    pub(super) fn silence(after: Duration, interval: Duration) -> Self {
        let after = after.as_millis();
        let interval = interval.as_millis();
        let explanation =
            format!("nothing received for {after} ms; a heart-beat every {interval} ms was agreed");
        Self::new("heart-beat timeout", explanation)
    }

    fn new(message: &str, explanation: impl Into<String>) -> Self {
        let message = message.into();
        let explanation = explanation.into();
        Self { message, explanation, ..Self::default() }
    }

    /// Returns `message` with control characters replaced. Before CONNECTED, also replaces the
    /// characters whose meaning depends on the version.
    pub(super) fn one_line(&self, version: Option<Version>) -> String {
        let is_replaced = |character: char| {
            character.is_control() || (version.is_none() && matches!(character, ':' | '\\'))
        };
        let line = self.message.replace(is_replaced, " ");
        line.trim_start_matches(WHITESPACE).into()
    }

    /// Lists the versions available on this connection. A `subprotocol` allows only one.
    fn unsupported_version(
        error: &ProtocolError,
        available: VersionSet,
        subprotocol: Option<Version>,
    ) -> Self {
        let explanation = if subprotocol.is_some() {
            error.to_string()
        } else {
            let list = format!("{available}").replace(',', ", ");
            format!("Supported versions are {list}\n")
        };
        let versions = Some(available).filter(|versions| !versions.is_empty());
        Self { versions, ..Self::new("unsupported version", explanation) }
    }
}

/// Returns whether the command that starts `unread` was rejected for a lower-case letter.
///
/// Bytes after the error are ignored, so that the result does not depend on the size of reads.
pub(super) fn is_wrong_case(error: &ProtocolError, unread: &[u8]) -> bool {
    let ProtocolError::Decode(DecodeError {
        kind: DecodeErrorKind::UnknownCommand,
        position: Position::CommandLine { byte },
        ..
    }) = error
    else {
        return false;
    };
    let Some(typed @ [.., b'a'..=b'z']) = unread.get(..*byte) else { return false };
    let typed = typed.to_ascii_uppercase();
    Command::ALL.iter().any(|command| command.as_str().as_bytes().starts_with(&typed))
}

fn decode_message(kind: DecodeErrorKind) -> &'static str {
    match kind {
        DecodeErrorKind::UnknownCommand => "unknown command",
        DecodeErrorKind::HeadTooLong { .. } | DecodeErrorKind::TooManyHeaders { .. } => {
            "head too large"
        }
        DecodeErrorKind::BodyTooLong { .. } => "body too large",
        _ => "malformed frame",
    }
}

/// Extracts the raw value of the first `receipt` header from an invalid or incomplete frame at the
/// start of `unread`. Returns `None` if that line is itself incomplete or malformed.
pub(super) fn unread_receipt(unread: &[u8], version: Option<Version>) -> Option<SharedStr> {
    let nul = memchr::memchr(0, unread).unwrap_or(unread.len());
    let lines = unread.get(..nul)?.split_inclusive(|byte| *byte == b'\n');
    let whole = lines.skip(1).map_while(|line| line.strip_suffix(b"\n"));
    let mut headers = whole
        .map(|line| line.strip_suffix(b"\r").unwrap_or(line))
        .take_while(|line| !line.is_empty());
    let value = headers.find_map(|line| {
        line.strip_prefix(name::RECEIPT.as_bytes()).and_then(|line| line.strip_prefix(b":"))
    })?;
    let value = match version {
        Some(Version::V1_0) => text::trim_leading_whitespace(value),
        _ => value,
    };
    // The ERROR echoes these bytes, so they must be a valid header value.
    let is_line = matches!(version, Some(Version::V1_0 | Version::V1_1)) || !value.contains(&b'\r');
    let has_valid_escapes =
        EscapeRules::of(version, Command::Send).first_undefined(value).is_none();
    if !is_line || !has_valid_escapes {
        return None;
    }
    core::str::from_utf8(value).ok().map(SharedStr::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tests requirements ER-003, H-023 in `tests/data/clauses.tsv`.
    #[test]
    fn error_message_is_sanitised_for_the_version() {
        for (message, unsettled, settled) in [
            ("plain", "plain", "plain"),
            ("a:b\\c", "a b c", "a:b\\c"),
            ("a\r\nb\0c\td", "a  b c d", "a  b c d"),
            (" \t a ", "a ", "a "),
            ("\n", "", ""),
            ("\u{85}\u{e9}\u{20ac}", "\u{e9}\u{20ac}", "\u{e9}\u{20ac}"),
        ] {
            let answer = ErrorFrame { message: message.into(), ..ErrorFrame::default() };
            assert_eq!(answer.one_line(None), unsettled);
            for version in Version::ALL {
                assert_eq!(answer.one_line(Some(version)), settled);
            }
        }
    }

    fn read(unread: &str, version: Version) -> Option<SharedStr> {
        unread_receipt(unread.as_bytes(), Some(version))
    }

    #[test]
    fn a_receipt_line_is_read_before_and_after_the_malformed_one() {
        for head in [
            "SEND\nreceipt:r\nbroken\n\n",
            "SEND\nbroken\nreceipt:r\n",
            "SEND\r\nk:\\x\r\nreceipt:r\r\nreceipt:s\r\n\r\n",
            "WRONG\nreceipt:r\n",
        ] {
            for version in Version::ALL {
                assert_eq!(read(head, version).as_deref(), Some("r"), "{head:?}");
            }
        }
    }

    #[test]
    fn incomplete_or_unrelated_receipt_line_is_ignored() {
        for unread in [
            "",
            "receipt:r\n",
            "SEND\nreceipt:r",
            "SEND\nreceipt\n",
            "SEND\nreceipt-id:r\n",
            "SEND\n\nreceipt:r\n",
            "SEND\nk:v\0SEND\nreceipt:r\n",
            "SEND\nreceipt:r\0\n",
        ] {
            assert_eq!(read(unread, Version::V1_2), None, "{unread:?}");
        }
    }

    #[test]
    fn a_receipt_value_is_read_under_the_rules_of_the_version() {
        let read = |value: &str, version| {
            unread_receipt(alloc::format!("SEND\nreceipt:{value}\n").as_bytes(), version)
        };
        for (value, before, v1_0, v1_1, v1_2) in [
            (" r", Some(" r"), Some("r"), Some(" r"), Some(" r")),
            ("a\\cb", Some("a\\cb"), Some("a\\cb"), Some("a\\cb"), Some("a\\cb")),
            ("a\\rb", Some("a\\rb"), Some("a\\rb"), None, Some("a\\rb")),
            ("a\\x", Some("a\\x"), Some("a\\x"), None, None),
            ("a\rb", None, Some("a\rb"), Some("a\rb"), None),
            ("", Some(""), Some(""), Some(""), Some("")),
        ] {
            let [r1_0, r1_1, r1_2] = Version::ALL.map(|version| read(value, Some(version)));
            let all = [read(value, None), r1_0, r1_1, r1_2];
            let all = all.each_ref().map(Option::as_deref);
            assert_eq!(all, [before, v1_0, v1_1, v1_2], "{value:?}");
        }
        assert_eq!(unread_receipt(b"SEND\nreceipt:\xff\n", Some(Version::V1_2)), None);
    }
}
