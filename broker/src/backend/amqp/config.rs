//! Which RabbitMQ has the queues, and who gets in to which of its virtual hosts.

use alloc::sync::Arc;
use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;
use std::io;

use lapin::uri::{AMQPScheme, AMQPUri};
use stomp_proto::server::ErrorResponse;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use url::{Host, Url};

use super::failure::{Denial, is_access_refused};
use super::login::{Connected, connect};
use super::quorum::QuorumQueues;
use crate::users::Login;

/// Bytes in the name of a virtual host: AMQP writes its length in one byte.
const MAX_VIRTUAL_HOST: usize = 255;
/// How long what is under way may take when the session has ended.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A longer timeout is taken for this one, which every clock can add: a year.
const MAX_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The queues of a RabbitMQ.
///
/// Each session has an AMQP connection with up to 8 MiB of buffers.
/// At most 256 requests or 1 MiB of a session wait for RabbitMQ.
/// Not every allocator gives the buffers back: set jemalloc up as the program does in `allocator.rs`.
///
/// The `destination` of a SEND travels in the header `x-stomp-destination`. STOMP clients cannot set that, and
/// it counts only if it leads to where the message went.
#[derive(Clone)]
pub struct Amqp {
    uri: AMQPUri,
    host_header: HostHeader,
    pub(super) admission: Arc<Admission>,
    allows_anonymous: bool,
    allows_remote_guest: bool,
    on_thread_start: fn(),
    pub(super) request_timeout: Duration,
    pub(super) consumer_timeout: Duration,
    pub(super) quorum_queues: QuorumQueues,
}

/// Who wants to get in, from where, and where to.
#[derive(Debug)]
pub(super) struct LoginRequest {
    /// `None`: the program itself has opened the channel.
    pub(super) peer: Option<SocketAddr>,
    /// `host` of its CONNECT.
    pub(super) host: Option<String>,
    /// The readings of its CONNECT, in the order in which they are tried.
    pub(super) logins: Vec<Login>,
}

/// What the header `host` of CONNECT means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HostHeader {
    /// The name of a virtual host, as it does to the STOMP plugin of RabbitMQ. `/` and no header mean the
    /// virtual host of the URI.
    #[default]
    VirtualHost,
    /// Nothing: every client gets the virtual host of the URI. For clients that send the name of the
    /// machine that they connect to, whatever they are told.
    Ignored,
}

impl Amqp {
    /// The broker and virtual host that a URI names, `amqp://user:password@host:port/vhost`. Its user
    /// stands for a client without login: see [`Amqp::allow_anonymous`].
    ///
    /// # Errors
    ///
    /// It is no such URI.
    pub fn new(uri: &str) -> Result<Self, String> {
        // What the parser says may quote the password.
        let (Ok(mut uri), Ok(url)) = (uri.parse::<AMQPUri>(), Url::parse(uri)) else {
            return Err("not an AMQP URI; expected amqp://user:password@host:port/vhost".into());
        };
        // lapin's parser replaces an IPv6 literal with `localhost`.
        if let Some(Host::Ipv6(address)) = url.host() {
            uri.authority.host = address.to_string();
        }
        if uri.vhost.len() > MAX_VIRTUAL_HOST {
            return Err("the name of the virtual host exceeds 255 bytes".into());
        }
        match uri.scheme {
            AMQPScheme::AMQP => {
                let admission = Arc::new(Admission::new(AmqpLimits::default()));
                Ok(Self {
                    uri,
                    host_header: HostHeader::default(),
                    admission,
                    allows_anonymous: true,
                    allows_remote_guest: false,
                    on_thread_start: || (),
                    request_timeout: Duration::from_secs(30),
                    consumer_timeout: Duration::from_secs(30 * 60),
                    quorum_queues: QuorumQueues::default(),
                })
            }
            AMQPScheme::AMQPS => Err("AMQP over TLS is not built in".into()),
        }
    }

    /// Sets the bounds on sessions and logins.
    #[must_use]
    pub fn limits(mut self, limits: AmqpLimits) -> Self {
        self.admission = Arc::new(Admission::new(limits));
        self
    }

    /// Sets what the header `host` of CONNECT means.
    #[must_use]
    pub fn host_header(mut self, host_header: HostHeader) -> Self {
        self.host_header = host_header;
        self
    }

    /// Sets whether a client without login gets in, as the user of the URI. Default: it does. The program
    /// `stomp-broker` turns that off unless it gets `--allow-anonymous`.
    #[must_use]
    pub fn allow_anonymous(mut self, is_allowed: bool) -> Self {
        self.allows_anonymous = is_allowed;
        self
    }

    /// Sets whether `guest` gets in from other addresses than loopback. Default: it does not. RabbitMQ has
    /// that rule too, but it sees only the address of this broker.
    #[must_use]
    pub fn allow_remote_guest(mut self, is_allowed: bool) -> Self {
        self.allows_remote_guest = is_allowed;
        self
    }

    /// Sets how long a request waits for RabbitMQ. Then its session ends with an ERROR that has
    /// `outcome:unknown`. Default: 30 s.
    #[must_use]
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.request_timeout = timeout.min(MAX_TIMEOUT);
        self
    }

    /// Tells the backend the `consumer_timeout` of the RabbitMQ, 1 s at least. A message that waits for a
    /// paused subscriber in the mode `auto` is acknowledged within half of it. Default: 30 min, as there.
    #[must_use]
    pub fn consumer_timeout(mut self, timeout: Duration) -> Self {
        self.consumer_timeout = timeout.clamp(Duration::from_secs(1), MAX_TIMEOUT);
        self
    }

    /// Sets a function that the thread of each AMQP connection calls before it connects. The program
    /// `stomp-broker` turns the allocator's cache off there.
    #[must_use]
    pub fn on_thread_start(mut self, function: fn()) -> Self {
        self.on_thread_start = function;
        self
    }

    /// Whether the broker can be had: connects to it and leaves again.
    ///
    /// # Errors
    ///
    /// It cannot.
    pub async fn check(&self) -> io::Result<()> {
        let connected = connect(&self.uri, &self.uri.vhost, None, self.on_thread_start)
            .await
            .map_err(|error| self.unavailable(error))?;
        let closed =
            timeout(CLOSE_TIMEOUT, connected.connection.close(200, "checked".into())).await;
        closed.map_err(|_| self.unavailable("it does not answer"))?.map_err(io::Error::other)
    }

    /// Opens the AMQP connection of a client.
    pub(super) async fn log_in(&self, entry: LoginRequest) -> Result<Connected, Denial> {
        self.admit(&entry)?;
        let host = entry.host.as_deref();
        let virtual_host = match (self.host_header, host) {
            (HostHeader::Ignored, _) | (HostHeader::VirtualHost, None | Some("/")) => {
                &self.uri.vhost
            }
            (HostHeader::VirtualHost, Some(host)) if host.len() <= MAX_VIRTUAL_HOST => host,
            (HostHeader::VirtualHost, Some(_)) => return Err(Denial::LongHost),
        };
        let mut logins = entry.logins.into_iter();
        let mut connected =
            connect(&self.uri, virtual_host, logins.next(), self.on_thread_start).await;
        for login in logins {
            // Only the name or the passcode may be right in another reading.
            if !connected.as_ref().is_err_and(is_access_refused) {
                break;
            }
            connected = connect(&self.uri, virtual_host, Some(login), self.on_thread_start).await;
        }
        connected.map_err(|error| Denial::of(&error, virtual_host))
    }

    /// The rules that RabbitMQ cannot apply, because it does not see the client.
    fn admit(&self, LoginRequest { peer, logins, .. }: &LoginRequest) -> Result<(), Denial> {
        let is_guest = match logins.as_slice() {
            [] if !self.allows_anonymous => return Err(Denial::Anonymous),
            [] => self.uri.authority.userinfo.username == "guest",
            // SASL PLAIN parts its fields by NUL: RabbitMQ could read another name than we do.
            logins
                if logins.iter().any(|it| it.name.contains('\0') || it.passcode.contains('\0')) =>
            {
                return Err(Denial::Credentials);
            }
            logins => logins.iter().any(|login| login.name == "guest"),
        };
        let is_remote = peer.is_some_and(|peer| !peer.ip().to_canonical().is_loopback());
        if is_guest && is_remote && !self.allows_remote_guest {
            return Err(Denial::RemoteGuest);
        }
        Ok(())
    }

    fn unavailable(&self, why: impl fmt::Display) -> io::Error {
        let (host, port) = (&self.uri.authority.host, self.uri.authority.port);
        let host = if host.contains(':') { &format!("[{host}]") } else { host };
        io::Error::other(format!("no AMQP on {host}:{port}: {why}"))
    }
}

impl fmt::Debug for Amqp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Not the password.
        f.debug_struct("Amqp").field("host", &self.uri.authority.host).finish_non_exhaustive()
    }
}

/// Bounds on the AMQP connections. lapin runs a thread for each, and gives it two buffers of 4 MiB that
/// take up memory as far as they have been used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AmqpLimits {
    /// Sessions that are connected. One more is refused with `too many sessions`; 0 is taken for 1.
    /// Default: 300, which may take up 2.4 GiB.
    pub max_sessions: usize,
    /// Logins that RabbitMQ has not answered yet. One more waits for its turn, for 30 s at the most; 0
    /// is taken for 1. Default: 32.
    pub max_pending_logins: usize,
}

impl Default for AmqpLimits {
    fn default() -> Self {
        Self { max_sessions: 300, max_pending_logins: 32 }
    }
}

/// Counts sessions and logins.
#[derive(Debug)]
pub(super) struct Admission {
    limits: AmqpLimits,
    sessions: Semaphore,
    logins: Semaphore,
}

/// The right to log in, until it is dropped.
pub(super) type LoginPermit<'a> = SemaphorePermit<'a>;

/// The right to have a session, until it is dropped.
pub(super) type SessionPermit<'a> = SemaphorePermit<'a>;

impl Admission {
    pub(super) fn new(limits: AmqpLimits) -> Self {
        let semaphore = |permits: usize| Semaphore::new(permits.clamp(1, Semaphore::MAX_PERMITS));
        let sessions = semaphore(limits.max_sessions);
        let logins = semaphore(limits.max_pending_logins);
        Self { limits, sessions, logins }
    }

    /// Waits for a turn to log in, and then takes a place: whoever has no password takes no more places
    /// than there are turns.
    pub(super) async fn enter(
        &self,
    ) -> Result<(LoginPermit<'_>, SessionPermit<'_>), ErrorResponse> {
        let login_permit = self.logins.acquire().await.map_err(|_| self.full())?;
        let session_permit = self.sessions.try_acquire().map_err(|_| self.full())?;
        Ok((login_permit, session_permit))
    }

    fn full(&self) -> ErrorResponse {
        let max = self.limits.max_sessions;
        ErrorResponse::new("too many sessions")
            .explanation(format!("there are {max} sessions, which is the limit (--max-sessions)\n"))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn admission(max_sessions: usize, max_pending_logins: usize) -> Admission {
        Admission::new(AmqpLimits { max_sessions, max_pending_logins })
    }

    fn enter(
        admission: &Admission,
    ) -> Option<Result<(LoginPermit<'_>, SessionPermit<'_>), ErrorResponse>> {
        admission.enter().now_or_never()
    }

    #[test]
    fn uri_keeps_its_host() {
        for host in ["[::1]", "[::ffff:127.0.0.2]", "127.0.0.2", "localhost"] {
            let amqp = Amqp::new(&format!("amqp://u:p@{host}:1/%2f")).unwrap();
            assert_eq!(amqp.uri.authority.host, host.trim_matches(['[', ']']));
            assert!(amqp.unavailable("").to_string().contains(&format!(" {host}:1:")));
        }
    }

    #[test]
    fn login_waits_while_another_is_pending() {
        let admission = admission(9, 1);
        let (login_permit, _session) = enter(&admission).unwrap().unwrap();
        assert!(enter(&admission).is_none(), "both log in at once");
        drop(login_permit);
        assert!(enter(&admission).unwrap().is_ok());
    }

    #[test]
    fn session_beyond_the_limit_is_refused() {
        let admission = admission(1, 9);
        let (_login, session_permit) = enter(&admission).unwrap().unwrap();
        let Err(failure) = enter(&admission).unwrap() else { panic!("there are two sessions") };
        let expected = ErrorResponse::new("too many sessions")
            .explanation("there are 1 sessions, which is the limit (--max-sessions)\n");
        assert_eq!(format!("{failure:?}"), format!("{expected:?}"));
        drop(session_permit);
        assert!(enter(&admission).unwrap().is_ok());
    }

    #[test]
    fn refused_session_keeps_no_turn() {
        let admission = admission(1, 1);
        let (login_permit, _session) = enter(&admission).unwrap().unwrap();
        drop(login_permit);
        assert!(enter(&admission).unwrap().is_err());
        // It would wait for ever.
        assert!(enter(&admission).unwrap().is_err());
    }

    #[test]
    fn limits_of_zero_let_one_in() {
        let admission = admission(0, 0);
        assert!(enter(&admission).unwrap().is_ok());
    }
}
