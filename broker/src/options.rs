//! The command line.

use core::num::NonZeroUsize;
use std::fs;
use std::path::PathBuf;

use clap::{Parser, ValueEnum};
use stomp_broker::backend::{Amqp, AmqpLimits, HostHeader, MemoryLimits};
use stomp_broker::{Address, Config, Protocol, Selectors, Subprotocol, Users};
use stomp_proto::destination::Scheme;
use stomp_proto::server::Dialect;
use tracing_subscriber::filter::LevelFilter;

/// A STOMP 1.0, 1.1 and 1.2 broker with its queues in memory or in a RabbitMQ.
#[derive(Parser)]
#[command(version)]
pub(crate) struct Options {
    /// Where to listen for STOMP over TCP [default without --ws: 127.0.0.1:61613]
    #[arg(long, value_name = "ADDR")]
    tcp: Option<String>,
    /// Where to listen for STOMP over WebSocket
    #[arg(long, value_name = "ADDR")]
    ws: Option<String>,
    /// The RabbitMQ that has the queues, and whom a client is that does not log in:
    /// amqp://user:password@host:port/vhost [default: queues in memory]
    #[arg(long, value_name = "URI")]
    amqp: Option<String>,
    /// A user that is let in, with queues in memory; for more of them, say it again. Other users of the
    /// machine can read the passcode in the list of processes; they cannot with --users
    /// [default without --users: everybody is let in]
    #[arg(long, value_name = "NAME:PASSCODE")]
    user: Vec<String>,
    /// A file with more such users: one NAME:PASSCODE on each line, comments begin with #
    #[arg(long, value_name = "FILE")]
    users: Option<PathBuf>,
    /// Where to tell of connections and queues, over HTTP: PORT on the loopback interface, or HOST:PORT.
    /// Nobody has to log in there
    #[arg(long, value_name = "ADDR")]
    admin: Option<String>,
    /// Sessions at a time with --amqp: each takes a thread and up to 8 MiB. One more is refused
    #[arg(long, value_name = "NUMBER", default_value = "300", requires = "amqp")]
    max_sessions: NonZeroUsize,
    /// Logins at a time with --amqp. One more waits for its turn
    #[arg(long, value_name = "NUMBER", default_value = "32", requires = "amqp")]
    max_pending_logins: NonZeroUsize,
    /// With --amqp, every client gets the virtual host of the URI, whatever its header `host` says
    #[arg(long, requires = "amqp")]
    ignore_host: bool,
    /// Connections at a time on each socket. One more is not accepted until another has ended
    #[arg(long, value_name = "NUMBER", default_value = "10000")]
    max_connections: NonZeroUsize,
    /// What clients get away with
    #[arg(long, value_enum, default_value_t)]
    dialect: DialectName,
    /// What destinations mean: as in RabbitMQ of today, or as it was first designed
    #[arg(long, value_enum, default_value_t)]
    scheme: SchemeName,
    /// Deliver everything to a SUBSCRIBE with a selector, instead of refusing it: there are none
    #[arg(long)]
    ignore_selectors: bool,
    /// Refuse a WebSocket that offers none of the subprotocols v10.stomp, v11.stomp and v12.stomp
    #[arg(long)]
    require_subprotocol: bool,
    /// What the messages of queues in memory may take up, in MiB: half of it is for whoever comes first,
    /// the other half is shared out to all queues alike
    #[arg(long, value_name = "MIB", default_value_t = 1024)]
    memory: usize,
    /// How much to log: off, error, warn, info, debug or trace
    #[arg(long, value_name = "LEVEL", default_value_t = LevelFilter::INFO)]
    log: LevelFilter,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum DialectName {
    #[default]
    Lenient,
    Spec,
    Kubemq,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum SchemeName {
    #[default]
    Current,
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

    /// The RabbitMQ; `None`: queues in memory.
    pub(crate) fn amqp(&self) -> Option<Result<Amqp, String>> {
        let limits = AmqpLimits {
            max_sessions: self.max_sessions.get(),
            max_pending_logins: self.max_pending_logins.get(),
        };
        let host_header =
            if self.ignore_host { HostHeader::Ignored } else { HostHeader::VirtualHost };
        let amqp = self.amqp.as_deref().map(Amqp::new)?;
        Some(amqp.map(|amqp| amqp.limits(limits).host_header(host_header)))
    }

    /// Who is let in to queues in memory; `None`: everybody.
    ///
    /// No error repeats what was given: a passcode may be in it.
    pub(crate) fn users(&self) -> Result<Option<Users>, String> {
        if self.user.is_empty() && self.users.is_none() {
            return Ok(None);
        }
        if self.amqp.is_some() {
            return Err("--user and --users are for queues in memory; \
                with --amqp the RabbitMQ says who may log in"
                .into());
        }
        let mut users = Users::default();
        for user in &self.user {
            users.add(user).map_err(|error| format!("--user: {error}"))?;
        }
        if let Some(path) = &self.users {
            let file = path.display();
            let text = fs::read_to_string(path)
                .map_err(|error| format!("--users: cannot read {file}: {error}"))?;
            users
                .add_lines(&text)
                .map_err(|(line, error)| format!("--users: line {line} of {file}: {error}"))?;
            if users.is_empty() {
                return Err(format!("--users: there is no user in {file}"));
            }
        }
        Ok(Some(users))
    }

    /// Bounds on the queues in memory.
    pub(crate) fn memory(&self) -> MemoryLimits {
        MemoryLimits { max_len: self.memory.saturating_mul(1 << 20), ..MemoryLimits::default() }
    }

    /// Where to tell of connections and queues: on loopback, if only a port is named.
    pub(crate) fn admin(&self) -> Option<String> {
        let address = self.admin.as_deref()?;
        let is_port = address.parse::<u16>().is_ok();
        Some(if is_port { format!("127.0.0.1:{address}") } else { address.to_owned() })
    }

    pub(crate) fn log(&self) -> LevelFilter {
        self.log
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
