//! Recognises a frame's command line, or the first byte that rules out every command.

use crate::frame::Command;

/// The result of reading the start of a frame.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CommandLine {
    /// A complete command line. `line_len` includes the line ending.
    Complete { command: Command, line_len: usize },
    /// The start of a command line; more bytes are needed.
    Partial,
    /// The input stops matching any command at offset `at`.
    Unknown { at: usize },
}

#[inline]
pub(super) fn parse_command_line(window: &[u8]) -> CommandLine {
    use Command as C;
    let line = match window.first() {
        Some(b'M') => match_command(window, b"MESSAGE", C::Message),
        Some(b'S') => match_command(window, b"SEND", C::Send)
            .or_else(|| match_command(window, b"SUBSCRIBE", C::Subscribe))
            .or_else(|| match_command(window, b"STOMP", C::Stomp)),
        Some(b'A') => match_command(window, b"ACK", C::Ack)
            .or_else(|| match_command(window, b"ABORT", C::Abort)),
        Some(b'R') => match_command(window, b"RECEIPT", C::Receipt),
        Some(b'N') => match_command(window, b"NACK", C::Nack),
        Some(b'B') => match_command(window, b"BEGIN", C::Begin),
        Some(b'C') => match_command(window, b"COMMIT", C::Commit)
            .or_else(|| match_command(window, b"CONNECT", C::Connect))
            .or_else(|| match_command(window, b"CONNECTED", C::Connected)),
        Some(b'D') => match_command(window, b"DISCONNECT", C::Disconnect),
        Some(b'U') => match_command(window, b"UNSUBSCRIBE", C::Unsubscribe),
        Some(b'E') => match_command(window, b"ERROR", C::Error),
        _ => None,
    };
    line.unwrap_or_else(|| partial_or_unknown(window))
}

/// The constant length `N` lets the compiler inline the comparison instead of calling `memcmp`.
#[inline]
fn match_command<const N: usize>(
    window: &[u8],
    name: &[u8; N],
    command: Command,
) -> Option<CommandLine> {
    match window.strip_prefix(name)? {
        [b'\n', ..] => Some(CommandLine::Complete { command, line_len: N + 1 }),
        [b'\r', b'\n', ..] => Some(CommandLine::Complete { command, line_len: N + 2 }),
        _ => None,
    }
}

#[cold]
fn partial_or_unknown(window: &[u8]) -> CommandLine {
    let may_become = |command: &Command| command.as_str().as_bytes().first() == window.first();
    let common = |command: Command| {
        let line = command.as_str().bytes().chain(*b"\r\n");
        window.iter().zip(line).take_while(|(byte, wanted)| *byte == wanted).count()
    };
    let at = Command::ALL.into_iter().filter(may_become).map(common).max().unwrap_or(0);
    if at == window.len() { CommandLine::Partial } else { CommandLine::Unknown { at } }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn every_command_is_parsed_with_lf_and_cr_lf() {
        for command in Command::ALL {
            for eol in ["\n", "\r\n"] {
                let line = format!("{command}{eol}");
                let line_len = line.len();
                let parsed = parse_command_line(format!("{line}x:y").as_bytes());
                assert_eq!(parsed, CommandLine::Complete { command, line_len });
                for cut in 0..line_len {
                    assert_eq!(parse_command_line(&line.as_bytes()[..cut]), CommandLine::Partial);
                }
            }
        }
    }
}
