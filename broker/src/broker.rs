//! The sockets: they are bound, connections come, and in the end all of them are told.

use alloc::sync::Arc;
use core::error::Error;
use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;
use std::io::{self, ErrorKind};

use stomp_proto::codec::Limits;
use stomp_proto::server::{FrameEnd, ServerConfig};
use tokio::net::{TcpListener, TcpStream};
use tokio::select;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use crate::admin::Admin;
use crate::backend::Backend;
use crate::config::{Address, Config, Protocol};
use crate::connection::serve;
use crate::gateway::Gateway;
use crate::names;
use crate::origins::Origin;
use crate::records::{Entry, Records};
use crate::transport::{Tcp, WebSocket, accept, configure};

/// How long a WebSocket handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long connections get to hear that the broker ends.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait when the system is out of sockets, say.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A broker with its sockets open.
#[derive(Debug)]
pub struct Broker<B> {
    config: Config,
    backend: B,
    listeners: Vec<Listener>,
    admin: Option<Admin>,
    origins: Arc<[Origin]>,
}

#[derive(Debug)]
struct Listener {
    protocol: Protocol,
    socket: TcpListener,
    address: SocketAddr,
}

impl<B: Backend> Broker<B> {
    /// Opens the sockets.
    ///
    /// # Errors
    ///
    /// One of them cannot be opened.
    pub async fn bind(
        config: Config,
        backend: B,
        addresses: &[Address],
    ) -> Result<Self, BindError> {
        let mut listeners = Vec::new();
        for Address { protocol, address } in addresses {
            let (socket, address) = listen(address).await?;
            listeners.push(Listener { protocol: *protocol, socket, address });
        }
        Ok(Self { config, backend, listeners, admin: None, origins: Arc::default() })
    }

    /// Opens one more socket, where connections and queues are told over HTTP, in JSON. Nobody has to log
    /// in there; `host:port` had better be on loopback.
    ///
    /// # Errors
    ///
    /// It cannot be opened.
    pub async fn admin(mut self, address: &str) -> Result<Self, BindError> {
        let (socket, address) = listen(address).await?;
        self.admin = Some(Admin { socket, address });
        Ok(self)
    }

    /// Lets web pages of these origins open a WebSocket. Pages whose origin is the `Host` of the request,
    /// and clients that send no `Origin`, get in without that. All others are refused with 403.
    #[must_use]
    pub fn allow_origins(mut self, origins: impl IntoIterator<Item = Origin>) -> Self {
        self.origins = origins.into_iter().collect();
        self
    }

    /// The socket for HTTP, if it is open.
    #[must_use]
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.admin.as_ref().map(|admin| admin.address)
    }

    /// The sockets that are open.
    pub fn addresses(&self) -> impl Iterator<Item = (Protocol, SocketAddr)> {
        self.listeners.iter().map(|listener| (listener.protocol, listener.address))
    }

    /// Serves connections until `shutdown`, and then until all of them have ended.
    pub async fn run(self, shutdown: impl Future<Output = ()>) {
        let Self { config, backend, listeners, admin, origins } = self;
        let (end, down) = watch::channel(false);
        let service = Service { config, backend, origins, down, records: Records::default() };
        let mut listening = JoinSet::new();
        if let Some(admin) = admin {
            let (records, backend) = (service.records.clone(), service.backend.clone());
            listening.spawn(admin.serve(records, backend, service.shutdown()));
        }
        for listener in listeners {
            listening.spawn(listener.serve(service.clone()));
        }
        shutdown.await;
        info!("shutting down");
        end.send_replace(true);
        let drained =
            timeout(DRAIN_TIMEOUT, async { while listening.join_next().await.is_some() {} });
        if drained.await.is_err() {
            warn!("connections did not end in time");
        }
    }
}

impl Listener {
    async fn serve<B: Backend>(self, service: Service<B>) {
        let mut connections = JoinSet::new();
        let max_connections = service.config.max_connections;
        let shutdown = service.shutdown();
        tokio::pin!(shutdown);
        loop {
            select! {
                () = &mut shutdown => break,
                _ = connections.join_next(), if !connections.is_empty() => {}
                accepted = self.socket.accept(), if connections.len() < max_connections => {
                    match accepted {
                        Ok((stream, peer)) => {
                            let service = service.clone();
                            connections.spawn(service.handle(self.protocol, stream, peer));
                        }
                        Err(error) => {
                            warn!(%error, "cannot accept");
                            sleep(ACCEPT_PAUSE).await;
                        }
                    }
                }
            }
        }
        drop(self.socket);
        while connections.join_next().await.is_some() {}
    }
}

/// What connections are served with.
#[derive(Clone)]
struct Service<B> {
    config: Config,
    backend: B,
    origins: Arc<[Origin]>,
    down: watch::Receiver<bool>,
    records: Records,
}

impl<B: Backend> Service<B> {
    /// A connection, from its start to its end.
    async fn handle(self, protocol: Protocol, stream: TcpStream, peer: SocketAddr) {
        debug!(%peer, "accepted");
        if let Err(error) = self.connect(protocol, stream, peer).await {
            info!(%peer, %error, "no session");
        }
    }

    /// Sets up the session of a connection, and serves it.
    async fn connect(
        &self,
        protocol: Protocol,
        mut stream: TcpStream,
        peer: SocketAddr,
    ) -> io::Result<()> {
        configure(&stream)?;
        let limits = Limits::SERVER;
        let server = ServerConfig::new()
            .dialect(self.config.dialect)
            .limits(limits.clone())
            .message_id_prefix(names::message_id_prefix());
        match protocol {
            Protocol::Tcp => {
                let server = server.frame_end(FrameEnd::NulAndEol);
                let entry = self.records.register(peer, protocol);
                let gateway = self.gateway(&limits, &entry).await?;
                let transport = Tcp::new(stream, entry.record().clone());
                serve(transport, server, gateway, self.shutdown()).await;
            }
            Protocol::WebSocket => {
                let subprotocol = select! {
                    accepted = accept(&mut stream, self.config.subprotocol, &self.origins) => accepted?,
                    () = sleep(HANDSHAKE_TIMEOUT) => return Err(ErrorKind::TimedOut.into()),
                    () = self.shutdown() => return Ok(()),
                };
                let server = server.subprotocol(subprotocol);
                let entry = self.records.register(peer, protocol);
                let gateway = self.gateway(&limits, &entry).await?;
                let transport = WebSocket::new(stream, &limits, entry.record().clone()).await;
                serve(transport, server, gateway, self.shutdown()).await;
            }
        }
        Ok(())
    }

    /// What stands between a session and the backend.
    async fn gateway(&self, limits: &Limits, entry: &Entry) -> io::Result<Gateway<B::Channel>> {
        let channel = self.backend.open_for(entry.record().peer()).await?;
        Ok(Gateway::new(entry.record().clone(), channel, &self.config, limits))
    }

    /// Until the broker is to end.
    fn shutdown(&self) -> impl Future<Output = ()> + use<B> {
        let mut down = self.down.clone();
        async move {
            // An error is a broker that is gone.
            let _ = down.wait_for(|is_down| *is_down).await;
        }
    }
}

async fn listen(address: &str) -> Result<(TcpListener, SocketAddr), BindError> {
    let bound = async {
        let socket = TcpListener::bind(address).await?;
        let address = socket.local_addr()?;
        Ok((socket, address))
    };
    bound.await.map_err(|error| BindError { address: address.to_owned(), error })
}

/// A socket cannot be opened.
#[derive(Debug)]
pub struct BindError {
    address: String,
    error: io::Error,
}

impl fmt::Display for BindError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot listen on {}: ", self.address)?;
        match self.error.kind() {
            ErrorKind::AddrInUse => f.write_str("the port is taken; is another broker running?"),
            _ => self.error.fmt(f),
        }
    }
}

impl Error for BindError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&self.error)
    }
}
