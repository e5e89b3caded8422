//! Recognises common causes of a decoding error in a capture.

use stomp_proto::ForeignProtocol;
use stomp_proto::codec::{DecodeError, DecodeErrorKind, Position};

/// The most bytes that are shown of an unknown command.
const COMMAND_SHOWN: usize = 32;

/// The likely cause of a decoding error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Hint {
    /// The stream starts with the HTTP upgrade of a WebSocket.
    WebSocket,
    /// Only whitespace is left where a frame should start.
    Whitespace,
    /// A frame starts with this text instead of a command.
    UnknownCommand(String),
    /// A frame does not end, and the stream has had no NUL.
    NoNul,
}

impl Hint {
    /// Explains `error`. `rest` is the input from the start of the frame that failed.
    pub(crate) fn find(
        error: &DecodeError,
        foreign: Option<&ForeignProtocol>,
        rest: &[u8],
        has_nul: bool,
    ) -> Option<Self> {
        match foreign {
            Some(ForeignProtocol::Http | ForeignProtocol::HttpResponse { .. }) => {
                return is_upgrade(rest).then_some(Self::WebSocket);
            }
            Some(_) => return None,
            None => {}
        }
        if rest.iter().all(|byte| matches!(byte, b' ' | b'\t')) {
            return Some(Self::Whitespace);
        }
        if error.kind == DecodeErrorKind::UnknownCommand {
            return Some(Self::UnknownCommand(first_word(rest)));
        }
        let is_unterminated = error.kind == DecodeErrorKind::Truncated
            || matches!(error.position, Position::Body { .. });
        (is_unterminated && !has_nul).then_some(Self::NoNul)
    }
}

/// Returns whether an HTTP request or response switches to WebSocket.
fn is_upgrade(http: &[u8]) -> bool {
    let http = String::from_utf8_lossy(http).to_ascii_lowercase();
    // A hex dump is decoded line by line, so the status may be all that has been read.
    http.starts_with("http/1.1 101") || http.contains("\nupgrade: websocket")
}

/// Returns the start of a line. It ends at a colon or space, because a credential may follow.
fn first_word(line: &[u8]) -> String {
    let word = line.iter().copied().take_while(|byte| !b":\r\n\0 ".contains(byte));
    let word: Vec<_> = word.take(COMMAND_SHOWN).collect();
    String::from_utf8_lossy(&word).into_owned()
}
