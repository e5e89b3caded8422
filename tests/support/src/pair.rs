//! Both ends of a session, the network between them, and a clock that moves on request.

use core::time::Duration;

use stomp_proto::client::{AckMode, SendRequest, SubscribeRequest, SubscriptionHandle};
use stomp_proto::server::{ConnectResponse, Dialect};
use stomp_proto::{Client, ClientConfig, HeartBeat, Limits, Server, ServerConfig, Version};

use crate::broker_app::BrokerApp;
use crate::client_app::ClientApp;
use crate::driver::{Driver, turn};
use crate::ms;
use crate::pipe::{CHUNKINGS, Chunking, Cut, Pipe};

/// What happens to one direction when the other is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Other {
    /// Nothing: its bytes arrive.
    Stays,
    /// It is cut too, and its reader learns it so much later than the other one.
    Ends(Cut, Duration),
}

/// How a pair is set up.
#[derive(Clone, Debug)]
pub struct Setup {
    pub version: Version,
    pub chunking: Chunking,
    pub client: ClientConfig,
    pub server: ServerConfig,
    /// The dialect of `server`, which cannot be read back from it.
    pub dialect: Dialect,
    pub accept: ConnectResponse,
    /// From the client to the server, and back.
    pub latencies: [Duration; 2],
    /// The bytes that fit into the sockets of each direction.
    pub capacity: usize,
    /// What happens to the other direction when one is cut.
    pub other: Other,
}

impl Setup {
    pub fn new(version: Version, chunking: Chunking) -> Self {
        Self {
            version,
            chunking,
            client: ClientConfig::new("h").versions(version),
            server: ServerConfig::new(),
            dialect: Dialect::LENIENT,
            accept: ConnectResponse::new("s1"),
            latencies: [ms(20), ms(30)],
            capacity: 64 << 10,
            other: Other::Stays,
        }
    }

    /// Every version under every chunking.
    pub fn all() -> impl Iterator<Item = Self> {
        Version::ALL.into_iter().flat_map(Self::of)
    }

    /// A version under every chunking.
    pub fn of(version: Version) -> impl Iterator<Item = Self> {
        CHUNKINGS.into_iter().map(move |chunking| Self::new(version, chunking))
    }

    pub fn dialect(mut self, dialect: Dialect) -> Self {
        self.server = self.server.dialect(dialect);
        self.dialect = dialect;
        self
    }

    pub fn heart_beats(self, client: HeartBeat, server: HeartBeat) -> Self {
        let accept = self.accept.heart_beat(server);
        Self { client: self.client.heart_beat(client), accept, ..self }
    }

    /// Both ends have these limits on their inbox and outbox.
    pub fn buffers(self, max_inbox_len: usize, max_outbox_len: usize) -> Self {
        let limits = || Limits { max_inbox_len, max_outbox_len, ..Limits::SERVER };
        Self { client: self.client.limits(limits()), server: self.server.limits(limits()), ..self }
    }

    /// A pair with CONNECT still to be written.
    pub fn start(self) -> Pair {
        let now = Duration::ZERO;
        let client = Client::new(self.client.clone(), now).expect("a sound configuration");
        let server = Server::new(self.server.clone(), now);
        let [up, down] = self.wires();
        let (broker, app) = (BrokerApp::new(self.accept.clone()), ClientApp::default());
        let (client_driver, server_driver) = (Driver::NEW, Driver::NEW);
        Pair {
            setup: self,
            now,
            client,
            client_driver,
            server,
            server_driver,
            app,
            broker,
            up,
            down,
        }
    }

    /// A pair that is connected, without events or bytes that were not taken.
    pub fn connected(self) -> Pair {
        let version = self.version;
        let mut pair = self.start();
        pair.drive();
        assert_eq!(pair.broker.events(), [format!("CONNECT {version}")]);
        assert_eq!(pair.app.events(), [format!("CONNECTED {version}")]);
        pair.take_all();
        pair
    }

    fn wires(&self) -> [Pipe; 2] {
        self.latencies.map(|latency| Pipe::new(latency, self.capacity, self.chunking))
    }
}

/// Cuts one direction if the other was cut and the setup says so.
fn cut_with(one: &Pipe, other: &mut Pipe, then: Other) {
    match (one.end().filter(|_| one.is_cut()), then) {
        (Some(end), Other::Ends(cut, later)) if !other.is_cut() => other.cut_at(end + later, cut),
        _ => {}
    }
}

/// Both ends of a session.
#[derive(Debug)]
pub struct Pair {
    pub setup: Setup,
    pub now: Duration,
    pub client: Client<Duration>,
    pub client_driver: Driver,
    pub server: Server<Duration, u64>,
    pub server_driver: Driver,
    /// The application behind the client.
    pub app: ClientApp,
    /// The application behind the server.
    pub broker: BrokerApp,
    /// From the client to the server.
    pub up: Pipe,
    /// From the server to the client.
    pub down: Pipe,
}

impl Pair {
    /// Both ends take a turn. `false`: neither had anything to do.
    pub fn turn(&mut self) -> bool {
        let Self { client, client_driver, app, up, down, now, .. } = self;
        app.start_turn();
        let client_was_busy = turn(client, client_driver, app, down, up, *now);
        let other = self.setup.other;
        cut_with(up, down, other);
        let Self { server, server_driver, broker, .. } = self;
        let server_was_busy = turn(server, server_driver, broker, up, down, *now);
        cut_with(down, up, other);
        client_was_busy || server_was_busy
    }

    /// Runs until nothing is under way.
    pub fn drive(&mut self) {
        loop {
            if self.turn() {
                continue;
            }
            let Some(arrival) = self.next_arrival() else { return };
            let next = self.next_deadline().map_or(arrival, |deadline| arrival.min(deadline));
            self.now = next.max(self.now);
        }
    }

    /// Runs for that long.
    pub fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            if self.turn() {
                continue;
            }
            let next = [self.next_arrival(), self.next_deadline()].into_iter().flatten().min();
            match next {
                Some(next) if next <= end => self.now = next.max(self.now),
                _ if self.now < end => self.now = end,
                _ => return,
            }
        }
    }

    pub fn is_finished(&self) -> bool {
        self.client_driver.is_finished() && self.server_driver.is_finished()
    }

    /// Takes all events and all bytes that were written.
    pub fn take_all(&mut self) {
        self.app.events();
        self.broker.events();
        self.up.take_written();
        self.down.take_written();
    }

    /// When an end that wants to read will find something to read.
    fn next_arrival(&self) -> Option<Duration> {
        let up = self.up.next_arrival().filter(|_| self.server_driver.wants_read());
        let down = self.down.next_arrival().filter(|_| self.client_driver.wants_read());
        up.into_iter().chain(down).min()
    }

    fn next_deadline(&self) -> Option<Duration> {
        let deadlines = [self.client_driver.deadline(), self.server_driver.deadline()];
        deadlines.into_iter().flatten().min()
    }

    /// Loses the connection with everything that was under way; both ends notice.
    pub fn lose(&mut self) {
        self.up.fall_silent();
        self.down.fall_silent();
        self.client.handle_lost();
        self.server.handle_lost();
    }

    /// Reconnects the client, to a new server.
    pub fn reconnect(&mut self, client: ClientConfig) {
        self.client.reconnect(client, self.now).expect("a sound configuration");
        self.server = Server::new(self.setup.server.clone(), self.now);
        (self.client_driver, self.server_driver) = (Driver::NEW, Driver::NEW);
        [self.up, self.down] = self.setup.wires();
        self.broker.start_session();
        self.app.start_session();
    }

    // ---- requests of the client

    pub fn subscribe(&mut self, destination: &str, ack: AckMode) -> SubscriptionHandle {
        let request = SubscribeRequest::new(destination).ack_mode(ack);
        self.app.subscribe(&mut self.client, &request).expect("subscribed")
    }

    pub fn send(&mut self, destination: &str, body: &'static str) {
        self.client.send(&SendRequest::new(destination).body(body)).expect("sent");
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let Self { setup: Setup { version, chunking, .. }, now, app, broker, .. } = self;
            eprintln!("in {version} under {chunking:?} at {now:?}: {app:?}, {broker:?}");
            for (arrow, wire) in [('>', &self.up), ('<', &self.down)] {
                let record = wire.record();
                eprintln!("{arrow} {}", record[record.len().saturating_sub(2000)..].escape_ascii());
            }
        }
    }
}
