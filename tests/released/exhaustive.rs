//! Writes out every released struct with public fields, matches every released enum, and implements every
//! released trait that is not sealed.
//!
//! `.ci/released` compiles this file. A new field, a new variant of an exhaustive enum, a new required method or
//! a changed type is an error here, as it is in the program of a user. Change the library then, and not this file.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use stomp_broker::backend::{self, Backend, Channel, Job, Login, Outcome, Submitted, Wanted};
use stomp_proto::bytes::{Bytes, BytesMut};
use stomp_proto::{client::*, codec::*, destination::*, server::*, websocket::*, *};
use stomp_tokio::{ConnectError, Failure, Profile, Status};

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

/// For structs and variants that are `#[non_exhaustive]`: they can get fields, but keep these.
macro_rules! read_fields {
    ($($name:ty $(as $variant:ident)? { $($field:ident: $type:ty),* };)*) => {$(
        const _: () = {
            type Type = $name;
            fn read_fields(value: Type) {
                if let Type $(::$variant)? { $($field,)* .. } = value {
                    $(let _: $type = $field;)*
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
    stomp_broker::Address { protocol: stomp_broker::Protocol, address: String };
    stomp_broker::Config {
        dialect: Dialect, scheme: Scheme, selectors: stomp_broker::Selectors, heart_beat: HeartBeat,
        subprotocol: stomp_broker::Subprotocol, max_connections: usize
    };
    backend::AmqpLimits { max_sessions: usize, max_pending_logins: usize };
    backend::MemoryLimits {
        max_queue_len: usize, max_len: usize, max_wait: Duration, max_queues: usize,
        max_bindings: usize, prefetch_count: u16
    };
    backend::Queues { total: usize, queues: Vec<backend::QueueRecord> };
    backend::QueueRecord {
        name: String, ready: usize, unacknowledged: usize, bytes: usize, consumers: usize
    };
    backend::Outgoing<'static> { headers: Headers<'static>, body: &'static Bytes };
    Login { name: String, passcode: String };
}

read_fields! {
    Notice as RenewalRefused { subscription: SubscriptionHandle, is_named: bool };
    Notice as SubscriptionNotFound { explanation: SharedStr };
    frame::ParseAckModeError {};
    ParseHeartBeatError {};
    Subscription { destination: SharedStr, kind: Kind, mode: AckMode, queue: SharedStr };
    Stats {
        frames_received: u64, frames_queued: u64, bytes_received: u64, bytes_written: u64,
        line_ends_received: u64, heart_beats_queued: u64, errors: u64, max_inbox_len: usize,
        max_outbox_len: usize, max_unacknowledged: usize
    };
    testing::Pair<Duration> {
        client: Client<Duration>, server: Server<Duration, ()>, now: Duration, is_stalled: bool
    };
    Failure as Connect { address: String, error: Arc<ConnectError> };
    Failure as Session { address: String, reason: CloseReason, io: Option<Arc<io::Error>> };
    Status as Connected { address: String, version: Version };
    stomp_tokio::State {
        status: Status, since: tokio::time::Instant, sessions: u64, last_error: Option<Failure>,
        profile: Profile, connected_frame: Option<Frame>, is_disconnect_confirmed: bool
    };
    stomp_tokio::SubscriptionStatus as Retrying { message: String, explanation: String };
    backend::Totals {
        memory_bytes: Option<usize>, waiting_senders: Option<usize>, dropped: Option<u64>
    };
}

match_in_full! {
    ConnectCommand { Connect, Stomp };
    VersionMismatch { Fatal, Allowed };
    client::Event {
        Connected(Connected), Message(Message), Receipt(ReceiptId), ReceiptOverdue(ReceiptId),
        UnknownReceipt(SharedStr), Closed(CloseReason)
    };
    Deviation {
        MissingDestination, MissingMessageId, MissingSubscription, InvalidHeartBeat, MissingAck,
        ConnectedBody
    } or _;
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
        UnexpectedBody { command: Command }, HeadTooLong { limit: usize },
        BufferTooSmall { needed: usize, available: usize }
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
    driver::Step<Duration> { Progress, Wait { deadline: Option<Duration> }, Finished };
    driver::Next<u8, u16> { Event(u8), Work(u16) };
    driver::Activity<u8, u16> { Event(u8), Work(u16), Ending(CloseReason) };
    driver::Received { Data, Partial, Eof };
    stomp_tokio::AddressError {
        Url(url::ParseError), Scheme(String), MissingHost, NotUtf8, Unescaped(char), Parameters
    } or _;
    stomp_tokio::codec::CodecError {
        Io(io::Error), Decode(DecodeError), Encode(EncodeError), NotNegotiated(Command),
        UnsupportedVersion(String)
    } or _;
    stomp_tokio::ErrorClass { Outage, TemporaryRefusal, Refusal, Unrecognized } or _;
    Profile { Generic, RabbitMq, ActiveMq, Artemis, Spring, StompBroker } or _;
    Status { Connecting, Closed } or _;
    stomp_tokio::Resend { Never, AtLeastOnce };
    stomp_tokio::ConnectError {
        Io(io::Error), TimedOut, Refused(CloseReason), Config(RequestError), Credentials(String),
        Disconnected
    } or _;
    stomp_tokio::SendError {
        Rejected { message: String, explanation: String }, Unknown { received: bool }, TimedOut,
        Refused(RequestError), Closed, Expired
    } or _;
    stomp_tokio::Error {
        Rejected { message: String }, ConnectionLost, TimedOut, Refused(RequestError), Closed, Stale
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
    stomp_tokio::SubscriptionStatus { Active, Resubscribing, Ended(stomp_tokio::EndReason) } or _;
    testing::PairEvent { Client(client::Event), Server(server::Event<()>) };
    stomp_broker::Protocol { Tcp, WebSocket };
    stomp_broker::Selectors { Refused, Ignored };
    stomp_broker::Subprotocol { Optional, Required };
    stomp_broker::UserError { MissingColon, EmptyName, EmptyPasscode, Duplicate } or _;
    backend::HostHeader { VirtualHost, Ignored };
    backend::Notice<u64> {
        Done, Failed(ErrorResponse),
        Message { consumer: ConsumerTag, delivery: Delivery, token: u64 }, Cancelled(ConsumerTag)
    };
    backend::Departure { Orderly, Failed };
    Outcome { Consumed, GivenBack, Unsent, Rejected };
    Submitted { Done, Failed(ErrorResponse), UnderWay };
    Wanted { All, NoMessage };
}

// `match_in_full` takes no variant with two unnamed fields.
fn match_job(job: Job<'static, u64>) -> Job<'static, u64> {
    match job {
        Job::Carry { .. } => Job::Carry {
            plan: any::<Vec<Action<'static>>>(),
            message: any::<Option<backend::Outgoing<'static>>>(),
        },
        Job::Settle(..) => Job::Settle(any::<Outcome>(), any::<Vec<u64>>()),
    }
}

#[derive(Clone)]
struct Own;

impl Buffer for Own {
    fn append_bytes(&mut self, _: &[u8]) {}
    fn position(&self) -> usize { any() }
    fn rewind_to(&mut self, _: usize) {}
}

impl driver::Transport for Own {
    fn poll_read(&mut self, _: &mut Context<'_>, _: &mut BytesMut) -> Poll<io::Result<driver::Received>> { any() }
    fn poll_write(&mut self, _: &mut Context<'_>, _: &mut Outbox) -> Poll<io::Result<()>> { any() }
    fn poll_flush(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> { any() }
    fn poll_close(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> { any() }
}

impl Backend for Own {
    type Channel = Own;
    async fn open(&self) -> io::Result<Own> { any() }
}

impl Channel for Own {
    type Token = u64;
    fn is_ready(&self) -> bool { any() }
    fn log_in(&mut self, _: Option<&str>, _: Vec<Login>) -> Submitted { any() }
    fn submit(&mut self, _: Vec<Job<'_, u64>>) -> Submitted { any() }
    fn settle(&mut self, _: Outcome, _: Vec<u64>) {}
    async fn next_notice(&mut self, _: Wanted) -> backend::Notice<u64> { any() }
    async fn close(self, _: Vec<u64>) {}
}

// These methods have defaults, so `Own` leaves them out.
const _: fn(&mut Own, Job<'_, u64>, bool) -> Submitted = Own::subscribe;
const _: fn(&Own) -> bool = Own::is_oldest_refused;
