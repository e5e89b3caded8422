//! One direction of a connection: bytes in, what happened out.

use core::time::Duration;

use stomp_proto::codec::{DecodeError, Decoder, DecoderConfig, Item, Limits, MalformedHeader};
use stomp_proto::frame::{Role, name};
use stomp_proto::{
    Client, ClientConfig, CloseReason, Command, EmptyAcceptVersion, ForeignProtocol, Frame,
    ProtocolError, Server, ServerConfig, Version, VersionSet, client, server,
};

/// Bytes at the start of a stream that are kept to tell which other protocol it is.
const KEPT_LEN: usize = 1024;

/// Something that one end did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) from: Role,
    /// When it was complete; of a run of EOLs, when it began.
    pub(crate) at_ms: Option<u64>,
    pub(crate) happening: Happening,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Happening {
    Frame(Box<Frame>),
    /// A run of EOLs with no frame of either end in between: heart-beats, mostly.
    Eols {
        count: u64,
        until_ms: Option<u64>,
    },
    /// It broke the protocol; what else it sent is not looked at.
    Error {
        error: DecodeError,
        /// What it speaks instead of STOMP.
        foreign: Option<ForeignProtocol>,
        /// The line of the input, if that is text with both directions.
        line: Option<usize>,
    },
}

/// What tells the version that a stream is written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VersionSource {
    /// The caller, for all of the stream. `None`: as before a version is agreed.
    Given(Option<Version>),
    /// The server's CONNECTED, for what stands behind CONNECT, STOMP or CONNECTED.
    Agreed(Option<Version>),
    /// The stream's own CONNECTED or, at a guess, CONNECT or STOMP.
    Announced,
}

impl Entry {
    pub(crate) fn frame(&self) -> Option<&Frame> {
        match &self.happening {
            Happening::Frame(frame) => Some(frame),
            Happening::Eols { .. } | Happening::Error { .. } => None,
        }
    }
}

/// Decodes what one end sends.
#[derive(Debug)]
pub(crate) struct Stream {
    from: Role,
    decoder: Decoder,
    version_source: VersionSource,
    version: Option<Version>,
    has_failed: bool,
    start: Vec<u8>,
    /// The line of the input that the last bytes are from.
    pub(crate) line: Option<usize>,
}

impl Stream {
    pub(crate) fn new(from: Role, version_source: VersionSource) -> Self {
        let mut stream = Self {
            from,
            decoder: Decoder::new(decoder_config(from)),
            version_source,
            version: None,
            has_failed: false,
            start: Vec::new(),
            line: None,
        };
        if let VersionSource::Given(version) = version_source {
            stream.set_version(version);
        }
        stream
    }

    /// Sets the version that the server's CONNECTED settles, if that was not known before.
    pub(crate) fn agree(&mut self, version: Option<Version>) {
        self.version_source = VersionSource::Agreed(version);
    }

    /// Takes bytes in and adds what they complete to `entries`.
    pub(crate) fn receive(&mut self, bytes: &[u8], at_ms: Option<u64>, entries: &mut Vec<Entry>) {
        let known_len = self.start.len();
        let was_undecided = starts_mid_session(&self.start).is_none();
        self.start.extend(bytes.iter().take(KEPT_LEN - known_len));
        let is_given = matches!(self.version_source, VersionSource::Given(_));
        if was_undecided && !is_given && starts_mid_session(&self.start) == Some(true) {
            self.lift_handshake_limits(known_len);
        }
        self.decoder.push(bytes);
        while !self.has_failed {
            match self.decoder.next_item() {
                Ok(Some(Item::Eol)) => self.add_eol(at_ms, entries),
                Ok(Some(Item::Frame(frame))) => {
                    self.settle_version(&frame);
                    self.add(Happening::Frame(Box::new(frame)), at_ms, entries);
                }
                Ok(None) => break,
                Err(error) => self.fail(error, at_ms, entries),
            }
        }
    }

    /// Says that the stream has ended.
    pub(crate) fn finish(&mut self, at_ms: Option<u64>, entries: &mut Vec<Entry>) {
        if self.has_failed {
            return;
        }
        if let Err(error) = self.decoder.finish() {
            self.fail(error, at_ms, entries);
        }
    }

    /// Whether it broke the protocol: nothing that follows is looked at.
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Restarts decoding without the small limits that apply before the handshake. The first
    /// `known_len` bytes contain no frame, and their line endings have been reported.
    fn lift_handshake_limits(&mut self, known_len: usize) {
        let mut config = decoder_config(self.from);
        config.limits.max_connect_head_len = config.limits.max_body_len;
        config.limits.max_idle_eols = usize::MAX;
        self.decoder = Decoder::new(config);
        self.decoder.push(self.start.get(..known_len).unwrap_or_default());
        while let Ok(Some(_)) = self.decoder.next_item() {}
    }

    fn add(&mut self, happening: Happening, at_ms: Option<u64>, entries: &mut Vec<Entry>) {
        entries.push(Entry { from: self.from, at_ms, happening });
    }

    fn add_eol(&mut self, at_ms: Option<u64>, entries: &mut Vec<Entry>) {
        match entries.last_mut() {
            Some(Entry { happening: Happening::Eols { count, until_ms }, from, .. })
                if *from == self.from =>
            {
                *count += 1;
                *until_ms = at_ms;
            }
            _ => self.add(Happening::Eols { count: 1, until_ms: at_ms }, at_ms, entries),
        }
    }

    fn fail(&mut self, error: DecodeError, at_ms: Option<u64>, entries: &mut Vec<Entry>) {
        let foreign = foreign_protocol(self.from, &self.start);
        self.add(Happening::Error { error, foreign, line: self.line }, at_ms, entries);
        self.has_failed = true;
    }

    /// Sets the version if `frame` is where it takes hold.
    fn settle_version(&mut self, frame: &Frame) {
        if self.version.is_some() {
            return;
        }
        let announced = match frame.command() {
            Command::Connect | Command::Stomp => highest_accepted(frame),
            Command::Connected => negotiated(frame),
            _ => return,
        };
        match self.version_source {
            VersionSource::Given(_) => {}
            VersionSource::Agreed(version) => self.set_version(version),
            VersionSource::Announced => self.set_version(announced),
        }
    }

    fn set_version(&mut self, version: Option<Version>) {
        self.version = version;
        if let Some(version) = version {
            self.decoder.set_version(version);
        }
    }
}

/// Returns the configuration that the receiver of the stream would use.
fn decoder_config(from: Role) -> DecoderConfig {
    let (malformed_header, limits) = match from {
        Role::Client => (MalformedHeader::Reject, Limits::SERVER),
        Role::Server => (MalformedHeader::Keep, Limits::CLIENT),
    };
    DecoderConfig { limits, malformed_header }
}

/// Returns whether the first command cannot be part of a handshake, or `None` if too little of it
/// has arrived.
fn starts_mid_session(start: &[u8]) -> Option<bool> {
    Some(!matches!(start.trim_ascii_start().get(..3)?, b"CON" | b"STO" | b"ERR"))
}

/// The other protocol that a session names when it receives these bytes first.
fn foreign_protocol(from: Role, start: &[u8]) -> Option<ForeignProtocol> {
    let now = Duration::ZERO;
    let reason = match from {
        Role::Client => {
            let mut server = Server::<_, ()>::new(ServerConfig::new(), now);
            server.receive(start);
            server.handle_eof();
            let server::Event::Closed { reason, .. } = server.poll_event(now)? else { return None };
            reason
        }
        Role::Server => {
            let mut client = Client::new(ClientConfig::new("inspect"), now).ok()?;
            client.receive(start);
            client.handle_eof();
            let client::Event::Closed(reason) = client.poll_event(now)? else { return None };
            reason
        }
    };
    let CloseReason::Protocol(ProtocolError::Foreign(foreign)) = reason else { return None };
    Some(foreign)
}

/// Who sends a stream, by how it starts.
pub(crate) fn likely_sender(bytes: &[u8]) -> Role {
    let frame = bytes.trim_ascii_start();
    let mut of_servers =
        Command::ALL.into_iter().filter(|command| command.sender() == Role::Server);
    if of_servers.any(|command| frame.starts_with(command.as_str().as_bytes())) {
        Role::Server
    } else {
        Role::Client
    }
}

/// What CONNECT or STOMP asks for at best. A server may still choose less.
fn highest_accepted(connect: &Frame) -> Option<Version> {
    let value = connect.header(name::ACCEPT_VERSION);
    VersionSet::accepted(value.as_deref(), EmptyAcceptVersion::Means1_0).highest()
}

/// What CONNECTED says; without a word it is 1.0, and so are brokers that know no other.
pub(crate) fn negotiated(connected: &Frame) -> Option<Version> {
    match connected.header(name::VERSION) {
        Some(version) => Version::parse(&version),
        None => Some(Version::V1_0),
    }
}
