//! Creates and removes queues and consumers.

use stomp_proto::SharedStr;
use stomp_proto::destination::{ConsumerTag, QueueFlags};
use stomp_proto::frame::AckMode;

use super::Store;
use crate::backend::interface::Outcome;
use crate::backend::memory::arguments::DeadLetterRoute;
use crate::backend::memory::consumers::{Consumer, ConsumerId};
use crate::backend::memory::mailbox::Mail;
use crate::backend::memory::queue::{Queue, QueueId, SessionId};

/// The number of messages assigned in advance to a consumer in `auto` mode.
const AUTO_CREDIT: usize = 16;

impl Store {
    pub(super) fn queue_named(&self, name: &str) -> Option<&Queue> {
        self.names.get(name).and_then(|id| self.queues.get(id))
    }

    /// Returns the number of queues that are not exclusive.
    pub(super) fn shared(&self) -> usize {
        self.queues.len() - self.owned.len()
    }

    /// Creates a queue unless it exists.
    pub(super) fn declare(
        &mut self,
        session: SessionId,
        name: SharedStr,
        flags: QueueFlags,
        dead_letters: Option<Box<DeadLetterRoute>>,
    ) {
        if self.names.contains_key(&*name) {
            return;
        }
        let id = QueueId(self.generate_id());
        let owner = flags.exclusive.unwrap_or(false).then_some(session);
        if let Some(owner) = owner {
            self.owned.insert((owner, id));
        }
        self.names.insert(name.as_str().into(), id);
        self.queues.insert(id, Queue::new(id, name, flags, owner, dead_letters));
    }

    pub(super) fn consume(&mut self, id: SessionId, queue: &str, tag: ConsumerTag, mode: AckMode) {
        let Some(&queue) = self.names.get(queue) else { return };
        let consumer = ConsumerId { queue, number: self.generate_id() };
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let credit = match (mode, session.prefetch_count) {
            // In `auto` mode a delivery is settled as soon as it enters the outbox.
            (AckMode::Auto, _) => AUTO_CREDIT,
            (_, None) => self.limits.prefetch_count.into(),
            (_, Some(0)) => u16::MAX.into(),
            (_, Some(prefetch_count)) => prefetch_count.into(),
        };
        session.consumers.insert(tag.clone(), consumer);
        if let Some(queue) = self.queues.get_mut(&queue) {
            queue.add_consumer(Consumer { id: consumer, session: id, tag, mode, credit });
        }
        self.dispatch(queue);
    }

    /// Cancels a consumer and requeues the messages that it has not fetched.
    pub(super) fn cancel(&mut self, id: SessionId, tag: &ConsumerTag) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let Some(consumer) = session.consumers.remove(tag) else { return };
        let Some(queue) = self.queues.get_mut(&consumer.queue) else { return };
        queue.consumers.remove(consumer.number);
        session.mailbox.stop_waiting(consumer);
        session.mailbox.retain(|mail| match mail {
            Mail::Message(assignment) if assignment.tag == *tag => {
                queue.settle(
                    assignment.token,
                    Outcome::Unsent,
                    &mut self.usage,
                    &mut self.allowances,
                );
                false
            }
            // A later subscription can have the same tag.
            Mail::Overflowed(overflowed) => overflowed != tag,
            _ => true,
        });
        self.consumer_left(consumer.queue);
    }

    /// Deletes an auto-delete queue without consumers, or dispatches to the remaining ones.
    pub(super) fn consumer_left(&mut self, id: QueueId) {
        let Some(queue) = self.queues.get(&id) else { return };
        if queue.flags.auto_delete == Some(true) && queue.consumers.is_empty() {
            self.delete(id);
        } else {
            self.dispatch(id);
        }
    }

    /// Deletes a queue unless it is exclusive to another session.
    pub(super) fn delete_as(&mut self, session: SessionId, name: &str) {
        let Some(queue) = self.queue_named(name) else { return };
        if queue.owner.is_none_or(|owner| owner == session) {
            self.delete(queue.id);
        }
    }

    pub(super) fn delete(&mut self, id: QueueId) {
        let Some(mut queue) = self.queues.remove(&id) else { return };
        self.schedule.set_deadline(&mut queue, None);
        self.wait_lists.remove(id.own_session());
        if let Some(owner) = queue.owner {
            self.owned.remove(&(owner, id));
            self.backlogs.remove(&(owner, id));
            self.reclaimable.remove(&id);
        }
        self.names.remove(&*queue.name);
        self.exchanges.unbind(id);
        self.wait_lists.note_change(&queue.name);
        for consumer in queue.consumers.iter() {
            let Some(session) = self.sessions.get_mut(&consumer.session) else { continue };
            session.consumers.remove(&consumer.tag);
            session.mailbox.stop_waiting(consumer.id);
            session.mailbox.retain(|mail| !mail.is_from(id));
            session.mailbox.push(Mail::Cancelled(consumer.tag.clone()));
            session.wake.notify_one();
        }
        queue.destroy(&mut self.usage, &mut self.allowances);
    }
}
