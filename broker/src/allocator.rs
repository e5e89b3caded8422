//! Configures the allocator to return freed memory to the operating system.

#[cfg(not(feature = "jemalloc"))]
#[expect(unsafe_code, reason = "glibc's allocator has only a C interface")]
pub(crate) fn configure() -> std::io::Result<()> {
    use std::thread;

    // By default glibc raises the mmap threshold whenever it frees a mapped block, so large messages
    // end up on the heap. A fixed one also fixes the trim threshold, at a value that is too small for
    // the read buffers of busy connections.
    for (parameter, bytes) in [(libc::M_MMAP_THRESHOLD, 1 << 20), (libc::M_TRIM_THRESHOLD, 4 << 20)]
    {
        // SAFETY: The call takes no pointers, and `main` has not started another thread yet.
        if unsafe { libc::mallopt(parameter, bytes) } == 0 {
            return Err(std::io::Error::other("mallopt failed"));
        }
    }
    // `free` shrinks only the top of a heap, so one queued message would keep a drained backlog resident.
    let trim = || loop {
        thread::sleep(core::time::Duration::from_secs(2));
        // SAFETY: The call takes no pointers and is thread-safe.
        unsafe { libc::malloc_trim(0) };
    };
    thread::Builder::new().name("malloc-trim".into()).spawn(trim).map(drop)
}

/// lapin allocates two zeroed buffers of 64 KiB for each session, and an idle one touches little of
/// them. glibc writes the zeros, which would nearly double the memory of an idle session.
#[cfg(all(feature = "amqp", not(feature = "jemalloc")))]
#[expect(unsafe_code, reason = "an allocator has no safe interface")]
mod zeroed_pages {
    use std::alloc::{GlobalAlloc, Layout, System};

    /// A zeroed block of at least this many bytes returns its pages until they are used.
    const MIN_LEN: usize = 64 << 10;

    struct Allocator;

    #[global_allocator]
    static ALLOCATOR: Allocator = Allocator;

    // SAFETY: Every call is forwarded to the system allocator, and a zeroed block stays zeroed.
    unsafe impl GlobalAlloc for Allocator {
        unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
            // SAFETY: The caller keeps the same contract.
            unsafe { System.alloc(layout) }
        }

        unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
            // SAFETY: The caller keeps the same contract.
            let block = unsafe { System.alloc_zeroed(layout) };
            if layout.size() >= MIN_LEN && !block.is_null() {
                // SAFETY: The block was just allocated with this size, and is zeroed.
                unsafe { release_pages(block, layout.size()) };
            }
            block
        }

        unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
            // SAFETY: The caller keeps the same contract, and the block came from `System`.
            unsafe { System.realloc(block, layout, size) }
        }

        unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
            // SAFETY: The caller keeps the same contract, and the block came from `System`.
            unsafe { System.dealloc(block, layout) }
        }
    }

    /// Returns the whole pages within a block to the operating system.
    ///
    /// # Safety
    ///
    /// The caller must own `len` bytes at `block`, and all must be zero.
    unsafe fn release_pages(block: *mut u8, len: usize) {
        // SAFETY: The call takes no pointers.
        let page_len = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
        let Ok(page_len @ 1..) = usize::try_from(page_len) else { return };
        let skipped = block.addr().next_multiple_of(page_len) - block.addr();
        let released = len.saturating_sub(skipped) / page_len * page_len;
        // SAFETY: These pages are within the block. They read as zeros whether or not this succeeds.
        unsafe { libc::madvise(block.wrapping_add(skipped).cast(), released, libc::MADV_DONTNEED) };
    }
}

#[cfg(feature = "jemalloc")]
pub(crate) use jemalloc::*;

#[cfg(feature = "jemalloc")]
mod jemalloc {
    use tikv_jemalloc_ctl::{Access, AsName, Result, background_thread};

    #[global_allocator]
    static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

    /// The time within which freed memory is returned, in milliseconds.
    const DECAY: isize = 1000;

    /// Configures jemalloc. Call it before a second thread starts.
    pub(crate) fn configure() -> Result<()> {
        b"arena.0.dirty_decay_ms\0".name().write(DECAY)?;
        b"arenas.dirty_decay_ms\0".name().write(DECAY)?;
        // Without the background thread an idle broker returns no memory.
        background_thread::write(true)
    }

    /// Disables the cache of an AMQP connection's thread. There can be thousands, and their caches
    /// add up.
    #[cfg(feature = "amqp")]
    pub(crate) fn disable_thread_cache() {
        // A failure only costs memory.
        let _ = b"thread.tcache.enabled\0".name().write(false);
    }
}
