//! The texts of errors and close reasons, and their `source` chains.

use core::error::Error;
use core::iter::successors;

use stomp_proto::codec::{DecodeError, DecodeErrorKind, EncodeError, Position};
use stomp_proto::destination::{DestinationError, PlanError};
use stomp_proto::{
    CloseReason, Command, ForeignProtocol, LimitExceeded, LimitKind, ProtocolError, Refused,
    RequestError, UsageError, Version, VersionSet,
};

#[test]
fn protocol_errors_have_messages() {
    use ForeignProtocol::{ArtemisCore, Http, Kafka, ProxyProtocol, RabbitMqStream, Socks};
    use ProtocolError::{Foreign, NoCommonVersion, SubprotocolMismatch, UnexpectedFrame};
    let (offered, available) = (VersionSet::EMPTY, VersionSet::ALL);
    // The suites of client and server have the texts of the other errors.
    for (error, text) in [
        (Foreign(Http), "peer speaks HTTP, not STOMP"),
        (Foreign(Kafka), "peer speaks Kafka, not STOMP"),
        (Foreign(RabbitMqStream), "peer speaks the stream protocol of RabbitMQ, not STOMP"),
        (Foreign(ArtemisCore), "peer speaks the core protocol of Artemis, not STOMP"),
        (Foreign(Socks), "peer speaks SOCKS, not STOMP"),
        (Foreign(ProxyProtocol), "stream starts with a PROXY protocol header, not with STOMP"),
        (UnexpectedFrame(Command::Nack), "unexpected NACK"),
        (
            NoCommonVersion { offered, available, subprotocol: None },
            "CONNECT offers no known STOMP version; this server speaks 1.0,1.1,1.2",
        ),
        (
            SubprotocolMismatch { subprotocol: Version::V1_2, version: Version::V1_1 },
            "broker chose 1.1, but the WebSocket subprotocol is 1.2",
        ),
    ] {
        assert_eq!(error.to_string(), text);
        let closed = CloseReason::Protocol(error.clone());
        assert_eq!(closed.to_string(), format!("protocol error: {text}"));
    }
}

/// A reporter such as anyhow prints an error and then each of its sources.
#[test]
fn cause_is_printed_and_not_repeated_as_a_source() {
    let position = Position::CommandLine { byte: 4 };
    let decode = DecodeError { kind: DecodeErrorKind::Truncated, offset: 3, position };
    let encode = EncodeError::EmptyName;
    let limit = LimitExceeded { kind: LimitKind::OutboxBytes, max: 1 };
    let cases: [(&dyn Error, &dyn Error); 7] = [
        (&ProtocolError::Decode(decode), &decode),
        (&CloseReason::Protocol(decode.into()), &decode),
        (&UsageError::from(encode.clone()), &encode),
        (&RequestError::from(encode.clone()), &encode),
        (&RequestError::from(limit), &limit),
        (&Refused { error: RequestError::from(limit), value: 7 }, &limit),
        (&PlanError::from(DestinationError::Blank), &DestinationError::Blank),
    ];
    for (error, cause) in cases {
        let cause = cause.to_string();
        assert!(error.to_string().contains(&cause), "{error}");
        let chain = successors(Some(error), |&error| error.source());
        let report: Vec<_> = chain.map(ToString::to_string).collect();
        assert_eq!(report.concat().matches(&cause).count(), 1, "{report:?}");
    }
}

#[test]
fn usage_errors_have_messages() {
    for (error, text) in [
        (
            UsageError::OwnedHeader("id".into()),
            "header \"id\" is reserved for the session in every STOMP version; to name a \
             subscription, use its builder's id method",
        ),
        (
            UsageError::OwnedHeader("message-id".into()),
            "header \"message-id\" is reserved for the session in every STOMP version",
        ),
        (
            UsageError::OwnedHeader("subscription".into()),
            "header \"subscription\" is reserved for the session in every STOMP version",
        ),
        (UsageError::OwnedHeader("host".into()), "header \"host\" is reserved for the session"),
        (
            UsageError::ReservedNumber("receipt"),
            "numeric id in header \"receipt\" is reserved for the session",
        ),
        (UsageError::MissingDestination, "request has no destination"),
        (UsageError::MissingHost, "STOMP 1.1 and later require a host (ClientConfig::new)"),
        (
            UsageError::NoVersion,
            "no STOMP version is left to offer (ClientConfig::versions and subprotocol)",
        ),
        (UsageError::Stale, "token, handle or id belongs to another session"),
        (
            UsageError::DuplicateSubscription,
            "duplicate subscription: its id is in use, or a reconnect has already restored it",
        ),
        (
            UsageError::UnnamedDurable,
            "a durable subscription needs a fixed id or an x-queue-name header",
        ),
        (UsageError::DuplicateReceipt, "duplicate receipt id: a pending request already uses it"),
        (
            UsageError::DuplicateMessageId,
            "duplicate message-id: the subscription has an unacknowledged message with it",
        ),
        (UsageError::DuplicateAckId, "duplicate ack id: an unacknowledged message already uses it"),
        (UsageError::UnknownSubscription, "subscription has ended or is not confirmed yet"),
        (
            UsageError::HeadersNotCarried(2),
            "2 header(s) cannot be represented (Dialect::unrepresentable_header)",
        ),
        (UsageError::WrongCommand(Command::Message), "MESSAGE cannot be sent with send_frame"),
        (
            UsageError::NackWouldDiscard,
            "Artemis would delete the message at a NACK; forward and ack it, or only ack it to discard it",
        ),
    ] {
        assert_eq!(error.to_string(), text);
        let request = RequestError::from(error.clone());
        assert_eq!(request.to_string(), text);
        let refused = Refused { error: error.clone(), value: 7 };
        assert_eq!(refused.to_string(), text);
    }
}

#[test]
fn request_errors_name_the_state() {
    assert_eq!(RequestError::NotConnected.to_string(), "session is not connected");
    assert_eq!(RequestError::Ended.to_string(), "session has ended");
}

#[test]
fn limit_errors_name_the_value_and_the_setting() {
    for (kind, text) in [
        (
            LimitKind::Subscriptions,
            "limit exceeded: more than 9 subscriptions (Limits::max_subscriptions)",
        ),
        (
            LimitKind::Unacknowledged,
            "limit exceeded: more than 9 unacknowledged messages (Limits::max_unacknowledged)",
        ),
        (
            LimitKind::Transactions,
            "limit exceeded: more than 9 open transactions (Limits::max_transactions)",
        ),
        (
            LimitKind::TransactionFrames,
            "limit exceeded: more than 9 frames in a transaction (Limits::max_transaction_frames)",
        ),
        (
            LimitKind::TransactionBytes,
            "limit exceeded: more than 9 bytes in transactions (Limits::max_transaction_len)",
        ),
        (
            LimitKind::PendingReceipts,
            "limit exceeded: more than 9 pending receipts (Limits::max_pending_receipts)",
        ),
        (
            LimitKind::OutboxBytes,
            "outbox is full: more than 9 unwritten bytes (Limits::max_outbox_len)",
        ),
    ] {
        let limit = LimitExceeded { kind, max: 9 };
        assert_eq!(limit.to_string(), text);
        assert_eq!(RequestError::Full(limit).to_string(), text);
        assert_eq!(ProtocolError::LimitExceeded(limit).to_string(), text);
    }
}

#[test]
fn command_reports_the_version_that_introduced_it() {
    for command in [Command::Stomp, Command::Nack] {
        assert_eq!(command.since(), Version::V1_1);
    }
    for command in [Command::Connect, Command::Send, Command::Ack, Command::Error] {
        assert_eq!(command.since(), Version::V1_0);
    }
}
