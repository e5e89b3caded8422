//! What the broker asks of its queues, and what it hears from them.

use core::net::SocketAddr;

use bytes::Bytes;
use serde::Serialize;
use stomp_proto::destination::{Action, ConsumerTag};
use stomp_proto::frame::Headers;
use stomp_proto::server::{Delivery, ErrorResponse};

use crate::users::Login;

/// A place where messages wait.
pub trait Backend: Clone + Send + Sync + 'static {
    /// What a session gets.
    type Channel: Channel;

    /// Opens a channel for a new session.
    ///
    /// # Errors
    ///
    /// There is none to be had; the connection is dropped.
    fn open(&self) -> impl Future<Output = std::io::Result<Self::Channel>> + Send;

    /// Opens a channel for a client at that address. The broker calls this; by default it is
    /// [`Backend::open`].
    ///
    /// # Errors
    ///
    /// As for [`Backend::open`].
    fn open_for(
        &self,
        _peer: SocketAddr,
    ) -> impl Future<Output = std::io::Result<Self::Channel>> + Send {
        self.open()
    }

    /// So many queues in the order of their names, from the one with that number on, counted from 0;
    /// `None`: somebody else has them, and tells of them.
    fn queues(&self, _from: usize, _count: usize) -> Option<Queues> {
        None
    }

    /// Returns how many messages a queue has dropped because its subscriber was too slow. The default
    /// implementation returns 0.
    fn dropped(&self, _queue: &str) -> u64 {
        0
    }
}

/// Some of the queues, and how many there are.
#[derive(Debug, Serialize)]
pub struct Queues {
    /// All of them.
    pub total: usize,
    /// Some of them.
    pub queues: Vec<QueueRecord>,
}

/// What is told of a queue.
#[derive(Debug, Serialize)]
pub struct QueueRecord {
    /// Its name.
    pub name: String,
    /// Messages that nobody has.
    pub ready: usize,
    /// Messages that consumers have and have not acknowledged.
    pub unacknowledged: usize,
    /// What both take up, in bytes, as it is counted against the limits.
    pub bytes: usize,
    /// Its consumers.
    pub consumers: usize,
}

/// What one session has of a backend.
pub trait Channel: Send + 'static {
    /// What a delivery is settled by.
    type Token: Send + 'static;

    /// Whether it takes jobs. If not, the session is not polled until a [`Notice`] came.
    fn is_ready(&self) -> bool;

    /// Sets the name by which the log and the admin API identify the session. The broker calls this
    /// before [`log_in`](Self::log_in). The default implementation does nothing.
    fn set_session_name(&mut self, _name: &str) {}

    /// Lets a client in to the virtual host that its CONNECT names, as the first of `logins` that may get
    /// in, or, if there are none, as whoever does not say. It comes first, and once.
    ///
    /// What is [`Submitted::UnderWay`] is followed by [`Notice::Done`] or [`Notice::Failed`].
    fn log_in(&mut self, host: Option<&str>, logins: Vec<Login>) -> Submitted;

    /// Takes on jobs that are to be carried out as one, behind those that it took on before.
    ///
    /// What is [`Submitted::UnderWay`] is followed by [`Notice::Done`] or [`Notice::Failed`].
    fn submit(&mut self, jobs: Vec<Job<'_, Self::Token>>) -> Submitted;

    /// The client has said DISCONNECT, and gets its RECEIPT when this took effect. No job follows. By
    /// default it waits for the jobs under way.
    fn leave(&mut self) -> Submitted {
        self.submit(Vec::new())
    }

    /// Settles deliveries without a notice.
    fn settle(&mut self, outcome: Outcome, deliveries: Vec<Self::Token>);

    /// Finishes what the channel has put off in order to do it in a batch. The broker calls this before it
    /// writes to the client or waits. By default it does nothing.
    fn flush(&mut self) {}

    /// What has happened next. A call that is given up loses nothing.
    fn next_notice(&mut self, wanted: Wanted) -> impl Future<Output = Notice<Self::Token>> + Send;

    /// After [`Notice::Failed`]: whether the jobs under way may take effect all the same. The ERROR then
    /// names no request, because its client would take that request for refused and repeat it.
    fn is_outcome_unknown(&self) -> bool {
        false
    }

    /// Ends the channel: its consumers and its own queues go, and what was left open goes back.
    fn close(self, open: Vec<Self::Token>) -> impl Future<Output = ()> + Send;
}

/// What a session can hear of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// Whatever happens.
    All,
    /// No message: there is no room for one.
    NoMessage,
}

/// Something to do.
#[derive(Debug)]
pub enum Job<'a, T> {
    /// The plan for a frame, step by step.
    Carry {
        /// The steps.
        plan: Vec<Action<'a>>,
        /// The message of a SEND.
        message: Option<Outgoing<'a>>,
    },
    /// Deliveries were settled.
    Settle(Outcome, Vec<T>),
}

/// What has become of jobs so far.
#[derive(Debug)]
pub enum Submitted {
    /// They took effect.
    Done,
    /// They failed; the session has to end.
    Failed(ErrorResponse),
    /// A notice will tell.
    UnderWay,
}

/// A message as a client sent it.
#[derive(Clone, Copy, Debug)]
pub struct Outgoing<'a> {
    /// All headers of the SEND.
    pub headers: Headers<'a>,
    /// Its body, which shares a read buffer with its neighbours.
    pub body: &'a Bytes,
}

/// What became of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was consumed.
    Consumed,
    /// It was not consumed, and somebody else may.
    GivenBack,
    /// It never left, so that the next delivery of it is the first.
    Unsent,
    /// It was not consumed, and nobody shall.
    Rejected,
}

/// What has happened.
#[derive(Debug)]
pub enum Notice<T> {
    /// The oldest jobs that are under way took effect.
    Done,
    /// The oldest jobs that are under way failed; the session has to end.
    Failed(ErrorResponse),
    /// A consumer gets a message.
    Message {
        /// The consumer.
        consumer: ConsumerTag,
        /// The message.
        delivery: Delivery,
        /// What it is settled by, in every mode.
        token: T,
    },
    /// A consumer was ended because its queue is gone.
    Cancelled(ConsumerTag),
}
