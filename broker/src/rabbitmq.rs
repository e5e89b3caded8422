//! The command-line options of the RabbitMQ backend.

use core::num::{NonZeroU32, NonZeroUsize};
use core::time::Duration;

use clap::Args;
use stomp_broker::backend::{Amqp, AmqpLimits, HostHeader};
use tracing::{info, warn};

#[derive(Args)]
pub(crate) struct RabbitMq {
    /// Keep the queues in RabbitMQ: amqp://user:password@host:port/vhost. Clients log in as its
    /// users. It must be reachable at startup
    #[arg(long, value_name = "URI", conflicts_with_all = ["max_queues", "max_queue_size"])]
    pub(crate) amqp: Option<String>,
    /// Accept a client without a login, as the user of the URI. If that is guest,
    /// --allow-remote-guest applies too
    #[arg(long, requires = "amqp")]
    allow_anonymous: bool,
    /// Let the user guest log in from other machines [default: from loopback only]
    #[arg(long, requires = "amqp")]
    allow_remote_guest: bool,
    /// Give every client the virtual host of the URI, regardless of its `host` header
    #[arg(long, requires = "amqp")]
    ignore_host: bool,
    /// Maximum number of sessions. Each takes a thread and up to 8 MiB. Further clients are refused
    #[arg(long, value_name = "NUMBER", default_value = "300", requires = "amqp")]
    max_sessions: NonZeroUsize,
    /// Maximum number of logins that RabbitMQ checks at a time. Further logins wait
    #[arg(long, value_name = "NUMBER", default_value = "32", requires = "amqp")]
    max_pending_logins: NonZeroUsize,
    /// The consumer timeout configured in RabbitMQ. Messages that wait for a paused subscriber with
    /// ack:auto are acknowledged before it expires
    #[arg(long, value_name = "SECONDS", default_value = "1800", requires = "amqp")]
    consumer_timeout: NonZeroU32,
}

impl RabbitMq {
    /// Creates the backend if `--amqp` is given, and logs who may log in.
    pub(crate) fn backend(&self) -> Result<Option<Amqp>, String> {
        let Some(uri) = &self.amqp else { return Ok(None) };
        let amqp = Amqp::new(uri)?
            .limits(AmqpLimits {
                max_sessions: self.max_sessions.get(),
                max_pending_logins: self.max_pending_logins.get(),
            })
            .host_header(if self.ignore_host {
                HostHeader::Ignored
            } else {
                HostHeader::VirtualHost
            })
            .allow_anonymous(self.allow_anonymous)
            .allow_remote_guest(self.allow_remote_guest)
            .consumer_timeout(Duration::from_secs(self.consumer_timeout.get().into()));
        info!("logins are checked by RabbitMQ");
        if self.allow_anonymous {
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
