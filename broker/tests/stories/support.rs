//! A broker on loopback and clients for it.

use core::net::SocketAddr;
use core::time::Duration;

use bytes::BytesMut;
use lapin::options::QueueDeleteOptions;
use lapin::protocol::{AMQPErrorKind, AMQPSoftError};
use lapin::{Connection, ConnectionProperties, ErrorKind};
use stomp_broker::backend::{Amqp, Backend, HostHeader, Memory, MemoryLimits};
use stomp_broker::{Address, Broker, Config, Protocol};
use stomp_proto::client::{
    Event, Message, SendRequest, SubscribeRequest, SubscriptionHandle, UnsubscribeRequest,
};
use stomp_proto::destination::Scheme;
use stomp_proto::{Client, ClientConfig, CloseReason, Io, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};

/// A broker that runs until it is told to end.
pub(crate) struct Running {
    pub(crate) tcp: SocketAddr,
    pub(crate) ws: SocketAddr,
    pub(crate) admin: SocketAddr,
    end: Option<oneshot::Sender<()>>,
    task: JoinHandle<()>,
}

/// Its queues are in memory, or in the RabbitMQ that `STOMP_BROKER_AMQP` names, which has to be one
/// for tests, and the tests have to run one by one (`--test-threads=1`).
pub(crate) async fn start() -> Running {
    start_as(Config::default()).await
}

/// As [`start`], with what destinations mean under that scheme.
pub(crate) async fn start_under(scheme: Scheme) -> Running {
    start_as(Config { scheme, ..Config::default() }).await
}

/// As [`start`], with sessions that are set up so.
pub(crate) async fn start_as(config: Config) -> Running {
    match std::env::var("STOMP_BROKER_AMQP") {
        Ok(uri) => {
            within(delete_queues(&uri)).await;
            // Stories that are not of virtual hosts name any.
            let amqp = Amqp::new(&uri).unwrap().host_header(HostHeader::Ignored);
            start_on(config, amqp).await
        }
        Err(_) => start_with(config, MemoryLimits::default()).await,
    }
}

pub(crate) async fn start_with(config: Config, limits: MemoryLimits) -> Running {
    start_on(config, Memory::new(limits)).await
}

pub(crate) async fn start_on(config: Config, backend: impl Backend) -> Running {
    let any = |protocol| Address { protocol, address: "127.0.0.1:0".into() };
    let addresses = [any(Protocol::Tcp), any(Protocol::WebSocket)];
    let broker = Broker::bind(config, backend, &addresses).await.unwrap();
    let broker = broker.admin("127.0.0.1:0").await.unwrap();
    let admin = broker.admin_address().unwrap();
    let bound: Vec<_> = broker.addresses().map(|(_, address)| address).collect();
    let (end, ended) = oneshot::channel();
    let task = tokio::spawn(broker.run(async {
        let _ = ended.await;
    }));
    Running { tcp: bound[0], ws: bound[1], admin, end: Some(end), task }
}

/// Deletes what another story may have left behind.
pub(crate) async fn delete_queues(uri: &str) {
    let connection = Connection::connect(uri, ConnectionProperties::default()).await.unwrap();
    let mut channel = connection.create_channel().await.unwrap();
    let of_load = (0..10).map(|number| format!("load-{number}"));
    let durable = r#"stomp-durable-"amq.topic"-"news"-"mine""#;
    let named = ["a", "b", "c", "again", "own", "plain", "service", "there", "shared", durable]
        .map(String::from);
    for queue in named.into_iter().chain(of_load) {
        let options = QueueDeleteOptions::default();
        while let Err(error) = channel.queue_delete(queue.as_str().into(), options).await {
            // An exclusive queue stays locked until RabbitMQ notices that its connection has ended.
            let locked = AMQPErrorKind::Soft(AMQPSoftError::RESOURCELOCKED);
            let is_locked =
                matches!(error.kind(), ErrorKind::ProtocolError(it) if *it.kind() == locked);
            assert!(is_locked, "{error}");
            channel = connection.create_channel().await.unwrap();
        }
    }
    connection.close(200, "done".into()).await.unwrap();
}

impl Running {
    /// Asks it to end.
    pub(crate) fn end(&mut self) {
        self.end.take().unwrap().send(()).unwrap();
    }

    pub(crate) async fn ended(self) {
        timeout(TIMEOUT, self.task).await.unwrap().unwrap();
    }

    /// A connection for frames as they are on the wire.
    pub(crate) async fn wire(&self) -> Wire {
        Wire::open(self.tcp).await
    }

    pub(crate) async fn client(&self) -> Peer {
        self.client_of(Version::V1_2).await
    }

    pub(crate) async fn client_of(&self, version: Version) -> Peer {
        Peer::connect(self.tcp, ClientConfig::new("/").versions(version)).await
    }
}

/// How long anything may take that is to happen.
const TIMEOUT: Duration = Duration::from_secs(20);

/// What is to come of it, if that does not take too long.
pub(crate) async fn within<T>(future: impl Future<Output = T>) -> T {
    timeout(TIMEOUT, future).await.expect("it takes too long")
}

/// Moves the clock of this runtime forward, to reach a timeout without waiting for it.
pub(crate) async fn skip(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

/// How long to wait for what must not happen.
pub(crate) const QUIET: Duration = Duration::from_millis(150);

/// A connection for frames as they are on the wire.
pub(crate) struct Wire {
    stream: TcpStream,
    unread: BytesMut,
}

impl Wire {
    pub(crate) async fn open(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        Self { stream, unread: BytesMut::new() }
    }

    pub(crate) async fn say(&mut self, frames: &str) {
        self.stream.write_all(frames.as_bytes()).await.unwrap();
    }

    /// Logs in with a version; nothing is unread then.
    pub(crate) async fn connected(mut self, version: Version) -> Self {
        self.say(&format!("CONNECT\naccept-version:{version}\nhost:h\n\n\0")).await;
        let connected = self.hear().await;
        assert_eq!(header(&connected, "version"), Some(version.as_str()), "{connected}");
        self
    }

    /// Says frames of which the last asks for a receipt `r`, and hears everything up to that.
    pub(crate) async fn ask(&mut self, frames: &str) -> Vec<String> {
        self.say(frames).await;
        let mut heard = Vec::new();
        loop {
            let frame = self.hear().await;
            if header(&frame, "receipt-id") == Some("r") {
                assert!(frame.starts_with("RECEIPT\n"), "{frame}");
                return heard;
            }
            heard.push(frame);
        }
    }

    /// Waits until the socket has data, and leaves it unread.
    pub(crate) async fn wait_for_data(&self) {
        within(self.stream.peek(&mut [0])).await.unwrap();
    }

    /// The next frame, which must come.
    pub(crate) async fn hear(&mut self) -> String {
        within(self.next()).await.expect("it is over")
    }

    /// Checks that the broker ends the stream without a frame more.
    pub(crate) async fn ends(mut self) {
        let frame = within(self.next()).await;
        assert_eq!(frame, None);
    }

    /// The next frame; `None`: the stream has ended.
    async fn next(&mut self) -> Option<String> {
        loop {
            if let Some(end) = memchr::memchr(0, &self.unread) {
                let frame = self.unread.split_to(end + 1);
                let frame = String::from_utf8(frame[..end].to_vec()).unwrap();
                return Some(frame.trim_start_matches('\n').to_owned());
            }
            self.unread.reserve(64 << 10);
            if self.stream.read_buf(&mut self.unread).await.unwrap() == 0 {
                return None;
            }
        }
    }
}

/// A client with its socket.
pub(crate) struct Peer {
    pub(crate) client: Client<Instant>,
    stream: TcpStream,
}

impl Peer {
    pub(crate) async fn connect(address: SocketAddr, config: ClientConfig) -> Self {
        Self::try_connect(address, config)
            .await
            .expect("connection closed before its session started")
    }

    /// `None`: nobody is there, or nobody who answers with CONNECTED.
    pub(crate) async fn try_connect(address: SocketAddr, config: ClientConfig) -> Option<Self> {
        let client = Client::new(config, Instant::now()).unwrap();
        let mut peer = Self::new(address, client).await?;
        let event = timeout(TIMEOUT, peer.next()).await.expect("no answer");
        matches!(event, Some(Event::Connected(_))).then_some(peer)
    }

    pub(crate) async fn new(address: SocketAddr, client: Client<Instant>) -> Option<Self> {
        let stream = TcpStream::connect(address).await.ok()?;
        stream.set_nodelay(true).ok()?;
        Some(Self { client, stream })
    }

    /// The next event, which must come.
    pub(crate) async fn event(&mut self) -> Event {
        timeout(TIMEOUT, self.next()).await.expect("nothing happened").expect("it is over")
    }

    /// The next event; `None`: the connection is over.
    pub(crate) async fn next(&mut self) -> Option<Event> {
        loop {
            if let Some(event) = self.client.poll_event(Instant::now()) {
                return Some(event);
            }
            let (read, write, deadline) = match self.client.poll_io(Instant::now()) {
                Io::Wait { read, write, deadline } => (read, write, deadline),
                Io::CloseWrite => {
                    self.stream.shutdown().await.unwrap();
                    continue;
                }
                Io::Finished => return None,
            };
            let (mut reader, mut writer) = self.stream.split();
            let (inbox, outbox) = self.client.buffers();
            let far = Instant::now() + TIMEOUT;
            tokio::select! {
                written = writer.write_buf(outbox), if write => {
                    if written.is_err() {
                        self.client.handle_lost();
                    }
                }
                read = reader.read_buf(inbox), if read => match read {
                    Ok(0) => self.client.handle_eof(),
                    Ok(_) => {}
                    Err(_) => self.client.handle_lost(),
                },
                () = sleep_until(deadline.unwrap_or(far)) => {}
            }
        }
    }

    pub(crate) async fn message(&mut self) -> Message {
        match self.event().await {
            Event::Message(message) => message,
            other => panic!("no message but {other:?}"),
        }
    }

    /// The bodies of so many messages.
    pub(crate) async fn bodies(&mut self, count: usize) -> Vec<String> {
        let mut bodies = Vec::new();
        for _ in 0..count {
            bodies.push(body(&self.message().await));
        }
        bodies
    }

    /// Writes what is to be written, and checks that nothing comes.
    pub(crate) async fn quiet(&mut self) {
        if let Ok(event) = timeout(QUIET, self.next()).await {
            panic!("{event:?}");
        }
    }

    /// Writes what is to be written for a while, whatever comes.
    pub(crate) async fn go_on(&mut self, time: Duration) {
        let _ = timeout(time, async { while self.next().await.is_some() {} }).await;
    }

    /// Sends, and waits until it took effect.
    pub(crate) async fn send(&mut self, destination: &str, body: &str) {
        self.request(SendRequest::new(destination).body(body.to_owned())).await;
    }

    pub(crate) async fn request(&mut self, request: SendRequest<'_>) {
        let receipt = self.client.next_receipt();
        self.client.send(&request.receipt(receipt)).unwrap();
        self.receipt().await;
    }

    /// Subscribes, and waits until it took effect.
    pub(crate) async fn subscribe(&mut self, request: SubscribeRequest<'_>) -> SubscriptionHandle {
        let receipt = self.client.next_receipt();
        let subscription = self.client.subscribe(&request.receipt(receipt)).unwrap();
        self.receipt().await;
        subscription
    }

    /// Unsubscribes, and waits until it took effect.
    pub(crate) async fn unsubscribe(&mut self, request: UnsubscribeRequest<'_>) {
        let receipt = self.client.next_receipt();
        self.client.unsubscribe(request.receipt(receipt)).unwrap();
        self.receipt().await;
    }

    pub(crate) async fn receipt(&mut self) {
        let event = self.event().await;
        assert!(matches!(event, Event::Receipt(_)), "{event:?}");
    }

    pub(crate) fn ack(&mut self, message: &Message) {
        self.client.ack(&message.token().unwrap()).unwrap();
    }

    pub(crate) fn nack(&mut self, message: &Message) {
        self.client.nack(&message.token().unwrap()).unwrap();
    }

    /// The ERROR that ends it: message, body, and whether it named a receipt.
    pub(crate) async fn error(&mut self) -> (String, String, bool) {
        loop {
            if let Event::Closed(reason) = self.event().await {
                let CloseReason::Error { frame, receipt } = reason else { panic!("{reason:?}") };
                let message = frame.header("message").unwrap().into_owned();
                let body = String::from_utf8(frame.body().to_vec()).unwrap();
                return (message, body, receipt.is_some());
            }
        }
    }

    /// Leaves as agreed.
    pub(crate) async fn disconnect(mut self) {
        self.client.disconnect(Instant::now()).unwrap();
        loop {
            if let Event::Closed(reason) = self.event().await {
                assert_eq!(reason, CloseReason::Disconnected);
                return;
            }
        }
    }
}

pub(crate) fn body(message: &Message) -> String {
    String::from_utf8(message.body().to_vec()).unwrap()
}

pub(crate) fn is_redelivered(message: &Message) -> bool {
    message.headers().get("redelivered").as_deref() == Some("true")
}

/// The command of each answer.
pub(crate) fn commands(answers: &[String]) -> Vec<&str> {
    answers.iter().map(|answer| answer.lines().next().unwrap_or_default()).collect()
}

/// A header of an answer.
pub(crate) fn header<'a>(answer: &'a str, name: &str) -> Option<&'a str> {
    let (head, _) = answer.split_once("\n\n")?;
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    headers.find(|(its, _)| *its == name).map(|(_, value)| value)
}

/// All that is answered until the broker ends the stream, which it is to do behind the last step:
/// frames, and how many answers are there then.
pub(crate) async fn talk(broker: &Running, steps: &[(&str, usize)]) -> Vec<String> {
    timeout(TIMEOUT, talk_to_the_end(broker, steps)).await.expect("too few answers, or no end")
}

async fn talk_to_the_end(broker: &Running, steps: &[(&str, usize)]) -> Vec<String> {
    let mut stream = TcpStream::connect(broker.tcp).await.unwrap();
    let mut answers = Vec::new();
    for (frames, count) in steps {
        stream.write_all(frames.as_bytes()).await.unwrap();
        while answers.split(|byte| *byte == 0).count() <= *count {
            assert_ne!(stream.read_buf(&mut answers).await.unwrap(), 0, "too few answers");
        }
    }
    stream.read_to_end(&mut answers).await.unwrap();
    let answers = String::from_utf8(answers).unwrap();
    answers.split_terminator("\0\n").map(str::to_owned).collect()
}
