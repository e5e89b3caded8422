//! What errors and ends of sessions are called, and which error lies behind which.

use core::error::Error;

use stomp_proto::codec::{DecodeError, DecodeErrorKind, Position};
use stomp_proto::{
    CloseReason, Command, ForeignProtocol, LimitExceeded, LimitKind, ProtocolError, Refused,
    RequestError, UsageError, Version, VersionSet,
};

#[test]
fn what_a_peer_did_wrong_is_said_in_a_fragment() {
    use ForeignProtocol::{ArtemisCore, Http, Kafka, ProxyProtocol, RabbitMqStream, Socks};
    use ProtocolError::{Foreign, NoCommonVersion, SubprotocolMismatch, UnexpectedFrame};
    let (offered, available) = (VersionSet::EMPTY, VersionSet::ALL);
    // The suites of client and server have the texts of the other errors.
    for (error, words) in [
        (Foreign(Http), "peer speaks HTTP, not STOMP"),
        (Foreign(Kafka), "peer speaks Kafka, not STOMP"),
        (Foreign(RabbitMqStream), "peer speaks the stream protocol of RabbitMQ, not STOMP"),
        (Foreign(ArtemisCore), "peer speaks the core protocol of Artemis, not STOMP"),
        (Foreign(Socks), "peer speaks SOCKS, not STOMP"),
        (Foreign(ProxyProtocol), "stream starts with a PROXY protocol header, not with STOMP"),
        (UnexpectedFrame(Command::Nack), "unexpected NACK"),
        (
            NoCommonVersion { offered, available, subprotocol: None },
            "CONNECT offers no STOMP version that is known here; this server speaks 1.0,1.1,1.2",
        ),
        (
            SubprotocolMismatch { subprotocol: Version::V1_2, version: Version::V1_1 },
            "broker chose 1.1 after the subprotocol of 1.2",
        ),
    ] {
        assert_eq!(error.to_string(), words);
        assert!(error.source().is_none());
        let closed = CloseReason::Protocol(error.clone());
        assert_eq!(closed.to_string(), format!("protocol error: {words}"));
        assert_eq!(closed.source().map(ToString::to_string).as_deref(), Some(words));
    }
    assert!(CloseReason::Eof.source().is_none());
    let decode = DecodeError {
        kind: DecodeErrorKind::Truncated,
        offset: 3,
        position: Position::CommandLine { byte: 4 },
    };
    let source = ProtocolError::Decode(decode);
    assert_eq!(source.source().map(ToString::to_string), Some(decode.to_string()));
}

#[test]
fn what_a_caller_did_wrong_is_said_in_a_fragment() {
    for (error, words) in [
        (UsageError::OwnedHeader("id".into()), "header \"id\" is written by the session"),
        (
            UsageError::ReservedNumber("receipt"),
            "number in header \"receipt\" is reserved for the session",
        ),
        (UsageError::MissingDestination, "request without a destination"),
        (UsageError::MissingHost, "STOMP 1.1 and later need a host"),
        (UsageError::NoVersion, "no version to offer"),
        (UsageError::Stale, "token of another session"),
        (UsageError::DuplicateSubscription, "subscription id is in use"),
        (UsageError::DuplicateReceipt, "receipt is owed already"),
        (UsageError::DuplicateMessageId, "message-id is open in this subscription"),
        (UsageError::DuplicateAckId, "acknowledgement id is open"),
        (UsageError::UnknownSubscription, "no such subscription"),
        (UsageError::HeadersNotCarried(2), "2 headers that this version cannot carry"),
        (UsageError::WrongCommand(Command::Message), "MESSAGE is not sent by this end"),
    ] {
        assert_eq!(error.to_string(), words);
        assert!(error.source().is_none());
        let request = RequestError::from(error.clone());
        assert_eq!(request.to_string(), words);
        assert_eq!(request.source().map(ToString::to_string).as_deref(), Some(words));
        let refused = Refused { error: error.clone(), value: 7 };
        assert_eq!(refused.to_string(), words);
        assert_eq!(refused.source().map(ToString::to_string).as_deref(), Some(words));
    }
}

#[test]
fn a_state_that_accepts_no_request_is_said_in_a_fragment() {
    assert_eq!(RequestError::NotConnected.to_string(), "session is not connected");
    assert_eq!(RequestError::Ended.to_string(), "session has ended");
}

#[test]
fn a_bound_is_named_with_its_number() {
    for (what, words) in [
        (LimitKind::Subscriptions, "more than 9 subscriptions"),
        (LimitKind::Unacknowledged, "more than 9 open deliveries"),
        (LimitKind::Transactions, "more than 9 open transactions"),
        (LimitKind::TransactionFrames, "more than 9 frames in a transaction"),
        (LimitKind::TransactionBytes, "more than 9 bytes in transactions"),
        (LimitKind::PendingReceipts, "more than 9 receipts owed"),
        (LimitKind::OutboxBytes, "more than 9 bytes to be written"),
    ] {
        let limit = LimitExceeded { kind: what, max: 9 };
        assert_eq!(limit.to_string(), words);
        assert_eq!(RequestError::Full(limit).to_string(), words);
        assert_eq!(ProtocolError::LimitExceeded(limit).to_string(), words);
    }
}

#[test]
fn a_command_says_since_when_it_is_there() {
    for command in [Command::Stomp, Command::Nack] {
        assert_eq!(command.since(), Version::V1_1);
    }
    for command in [Command::Connect, Command::Send, Command::Ack, Command::Error] {
        assert_eq!(command.since(), Version::V1_0);
    }
}
