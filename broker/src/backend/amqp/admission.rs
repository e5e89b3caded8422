//! How many sessions a RabbitMQ gets, and how many of them log in at a time.

use stomp_proto::server::ErrorResponse;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Bounds on the AMQP connections. lapin runs a thread for each, and gives it two buffers of 4 MiB that
/// take up memory as far as they have been used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AmqpLimits {
    /// Sessions that are connected. One more is refused with `too many sessions`; 0 is taken for 1.
    /// Default: 300, which may take up 2.4 GiB.
    pub max_sessions: usize,
    /// Logins that RabbitMQ has not answered yet. One more waits for its turn, for 30 s at the most; 0
    /// is taken for 1. Default: 32.
    pub max_pending_logins: usize,
}

impl Default for AmqpLimits {
    fn default() -> Self {
        Self { max_sessions: 300, max_pending_logins: 32 }
    }
}

/// Counts sessions and logins.
#[derive(Debug)]
pub(super) struct Admission {
    limits: AmqpLimits,
    sessions: Semaphore,
    logins: Semaphore,
}

/// The right to log in, until it is dropped.
pub(super) type Turn<'a> = SemaphorePermit<'a>;

/// The right to have a session, until it is dropped.
pub(super) type Place<'a> = SemaphorePermit<'a>;

impl Admission {
    pub(super) fn new(limits: AmqpLimits) -> Self {
        let semaphore = |permits: usize| Semaphore::new(permits.clamp(1, Semaphore::MAX_PERMITS));
        let sessions = semaphore(limits.max_sessions);
        let logins = semaphore(limits.max_pending_logins);
        Self { limits, sessions, logins }
    }

    /// Waits for a turn to log in, and then takes a place: whoever has no password takes no more places
    /// than there are turns.
    pub(super) async fn enter(&self) -> Result<(Turn<'_>, Place<'_>), ErrorResponse> {
        let turn = self.logins.acquire().await.map_err(|_| self.full())?;
        let place = self.sessions.try_acquire().map_err(|_| self.full())?;
        Ok((turn, place))
    }

    fn full(&self) -> ErrorResponse {
        let max = self.limits.max_sessions;
        ErrorResponse::new("too many sessions")
            .explanation(format!("there are {max} sessions, which is the limit of this broker\n"))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn admission(max_sessions: usize, max_pending_logins: usize) -> Admission {
        Admission::new(AmqpLimits { max_sessions, max_pending_logins })
    }

    fn enter(admission: &Admission) -> Option<Result<(Turn<'_>, Place<'_>), ErrorResponse>> {
        admission.enter().now_or_never()
    }

    #[test]
    fn login_waits_while_another_is_pending() {
        let admission = admission(9, 1);
        let (turn, _place) = enter(&admission).unwrap().unwrap();
        assert!(enter(&admission).is_none(), "both log in at once");
        drop(turn);
        assert!(enter(&admission).unwrap().is_ok());
    }

    #[test]
    fn session_beyond_the_limit_is_refused() {
        let admission = admission(1, 9);
        let (_turn, place) = enter(&admission).unwrap().unwrap();
        let Err(failure) = enter(&admission).unwrap() else { panic!("there are two sessions") };
        let expected = ErrorResponse::new("too many sessions")
            .explanation("there are 1 sessions, which is the limit of this broker\n");
        assert_eq!(format!("{failure:?}"), format!("{expected:?}"));
        drop(place);
        assert!(enter(&admission).unwrap().is_ok());
    }

    #[test]
    fn refused_session_keeps_no_turn() {
        let admission = admission(1, 1);
        let (turn, _place) = enter(&admission).unwrap().unwrap();
        drop(turn);
        assert!(enter(&admission).unwrap().is_err());
        // It would wait for ever.
        assert!(enter(&admission).unwrap().is_err());
    }

    #[test]
    fn limits_of_zero_let_one_in() {
        let admission = admission(0, 0);
        assert!(enter(&admission).unwrap().is_ok());
    }
}
