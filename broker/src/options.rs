//! The command-line options.

use core::num::{NonZeroU32, NonZeroUsize};
use core::time::Duration;
use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::{Parser, ValueEnum};
use stomp_broker::backend::MemoryLimits;
use stomp_broker::{Address, Config, Origin, Protocol, Selectors, Subprotocol, Users};
use stomp_proto::destination::Scheme;
use stomp_proto::server::Dialect;
use tracing_subscriber::filter::LevelFilter;

/// A STOMP 1.0, 1.1 and 1.2 broker with its queues in memory or in RabbitMQ.
///
/// On SIGINT or SIGTERM each client gets its queued output and an ERROR. The log goes to standard
/// error.
#[derive(Parser)]
#[command(version)]
pub(crate) struct Options {
    /// Address for STOMP over TCP, as HOST:PORT [default without --ws: 127.0.0.1:61613]
    #[arg(long, value_name = "ADDR")]
    tcp: Option<String>,
    /// Address for STOMP over WebSocket, as HOST:PORT
    #[arg(long, value_name = "ADDR")]
    ws: Option<String>,
    /// Serve connections and queues as JSON over HTTP, without login: PORT (on loopback) or HOST:PORT
    #[arg(long, value_name = "ADDR")]
    admin: Option<String>,
    /// Maximum number of connections for each address. Further connections wait
    #[arg(long, value_name = "NUMBER", default_value = "10000")]
    max_connections: NonZeroUsize,
    /// End a session whose request waits this long for a full queue or for RabbitMQ
    #[arg(long, value_name = "SECONDS", default_value = "30")]
    request_timeout: NonZeroU32,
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
    /// Let this user log in. Can be repeated. The process list shows the passcode, so prefer
    /// --users [default without --users: any login is accepted]
    #[arg(long, value_name = "NAME:PASSCODE", help_heading = "Queues in memory")]
    user: Vec<String>,
    /// Read users from a file: one NAME:PASSCODE on each line. Comment lines begin with #
    ///
    /// The file is UTF-8, or UTF-16 with a byte order mark. Blank lines are skipped.
    ///
    /// Names and passcodes are neither trimmed nor normalized. The log warns of surrounding
    /// whitespace and combining accents, with the line number.
    ///
    /// A wrong name and a wrong passcode get the same ERROR in the same time: Bad CONNECT, access
    /// refused.
    #[arg(long, value_name = "FILE", help_heading = "Queues in memory")]
    users: Option<PathBuf>,
    /// Memory for all messages, in MiB. Backlogs can fill half of it; the rest is reserved for
    /// active consumers and short queues
    #[arg(long, value_name = "MIB", default_value_t = 1024, help_heading = "Queues in memory")]
    memory: usize,
    /// Maximum size of one queue, in MiB. Senders wait for a full queue; a slow topic subscriber loses
    /// its oldest messages instead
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
    /// As in the STOMP plugin of RabbitMQ 4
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

    /// Returns the users of the in-memory backend, or `None` to accept any login.
    ///
    /// Errors never quote the input, because it may contain a passcode.
    pub(crate) fn users(&self) -> Result<Option<Users>, String> {
        if self.user.is_empty() && self.users.is_none() {
            return Ok(None);
        }
        #[cfg(feature = "amqp")]
        if self.rabbitmq.amqp.is_some() {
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
            let text =
                read_text(path).map_err(|error| format!("--users: cannot read {file}: {error}"))?;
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
            max_len: self.memory.saturating_mul(1 << 20),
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

    /// Returns the address of the admin API. A bare port means loopback.
    pub(crate) fn admin(&self) -> Option<String> {
        let address = self.admin.as_deref()?;
        let is_port = address.parse::<u16>().is_ok();
        Some(if is_port { format!("127.0.0.1:{address}") } else { address.to_owned() })
    }

    pub(crate) fn addresses(&self) -> Vec<Address> {
        let default = "127.0.0.1:61613".to_owned();
        let tcp = self.tcp.clone().or_else(|| self.ws.is_none().then_some(default));
        let address = |protocol, address| Address { protocol, address };
        let tcp = tcp.map(|it| address(Protocol::Tcp, it));
        let ws = self.ws.clone().map(|it| address(Protocol::WebSocket, it));
        tcp.into_iter().chain(ws).collect()
    }
}

/// Reads a file in UTF-8, or in UTF-16 with a byte order mark, as PowerShell writes it.
fn read_text(path: &Path) -> io::Result<String> {
    let bytes = fs::read(path)?;
    let unit = match bytes.first_chunk() {
        Some([0xff, 0xfe]) => u16::from_le_bytes,
        Some([0xfe, 0xff]) => u16::from_be_bytes,
        _ => {
            // UTF-16 without the mark has NULs, and no CONNECT can carry one.
            let is_text = |line: &[u8]| core::str::from_utf8(line).is_ok() && !line.contains(&0);
            return match (1..)
                .zip(bytes.split(|byte| *byte == b'\n'))
                .find(|(_, line)| !is_text(line))
            {
                Some((number, _)) => Err(io::Error::other(format!(
                    "line {number} is not UTF-8 text; save the file as UTF-8"
                ))),
                None => String::from_utf8(bytes).map_err(io::Error::other),
            };
        }
    };
    let units: Option<Vec<_>> =
        bytes.chunks(2).map(|pair| pair.try_into().ok().map(unit)).collect();
    let text = units.and_then(|units| String::from_utf16(&units).ok());
    text.ok_or_else(|| io::Error::other("the file is not valid UTF-16; save the file as UTF-8"))
}
