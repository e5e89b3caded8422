//! Writes out every released struct with public fields, and matches every released enum.
//!
//! `.ci/released` compiles this file. A new field, a new variant of an exhaustive enum or a changed type is
//! an error here, as it is in the program of a user. Change the library then, and not this file.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use stomp_proto::bytes::Bytes;
use stomp_proto::{client::*, codec::*, destination::*, server::*, websocket::*, *};
use stomp_tokio::ConnectError;

macro_rules! write_out {
    ($($name:ty { $($field:ident: $type:ty),* };)*) => {$(
        const _: () = {
            type Struct = $name;
            fn write_out($($field: $type),*) -> Struct {
                Struct { $($field),* }
            }
        };
    )*};
}

/// `or _` marks an enum that is `#[non_exhaustive]`: it can get variants, but its variants get no fields.
macro_rules! match_in_full {
    ($($name:ty {
        $($variant:ident $(($inner:ty))? $({ $($field:ident: $type:ty),* })?),*
    } $(or $others:tt)?;)*) => {$(
        const _: () = {
            type Enum = $name;
            fn match_in_full(value: Enum) {
                match value {
                    $(Enum::$variant { .. } => {
                        let _: Enum = Enum::$variant
                            $((any::<$inner>()))?
                            $({ $($field: any::<$type>()),* })?;
                    })*
                    $($others => {})?
                }
            }
        };
    )*};
}

fn any<T>() -> T {
    unreachable!("this file is only compiled")
}

write_out! {
    Leniency {
        missing_destination: Tolerance, missing_message_id: Tolerance,
        missing_subscription: Tolerance, invalid_heart_beat: Tolerance
    };
    FramePiece { bytes: Bytes, is_text: bool, is_first: bool, is_last: bool };
    Unconfirmed { receipt: ReceiptId, command: Command, sent: Sent };
    DecoderConfig { limits: Limits, malformed_header: MalformedHeader };
    DecodeError { kind: DecodeErrorKind, offset: u64, position: Position };
    Limits {
        max_head_len: usize, max_connect_head_len: usize, max_headers: usize, max_body_len: usize,
        max_idle_eols: usize, max_inbox_len: usize, max_outbox_len: usize, max_subscriptions: usize,
        max_unacknowledged: usize, max_transactions: usize, max_transaction_frames: usize,
        max_transaction_len: usize, max_pending_receipts: usize, connect_timeout: Duration,
        disconnect_timeout: Duration, max_disconnect_timeout: Duration, close_timeout: Duration
    };
    QueueFlags { durable: Option<bool>, auto_delete: Option<bool>, exclusive: Option<bool> };
    PlannerConfig {
        scheme: Scheme, topic_exchange: String, queue_defaults: QueueDefaults,
        queue_type: QueueType, max_queues: usize, max_subscriptions: usize, max_temp_queues: usize
    };
    QueueDefaults { exchange: Exclusivity, topic: Exclusivity };
    UnackedDelivery<u64> { tag: DeliveryTag, subscription: SubscriptionId, value: u64 };
    Dialect {
        empty_accept_version: EmptyAcceptVersion, missing_host: Tolerance,
        connect_escapes: ConnectEscapes, empty_subscription_id: Tolerance,
        client_individual_on_1_0: Tolerance, nack_on_1_0: Tolerance,
        heart_beat_on_1_0: HeartBeatOn1_0, heart_beat_blanks: Tolerance,
        subscription_on_1_0: SubscriptionOn1_0, missing_id_on_1_0: MissingIdOn1_0,
        ack_in_auto: AckInAuto, ack_on_1_0: AckScope, ack_without_subscription: Tolerance,
        ack_with_wrong_subscription: Tolerance, ack_by_message_id: Tolerance,
        ack_of_settled: Tolerance, unsubscribe_of_ended: Tolerance,
        unrepresentable_header: Tolerance
    };
    Delivered<u64> { tag: DeliveryTag, dropped_headers: usize, settled: Option<u64> };
    HeartBeat { outgoing: u32, incoming: u32 };
    HeartBeatIntervals { outgoing: Option<Duration>, incoming: Option<Duration> };
    HeartBeatTiming {
        send_margin_divisor: u32, max_send_margin: Duration, timeout_intervals: u32,
        timeout_grace: Duration, policy: HeartBeatPolicy
    };
    LimitExceeded { kind: LimitKind, max: usize };
    OutgoingFrame { bytes: Bytes, is_text: bool };
    Refused<u64> { error: RequestError, value: u64 };
    stomp_tokio::Backoff { first: Duration, longest: Duration, max_attempts: Option<u32> };
}

match_in_full! {
    ConnectCommand { Connect, Stomp };
    VersionMismatch { Fatal, Allowed };
    client::Event {
        Connected(Connected), Message(Message), Receipt(ReceiptId), ReceiptOverdue(ReceiptId),
        UnknownReceipt(SharedStr), Closed(CloseReason)
    };
    Deviation { MissingDestination, MissingMessageId, MissingSubscription, InvalidHeartBeat } or _;
    Sent { NotWritten, Written, Received };
    MalformedHeader { Reject, Keep };
    Item { Eol, Frame(Frame) };
    ContentLength { Automatic, Omit };
    DecodeErrorKind {
        UnknownCommand, MissingColon, EmptyName, InvalidEscape, NotUtf8, StrayCarriageReturn,
        NulInHead, HeadTooLong { limit: usize }, TooManyHeaders { limit: usize },
        InvalidContentLength, ConflictingContentLength, BodyTooLong { limit: usize }, MissingNul,
        UnexpectedBody, TooManyEols { limit: usize }, Truncated
    } or _;
    EncodeError {
        Unrepresentable { name: SharedStr, command: Command, version: Version }, EmptyName,
        ContentLengthMismatch { body_len: usize }, NulWithoutContentLength,
        UnexpectedBody { command: Command }, HeadTooLong { limit: usize }
    } or _;
    Position {
        CommandLine { byte: usize },
        HeaderLine { line: usize, name: Option<&'static str>, byte: usize }, Body { byte: usize }
    } or _;
    Step<'static> {
        NeedMore, Eol { consumed: usize }, Nul { consumed: usize },
        Frame { consumed: usize, frame: FrameRef<'static> }
    };
    Action<'static> {
        CheckTopicRead { exchange: SharedStr, key: SharedStr },
        Declare { queue: SharedStr, flags: QueueFlags, arguments: Arguments },
        Bind { queue: SharedStr, exchange: SharedStr, key: SharedStr }, Qos { prefetch_count: u16 },
        Consume { queue: SharedStr, tag: ConsumerTag, mode: AckMode, arguments: Arguments },
        Publish { exchange: SharedStr, key: SharedStr, properties: Properties<'static> },
        Cancel { tag: ConsumerTag }, Delete { queue: SharedStr }
    };
    Argument { Text(SharedStr), Integer(i64), Boolean(bool), Timestamp(u64), Texts(Vec<SharedStr>) };
    Scheme { Original, Current };
    Exclusivity { Exclusive, Shared };
    QueueType { Classic, Quorum, Stream };
    DestinationError { Blank, Invalid { kind: Kind, rest: SharedStr }, Unknown(SharedStr) };
    PlanError {
        Destination(DestinationError), MissingDestination(Command),
        TempQueue { command: Command, destination: SharedStr }, OutsideOriginal(SharedStr),
        MessageIdOnSend, MissingId, InvalidValue { name: &'static str }, Duplicate(ConsumerTag),
        UnknownSubscription(ConsumerTag), MissingIdAndDestination, UnsubscribeTempQueue,
        Cancelled(ConsumerTag), LimitExceeded { kind: PlannerLimit, max: usize }
    } or _;
    PlannerLimit { Queues, Subscriptions, TempQueues };
    Destination<'static> {
        Exchange { name: Cow<'static, str>, key: Option<Cow<'static, str>> }, Queue(Cow<'static,
        str>), Topic(Cow<'static, str>), AmqQueue(Cow<'static, str>), ReplyQueue(Cow<'static, str>),
        TempQueue(Cow<'static, str>)
    };
    Kind { Exchange, Queue, Topic, AmqQueue, ReplyQueue, TempQueue };
    DeliveryMode { Transient, Persistent };
    Unnamed<'static> {
        Subscription, Durable { exchange: &'static str, key: &'static str, id: &'static str },
        TempQueue(&'static str)
    };
    AckMode { Auto, Client, ClientIndividual };
    Command {
        Connect, Stomp, Connected, Send, Subscribe, Unsubscribe, Ack, Nack, Begin, Commit, Abort,
        Disconnect, Message, Receipt, Error
    };
    Role { Client, Server };
    FrameEnd { Nul, NulAndEol };
    ConnectEscapes { Literal, Unescape };
    HeartBeatOn1_0 { Negotiate, Ignore };
    SubscriptionOn1_0 { IfNamed, Never };
    MissingIdOn1_0 { Unnamed, Numbered };
    AckInAuto { Omitted, Written };
    AckScope { Cumulative, Individual };
    server::Event<u64> {
        Connect { frame: ConnectFrame, responder: ConnectResponder },
        Send { frame: SendFrame, responder: Responder },
        Subscribe { frame: SubscribeFrame, responder: Responder },
        Unsubscribe { frame: UnsubscribeFrame, responder: Responder }, Ack { frame: AckFrame,
        deliveries: Vec<UnackedDelivery<u64>>, responder: Responder }, Nack { frame: AckFrame,
        deliveries: Vec<UnackedDelivery<u64>>, responder: Responder }, Commit {
        transaction: SharedStr, operations: Vec<TransactionOperation<u64>>, responder: Responder },
        Disconnect { frame: DisconnectFrame, responder: Responder },
        Closed { reason: CloseReason, open: Vec<UnackedDelivery<u64>> }
    };
    TransactionOperation<u64> {
        Send(SendFrame), Ack { frame: AckFrame, deliveries: Vec<UnackedDelivery<u64>> },
        Nack { frame: AckFrame, deliveries: Vec<UnackedDelivery<u64>> }
    };
    CloseReason {
        Disconnected, Eof, Lost, TimedOut, PeerSilent, Protocol(ProtocolError),
        Error { frame: Box<Frame>, receipt: Option<ReceiptId> },
        Failed { message: SharedStr }
    } or _;
    ForeignProtocol {
        Http, HttpResponse { status_line: SharedStr }, Http2, Tls, Ssh, Amqp, OpenWire, ArtemisCore,
        Mqtt, Kafka, RabbitMqStream, Nats, Redis, Smtp, Telnet, Socks, ProxyProtocol, WebSocket,
        SockJs, SocketIo, Utf16, ByteOrderMark, Xml, Json, Gzip
    } or _;
    HeartBeatPolicy { WhenIdle, Always };
    LimitKind {
        Subscriptions, Unacknowledged, Transactions, TransactionFrames, TransactionBytes,
        PendingReceipts, OutboxBytes
    } or _;
    Io<Duration> {
        Wait { read: bool, write: bool, deadline: Option<Duration> }, CloseWrite, Finished
    };
    ProtocolError {
        Decode(DecodeError), Foreign(ForeignProtocol), UnexpectedFrame(Command),
        NotConnected(Command), AlreadyConnected(Command), ServerCommand(Command),
        NotInVersion { what: &'static str, since: Version, version: Version },
        MissingHeader { command: Command, name: &'static str },
        InvalidHeader { command: Command, name: &'static str, line: usize },
        UnexpectedBody(Command),
        NoCommonVersion { offered: VersionSet, available: VersionSet, subprotocol: Option<Version> },
        VersionNotOffered(SharedStr),
        SubprotocolMismatch { subprotocol: Version, version: Version }, DuplicateSubscription,
        UnknownSubscription, DuplicateTransaction, UnknownTransaction, UnknownDelivery,
        AckByMessageId(Command), WrongSubscription(Command), LimitExceeded(LimitExceeded)
    } or _;
    RequestError { NotConnected, Ended, Full(LimitExceeded), Usage(UsageError) };
    Tolerance { Accept, Refuse };
    UsageError {
        Encode(EncodeError), OwnedHeader(SharedStr), ReservedNumber(&'static str),
        MissingDestination, MissingHost, NoVersion, Stale, DuplicateSubscription, DuplicateReceipt,
        DuplicateMessageId, DuplicateAckId, UnknownSubscription, HeadersNotCarried(usize),
        WrongCommand(Command)
    } or _;
    Version { V1_0, V1_1, V1_2 };
    EmptyAcceptVersion { NoVersion, Means1_0 };
    Answer { Negotiated(Version), None, Unsolicited(Option<Version>), NotOffered(Version), Unknown };
    stomp_tokio::AddressError { Url(url::ParseError), Scheme(String), MissingHost, NotUtf8 } or _;
    stomp_tokio::Resend { Never, AtLeastOnce };
    stomp_tokio::ConnectError {
        Io(io::Error), TimedOut, Refused(CloseReason), Config(RequestError), Credentials(String),
        Disconnected
    } or _;
    stomp_tokio::SendError {
        Rejected { message: String, explanation: String }, Unknown { received: bool }, TimedOut,
        Refused(RequestError), Closed
    } or _;
    stomp_tokio::Error {
        Rejected { message: String }, ConnectionLost, TimedOut, Refused(RequestError), Closed
    } or _;
    stomp_tokio::ConnectionEvent {
        Connected { address: String, version: Version }, Disconnected { reason: String },
        ConnectFailed { attempt: u32, error: Arc<ConnectError> }, Closed
    } or _;
    stomp_tokio::Overflow { StopReading, Buffer };
    stomp_tokio::EndReason {
        Closed, Drained, Overflow { max_parked_len: usize },
        Rejected { message: String, explanation: String }, NotRenewed
    } or _;
    testing::PairEvent { Client(client::Event), Server(server::Event<()>) };
}
