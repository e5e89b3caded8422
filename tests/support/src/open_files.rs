//! The limit on open files, which all tests of a suite share.

use std::sync::LazyLock;

/// Enough for hundreds of tests at a time.
const WANTED: u64 = 16_384;

/// Raises the soft limit of this process, within its hard limit, and returns the new one.
///
/// The default on macOS is 256, which 16 concurrent tests exceed. Even a tokio runtime without
/// sockets holds four files. A suite calls this from the setup that its tests share.
pub fn raise_limit() -> usize {
    static LIMIT: LazyLock<u64> = LazyLock::new(|| rlimit::increase_nofile_limit(WANTED).unwrap());
    usize::try_from(*LIMIT).unwrap_or(usize::MAX)
}
