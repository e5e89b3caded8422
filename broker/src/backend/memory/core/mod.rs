//! All queues, exchanges and consumers, under one lock: sessions, and what they ask for.

mod dry_run;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;

use smallvec::SmallVec;
use stomp_proto::SharedStr;
use stomp_proto::destination::{ConsumerTag, QueueFlags};
use stomp_proto::frame::AckMode;
use stomp_proto::server::ErrorResponse;
use tokio::sync::Notify;
use tracing::warn;

use super::exchange::Exchanges;
use super::limits::{Lack, MemoryLimits, Room};
use super::message::{MemoryUsage, Message};
use super::queue::{Assignment, Consumer, Queue, QueueId, SessionId, Token};
use super::step::Step;
use crate::backend::interface::{Outcome, Queues};

/// Messages that are the turn of a session, and not fetched.
const MAX_MAIL: usize = 256;
/// Messages that a session fetches at a time.
const BATCH: usize = 64;
/// Messages that a consumer in the mode auto is given ahead.
const AUTO_CREDIT: usize = 16;

/// The queues that a message gets to.
type Route = SmallVec<[QueueId; 2]>;

#[derive(Debug)]
pub(super) struct Core {
    limits: MemoryLimits,
    exchanges: Exchanges,
    queues: BTreeMap<QueueId, Queue>,
    names: BTreeMap<Box<str>, QueueId>,
    sessions: BTreeMap<SessionId, Session>,
    next_id: u64,
    /// Of them those that are of a single session.
    owned: usize,
    usage: MemoryUsage,
    /// Those who wait for room.
    waiting: BTreeMap<SessionId, Lack>,
}

#[derive(Debug)]
struct Session {
    /// What is its turn and was not fetched: not much, as all of it may have to go back at once.
    mail: VecDeque<Mail>,
    /// Whether a message was not its turn for want of room there.
    is_behind: bool,
    /// Told when there is mail, or room for what it waits with.
    wake: Arc<Notify>,
    consumers: BTreeMap<ConsumerTag, QueueId>,
    /// For consumers that start from now on.
    prefetch_count: Option<u16>,
}

#[derive(Debug)]
pub(super) enum Mail {
    Message(Assignment),
    Cancelled(ConsumerTag),
}

/// What became of steps that are to be carried out as one.
#[derive(Debug)]
pub(super) enum Performed {
    Done,
    Failed(ErrorResponse),
    /// There is no room. Nothing was done, and the session is told when to try again.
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
            waiting: BTreeMap::new(),
        }
    }

    /// So many queues in the order of their names, from the one with that number on.
    pub(super) fn queues(&self, from: usize, count: usize) -> Queues {
        let some = self.names.values().skip(from).take(count);
        let queues = some.filter_map(|id| self.queues.get(id)).map(Queue::record);
        Queues { total: self.names.len(), queues: queues.collect() }
    }

    // ---- sessions

    pub(super) fn open(&mut self, wake: Arc<Notify>) -> SessionId {
        let id = SessionId(self.generate_id());
        let session = Session {
            mail: VecDeque::new(),
            is_behind: false,
            wake,
            consumers: BTreeMap::new(),
            prefetch_count: None,
        };
        self.sessions.insert(id, session);
        id
    }

    /// What a session is to hear next: a batch at most.
    pub(super) fn fetch(&mut self, id: SessionId) -> VecDeque<Mail> {
        let Some(session) = self.sessions.get_mut(&id) else { return VecDeque::new() };
        let fetched = session.mail.drain(..session.mail.len().min(BATCH)).collect();
        if session.is_behind && session.mail.len() <= MAX_MAIL / 2 {
            session.is_behind = false;
            let queues: BTreeSet<_> = session.consumers.values().copied().collect();
            for queue in queues {
                self.dispatch(queue);
            }
        }
        fetched
    }

    /// Takes back what a session has fetched and not heard.
    pub(super) fn put_back(&mut self, id: SessionId, fetched: VecDeque<Mail>) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        fetched.into_iter().rev().for_each(|mail| session.mail.push_front(mail));
    }

    /// Ends a session: its consumers and exclusive queues go, and what it left open goes back.
    pub(super) fn close(&mut self, id: SessionId, open: &[Token]) {
        let Some(session) = self.sessions.remove(&id) else { return };
        self.waiting.remove(&id);
        // All at once: what one of its consumers gives back must not go to the next one.
        let mut queues: Vec<_> = session.consumers.into_values().collect();
        queues.sort_unstable();
        queues.dedup();
        for queue in &queues {
            if let Some(queue) = self.queues.get_mut(queue) {
                queue.cancel_all(id);
            }
        }
        for mail in session.mail {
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

    // ---- steps

    /// Carries out steps, all or none.
    pub(super) fn perform(&mut self, session: SessionId, steps: Vec<Step>) -> Performed {
        if let [Step::Publish { exchange, key, message }] = steps.as_slice() {
            if let Some(queues) = self.free_route(exchange, key, message) {
                self.waiting.remove(&session);
                self.publish(&queues, message, self.limits.max_queue_len);
                self.wake_senders();
                return Performed::Done;
            }
        }
        let for_owned = match self.check(session, &steps) {
            Ok(Room::Enough { for_owned }) => for_owned,
            Ok(Room::Lacking(lack)) => {
                self.waiting.insert(session, lack);
                return Performed::Full(steps);
            }
            Err(failure) => {
                self.abandon(session, steps);
                return Performed::Failed(failure);
            }
        };
        self.waiting.remove(&session);
        for step in steps {
            self.apply(session, step, for_owned);
        }
        self.wake_senders();
        Performed::Done
    }

    /// Gives back what steps would have settled that are not carried out.
    pub(super) fn abandon(&mut self, session: SessionId, steps: Vec<Step>) {
        self.waiting.remove(&session);
        for step in steps {
            if let Step::Settle { deliveries, .. } = step {
                self.apply_outcome(Outcome::GivenBack, &deliveries);
            }
        }
        self.wake_senders();
    }

    /// Carries out a step, which cannot fail: it was looked at.
    fn apply(&mut self, session: SessionId, step: Step, for_owned: usize) {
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
                self.publish(&self.route(&exchange, &key), &message, for_owned);
            }
            Step::Cancel { tag } => self.cancel(session, &tag),
            Step::Delete { queue } => self.delete_as(session, &queue),
            Step::Settle { outcome, deliveries } => drop(self.apply_outcome(outcome, &deliveries)),
        }
    }

    /// A queue of a single session may have `for_owned` bytes, and drops its oldest messages instead of
    /// being full: a slow subscriber to a topic is nobody else's trouble.
    fn publish(&mut self, queues: &[QueueId], message: &Arc<Message>, for_owned: usize) {
        for id in queues {
            let Some(queue) = self.queues.get_mut(id) else { continue };
            queue.push(message.clone(), &mut self.usage);
            if queue.owner.is_some() && queue.shrink_to(for_owned, &mut self.usage) {
                warn!(queue = %queue.name, "slow consumer: its oldest messages are dropped");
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

    // ---- deliveries

    /// Returns the messages that have left their queues, so that they can be freed outside the lock.
    pub(super) fn settle(&mut self, outcome: Outcome, deliveries: &[Token]) -> Vec<Arc<Message>> {
        let gone = self.apply_outcome(outcome, deliveries);
        self.wake_senders();
        gone
    }

    /// Settles, and leaves it to others to look for those who wait for room.
    fn apply_outcome(&mut self, outcome: Outcome, deliveries: &[Token]) -> Vec<Arc<Message>> {
        let (mut touched, mut gone) = (BTreeSet::new(), Vec::with_capacity(deliveries.len()));
        for token in deliveries {
            let Some(queue) = self.queues.get_mut(&token.queue) else { continue };
            gone.extend(queue.settle(*token, outcome, &mut self.usage));
            touched.insert(token.queue);
        }
        // When all are back in their places.
        for queue in touched {
            self.dispatch(queue);
        }
        gone
    }

    /// Gives messages to the consumers that may have one more, in turn.
    fn dispatch(&mut self, id: QueueId) {
        let Self { queues, sessions, .. } = self;
        let Some(queue) = queues.get_mut(&id) else { return };
        while let Some(assignment) = queue.assign(|session| may_have_mail(sessions, session)) {
            let Some(session) = sessions.get_mut(&assignment.consumer.session) else { return };
            // A session that wants messages waits only when it has found none.
            if session.mail.is_empty() {
                session.wake.notify_one();
            }
            session.mail.push_back(Mail::Message(assignment));
        }
    }

    fn generate_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }
}

/// Whether a session has room for a message that is its turn. If not, it will ask.
fn may_have_mail(sessions: &mut BTreeMap<SessionId, Session>, id: SessionId) -> bool {
    let Some(session) = sessions.get_mut(&id) else { return false };
    let has_room = session.mail.len() < MAX_MAIL;
    session.is_behind |= !has_room;
    has_room
}

/// Which queues there are, and who consumes from them.
impl Core {
    fn queue_named(&self, name: &str) -> Option<&Queue> {
        self.names.get(name).and_then(|id| self.queues.get(id))
    }

    /// How many queues there are that are not of a single session.
    fn shared(&self) -> usize {
        self.queues.len() - self.owned
    }

    /// Makes a queue, if it is not there.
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
            // Settled as soon as it is in the outbox.
            (AckMode::Auto, _) => AUTO_CREDIT,
            (_, None) => self.limits.prefetch_count.into(),
            (_, Some(0)) => u16::MAX.into(),
            (_, Some(prefetch_count)) => prefetch_count.into(),
        };
        session.consumers.insert(tag.clone(), queue_id);
        if let Some(queue) = self.queues.get_mut(&queue_id) {
            queue.consume(Consumer { session: id, tag }, credit);
        }
        self.dispatch(queue_id);
    }

    /// Ends a consumer. What it was to have and did not fetch goes back unseen.
    fn cancel(&mut self, id: SessionId, tag: &ConsumerTag) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let Some(queue_id) = session.consumers.remove(tag) else { return };
        let Some(queue) = self.queues.get_mut(&queue_id) else { return };
        queue.cancel(&Consumer { session: id, tag: tag.clone() });
        session.mail.retain(|mail| match mail {
            Mail::Message(it) if it.consumer.tag == *tag => {
                queue.settle(it.token, Outcome::Unsent, &mut self.usage);
                false
            }
            _ => true,
        });
        self.consumer_left(queue_id);
    }

    /// Sees to a queue that has lost a consumer.
    fn consumer_left(&mut self, id: QueueId) {
        let Some(queue) = self.queues.get(&id) else { return };
        if queue.flags.auto_delete == Some(true) && queue.consumers().next().is_none() {
            self.delete(id);
        } else {
            self.dispatch(id);
        }
    }

    /// Deletes a queue, if the session may.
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
            session.mail.retain(|mail| !matches!(mail, Mail::Message(it) if it.token.queue == id));
            session.mail.push_back(Mail::Cancelled(consumer.tag.clone()));
            session.wake.notify_one();
        }
    }
}
