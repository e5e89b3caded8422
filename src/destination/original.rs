//! Planning for `Scheme::Original`, the 2010 design of RabbitMQ's STOMP plugin. That design does
//! not cover errors, escapes or limits.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::action::{Action, Arguments, QueueFlags};
use super::error::PlanError;
use super::grammar::{Destination, Kind, SLASH, TOPIC_EXCHANGE};
use super::planner::{Planner, Subscription, Unnamed, destination};
use super::properties::{Properties, ack_mode};
use crate::frame::{Command, Headers, SharedStr};

/// The exchange that `/queue` is bound to.
const DIRECT_EXCHANGE: &str = "amq.direct";

pub(super) fn subscribe(
    planner: &mut Planner,
    given_id: Option<&str>,
    headers: Headers<'_>,
    name: impl FnOnce(Unnamed<'_>) -> String,
) -> Result<Vec<Action<'static>>, PlanError> {
    let text = destination(headers, Command::Subscribe)?;
    let destination = parse(&text)?;
    let mode = ack_mode(headers)?;
    let tag = planner.free_tag(given_id, headers, &text)?;

    // All checks have passed, so the planner's state may change now.
    let (exchange, key) = route(&destination);
    let kind = destination.kind();
    let (queue, flags) = match &destination {
        Destination::Queue(queue) => (SharedStr::new(queue), NAMED),
        _ => (SharedStr::new(&name(Unnamed::Subscription)), ANONYMOUS),
    };
    let mut plan = vec![declare(queue.clone(), flags)];
    if !matches!(destination, Destination::Exchange { key: None, .. }) {
        plan.push(bind(queue.clone(), exchange, key));
    }
    plan.push(Action::Consume {
        queue: queue.clone(),
        tag: tag.clone(),
        mode,
        arguments: Arguments::new(),
    });
    let destination = SharedStr::new(&text);
    planner.subscriptions.insert(tag, Subscription { destination, kind, mode, queue });
    Ok(plan)
}

pub(super) fn send(headers: Headers<'_>) -> Result<Vec<Action<'_>>, PlanError> {
    let text = destination(headers, Command::Send)?;
    let destination = parse(&text)?;
    let (exchange, key) = route(&destination);
    let mut plan = Vec::new();
    if destination.kind() == Kind::Queue {
        let queue = SharedStr::new(key);
        plan.push(declare(queue.clone(), NAMED));
        plan.push(bind(queue, exchange, key));
    }
    let exchange = SharedStr::new(exchange);
    let key = SharedStr::new(key);
    plan.push(Action::Publish { exchange, key, properties: Properties::original(headers) });
    Ok(plan)
}

/// Accepts only the destinations of RabbitMQ's 2010 design: `/exchange/<name>[/<key>]`,
/// `/queue/<name>` and `/topic/<name>`, without empty segments or escapes.
fn parse(text: &str) -> Result<Destination<'_>, PlanError> {
    let outside = || PlanError::OutsideOriginal(text.into());
    if !text.starts_with('/') || text.contains(SLASH) {
        return Err(outside());
    }
    let destination = Destination::parse(text).map_err(|_| outside())?;
    match &destination {
        Destination::Exchange { key, .. } if key.as_deref() != Some("") => Ok(destination),
        Destination::Queue(_) | Destination::Topic(_) => Ok(destination),
        _ => Err(outside()),
    }
}

fn route<'a>(destination: &'a Destination<'_>) -> (&'a str, &'a str) {
    match destination {
        Destination::Queue(name) => (DIRECT_EXCHANGE, name),
        other => other.route(TOPIC_EXCHANGE),
    }
}

/// Flags for a `/queue` destination. RabbitMQ's 2010 design keeps such a queue until a user deletes
/// it, so it must outlive both the session and a broker restart.
const NAMED: QueueFlags =
    QueueFlags { durable: Some(true), auto_delete: Some(false), exclusive: Some(false) };
/// Flags for the queue of an exchange or topic subscription. RabbitMQ's 2010 design makes the
/// former auto-delete and the latter exclusive. We set both flags: newer RabbitMQ releases refuse a
/// queue that is neither durable nor exclusive, and without auto-delete the queue would keep
/// collecting messages after UNSUBSCRIBE.
const ANONYMOUS: QueueFlags =
    QueueFlags { durable: None, auto_delete: Some(true), exclusive: Some(true) };

fn declare(queue: SharedStr, flags: QueueFlags) -> Action<'static> {
    Action::Declare { queue, flags, arguments: Arguments::new() }
}

fn bind(queue: SharedStr, exchange: &str, key: &str) -> Action<'static> {
    Action::Bind { queue, exchange: SharedStr::new(exchange), key: SharedStr::new(key) }
}
