//! Validates CONNECT, negotiates the version and heart-beats, and writes CONNECTED.

use bytes::BytesMut;

use super::config::HeartBeatOn1_0;
use super::deliveries::Remembered;
use super::event::{ConnectFrame, Event};
use super::response::{ConnectResponder, ConnectResponse};
use super::server::Server;
use super::state::{Handshake, SessionState};
use crate::codec::{EncodeError, HeadWriter};
use crate::frame::{Command, Frame, HeaderEncoding, SharedStr, name, text};
use crate::session::{HeartBeat, Instant, ProtocolError, Refused, Tolerance, UsageError};
use crate::version::{Version, VersionSet};

/// The shortest heart-beat intervals to which a server agrees by default.
const DEFAULT_HEART_BEAT: HeartBeat = HeartBeat { outgoing: 10_000, incoming: 10_000 };

impl<I: Instant, T> Server<I, T> {
    /// Rejects a first frame other than CONNECT as soon as its command is known.
    pub(super) fn early_error(&mut self) -> Option<ProtocolError> {
        if self.state != SessionState::AwaitConnect {
            return None;
        }
        match self.connection.inbox.decoder.command()? {
            Command::Connect | Command::Stomp => None,
            command => Some(ProtocolError::NotConnected(command)),
        }
    }

    #[cold]
    pub(super) fn connect(&mut self, mut frame: Frame) -> Result<Event<T>, ProtocolError> {
        let dialect = self.dialect;
        let theirs = VersionSet::accepted(
            frame.header(name::ACCEPT_VERSION).as_deref(),
            dialect.empty_accept_version,
        );
        let version = self.negotiate(theirs)?;
        if dialect.blank_body.accepts() && frame.body().iter().copied().all(text::is_line_ending) {
            frame.drop_body();
        }
        match version {
            // 1.0 allows padded values, but the frame was decoded before the version was known.
            Version::V1_0 => {
                frame.reread(HeaderEncoding::Padded);
                frame.drop_body();
            }
            _ if !frame.body().is_empty() => {
                return Err(ProtocolError::UnexpectedBody(frame.command()));
            }
            _ if frame.header(name::HOST).is_none() && !dialect.missing_host.accepts() => {
                let command = frame.command();
                let name = name::HOST;
                return Err(ProtocolError::MissingHeader { command, name });
            }
            _ => {}
        }
        let heart_beat = self.offered_heart_beat(version, &frame)?;
        self.connection.connect_received();
        self.state = SessionState::Answering(Handshake { version, heart_beat });
        let heart_beat = heart_beat.unwrap_or_default();
        let escapes = dialect.connect_escapes;
        let frame = ConnectFrame { frame, version, heart_beat, escapes };
        Ok(Event::Connect { frame, responder: ConnectResponder { owner: self.identity.owner() } })
    }

    /// Chooses the session's version among those that CONNECT offers.
    fn negotiate(&self, offered: VersionSet) -> Result<Version, ProtocolError> {
        let common = offered.intersection(self.versions);
        match self.subprotocol {
            Some(version) if common.contains(version) => Ok(version),
            Some(version) if !self.dialect.subprotocol_mismatch.accepts() => {
                Err(ProtocolError::NoCommonVersion {
                    offered,
                    available: self.versions.intersection(version.into()),
                    subprotocol: Some(version),
                })
            }
            _ => common.highest().ok_or(ProtocolError::NoCommonVersion {
                offered,
                available: self.versions,
                subprotocol: None,
            }),
        }
    }

    /// Accepts the client by queueing CONNECTED. This starts the heart-beats and resumes reading.
    ///
    /// Does nothing if the session has ended or the responder belongs to another session.
    ///
    /// ```
    /// # use stomp_proto::{server::*, *};
    /// # let now = core::time::Duration::ZERO;
    /// # let mut server = Server::<_, ()>::new(ServerConfig::new(), now);
    /// server.receive(b"CONNECT\naccept-version:1.2\nhost:/\nlogin:ann\npasscode:secret\n\n\0");
    /// let Some(Event::Connect { frame, responder }) = server.poll_event(now) else { panic!() };
    /// assert_eq!(frame.login().as_deref(), Some("ann"));
    ///
    /// // Check the credentials first. To refuse the client, call `fail` instead.
    /// server.accept(responder, &ConnectResponse::new("s1"))?;
    /// assert_eq!(
    ///     server.outbox().next_frame().unwrap().bytes,
    ///     "CONNECTED\nversion:1.2\nsession:s1\nheart-beat:0,0\n\n\0"
    /// );
    /// # Ok::<(), Box<dyn core::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`UsageError::Encode`] or [`UsageError::OwnedHeader`] if `response` has an invalid or
    /// reserved header. The error contains the responder, so that you can answer again.
    pub fn accept(
        &mut self,
        responder: ConnectResponder,
        response: &ConnectResponse,
    ) -> Result<(), Refused<ConnectResponder, UsageError>> {
        match self.state {
            SessionState::Answering(handshake) if self.is_answerable(responder.owner) => {
                self.try_accept(handshake, response).map_err(|error| Refused::new(error, responder))
            }
            _ => Ok(()),
        }
    }

    fn try_accept(
        &mut self,
        handshake: Handshake,
        response: &ConnectResponse,
    ) -> Result<(), UsageError> {
        if let Some((name, _)) = response
            .headers
            .iter()
            .find(|(name, _)| name::is_owned(Command::Connected, name.as_bytes()))
        {
            return Err(UsageError::OwnedHeader(SharedStr::new(name)));
        }
        let version = handshake.version;
        let theirs = handshake.heart_beat.unwrap_or(HeartBeat::NONE);
        let ours = match response.heart_beat {
            Some(chosen) => chosen,
            // 1.0 has no heart-beats. Clients such as stomp.js offer them there, but send none.
            None if version == Version::V1_0 => HeartBeat::NONE,
            None => DEFAULT_HEART_BEAT.negotiate(theirs),
        };
        let head = |out: &mut BytesMut| -> Result<(), EncodeError> {
            let mut head = HeadWriter::new(out, Command::Connected, version);
            head.raw_header(name::VERSION, version.as_str().as_bytes());
            head.header(name::SESSION.as_bytes(), response.session.as_bytes())?;
            if let Some(server) = &response.server {
                head.header(name::SERVER.as_bytes(), server.as_bytes())?;
            }
            if handshake.heart_beat.is_some() {
                head.line(name::HEART_BEAT, |out| ours.put(out));
            }
            for (name, value) in &response.headers {
                head.header(name.as_bytes(), value.as_bytes())?;
            }
            head.finish();
            Ok(())
        };
        self.connection.queue(head, &[])?;
        self.connection.connected(version, ours, theirs);
        self.deliveries.remembered = Remembered::new(&self.dialect, version);
        self.state = SessionState::Connected(version);
        if !self.connection.can_read() {
            self.connection.require_poll();
        }
        Ok(())
    }

    /// Parses the client's `heart-beat` header. `None` means that CONNECTED omits it too.
    fn offered_heart_beat(
        &self,
        version: Version,
        frame: &Frame,
    ) -> Result<Option<HeartBeat>, ProtocolError> {
        let value = match (version, self.dialect.heart_beat_on_1_0) {
            (Version::V1_0, HeartBeatOn1_0::Ignore) => return Ok(None),
            _ => frame.header(name::HEART_BEAT),
        };
        let parse = match self.dialect.heart_beat_blanks {
            Tolerance::Accept => HeartBeat::parse_trimmed,
            Tolerance::Refuse => HeartBeat::parse,
        };
        match value {
            Some(value) => match parse(&value) {
                Some(heart_beat) => Ok(Some(heart_beat)),
                None => Err(ProtocolError::invalid_header(frame, name::HEART_BEAT)),
            },
            None if version == Version::V1_0 => Ok(None),
            None => Ok(Some(HeartBeat::NONE)),
        }
    }
}
