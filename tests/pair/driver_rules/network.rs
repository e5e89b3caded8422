//! Runs a client's driver and a server's in a seeded order, over small pipes without latency.

use alloc::collections::VecDeque;

use stomp_test::client_app::ClientApp;
use stomp_test::driver::Application;

use super::driver::{Driver, Step, Transport};
use crate::prelude::*;

pub(super) const QUEUE: &str = "/queue/a";

/// Sends its backlog with receipts, and acknowledges every message.
#[derive(Default)]
pub(super) struct Worker {
    pub(super) log: ClientApp,
    pub(super) unsent: VecDeque<Bytes>,
    pub(super) is_paused: bool,
    tokens: VecDeque<AckToken>,
}

impl Application<Client<Duration>> for Worker {
    fn takes_events(&self) -> bool {
        // The rules forbid a pause before `Connected`.
        !self.is_paused || self.log.connected.is_none()
    }

    fn handle(&mut self, _: &mut Client<Duration>, event: Event, _: Duration) {
        if let Event::Message(message) = &event {
            self.tokens.extend(message.token());
        }
        self.log.process(event);
    }

    fn resume(&mut self, client: &mut Client<Duration>) {
        while client.is_connected() && client.has_room() {
            if let Some(token) = self.tokens.pop_front() {
                client.ack(&token).unwrap();
            } else if let Some(body) = self.unsent.pop_front() {
                let receipt = client.next_receipt();
                client.send(&SendRequest::new(QUEUE).body(body).receipt(receipt)).unwrap();
            } else {
                break;
            }
        }
    }
}

pub(super) struct Network {
    pub(super) client: Driver<Client<Duration>, Worker>,
    pub(super) server: Driver<Server<Duration, u64>, BrokerApp>,
    pub(super) now: Duration,
    rng: Rng,
}

/// Runs a scenario on each transport, with seeded limits. `heart_beat` is the client's offer.
pub(super) fn on_each_network(heart_beat: HeartBeat, scenario: impl Fn(&mut Network)) {
    for transport in [Transport::Plain, Transport::Buffered, Transport::EdgeTriggered] {
        for seed in 0..20 {
            // The output of a failed test ends with its case.
            println!("{transport:?}, seed {seed}");
            scenario(&mut Network::new(heart_beat, transport, seed));
        }
    }
}

impl Network {
    fn new(heart_beat: HeartBeat, transport: Transport, seed: u64) -> Self {
        let now = Duration::ZERO;
        let mut rng = Rng::with_seed(seed);
        let mut pick = |sizes: [usize; 3]| rng.choice(sizes).unwrap();
        let [client_limits, server_limits] = [Limits::CLIENT, Limits::SERVER].map(|base| Limits {
            max_inbox_len: pick([1, 300, base.max_inbox_len]),
            max_outbox_len: pick([1, 300, base.max_outbox_len]),
            ..base
        });
        let chunking = if seed % 2 == 0 { Chunking::Whole } else { Chunking::Random(seed) };
        let mut pipe = || Pipe::new(Duration::ZERO, pick([16, 100, 400]), chunking);

        let config = ClientConfig::new("/").heart_beat(heart_beat).limits(client_limits);
        let client = Client::new(config, now).unwrap();
        let server = Server::new(ServerConfig::new().limits(server_limits), now);
        let broker = BrokerApp::new(ConnectResponse::new("s").heart_beat(beats(1000, 1000)));
        Self {
            client: Driver::new(client, Worker::default(), transport, pipe()),
            server: Driver::new(server, broker, transport, pipe()),
            now,
            rng,
        }
    }

    /// Runs both drivers until they wait. The clock stands still, so no timer can hide a hang.
    pub(super) fn settle(&mut self) {
        self.run_for(Duration::ZERO);
    }

    pub(super) fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        for _ in 0..100_000 {
            let client_due = self.client.due(&self.server.output, self.now);
            let server_due = self.server.due(&self.client.output, self.now);
            match client_due.into_iter().chain(server_due).min() {
                Some(due) if due <= end => self.now = self.now.max(due),
                _ => {
                    self.now = end;
                    return;
                }
            }
            if self.rng.bool() {
                self.client.advance(&mut self.server.output, self.now);
            } else {
                self.server.advance(&mut self.client.output, self.now);
            }
        }
        panic!("busy loop at {:?}", self.now);
    }

    pub(super) fn subscribe(&mut self, mode: AckMode) {
        self.settle();
        self.client.outside(|client, _| {
            client.subscribe(&SubscribeRequest::new(QUEUE).ack_mode(mode)).unwrap();
        });
        self.settle();
    }

    pub(super) fn send(&mut self, bodies: &[Bytes]) {
        self.client.outside(|_, worker| worker.unsent.extend(bodies.iter().cloned()));
        self.settle();
    }

    pub(super) fn disconnect(&mut self) {
        self.client.outside(|client, _| client.disconnect(self.now).unwrap());
        self.settle();
    }

    pub(super) fn assert_disconnected(&self) {
        assert_eq!(self.client.app.log.closed, Some(CloseReason::Disconnected));
        assert_eq!(self.server.app.closed, Some(CloseReason::Disconnected));
        assert_eq!([self.client.step, self.server.step], [Step::Finished; 2]);
    }
}
