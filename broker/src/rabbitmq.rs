//! The command-line options of the RabbitMQ backend.

use core::num::{NonZeroU32, NonZeroUsize};
use core::time::Duration;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use stomp_broker::backend::{Amqp, AmqpLimits, HostHeader};
use tracing::{info, warn};

use crate::files;

#[derive(Args)]
#[command(group(
    ArgGroup::new("uri").multiple(true).conflicts_with_all(["max_queues", "max_queue_size"])
))]
pub(crate) struct RabbitMq {
    /// Keep the queues in RabbitMQ: amqp://user:password@host:port/vhost, or amqps:// for TLS.
    /// Clients log in as its users. It must be reachable at startup. The process list shows the
    /// password, so prefer the variable or --amqp-file
    #[arg(long, value_name = "URI", group = "uri")]
    #[arg(env = "STOMP_BROKER_AMQP_URI", hide_env_values = true)]
    amqp: Option<String>,
    /// Read the URI from a file. Takes precedence over --amqp
    #[arg(long, value_name = "FILE", group = "uri")]
    amqp_file: Option<PathBuf>,
    /// Verify RabbitMQ's certificate with the CAs in this PEM file [default: the system's roots]
    #[arg(long, value_name = "FILE", requires = "uri")]
    amqp_ca: Option<PathBuf>,
    /// Let the user guest log in from other machines [default: from loopback only]
    #[arg(long, requires = "uri")]
    allow_remote_guest: bool,
    /// Give every client the virtual host of the URI, regardless of its `host` header
    #[arg(long, requires = "uri")]
    ignore_host: bool,
    /// Maximum number of sessions. Each takes a thread and an AMQP connection. Further clients are refused
    #[arg(long, value_name = "NUMBER", default_value = "300", requires = "uri")]
    max_sessions: NonZeroUsize,
    /// Maximum number of logins that RabbitMQ checks at a time. Further logins wait
    #[arg(long, value_name = "NUMBER", default_value = "32", requires = "uri")]
    max_pending_logins: NonZeroUsize,
    /// The consumer timeout configured in RabbitMQ. Messages that wait for a paused subscriber with
    /// ack:auto are acknowledged before it expires
    #[arg(long, value_name = "SECONDS", default_value = "1800", requires = "uri")]
    consumer_timeout: NonZeroU32,
}

impl RabbitMq {
    /// Returns whether the queues are in RabbitMQ.
    pub(crate) fn is_selected(&self) -> bool {
        self.amqp.is_some() || self.amqp_file.is_some()
    }

    /// Returns how many files the connections to RabbitMQ can hold open.
    #[cfg(unix)]
    pub(crate) fn open_files(&self) -> usize {
        // The socket, the handle that shuts it down, and one that the AMQP library opens.
        if self.is_selected() { self.max_sessions.get().saturating_mul(3) } else { 0 }
    }

    /// Creates the backend if a URI is given, and logs who may log in.
    pub(crate) fn backend(&self, allow_anonymous: bool) -> Result<Option<Amqp>, String> {
        let mut amqp = match (&self.amqp_file, &self.amqp) {
            (Some(path), _) => from_file(path)?,
            (None, Some(uri)) => Amqp::new(uri)?,
            (None, None) => return Ok(None),
        };
        if let Some(path) = &self.amqp_ca {
            amqp = amqp
                .root_certificates(&files::read("--amqp-ca", path)?)
                .map_err(|error| format!("--amqp-ca {}: {error}", path.display()))?;
        }
        let amqp = amqp
            .limits(AmqpLimits {
                max_sessions: self.max_sessions.get(),
                max_pending_logins: self.max_pending_logins.get(),
            })
            .host_header(if self.ignore_host {
                HostHeader::Ignored
            } else {
                HostHeader::VirtualHost
            })
            .allow_anonymous(allow_anonymous)
            .allow_remote_guest(self.allow_remote_guest)
            .consumer_timeout(Duration::from_secs(self.consumer_timeout.get().into()));
        info!("logins are checked by RabbitMQ");
        if allow_anonymous {
            warn!("a client without login is accepted, as the user of the URI");
        } else {
            info!("a client without login is refused; --allow-anonymous allows it");
        }
        if self.allow_remote_guest {
            warn!("guest may log in from any address");
        } else {
            info!("guest is refused except from loopback; --allow-remote-guest allows it");
        }
        Ok(Some(amqp))
    }
}

/// Creates the backend from a file with one URI, and possibly blank lines and `#` comments.
fn from_file(path: &Path) -> Result<Amqp, String> {
    let text = files::read_text("--amqp-file", path)?;
    let amqp = only_line(&text).and_then(Amqp::new);
    amqp.map_err(|error| format!("--amqp-file {}: {error}", path.display()))
}

fn only_line(text: &str) -> Result<&str, String> {
    let mut found = None;
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        // These come from another encoding, from joined files, or from CR as the line ending.
        if line.contains(['\u{fffd}', '\0', '\u{feff}', '\r']) {
            return Err(format!(
                "line {number} is not plain text; save the file as UTF-8 with LF or CRLF"
            ));
        }
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if found.is_some() {
            return Err("the file has several lines; expected one URI".into());
        }
        found = Some(line);
    }
    found.ok_or_else(|| "the file has no URI".into())
}
