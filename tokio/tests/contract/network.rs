//! A proxy between one client and its server, which a test can break.

use std::io;
use std::sync::{Arc, Mutex};

use stomp_tokio::testing::Broker;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The number of bytes that the proxy reads at a time, and buffers towards the client.
pub(crate) const BUFFER_LEN: usize = 16 << 10;

#[derive(Clone)]
pub(crate) enum Upstream {
    Memory(Broker),
    Tcp(String),
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Condition {
    Up,
    /// Nothing reaches the server, and the client's writes soon block.
    RequestsStall,
    /// The server processes requests, but nothing reaches the client.
    RepliesStall,
    /// New connections are refused.
    Down,
}

#[derive(Clone)]
pub(crate) struct Network {
    upstream: Upstream,
    condition: watch::Sender<Condition>,
    connections: Arc<Mutex<JoinSet<()>>>,
}

impl Network {
    pub(crate) fn new(upstream: Upstream) -> Self {
        Self { upstream, condition: watch::Sender::new(Condition::Up), connections: Arc::default() }
    }

    pub(crate) fn set(&self, condition: Condition) {
        self.condition.send_replace(condition);
    }

    /// Drops the connections with the bytes in transit, and refuses new ones.
    pub(crate) fn take_down(&self) {
        self.connections.lock().unwrap().abort_all();
        self.set(Condition::Down);
    }

    pub(crate) async fn open(self) -> io::Result<DuplexStream> {
        if *self.condition.borrow() == Condition::Down {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        Ok(match &self.upstream {
            Upstream::Memory(broker) => self.relay(broker.open()),
            Upstream::Tcp(address) => {
                let socket = TcpStream::connect(address).await?;
                socket.set_nodelay(true)?;
                self.relay(socket)
            }
        })
    }

    fn relay(&self, server: impl AsyncRead + AsyncWrite + Send + 'static) -> DuplexStream {
        let (client_end, relay_end) = tokio::io::duplex(BUFFER_LEN);
        let (from_client, to_client) = tokio::io::split(relay_end);
        let (from_server, to_server) = tokio::io::split(server);
        let condition = || self.condition.subscribe();
        let mut tasks = self.connections.lock().unwrap();
        tasks.spawn(copy(from_client, to_server, condition(), Condition::RequestsStall));
        tasks.spawn(copy(from_server, to_client, condition(), Condition::RepliesStall));
        client_end
    }
}

async fn copy(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut condition: watch::Receiver<Condition>,
    stalled: Condition,
) {
    let mut buffer = vec![0; BUFFER_LEN];
    while let Ok(len @ 1..) = from.read(&mut buffer).await {
        let is_open = condition.wait_for(|current| *current != stalled).await.is_ok();
        if !is_open || to.write_all(&buffer[..len]).await.is_err() {
            break;
        }
    }
    drop(to.shutdown().await);
}
