//! The texts of destination errors.

use stomp_proto::Command;
use stomp_proto::destination::*;

/// The vectors have the texts of the other errors.
#[test]
fn unsubscribe_and_cancel_errors_use_rabbitmq_wording() {
    let (id, destination) = (ConsumerTag::of_id("9"), ConsumerTag::of_destination("/queue/a"));
    for (error, message, body) in [
        (
            PlanError::UnknownSubscription(id.clone()),
            "No subscription found",
            "UNSUBSCRIBE must refer to an existing subscription.\n\
             Subscription to \"id='9'\" not found.\n",
        ),
        (
            PlanError::UnknownSubscription(destination),
            "No subscription found",
            "UNSUBSCRIBE must refer to an existing subscription.\n\
             Subscription to \"destination='/queue/a'\" not found.\n",
        ),
        (
            PlanError::MissingIdAndDestination,
            "Missing destination or id",
            "UNSUBSCRIBE must include a 'destination' or 'id' header",
        ),
        (
            PlanError::UnsubscribeTempQueue,
            "Invalid id",
            "UNSUBSCRIBE 'id' may not start with /temp-queue/\n",
        ),
        (
            PlanError::Cancelled(id),
            "Server cancelled subscription",
            "The server has canceled a subscription.\n\
             No more messages will be delivered for \"id='9'\".\n",
        ),
        (
            PlanError::LimitExceeded { kind: PlannerLimit::TempQueues, max: 64 },
            "Limit exceeded",
            "more than 64 temporary queues\n",
        ),
    ] {
        assert_eq!(error.message(), message, "{error:?}");
        assert_eq!(error.body(), body, "{error:?}");
    }
}

#[test]
fn display_describes_each_error() {
    let command = Command::Subscribe;
    let id = || ConsumerTag::of_id("9");
    let invalid = DestinationError::Invalid { kind: Kind::ReplyQueue, rest: "/".into() };
    let temp_queue = PlanError::TempQueue { command, destination: "/temp-queue/X".into() };
    for (error, expected) in [
        (DestinationError::Blank.into(), "the destination is empty"),
        (invalid.into(), "\"/\" is not a valid reply_queue destination"),
        (
            DestinationError::Unknown("/x".into()).into(),
            "\"/x\" does not start with a known prefix such as /queue/",
        ),
        (PlanError::MissingDestination(command), "SUBSCRIBE has no destination header"),
        (
            temp_queue,
            "SUBSCRIBE cannot use the temporary queue \"/temp-queue/X\" as its destination",
        ),
        (
            PlanError::OutsideOriginal("/x".into()),
            "\"/x\" is not a valid destination in Scheme::Original",
        ),
        (PlanError::MessageIdOnSend, "SEND must not have a message-id header"),
        (PlanError::MissingId, "a durable subscription requires an id header"),
        (PlanError::InvalidValue { name: "ack" }, "the ack header has an invalid value"),
        (PlanError::Duplicate(id()), "subscription with id='9' already exists"),
        (PlanError::UnknownSubscription(id()), "there is no subscription with id='9'"),
        (PlanError::MissingIdAndDestination, "UNSUBSCRIBE requires an id or destination header"),
        (PlanError::UnsubscribeTempQueue, "UNSUBSCRIBE cannot end a temporary queue"),
        (PlanError::Cancelled(id()), "subscription with id='9' was cancelled by the broker"),
        (
            PlanError::LimitExceeded { kind: PlannerLimit::Subscriptions, max: 2 },
            "limit exceeded: more than 2 subscriptions (PlannerConfig::max_subscriptions)",
        ),
        (
            PlanError::LimitExceeded { kind: PlannerLimit::TempQueues, max: 2 },
            "limit exceeded: more than 2 temporary queues (PlannerConfig::max_temp_queues)",
        ),
    ] {
        assert_eq!(error.to_string(), expected);
    }
}
