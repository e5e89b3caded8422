//! Decides whether a received header line with escapes can be relayed as it is.

use super::Difference;
use crate::codec::{HeadWriter, is_fully_escaped};
use crate::frame::Header;
use crate::frame::text::{EscapeRules, is_line_ending};

/// Returns a header's line, without its line ending, if unescaping it and escaping it for STOMP 1.2
/// would give the same bytes. Also returns how the line differs between the versions.
pub(super) fn escaped_line(header: Header<'_>) -> Option<(&[u8], Difference)> {
    // Every escape of 1.1 means the same in 1.2.
    let (line, escapes) = match header.escaped_line(EscapeRules::V1_2) {
        Some(line) => (line, EscapeRules::V1_2),
        None => (header.escaped_line(EscapeRules::V1_1)?, EscapeRules::V1_1),
    };
    if !is_fully_escaped(header) {
        return None;
    }
    // This misses only the line endings that are escaped, which the loop finds.
    let mut fits = HeadWriter::fits_every_version(header.raw_name(), header.raw_value());
    let mut rest = line;
    while let Some(backslash) = memchr::memchr(b'\\', rest) {
        // An ERROR received before CONNECTED can have an undefined escape.
        let byte = escapes.decode(*rest.get(backslash + 1)?)?;
        fits &= !is_line_ending(byte);
        rest = rest.get(backslash + 2..)?;
    }
    Some((line, if fits { Difference::Escapes } else { Difference::Omission }))
}
