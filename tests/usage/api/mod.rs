//! Checks the traits and attributes of every public type. Each must be `Send`, `Sync`, `Unpin` and `Debug`.

mod credentials;
mod error_texts;
mod idioms;

use core::fmt::Debug;
use core::time::Duration;
use std::fs;
use std::path::{Path, PathBuf};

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
        const PUBLIC_TYPES: &[&str] = &[$(stringify!($public)),*];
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
    client::Notice,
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
const DRIVER_TYPES: [&str; 9] =
    ["Driver", "Socket", "Waker", "Activity", "Driver", "Link", "Next", "Received", "Step"];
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

/// A new type has to be added to the list.
#[test]
fn the_list_names_every_public_type() {
    let mut listed: Vec<_> = PUBLIC_TYPES.iter().filter_map(|path| name_of(path)).collect();
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut defined: Vec<_> =
        attributes_of_types(&source).into_iter().map(|entry| entry.0).collect();
    listed.extend(DRIVER_TYPES);
    listed.sort_unstable();
    defined.sort_unstable();
    assert_eq!(listed, defined);
}

const NON_EXHAUSTIVE: &str = "CloseReason, DecodeErrorKind, Deviation, EncodeError, \
    ForeignProtocol, LimitKind, Notice, Pair, ParseAckModeError, ParseCommandError, \
    ParseHeartBeatError, ParseVersionError, PlanError, Position, ProtocolError, \
    Stats, Subscription, UsageError";

const MUST_USE: &str = "AckRequest, BeginTransaction, ClientConfig, ConnectResponder, \
    ConnectResponse, DeliveryBuilder, DisconnectRequest, EndTransaction, ErrorResponse, \
    FrameBuilder, FrameWriter, HeaderIter, Io, Responder, SendRequest, ServerConfig, Step, \
    SubscribeRequest, Transaction, UnsubscribeRequest";

const NOT_CLONE: &str = "Client, ConnectResponder, Decoder, Driver, Driver, EndTransaction, \
    Event, FrameWriter, Link, Outbox, Pair, PairEvent, Responder, Scanner, Server, SliceBuffer, \
    Socket, Step, Transaction, TransactionOperation";

/// Decides from a type's attributes whether it belongs in a list.
type Rule = fn(&[String]) -> bool;

/// Changing one of these attributes can break callers. `CONTRIBUTING.md` has the rules.
#[test]
fn public_types_keep_their_attributes() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let types = attributes_of_types(&root.join("src"));
    let lists: [(&str, Rule); 3] = [
        (NON_EXHAUSTIVE, |all| all.iter().any(|line| line == "#[non_exhaustive]")),
        (MUST_USE, |all| all.iter().any(|line| line.starts_with("#[must_use"))),
        (NOT_CLONE, |all| {
            !all.iter().any(|line| line.starts_with("#[derive") && line.contains("Clone"))
        }),
    ];
    for (listed, is_listed) in lists {
        let found = types.iter().filter(|(_, attributes)| is_listed(attributes));
        let mut found: Vec<_> = found.map(|(name, _)| &**name).collect();
        found.sort_unstable();
        assert_eq!(found.join(", "), listed);
    }
}

/// Every public type with the attributes in front of its definition.
fn attributes_of_types(source: &Path) -> Vec<(String, Vec<String>)> {
    let mut types = Vec::new();
    for code in source_files(source).iter().map(|path| fs::read_to_string(path).unwrap()) {
        let mut attributes = Vec::new();
        for line in code.lines() {
            if line.starts_with("#[") {
                attributes.push(line.to_owned());
            } else if !line.starts_with("///") {
                let definition = line.strip_prefix("pub struct ");
                if let Some(text) = definition.or_else(|| line.strip_prefix("pub enum ")) {
                    let name = name_of(text).unwrap().to_owned();
                    types.push((name, core::mem::take(&mut attributes)));
                }
                attributes.clear();
            }
        }
    }
    types
}

/// The name of a type, given its path or the start of its definition.
fn name_of(text: &str) -> Option<&str> {
    let path = text.split(['<', '(', '{', ';']).next()?;
    path.rsplit(':').next().map(str::trim)
}

/// The source files, without the guide, which defines no types.
fn source_files(directory: &Path) -> Vec<PathBuf> {
    let entries = stomp_test::folder::entries(directory);
    let compiled = entries.filter(|path| !path.ends_with("guide"));
    let files = |path: PathBuf| if path.is_dir() { source_files(&path) } else { vec![path] };
    compiled.flat_map(files).collect()
}

#[cfg(feature = "std")]
const _: fn(client::Client) -> client::Client<std::time::Instant> = |client| client;
