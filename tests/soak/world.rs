//! All pairs, and the timer queue that drives them.

use crate::pair::Pair;
use crate::prelude::*;
use alloc::collections::BinaryHeap;
use core::cmp::Reverse;

/// The budget for the 4,096 ids of settled deliveries that a server remembers.
const REMEMBERED_IDS_BUDGET: isize = 400 << 10;

/// The budget for the 8 ended subscriptions that a client remembers.
const ENDED_SUBSCRIPTIONS_BUDGET: isize = 1 << 10;

#[derive(Debug)]
pub(crate) struct World {
    pairs: Vec<Pair>,
    /// When each pair has something to do next.
    timers: BinaryHeap<Reverse<(Duration, usize)>>,
}

impl World {
    pub(crate) fn new(pairs: u64) -> Self {
        let count = usize::try_from(pairs).expect("a count that fits in memory");
        let mut world =
            Self { pairs: Vec::with_capacity(count), timers: BinaryHeap::with_capacity(count) };
        for number in 0..pairs {
            // They connect one after the other.
            let at = Duration::from_millis(number);
            world.pairs.push(Pair::new(number, at));
            world.timers.push(Reverse((at, world.timers.len())));
        }
        world
    }

    /// Runs until `end`, and asserts that all pairs are idle then.
    pub(crate) fn run_until(&mut self, end: Duration) {
        while let Some(mut next) = self.timers.peek_mut() {
            let Reverse((now, at)) = *next;
            if now > end {
                break;
            }
            *next = Reverse((self.pairs[at].step(now), at));
            drop(next);
        }
        // Idle sessions free their buffers when they are polled twice at later times.
        for delay in [Duration::from_micros(2), Duration::from_micros(1)] {
            for pair in &mut self.pairs {
                pair.check_idle(end + delay);
            }
        }
    }

    /// Records the heart-beat counters of the pairs that will send nothing else.
    pub(crate) fn record_beat_baseline(&mut self) {
        for pair in self.pairs.iter_mut().filter(|pair| pair.plan.action_interval.is_none()) {
            pair.baseline = [pair.up.heart_beat_check, pair.down.heart_beat_check];
        }
    }

    /// Asserts that those pairs sent exactly the number of heart-beats that fit into `time`.
    pub(crate) fn check_beats(&self, time: Duration) {
        let mut checked = 0;
        for pair in self.pairs.iter().filter(|pair| pair.plan.action_interval.is_none()) {
            for (before, after) in pair
                .baseline
                .into_iter()
                .zip([pair.up.heart_beat_check, pair.down.heart_beat_check])
            {
                let (Some(before), Some(after)) = (before, after) else { continue };
                let beats =
                    (HOUR + time).saturating_sub(before.last).as_nanos() / before.after.as_nanos();
                assert_eq!(u128::from(after.beats - before.beats), beats, "{:?}", pair.plan);
                checked += beats;
            }
        }
        assert!(checked > 0, "no heart-beat was counted");
    }

    /// Asserts that each kind of event occurred often enough for the run to be meaningful.
    pub(crate) fn check_coverage(&self) {
        let sum = |count: fn(&Pair) -> u64| self.pairs.iter().map(count).sum::<u64>();
        let received = sum(|pair| pair.broker.counts.received);
        assert!(received > 10 * self.pairs.len() as u64, "{received} messages");
        for (count, what) in [
            (sum(|pair| pair.closed_sessions), "sessions that ended"),
            (sum(|pair| pair.heart_beat_timeouts), "heart-beat timeouts"),
            (sum(|pair| pair.broker.counts.auto_acked), "messages in auto mode"),
            (sum(|pair| pair.broker.counts.acked), "messages with ACK"),
            (sum(|pair| pair.broker.counts.nacked), "messages with NACK"),
            (sum(|pair| pair.broker.counts.returned), "messages that were returned"),
            (sum(|pair| pair.broker.counts.duplicates), "messages that were sent again"),
            (sum(|pair| pair.broker.counts.full_count), "times that a client did not read"),
        ] {
            assert!(count > self.pairs.len() as u64 / 20, "{count} {what}");
        }
    }

    /// Drops each session, and asserts that it held at most `budget` bytes.
    pub(crate) fn check_session_sizes(&mut self, budget: isize) {
        for pair in self.pairs.drain(..) {
            let Pair { client, server, plan, .. } = pair;
            let sizes = [size_of_val(&client), size_of_val(&server)];
            let heaps = [retained(|| drop(client)).0, retained(|| drop(server)).0];
            for (size, heap) in sizes.into_iter().zip(heaps) {
                let held = isize::try_from(size).expect("small") - heap;
                let remembered = match plan {
                    _ if plan.chooses_ids => REMEMBERED_IDS_BUDGET,
                    _ if plan.resubscribes => ENDED_SUBSCRIPTIONS_BUDGET,
                    _ => 0,
                };
                assert!(held <= budget + remembered, "{held} bytes, {plan:?}");
            }
        }
    }
}
