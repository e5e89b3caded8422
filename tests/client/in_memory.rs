//! `testing::Pair`, which the crate provides for its users' tests.

use stomp_proto::server::ConnectResponse;
use stomp_proto::testing::{Pair, PairEvent};

use crate::prelude::*;

const BEATS: HeartBeat = beats(1000, 1000);

/// Accepts and confirms everything until `until` ms. Returns each event with its time.
fn run(pair: &mut Pair<Duration>, until: u64) -> Vec<String> {
    let mut events = Vec::new();
    while let Some(event) = pair.next_event(ms(until)) {
        let mut record = |text: &str| events.push(format!("{} {text}", pair.now.as_millis()));
        match event {
            PairEvent::Server(server::Event::Connect { responder, .. }) => {
                pair.server
                    .accept(responder, &ConnectResponse::new("s").heart_beat(BEATS))
                    .unwrap();
            }
            PairEvent::Server(server::Event::Send { frame, .. }) => {
                record(&format!("{} bytes", frame.body().len()));
            }
            PairEvent::Server(server::Event::Disconnect { responder, .. }) => {
                pair.server.confirm(responder);
            }
            PairEvent::Server(server::Event::Closed { reason, .. }) => {
                record(&format!("server {reason:?}"));
            }
            PairEvent::Client(Event::Connected(_)) => record("connected"),
            PairEvent::Client(Event::Closed(reason)) => record(&format!("client {reason:?}")),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(pair.now, ms(until));
    events
}

fn connected() -> Pair<Duration> {
    let mut pair = Pair::new(config().heart_beat(BEATS), ServerConfig::new(), ms(0)).unwrap();
    assert_eq!(run(&mut pair, 0), ["0 connected"]);
    pair
}

#[test]
fn heart_beats_keep_a_pair_alive_until_it_disconnects() {
    let mut pair = connected();
    assert_eq!(run(&mut pair, 75_000), NOTHING);
    assert_eq!(pair.server.stats().line_ends_received, 100);
    pair.client.send(&SendRequest::new("/q").body(vec![1; 100_000])).unwrap();
    pair.client.disconnect(pair.now).unwrap();
    let events = ["75000 100000 bytes", "75000 server Disconnected", "75000 client Disconnected"];
    assert_eq!(run(&mut pair, 90_000), events);
}

#[test]
fn short_stall_delays_bytes_and_long_stall_times_out() {
    let mut pair = connected();
    pair.client.send(&SendRequest::new("/q")).unwrap();
    pair.is_stalled = true;
    assert_eq!(run(&mut pair, 1000), NOTHING);
    pair.is_stalled = false;
    assert_eq!(run(&mut pair, 1000), ["1000 0 bytes"]);
    pair.is_stalled = true;
    assert_eq!(run(&mut pair, 60_000), ["3500 server PeerSilent", "4500 client PeerSilent"]);
}

#[test]
fn pair_reconnects_after_one_end_loses_the_connection() {
    let mut pair = connected();
    pair.server.handle_lost();
    pair.client.send(&SendRequest::new("/q")).unwrap();
    assert_eq!(run(&mut pair, 10), ["0 server Lost", "0 client Lost"]);
    pair.client.reconnect(config(), pair.now).unwrap();
    pair.server = Server::new(ServerConfig::new(), pair.now);
    assert_eq!(run(&mut pair, 10), ["10 connected"]);
}

#[test]
fn eof_is_delayed_by_a_stall() {
    let mut pair = connected();
    pair.is_stalled = true;
    pair.client.receive(b"BEGIN\n\n\0");
    assert_eq!(run(&mut pair, 0), ["0 client Protocol(UnexpectedFrame(Begin))"]);
    pair.is_stalled = false;
    assert_eq!(run(&mut pair, 0), ["0 server Eof"]);
}
