//! Decodes one direction of a connection into timeline entries.

use core::time::Duration;

use stomp_proto::codec::{DecodeError, Decoder, DecoderConfig, Item, Limits, MalformedHeader};
use stomp_proto::frame::{Role, name};
use stomp_proto::{
    Client, ClientConfig, CloseReason, Command, EmptyAcceptVersion, ForeignProtocol, Frame,
    ProtocolError, Server, ServerConfig, Version, VersionSet, client, server,
};

/// The number of initial bytes kept for protocol detection.
const KEPT_LEN: usize = 1024;

/// One item of the timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) from: Role,
    /// The time at which a frame was complete, or a run of EOLs began.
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
    /// A decoding error. The rest of this direction is ignored.
    Error {
        error: DecodeError,
        /// The protocol that was detected instead of STOMP.
        foreign: Option<ForeignProtocol>,
        /// The line of the input, if that is text with both directions.
        line: Option<usize>,
    },
}

/// Where a stream's STOMP version comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VersionSource {
    /// `--version`, for the whole stream. `None` selects the rules that apply before negotiation.
    Given(Option<Version>),
    /// The server's CONNECTED. It applies after this stream's handshake frame.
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

    /// Sets the version that the server's CONNECTED selected.
    pub(crate) fn agree(&mut self, version: Option<Version>) {
        self.version_source = VersionSource::Agreed(version);
    }

    /// Decodes `bytes` and appends the completed items to `entries`.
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

    /// Handles EOF, and reports a truncated frame.
    pub(crate) fn finish(&mut self, at_ms: Option<u64>, entries: &mut Vec<Entry>) {
        if self.has_failed {
            return;
        }
        if let Err(error) = self.decoder.finish() {
            self.fail(error, at_ms, entries);
        }
    }

    /// Returns whether a decoding error has stopped the stream.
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
        let happening = Happening::Error { error, foreign, line: self.line };
        self.add(happening, at_ms, entries);
        self.has_failed = true;
    }

    /// Switches to the negotiated version if `frame` is the handshake frame.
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

/// Detects another protocol by feeding `start` to a session.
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

/// Guesses the sender from the first command.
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

/// Returns the highest version offered. The server may have selected a lower one.
fn highest_accepted(connect: &Frame) -> Option<Version> {
    let value = connect.header(name::ACCEPT_VERSION);
    VersionSet::accepted(value.as_deref(), EmptyAcceptVersion::Means1_0).highest()
}

/// Returns the version in CONNECTED. Brokers that support only 1.0 omit the header.
pub(crate) fn negotiated(connected: &Frame) -> Option<Version> {
    match connected.header(name::VERSION) {
        Some(version) => Version::parse(&version),
        None => Some(Version::V1_0),
    }
}
