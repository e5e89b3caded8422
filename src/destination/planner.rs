//! The planner: the steps that a frame asks for, and what is remembered of the session.

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::action::{Action, ConsumerTag, TEMP_QUEUE_ID};
use super::config::{PlannerConfig, Scheme};
use super::error::{PlanError, PlannerLimit};
use super::grammar::Kind;
use super::queue::Lifetime;
use super::{current, original, queue};
use crate::frame::name::{DESTINATION, ID};
use crate::frame::{AckMode, Command, Headers, SharedStr};

/// Makes plans for the frames of one session, and remembers what the next plans depend on.
///
/// The planner assumes that every plan is carried out. When a step fails, RabbitMQ ends the connection;
/// do the same, and drop the planner with its session. If you keep the session, call
/// [`Planner::forget`] for the subscription whose plan failed.
///
/// A frame that is refused changes nothing. RabbitMQ 4.3.5 finds a second subscription of the same id
/// after it declared the queue and set the prefetch count. The planner finds it before, so that such a
/// mistake does not leave a queue that collects messages for nobody.
///
/// ```
/// use stomp_proto::destination::{Action, Planner, PlannerConfig};
/// use stomp_proto::{Command, Frame};
/// # fn main() -> Result<(), stomp_proto::destination::PlanError> {
/// let mut planner = Planner::new(PlannerConfig::default());
/// let send = Frame::builder(Command::Send).header("destination", "/queue/jobs").build();
/// let plan = planner.send(send.headers(), |_| "generated-1".into())?;
/// assert!(matches!(plan[..], [Action::Declare { .. }, Action::Publish { .. }]));
/// let plan = planner.send(send.headers(), |_| "generated-2".into())?;
/// assert!(matches!(plan[..], [Action::Publish { .. }]), "the queue is known");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Planner {
    pub(super) config: PlannerConfig,
    /// The queues that were declared because a destination named them.
    pub(super) declared: BTreeMap<SharedStr, Lifetime>,
    pub(super) subscriptions: BTreeMap<ConsumerTag, Subscription>,
    /// The queue of each temporary name.
    pub(super) temp_queues: BTreeMap<SharedStr, SharedStr>,
}

impl Planner {
    /// A planner for a new session.
    #[must_use]
    pub fn new(config: PlannerConfig) -> Self {
        Self {
            config,
            declared: BTreeMap::new(),
            subscriptions: BTreeMap::new(),
            temp_queues: BTreeMap::new(),
        }
    }

    /// The steps of a SUBSCRIBE. Send its RECEIPT after the last step.
    ///
    /// `name` is called for the name of a queue that the frame does not name.
    ///
    /// # Errors
    ///
    /// [`PlanError`]: the frame is refused, and the planner is unchanged.
    pub fn subscribe(
        &mut self,
        headers: Headers<'_>,
        name: impl FnOnce(Unnamed<'_>) -> String,
    ) -> Result<Vec<Action<'static>>, PlanError> {
        self.subscribe_as(None, headers, name)
    }

    /// As [`Planner::subscribe`], with an `id` for a SUBSCRIBE that has none, for example
    /// [`Server::subscription_name`](crate::Server::subscription_name). It becomes the tag, so that a
    /// session can have several subscriptions without an `id` to one destination. If the frame has an
    /// `id`, that is used.
    ///
    /// When the UNSUBSCRIBE names only the destination, end the subscription by [`Planner::forget`] and
    /// an [`Action::Cancel`].
    ///
    /// # Errors
    ///
    /// As [`Planner::subscribe`]. A durable subscription needs an `id` in the frame.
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

    /// The steps of a SEND. The last one is [`Action::Publish`].
    ///
    /// Plan a SEND of a transaction when the transaction is committed, as RabbitMQ does after 4.3.5.
    /// RabbitMQ 4.3.5 declares at the SEND and publishes at the COMMIT.
    ///
    /// `name` is called for the queue of a new temporary name in `reply-to`.
    ///
    /// # Errors
    ///
    /// [`PlanError`]: the frame is refused, and the planner is unchanged.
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

    /// The steps of an UNSUBSCRIBE.
    ///
    /// It ends what the SUBSCRIBE made, and ignores the queue that the UNSUBSCRIBE names, because that
    /// queue can belong to another client. The queue of a topic is deleted if UNSUBSCRIBE has
    /// `durable:true` or `persistent:true`.
    ///
    /// # Errors
    ///
    /// [`PlanError`]: the frame is refused, and the planner is unchanged.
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
        let Some(subscription) = self.forget(tag.as_str()) else {
            return Err(PlanError::UnknownSubscription(tag));
        };
        let mut plan = vec![Action::Cancel { tag }];
        if is_durable && subscription.kind == Kind::Topic {
            // A destination may have named it too: then the next SEND has to declare it again.
            self.declared.remove(&subscription.queue);
            plan.push(Action::Delete { queue: subscription.queue });
        }
        Ok(plan)
    }

    /// The live subscription with that consumer tag. A temporary queue is not a subscription.
    #[must_use]
    pub fn subscription(&self, tag: &str) -> Option<&Subscription> {
        self.subscriptions.get(tag)
    }

    /// To be called when the broker ended a consumer, for example because its queue was deleted. Forgets
    /// the consumer and the queue, and returns the ERROR that RabbitMQ sends; `None` if there was no such
    /// consumer.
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

    /// Forgets a subscription that ended without an UNSUBSCRIBE, for example because its plan failed and
    /// the session continues.
    pub fn forget(&mut self, tag: &str) -> Option<Subscription> {
        let subscription = self.subscriptions.remove(tag)?;
        let queue = &*subscription.queue;
        // The broker deletes such a queue with its last consumer: the next frame declares it again.
        let is_auto_delete = self.declared.get(queue) == Some(&Lifetime::UntilLastConsumer);
        if is_auto_delete && !self.has_consumer(queue) {
            self.declared.remove(queue);
        }
        Some(subscription)
    }

    /// Whether a frame that asks for the lifetime `asked` has to declare the queue that its
    /// destination names.
    ///
    /// If the queue may have been deleted, because it is short-lived and this session does not consume
    /// from it, every frame that asks for a short-lived queue declares it. That changes nothing if the
    /// queue still exists.
    pub(super) fn has_to_declare(&self, queue: &str, asked: Lifetime) -> Result<bool, PlanError> {
        let Some(lifetime) = self.declared.get(queue) else {
            check_room(self.declared.len(), self.config.max_queues, PlannerLimit::Queues)?;
            return Ok(true);
        };
        let may_be_deleted = *lifetime != Lifetime::Lasting && !self.has_consumer(queue);
        Ok(may_be_deleted && asked != Lifetime::Lasting)
    }

    fn has_consumer(&self, queue: &str) -> bool {
        self.subscriptions.values().any(|subscription| *subscription.queue == *queue)
    }

    /// The tag of a new subscription, if it is free and there is room for the subscription.
    pub(super) fn free_tag(
        &self,
        given_id: Option<&str>,
        headers: Headers<'_>,
        destination: &str,
    ) -> Result<ConsumerTag, PlanError> {
        let tag = match headers.get(ID).or(given_id.map(Cow::Borrowed)) {
            // Temporary queues have tags of this form.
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
        check_room(self.subscriptions.len(), max, PlannerLimit::Subscriptions)?;
        Ok(tag)
    }
}

/// What a SUBSCRIBE asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subscription {
    /// Its `destination`.
    pub destination: SharedStr,
    /// The kind of its destination.
    pub kind: Kind,
    /// Its `ack`.
    pub mode: AckMode,
    /// The queue that it consumes from.
    pub queue: SharedStr,
}

/// The purpose of a queue that has no name yet. The embedder makes the name, because this crate has no
/// random numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unnamed<'a> {
    /// A subscription. No other queue of the broker may have the name.
    Subscription,
    /// A durable subscription. The name must depend on these three values only, so that the next
    /// session finds the queue.
    ///
    /// A hash will do: RabbitMQ 4.3.5 takes `stomp-subscription-` and an MD5 over key and id. Two users
    /// with the same three values share the queue, unless the name depends on the user as well.
    Durable {
        /// The exchange that the queue will be bound to.
        exchange: &'a str,
        /// The routing key of the binding.
        key: &'a str,
        /// The `id` of the SUBSCRIBE.
        id: &'a str,
    },
    /// Replies, by the temporary name that the client chose. No other queue of the broker may have the
    /// name, and nobody may be able to guess it: whoever knows it can send to the queue.
    TempQueue(&'a str),
}

pub(super) fn destination(
    headers: Headers<'_>,
    command: Command,
) -> Result<Cow<'_, str>, PlanError> {
    headers.get(DESTINATION).ok_or(PlanError::MissingDestination(command))
}

pub(super) fn check_room(len: usize, max: usize, kind: PlannerLimit) -> Result<(), PlanError> {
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
    enum Step {
        Frame(Command, Vec<(&'static str, &'static str)>),
        Cancelled(&'static str),
        Forget(&'static str),
    }

    fn step() -> impl Strategy<Value = Step> {
        let command = select(&[Command::Subscribe, Command::Send, Command::Unsubscribe][..]);
        let headers = proptest::collection::vec(select(&HEADERS[..]), 0..6);
        let tag = select(&["T_0", "T_1", "T_", "Q_/queue/a", "T_/temp-queue/r", "", "x"][..]);
        prop_oneof![
            8 => (command, headers).prop_map(|(command, headers)| Step::Frame(command, headers)),
            1 => tag.clone().prop_map(Step::Cancelled),
            1 => tag.prop_map(Step::Forget),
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
    fn unsubscribe_names_a_live_subscription() {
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
    fn forget_keeps_the_queue_and_frees_the_id() {
        let mut planner = planner(Scheme::Current);
        let headers = [("id", "0"), ("destination", "/queue/a"), ("ack", "client")];
        subscribe(&mut planner, &headers);
        let forgotten = planner.forget("T_0").unwrap();
        assert_eq!((&*forgotten.queue, forgotten.mode), ("a", AckMode::Client));
        assert_eq!(planner.forget("T_0"), None);
        assert!(!declares(&mut planner, "/queue/a"));
        subscribe(&mut planner, &headers);
    }

    proptest! {
        #[test]
        fn plans_are_sound_and_refusals_change_nothing(
            scheme in select(&[Scheme::Original, Scheme::Current][..]),
            steps in proptest::collection::vec(step(), 0..40),
        ) {
            let mut planner = planner(scheme);
            let mut names = 0;
            for step in steps {
                let before = planner.clone();
                let name = |_: Unnamed<'_>| {
                    names += 1;
                    format!("generated-{names}")
                };
                let refused = match step {
                    Step::Frame(Command::Subscribe, headers) => {
                        let frame = frame(Command::Subscribe, &headers);
                        let plan = planner.subscribe(frame.headers(), name);
                        if let Ok(plan) = &plan {
                            check_subscribe(&planner, plan)?;
                        }
                        plan.is_err()
                    }
                    Step::Frame(Command::Unsubscribe, headers) => {
                        let frame = frame(Command::Unsubscribe, &headers);
                        let plan = planner.unsubscribe(frame.headers());
                        if let Ok(plan) = &plan {
                            check_unsubscribe(&before, &planner, plan)?;
                        }
                        plan.is_err()
                    }
                    Step::Frame(_, headers) => {
                        let frame = frame(Command::Send, &headers);
                        let plan = planner.send(frame.headers(), name);
                        if let Ok(plan) = &plan {
                            let publish = position(plan, |a| matches!(a, Action::Publish { .. }));
                            prop_assert_eq!(publish, Some(plan.len() - 1));
                        }
                        plan.is_err()
                    }
                    Step::Cancelled(tag) => planner.cancelled(tag).is_none(),
                    Step::Forget(tag) => planner.forget(tag).is_none(),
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
