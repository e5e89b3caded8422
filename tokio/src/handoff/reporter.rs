//! Reports changes of the connection through the state, the event channel and the log.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use stomp_proto::CloseReason;
use stomp_proto::client::Connected;
use tokio::sync::{broadcast, oneshot, watch};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::address::Address;
use crate::error::{ConnectError, Failure};
use crate::events::{ConnectedBody, ConnectionEvent, Server, State, Status};
use crate::profile::{DeadLetterRules, Profile};

/// The number of events buffered for a slow receiver.
const EVENTS: usize = 64;

pub(crate) type ConnectReply = oneshot::Sender<Result<(), ConnectError>>;

pub(crate) struct Reporter {
    pub(crate) state: watch::Sender<State>,
    pub(crate) events: broadcast::Sender<ConnectionEvent>,
    pub(crate) connect_reply: Option<ConnectReply>,
    /// The broker of the current attempt or session.
    address: String,
    address_index: usize,
    /// Published together with `Closed`.
    pub(crate) is_disconnect_confirmed: bool,
}

impl Reporter {
    pub(crate) fn new(connect_reply: Option<ConnectReply>) -> Self {
        let state = State {
            status: Status::Connecting,
            since: Instant::now(),
            sessions: 0,
            last_error: None,
            profile: Profile::Generic,
            server: Server::default(),
            connected_frame: None,
            connected_body: ConnectedBody::default(),
            is_disconnect_confirmed: false,
        };
        let state = watch::Sender::new(state);
        let events = broadcast::Sender::new(EVENTS);
        Self {
            state,
            events,
            connect_reply,
            address: String::new(),
            address_index: 0,
            is_disconnect_confirmed: false,
        }
    }

    pub(crate) fn attempt_started(&mut self, address_index: usize, address: &Address) {
        self.address_index = address_index;
        self.address = address.to_string();
    }

    pub(crate) fn session_started(
        &mut self,
        connected: &Connected,
        profile: Profile,
        dead_letters: DeadLetterRules,
        sessions: u64,
    ) {
        // A compact copy does not keep the read buffer alive.
        let frame = connected.as_frame().to_compact();
        let body = Bytes::copy_from_slice(connected.body());
        let address = self.address.clone();
        let version = connected.version();
        // A log that shows a failure must show its end too.
        if self.state.borrow().last_error.is_some() {
            info!(broker = address, %version, "connected");
        } else {
            debug!(broker = address, %version, "connected");
        }
        self.state.send_modify(|state| {
            state.status = Status::Connected { address: address.clone(), version };
            state.since = Instant::now();
            state.sessions = sessions;
            state.profile = profile;
            state.server = Server { address_index: self.address_index, dead_letters };
            state.connected_frame = Some(frame);
            state.connected_body = ConnectedBody(body);
        });
        let _ = self.events.send(ConnectionEvent::Connected { address, version });
        if let Some(connect_reply) = self.connect_reply.take() {
            let _ = connect_reply.send(Ok(()));
        }
    }

    pub(crate) fn attempt_failed(&self, attempt: u32, error: Arc<ConnectError>) {
        let address = self.address.clone();
        warn!(broker = address, %error, attempt, "cannot connect");
        let failure = Failure::Connect { address, error: Arc::clone(&error) };
        self.state.send_modify(|state| state.last_error = Some(failure));
        let _ = self.events.send(ConnectionEvent::ConnectFailed { attempt, error });
    }

    /// Takes back the error of a failed attempt, which cannot be cloned. Until `connect` returns, the
    /// application has no handle, so only the state can share it.
    pub(crate) fn reclaim(&self, error: Arc<ConnectError>) -> Option<ConnectError> {
        self.state.send_modify(|state| state.last_error = None);
        let error = Arc::into_inner(error);
        debug_assert!(error.is_some(), "an error is shared before `connect` has returned");
        error
    }

    /// `large_send_len` is the body length of an unconfirmed SEND that may have exceeded the broker's limit.
    pub(crate) fn session_failed(
        &self,
        reason: &CloseReason,
        io: Option<io::Error>,
        large_send_len: Option<usize>,
    ) {
        let address = self.address.clone();
        // After an ERROR, a broken pipe is its effect and not the cause.
        let io = if *reason == CloseReason::Lost { io } else { None };
        let failure = Failure::Session { address, reason: reason.clone(), io: io.map(Arc::new) };
        // The client reconnects, so the log may be the only sign of what the broker objected to.
        if matches!(reason, CloseReason::Error { .. }) {
            warn!(%failure, "session ended");
        } else if let Some(len) = large_send_len {
            warn!(
                %failure,
                "session ended; its largest unconfirmed SEND has a body of {len} bytes, which may \
                 exceed the broker's limit"
            );
        } else {
            info!(%failure, "session ended");
        }
        self.state.send_modify(|state| {
            state.status = Status::Connecting;
            state.since = Instant::now();
            state.last_error = Some(failure);
        });
        let _ = self.events.send(ConnectionEvent::Disconnected { reason: reason.to_string() });
    }
}

/// Reports `Closed` on drop, so that it is also reported when the runtime shuts down.
impl Drop for Reporter {
    fn drop(&mut self) {
        self.state.send_modify(|state| {
            state.status = Status::Closed;
            state.since = Instant::now();
            state.is_disconnect_confirmed = self.is_disconnect_confirmed;
        });
        let _ = self.events.send(ConnectionEvent::Closed);
    }
}
