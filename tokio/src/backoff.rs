//! How long to wait before the next attempt to connect.

use core::time::Duration;

/// The waits between attempts to reconnect: each twice as long as the one before, less a random part of up to
/// half, so that a thousand clients do not come back at the same moment.
///
/// With several addresses the client tries all of them before it waits again. The waits also grow after each
/// short session that has brought neither a receipt nor a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The first wait. Default: 100 ms.
    pub first: Duration,
    /// The longest wait. Default: 30 s.
    pub longest: Duration,
    /// After so many failed attempts in a row the client gives up, but not before it has tried each address.
    /// With 0 it never reconnects. Default: it never gives up.
    pub max_attempts: Option<u32>,
}

impl Default for Backoff {
    fn default() -> Self {
        let (first, longest) = (Duration::from_millis(100), Duration::from_secs(30));
        Self { first, longest, max_attempts: None }
    }
}

impl Backoff {
    /// Whether the client gives up after so many attempts that failed.
    pub(crate) fn is_exhausted(&self, failed: u32, addresses: u32) -> bool {
        self.max_attempts.is_some_and(|max| max == 0 || failed >= max.max(addresses))
    }

    /// Returns whether to wait after `failed` attempts in a row, or to try the next address at once.
    pub(crate) fn waits_after(&self, failed: u32, addresses: u32) -> bool {
        // Attempts without a wait would use up `max_attempts` within moments.
        let saves_attempts =
            self.max_attempts.is_some_and(|max| failed > addresses || max <= addresses);
        saves_attempts || failed % addresses == 0
    }

    /// The wait before an attempt; the first has number 1.
    pub(crate) fn wait(&self, attempt: u32) -> Duration {
        let doubled = self.first.saturating_mul(1 << attempt.saturating_sub(1).min(30));
        let wait = doubled.min(self.longest);
        wait.saturating_sub(wait.mul_f64(fastrand::f64() / 2.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_the_longest_and_are_shortened_at_random() {
        let backoff = Backoff { max_attempts: Some(40), ..Backoff::default() };
        for (attempt, full) in
            [(1, 100), (2, 200), (5, 1600), (9, 25_600), (10, 30_000), (40, 30_000)]
        {
            let full = Duration::from_millis(full);
            for _ in 0..100 {
                let wait = backoff.wait(attempt);
                assert!(full / 2 <= wait && wait <= full, "{wait:?}");
            }
        }
        assert_eq!((backoff.is_exhausted(39, 1), backoff.is_exhausted(40, 1)), (false, true));
    }
}
