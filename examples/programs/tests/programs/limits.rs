//! Keeps the tests of the programs within their limits of time and open files.

use std::sync::{Mutex, MutexGuard, PoisonError};

use stomp_test::peer::{CLOSE_KINDS, CloseKind};

/// Silence takes 15 s with the programs' real timeouts, so only the full run includes it.
pub(crate) fn close_kinds() -> impl Iterator<Item = CloseKind> {
    CLOSE_KINDS
        .into_iter()
        .filter(|how| stomp_test::quick_or_full(*how != CloseKind::Silence, true))
}

/// Makes the tests that open many files take turns, in case the hard limit is low.
pub(crate) fn reserve_files() -> MutexGuard<'static, ()> {
    static FILES: Mutex<()> = Mutex::new(());
    FILES.lock().unwrap_or_else(PoisonError::into_inner)
}
