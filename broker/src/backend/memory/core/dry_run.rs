//! What steps would come to, all of them together: whether one fails, and what they need room for.

use alloc::collections::{BTreeMap, BTreeSet};

use stomp_proto::destination::QueueFlags;
use stomp_proto::server::ErrorResponse;

use super::{Core, Route};
use crate::backend::memory::limits::{Lack, Need, Room};
use crate::backend::memory::message::{ENTRY_LEN, Message};
use crate::backend::memory::queue::{Queue, SessionId};
use crate::backend::memory::refusal;
use crate::backend::memory::step::Step;

/// Bytes of a name or key, as in AMQP.
const MAX_NAME_LEN: usize = 255;

/// What there would be behind the steps that were looked at. Nothing of it is done.
struct DryRun<'a> {
    core: &'a Core,
    session: SessionId,
    /// The queues that are not there yet.
    declared: BTreeMap<&'a str, Declaration>,
    /// Of them those that are of a single session.
    owned: usize,
    /// The bindings that are not there yet, each with its queue.
    bound: BTreeSet<(Binding<'a>, &'a str)>,
    need: Need<'a>,
}

/// An exchange and a key.
type Binding<'a> = (&'a str, &'a str);

#[derive(Clone, Copy)]
struct Declaration {
    flags: QueueFlags,
    owner: Option<SessionId>,
}

impl Core {
    /// The queues of a single message, if it has some and plainly fits into them. That is nearly every
    /// SEND, and it needs no [`Prospect`].
    pub(super) fn free_route(&self, exchange: &str, key: &str, message: &Message) -> Option<Route> {
        if key.len() > MAX_NAME_LEN {
            return None;
        }
        let route = self.route(exchange, key);
        let bytes = message.bytes() + route.len().checked_sub(1)? * ENTRY_LEN;
        let has_room =
            |id| self.queues.get(id).is_some_and(|it| it.bytes() < self.limits.max_queue_len);
        (self.usage.bytes() + bytes <= self.limits.free() && route.iter().all(has_room))
            .then_some(route)
    }

    /// Whether steps can all be carried out, and whether there is room for what they send.
    ///
    /// What is found out here is what makes them one: each alone might be within the limits, and those
    /// behind it not.
    pub(super) fn check(&self, session: SessionId, steps: &[Step]) -> Result<Room, ErrorResponse> {
        let (declared, bound) = (BTreeMap::new(), BTreeSet::new());
        let need = Need::default();
        let mut dry_run = DryRun { core: self, session, declared, owned: 0, bound, need };
        for step in steps {
            dry_run.check(step)?;
        }
        self.room_for(&dry_run.need)
    }
}

impl<'a> DryRun<'a> {
    fn check(&mut self, step: &'a Step) -> Result<(), ErrorResponse> {
        // They are kept, and patterns are matched with them: by what they are short.
        if step.names().any(|name| name.len() > MAX_NAME_LEN) {
            return Err(refusal::too_long());
        }
        match step {
            Step::Declare { queue, flags } => self.declare(queue, *flags),
            Step::Bind { queue, exchange, key } => self.bind(queue, (exchange, key)),
            Step::Consume { queue, .. } => self.find(queue),
            Step::Publish { exchange, key, message } => self.publish((exchange, key), message),
            // What is not there any more need not be settled, ended or deleted.
            Step::Qos { .. } | Step::Cancel { .. } | Step::Delete { .. } | Step::Settle { .. } => {
                Ok(())
            }
        }
    }

    /// A queue that is there or would be.
    fn known(&self, name: &str) -> Option<Declaration> {
        let declared = self.declared.get(name).copied();
        declared.or_else(|| {
            let queue = self.core.queue_named(name)?;
            Some(Declaration { flags: queue.flags, owner: queue.owner })
        })
    }

    fn declare(&mut self, name: &'a str, flags: QueueFlags) -> Result<(), ErrorResponse> {
        let owner = flags.exclusive.unwrap_or(false).then_some(self.session);
        if let Some(known) = self.known(name) {
            return check_same(name, known, Declaration { flags, owner });
        }
        // Those that last do not keep out those that go with their sessions.
        let count = match owner {
            Some(_) => self.core.owned + self.owned,
            None => self.core.shared() + self.declared.len() - self.owned,
        };
        if count >= self.core.limits.max_queues {
            return Err(refusal::too_many("queues"));
        }
        self.owned += usize::from(owner.is_some());
        self.declared.insert(name, Declaration { flags, owner });
        Ok(())
    }

    fn bind(&mut self, queue: &'a str, binding: Binding<'a>) -> Result<(), ErrorResponse> {
        self.find(queue)?;
        let (exchange, key) = binding;
        self.check_exchange(exchange)?;
        let id = self.core.names.get(queue);
        if id.is_some_and(|id| self.core.exchanges.is_bound(exchange, key, *id)) {
            return Ok(());
        }
        self.bound.insert((binding, queue));
        if self.core.exchanges.bindings() + self.bound.len() > self.core.limits.max_bindings {
            return Err(refusal::too_many("bindings"));
        }
        Ok(())
    }

    /// Whether there is a queue that the session may use for itself.
    fn find(&self, name: &str) -> Result<(), ErrorResponse> {
        let known = self.known(name).ok_or_else(|| refusal::not_found("queue", name))?;
        if known.owner.is_some_and(|owner| owner != self.session) {
            return Err(refusal::locked(name));
        }
        Ok(())
    }

    fn check_exchange(&self, exchange: &str) -> Result<(), ErrorResponse> {
        // Empty: the default exchange.
        if exchange.is_empty() || self.core.exchanges.exists(exchange) {
            return Ok(());
        }
        Err(refusal::not_found("exchange", exchange))
    }

    fn publish(&mut self, binding: Binding<'a>, message: &Message) -> Result<(), ErrorResponse> {
        let (exchange, key) = binding;
        self.check_exchange(exchange)?;
        let existing = self.core.route(exchange, key);
        let mut count = existing.len();
        for queue in existing.iter().filter_map(|id| self.core.queues.get(id)) {
            // One of a single session makes room by itself.
            if queue.owner.is_none() {
                self.need.of_queue(&queue.name, message);
            }
        }
        // No plan that publishes binds with a pattern.
        let bound = self.bound.range((binding, "")..).take_while(|(bound, _)| *bound == binding);
        let by_name = exchange.is_empty().then_some(key).into_iter();
        for name in bound.map(|(_, queue)| *queue).chain(by_name) {
            if self.core.names.get(name).is_some_and(|id| existing.contains(id)) {
                continue;
            }
            let Some(queue) = self.known(name) else { continue };
            count += 1;
            if queue.owner.is_none() {
                self.need.of_queue(name, message);
            }
        }
        self.need.message(message, count);
        Ok(())
    }
}

/// Whether a queue may be declared once more.
fn check_same(name: &str, current: Declaration, wanted: Declaration) -> Result<(), ErrorResponse> {
    if current.owner != wanted.owner {
        return Err(refusal::locked(name));
    }
    let same = |property, of: fn(QueueFlags) -> Option<bool>| {
        let [wanted, current] = [wanted, current].map(|it| of(it.flags).unwrap_or(false));
        if wanted == current {
            return Ok(());
        }
        Err(refusal::Inequivalent { property, wanted, current }.of(name))
    };
    same("durable", |flags| flags.durable)?;
    same("auto_delete", |flags| flags.auto_delete)
}

impl Core {
    /// Whether there is room for all that is needed. What there never can be room for is refused.
    fn room_for(&self, need: &Need<'_>) -> Result<Room, ErrorResponse> {
        let Self { limits, usage, .. } = self;
        for name in need.queues.keys() {
            let Some(id) = self.names.get(*name) else { continue };
            if self.queues.get(id).is_some_and(|it| it.bytes() >= limits.max_queue_len) {
                return Ok(Room::Lacking(Lack::Queue(*id)));
            }
        }
        if usage.bytes() + need.bytes <= limits.free() {
            return Ok(Room::Enough { for_owned: limits.max_queue_len });
        }
        let mut lack = None;
        for (name, of_queue) in &need.queues {
            if need.bytes > limits.free() && *of_queue > limits.share() {
                return Err(refusal::too_large());
            }
            let has = self.queue_named(name).map_or(0, Queue::bytes);
            if has + of_queue > limits.share() {
                let (all, queue) = (need.bytes, self.names.get(*name).copied());
                lack.get_or_insert(Lack::Bytes { all, queue, of_queue: *of_queue });
            }
        }
        let for_owned = limits.max_queue_len.min(limits.share());
        Ok(lack.map_or(Room::Enough { for_owned }, Room::Lacking))
    }

    /// Tells those who wait, if there may be room for them now.
    pub(super) fn wake_senders(&mut self) {
        let Self { waiting, sessions, queues, limits, usage, .. } = self;
        waiting.retain(|session, lack| {
            if !lack.has_gone(queues, limits, usage.bytes()) {
                return true;
            }
            if let Some(session) = sessions.get(session) {
                session.wake.notify_one();
            }
            false
        });
    }
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;

    use bytes::Bytes;
    use stomp_proto::destination::{Planner, PlannerConfig};
    use stomp_proto::{Command, Frame};
    use tokio::sync::Notify;

    use super::*;
    use crate::backend::interface::{Job, Outcome, Outgoing};
    use crate::backend::memory::core::{Mail, Performed};
    use crate::backend::memory::limits::MemoryLimits;
    use crate::backend::memory::queue::SessionId;
    use crate::backend::memory::queue::Token;
    use crate::backend::memory::step::{Step, steps};
    use crate::names;

    const MAX_LEN: usize = 64_000;
    const QUEUES: usize = 4;

    fn core() -> Core {
        let limits = MemoryLimits { max_len: MAX_LEN, max_queues: QUEUES, ..Default::default() };
        Core::new(limits)
    }

    fn send(destination: &str, len: usize) -> Vec<Step> {
        let frame = Frame::builder(Command::Send).header("destination", destination).build();
        let plan = Planner::new(PlannerConfig::default()).send(frame.headers(), names::queue);
        let body = Bytes::from(vec![b'x'; len]);
        let message = Some(Outgoing { headers: frame.headers(), body: &body });
        steps(vec![Job::Carry { plan: plan.unwrap(), message }])
    }

    fn subscribe(core: &mut Core, destination: &str) -> SessionId {
        let session = core.open(Arc::new(Notify::new()));
        let frame = Frame::builder(Command::Subscribe).header("destination", destination);
        let frame = frame.header("id", "0").header("ack", "client").build();
        let plan = Planner::new(PlannerConfig::default()).subscribe(frame.headers(), names::queue);
        let steps = steps(vec![Job::Carry { plan: plan.unwrap(), message: None }]);
        assert!(matches!(core.perform(session, steps), Performed::Done));
        session
    }

    fn fetch(core: &mut Core, session: SessionId) -> Option<Token> {
        let mut fetched = core.fetch(session);
        let first = fetched.pop_front()?;
        core.put_back(session, fetched);
        match first {
            Mail::Message(it) => Some(it.token),
            Mail::Cancelled(_) => None,
        }
    }

    /// Commits to queues that nobody reads, and to topics whose subscribers settle now and then.
    #[test]
    fn no_more_is_ever_held_than_may_be() {
        let mut core = core();
        let sender = core.open(Arc::new(Notify::new()));
        let topics = ["/topic/a", "/topic/a", "/topic/b"];
        let subscribers = topics.map(|topic| subscribe(&mut core, topic));
        // Of Knuth, the same in every run.
        let mut state: u64 = 1;
        let mut random = |most: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            usize::try_from(state >> 40).unwrap() % most
        };
        let (mut done, mut waiting, mut most) = (0, 0, 0);
        let mut open = Vec::new();
        for _ in 0..20_000 {
            match random(8) {
                0 => {
                    let session = subscribers[random(3)];
                    open.extend(core::iter::from_fn(|| fetch(&mut core, session)));
                }
                1 if !open.is_empty() => {
                    let token = open.swap_remove(random(open.len()));
                    core.settle(Outcome::Consumed, &[token]);
                }
                2 => {
                    let session = subscribe(&mut core, &format!("/queue/{}", random(QUEUES)));
                    let tokens = Vec::from_iter(fetch(&mut core, session));
                    core.settle(Outcome::Consumed, &tokens);
                    core.close(session, &[]);
                }
                _ => {
                    let largest = [100, 3000, 30_000][random(3)];
                    let commit: Vec<_> = (0..=random(4))
                        .flat_map(|_| {
                            let all = ["/queue/0", "/queue/1", "/queue/2", "/queue/3"];
                            let destination = [&all[..], &topics].concat()[random(7)];
                            send(destination, random(largest))
                        })
                        .collect();
                    match core.perform(sender, commit) {
                        Performed::Done => done += 1,
                        Performed::Full(steps) => {
                            waiting += 1;
                            core.abandon(sender, steps);
                        }
                        Performed::Failed(_) => {}
                    }
                }
            }
            most = most.max(core.usage.bytes());
            assert!(core.usage.bytes() <= MAX_LEN, "{}", core.usage.bytes());
        }
        assert!(done > 1000 && waiting > 1000 && most > MAX_LEN / 2, "{done} {waiting} {most}");
        for session in subscribers {
            core.close(session, &[]);
        }
        for queue in 0..QUEUES {
            let session = subscribe(&mut core, &format!("/queue/{queue}"));
            while let Some(token) = fetch(&mut core, session) {
                core.settle(Outcome::Consumed, &[token]);
            }
        }
        assert_eq!(core.usage.bytes(), 0);
    }

    #[test]
    fn a_message_counts_once_and_its_places_each() {
        let mut core = core();
        let sender = core.open(Arc::new(Notify::new()));
        let first = subscribe(&mut core, "/topic/a");
        let send = || send("/topic/a", 1000);
        core.perform(sender, send());
        let one = core.usage.bytes();
        let second = subscribe(&mut core, "/topic/a");
        core.perform(sender, send());
        assert_eq!(core.usage.bytes(), 2 * one + ENTRY_LEN);
        core.close(first, &[]);
        assert_eq!(core.usage.bytes(), one);
        core.close(second, &[]);
        assert_eq!(core.usage.bytes(), 0);
    }
}
