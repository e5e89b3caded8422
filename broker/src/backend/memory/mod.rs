//! Queues in memory, which are gone when the broker is.

mod core;
mod exchange;
mod message;
mod pattern;
mod queue;
mod refusal;
mod room;
mod step;

use alloc::sync::Arc;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use ::core::net::SocketAddr;
use ::core::time::Duration;
use stomp_proto::server::ErrorResponse;
use tokio::select;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use tracing::{field, warn};

use self::core::{Core, Mail, Performed};
use crate::backend::interface::{
    Backend, Channel, Job, Notice, Outcome, Queues, Submitted, Wanted,
};
use crate::users::{Login, Users};
use message::Held;
use queue::{SessionId, Token};
use step::{Step, steps};

pub use room::MemoryLimits;

/// Queues in memory.
#[derive(Clone, Debug)]
pub struct Memory {
    shared: Arc<Shared>,
    max_wait: Duration,
    users: Option<Arc<Users>>,
}

#[derive(Debug)]
struct Shared {
    core: Mutex<Core>,
    held: Held,
}

impl Shared {
    fn core(&self) -> MutexGuard<'_, Core> {
        // Nothing in there panics; if it did, one session less would be no reason to lose the rest.
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Memory {
    /// No queues yet. Everybody is let in, whatever `login` and `passcode` say.
    #[must_use]
    pub fn new(limits: MemoryLimits) -> Self {
        let (held, max_wait) = (Held::default(), limits.max_wait);
        let core = Mutex::new(Core::new(limits, held.clone()));
        Self { shared: Arc::new(Shared { core, held }), max_wait, users: None }
    }

    /// Lets only those in that log in as one of `users`.
    #[must_use]
    pub fn users(mut self, users: Users) -> Self {
        self.users = Some(Arc::new(users));
        self
    }
}

impl Backend for Memory {
    type Channel = MemoryChannel;

    async fn open(&self) -> io::Result<MemoryChannel> {
        let has_mail = Arc::new(Notify::new());
        let session = self.shared.core().open(has_mail.clone());
        let Self { shared, max_wait, users } = self.clone();
        Ok(MemoryChannel { shared, session, has_mail, waiting: None, max_wait, users, peer: None })
    }

    async fn open_for(&self, peer: SocketAddr) -> io::Result<MemoryChannel> {
        Ok(MemoryChannel { peer: Some(peer), ..self.open().await? })
    }

    fn queues(&self, from: usize, count: usize) -> Option<Queues> {
        Some(self.shared.core().queues(from, count))
    }
}

/// What one session has of the queues.
#[derive(Debug)]
pub struct MemoryChannel {
    shared: Arc<Shared>,
    session: SessionId,
    peer: Option<SocketAddr>,
    has_mail: Arc<Notify>,
    waiting: Option<Waiting>,
    max_wait: Duration,
    users: Option<Arc<Users>>,
}

/// Steps that wait for room, and until when.
#[derive(Debug)]
struct Waiting {
    steps: Vec<Step>,
    deadline: Instant,
}

impl Channel for MemoryChannel {
    type Token = Token;

    fn is_ready(&self) -> bool {
        self.waiting.is_none()
    }

    /// There is one virtual host.
    fn log_in(&mut self, _host: Option<&str>, logins: Vec<Login>) -> Submitted {
        match &self.users {
            Some(users) if !users.admit(&logins) => {
                let why = users.why_refused(&logins);
                warn!(peer = self.peer.map(field::display), "login refused: {why}");
                Submitted::Failed(refusal::access())
            }
            Some(_) | None => Submitted::Done,
        }
    }

    fn submit(&mut self, jobs: Vec<Job<'_, Token>>) -> Submitted {
        let steps = steps(jobs, &self.shared.held);
        let deadline = Instant::now() + self.max_wait;
        let mut core = self.shared.core();
        if self.waiting.is_some() {
            // The connection is lost, or it would not have been polled.
            core.abandon(self.session, steps);
            return Submitted::Failed(ErrorResponse::new("queue is full"));
        }
        match core.perform(self.session, steps) {
            Performed::Done => Submitted::Done,
            Performed::Failed(failure) => Submitted::Failed(failure),
            Performed::Full(steps) => {
                self.waiting = Some(Waiting { steps, deadline });
                Submitted::UnderWay
            }
        }
    }

    fn settle(&mut self, outcome: Outcome, deliveries: Vec<Token>) {
        if !deliveries.is_empty() {
            self.shared.core().settle(outcome, &deliveries);
        }
    }

    async fn next_notice(&mut self, wanted: Wanted) -> Notice<Token> {
        let shared = self.shared.clone();
        loop {
            if let Some(notice) = self.retry() {
                return notice;
            }
            let mail = match wanted {
                Wanted::All => shared.core().fetch(self.session),
                Wanted::NoMessage => None,
            };
            match mail {
                Some(Mail::Message(queue, it)) => {
                    let token = Token { queue, position: it.position };
                    let delivery = it.message.delivery(it.time);
                    return Notice::Message { consumer: it.consumer.tag, delivery, token };
                }
                Some(Mail::Cancelled(tag)) => return Notice::Cancelled(tag),
                None => {}
            }
            let deadline = self.waiting.as_ref().map(|waiting| waiting.deadline);
            select! {
                // What it is told of meanwhile is not missed.
                () = self.has_mail.notified() => {}
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {}
            }
        }
    }

    async fn close(mut self, open: Vec<Token>) {
        if let Some(Waiting { steps, .. }) = self.waiting.take() {
            self.shared.core().abandon(self.session, steps);
        }
        self.shared.core().close(self.session, &open);
    }
}

impl MemoryChannel {
    /// Tries once more what waits for room.
    fn retry(&mut self) -> Option<Notice<Token>> {
        let Waiting { steps, deadline } = self.waiting.take()?;
        let mut core = self.shared.core();
        match core.perform(self.session, steps) {
            Performed::Done => Some(Notice::Done),
            Performed::Failed(failure) => Some(Notice::Failed(failure)),
            Performed::Full(steps) if Instant::now() >= deadline => {
                core.abandon(self.session, steps);
                let failure = ErrorResponse::new("queue is full");
                Some(Notice::Failed(failure.explanation("nobody has made room in time\n")))
            }
            Performed::Full(steps) => {
                drop(core);
                self.waiting = Some(Waiting { steps, deadline });
                None
            }
        }
    }
}
