//! Ties tokens, handles and responders to the client or server that issued them.

use core::fmt;

/// Identifies the client or server that issued a token.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Owner(u64);

/// A number from a process-wide counter, so that it stays unique after its session is dropped.
#[cfg(target_has_atomic = "32")]
pub(crate) struct Identity(Owner);

#[cfg(target_has_atomic = "32")]
impl Identity {
    pub(crate) fn new() -> Self {
        use core::sync::atomic::{self, Ordering};

        cfg_select! {
            target_has_atomic = "64" => {
                static NEXT: atomic::AtomicU64 = atomic::AtomicU64::new(1);
                Self(Owner(NEXT.fetch_add(1, Ordering::Relaxed)))
            }
            _ => {
                static NEXT: atomic::AtomicU32 = atomic::AtomicU32::new(1);
                Self(Owner(NEXT.fetch_add(1, Ordering::Relaxed).into()))
            }
        }
    }

    pub(crate) fn owner(&self) -> Owner {
        self.0
    }
}

/// Without atomics there is no safe counter, so a heap address stands in. It is unique only until
/// the session is dropped.
#[cfg(not(target_has_atomic = "32"))]
pub(crate) struct Identity(alloc::boxed::Box<u8>);

#[cfg(not(target_has_atomic = "32"))]
impl Identity {
    pub(crate) fn new() -> Self {
        Self(alloc::boxed::Box::new(0))
    }

    pub(crate) fn owner(&self) -> Owner {
        Owner(core::ptr::from_ref(&*self.0).addr() as u64)
    }
}

impl Owner {
    /// Returns a random number, which also differs from those of other processes.
    #[cfg(feature = "std")]
    pub(crate) fn unique_number(self) -> u64 {
        use core::hash::BuildHasher;
        // A forked process inherits the counter and the keys of `RandomState`.
        let process = if cfg!(unix) { std::process::id() } else { 0 };
        std::hash::RandomState::new().hash_one((self, process))
    }

    /// Returns a number that differs from those of the other sessions in this process.
    #[cfg(not(feature = "std"))]
    pub(crate) fn unique_number(self) -> u64 {
        self.0
    }
}

#[cfg(test)]
impl Owner {
    pub(crate) const NONE: Self = Self(0);
}

impl fmt::Debug for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `Debug` omits the identity, which depends on other sessions and so differs between runs.
        f.write_str("_")
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    #[test]
    fn debug_hides_the_value() {
        assert_eq!(alloc::format!("{:?}", Identity::new().owner()), "_");
    }

    #[test]
    fn dropped_identity_is_not_reused() {
        let owners: BTreeSet<_> = (0..100).map(|_| Identity::new().owner()).collect();
        assert_eq!(owners.len(), 100);
    }
}
