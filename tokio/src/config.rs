//! The configuration of a client.

use core::fmt;
use core::future::Future;
use core::pin::Pin;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use stomp_proto::{ClientConfig, HeartBeat, Limits, VersionSet};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::address::Address;
use crate::backoff::Backoff;
use crate::client::Client;
use crate::error::ConnectError;

/// The configuration of a [`Client`]: a builder.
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
    pub(crate) credentials: Option<CredentialsSource>,
    pub(crate) connector: Option<Connector>,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) versions: VersionSet,
    pub(crate) heart_beat: HeartBeat,
    pub(crate) connect_timeout: Duration,
    pub(crate) receipt_timeout: Option<Duration>,
    pub(crate) max_pending: usize,
    pub(crate) resend: Resend,
    pub(crate) backoff: Backoff,
    pub(crate) limits: Limits,
    #[cfg(feature = "tls")]
    pub(crate) tls: Option<Arc<tokio_rustls::rustls::ClientConfig>>,
}

/// The user and the passcode of a login.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    pub(crate) login: String,
    pub(crate) passcode: String,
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
    AtLeastOnce,
}

pub(crate) type CredentialsSource = Arc<
    dyn Fn() -> Pin<Box<dyn Future<Output = Result<Credentials, String>> + Send>> + Send + Sync,
>;

type Connector = Arc<dyn Fn(Address) -> BoxFuture<io::Result<Box<dyn Socket>>> + Send + Sync>;
type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A stream of bytes to a broker.
pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

impl Config {
    /// The configuration for a broker: all versions, no heart-beats, and reconnecting for ever.
    pub fn new(address: Address) -> Self {
        Self {
            addresses: vec![address],
            credentials: None,
            connector: None,
            headers: Vec::new(),
            versions: VersionSet::ALL,
            heart_beat: HeartBeat::NONE,
            connect_timeout: Duration::from_secs(10),
            receipt_timeout: None,
            max_pending: 1000,
            resend: Resend::default(),
            backoff: Backoff::default(),
            limits: Limits::CLIENT,
            #[cfg(feature = "tls")]
            tls: None,
        }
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

    /// The time to reach the broker, and again for its answer. Default: 10 s.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// The time for each receipt. Default: no limit.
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

    /// The certificates to trust and to show, for `stomps://`. Default: those that the platform trusts, and
    /// none to show.
    #[cfg(feature = "tls")]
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

    /// Connects over any `AsyncRead + AsyncWrite`: [`Config::connector`], then [`Config::connect`].
    ///
    /// # Errors
    ///
    /// Those of [`Config::connect`].
    pub async fn connect_with<F, R, S>(self, open: F) -> Result<Client, ConnectError>
    where
        F: Fn(Address) -> R + Send + Sync + 'static,
        R: Future<Output = io::Result<S>> + Send + 'static,
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        self.connector(open).connect().await
    }

    /// Connects, and spawns the task that drives the connection.
    ///
    /// # Errors
    ///
    /// The first attempt with each address has failed. Later the client reconnects by itself.
    pub async fn connect(self) -> Result<Client, ConnectError> {
        Client::start(self).await
    }

    /// What one session with a broker needs.
    pub(crate) async fn session(&self, address: &Address) -> Result<ClientConfig, ConnectError> {
        let credentials = match &self.credentials {
            Some(source) => Some(source().await.map_err(ConnectError::Credentials)?),
            None => address.credentials.clone(),
        };
        let limits = Limits { connect_timeout: self.connect_timeout, ..self.limits.clone() };
        let mut config = ClientConfig::new(&*address.virtual_host)
            .versions(self.versions)
            .heart_beat(self.heart_beat)
            .limits(limits);
        if let Some(timeout) = self.receipt_timeout {
            config = config.receipt_timeout(timeout);
        }
        if let Some(Credentials { login, passcode }) = credentials {
            config = config.login(login).passcode(passcode);
        }
        for (name, value) in &self.headers {
            config = config.header(name, value);
        }
        Ok(config)
    }
}

impl Credentials {
    /// A user and a passcode.
    pub fn new(login: impl Into<String>, passcode: impl Into<String>) -> Self {
        Self { login: login.into(), passcode: passcode.into() }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(…)")
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.headers.iter().map(|(name, _)| name).collect();
        f.debug_struct("Config")
            .field("addresses", &self.addresses)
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
