//! Checks at compile time that every public type is `Send`, `Sync`, `Unpin` and `Debug`.

mod credentials;
mod error_texts;
mod idioms;

use core::fmt::Debug;
use core::time::Duration;

use stomp_proto::{
    CloseReason, EmptyAcceptVersion, ForeignProtocol, FramePiece, HeartBeat, HeartBeatIntervals,
    HeartBeatPolicy, HeartBeatTiming, Io, LimitExceeded, LimitKind, Outbox, OutgoingFrame,
    ParseHeartBeatError, ParseVersionError, ProtocolError, Refused, RequestError, UsageError,
    Version, VersionSet,
};
use stomp_proto::{client, codec, destination, frame, server, websocket};

/// Lists types, and checks each of them at compile time.
macro_rules! public_types {
    ($($public:ty,)*) => {
        const _: () = {
            const fn check<T: Send + Sync + Unpin + Debug>() {}
            $(check::<$public>();)*
        };
    };
}

/// A type that implements `Instant`.
type Now = Duration;

public_types! {
    CloseReason,
    EmptyAcceptVersion,
    ForeignProtocol,
    HeartBeat,
    HeartBeatIntervals,
    HeartBeatPolicy,
    HeartBeatTiming,
    Io<Now>,
    LimitExceeded,
    LimitKind,
    Outbox,
    OutgoingFrame, FramePiece,
    ProtocolError,
    Refused<u64>,
    RequestError,
    client::Tolerance,
    frame::ParseAckModeError,
    frame::ParseCommandError,
    ParseHeartBeatError,
    ParseVersionError,
    UsageError,
    Version,
    VersionSet,
    client::AckRequest<'static>,
    client::AckToken,
    client::BeginTransaction<'static>,
    client::BrokerKind,
    client::Client<Now>,
    client::ClientConfig,
    client::ConnectCommand,
    client::Connected,
    client::Deviation,
    client::DisconnectRequest<'static>,
    client::EndTransaction<'static>,
    client::Event,
    client::Leniency,
    client::Message,
    client::ReceiptId,
    client::SendRequest<'static>,
    client::Sent,
    client::SubscribeRequest<'static>,
    client::SubscriptionHandle,
    client::Transaction,
    client::Unconfirmed,
    client::UnsubscribeRequest<'static>,
    client::VersionMismatch,
    codec::ContentLength,
    codec::DecodeError,
    codec::DecodeErrorKind,
    codec::Decoder,
    codec::DecoderConfig,
    codec::EncodeError,
    codec::FrameWriter<'static, Vec<u8>>,
    codec::Item,
    codec::Limits,
    codec::MalformedHeader,
    codec::Position,
    codec::Scanner,
    codec::SliceBuffer<'static>,
    codec::Step<'static>,
    destination::Action<'static>,
    destination::Argument,
    destination::ConsumerTag,
    destination::DeliveryMode,
    destination::Destination<'static>,
    destination::DestinationError,
    destination::Exclusivity,
    destination::Kind,
    destination::PlanError,
    destination::Planner,
    destination::PlannerConfig,
    destination::PlannerLimit,
    destination::Properties<'static>,
    destination::QueueDefaults,
    destination::QueueFlags,
    destination::QueueType,
    destination::Scheme,
    destination::Subscription,
    destination::Unnamed<'static>,
    frame::AckMode,
    frame::Command,
    frame::Frame,
    frame::FrameBuilder,
    frame::FrameRef<'static>,
    frame::Header<'static>,
    frame::HeaderIter<'static>,
    frame::Headers<'static>,
    frame::Role,
    frame::SharedStr,
    stomp_proto::Stats,
    server::AckFrame,
    server::AckInAuto,
    server::AckScope,
    server::ConnectEscapes,
    server::ConnectFrame,
    server::ConnectResponder,
    server::ConnectResponse,
    server::Delivered<u64>,
    server::Delivery,
    server::DeliveryBuilder,
    server::DeliveryTag,
    server::Dialect,
    server::DisconnectFrame,
    server::ErrorResponse,
    server::Event<u64>,
    server::FrameEnd,
    server::HeartBeatOn1_0,
    server::MissingIdOn1_0,
    server::Responder,
    server::SendFrame,
    server::Server<Now, u64>,
    server::ServerConfig,
    server::SubscribeFrame,
    server::SubscriptionId,
    server::SubscriptionOn1_0,
    server::TransactionOperation<u64>,
    server::UnackedDelivery<u64>,
    server::UnsubscribeFrame,
    stomp_proto::testing::Pair<Now>,
    stomp_proto::testing::PairEvent,
    websocket::Answer,
}

/// These need `std`. A driver belongs to one thread at a time, so it is not `Sync`.
#[cfg(feature = "std")]
const _: () = {
    use stomp_proto::driver::{Activity, Driver, Link, Next, Received, Step};
    const fn check<T: Send + Unpin + Debug>() {}
    check::<(Driver<client::Client, ()>, Link<()>, Next<(), ()>, Received, Step<Now>)>();
    check::<Activity<(), ()>>();
    check::<stomp_proto::blocking::Socket>();
    check::<stomp_proto::blocking::Driver<client::Client>>();
    check::<(stomp_proto::blocking::Waker, &stomp_proto::blocking::Waker)>();
};

#[cfg(feature = "std")]
const _: fn(client::Client) -> client::Client<std::time::Instant> = |client| client;
