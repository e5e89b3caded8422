//! The part of the command line that puts the queues into a RabbitMQ.

use core::num::{NonZeroU32, NonZeroUsize};
use core::time::Duration;

use clap::Args;
use stomp_broker::backend::{Amqp, AmqpLimits, HostHeader};
use tracing::{info, warn};

#[derive(Args)]
pub(crate) struct RabbitMq {
    /// Keep the queues in this RabbitMQ: amqp://user:password@host:port/vhost. Clients log in as its users.
    /// It must answer at the start
    #[arg(long, value_name = "URI", conflicts_with_all = ["max_queues", "max_queue_size"])]
    pub(crate) amqp: Option<String>,
    /// Let a client without login in, as the user of the URI. If that is guest, the next option applies too
    #[arg(long, requires = "amqp")]
    allow_anonymous: bool,
    /// Let the user guest log in from other machines [default: from loopback only]
    #[arg(long, requires = "amqp")]
    allow_remote_guest: bool,
    /// Give every client the virtual host of the URI, whatever its header `host` says
    #[arg(long, requires = "amqp")]
    ignore_host: bool,
    /// Maximum number of sessions. Each takes a thread and up to 8 MiB. Further clients are refused
    #[arg(long, value_name = "NUMBER", default_value = "300", requires = "amqp")]
    max_sessions: NonZeroUsize,
    /// Maximum number of logins that RabbitMQ checks at a time. Further logins wait
    #[arg(long, value_name = "NUMBER", default_value = "32", requires = "amqp")]
    max_pending_logins: NonZeroUsize,
    /// The consumer timeout that is set in RabbitMQ. Messages that wait for a paused subscriber with
    /// ack:auto are acknowledged before it is over
    #[arg(long, value_name = "SECONDS", default_value = "1800", requires = "amqp")]
    consumer_timeout: NonZeroU32,
}

impl RabbitMq {
    /// The backend, if the queues are in a RabbitMQ. Logs who gets in.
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
        info!("the users of the RabbitMQ are let in");
        if self.allow_anonymous {
            warn!("a client without login is let in, as the user of the URI");
        } else {
            info!("a client without login is refused; --allow-anonymous lets it in");
        }
        if self.allow_remote_guest {
            warn!("guest is let in from every address");
        } else {
            info!("guest is refused except from loopback; --allow-remote-guest lets it in");
        }
        Ok(Some(amqp))
    }
}
