//! The headers that a request takes over from another session's frame.

use alloc::vec::Vec;

use super::headers::ExtraHeaders;
use crate::frame::{Command, Frame, Header, name};

/// The frame that a request relays.
#[derive(Clone, Debug)]
pub(super) struct Relayed<'a> {
    pub(super) frame: &'a Frame,
    /// The headers that a session writes itself in this command are not relayed.
    owner: Command,
    /// The ascending indices of the headers that a predicate has rejected.
    rejected: Vec<usize>,
}

impl<'a> Relayed<'a> {
    pub(super) fn new(frame: &'a Frame, owner: Command) -> Self {
        Self { frame, owner, rejected: Vec::new() }
    }

    /// Returns the headers to relay, without those that `extra` replaces or removes.
    pub(super) fn headers(&self, extra: &ExtraHeaders<'_>) -> impl Iterator<Item = Header<'a>> {
        self.indexed_headers(extra).map(|(_, header)| header)
    }

    /// Stops relaying the headers that `keep` rejects.
    pub(super) fn retain(
        &mut self,
        extra: &ExtraHeaders<'_>,
        mut keep: impl FnMut(&str, &str) -> bool,
    ) {
        let mut rejected = self.rejected.clone();
        for (index, header) in self.indexed_headers(extra) {
            if !keep(&header.name(), &header.value()) {
                rejected.push(index);
            }
        }
        rejected.sort_unstable();
        self.rejected = rejected;
    }

    fn indexed_headers(
        &self,
        extra: &ExtraHeaders<'_>,
    ) -> impl Iterator<Item = (usize, Header<'a>)> {
        self.frame.headers().iter().enumerate().filter(|(index, header)| {
            !name::is_owned(self.owner, header.raw_name())
                && !extra.replaces(*header)
                && self.rejected.binary_search(index).is_err()
        })
    }
}
