//! Escapes untrusted text so that it is safe to print to a terminal.

use std::io::{self, Write};

use serde::Serialize;

/// Returns `text` with every misleading character escaped.
pub(crate) fn visible(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if is_misleading(character) {
            shown.extend(character.escape_debug());
        } else {
            shown.push(character);
        }
    }
    shown
}

/// Returns whether a character breaks the line, changes the text direction, is invisible, or
/// controls the terminal.
pub(crate) fn is_misleading(character: char) -> bool {
    // Unicode categories Cc, Zl and Zp, and the invisible part of Cf.
    character.is_control()
        || matches!(
            character,
            '\u{ad}' // soft hyphen
                | '\u{61c}' // Arabic letter mark
                | '\u{180e}' // Mongolian vowel separator
                | '\u{200b}'..='\u{200f}' // zero width, left-to-right and right-to-left marks
                | '\u{2028}'..='\u{202e}' // line and paragraph separators, bidi embeddings
                | '\u{2060}'..='\u{206f}' // word joiner, invisible operators, bidi isolates
                | '\u{feff}' // byte order mark
                | '\u{fff9}'..='\u{fffb}' // interlinear annotations
                | '\u{1bca0}'..='\u{1bca3}' // shorthand format controls
                | '\u{1d173}'..='\u{1d17a}' // musical format controls
                | '\u{e0000}'..='\u{e007f}' // tags
        )
}

/// Writes a line of JSON, and escapes the misleading characters that JSON allows unescaped.
pub(crate) fn write_json(value: &impl Serialize, out: &mut dyn Write) -> io::Result<()> {
    let json = serde_json::to_string(value)?;
    let mut shown = String::with_capacity(json.len());
    for character in json.chars() {
        if is_misleading(character) {
            let mut units = [0; 2];
            let units = character.encode_utf16(&mut units).iter();
            shown.extend(units.map(|unit| format!("\\u{unit:04x}")));
        } else {
            shown.push(character);
        }
    }
    writeln!(out, "{shown}")
}
