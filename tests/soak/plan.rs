//! The configuration and behaviour of each pair.

use crate::prelude::*;

#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Plan {
    pub(crate) version: Version,
    pub(crate) client: HeartBeat,
    pub(crate) server: HeartBeat,
    pub(crate) latency: Duration,
    /// In milliseconds.
    pub(crate) jitter: u64,
    /// The mean time between actions. With `None`, the pair acts only once.
    pub(crate) action_interval: Option<Duration>,
    /// Whether the connection is lost from time to time.
    pub(crate) is_flaky: bool,
    /// Whether a loss may be detectable only by heart-beats.
    pub(crate) may_lose_silently: bool,
    pub(crate) resubscribes: bool,
    /// Whether the client pauses reading, and buffers are small.
    pub(crate) is_slow: bool,
    pub(crate) chooses_ids: bool,
}

/// `(n, interval)`: one pair in `n` uses this heart-beat interval. The others use 5 to 60 minutes, or none.
const MOST_OFTEN: (u64, u32) = (400, 10_000);
const OFTEN: (u64, u32) = (20, 60_000);

impl Plan {
    pub(crate) fn new(number: u64) -> Self {
        let mut rng = Rng::with_seed(number);
        let beats_often = number % OFTEN.0 == 7;
        let mut beat = || match number {
            _ if number % MOST_OFTEN.0 == 3 => MOST_OFTEN.1,
            _ if beats_often => OFTEN.1,
            _ if rng.u64(..8) == 0 => 0,
            _ => rng.u32(300_000..3_600_000),
        };
        let [client, server] = [(); 2].map(|()| HeartBeat { outgoing: beat(), incoming: beat() });
        let minutes = |minutes: u64| Some(Duration::from_secs(60 * minutes));
        let chooses_ids = number == 2;
        Self {
            version: Version::ALL[usize::try_from(number % 3).expect("small")],
            client,
            server,
            latency: Duration::from_millis(rng.u64(1..=150)),
            jitter: rng.u64(..200),
            action_interval: match number % 8 {
                _ if chooses_ids => minutes(1),
                0..=4 => None,
                5 | 6 => minutes(240),
                _ => minutes(120),
            },
            is_flaky: number % 4 == 3 || beats_often,
            may_lose_silently: beats_often,
            resubscribes: number % 16 == 5,
            is_slow: number % 16 == 15,
            chooses_ids,
        }
    }
}
