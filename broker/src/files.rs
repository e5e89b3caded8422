//! Reads the files that options name, in the encodings that editors and shells write.

use std::path::Path;
use std::{fs, io};

/// Reads a file. UTF-16 with a byte order mark, as PowerShell writes it, is converted to UTF-8.
pub(crate) fn read(option: &str, path: &Path) -> Result<Vec<u8>, String> {
    fs::read(path).and_then(transcode).map_err(|error| cannot_read(option, path, &error))
}

/// Like [`read`], but fails unless the file is text.
pub(crate) fn read_text(option: &str, path: &Path) -> Result<String, String> {
    text(read(option, path)?).map_err(|error| cannot_read(option, path, &error))
}

fn cannot_read(option: &str, path: &Path, error: &io::Error) -> String {
    format!("{option}: cannot read {}: {error}", path.display())
}

fn transcode(bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    let unit = match bytes.first_chunk() {
        Some([0xff, 0xfe]) => u16::from_le_bytes,
        Some([0xfe, 0xff]) => u16::from_be_bytes,
        _ => return Ok(bytes),
    };
    let units: Option<Vec<_>> =
        bytes.chunks(2).map(|pair| pair.try_into().ok().map(unit)).collect();
    match units.and_then(|units| String::from_utf16(&units).ok()) {
        Some(text) => Ok(text.into_bytes()),
        None => Err(io::Error::other("the file is not valid UTF-16; save the file as UTF-8")),
    }
}

fn text(bytes: Vec<u8>) -> io::Result<String> {
    for (number, line) in (1..).zip(bytes.split(|byte| *byte == b'\n')) {
        // UTF-16 without the mark has NULs, and neither a CONNECT nor a URI can carry one.
        if core::str::from_utf8(line).is_err() || line.contains(&0) {
            let error = format!("line {number} is not UTF-8 text; save the file as UTF-8");
            return Err(io::Error::other(error));
        }
    }
    String::from_utf8(bytes).map_err(io::Error::other)
}
