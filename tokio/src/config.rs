//! The configuration of a client.

use core::fmt;
use core::future::Future;
use core::pin::Pin;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use stomp_proto::client::Leniency;
use stomp_proto::{ClientConfig, Frame, HeartBeat, HeartBeatTiming, Limits, VersionSet};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::address::Address;
use crate::backoff::Backoff;
use crate::credentials::Credentials;
use crate::error::ConnectError;
use crate::profile::{ErrorClass, Profile, Server};

/// The configuration of a [`Client`](crate::Client): a builder.
///
/// ```no_run
/// use std::time::Duration;
/// use stomp_tokio::{Config, HeartBeat};
/// # async fn connect() -> Result<(), Box<dyn std::error::Error>> {
/// let client = Config::new("stomp://alice:hush@broker".parse()?)
///     .heart_beat(HeartBeat::every(Duration::from_secs(10)))
///     .receipt_timeout(Duration::from_secs(30))
///     .connect()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use = "`connect` makes a client of it"]
pub struct Config {
    pub(crate) addresses: Vec<Address>,
    pub(crate) connector: Option<Connector>,
    credentials: Option<Source<Credentials>>,
    headers: Vec<(String, String)>,
    header_source: Option<Source<Vec<(String, String)>>>,
    pub(crate) server: Server,
    receipts: Option<bool>,
    pub(crate) resubscribe_timeout: Duration,
    has_host: bool,
    escapes_connect: bool,
    leniency: Leniency,
    pub(crate) versions: VersionSet,
    heart_beat: HeartBeat,
    heart_beat_timing: HeartBeatTiming,
    pub(crate) connect_timeout: Duration,
    pub(crate) waits_for_broker: bool,
    pub(crate) receipt_timeout: Option<Duration>,
    pub(crate) max_pending: usize,
    pub(crate) resend: Resend,
    pub(crate) reply_queue: Option<String>,
    pub(crate) backoff: Backoff,
    pub(crate) limits: Limits,
    #[cfg(feature = "tls-no-provider")]
    pub(crate) tls: Option<Arc<tokio_rustls::rustls::ClientConfig>>,
    #[cfg(feature = "websocket")]
    pub(crate) websocket_headers: Vec<(String, String)>,
}

/// What happens to messages when it is not known whether the broker has received them, because the
/// connection was lost before their receipts came. Messages of which no byte was written are always sent
/// again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Resend {
    /// The sender gets [`SendError::Unknown`](crate::SendError::Unknown) and decides.
    #[default]
    Never,
    /// They are sent again when the client has reconnected, so the broker can get them twice.
    ///
    /// A message that may itself have ended the session is not sent again, because it would end every session.
    /// Its sender gets `Unknown`. This happens after an ERROR that may be about it, and after ten lost sessions
    /// in which it was the oldest pending message.
    AtLeastOnce,
}

/// The client asks it at each attempt to connect.
type Source<T> = Arc<dyn Fn() -> BoxFuture<Result<T, String>> + Send + Sync>;
type Connector = Arc<dyn Fn(Address) -> BoxFuture<io::Result<Box<dyn Socket>>> + Send + Sync>;
type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A stream of bytes to a broker.
pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

impl Config {
    /// The configuration for a broker: all versions, no heart-beats, and reconnecting for ever.
    /// [`Config::recommended`] has better defaults for a service.
    pub fn new(address: Address) -> Self {
        Self {
            addresses: vec![address],
            credentials: None,
            connector: None,
            headers: Vec::new(),
            header_source: None,
            server: Server::default(),
            receipts: None,
            resubscribe_timeout: Duration::from_secs(300),
            has_host: true,
            escapes_connect: false,
            leniency: Leniency::LENIENT,
            versions: VersionSet::ALL,
            heart_beat: HeartBeat::NONE,
            heart_beat_timing: HeartBeatTiming::default(),
            connect_timeout: Duration::from_secs(10),
            waits_for_broker: false,
            receipt_timeout: None,
            max_pending: 1000,
            resend: Resend::default(),
            reply_queue: None,
            backoff: Backoff::default(),
            limits: Limits::CLIENT,
            #[cfg(feature = "tls-no-provider")]
            tls: None,
            #[cfg(feature = "websocket")]
            websocket_headers: Vec::new(),
        }
    }

    /// The configuration for a service: [`Config::new`] with heart-beats every 10 s, a
    /// [`receipt_timeout`](Self::receipt_timeout) of 30 s, and [`wait_for_broker`](Self::wait_for_broker).
    pub fn recommended(address: Address) -> Self {
        Self::new(address)
            .heart_beat(HeartBeat::every(Duration::from_secs(10)))
            .receipt_timeout(Duration::from_secs(30))
            .wait_for_broker(true)
    }

    /// Whether [`connect`](Self::connect) tries again until the broker is up, as the [`Backoff`] says. It still
    /// fails if waiting cannot help: after a refused login or certificate, or an answer that is not STOMP.
    /// Default: `false`.
    pub fn wait_for_broker(mut self, waits: bool) -> Self {
        self.waits_for_broker = waits;
        self
    }

    /// Sets the server's profile. Default: it is detected from each CONNECTED frame.
    ///
    /// A Spring application cannot be detected and needs [`Profile::Spring`].
    pub fn profile(mut self, profile: Profile) -> Self {
        self.server.configured = Some(profile);
        self
    }

    /// Sets whether calls request a receipt and wait for it. Default: `true`, except with [`Profile::Spring`].
    ///
    /// **Without receipts, `Ok` only means that the frame is queued on the current connection.** The server may
    /// still refuse it or never receive it, and the client does not resend it. A refusal shows up in
    /// [`State::last_error`](crate::State::last_error). DISCONNECT always requests a receipt.
    pub fn receipts(mut self, enabled: bool) -> Self {
        self.receipts = Some(enabled);
        self
    }

    /// Sets a function that classifies ERROR frames. Where it returns `None`, the built-in rules apply.
    ///
    /// The function runs on the connection's task, possibly several times per frame, and must not block.
    ///
    /// ```
    /// use stomp_tokio::{Config, ErrorClass};
    /// let config = Config::new("stomp://broker".parse()?).classify_errors(|error| {
    ///     (error.header("code")? == "503").then_some(ErrorClass::Outage)
    /// });
    /// # Ok::<(), stomp_tokio::AddressError>(())
    /// ```
    pub fn classify_errors<F>(mut self, classify: F) -> Self
    where
        F: Fn(&Frame) -> Option<ErrorClass> + Send + Sync + 'static,
    {
        self.server.classifier = Some(Arc::new(classify));
        self
    }

    /// Sets how long the client retries a subscription that the server
    /// [refuses temporarily](ErrorClass::TemporaryRefusal) after a reconnect. Default: 5 minutes.
    ///
    /// After that time the subscription ends with [`EndReason::Rejected`](crate::EndReason::Rejected). A
    /// permanent refusal ends it at once.
    pub fn resubscribe_timeout(mut self, timeout: Duration) -> Self {
        self.resubscribe_timeout = timeout;
        self
    }

    /// Adds another broker. They are tried in turn.
    pub fn or(mut self, address: Address) -> Self {
        self.addresses.push(address);
        self
    }

    /// Where the credentials come from, in place of those in the address. It is asked for each attempt to
    /// connect, because tokens expire. An error is that of the attempt.
    pub fn credentials<F, R>(mut self, source: F) -> Self
    where
        F: Fn() -> R + Send + Sync + 'static,
        R: Future<Output = Result<Credentials, String>> + Send + 'static,
    {
        self.credentials = Some(Arc::new(move || Box::pin(source())));
        self
    }

    /// Adds a header to CONNECT, such as `client-id`.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }

    /// Where further headers of CONNECT come from, such as `Authorization` with a token that expires. The client
    /// asks at each attempt to connect. An error ends the attempt with [`ConnectError::Credentials`].
    pub fn headers_from<F, R>(mut self, source: F) -> Self
    where
        F: Fn() -> R + Send + Sync + 'static,
        R: Future<Output = Result<Vec<(String, String)>, String>> + Send + 'static,
    {
        self.header_source = Some(Arc::new(move || Box::pin(source())));
        self
    }

    /// Adds a header to the HTTP request that opens a WebSocket, such as `Authorization`, `Cookie` or `Origin`.
    /// It replaces an earlier header of that name.
    #[cfg(feature = "websocket")]
    pub fn websocket_header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.websocket_headers.push((name.into(), value.into()));
        self
    }

    /// Leaves the `host` header out of CONNECT. The client then offers only STOMP 1.0, because later versions
    /// require that header.
    pub fn without_host(mut self) -> Self {
        self.has_host = false;
        self.versions(stomp_proto::Version::V1_0)
    }

    /// Escapes the values in CONNECT. RabbitMQ and ActiveMQ need this for a passcode with a backslash.
    pub fn escape_connect(mut self) -> Self {
        self.escapes_connect = true;
        self
    }

    /// Which deviations from STOMP the client accepts. Default: [`Leniency::LENIENT`].
    pub fn leniency(mut self, leniency: Leniency) -> Self {
        self.leniency = leniency;
        self
    }

    /// The versions to offer. Default: all.
    pub fn versions(mut self, versions: impl Into<VersionSet>) -> Self {
        self.versions = versions.into();
        self
    }

    /// The heart-beats to offer. Default: none. Without them a broker that has vanished is noticed only when
    /// something is sent.
    pub fn heart_beat(mut self, heart_beat: HeartBeat) -> Self {
        self.heart_beat = heart_beat;
        self
    }

    /// How early the client sends heart-beats, and how late those of the broker may come.
    pub fn heart_beat_timing(mut self, timing: HeartBeatTiming) -> Self {
        self.heart_beat_timing = timing;
        self
    }

    /// The time to reach the broker, and again for its answer. Default: 10 s.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// The time for each call, such as `send`, `subscribe` or `commit`. It counts from the call, also while there
    /// is no connection. A request that still waits in the client after this time is never sent. Default: no limit.
    pub fn receipt_timeout(mut self, timeout: Duration) -> Self {
        self.receipt_timeout = Some(timeout);
        self
    }

    /// How many messages can be sent and not confirmed. Further calls wait. Default: 1,000; at least 1.
    pub fn max_pending(mut self, max: usize) -> Self {
        self.max_pending = max.max(1);
        self
    }

    /// Which messages are sent again after the connection was lost. Default: [`Resend::Never`].
    pub fn resend(mut self, resend: Resend) -> Self {
        self.resend = resend;
        self
    }

    /// Where the replies to [`Client::request`](crate::Client::request) go. No other client may read it.
    /// Default: `/temp-queue/` and a random name, which RabbitMQ, ActiveMQ and `stomp-broker` understand.
    pub fn reply_queue(mut self, destination: impl Into<String>) -> Self {
        self.reply_queue = Some(destination.into());
        self
    }

    /// How the client reconnects.
    pub fn backoff(mut self, backoff: Backoff) -> Self {
        self.backoff = backoff;
        self
    }

    /// The limits of memory. Default: [`Limits::CLIENT`].
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// The certificates to trust and to show, for `stomps://` and `wss://`. Default: those that the platform
    /// trusts, read once for the process, and none to show.
    #[cfg(feature = "tls-no-provider")]
    pub fn tls(mut self, config: Arc<tokio_rustls::rustls::ClientConfig>) -> Self {
        self.tls = Some(config);
        self
    }

    /// Opens each connection with this function in place of TCP: through a proxy, a tunnel or a Unix socket.
    /// The client puts TLS and WebSocket on top of the stream if the address asks for them.
    pub fn connector<F, R, S>(mut self, open: F) -> Self
    where
        F: Fn(Address) -> R + Send + Sync + 'static,
        R: Future<Output = io::Result<S>> + Send + 'static,
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        self.connector = Some(Arc::new(move |address| {
            let stream = open(address);
            Box::pin(async { Ok(Box::new(Box::pin(stream.await?)) as Box<dyn Socket>) })
        }));
        self
    }

    pub(crate) fn uses_receipts(&self) -> bool {
        self.receipts.unwrap_or(self.server.sends_receipts())
    }

    /// What one session with a broker needs.
    pub(crate) async fn session(&self, address: &Address) -> Result<ClientConfig, ConnectError> {
        let credentials = match &self.credentials {
            Some(source) => Some(source().await.map_err(ConnectError::Credentials)?),
            None => address.credentials.clone(),
        };
        let limits = Limits { connect_timeout: self.connect_timeout, ..self.limits.clone() };
        let fresh_headers = match &self.header_source {
            Some(source) => source().await.map_err(ConnectError::Credentials)?,
            None => Vec::new(),
        };
        let config = if self.has_host {
            ClientConfig::new(&*address.virtual_host)
        } else {
            ClientConfig::without_host()
        };
        let mut config = self
            .server
            .adapt(config, self.heart_beat_timing)
            .versions(self.versions)
            .heart_beat(self.heart_beat)
            .leniency(self.leniency)
            .limits(limits);
        if self.escapes_connect {
            config = config.escape_connect();
        }
        if let Some(Credentials { login, passcode }) = credentials {
            config = config.login(login).passcode(passcode);
        }
        for (name, value) in self.headers.iter().chain(&fresh_headers) {
            config = config.header(name, value);
        }
        Ok(config)
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.headers.iter().map(|(name, _)| name).collect();
        f.debug_struct("Config")
            .field("addresses", &self.addresses)
            .field("profile", &self.server.configured)
            .field("receipts", &self.uses_receipts())
            .field("headers", &names)
            .field("versions", &self.versions)
            .field("heart_beat", &self.heart_beat)
            .field("connect_timeout", &self.connect_timeout)
            .field("receipt_timeout", &self.receipt_timeout)
            .field("max_pending", &self.max_pending)
            .field("resend", &self.resend)
            .field("backoff", &self.backoff)
            .finish_non_exhaustive()
    }
}
