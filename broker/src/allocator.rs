//! jemalloc, set up to give memory back.
//!
//! lapin asks for 8 MiB of zeros for each session, and uses little of them. glibc and mimalloc write the
//! zeros. They, and snmalloc, keep much of the memory when the sessions have ended.

use tikv_jemalloc_ctl::{Access, AsName, Result, background_thread};

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Milliseconds within which free memory goes back.
const DECAY: isize = 1000;

/// Call it before there is a second thread.
pub(crate) fn configure() -> Result<()> {
    b"arena.0.dirty_decay_ms\0".name().write(DECAY)?;
    b"arenas.dirty_decay_ms\0".name().write(DECAY)?;
    // Without it an idle broker gives nothing back.
    background_thread::write(true)
}

/// For the thread of a session in a RabbitMQ: there can be thousands, and their caches add up.
#[cfg(feature = "amqp")]
pub(crate) fn disable_thread_cache() {
    // A cache that stays costs only memory.
    let _ = b"thread.tcache.enabled\0".name().write(false);
}
