//! Heart-beats: the agreement, when to beat, when the peer counts as silent.
//!
//! STOMP 1.2, "Heart-beating".

use core::fmt;
use core::time::Duration;

use bytes::{BufMut, BytesMut};

use crate::codec::put_decimal;
use crate::version::BLANKS;

/// What one end says about heart-beats in CONNECT or CONNECTED.
///
/// ```
/// use stomp_proto::HeartBeat;
/// let offer = HeartBeat { outgoing: 10_000, incoming: 5_000 };
/// assert_eq!(HeartBeat::parse("10000,5000"), Some(offer));
/// assert_eq!(offer.to_string(), "10000,5000");
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct HeartBeat {
    /// The longest pause that this end guarantees, in milliseconds; 0: it sends none.
    pub outgoing: u32,
    /// The pause that this end would like of the other, in milliseconds; 0: it wants none.
    pub incoming: u32,
}

impl HeartBeat {
    /// Nothing in either direction, which is also what a missing header means.
    pub const NONE: Self = Self { outgoing: 0, incoming: 0 };

    /// Sends a heart-beat in each interval and wants one of the peer in each, in whole milliseconds,
    /// rounded up. Zero is [`HeartBeat::NONE`]; an interval is at most `u32::MAX` milliseconds.
    ///
    /// ```
    /// use core::time::Duration;
    /// use stomp_proto::HeartBeat;
    /// assert_eq!(HeartBeat::every(Duration::from_secs(10)).to_string(), "10000,10000");
    /// ```
    #[must_use]
    pub fn every(interval: Duration) -> Self {
        let milliseconds = interval.as_nanos().div_ceil(1_000_000);
        let milliseconds = u32::try_from(milliseconds).unwrap_or(u32::MAX);
        Self { outgoing: milliseconds, incoming: milliseconds }
    }

    /// Reads a `heart-beat` header value: two decimal numbers and a comma, nothing else.
    ///
    /// Numbers that no clock needs are taken as the largest that fits; one that is not even a 64-bit
    /// number is no number.
    #[must_use]
    pub fn parse(value: &str) -> Option<Self> {
        let (outgoing, incoming) = value.split_once(',')?;
        Some(Self { outgoing: milliseconds(outgoing)?, incoming: milliseconds(incoming)? })
    }

    /// Reads a `heart-beat` header value as [`HeartBeat::parse`] does, with blanks and tabs around each
    /// number passed over: `10000, 10000`, as some peers write it. They are never written.
    ///
    /// ```
    /// use stomp_proto::HeartBeat;
    /// assert_eq!(HeartBeat::parse_trimmed(" 10000, 5000"), HeartBeat::parse("10000,5000"));
    /// assert_eq!(HeartBeat::parse_trimmed("10 000,0"), None);
    /// ```
    #[must_use]
    pub fn parse_trimmed(value: &str) -> Option<Self> {
        let (outgoing, incoming) = value.split_once(',')?;
        let [outgoing, incoming] = [outgoing, incoming].map(|number| number.trim_matches(BLANKS));
        Some(Self { outgoing: milliseconds(outgoing)?, incoming: milliseconds(incoming)? })
    }

    /// Writes the header value.
    pub(crate) fn put(self, out: &mut BytesMut) {
        put_decimal(self.outgoing.into(), out);
        out.put_u8(b',');
        put_decimal(self.incoming.into(), out);
    }

    /// What an end that says `self` sends and expects, when the other one says `theirs`.
    #[must_use]
    pub fn agree(self, theirs: Self) -> HeartBeatIntervals {
        self.negotiate(theirs).intervals()
    }

    /// The same in milliseconds.
    pub(super) fn negotiate(self, theirs: Self) -> Self {
        let interval =
            |one: u32, other: u32| if one == 0 || other == 0 { 0 } else { one.max(other) };
        Self {
            outgoing: interval(self.outgoing, theirs.incoming),
            incoming: interval(theirs.outgoing, self.incoming),
        }
    }

    pub(super) fn intervals(self) -> HeartBeatIntervals {
        let interval = |ms: u32| (ms != 0).then(|| Duration::from_millis(ms.into()));
        HeartBeatIntervals { outgoing: interval(self.outgoing), incoming: interval(self.incoming) }
    }
}

impl fmt::Display for HeartBeat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{}", self.outgoing, self.incoming)
    }
}

/// The heart-beats that two ends agreed on, as one of them sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeartBeatIntervals {
    /// The longest pause that this end may make.
    pub outgoing: Option<Duration>,
    /// The longest pause that the other end may make.
    pub incoming: Option<Duration>,
}

/// How early to beat, and how late the peer may be.
///
/// ```
/// use stomp_proto::{HeartBeatPolicy, HeartBeatTiming};
/// let timing = HeartBeatTiming { timeout_intervals: 3, ..HeartBeatTiming::default() };
/// assert_eq!(timing.policy, HeartBeatPolicy::WhenIdle);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartBeatTiming {
    /// A beat is due that part of the interval early: 4 means a quarter. 0: not early.
    pub send_margin_divisor: u32,
    /// But never earlier than this.
    pub max_send_margin: Duration,
    /// The peer is silent after that many intervals …
    pub timeout_intervals: u32,
    /// … and this.
    pub timeout_grace: Duration,
    /// Whether frames make beats superfluous.
    pub policy: HeartBeatPolicy,
}

/// When beats are sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HeartBeatPolicy {
    /// When nothing else was, which is all that the text asks for.
    #[default]
    WhenIdle,
    /// In every interval, for peers that do not take a frame for a sign of life.
    Always,
}

impl Default for HeartBeatTiming {
    /// A beat a quarter early, at most 5 s; silence after two intervals and 500 ms.
    ///
    /// Two intervals alone are too little: ActiveMQ was measured 1,994 ms late on an agreed 1,000.
    fn default() -> Self {
        Self {
            send_margin_divisor: 4,
            max_send_margin: Duration::from_secs(5),
            timeout_intervals: 2,
            timeout_grace: Duration::from_millis(500),
            policy: HeartBeatPolicy::WhenIdle,
        }
    }
}

impl HeartBeatTiming {
    /// How long after the last byte was sent a beat is due. Never at once, however early: the
    /// next one would be due at once as well.
    pub(crate) fn beat_after(&self, interval: Duration) -> Duration {
        let early = interval.checked_div(self.send_margin_divisor).unwrap_or_default();
        interval.saturating_sub(early.min(self.max_send_margin)).max(SHORTEST)
    }

    /// How long after the last byte was received the peer counts as silent. Not so long that a clock
    /// could not add it.
    pub(crate) fn silent_after(&self, interval: Duration) -> Duration {
        let late =
            interval.saturating_mul(self.timeout_intervals).saturating_add(self.timeout_grace);
        late.clamp(SHORTEST, LONGEST)
    }
}

/// Every clock can tell it from nothing: one of milliseconds would add less than that for ever.
const SHORTEST: Duration = Duration::from_millis(1);
/// Of silence: several of the longest intervals that there are. Every clock can add it.
const LONGEST: Duration = Duration::from_secs(400 * 24 * 3600);

fn milliseconds(number: &str) -> Option<u32> {
    if !number.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let number: u64 = number.parse().ok()?;
    Some(u32::try_from(number).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// requirements HB-001, HB-017
    #[test]
    fn every_rounds_up_to_milliseconds_and_stops_at_the_largest() {
        for (interval, milliseconds) in [
            (Duration::ZERO, 0),
            (Duration::from_nanos(1), 1),
            (Duration::from_micros(1), 1),
            (Duration::from_micros(10_001), 11),
            (Duration::from_secs(10), 10_000),
            (Duration::MAX, u32::MAX),
        ] {
            let expected = HeartBeat { outgoing: milliseconds, incoming: milliseconds };
            assert_eq!(HeartBeat::every(interval), expected, "{interval:?}");
        }
    }

    #[test]
    fn the_header_is_two_numbers() {
        let parsed = |value| HeartBeat::parse(value).map(|beat| (beat.outgoing, beat.incoming));
        assert_eq!(parsed("10000,0"), Some((10_000, 0)));
        assert_eq!(parsed("0,0"), Some((0, 0)));
        assert_eq!(parsed("007,1"), Some((7, 1)));
        assert_eq!(parsed("18446744073709551615,4294967296"), Some((u32::MAX, u32::MAX)));
        for wrong in [
            "",
            ",",
            "5",
            "5,",
            ",5",
            "-1,0",
            "+1,0",
            "1, 2",
            " 1,2",
            "1,2 ",
            "1,2,3",
            "a,b",
            "18446744073709551616,0",
        ] {
            assert_eq!(parsed(wrong), None, "{wrong}");
        }
    }

    /// requirement HB-001
    #[test]
    fn blanks_and_tabs_around_a_number_can_be_passed_over() {
        let read =
            |value| HeartBeat::parse_trimmed(value).map(|beat| (beat.outgoing, beat.incoming));
        for value in ["1,2", "1, 2", " 1,2", "1,2 ", "1 ,2", "\t1 \t,\t 2\t"] {
            assert_eq!(read(value), Some((1, 2)), "{value:?}");
        }
        for wrong in [
            "",
            " ",
            ",",
            " , ",
            "5",
            "5 ",
            "5, ",
            " ,5",
            "-1, 0",
            "- 1,0",
            "1 0,0",
            "1e3,0",
            "0, 0, 0",
            "0,\u{a0}0",
            "0,\r0",
            "a, b",
        ] {
            assert_eq!(read(wrong), None, "{wrong:?}");
        }
    }

    /// requirements HB-004 to HB-006
    #[test]
    fn each_direction_takes_the_larger_number_or_none() {
        let agree = |ours: &str, theirs: &str| {
            let (ours, theirs) = (HeartBeat::parse(ours), HeartBeat::parse(theirs));
            let agreement = ours.unwrap().agree(theirs.unwrap());
            (agreement.outgoing, agreement.incoming)
        };
        assert_eq!(agree("0,0", "5000,5000"), (None, None));
        assert_eq!(agree("5000,0", "0,5000"), (Some(ms(5000)), None));
        assert_eq!(agree("1000,5000", "10000,0"), (None, Some(ms(10_000))));
        assert_eq!(agree("1000,5000", "10000,3000"), (Some(ms(3000)), Some(ms(10_000))));
        assert_eq!(agree("8000,4000", "1,5000"), (Some(ms(8000)), Some(ms(4000))));
        assert_eq!(agree("1000,4000", "2000,3000"), (Some(ms(3000)), Some(ms(4000))));
    }

    /// requirements HB-007, HB-010, HB-011
    #[test]
    fn beats_are_early_and_silence_is_late() {
        let timing = HeartBeatTiming::default();
        assert_eq!(timing.beat_after(ms(1000)), ms(750));
        assert_eq!(timing.beat_after(ms(3000)), ms(2250));
        assert_eq!(timing.beat_after(ms(60_000)), ms(55_000), "5 s at the most");
        assert_eq!(timing.silent_after(ms(1000)), ms(2500));
        let exact = HeartBeatTiming {
            send_margin_divisor: 0,
            timeout_intervals: 1,
            timeout_grace: Duration::ZERO,
            ..timing
        };
        assert_eq!(exact.beat_after(ms(1000)), ms(1000));
        assert_eq!(exact.silent_after(ms(1000)), ms(1000));
        for hasty in [
            timing,
            HeartBeatTiming { send_margin_divisor: 1, max_send_margin: ms(9000), ..timing },
        ] {
            assert_eq!(hasty.beat_after(ms(1)), ms(1), "which a clock of milliseconds can add");
        }
        let patient = HeartBeatTiming { timeout_intervals: u32::MAX, ..timing };
        let days = 400;
        assert_eq!(patient.silent_after(ms(1000)), ms(days * 86_400_000), "a clock can add that");
    }
}
