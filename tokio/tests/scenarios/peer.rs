//! A scripted broker: the test reads the client's frames and writes the replies itself.

use core::future::{IntoFuture, ready};
use core::time::Duration;

use stomp_tokio::{Client, Config, Subscribe, Subscription};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

pub(crate) const RABBITMQ: &str = "server:RabbitMQ/4.2.5\n";
pub(crate) const ACTIVEMQ: &str = "server:ActiveMQ/5.17.2\n";
pub(crate) const ARTEMIS: &str = "server:ActiveMQ-Artemis/2.44.0\n";
pub(crate) const STOMP_BROKER: &str = "server:stomp-broker/0.2.0\n";

/// Accepts the client's connections. After it is dropped, they are refused.
pub(crate) struct Peer(mpsc::UnboundedReceiver<DuplexStream>);

/// The broker's end of one connection.
pub(crate) struct Connection {
    stream: BufReader<DuplexStream>,
    /// The client's CONNECT frame.
    pub(crate) connect: String,
}

pub(crate) const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

/// Runs the other tasks until they are idle, which is when the paused clock advances.
pub(crate) async fn run_until_idle() {
    sleep(Duration::from_millis(5)).await;
}

/// Awaits a call, and fails the test if that takes more than a second.
pub(crate) async fn within_a_second<T>(call: impl IntoFuture<Output = T>) -> T {
    timeout(secs(1), call.into_future()).await.unwrap()
}

/// Asserts that a call is still pending after a second, and drops it.
pub(crate) async fn assert_pending(call: impl IntoFuture) {
    assert!(timeout(secs(1), call.into_future()).await.is_err());
}

pub(crate) fn config() -> Config {
    Config::new("stomp://broker.test".parse().unwrap())
}

pub(crate) async fn start(config: Config) -> (Client, Peer, Connection) {
    start_as(config, "").await
}

/// Starts a session whose CONNECTED has these additional header lines.
pub(crate) async fn start_as(config: Config, headers: &str) -> (Client, Peer, Connection) {
    let (config, mut peer) = Peer::attach(config);
    let (client, connection) = tokio::join!(config.connect(), peer.accept_as(headers));
    (client.unwrap(), peer, connection)
}

pub(crate) fn header<'a>(frame: &'a str, name: &str) -> Option<&'a str> {
    frame.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

impl Peer {
    /// Returns a configuration that connects to a new peer, and that peer.
    pub(crate) fn attach(config: Config) -> (Config, Self) {
        Self::attach_with_buffer(config, 4096)
    }

    /// Like `attach`, with connections that hold `len` bytes in each direction.
    pub(crate) fn attach_with_buffer(config: Config, len: usize) -> (Config, Self) {
        stomp_test::open_files::raise_limit();
        let (sender, receiver) = mpsc::unbounded_channel();
        let config = config.connector(move |_| {
            let (broker_end, client_end) = tokio::io::duplex(len);
            let refused = |_| std::io::ErrorKind::ConnectionRefused.into();
            ready(sender.send(broker_end).map(|()| client_end).map_err(refused))
        });
        (config, Self(receiver))
    }

    pub(crate) async fn stream(&mut self) -> DuplexStream {
        timeout(secs(60), self.0.recv()).await.unwrap().unwrap()
    }

    /// Accepts a connection, reads CONNECT, and writes `answer`.
    pub(crate) async fn answer(&mut self, answer: &str) -> Connection {
        let stream = BufReader::new(self.stream().await);
        let mut connection = Connection { stream, connect: String::new() };
        connection.connect = connection.frame().await;
        connection.write(answer).await;
        connection
    }

    pub(crate) async fn accept(&mut self) -> Connection {
        self.accept_as("").await
    }

    pub(crate) async fn accept_as(&mut self, headers: &str) -> Connection {
        self.answer(&format!("CONNECTED\nversion:1.2\n{headers}\n\0")).await
    }
}

impl Connection {
    pub(crate) async fn write(&mut self, text: &str) {
        self.write_bytes(text.as_bytes()).await;
    }

    pub(crate) async fn write_bytes(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    /// Writes as many bytes as the connection takes, and returns their number.
    pub(crate) async fn write_some(&mut self, bytes: &[u8]) -> usize {
        self.stream.write(bytes).await.unwrap()
    }

    /// Ends the stream that the client reads.
    pub(crate) async fn close(&mut self) {
        self.stream.shutdown().await.unwrap();
    }

    /// Returns the next frame without its NUL, or an empty string if none arrives within a second.
    pub(crate) async fn frame(&mut self) -> String {
        let mut frame = Vec::new();
        drop(timeout(secs(1), self.stream.read_until(0, &mut frame)).await);
        String::from_utf8(frame).unwrap().trim_start().trim_end_matches('\0').to_owned()
    }

    /// Returns all bytes that arrive within a second, including heart-beats.
    pub(crate) async fn read_available(&mut self) -> String {
        let mut bytes = Vec::new();
        drop(timeout(secs(1), self.stream.read_to_end(&mut bytes)).await);
        String::from_utf8(bytes).unwrap()
    }

    /// Returns the next frame, and sends its RECEIPT if it asks for one.
    pub(crate) async fn confirm(&mut self) -> String {
        let frame = self.frame().await;
        if let Some(receipt) = header(&frame, "receipt") {
            self.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
        }
        frame
    }

    /// Makes a call, and confirms its frame. Returns the call's result and that frame.
    pub(crate) async fn confirm_call<T>(
        &mut self,
        call: impl IntoFuture<Output = T>,
    ) -> (T, String) {
        tokio::join!(within_a_second(call), self.confirm())
    }

    /// Subscribes, and confirms the SUBSCRIBE.
    pub(crate) async fn confirm_subscribe(&mut self, subscribe: Subscribe<'_>) -> Subscription {
        self.confirm_call(subscribe).await.0.unwrap()
    }

    /// Sends a MESSAGE for the subscription `id`. The body is also its message id and ack id.
    pub(crate) async fn deliver(&mut self, id: &str, body: &str) {
        self.deliver_with(id, body, "").await;
    }

    /// Like `deliver`, with these additional header lines.
    pub(crate) async fn deliver_with(&mut self, id: &str, body: &str, headers: &str) {
        let head =
            format!("subscription:{id}\nmessage-id:{body}\nack:{body}\ndestination:/queue/a");
        self.write(&format!("MESSAGE\n{head}\n{headers}\n{body}\0")).await;
    }
}
