//! A blocking connection whose frames a test can change, and which it can cut at any frame.

use std::assert_matches;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use stomp_proto::client::Event;
use stomp_proto::{Client, ClientConfig};
use stomp_test::HANG_TIMEOUT;

use crate::broker::Broker;

pub(super) fn config() -> ClientConfig {
    ClientConfig::new("/").login("guest").passcode("guest")
}

pub(super) struct Connection {
    pub(super) client: Client<Duration>,
    socket: TcpStream,
    start: Instant,
    stopped_at: Option<Duration>,
}

impl Connection {
    pub(super) fn open(broker: &Broker, config: ClientConfig) -> Self {
        let client = Client::new(config, Duration::ZERO).unwrap();
        let mut connection =
            Self { client, socket: broker.socket(), start: Instant::now(), stopped_at: None };
        connection.wait_for_connected();
        connection
    }

    pub(super) fn reconnect(&mut self, broker: &Broker) {
        self.client.reconnect(config(), self.now()).unwrap();
        self.socket = broker.socket();
        self.wait_for_connected();
    }

    fn wait_for_connected(&mut self) {
        // The timeout lets the client check its deadlines.
        self.socket.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
        let event = self.next_event(Some);
        assert_matches!(event, Event::Connected(_));
    }

    pub(super) fn now(&self) -> Duration {
        self.stopped_at.unwrap_or_else(|| self.start.elapsed())
    }

    /// Stops the client's clock, so that none of its timeouts expires from now on.
    pub(super) fn stop_clock(&mut self) {
        self.stopped_at = Some(self.now());
    }

    /// Waits for an event. Each frame passes through `edit`, whose `None` cuts the connection.
    pub(super) fn next_event(&mut self, mut edit: impl FnMut(String) -> Option<String>) -> Event {
        let start = Instant::now();
        loop {
            assert!(start.elapsed() < HANG_TIMEOUT, "the client waits for ever");
            while let Some(frame) = self.client.outbox().next_frame() {
                let Some(frame) = edit(String::from_utf8(frame.bytes.into()).unwrap()) else {
                    self.cut();
                    break;
                };
                if self.socket.write_all(frame.as_bytes()).is_err() {
                    self.client.handle_write_failed();
                    break;
                }
            }
            if let Some(event) = self.client.poll_event(self.now()) {
                if matches!(event, Event::Closed(_)) {
                    self.cut();
                }
                return event;
            }
            _ = self.client.poll_io(self.now());
            let mut buffer = [0; 4096];
            match self.socket.read(&mut buffer) {
                Ok(0) => self.client.handle_eof(),
                Ok(len) => self.client.receive(&buffer[..len]),
                Err(error) if is_timeout(&error) => {}
                Err(_) => self.client.handle_lost(),
            }
        }
    }

    /// Discards the broker's replies, and returns when it has closed the connection too.
    fn cut(&mut self) {
        self.client.handle_lost();
        _ = self.socket.shutdown(Shutdown::Write);
        _ = self.socket.set_read_timeout(Some(HANG_TIMEOUT));
        _ = io::copy(&mut self.socket, &mut io::sink());
    }
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}
