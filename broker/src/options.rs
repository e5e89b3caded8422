//! The command-line options.

use core::num::{NonZeroU32, NonZeroUsize};
use core::time::Duration;
use std::path::PathBuf;

use clap::{ArgGroup, Parser, ValueEnum};
use stomp_broker::backend::MemoryLimits;
use stomp_broker::{Address, Config, Origin, Protocol, Selectors, Subprotocol, Tls, Users};
use stomp_proto::destination::Scheme;
use stomp_proto::server::Dialect;
use tracing::warn;
use tracing_subscriber::filter::LevelFilter;

use crate::files;

/// A STOMP 1.0, 1.1 and 1.2 broker with its queues in memory or in RabbitMQ.
///
/// On SIGINT, SIGTERM or SIGHUP it sends each client its queued output and an ERROR, and waits at most
/// 10 s. A lagging reader can miss some of that output. The log goes to standard error.
#[derive(Parser)]
#[command(version, group(ArgGroup::new("encrypted").multiple(true).requires("tls_cert")))]
pub(crate) struct Options {
    /// Address for STOMP over TCP: PORT (on loopback) or HOST:PORT [default without another listener:
    /// 127.0.0.1:61613]
    #[arg(long, value_name = "ADDR")]
    tcp: Option<String>,
    /// Address for STOMP over WebSocket: PORT or HOST:PORT
    #[arg(long, value_name = "ADDR")]
    ws: Option<String>,
    /// Address for STOMP over TLS: PORT or HOST:PORT
    #[arg(long, value_name = "ADDR", group = "encrypted", help_heading = "TLS")]
    tls: Option<String>,
    /// Address for STOMP over WebSocket over TLS: PORT or HOST:PORT
    #[arg(long, value_name = "ADDR", group = "encrypted", help_heading = "TLS")]
    wss: Option<String>,
    /// PEM file with the certificate of the TLS listeners, and its intermediate certificates
    #[arg(long, value_name = "FILE", requires = "encrypted", help_heading = "TLS")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the certificate's private key, not encrypted [default: the file of --tls-cert]
    #[arg(long, value_name = "FILE", requires = "encrypted", help_heading = "TLS")]
    tls_key: Option<PathBuf>,
    /// Serve health, connections and queues as JSON over HTTP, without login: PORT or HOST:PORT
    #[arg(long, value_name = "ADDR")]
    admin: Option<String>,
    /// Maximum number of connections for each address. Further connections wait
    #[arg(long, value_name = "NUMBER", default_value = "10000")]
    max_connections: NonZeroUsize,
    /// Maximum size of a message's body. Each connection can hold one message beyond --memory
    #[arg(long, value_name = "BYTES", default_value = "16777216")]
    pub(crate) max_message_size: NonZeroUsize,
    /// Number of /queue names that one session remembers having declared. It declares an older one
    /// again at its next use
    #[arg(long, value_name = "NUMBER", default_value = "1024")]
    pub(crate) max_session_queues: NonZeroUsize,
    /// Maximum number of SEND, ACK and NACK frames in one transaction, at least 1024
    ///
    /// The open transactions of a session are also limited to 16 MiB together. A higher number lets
    /// each connection hold more memory. With --amqp, a whole COMMIT must finish within
    /// --request-timeout.
    #[arg(long, value_name = "NUMBER", default_value = "1024")]
    pub(crate) max_transaction_frames: usize,
    /// End a session whose request waits this long for a full queue or for RabbitMQ
    #[arg(long, value_name = "SECONDS", default_value = "30")]
    request_timeout: NonZeroU32,
    /// Send TCP keepalive probes after this idle time, to detect a vanished client that has no
    /// heart-beats. 0 sends none
    ///
    /// With Linux's defaults, detection takes 90 s more, or about 16 minutes if the broker writes to
    /// the client meanwhile. A device that sleeps through the probes loses its session.
    #[arg(long, value_name = "SECONDS", default_value = "60")]
    tcp_keepalive: u32,
    /// Which deviations from STOMP are accepted
    #[arg(long, value_enum, default_value_t)]
    dialect: DialectName,
    /// How destinations are mapped to queues and exchanges
    #[arg(long, value_enum, default_value_t)]
    scheme: SchemeName,
    /// Accept a SUBSCRIBE with a selector, and deliver all messages to it [default: refuse it]
    #[arg(long)]
    ignore_selectors: bool,
    /// How much to log: off, error, warn, info, debug or trace
    #[arg(long, value_name = "LEVEL", default_value_t = LevelFilter::INFO)]
    pub(crate) log: LevelFilter,
    /// Let web pages of this origin connect: SCHEME://HOST:PORT, or * for all pages. Can be repeated
    /// [default: only pages with the host and port of the broker]
    #[arg(long, value_name = "ORIGIN", value_delimiter = ',', help_heading = "WebSocket")]
    pub(crate) allow_origin: Vec<Origin>,
    /// Refuse a WebSocket that offers none of the subprotocols v10.stomp, v11.stomp and v12.stomp
    #[arg(long, help_heading = "WebSocket")]
    require_subprotocol: bool,
    /// In memory: accept any login from other machines too. With --amqp: accept a client without a
    /// login, as the user of the URI; if that is guest, --allow-remote-guest applies too
    #[arg(long, conflicts_with_all = ["user", "users"])]
    pub(crate) allow_anonymous: bool,
    /// Let this user log in. Can be repeated. The process list shows the passcode, so prefer
    /// --users [default without --users: any login is accepted, from loopback only]
    #[arg(long, value_name = "NAME:PASSCODE", help_heading = "Queues in memory")]
    user: Vec<String>,
    /// Read users from a file: one NAME:PASSCODE on each line. Comment lines begin with #
    ///
    /// The file is UTF-8, or UTF-16 with a byte order mark. Blank lines are skipped.
    ///
    /// Whitespace around a name or passcode is ignored. Passcodes are plain text: a hash, as from
    /// htpasswd, is refused.
    ///
    /// A wrong name and a wrong passcode get the same ERROR in the same time: Bad CONNECT, access
    /// refused.
    #[arg(long, value_name = "FILE", help_heading = "Queues in memory")]
    users: Option<PathBuf>,
    /// Memory for all messages, in MiB. Backlogs can fill half of it; the rest is reserved for
    /// active consumers and short queues [default: 1024]
    #[arg(long, value_name = "MIB", help_heading = "Queues in memory")]
    memory: Option<usize>,
    /// Maximum size of one queue, in MiB. Senders wait for a full queue; a slow topic subscriber gets
    /// an ERROR instead
    #[arg(long, value_name = "MIB", default_value = "64", help_heading = "Queues in memory")]
    max_queue_size: NonZeroUsize,
    /// Maximum number of shared queues, and separately of topic subscriptions and reply queues
    #[arg(long, value_name = "NUMBER", default_value = "16384", help_heading = "Queues in memory")]
    max_queues: NonZeroUsize,
    #[cfg(feature = "amqp")]
    #[command(flatten, next_help_heading = "Queues in RabbitMQ")]
    pub(crate) rabbitmq: crate::rabbitmq::RabbitMq,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum DialectName {
    /// Accept what common clients send
    #[default]
    Lenient,
    /// Accept only what the STOMP specification allows
    Spec,
    /// Follow the documentation of KubeMQ. The ack of 1.2 is a UUID. SUBSCRIBE without an id on 1.1 and 1.2 gets
    /// "invalid subscription" with the body "id header required". /topic-store/ and /query/ are unknown
    Kubemq,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum SchemeName {
    /// As in the STOMP plugin of RabbitMQ 4.3
    #[default]
    Current,
    /// As in RabbitMQ's design of 2010: /queue, /topic and /exchange, and headers have no effect. Queues of
    /// /topic and /exchange are exclusive, because RabbitMQ 4.3 refuses one that is neither durable nor exclusive
    Original,
}

impl Options {
    pub(crate) fn config(&self) -> Config {
        let dialect = match self.dialect {
            DialectName::Lenient => Dialect::LENIENT,
            DialectName::Spec => Dialect::SPEC,
            DialectName::Kubemq => Dialect::KUBEMQ,
        };
        let scheme = match self.scheme {
            SchemeName::Current => Scheme::Current,
            SchemeName::Original => Scheme::Original,
        };
        let selectors = if self.ignore_selectors { Selectors::Ignored } else { Selectors::Refused };
        let subprotocol =
            if self.require_subprotocol { Subprotocol::Required } else { Subprotocol::Optional };
        let max_connections = self.max_connections.get();
        Config { dialect, scheme, selectors, subprotocol, max_connections, ..Config::default() }
    }

    pub(crate) fn tcp_keepalive(&self) -> Duration {
        Duration::from_secs(self.tcp_keepalive.into())
    }

    /// Returns the users of the in-memory backend, or `None` if no option names any.
    ///
    /// Errors never quote the input, because it may contain a passcode.
    pub(crate) fn users(&self) -> Result<Option<Users>, String> {
        if self.user.is_empty() && self.users.is_none() {
            return Ok(None);
        }
        #[cfg(feature = "amqp")]
        if self.rabbitmq.is_selected() {
            return Err("--user and --users are for queues in memory; \
                with --amqp, RabbitMQ decides who may log in"
                .into());
        }
        let mut users = Users::default();
        for user in &self.user {
            users.add(user).map_err(|error| format!("--user: {error}"))?;
        }
        if let Some(path) = &self.users {
            let file = path.display();
            let text = files::read_text("--users", path)?;
            users
                .add_lines(&text)
                .map_err(|(line, error)| format!("--users: line {line} of {file}: {error}"))?;
            if users.is_empty() {
                return Err(format!("--users: there is no user in {file}"));
            }
        }
        Ok(Some(users))
    }

    /// Returns the limits of the in-memory backend.
    pub(crate) fn memory(&self) -> MemoryLimits {
        MemoryLimits {
            max_len: self.memory.unwrap_or(1024).saturating_mul(1 << 20),
            max_queue_len: self.max_queue_size.get().saturating_mul(1 << 20),
            max_queues: self.max_queues.get(),
            max_bindings: self.max_queues.get().saturating_mul(4),
            max_wait: self.request_timeout(),
            ..MemoryLimits::default()
        }
    }

    pub(crate) fn request_timeout(&self) -> Duration {
        Duration::from_secs(self.request_timeout.get().into())
    }

    /// Returns the address of the admin API.
    pub(crate) fn admin(&self) -> Option<String> {
        self.admin.as_deref().map(with_host)
    }

    /// Returns the listeners without TLS.
    pub(crate) fn addresses(&self) -> Vec<Address> {
        if [&self.tcp, &self.ws, &self.tls, &self.wss].iter().all(|option| option.is_none()) {
            return addresses(Some("61613"), None);
        }
        addresses(self.tcp.as_deref(), self.ws.as_deref())
    }

    pub(crate) fn tls_addresses(&self) -> Vec<Address> {
        addresses(self.tls.as_deref(), self.wss.as_deref())
    }

    pub(crate) fn has_websocket(&self) -> bool {
        self.ws.is_some() || self.wss.is_some()
    }

    /// Reads the certificate and key of the TLS listeners, if there are any.
    pub(crate) fn tls(&self) -> Result<Option<Tls>, String> {
        let Some(path) = &self.tls_cert else { return Ok(None) };
        let certificates = files::read("--tls-cert", path)?;
        let path = path.display();
        let tls = match &self.tls_key {
            Some(key) => {
                Tls::from_pem(&certificates, &files::read("--tls-key", key)?).map_err(|error| {
                    format!("--tls-cert {path}, --tls-key {}: {error}", key.display())
                })
            }
            None => Tls::from_pem(&certificates, &certificates)
                .map_err(|error| format!("--tls-cert {path}, without --tls-key: {error}")),
        };
        tls.map(Some)
    }

    /// Returns how many files the broker can hold open at its limits.
    #[cfg(unix)]
    pub(crate) fn open_files(&self) -> usize {
        /// For the listeners, the admin API and the runtime.
        const RESERVE: usize = 64;

        let listeners = self.addresses().len() + self.tls_addresses().len();
        let files = self.max_connections.get().saturating_mul(listeners);
        #[cfg(feature = "amqp")]
        let files = files.saturating_add(self.rabbitmq.open_files());
        files.saturating_add(RESERVE)
    }

    /// Warns about options that have no effect with the chosen backend and listeners.
    pub(crate) fn warn_about_ignored(&self) {
        #[cfg(feature = "amqp")]
        if self.rabbitmq.is_selected() && self.memory.is_some() {
            warn!("--memory is ignored: it limits queues in memory, and these are in RabbitMQ");
        }
        if !self.has_websocket() && !self.allow_origin.is_empty() {
            warn!("--allow-origin is ignored without --ws or --wss");
        }
        if !self.has_websocket() && self.require_subprotocol {
            warn!("--require-subprotocol is ignored without --ws or --wss");
        }
    }
}

fn addresses(tcp: Option<&str>, websocket: Option<&str>) -> Vec<Address> {
    let given = [(Protocol::Tcp, tcp), (Protocol::WebSocket, websocket)].into_iter();
    given
        .filter_map(|(protocol, address)| Some(Address { protocol, address: with_host(address?) }))
        .collect()
}

/// Completes a bare port with the loopback address.
fn with_host(address: &str) -> String {
    match address.parse::<u16>() {
        Ok(port) => format!("127.0.0.1:{port}"),
        Err(_) => address.to_owned(),
    }
}
