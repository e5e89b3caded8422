//! All that depends on the clock. No other file compares times.
//!
//! *Our* deadline, the next heart-beat, is acted on at once. A deadline of *the peer* takes effect only
//! after the driver has looked at the socket, because what the peer owes may wait there unread:
//!
//! | when `poll_io` finds that the deadline has passed              | what happens                  |
//! |----------------------------------------------------------------|-------------------------------|
//! | the session itself does not read, so it cannot see the answer  | the time starts anew          |
//! | the driver waited until the deadline, and at most `LOOK` more  | the peer is overdue           |
//! | the driver is late                                             | it gets `LOOK` to look        |
//! | it was late for `MAX_LOOKS` looks in a row                     | the peer is overdue           |

use core::any::Any;
use core::ops::Add;
use core::time::Duration;

use super::heart_beat::{HeartBeatIntervals, HeartBeatPolicy, HeartBeatTiming};

/// How long a late driver reads and writes before the peer is judged.
const LOOK: Duration = Duration::from_millis(100);

/// Without this bound, a driver that is always late would never find that its peer is gone.
const MAX_LOOKS: u8 = 8;

/// A longer timeout of a configuration is shortened to this, which is the longest interval on the wire. Every
/// clock can add it.
pub(crate) const LONGEST_TIMEOUT: Duration = Duration::from_millis(u32::MAX as u64);

/// A point in time on the clock of the caller: `std::time::Instant`, `tokio::time::Instant`, or a
/// `Duration` since any start. Every type that is `Copy + Ord + Add<Duration, Output = Self> + 'static`
/// implements it. Its resolution has to be a millisecond or better.
///
/// A session adds up to 400 days to each `now`. A deadline beyond the end of a `Duration` or of a
/// `std::time::Instant` is never reached. The `Add` of other types has to saturate or must not come to its
/// end.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the clock of a session",
    label = "not a point in time",
    note = "use `std::time::Instant`, `tokio::time::Instant`, or `core::time::Duration` since any start",
    note = "a type of your own has to be `Copy + Ord + Add<Duration, Output = Self> + 'static`"
)]
pub trait Instant: Copy + Ord + Add<Duration, Output = Self> + 'static {}

#[diagnostic::do_not_recommend]
impl<I: Copy + Ord + Add<Duration, Output = I> + 'static> Instant for I {}

/// The time that is so much later; `None`: the clock does not reach it.
#[inline]
pub(crate) fn later<I: Instant>(since: I, by: Duration) -> Option<I> {
    // `Add` cannot say that it will overflow, and both of these panic then.
    let any: &dyn Any = &since;
    if let Some(since) = any.downcast_ref::<Duration>() {
        let sum: &dyn Any = &since.checked_add(by)?;
        return sum.downcast_ref().copied();
    }
    #[cfg(feature = "std")]
    if let Some(since) = any.downcast_ref::<std::time::Instant>() {
        let sum: &dyn Any = &since.checked_add(by)?;
        return sum.downcast_ref().copied();
    }
    Some(since + by)
}

/// What a session waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    /// An answer, within a total limit that never starts anew: in the handshake, to DISCONNECT, or of the
    /// application to a client that has ended its stream.
    Answer,
    /// Client: progress towards the answer to DISCONNECT.
    Progress,
    /// Client: the oldest pending receipt.
    Receipt,
    /// Server: that the socket takes a byte of a full outbox.
    Write,
    /// That the peer takes the last output and ends its stream.
    Close,
    /// Any byte of a peer that has promised heart-beats.
    Silence,
}

const TIMERS: usize = Timer::Silence as usize + 1;

/// The state of a timer.
#[derive(Clone, Copy, Debug)]
enum Owed<I> {
    Nothing,
    /// `due` is the deadline or, after `looks` looks, the end of the last look.
    Until {
        due: I,
        looks: u8,
    },
    Overdue,
}

/// The heart-beats of a session.
#[derive(Debug)]
enum Beats<I> {
    /// Before CONNECTED.
    Offered(HeartBeatTiming),
    Agreed {
        /// How long after the last written byte ours is due. `None`: we send none.
        beat_after: Option<Duration>,
        /// When ours is due.
        next: Option<I>,
        /// How long after its last byte the peer is silent. `None`: it may be silent.
        silent_after: Option<Duration>,
        policy: HeartBeatPolicy,
        /// The server agrees in a call that has no time, so the times start with the next call.
        has_started: bool,
    },
}

/// The clock of one connection.
#[derive(Debug)]
pub(crate) struct KeepAlive<I> {
    /// The latest time that the driver has passed in. It only moves forward.
    now: I,
    /// Whether the last call has moved `now`.
    pub(super) has_moved: bool,
    beats: Beats<I>,
    /// Indexed by [`Timer`].
    timers: [Owed<I>; TIMERS],
    /// Until when the last `poll_io` told the driver to wait for the peer. `None`: the wait ended early.
    told: Option<I>,
    /// Whether it told the driver to read meanwhile.
    told_to_read: bool,
}

impl<I: Instant> KeepAlive<I> {
    pub(super) fn new(timing: HeartBeatTiming, now: I) -> Self {
        Self {
            now,
            has_moved: false,
            beats: Beats::Offered(timing),
            timers: [Owed::Nothing; TIMERS],
            told: None,
            told_to_read: true,
        }
    }

    pub(super) fn now(&self) -> I {
        self.now
    }

    /// Takes the time of a call, and whether bytes were read and written since the last one.
    #[inline]
    pub(super) fn advance(&mut self, now: I, has_read: bool, has_written: bool) {
        let before = self.now;
        self.has_moved = now > before;
        if self.has_moved {
            self.now = now;
        }
        let now = self.now;
        self.told.take_if(|told| now < *told);
        let Beats::Agreed { beat_after, next, silent_after, policy, has_started } = &mut self.beats
        else {
            return;
        };
        let is_starting = !core::mem::replace(has_started, true);
        if is_starting {
            *next = beat_after.and_then(|after| later(now, after));
        } else if has_written && *policy == HeartBeatPolicy::WhenIdle {
            // The bytes left after `before`. So the next heart-beat can be early, and never late.
            *next = beat_after.and_then(|after| later(before, after));
        }
        if let Some(limit) = silent_after.filter(|_| has_read || is_starting) {
            self.set(Timer::Silence, self.after(limit));
        }
    }

    /// The time `limit` from now; `None`: the clock does not reach it.
    pub(crate) fn after(&self, limit: Duration) -> Option<I> {
        later(self.now, limit)
    }

    pub(crate) fn has_passed(&self, time: I) -> bool {
        time <= self.now
    }

    /// Starts a timer, unless it runs or is overdue.
    pub(crate) fn start(&mut self, timer: Timer, limit: Duration) {
        if !self.is_set(timer) {
            self.set(timer, self.after(limit));
        }
    }

    /// Starts a timer anew, if it runs or is overdue. Its looks are forgotten.
    #[inline]
    pub(super) fn restart(&mut self, timer: Timer, limit: Duration) {
        if self.is_set(timer) {
            self.set(timer, self.after(limit));
        }
    }

    /// Lets a timer run until `time` at least.
    pub(crate) fn postpone(&mut self, timer: Timer, time: I) {
        if !matches!(self.get(timer), Owed::Until { due, .. } if time <= due) {
            self.set(timer, Some(time));
        }
    }

    pub(crate) fn stop(&mut self, timer: Timer) {
        self.put(timer, Owed::Nothing);
    }

    /// Stops all timers and the heart-beats.
    pub(super) fn stop_all(&mut self) {
        self.stop_heart_beats();
        self.ignore_silence();
        self.timers = [Owed::Nothing; TIMERS];
    }

    #[inline]
    pub(crate) fn is_set(&self, timer: Timer) -> bool {
        !matches!(self.get(timer), Owed::Nothing)
    }

    #[inline]
    pub(crate) fn is_overdue(&self, timer: Timer) -> bool {
        matches!(self.get(timer), Owed::Overdue)
    }

    /// Judges a timer that runs whether the session reads or not. `true`: it has become overdue now.
    #[inline]
    pub(super) fn judge(&mut self, timer: Timer) -> bool {
        let Owed::Until { due, looks } = self.get(timer) else { return false };
        if !self.has_passed(due) {
            return false;
        }
        let is_overdue = self.has_waited(due) || looks == MAX_LOOKS;
        let look = self.after(LOOK).filter(|_| !is_overdue);
        self.put(timer, look.map_or(Owed::Overdue, |due| Owed::Until { due, looks: looks + 1 }));
        look.is_none()
    }

    /// Judges a timer that waits for input. If the session does not read, or did not during the last wait,
    /// the peer is not to blame and gets its `limit` again.
    #[inline]
    pub(crate) fn judge_input(&mut self, timer: Timer, limit: Duration, is_reading: bool) -> bool {
        if is_reading && self.told_to_read {
            return self.judge(timer);
        }
        if matches!(self.get(timer), Owed::Until { due, .. } if self.has_passed(due)) {
            self.set(timer, self.after(limit));
        }
        false
    }

    /// Whether the driver comes from a wait for the peer that lasted to its end.
    fn has_waited(&self, due: I) -> bool {
        let is_in_time = |told| later(told, LOOK).is_none_or(|latest| self.now <= latest);
        // A virtual clock waits by a jump to the very deadline. After a slow handler, `poll_event` has
        // brought the time first.
        self.told.is_some_and(is_in_time) || (self.has_moved && self.now == due)
    }

    /// The deadline for the driver. It is remembered, with whether the driver reads until then.
    pub(super) fn tell(&mut self, read: bool) -> Option<I> {
        let deadlines = self.timers.iter().filter_map(|owed| match owed {
            Owed::Until { due, .. } => Some(*due),
            Owed::Nothing | Owed::Overdue => None,
        });
        (self.told, self.told_to_read) = (deadlines.min(), read);
        match self.beats {
            Beats::Agreed { next: Some(beat), .. } => {
                Some(self.told.map_or(beat, |it| it.min(beat)))
            }
            Beats::Agreed { next: None, .. } | Beats::Offered(_) => self.told,
        }
    }

    /// Starts the heart-beats with the next call.
    pub(super) fn agree(&mut self, intervals: HeartBeatIntervals) {
        let Beats::Offered(timing) = self.beats else { return };
        self.beats = Beats::Agreed {
            beat_after: intervals.outgoing.map(|interval| timing.beat_after(interval)),
            next: None,
            silent_after: intervals.incoming.map(|interval| timing.silent_after(interval)),
            policy: timing.policy,
            has_started: false,
        };
    }

    /// If our heart-beat is due: plans the next one, and returns the policy for this one.
    pub(super) fn take_due_beat(&mut self) -> Option<HeartBeatPolicy> {
        let Beats::Agreed { beat_after, next, policy, .. } = &mut self.beats else { return None };
        next.take_if(|next| *next <= self.now)?;
        *next = beat_after.and_then(|after| later(self.now, after));
        Some(*policy)
    }

    pub(super) fn stop_heart_beats(&mut self) {
        if let Beats::Agreed { beat_after, next, .. } = &mut self.beats {
            (*beat_after, *next) = (None, None);
        }
    }

    /// How long the peer may be silent; `None`: for ever.
    pub(super) fn silent_after(&self) -> Option<Duration> {
        match self.beats {
            Beats::Offered(_) => None,
            Beats::Agreed { silent_after, .. } => silent_after,
        }
    }

    pub(crate) fn ignore_silence(&mut self) {
        if let Beats::Agreed { silent_after, .. } = &mut self.beats {
            *silent_after = None;
        }
        self.stop(Timer::Silence);
    }

    fn set(&mut self, timer: Timer, due: Option<I>) {
        self.put(timer, due.map_or(Owed::Nothing, |due| Owed::Until { due, looks: 0 }));
    }

    #[inline]
    fn get(&self, timer: Timer) -> Owed<I> {
        self.timers.get(timer as usize).copied().unwrap_or(Owed::Nothing)
    }

    #[inline]
    fn put(&mut self, timer: Timer, owed: Owed<I>) {
        if let Some(entry) = self.timers.get_mut(timer as usize) {
            *entry = owed;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn a_deadline_behind_the_end_of_the_clock_is_none() {
        assert_eq!(later(Duration::MAX, Duration::from_nanos(1)), None);
        assert_eq!(later(Duration::MAX, Duration::ZERO), Some(Duration::MAX));
        assert_eq!(later(Duration::MAX.saturating_sub(ms(1)), ms(1)), Some(Duration::MAX));
    }

    #[cfg(feature = "std")]
    #[test]
    fn the_clock_of_the_system_has_an_end_as_well() {
        let mut last = std::time::Instant::now();
        for bit in (0..64).rev() {
            last = last.checked_add(Duration::from_secs(1 << bit)).unwrap_or(last);
        }
        assert_eq!(later(last, ms(1000)), None);
        assert_eq!(later(last, ms(0)), Some(last));
    }
}
