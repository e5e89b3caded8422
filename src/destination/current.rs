//! Planning for `Scheme::Current`. Checks run in the same order as in RabbitMQ 4.3.5.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::action::{Action, Arguments, ConsumerTag, QueueFlags, TEMP_QUEUE_ID};
use super::error::{DestinationError, PlanError, PlannerLimit};
use super::grammar::{Destination, Kind};
use super::name::{PREFETCH_COUNT, REPLY_TO, X_QUEUE_NAME};
use super::planner::{Planner, Subscription, Unnamed, check_capacity, destination};
use super::properties::{Properties, ack_mode, number};
use super::queue::{Declaration, Purpose, consumer_arguments, is_durable};
use crate::frame::name::{ID, MESSAGE_ID};
use crate::frame::{AckMode, Command, Headers, SharedStr};

pub(super) fn subscribe(
    planner: &mut Planner,
    given_id: Option<&str>,
    headers: Headers<'_>,
    name: impl FnOnce(Unnamed<'_>) -> String,
) -> Result<Vec<Action<'static>>, PlanError> {
    let id = headers.get(ID);
    let is_durable = is_durable(headers);
    if is_durable && id.is_none() {
        return Err(PlanError::MissingId);
    }
    let text = destination(headers, Command::Subscribe)?;
    let parsed = match Destination::parse(&text) {
        // RabbitMQ reads an empty destination as a queue without a name, and refuses it later.
        Err(error) if error != DestinationError::Blank => return Err(error.into()),
        parsed => parsed,
    };
    let prefetch_count = number(headers, PREFETCH_COUNT)?;
    let mode = ack_mode(headers)?;
    let destination = parsed?;
    let kind = destination.kind();
    let (exchange, key) = destination.route(&planner.config.topic_exchange);
    let purpose = match kind {
        Kind::Queue => Some(Purpose::Named),
        Kind::Exchange => Some(Purpose::Exchange(planner.config.queue_defaults.exchange)),
        Kind::Topic => Some(Purpose::Topic(planner.config.queue_defaults.topic)),
        Kind::AmqQueue | Kind::ReplyQueue => None,
        Kind::TempQueue => {
            return Err(PlanError::TempQueue {
                command: Command::Subscribe,
                destination: SharedStr::new(&text),
            });
        }
    };
    let declaration = purpose
        .map(|purpose| Declaration::read(headers, purpose, planner.config.queue_type))
        .transpose()?;
    let tag = planner.free_tag(given_id, headers, &text)?;
    let arguments = consumer_arguments(headers)?;
    let lifetime = declaration.as_ref().map(Declaration::lifetime);
    let named = if kind == Kind::Queue { lifetime } else { None };
    let must_declare = match named {
        Some(lifetime) => planner.has_to_declare(key, lifetime),
        None => true,
    };

    // All checks have passed, so the planner's state may change now.
    let is_bound = matches!(kind, Kind::Exchange | Kind::Topic);
    let queue = if is_bound {
        let unnamed = match &id {
            Some(id) if is_durable => Unnamed::Durable { exchange, key, id },
            _ => Unnamed::Subscription,
        };
        match headers.get(X_QUEUE_NAME) {
            Some(given) if !given.is_empty() => SharedStr::new(&given),
            // An empty name would make the AMQP broker generate one that the planner never learns.
            Some(_) | None => SharedStr::new(&name(unnamed)),
        }
    } else {
        SharedStr::new(key)
    };
    let exchange = SharedStr::new(exchange);
    let key = SharedStr::new(key);
    let mut plan = Vec::new();
    if kind == Kind::Topic {
        plan.push(Action::CheckTopicRead { exchange: exchange.clone(), key: key.clone() });
    }
    if must_declare {
        if let Some(declaration) = declaration {
            plan.push(declaration.declare(queue.clone()));
        }
        if let Some(lifetime) = named {
            planner.declared.insert(queue.clone(), lifetime, planner.config.max_queues);
        }
    }
    plan.extend(prefetch_count.map(|prefetch_count| Action::Qos { prefetch_count }));
    plan.push(Action::Consume { queue: queue.clone(), tag: tag.clone(), mode, arguments });
    if is_bound {
        plan.push(Action::Bind { queue: queue.clone(), exchange, key });
    }
    let destination = SharedStr::new(&text);
    planner.subscriptions.insert(tag, Subscription { destination, kind, mode, queue });
    Ok(plan)
}

pub(super) fn send<'a>(
    planner: &mut Planner,
    headers: Headers<'a>,
    name: impl FnOnce(Unnamed<'_>) -> String,
) -> Result<Vec<Action<'a>>, PlanError> {
    if headers.get(MESSAGE_ID).is_some() {
        return Err(PlanError::MessageIdOnSend);
    }
    let text = destination(headers, Command::Send)?;
    let destination = Destination::parse(&text)?;
    let (exchange, key) = destination.route(&planner.config.topic_exchange);
    let declaration = match destination.kind() {
        Kind::Queue => {
            let declaration = Declaration::read(headers, Purpose::Send, planner.config.queue_type)?;
            planner.has_to_declare(key, declaration.lifetime()).then_some(declaration)
        }
        Kind::Exchange | Kind::Topic | Kind::AmqQueue | Kind::ReplyQueue => None,
        Kind::TempQueue => {
            return Err(PlanError::TempQueue {
                command: Command::Send,
                destination: SharedStr::new(&text),
            });
        }
    };
    let temp_queue = temp_queue(planner, headers)?;
    let mut properties = Properties::current(headers)?;

    // All checks have passed, so the planner's state may change now.
    let exchange = SharedStr::new(exchange);
    let key = SharedStr::new(key);
    let mut plan = Vec::new();
    if let Some(declaration) = declaration {
        planner.declared.insert(key.clone(), declaration.lifetime(), planner.config.max_queues);
        plan.push(declaration.declare(key.clone()));
    }
    match temp_queue {
        None => {}
        Some(TempQueue::Known(queue)) => properties.set_reply_to(&queue),
        Some(TempQueue::New(temp)) => {
            let queue = SharedStr::new(&name(Unnamed::TempQueue(&temp)));
            plan.extend(reply_consumer(&temp, &queue));
            properties.set_reply_to(&queue);
            planner.temp_queues.insert(temp, queue);
        }
    }
    plan.push(Action::Publish { exchange, key, properties });
    Ok(plan)
}

/// Looks up the temporary queue in the `reply-to` header, if there is one.
fn temp_queue(planner: &Planner, headers: Headers<'_>) -> Result<Option<TempQueue>, PlanError> {
    let Some(reply_to) = headers.get(REPLY_TO) else { return Ok(None) };
    let Ok(destination) = Destination::parse(&reply_to) else {
        return Err(PlanError::InvalidValue { name: REPLY_TO });
    };
    let Destination::TempQueue(temp) = destination else { return Ok(None) };
    if let Some(queue) = planner.temp_queues.get(&*temp) {
        return Ok(Some(TempQueue::Known(queue.clone())));
    }
    let max = planner.config.max_temp_queues;
    check_capacity(planner.temp_queues.len(), max, PlannerLimit::TempQueues)?;
    Ok(Some(TempQueue::New(SharedStr::new(&temp))))
}

/// The result of looking up `reply-to:/temp-queue/<name>`.
enum TempQueue {
    /// The broker-side name of a queue that is already declared.
    Known(SharedStr),
    /// The client's name for a queue that must still be declared.
    New(SharedStr),
}

/// Returns the actions that declare a temporary queue and consume from it. Replies carry the SEND's
/// `reply-to` value as their `subscription` header.
fn reply_consumer(temp: &str, queue: &SharedStr) -> [Action<'static>; 2] {
    let flags = QueueFlags { durable: Some(false), auto_delete: Some(true), exclusive: Some(true) };
    let tag = ConsumerTag::of_id(&format!("{TEMP_QUEUE_ID}{temp}"));
    [
        Action::Declare { queue: queue.clone(), flags, arguments: Arguments::new() },
        Action::Consume {
            queue: queue.clone(),
            tag,
            mode: AckMode::Auto,
            arguments: Arguments::new(),
        },
    ]
}
