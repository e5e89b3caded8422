//! Runs the test broker on a real socket, with the blocking driver.

use core::time::Duration;
use std::net::TcpStream;
use std::time::Instant;

use bytes::Bytes;
use stomp_proto::blocking::Driver;
use stomp_proto::codec::Limits;
use stomp_proto::server::{ConnectResponse, ErrorResponse, Event};
use stomp_proto::{Command, HeartBeat, Server, ServerConfig};
use stomp_test::broker_app::BrokerApp;

use crate::Outcome;

/// A destination that the broker refuses.
pub(crate) const FORBIDDEN: &str = "/queue/forbidden";

/// The passcode of every login.
pub(crate) const PASSCODE: &str = "hush";

/// Limits that no test reaches.
pub(crate) fn generous_limits() -> Limits {
    const LONG: Duration = Duration::from_secs(3600);
    let mut limits = Limits::SERVER;
    limits.max_outbox_len = usize::MAX;
    limits.connect_timeout = LONG;
    limits.disconnect_timeout = LONG;
    limits.close_timeout = LONG;
    limits
}

fn server() -> Server<Instant, u64> {
    let config = ServerConfig::new().limits(generous_limits());
    Server::new(config, Instant::now())
}

/// A broker with empty queues.
pub(crate) fn empty() -> BrokerApp {
    let heart_beat = HeartBeat { outgoing: 60_000, incoming: 60_000 };
    BrokerApp::new(ConnectResponse::new("1").heart_beat(heart_beat))
}

/// Runs a session over `socket`, from its start to its end.
pub(crate) fn serve(mut broker: BrokerApp, socket: TcpStream) -> Outcome<BrokerApp> {
    let mut driver = Driver::new(server(), socket)?;
    while let Some(event) = driver.next_event() {
        handle(&mut broker, event, driver.session());
    }
    Ok(broker)
}

pub(crate) fn handle(broker: &mut BrokerApp, event: Event<u64>, server: &mut Server<Instant, u64>) {
    let needs_answer = broker.process(server, event);
    let Some(request) = broker.log.frames.last().filter(|_| needs_answer) else { return };
    let has = |name, value| request.header(name).as_deref() == Some(value);
    let refused = ErrorResponse::new("access refused");
    if request.header("login").is_some() && !has("passcode", PASSCODE) {
        broker.fail(server, &refused);
    } else if has("destination", FORBIDDEN) {
        broker.fail(server, &refused.explanation("not for you:\nleave"));
    } else {
        // A MESSAGE comes before the RECEIPT of its SEND, and after that of SUBSCRIBE.
        broker.deliver_waiting(server);
        broker.confirm(server);
        broker.deliver_waiting(server);
    }
}

/// The destination and the body of each SEND.
pub(crate) fn sent(broker: &BrokerApp) -> Vec<(String, Bytes)> {
    let sends = broker.log.frames.iter().filter(|frame| frame.command() == Command::Send);
    sends
        .map(|frame| (frame.header("destination").unwrap_or_default().into(), frame.body().clone()))
        .collect()
}
