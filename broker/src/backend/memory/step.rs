//! Converts jobs to owned steps, which can be kept while a sender waits.

use alloc::sync::Arc;

use stomp_proto::SharedStr;
use stomp_proto::destination::{Action, ConsumerTag, QueueFlags};
use stomp_proto::frame::AckMode;

use super::arguments::{DeadLetterRoute, check_supported};
use super::message::StoredMessage;
use super::queue::Token;
use super::refusal::Refusal;
use crate::backend::interface::{Job, Outcome};

#[derive(Debug)]
pub(super) enum MemoryStep {
    Declare { queue: SharedStr, flags: QueueFlags, dead_letters: Option<Box<DeadLetterRoute>> },
    Bind { queue: SharedStr, exchange: SharedStr, key: SharedStr },
    Qos { prefetch_count: u16 },
    Consume { queue: SharedStr, tag: ConsumerTag, mode: AckMode },
    Publish { message: Arc<StoredMessage> },
    Cancel { tag: ConsumerTag },
    Delete { queue: SharedStr },
    Settle { outcome: Outcome, deliveries: Vec<Token> },
}

impl MemoryStep {
    /// Whether the step comes from an ACK or NACK.
    pub(super) fn is_settlement(&self) -> bool {
        matches!(self, Self::Settle { .. })
    }

    /// Returns the names and routing keys that the step contains.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        let names: [&str; 3] = match self {
            Self::Declare { queue, dead_letters: Some(route), .. } => {
                [queue, &route.exchange, route.key.as_deref().unwrap_or_default()]
            }
            Self::Declare { queue, .. } | Self::Delete { queue } => [queue, "", ""],
            Self::Bind { queue, exchange, key } => [queue, exchange, key],
            Self::Consume { queue, tag, .. } => [queue, tag.as_str(), ""],
            Self::Publish { message } => {
                let (exchange, key) = message.route();
                [exchange, key, ""]
            }
            Self::Cancel { tag } => [tag.as_str(), "", ""],
            Self::Qos { .. } | Self::Settle { .. } => ["", "", ""],
        };
        names.into_iter()
    }
}

/// Converts the jobs of one request to steps.
pub(super) fn steps(jobs: Vec<Job<'_, Token>>) -> Result<Vec<MemoryStep>, Refusal> {
    let mut steps = Vec::new();
    for job in jobs {
        match job {
            Job::Settle(outcome, deliveries) => {
                steps.push(MemoryStep::Settle { outcome, deliveries });
            }
            Job::Carry { plan, message } => {
                for action in plan {
                    let step = match action {
                        // This backend has no permissions.
                        Action::CheckTopicRead { .. } => None,
                        Action::Declare { queue, flags, arguments } => {
                            check_supported(&arguments)?;
                            let dead_letters = DeadLetterRoute::of(&queue, &arguments)?;
                            Some(MemoryStep::Declare { queue, flags, dead_letters })
                        }
                        Action::Bind { queue, exchange, key } => {
                            Some(MemoryStep::Bind { queue, exchange, key })
                        }
                        Action::Qos { prefetch_count } => Some(MemoryStep::Qos { prefetch_count }),
                        Action::Consume { queue, tag, mode, arguments } => {
                            check_supported(&arguments)?;
                            Some(MemoryStep::Consume { queue, tag, mode })
                        }
                        Action::Publish { exchange, key, properties } => {
                            let Some(sent) = message else { continue };
                            let message = StoredMessage::new(sent, exchange, key, &properties)?;
                            Some(MemoryStep::Publish { message: Arc::new(message) })
                        }
                        Action::Cancel { tag } => Some(MemoryStep::Cancel { tag }),
                        Action::Delete { queue } => Some(MemoryStep::Delete { queue }),
                    };
                    steps.extend(step);
                }
            }
        }
    }
    Ok(steps)
}
