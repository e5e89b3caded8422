//! Lists the repository's folders.

use std::path::{Path, PathBuf};

/// Returns the paths in a folder, without the hidden files that Finder and editors leave there.
pub fn entries(folder: impl AsRef<Path>) -> impl Iterator<Item = PathBuf> {
    let entries = folder.as_ref().read_dir().unwrap().map(Result::unwrap);
    let visible = entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    visible.map(|entry| entry.path())
}
