//! A global allocator that counts each thread's allocations.

use core::alloc::{GlobalAlloc, Layout};
use core::cell::Cell;
use std::alloc::System;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Count {
    pub(crate) allocations: usize,
    /// The total size of the allocations.
    pub(crate) bytes: usize,
    /// Bytes allocated minus bytes freed.
    pub(crate) held: isize,
}

/// Counts this thread's allocations during `run`.
pub(crate) fn counted(run: impl FnOnce()) -> Count {
    let before = COUNT.get();
    run();
    COUNT.get().since(before)
}

/// Returns the bytes that `make` retains, and its result.
pub(crate) fn retained<T>(make: impl FnOnce() -> T) -> (isize, T) {
    let before = COUNT.get();
    let kept = make();
    (COUNT.get().since(before).held, kept)
}

/// Returns the bytes that dropping `value` frees.
pub(crate) fn held_by<T>(value: T) -> usize {
    counted(|| drop(value)).held.unsigned_abs()
}

/// Returns the peak of this thread's additional memory during `run`.
pub(crate) fn peak(run: impl FnOnce()) -> isize {
    let before = COUNT.get().held;
    PEAK.set(before);
    run();
    PEAK.get() - before
}

impl Count {
    pub(crate) const NONE: Self = Self { allocations: 0, bytes: 0, held: 0 };

    fn since(self, before: Self) -> Self {
        Self {
            allocations: self.allocations - before.allocations,
            bytes: self.bytes.wrapping_sub(before.bytes),
            held: self.held - before.held,
        }
    }
}

thread_local! {
    static COUNT: Cell<Count> = const { Cell::new(Count::NONE) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

impl Counting {
    /// Counts an allocation of `bytes` that replaces one of `before` bytes.
    fn count(bytes: usize, before: usize) {
        let mut count = COUNT.get();
        count.allocations += 1;
        // On a 32-bit target, the total of a long test can exceed `usize`.
        count.bytes = count.bytes.wrapping_add(bytes);
        // During a reallocation, both blocks may exist at once.
        PEAK.set(PEAK.get().max(count.held + signed(bytes)));
        count.held += signed(bytes) - signed(before);
        COUNT.set(count);
    }

    fn count_free(bytes: usize) {
        let mut count = COUNT.get();
        count.held -= signed(bytes);
        COUNT.set(count);
    }
}

/// An allocation never exceeds `isize::MAX` bytes.
fn signed(bytes: usize) -> isize {
    isize::try_from(bytes).unwrap_or(isize::MAX)
}

// SAFETY: every call is forwarded to the system allocator. The counters are constant-initialised
// thread-locals without a destructor, so counting neither allocates nor unwinds.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        Self::count(layout.size(), 0);
        // SAFETY: the caller keeps the contract of `GlobalAlloc::alloc`, which is the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        Self::count(layout.size(), 0);
        // SAFETY: as above.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        Self::count(size, layout.size());
        // SAFETY: as above; the block came from `System`.
        unsafe { System.realloc(block, layout, size) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        Self::count_free(layout.size());
        // SAFETY: as above; the block came from `System`.
        unsafe { System.dealloc(block, layout) }
    }
}
