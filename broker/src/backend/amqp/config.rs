//! Which RabbitMQ has the queues, and who gets in to which of its virtual hosts.

use alloc::sync::Arc;
use core::fmt;
use core::time::Duration;
use std::io;

use lapin::uri::{AMQPScheme, AMQPUri};
use stomp_proto::server::ErrorResponse;
use tokio::time::timeout;

use super::admission::{Admission, AmqpLimits};
use super::login::connect;

/// Bytes in the name of a virtual host: AMQP writes its length in one byte.
const MAX_VIRTUAL_HOST: usize = 255;
/// How long what is under way may take when the session has ended.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The queues of a RabbitMQ.
#[derive(Clone)]
pub struct Amqp {
    pub(super) uri: AMQPUri,
    host_header: HostHeader,
    pub(super) admission: Arc<Admission>,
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
    /// is whom a client is taken for that does not log in.
    ///
    /// # Errors
    ///
    /// It is no such URI.
    pub fn new(uri: &str) -> Result<Self, String> {
        // What the parser says may quote the password.
        let uri: AMQPUri = uri.parse().map_err(|_| "not an AMQP URI".to_owned())?;
        if uri.vhost.len() > MAX_VIRTUAL_HOST {
            return Err("the name of the virtual host exceeds 255 bytes".into());
        }
        match uri.scheme {
            AMQPScheme::AMQP => {
                let admission = Arc::new(Admission::new(AmqpLimits::default()));
                Ok(Self { uri, host_header: HostHeader::default(), admission })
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

    /// Whether the broker can be had: connects to it and leaves again.
    ///
    /// # Errors
    ///
    /// It cannot.
    pub async fn check(&self) -> io::Result<()> {
        let connection = connect(&self.uri, &self.uri.vhost, None)
            .await
            .map_err(|error| self.unavailable(error))?;
        let closed = timeout(CLOSE_TIMEOUT, connection.close(200, "checked".into())).await;
        closed.map_err(|_| self.unavailable("it does not answer"))?.map_err(io::Error::other)
    }

    /// The virtual host of a client that sends this `host`.
    pub(super) fn virtual_host<'a>(
        &'a self,
        host: Option<&'a str>,
    ) -> Result<&'a str, ErrorResponse> {
        match (self.host_header, host) {
            (HostHeader::Ignored, _) | (HostHeader::VirtualHost, None | Some("/")) => {
                Ok(&self.uri.vhost)
            }
            (HostHeader::VirtualHost, Some(host)) if host.len() <= MAX_VIRTUAL_HOST => Ok(host),
            (HostHeader::VirtualHost, Some(_)) => {
                let explanation = "name of a virtual host exceeds 255 bytes\n";
                Err(ErrorResponse::new("Bad CONNECT").explanation(explanation))
            }
        }
    }

    fn unavailable(&self, why: impl fmt::Display) -> io::Error {
        let authority = &self.uri.authority;
        io::Error::other(format!("no AMQP on {}:{}: {why}", authority.host, authority.port))
    }
}

impl fmt::Debug for Amqp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Not the password.
        f.debug_struct("Amqp").field("host", &self.uri.authority.host).finish_non_exhaustive()
    }
}
