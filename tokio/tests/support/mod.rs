//! The broker example in memory, which clients can be cut off from, and a peer that follows a script.

use core::future::Future;
use core::time::Duration;
use std::net::SocketAddr;

use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Address, Config, Protocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

/// Longer than any test takes on any machine.
const LIMIT: Duration = Duration::from_secs(60);

pub(crate) async fn in_time<T>(test: impl Future<Output = T>) -> T {
    tokio::time::timeout(LIMIT, test).await.unwrap()
}

/// The broker, and the way to it, which can be cut off.
pub(crate) struct Broker {
    real_address: SocketAddr,
    address: SocketAddr,
    way: JoinHandle<()>,
}

impl Broker {
    pub(crate) async fn start() -> Self {
        let backend = Memory::new(MemoryLimits::default());
        let any = "127.0.0.1:0".to_owned();
        let addresses = [Address { protocol: Protocol::Tcp, address: any.clone() }];
        let broker = stomp_broker::Broker::bind(Config::default(), backend, &addresses);
        let broker = broker.await.unwrap();
        let (_, bound) = broker.addresses().next().unwrap();
        tokio::spawn(broker.run(core::future::pending()));
        let (address, way) = open_way(any, bound).await;
        Self { real_address: bound, address, way }
    }

    pub(crate) fn url(&self) -> String {
        format!("stomp://guest:guest@{}/%2F", self.address)
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// For the client it is as if the broker was killed: every connection is lost, and nothing listens. The
    /// broker sees that its clients have vanished.
    pub(crate) async fn kill(&mut self) {
        self.way.abort();
        let _: Result<(), _> = (&mut self.way).await;
    }

    /// Listens again.
    pub(crate) async fn restart(&mut self) {
        (self.address, self.way) = open_way(self.address.to_string(), self.real_address).await;
    }
}

/// Passes connections on to the broker.
async fn open_way(address: String, broker: SocketAddr) -> (SocketAddr, JoinHandle<()>) {
    let listener = TcpListener::bind(address).await.unwrap();
    let bound = listener.local_addr().unwrap();
    let way = tokio::spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            connections.spawn(async move {
                let mut broker = TcpStream::connect(broker).await.unwrap();
                client.set_nodelay(true).and(broker.set_nodelay(true)).unwrap();
                drop(copy_bidirectional(&mut client, &mut broker).await);
            });
        }
    });
    (bound, way)
}

/// A peer that listens.
pub(crate) struct Peer {
    listener: TcpListener,
}

/// A connection to it.
pub(crate) struct Connection {
    socket: TcpStream,
}

impl Peer {
    pub(crate) async fn bind() -> Self {
        Self { listener: TcpListener::bind("127.0.0.1:0").await.unwrap() }
    }

    pub(crate) fn url(&self) -> String {
        format!("stomp://{}/v", self.listener.local_addr().unwrap())
    }

    /// A connection of which nothing was read.
    pub(crate) async fn accept_socket(&self) -> Connection {
        let (socket, _) = self.listener.accept().await.unwrap();
        Connection { socket }
    }

    /// A connection whose CONNECT was answered.
    pub(crate) async fn accept(&self) -> Connection {
        let mut connection = self.accept_socket().await;
        connection.frame().await;
        connection.write("CONNECTED\nversion:1.2\n\n\0").await;
        connection
    }
}

impl Connection {
    pub(crate) async fn write(&mut self, text: &str) {
        self.socket.write_all(text.as_bytes()).await.unwrap();
    }

    /// The next frame without its NUL and without heart-beats before it; empty at the end of the stream.
    pub(crate) async fn frame(&mut self) -> String {
        let mut frame = Vec::new();
        loop {
            match self.socket.read_u8().await {
                Ok(0) | Err(_) => return String::from_utf8(frame).unwrap(),
                Ok(b'\n') if frame.is_empty() => {}
                Ok(byte) => frame.push(byte),
            }
        }
    }
}
