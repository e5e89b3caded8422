//! Connections to the broker, slowed down or stalled as the plan specifies.

use std::io;
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use socket2::SockRef;
use stomp_proto::Role;
use stomp_tokio::transport::{ByteStream, Transport, WebSocket};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{accept_async_with_config, client_async_with_config};

use super::broker;
use super::plan::{Api, Carrier, Layers, Peer};
use super::run::{Run, SMALL_BUFFER_LEN};
use crate::kinds::TLS;

/// Like a fast network, a pipe of this size rarely blocks.
const LARGE_PIPE_LEN: usize = 8 << 20;

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// One end of a connection, which belongs to no runtime yet.
pub(super) enum Socket {
    Pipe(DuplexStream),
    Tcp(TcpStream),
}

pub(super) struct Network {
    run: Arc<Run>,
    /// Runs the broker and the relays.
    runtime: Handle,
    brokers: Mutex<JoinSet<()>>,
}

impl Network {
    pub(super) fn new(run: Arc<Run>, runtime: Handle) -> Self {
        Self { run, runtime, brokers: Mutex::default() }
    }

    /// Opens a connection, and starts a broker session at its other end.
    pub(super) fn open(&self) -> Socket {
        let (near, mut far) = self.pair();
        if self.run.plan.peer != Peer::Fast {
            let (relay_end, broker_end) = self.pair();
            self.runtime.spawn(relay(Arc::clone(&self.run), far, relay_end));
            far = broker_end;
        }
        self.run.record().connections += 1;
        let session = broker::serve(Arc::clone(&self.run), far);
        let mut brokers = self.brokers.lock().unwrap();
        if self.run.plan.api == Api::BlockingDriver {
            brokers.spawn_blocking_on(|| Handle::current().block_on(session), &self.runtime);
        } else {
            brokers.spawn_on(session, &self.runtime);
        }
        near
    }

    /// Waits until the broker's sessions have ended, and propagates their panics.
    pub(super) async fn join(&self) {
        let brokers = std::mem::take(&mut *self.brokers.lock().unwrap());
        brokers.join_all().await;
    }

    fn pair(&self) -> (Socket, Socket) {
        let is_fast = self.run.plan.peer == Peer::Fast;
        if self.run.plan.carrier == Carrier::Pipe {
            let len = if is_fast { LARGE_PIPE_LEN } else { SMALL_BUFFER_LEN };
            let (near, far) = tokio::io::duplex(len);
            return (Socket::Pipe(near), Socket::Pipe(far));
        }
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let far = listener.accept().unwrap().0;
        for socket in [&near, &far] {
            socket.set_nodelay(true).unwrap();
            if !is_fast {
                SockRef::from(socket).set_send_buffer_size(SMALL_BUFFER_LEN).unwrap();
                SockRef::from(socket).set_recv_buffer_size(SMALL_BUFFER_LEN).unwrap();
            }
        }
        (Socket::Tcp(near), Socket::Tcp(far))
    }
}

impl Socket {
    /// Registers the socket with the current runtime.
    pub(super) fn into_stream(self) -> Box<dyn Stream> {
        match self {
            Self::Pipe(pipe) => Box::new(pipe),
            Self::Tcp(socket) => {
                socket.set_nonblocking(true).unwrap();
                Box::new(tokio::net::TcpStream::from_std(socket).unwrap())
            }
        }
    }

    /// Completes the handshakes of TLS and WebSocket.
    pub(super) async fn into_transport(
        self,
        layers: Layers,
        role: Role,
    ) -> Box<dyn Transport + Send> {
        let mut stream = self.into_stream();
        if layers.has_tls() && role == Role::Client {
            let name = "localhost".try_into().unwrap();
            let connector = TlsConnector::from(Arc::clone(&TLS.0));
            stream = Box::new(connector.connect(name, stream).await.unwrap());
        } else if layers.has_tls() {
            stream = Box::new(TlsAcceptor::from(Arc::clone(&TLS.1)).accept(stream).await.unwrap());
        }
        if !layers.has_websocket() {
            return Box::new(ByteStream::new(stream));
        }
        let config = Some(WebSocketConfig::default().read_buffer_size(16 << 10));
        let socket = if role == Role::Client {
            client_async_with_config("ws://localhost/", stream, config).await.unwrap().0
        } else {
            accept_async_with_config(stream, config).await.unwrap()
        };
        Box::new(WebSocket::tungstenite(socket))
    }
}

/// Forwards raw bytes, below TLS and WebSocket. An error closes both directions, as a reset does.
async fn relay(run: Arc<Run>, client: Socket, broker: Socket) {
    let (from_client, to_client) = tokio::io::split(client.into_stream());
    let (from_broker, to_broker) = tokio::io::split(broker.into_stream());
    let _ = tokio::try_join!(
        forward(&run, from_client, to_broker),
        forward(&run, from_broker, to_client)
    );
}

async fn forward(
    run: &Run,
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let total = run.plan.count() * (run.plan.body_len + 150);
    let (len_between_pauses, ticks) = match run.plan.peer {
        Peer::Stalls => (total * 2 / 5, 100),
        Peer::Slow | Peer::Fast => (total / 100, 1),
    };
    let mut buffer = vec![0; len_between_pauses.min(SMALL_BUFFER_LEN)];
    let mut since_pause = 0;
    loop {
        let len = from.read(&mut buffer).await?;
        if len == 0 {
            return to.shutdown().await;
        }
        to.write_all(&buffer[..len]).await?;
        since_pause += len;
        if since_pause >= len_between_pauses {
            since_pause = 0;
            run.sleep(ticks).await;
        }
    }
}
