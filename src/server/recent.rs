//! Names that were in use not long ago, to tell a late ACK or UNSUBSCRIBE from an unknown one.

use alloc::collections::VecDeque;

/// A name in 8 bytes, however long it is: its hash by FNV-1a.
///
/// A client can make two names with one fingerprint. Then a frame of that client is taken for a late one
/// and ignored. No fingerprint alone settles a delivery or ends a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fingerprint(u64);

impl Fingerprint {
    pub(super) fn of(name: &str) -> Self {
        Self(0xcbf2_9ce4_8422_2325).and(name)
    }

    /// The fingerprint of two names together.
    pub(super) fn and(self, name: &str) -> Self {
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        // No name has a NUL, so it separates them.
        Self(name.bytes().fold(step(self.0, 0), step))
    }
}

/// The last `MAX` names, oldest first.
#[derive(Debug, Default)]
pub(super) struct Recent<const MAX: usize>(VecDeque<u64>);

impl<const MAX: usize> Recent<MAX> {
    pub(super) fn push(&mut self, name: Fingerprint) {
        // Remove before adding: one name more would double the capacity.
        if self.0.len() >= MAX {
            self.0.pop_front();
        }
        self.0.push_back(name.0);
    }

    /// Like `push`, but a name that is known takes no second place. It costs a search.
    pub(super) fn renew(&mut self, name: Fingerprint) {
        self.0.retain(|known| *known != name.0);
        self.push(name);
    }

    pub(super) fn contains(&self, name: Fingerprint) -> bool {
        self.0.contains(&name.0)
    }
}
