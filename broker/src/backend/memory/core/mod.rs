//! The queues, exchanges and sessions of the in-memory backend, which share one lock.

mod capacity;
mod dry_run;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;

use smallvec::SmallVec;
use stomp_proto::SharedStr;
use stomp_proto::destination::{ConsumerTag, QueueFlags};
use stomp_proto::frame::AckMode;
use stomp_proto::server::ErrorResponse;
use tokio::sync::Notify;
use tokio::time::Instant;

pub(super) use self::capacity::Pacing;
use self::capacity::{Admission, Shortage, Trims};
use super::exchange::Exchanges;
use super::limits::MemoryLimits;
use super::mailbox::{Mail, Mailbox};
use super::message::{MemoryUsage, Message};
use super::queue::{Consumer, Queue, QueueId, SessionId, Token};
use super::step::Step;
use crate::backend::interface::{Outcome, Queues};

/// The number of messages assigned in advance to a consumer in `auto` mode.
const AUTO_CREDIT: usize = 16;

/// The queues that a message is routed to.
type Route = SmallVec<[QueueId; 2]>;

#[derive(Debug)]
pub(super) struct Core {
    limits: MemoryLimits,
    exchanges: Exchanges,
    queues: BTreeMap<QueueId, Queue>,
    names: BTreeMap<Box<str>, QueueId>,
    sessions: BTreeMap<SessionId, Session>,
    next_id: u64,
    /// The number of exclusive queues.
    owned: usize,
    usage: MemoryUsage,
    /// The senders that wait for capacity, longest first. A woken one stays until it has retried.
    waiting: Vec<(SessionId, Shortage)>,
    last_stall_check: Option<Instant>,
}

#[derive(Debug, Default)]
struct Session {
    /// Identifies the session in the log.
    name: String,
    mailbox: Mailbox,
    /// Whether the connection takes no messages, usually because its outbox is full.
    is_congested: bool,
    /// Wakes the session when its mailbox gets an entry, or when a waiting request should be
    /// retried.
    wake: Arc<Notify>,
    consumers: BTreeMap<ConsumerTag, QueueId>,
    /// The prefetch count for new consumers.
    prefetch_count: Option<u16>,
}

/// The result of executing the steps of one request.
#[derive(Debug)]
pub(super) enum Performed {
    Done,
    Failed(ErrorResponse),
    /// The sender must wait. Nothing has changed, and the session is woken when it should retry.
    Full(Vec<Step>),
}

impl Core {
    pub(super) fn new(limits: MemoryLimits) -> Self {
        Self {
            limits,
            exchanges: Exchanges::new(),
            queues: BTreeMap::new(),
            names: BTreeMap::new(),
            sessions: BTreeMap::new(),
            next_id: 0,
            owned: 0,
            usage: MemoryUsage::default(),
            waiting: Vec::new(),
            last_stall_check: None,
        }
    }

    /// Lists up to `count` queues in name order, starting at offset `from`.
    pub(super) fn queues(&self, from: usize, count: usize) -> Queues {
        let some = self.names.values().skip(from).take(count);
        let queues = some.filter_map(|id| self.queues.get(id)).map(Queue::record);
        Queues { total: self.names.len(), queues: queues.collect() }
    }

    pub(super) fn dropped(&self, queue: &str) -> u64 {
        self.queue_named(queue).map_or(0, |queue| queue.dropped)
    }

    // Methods that open, serve and close sessions.

    pub(super) fn open(&mut self, wake: Arc<Notify>) -> SessionId {
        let id = SessionId(self.generate_id());
        self.sessions.insert(id, Session { wake, ..Session::default() });
        id
    }

    pub(super) fn set_name(&mut self, id: SessionId, name: &str) {
        if let Some(session) = self.sessions.get_mut(&id) {
            name.clone_into(&mut session.name);
        }
    }

    pub(super) fn set_congested(&mut self, id: SessionId, is_congested: bool) {
        if let Some(session) = self.sessions.get_mut(&id) {
            session.is_congested = is_congested;
        }
        self.wake_senders();
    }

    /// Takes a batch from a session's mailbox, and refills the mailbox from its queues in turn.
    pub(super) fn fetch(&mut self, id: SessionId) -> VecDeque<Mail> {
        let fetched = self.mailbox(id).map(Mailbox::take_batch).unwrap_or_default();
        let mut is_refilled = false;
        while let Some(queue) = self.mailbox(id).and_then(Mailbox::next_turn) {
            if self.queues.get_mut(&queue).is_some_and(|it| assign_next(it, &mut self.sessions)) {
                is_refilled = true;
            } else if let Some(mailbox) = self.mailbox(id) {
                mailbox.stop_waiting(queue);
            }
        }
        if is_refilled {
            self.wake_senders();
        }
        fetched
    }

    fn mailbox(&mut self, id: SessionId) -> Option<&mut Mailbox> {
        self.sessions.get_mut(&id).map(|session| &mut session.mailbox)
    }

    /// Puts messages that the session fetched but did not send back into its mailbox.
    pub(super) fn put_back(&mut self, id: SessionId, fetched: VecDeque<Mail>) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        session.mailbox.put_back(fetched);
    }

    /// Cancels a session's consumers, deletes its exclusive queues and requeues its messages.
    pub(super) fn close(&mut self, id: SessionId, open: &[Token]) {
        let Some(session) = self.sessions.remove(&id) else { return };
        self.end_wait(id);
        // Cancel all consumers first, so that a requeued message does not go to another of them.
        let mut queues: Vec<_> = session.consumers.into_values().collect();
        queues.sort_unstable();
        queues.dedup();
        for queue in &queues {
            if let Some(queue) = self.queues.get_mut(queue) {
                queue.cancel_all(id);
            }
        }
        for mail in session.mailbox.into_mail() {
            let Mail::Message(it) = mail else { continue };
            if let Some(queue) = self.queues.get_mut(&it.token.queue) {
                queue.settle(it.token, Outcome::Unsent, &mut self.usage);
            }
        }
        self.apply_outcome(Outcome::GivenBack, open);
        for queue in queues {
            self.consumer_left(queue);
        }
        let owned = self.queues.iter().filter(|(_, queue)| queue.owner == Some(id));
        for queue in owned.map(|(queue, _)| *queue).collect::<Vec<_>>() {
            self.delete(queue);
        }
        self.wake_senders();
    }

    // Methods that execute the steps of a request.

    /// Executes the steps of a request atomically: all of them or none.
    pub(super) fn perform(
        &mut self,
        session: SessionId,
        steps: Vec<Step>,
        pacing: Pacing,
    ) -> Performed {
        let routed = match steps.as_slice() {
            [Step::Publish { exchange, key, message }] => {
                self.check_publish((exchange, key), message, pacing)
            }
            _ => None,
        };
        let (route, admission) = routed.unzip();
        let trims = match admission.map_or_else(|| self.check(session, &steps, pacing), Ok) {
            Ok(Admission::Accept(trims)) => trims,
            Ok(Admission::Wait(shortage)) => {
                self.wait(session, shortage);
                return Performed::Full(steps);
            }
            Err(failure) => {
                self.abandon(session, steps);
                return Performed::Failed(failure);
            }
        };
        self.end_wait(session);
        if let (Some(route), [Step::Publish { message, .. }]) = (route, steps.as_slice()) {
            self.publish(&route, message, &trims);
        } else {
            for step in steps {
                self.apply(session, step, &trims);
            }
        }
        self.wake_senders();
        Performed::Done
    }

    /// Discards a request, and requeues the deliveries that it would have settled.
    pub(super) fn abandon(&mut self, session: SessionId, steps: Vec<Step>) {
        self.end_wait(session);
        for step in steps {
            if let Step::Settle { deliveries, .. } = step {
                self.apply_outcome(Outcome::GivenBack, &deliveries);
            }
        }
        self.wake_senders();
    }

    /// Executes a step that has passed the dry run and therefore cannot fail.
    fn apply(&mut self, session: SessionId, step: Step, trims: &Trims) {
        match step {
            Step::Declare { queue, flags } => self.declare(session, queue, flags),
            Step::Bind { queue, exchange, key } => {
                if let Some(queue) = self.names.get(&*queue) {
                    self.exchanges.bind(&exchange, &key, *queue);
                }
            }
            Step::Qos { prefetch_count } => {
                if let Some(session) = self.sessions.get_mut(&session) {
                    session.prefetch_count = Some(prefetch_count);
                }
            }
            Step::Consume { queue, tag, mode } => self.consume(session, &queue, tag, mode),
            Step::Publish { exchange, key, message } => {
                self.publish(&self.route(&exchange, &key), &message, trims);
            }
            Step::Cancel { tag } => self.cancel(session, &tag),
            Step::Delete { queue } => self.delete_as(session, &queue),
            Step::Settle { outcome, deliveries } => drop(self.apply_outcome(outcome, &deliveries)),
        }
    }

    fn publish(&mut self, queues: &[QueueId], message: &Arc<Message>, trims: &Trims) {
        for id in queues {
            let Some(queue) = self.queues.get_mut(id) else { continue };
            queue.push(message.clone(), &mut self.usage);
            if let Some(bytes) = trims.get(id) {
                self.trim(*id, *bytes);
            }
            self.dispatch(*id);
        }
    }

    fn route(&self, exchange: &str, key: &str) -> Route {
        match exchange {
            "" => self.names.get(key).copied().into_iter().collect(),
            exchange => self.exchanges.route(exchange, key).into(),
        }
    }

    // Methods that assign and settle deliveries.

    /// Settles deliveries. Returns the removed messages, so that they can be freed outside the
    /// lock.
    pub(super) fn settle(&mut self, outcome: Outcome, deliveries: &[Token]) -> Vec<Arc<Message>> {
        let gone = self.apply_outcome(outcome, deliveries);
        self.wake_senders();
        gone
    }

    /// Settles deliveries without waking senders.
    fn apply_outcome(&mut self, outcome: Outcome, deliveries: &[Token]) -> Vec<Arc<Message>> {
        let (mut touched, mut gone) = (BTreeSet::new(), Vec::with_capacity(deliveries.len()));
        for token in deliveries {
            let Some(queue) = self.queues.get_mut(&token.queue) else { continue };
            gone.extend(queue.settle(*token, outcome, &mut self.usage));
            touched.insert(token.queue);
        }
        // Dispatch only after all messages are requeued, to keep their order.
        for queue in touched {
            self.dispatch(queue);
        }
        gone
    }

    /// Assigns messages in turn to the consumers that have capacity.
    fn dispatch(&mut self, id: QueueId) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        while assign_next(queue, &mut self.sessions) {}
    }

    fn generate_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }
}

/// Moves the next message of a queue into a consumer's mailbox. Returns whether that was possible.
fn assign_next(queue: &mut Queue, sessions: &mut BTreeMap<SessionId, Session>) -> bool {
    let id = queue.id;
    let has_space =
        |session| sessions.get_mut(&session).is_some_and(|it| it.mailbox.request_space(id));
    let Some(assignment) = queue.assign(has_space) else { return false };
    let Some(session) = sessions.get_mut(&assignment.consumer.session) else { return false };
    // Only the first message needs to wake the session, because it sleeps only after it has found
    // its mailbox empty.
    if session.mailbox.is_empty() {
        session.wake.notify_one();
    }
    session.mailbox.push(Mail::Message(assignment));
    true
}

/// Creates and removes queues and consumers.
impl Core {
    fn queue_named(&self, name: &str) -> Option<&Queue> {
        self.names.get(name).and_then(|id| self.queues.get(id))
    }

    /// Returns the number of queues that are not exclusive.
    fn shared(&self) -> usize {
        self.queues.len() - self.owned
    }

    /// Creates a queue unless it exists.
    fn declare(&mut self, session: SessionId, name: SharedStr, flags: QueueFlags) {
        if self.names.contains_key(&*name) {
            return;
        }
        let id = QueueId(self.generate_id());
        let owner = flags.exclusive.unwrap_or(false).then_some(session);
        self.owned += usize::from(owner.is_some());
        self.names.insert(name.as_str().into(), id);
        self.queues.insert(id, Queue::new(id, name, flags, owner));
    }

    fn consume(&mut self, id: SessionId, queue: &str, tag: ConsumerTag, mode: AckMode) {
        let Some(&queue_id) = self.names.get(queue) else { return };
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let credit = match (mode, session.prefetch_count) {
            // In `auto` mode a delivery is settled as soon as it enters the outbox.
            (AckMode::Auto, _) => AUTO_CREDIT,
            (_, None) => self.limits.prefetch_count.into(),
            (_, Some(0)) => u16::MAX.into(),
            (_, Some(prefetch_count)) => prefetch_count.into(),
        };
        session.consumers.insert(tag.clone(), queue_id);
        if let Some(queue) = self.queues.get_mut(&queue_id) {
            queue.consume(Consumer { session: id, tag }, credit, mode);
        }
        self.dispatch(queue_id);
    }

    /// Cancels a consumer and requeues the messages that it has not fetched.
    fn cancel(&mut self, id: SessionId, tag: &ConsumerTag) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let Some(queue_id) = session.consumers.remove(tag) else { return };
        let Some(queue) = self.queues.get_mut(&queue_id) else { return };
        queue.cancel(&Consumer { session: id, tag: tag.clone() });
        if queue.consumers().all(|consumer| consumer.session != id) {
            session.mailbox.stop_waiting(queue_id);
        }
        session.mailbox.retain(|mail| match mail {
            Mail::Message(it) if it.consumer.tag == *tag => {
                queue.settle(it.token, Outcome::Unsent, &mut self.usage);
                false
            }
            _ => true,
        });
        self.consumer_left(queue_id);
    }

    /// Deletes an auto-delete queue without consumers, or dispatches to the remaining ones.
    fn consumer_left(&mut self, id: QueueId) {
        let Some(queue) = self.queues.get(&id) else { return };
        if queue.flags.auto_delete == Some(true) && queue.consumers().next().is_none() {
            self.delete(id);
        } else {
            self.dispatch(id);
        }
    }

    /// Deletes a queue unless it is exclusive to another session.
    fn delete_as(&mut self, session: SessionId, name: &str) {
        let Some(&id) = self.names.get(name) else { return };
        let queue = self.queues.get(&id);
        if queue.is_some_and(|queue| queue.owner.is_none_or(|owner| owner == session)) {
            self.delete(id);
        }
    }

    fn delete(&mut self, id: QueueId) {
        let Some(queue) = self.queues.remove(&id) else { return };
        self.owned -= usize::from(queue.owner.is_some());
        self.names.remove(&*queue.name);
        queue.messages().for_each(|message| self.usage.remove(message));
        self.exchanges.unbind(id);
        for consumer in queue.consumers() {
            let Some(session) = self.sessions.get_mut(&consumer.session) else { continue };
            session.consumers.remove(&consumer.tag);
            session.mailbox.retain(|mail| !mail.is_from(id));
            session.mailbox.push(Mail::Cancelled(consumer.tag.clone()));
            session.wake.notify_one();
        }
    }
}
