//! The headers that an application adds to a request.

use core::fmt;

use smallvec::SmallVec;

use crate::codec::{EncodeError, HeadWriter};
use crate::frame::{Command, Header, SharedStr, name};
use crate::session::{ReceiptId, UsageError};

/// The headers that the application added, replaced or removed.
#[derive(Clone, Default)]
pub(super) struct ExtraHeaders<'a> {
    /// An entry without a value only removes relayed headers.
    all: SmallVec<[(&'a str, Option<&'a str>); 4]>,
    /// The number of leading entries that override relayed headers.
    replacing: usize,
}

impl<'a> ExtraHeaders<'a> {
    #[inline]
    pub(super) fn push(&mut self, name: &'a str, value: &'a str) {
        self.all.push((name, Some(value)));
    }

    pub(super) fn replace(&mut self, name: &'a str, value: Option<&'a str>) {
        let at = self.replaced_names().filter(|it| *it != name).count();
        self.all.retain(|(it, _)| *it != name);
        self.all.insert(at, (name, value));
        self.replacing = at + 1;
    }

    fn replaced_names(&self) -> impl Iterator<Item = &'a str> {
        self.all.iter().take(self.replacing).map(|(name, _)| *name)
    }

    /// Returns whether a relayed header was replaced or removed.
    pub(super) fn replaces(&self, relayed: Header<'_>) -> bool {
        self.replaced_names().any(|name| relayed.name() == name)
    }

    /// Removes the headers that `keep` rejects. A relayed header that one of them replaced stays
    /// removed.
    pub(super) fn retain(&mut self, mut keep: impl FnMut(&str, &str) -> bool) {
        for (name, value) in &mut self.all {
            if value.is_some_and(|value| !keep(name, value)) {
                *value = None;
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.all.iter().filter_map(|&(name, value)| Some((name, value?)))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &'a str> {
        self.iter().map(|(name, _)| name)
    }

    /// Writes the headers, followed by `receipt`.
    #[inline]
    pub(super) fn write_with_receipt(
        &self,
        head: &mut HeadWriter<'_>,
        receipt: Option<ReceiptId>,
    ) -> Result<(), EncodeError> {
        for (name, value) in self.iter() {
            head.inlined_header(name.as_bytes(), value.as_bytes())?;
        }
        if let Some(receipt) = receipt {
            receipt.write(head);
        }
        Ok(())
    }
}

impl fmt::Debug for ExtraHeaders<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let redacted = self.iter().map(|(name, value)| {
            let is_secret = name::is_secret(name);
            (name, if is_secret { "…" } else { value })
        });
        f.debug_map().entries(redacted).finish()
    }
}

/// Rejects headers that the session writes itself. They are listed at `SendRequest`.
#[inline]
pub(super) fn check_headers<'a>(
    command: Command,
    mut names: impl Iterator<Item = &'a str>,
) -> Result<(), UsageError> {
    match names.find(|name| name::is_owned(command, name.as_bytes())) {
        Some(name) => Err(UsageError::OwnedHeader(SharedStr::new(name))),
        None => Ok(()),
    }
}
