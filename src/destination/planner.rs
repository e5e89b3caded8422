//! The planner's entry points and per-session state.

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::action::{Action, ConsumerTag, TEMP_QUEUE_ID};
use super::config::{PlannerConfig, Scheme};
use super::declared::Declared;
use super::error::{PlanError, PlannerLimit};
use super::grammar::Kind;
use super::queue::Lifetime;
use super::{current, original, queue};
use crate::frame::name::{DESTINATION, ID};
use crate::frame::{AckMode, Command, Headers, SharedStr};

/// Translates the frames of one session into plans: ordered lists of broker [`Action`]s.
///
/// The planner tracks queues and subscriptions, and assumes that every plan succeeds. RabbitMQ
/// closes the connection when an action fails; do the same, and drop the planner with its session.
/// To keep the session after a failed SUBSCRIBE, call [`Planner::forget`].
///
/// A refused frame changes nothing. So a duplicate subscription id leaves no orphaned queue, unlike
/// on RabbitMQ 4.3.5.
///
/// ```
/// # use core::assert_matches;
/// use stomp_proto::destination::{Action, Planner, PlannerConfig};
/// use stomp_proto::{Command, Frame};
/// # fn main() -> Result<(), stomp_proto::destination::PlanError> {
/// let mut planner = Planner::new(PlannerConfig::default());
/// let send = Frame::builder(Command::Send).header("destination", "/queue/jobs").build();
/// let plan = planner.send(send.headers(), |_| "generated-1".into())?;
/// assert_matches!(plan[..], [Action::Declare { .. }, Action::Publish { .. }]);
/// let plan = planner.send(send.headers(), |_| "generated-2".into())?;
/// assert_matches!(plan[..], [Action::Publish { .. }], "the queue is known");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Planner {
    pub(super) config: PlannerConfig,
    pub(super) declared: Declared,
    pub(super) subscriptions: BTreeMap<ConsumerTag, Subscription>,
    /// Maps the client's name for each temporary queue to its broker-side name.
    pub(super) temp_queues: BTreeMap<SharedStr, SharedStr>,
}

impl Planner {
    /// Creates a planner for a new session.
    #[must_use]
    pub fn new(config: PlannerConfig) -> Self {
        Self {
            config,
            declared: Declared::default(),
            subscriptions: BTreeMap::new(),
            temp_queues: BTreeMap::new(),
        }
    }

    /// Returns the broker operations for a SUBSCRIBE frame. Send its RECEIPT after the last action
    /// has succeeded.
    ///
    /// `name` is called to generate a queue name if the frame does not supply one.
    ///
    /// # Errors
    ///
    /// Fails if the destination or another header is missing or invalid, the subscription already
    /// exists, or a limit is reached.
    pub fn subscribe(
        &mut self,
        headers: Headers<'_>,
        name: impl FnOnce(Unnamed<'_>) -> String,
    ) -> Result<Vec<Action<'static>>, PlanError> {
        self.subscribe_as(None, headers, name)
    }

    /// Plans a SUBSCRIBE like [`Planner::subscribe`], using `id` if the frame has no `id` header.
    ///
    /// This lets a session subscribe to one destination several times without ids. Pass
    /// [`Server::subscription_name`](crate::Server::subscription_name), for example.
    ///
    /// If the UNSUBSCRIBE names only the destination, pass [`Planner::unsubscribe`] headers with that `id`.
    ///
    /// # Errors
    ///
    /// Fails like [`Planner::subscribe`]. A durable subscription still needs an `id` in the frame.
    pub fn subscribe_as(
        &mut self,
        id: Option<&str>,
        headers: Headers<'_>,
        name: impl FnOnce(Unnamed<'_>) -> String,
    ) -> Result<Vec<Action<'static>>, PlanError> {
        match self.config.scheme {
            Scheme::Original => original::subscribe(self, id, headers, name),
            Scheme::Current => current::subscribe(self, id, headers, name),
        }
    }

    /// Returns the broker operations for a SEND frame. The last action is always
    /// [`Action::Publish`].
    ///
    /// Plan a transactional SEND at COMMIT, as RabbitMQ does after 4.3.5. (4.3.5 itself declares
    /// the queue at SEND and publishes at COMMIT.)
    ///
    /// `name` is called to generate a queue name if `reply-to` names a new temporary queue.
    ///
    /// # Errors
    ///
    /// Fails if the destination is missing, a header is invalid or not allowed, or a limit is
    /// reached.
    pub fn send<'a>(
        &mut self,
        headers: Headers<'a>,
        name: impl FnOnce(Unnamed<'_>) -> String,
    ) -> Result<Vec<Action<'a>>, PlanError> {
        match self.config.scheme {
            Scheme::Original => original::send(headers),
            Scheme::Current => current::send(self, headers, name),
        }
    }

    /// Returns the broker operations for an UNSUBSCRIBE frame.
    ///
    /// The plan cancels the consumer. For a topic, it also deletes the queue if the frame has
    /// `durable:true` or `persistent:true`. It uses the queue recorded at SUBSCRIBE and ignores any
    /// queue named in this frame, which could belong to another client.
    ///
    /// # Errors
    ///
    /// Fails if the frame does not identify an active subscription, or is durable and has no `id`.
    pub fn unsubscribe(&mut self, headers: Headers<'_>) -> Result<Vec<Action<'static>>, PlanError> {
        let is_durable = match self.config.scheme {
            Scheme::Original => false,
            Scheme::Current => queue::is_durable(headers),
        };
        let tag = match (headers.get(ID), headers.get(DESTINATION)) {
            (None, _) if is_durable => return Err(PlanError::MissingId),
            (Some(id), _) if id.starts_with(TEMP_QUEUE_ID) => {
                return Err(PlanError::UnsubscribeTempQueue);
            }
            (Some(id), _) => ConsumerTag::of_id(&id),
            (None, Some(destination)) => ConsumerTag::of_destination(&destination),
            (None, None) => return Err(PlanError::MissingIdAndDestination),
        };
        let Some(subscription) = self.subscriptions.remove(&tag) else {
            return Err(PlanError::UnknownSubscription(tag));
        };
        // An auto-delete queue disappears with its last consumer, so the next frame must redeclare
        // it.
        let queue = &*subscription.queue;
        let is_auto_delete = self.declared.get(queue) == Some(Lifetime::UntilLastConsumer);
        if is_auto_delete && !self.has_consumer(queue) {
            self.declared.remove(queue);
        }
        let mut plan = vec![Action::Cancel { tag }];
        if is_durable && subscription.kind == Kind::Topic {
            // The same queue may also be in use as a `/queue` destination, whose next SEND must
            // redeclare it.
            self.declared.remove(&subscription.queue);
            plan.push(Action::Delete { queue: subscription.queue });
        }
        Ok(plan)
    }

    /// Returns the active subscription with this consumer tag. Temporary queues are not included.
    #[must_use]
    pub fn subscription(&self, tag: &str) -> Option<&Subscription> {
        self.subscriptions.get(tag)
    }

    /// Records that the broker cancelled a consumer, for example because its queue was deleted.
    ///
    /// Forgets the consumer and its queue, and returns the error to send to the client, or `None`
    /// if the tag is unknown.
    pub fn cancelled(&mut self, tag: &str) -> Option<PlanError> {
        let entry = self.subscriptions.remove_entry(tag);
        let (tag, queue) = if let Some((tag, subscription)) = entry {
            (tag, subscription.queue)
        } else {
            let id = tag.strip_prefix(ConsumerTag::ID)?;
            let queue = self.temp_queues.remove(id.strip_prefix(TEMP_QUEUE_ID)?)?;
            (ConsumerTag::of_id(id), queue)
        };
        self.declared.remove(&queue);
        Some(PlanError::Cancelled(tag))
    }

    /// Removes and returns a subscription whose plan failed, or `None` if the tag is unknown.
    ///
    /// Its queue may not exist, so the next frame that names it declares it again, unless another
    /// subscription consumes from it.
    pub fn forget(&mut self, tag: &str) -> Option<Subscription> {
        let subscription = self.subscriptions.remove(tag)?;
        if !self.has_consumer(&subscription.queue) {
            self.declared.remove(&subscription.queue);
        }
        Some(subscription)
    }

    /// Returns whether a frame that requests the lifetime `asked` must declare `queue`.
    ///
    /// An auto-delete or expiring queue may disappear whenever this session is not consuming from
    /// it. Each frame that requests such a queue therefore redeclares it, which is harmless if it
    /// still exists.
    pub(super) fn has_to_declare(&self, queue: &str, asked: Lifetime) -> bool {
        let Some(lifetime) = self.declared.get(queue) else { return true };
        let may_be_deleted = lifetime != Lifetime::Lasting && !self.has_consumer(queue);
        may_be_deleted && asked != Lifetime::Lasting
    }

    fn has_consumer(&self, queue: &str) -> bool {
        self.subscriptions.values().any(|subscription| *subscription.queue == *queue)
    }

    /// Returns the tag for a new subscription, after checking for a duplicate and
    /// `max_subscriptions`.
    pub(super) fn free_tag(
        &self,
        given_id: Option<&str>,
        headers: Headers<'_>,
        destination: &str,
    ) -> Result<ConsumerTag, PlanError> {
        let tag = match headers.get(ID).or(given_id.map(Cow::Borrowed)) {
            // This prefix is reserved for the consumers of temporary queues.
            Some(id) if id.starts_with(TEMP_QUEUE_ID) => {
                return Err(PlanError::InvalidValue { name: ID });
            }
            Some(id) => ConsumerTag::of_id(&id),
            None => ConsumerTag::of_destination(destination),
        };
        if self.subscriptions.contains_key(&tag) {
            return Err(PlanError::Duplicate(tag));
        }
        let max = self.config.max_subscriptions;
        check_capacity(self.subscriptions.len(), max, PlannerLimit::Subscriptions)?;
        Ok(tag)
    }
}

/// An active subscription, as recorded by a [`Planner`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subscription {
    /// The `destination` header of the SUBSCRIBE.
    pub destination: SharedStr,
    /// The kind of destination subscribed to.
    pub kind: Kind,
    /// The acknowledgement mode, from the `ack` header.
    pub mode: AckMode,
    /// The name of the queue that the subscription consumes from.
    pub queue: SharedStr,
}

/// Describes a queue for which the application must generate a name.
///
/// The planner cannot do that itself, because it has no source of randomness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unnamed<'a> {
    /// The queue of a non-durable subscription. The name must be unique in the broker.
    Subscription,
    /// The queue of a durable subscription. Derive the name deterministically from these fields, so
    /// that a later session finds the same queue.
    ///
    /// RabbitMQ 4.3.5 uses `stomp-subscription-` followed by an MD5 hash of the key and id. Include
    /// the user as well if two users with the same values must not share a queue.
    Durable {
        /// The exchange that the queue will be bound to.
        exchange: &'a str,
        /// The routing key with which the queue will be bound.
        key: &'a str,
        /// The `id` of the SUBSCRIBE.
        id: &'a str,
    },
    /// A temporary reply queue, with the client's name for it. The generated name must be unique
    /// and unguessable, because anyone who knows it can send to the queue.
    TempQueue(&'a str),
}

pub(super) fn destination(
    headers: Headers<'_>,
    command: Command,
) -> Result<Cow<'_, str>, PlanError> {
    headers.get(DESTINATION).ok_or(PlanError::MissingDestination(command))
}

pub(super) fn check_capacity(len: usize, max: usize, kind: PlannerLimit) -> Result<(), PlanError> {
    if len < max { Ok(()) } else { Err(PlanError::LimitExceeded { kind, max }) }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::frame::Frame;

    const HEADERS: [(&str, &str); 36] = [
        ("id", "0"),
        ("id", "1"),
        ("id", "2"),
        ("id", ""),
        ("id", "/temp-queue/r"),
        ("destination", "/queue/a"),
        ("destination", "/queue/b"),
        ("destination", "c"),
        ("destination", "/queue/victim"),
        ("destination", "/topic/t"),
        ("destination", "/topic/u.#"),
        ("destination", "/exchange/e"),
        ("destination", "/exchange/e/k"),
        ("destination", "/amq/queue/a"),
        ("destination", "/reply-queue/r/s"),
        ("destination", "/temp-queue/r"),
        ("destination", "/nowhere"),
        ("destination", ""),
        ("durable", "true"),
        ("durable", "false"),
        ("durable", "perhaps"),
        ("persistent", "true"),
        ("persistent", "false"),
        ("auto-delete", "false"),
        ("exclusive", "true"),
        ("x-queue-name", "victim"),
        ("x-queue-type", "quorum"),
        ("x-max-length", "many"),
        ("ack", "client"),
        ("ack", "never"),
        ("prefetch-count", "3"),
        ("prefetch-count", "65536"),
        ("reply-to", "/temp-queue/r"),
        ("reply-to", "/temp-queue/s"),
        ("reply-to", "/temp-queue/"),
        ("priority", "256"),
    ];

    #[derive(Clone, Debug)]
    enum Operation {
        Frame(Command, Vec<(&'static str, &'static str)>),
        Cancelled(&'static str),
        Forget(&'static str),
    }

    fn operation() -> impl Strategy<Value = Operation> {
        let command = select(&[Command::Subscribe, Command::Send, Command::Unsubscribe][..]);
        let headers = proptest::collection::vec(select(&HEADERS[..]), 0..6);
        let tag = select(&["T_0", "T_1", "T_", "Q_/queue/a", "T_/temp-queue/r", "", "x"][..]);
        prop_oneof![
            8 => (command, headers).prop_map(|(command, headers)| Operation::Frame(command, headers)),
            1 => tag.clone().prop_map(Operation::Cancelled),
            1 => tag.prop_map(Operation::Forget),
        ]
    }

    fn frame(command: Command, headers: &[(&str, &str)]) -> Frame {
        let start = Frame::builder(command);
        headers.iter().fold(start, |frame, (name, value)| frame.header(name, value)).build()
    }

    fn planner(scheme: Scheme) -> Planner {
        Planner::new(PlannerConfig {
            scheme,
            max_queues: 2,
            max_subscriptions: 3,
            max_temp_queues: 1,
            ..PlannerConfig::default()
        })
    }

    /// Every queue in a plan.
    fn queues<'p>(plan: &'p [Action<'_>]) -> impl Iterator<Item = &'p str> {
        plan.iter().filter_map(|action| match action {
            Action::Declare { queue, .. }
            | Action::Bind { queue, .. }
            | Action::Consume { queue, .. }
            | Action::Delete { queue } => Some(queue.as_str()),
            Action::CheckTopicRead { .. }
            | Action::Qos { .. }
            | Action::Publish { .. }
            | Action::Cancel { .. } => None,
        })
    }

    fn position(plan: &[Action<'_>], is: impl Fn(&Action<'_>) -> bool) -> Option<usize> {
        plan.iter().position(is)
    }

    fn check_subscribe(planner: &Planner, plan: &[Action<'static>]) -> Result<(), TestCaseError> {
        let consume = position(plan, |action| matches!(action, Action::Consume { .. }));
        let Some(Action::Consume { tag, queue, mode, .. }) = consume.map(|at| &plan[at]) else {
            return Err(TestCaseError::fail("no consumer"));
        };
        let subscription = planner.subscription(tag.as_str()).unwrap();
        prop_assert_eq!((&subscription.queue, subscription.mode), (queue, *mode));
        prop_assert!(queues(plan).all(|other| queue == other));
        let declare = position(plan, |action| matches!(action, Action::Declare { .. }));
        prop_assert!(declare < consume);
        let bind = position(plan, |action| matches!(action, Action::Bind { .. }));
        match (planner.config.scheme, bind) {
            (Scheme::Original, Some(bind)) => prop_assert!(Some(bind) < consume),
            (Scheme::Original, None) => prop_assert_eq!(subscription.kind, Kind::Exchange),
            (Scheme::Current, bind) => {
                let is_bound = matches!(subscription.kind, Kind::Exchange | Kind::Topic);
                prop_assert_eq!(bind > consume, is_bound);
            }
        }
        Ok(())
    }

    fn check_unsubscribe(
        before: &Planner,
        after: &Planner,
        plan: &[Action<'static>],
    ) -> Result<(), TestCaseError> {
        let Some(Action::Cancel { tag }) = plan.first() else {
            return Err(TestCaseError::fail("no cancel"));
        };
        let recorded = before.subscription(tag.as_str()).unwrap();
        prop_assert!(after.subscription(tag.as_str()).is_none());
        match &plan[1..] {
            [] => {}
            [Action::Delete { queue }] => {
                prop_assert_eq!(queue, &recorded.queue);
                prop_assert_eq!(recorded.kind, Kind::Topic);
            }
            more => return Err(TestCaseError::fail(format!("{more:?}"))),
        }
        Ok(())
    }

    /// Whether the SEND declares the queue that it names.
    fn declares(planner: &mut Planner, destination: &str) -> bool {
        let frame = frame(Command::Send, &[("destination", destination)]);
        let plan = planner.send(frame.headers(), |_| String::new()).unwrap();
        matches!(plan[..], [Action::Declare { .. }, Action::Publish { .. }])
    }

    fn subscribe(planner: &mut Planner, headers: &[(&str, &str)]) {
        let frame = frame(Command::Subscribe, headers);
        planner.subscribe(frame.headers(), |_| "generated".into()).unwrap();
    }

    #[test]
    fn unsubscribe_requires_an_active_subscription() {
        let mut planner = planner(Scheme::Current);
        subscribe(&mut planner, &[("id", "0"), ("destination", "/queue/a")]);
        for (headers, error) in [
            (&[][..], PlanError::MissingIdAndDestination),
            (&[("durable", "true"), ("destination", "/queue/a")], PlanError::MissingId),
            (&[("persistent", "True")], PlanError::MissingId),
            (&[("id", "/temp-queue/")], PlanError::UnsubscribeTempQueue),
            (&[("id", "1")], PlanError::UnknownSubscription(ConsumerTag::of_id("1"))),
            (
                &[("destination", "/queue/a")],
                PlanError::UnknownSubscription(ConsumerTag::of_destination("/queue/a")),
            ),
        ] {
            let frame = frame(Command::Unsubscribe, headers);
            assert_eq!(planner.unsubscribe(frame.headers()).unwrap_err(), error);
        }
        let frame = frame(Command::Unsubscribe, &[("id", "0"), ("destination", "/elsewhere")]);
        assert_eq!(planner.unsubscribe(frame.headers()).unwrap().len(), 1, "the id counts");
    }

    #[test]
    fn a_deleted_queue_is_declared_by_the_next_send() {
        let mut planner = planner(Scheme::Current);
        subscribe(&mut planner, &[("id", "0"), ("destination", "/queue/a")]);
        assert!(!declares(&mut planner, "/queue/a"));
        let cancelled = planner.cancelled("T_0");
        assert_eq!(cancelled, Some(PlanError::Cancelled(ConsumerTag::of_id("0"))));
        assert_eq!(planner.cancelled("T_0"), None, "once");
        assert!(declares(&mut planner, "/queue/a"));

        let topic = ("destination", "/topic/t");
        subscribe(&mut planner, &[("id", "1"), topic, ("x-queue-name", "a"), ("durable", "true")]);
        let frame = frame(Command::Unsubscribe, &[("id", "1"), ("durable", "true")]);
        assert_eq!(planner.unsubscribe(frame.headers()).unwrap().len(), 2);
        assert!(declares(&mut planner, "/queue/a"));
    }

    #[test]
    fn queue_of_a_failed_plan_is_declared_again() {
        let mut planner = planner(Scheme::Current);
        let headers = [("id", "0"), ("destination", "/queue/a"), ("ack", "client")];
        subscribe(&mut planner, &headers);
        let forgotten = planner.forget("T_0").unwrap();
        assert_eq!((&*forgotten.queue, forgotten.mode), ("a", AckMode::Client));
        assert_eq!(planner.forget("T_0"), None);
        assert!(declares(&mut planner, "/queue/a"));
        subscribe(&mut planner, &headers);
    }

    /// A second declaration fails if it lacks the arguments of the first.
    #[test]
    fn queue_that_is_known_to_exist_is_not_declared_again() {
        let mut planner = planner(Scheme::Current);
        for id in ["0", "1"] {
            subscribe(&mut planner, &[("id", id), ("destination", "/queue/a")]);
        }
        planner.forget("T_1").unwrap();
        assert!(!declares(&mut planner, "/queue/a"));
        planner.unsubscribe(frame(Command::Unsubscribe, &[("id", "0")]).headers()).unwrap();
        assert!(!declares(&mut planner, "/queue/a"));
    }

    proptest! {
        #[test]
        fn plans_are_valid_and_refusals_change_nothing(
            scheme in select(&[Scheme::Original, Scheme::Current][..]),
            operations in proptest::collection::vec(operation(), 0..40),
        ) {
            let mut planner = planner(scheme);
            let mut names = 0;
            for operation in operations {
                let before = planner.clone();
                let name = |_: Unnamed<'_>| {
                    names += 1;
                    format!("generated-{names}")
                };
                let refused = match operation {
                    Operation::Frame(Command::Subscribe, headers) => {
                        let frame = frame(Command::Subscribe, &headers);
                        let plan = planner.subscribe(frame.headers(), name);
                        if let Ok(plan) = &plan {
                            check_subscribe(&planner, plan)?;
                        }
                        plan.is_err()
                    }
                    Operation::Frame(Command::Unsubscribe, headers) => {
                        let frame = frame(Command::Unsubscribe, &headers);
                        let plan = planner.unsubscribe(frame.headers());
                        if let Ok(plan) = &plan {
                            check_unsubscribe(&before, &planner, plan)?;
                        }
                        plan.is_err()
                    }
                    Operation::Frame(_, headers) => {
                        let frame = frame(Command::Send, &headers);
                        let plan = planner.send(frame.headers(), name);
                        if let Ok(plan) = &plan {
                            let publish = position(plan, |a| matches!(a, Action::Publish { .. }));
                            prop_assert_eq!(publish, Some(plan.len() - 1));
                        }
                        plan.is_err()
                    }
                    Operation::Cancelled(tag) => planner.cancelled(tag).is_none(),
                    Operation::Forget(tag) => planner.forget(tag).is_none(),
                };
                if refused {
                    prop_assert_eq!(format!("{before:?}"), format!("{planner:?}"));
                }
                prop_assert!(planner.declared.len() <= 2);
                prop_assert!(planner.subscriptions.len() <= 3);
                prop_assert!(planner.temp_queues.len() <= 1);
            }
        }
    }
}
