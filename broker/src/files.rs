//! Reads the files that options name.

use std::fs;
use std::path::Path;

pub(crate) fn read(option: &str, path: &Path) -> Result<Vec<u8>, String> {
    fs::read(path).map_err(|error| format!("{option}: cannot read {}: {error}", path.display()))
}

/// Reads UTF-8, or UTF-16 with a byte order mark, as PowerShell writes it. Invalid bytes become
/// U+FFFD, which the caller must refuse.
pub(crate) fn read_text(option: &str, path: &Path) -> Result<String, String> {
    Ok(encoding_rs::UTF_8.decode(&read(option, path)?).0.into_owned())
}
