//! Prints a timeline as plain text, with bodies truncated and credentials hidden.

use std::io::{self, Write};

use stomp_proto::Frame;
use stomp_proto::codec::DecodeErrorKind;
use stomp_proto::frame::{Role, name};

use super::stream::{Entry, Happening};
use super::transcript::Title;
use super::visible::is_misleading;

/// The number of characters, or invalid bytes, shown from a body.
const BODY_SHOWN: usize = 64;

/// The placeholder for a credential.
const HIDDEN: &str = "…";

/// The minimum width of the time column. It is fixed because later times are not known yet.
const TIME_WIDTH: usize = 6;

/// Writes the heading of a connection.
pub(crate) fn write_title(title: &Title, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "connection {} ({})", visible(&title.name), visible(&title.transport))
}

/// Writes one entry: its time, an arrow, and what happened.
pub(crate) fn write_entry(entry: &Entry, out: &mut dyn Write) -> io::Result<()> {
    let time = entry.at_ms.map_or(String::new(), |at_ms| format!("{at_ms:>TIME_WIDTH$} ms "));
    write!(out, "{time}{} ", arrow(entry.from))?;
    match &entry.happening {
        Happening::Frame(frame) => write_frame(frame, time.len() + 4, out),
        Happening::Error { error, foreign, line } => {
            let what = foreign.as_ref().map_or_else(|| error.to_string(), ToString::to_string);
            let place = line.map(|line| format!(", in line {line} of the input"));
            write!(out, "error: {}{}", visible(&what), place.unwrap_or_default())?;
            // Only a single direction takes `--version`, and it has no line numbers.
            if line.is_none() && matches!(error.kind, DecodeErrorKind::TooManyEols { .. }) {
                write!(out, "; if the capture starts after the handshake, pass --version")?;
            }
            if line.is_none() && foreign.is_none() && error.kind == DecodeErrorKind::UnknownCommand
            {
                write!(out, "; the input was read as raw STOMP, see --help for the other formats")?;
            }
            writeln!(out)
        }
        Happening::Eols { count, until_ms } => {
            write!(out, "{}", counted(*count, "EOL"))?;
            match until_ms {
                Some(until_ms) if entry.at_ms != Some(*until_ms) => {
                    writeln!(out, " until {until_ms} ms")
                }
                _ => writeln!(out),
            }
        }
    }
}

fn write_frame(frame: &Frame, indent: usize, out: &mut dyn Write) -> io::Result<()> {
    let indent = " ".repeat(indent);
    writeln!(out, "{}", frame.command())?;
    for header in frame.headers() {
        let name = header.name();
        let value = if is_secret(&name) { HIDDEN.to_owned() } else { visible(&header.value()) };
        writeln!(out, "{indent}{}: {value}", visible(&name))?;
    }
    for line in frame.malformed_headers() {
        writeln!(out, "{indent}malformed header: {}", describe_malformed(line))?;
    }
    if !frame.body().is_empty() {
        writeln!(out, "{indent}{}", describe_body(frame.body()))?;
    }
    Ok(())
}

fn arrow(from: Role) -> char {
    match from {
        Role::Client => '→',
        Role::Server => '←',
    }
}

fn describe_malformed(line: &[u8]) -> String {
    let name = line.split(|byte| *byte == b':').next().unwrap_or_default();
    if is_secret(&String::from_utf8_lossy(name)) {
        HIDDEN.to_owned()
    } else {
        line.escape_ascii().to_string()
    }
}

/// Length and start of a body.
fn describe_body(body: &[u8]) -> String {
    let mut pieces = body.utf8_chunks().flat_map(|chunk| {
        let text = chunk.valid().chars().map(visible_char);
        text.chain(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")))
    });
    let start: String = pieces.by_ref().take(BODY_SHOWN).collect();
    let ellipsis = if pieces.next().is_some() { "…" } else { "" };
    format!("[{}] {start}{ellipsis}", counted(body.len() as u64, "byte"))
}

fn counted(count: u64, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

/// Returns whether a header holds a credential.
fn is_secret(header: &str) -> bool {
    header.eq_ignore_ascii_case(name::PASSCODE) || header.eq_ignore_ascii_case("authorization")
}

/// Escapes backslashes and characters that could mislead on a terminal.
fn visible(text: &str) -> String {
    text.chars().map(visible_char).collect()
}

fn visible_char(character: char) -> String {
    if is_misleading(character) || character == '\\' {
        character.escape_debug().to_string()
    } else {
        character.to_string()
    }
}
