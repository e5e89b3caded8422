//! Simulates a day of thousands of sessions that send heart-beats and messages, lose their connection
//! and reconnect. Checks that timers do not drift, memory does not grow, and each message is settled
//! exactly once.
//!
//! One thread and one timer queue drive all sessions. A counting allocator measures their memory.

#![cfg(test)]

extern crate alloc;

mod broker;
#[expect(dead_code, reason = "this suite only measures retained memory")]
#[path = "../allocations/counting.rs"]
mod counting;
mod pair;
mod plan;
mod prelude;
mod workload;
mod world;

use crate::prelude::*;

use world::World;

/// The number of client-server pairs in a full run. `STOMP_LIFE_PAIRS` overrides it.
const PAIRS: u64 = 1500;

/// The memory budget of an idle session, including the struct itself.
const IDLE_BUDGET: isize = 2560;

/// How far total memory may differ from its level after the first hour. A few sessions differ by a map node.
const TOLERANCE: isize = 32 << 10;
/// The additional tolerance for each pair.
const TOLERANCE_PER_PAIR: isize = 16;

#[test]
fn a_day_passes_without_memory_growth_or_leaks() {
    let pairs = std::env::var("STOMP_LIFE_PAIRS").ok().and_then(|pairs| pairs.parse().ok());
    let pairs = pairs.unwrap_or(stomp_test::quick_or_full(PAIRS / 10, PAIRS));
    let (mut live, mut world) = retained(|| World::new(pairs));
    live += retained(|| world.run_until(HOUR)).0;
    let first = live;
    live += retained(|| world.record_beat_baseline()).0;
    let tolerance = TOLERANCE
        + TOLERANCE_PER_PAIR * isize::try_from(pairs).expect("a count that fits in memory");
    for hour in 2..=24 {
        live += retained(|| world.run_until(hour * HOUR)).0;
        let growth = live - first;
        assert!(
            growth.abs() <= tolerance,
            "{growth} bytes more after hour {hour} than after the first"
        );
    }
    world.check_beats(23 * HOUR);
    world.check_coverage();
    live += retained(|| world.check_session_sizes(IDLE_BUDGET)).0;
    live += retained(|| drop(world)).0;
    assert_eq!(live, 0, "memory leaked");
}
