//! The texts of destination errors.

use core::error::Error;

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
    for (error, says) in [
        (DestinationError::Blank.into(), "blank destination"),
        (invalid.into(), "\"/\" is no reply_queue destination"),
        (DestinationError::Unknown("/x".into()).into(), "\"/x\" is no destination"),
        (PlanError::MissingDestination(command), "SUBSCRIBE without destination"),
        (temp_queue, "SUBSCRIBE with the temporary queue \"/temp-queue/X\" for a destination"),
        (
            PlanError::OutsideOriginal("/x".into()),
            "\"/x\" is no destination of the original scheme",
        ),
        (PlanError::MessageIdOnSend, "SEND with a message-id"),
        (PlanError::MissingId, "durable subscription without id"),
        (PlanError::InvalidValue { name: "ack" }, "invalid ack"),
        (PlanError::Duplicate(id()), "subscription with id='9' exists"),
        (PlanError::UnknownSubscription(id()), "no subscription with id='9'"),
        (PlanError::MissingIdAndDestination, "UNSUBSCRIBE without id and destination"),
        (PlanError::UnsubscribeTempQueue, "UNSUBSCRIBE of a temporary queue"),
        (PlanError::Cancelled(id()), "subscription with id='9' was ended by the broker"),
        (
            PlanError::LimitExceeded { kind: PlannerLimit::Queues, max: 2 },
            "more than 2 queues of a session",
        ),
        (
            PlanError::LimitExceeded { kind: PlannerLimit::Subscriptions, max: 2 },
            "more than 2 subscriptions",
        ),
    ] {
        assert_eq!(error.to_string(), says);
    }
}

#[test]
fn a_destination_error_is_the_source() {
    let error = PlanError::from(DestinationError::Blank);
    let source = error.source().and_then(|source| source.downcast_ref());
    assert_eq!(source, Some(&DestinationError::Blank));
    assert!(PlanError::MissingId.source().is_none());
}
