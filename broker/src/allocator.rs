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
