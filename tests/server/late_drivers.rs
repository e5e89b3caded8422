//! Random drivers that are late, with both ends: no healthy peer is cut off, and every other one is.

use core::time::Duration;

use bytes::Buf;
use stomp_proto::server::{ConnectResponse, Event};
use stomp_proto::{CloseReason, HeartBeat, Io, ServerConfig, Session, client};
use stomp_test::client_end::{ClientEnd, config};
use stomp_test::ms;
use stomp_test::rng::Rng;
use stomp_test::server_end::ServerEnd;

const INTERVAL: Duration = Duration::from_secs(5);
const LONGEST_SLEEP: Duration = Duration::from_secs(15);
const SEEDS: u64 = 100;

/// What a driver does when several things are ready.
#[derive(Clone, Copy, Debug)]
enum Select {
    ReadsFirst,
    WritesFirst,
    /// Any of them. When the timer wins, it reads once more.
    Unbiased,
}

/// Where a driver loses time, in one turn of six.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Sleeps {
    Never,
    InHandlers,
    BeforePollIo,
}

#[derive(Clone, Copy, Debug)]
struct Driver {
    select: Select,
    sleeps: Sleeps,
    seed: u64,
}

/// A peer that sends one byte again and again.
#[derive(Clone, Copy)]
struct Peer {
    byte: u8,
    every: Duration,
    until: Duration,
}

const BEATS: Peer = Peer { byte: b'\n', every: INTERVAL, until: Duration::MAX };
const DRIPS: Peer = Peer { byte: b'x', every: Duration::from_millis(900), until: Duration::MAX };

/// When and why a session has ended; `None`: it lives after five minutes.
type End = Option<(Duration, CloseReason)>;

fn drivers() -> impl Iterator<Item = Driver> {
    let selects = [Select::ReadsFirst, Select::WritesFirst, Select::Unbiased];
    let sleeps = [Sleeps::Never, Sleeps::InHandlers, Sleeps::BeforePollIo];
    let kinds = selects.into_iter().flat_map(move |select| sleeps.map(|sleeps| (select, sleeps)));
    kinds.flat_map(|(select, sleeps)| (0..SEEDS).map(move |seed| Driver { select, sleeps, seed }))
}

impl Driver {
    fn run<S: Session<Instant = Duration>>(
        self,
        session: &mut S,
        peer: Peer,
        reason: fn(S::Event) -> CloseReason,
    ) -> End {
        let mut rng = Rng::new(self.seed);
        let (mut now, mut next_byte) = (Duration::ZERO, peer.every);
        while now < ms(300_000) {
            for place in [Sleeps::InHandlers, Sleeps::BeforePollIo] {
                if let Some(event) = session.poll_event(now) {
                    return Some((now, reason(event)));
                }
                if self.sleeps == place && rng.below(6) == 0 {
                    now += Duration::from_nanos(rng.below(LONGEST_SLEEP.as_secs() * 1_000_000_000));
                }
            }
            let Io::Wait { read, write, deadline } = session.poll_io(now) else {
                panic!("{self:?}")
            };
            let input = Some(next_byte).filter(|at| read && *at <= peer.until);
            let ready = [input, write.then_some(now), deadline].into_iter().flatten().min();
            now = now.max(ready.expect("something to wait for"));
            let has_input = input.is_some_and(|at| at <= now);
            let writes = match self.select {
                Select::ReadsFirst => write && !has_input,
                Select::WritesFirst => write,
                Select::Unbiased => write && rng.below(2) == 0,
            };
            if writes {
                session.outbox().advance(usize::MAX);
            }
            while !writes && has_input && next_byte <= now.min(peer.until) {
                session.receive(&[peer.byte]);
                next_byte += peer.every;
            }
        }
        None
    }

    fn server(self, mut broker: ServerEnd, peer: Peer) -> End {
        self.run(&mut broker.server, peer, |event| match event {
            Event::Closed { reason, .. } => reason,
            event => panic!("{event:?}"),
        })
    }

    fn client(self, mut app: ClientEnd, peer: Peer) -> End {
        self.run(&mut app.client, peer, |event| match event {
            client::Event::Closed(reason) => reason,
            event => panic!("{event:?}"),
        })
    }

    /// A prompt driver ends the session at `due`. A late one needs no more than its eight looks.
    fn assert_ends(self, end: End, due: Duration, expected: &CloseReason) {
        let (at, reason) = end.unwrap_or_else(|| panic!("{self:?}: no end"));
        let late = if self.sleeps == Sleeps::Never { ms(0) } else { (LONGEST_SLEEP + ms(100)) * 9 };
        assert_eq!(reason, *expected, "{self:?}");
        assert!((due..=due + late).contains(&at), "{self:?}: {at:?}");
    }
}

/// A server with heart-beats in both directions, which has received `start` behind CONNECT.
fn server(start: &str) -> ServerEnd {
    let mut broker = ServerEnd::new(ServerConfig::new());
    broker.feed(format!("CONNECT\naccept-version:1.2\nhost:h\nheart-beat:5000,5000\n\n\0{start}"));
    broker.events();
    broker.accept(&ConnectResponse::new("s").heart_beat(HeartBeat::every(INTERVAL)));
    broker
}

/// The same for a client.
fn client(start: &str) -> ClientEnd {
    let mut app = ClientEnd::new(config().heart_beat(HeartBeat::every(INTERVAL)));
    app.connects(format!("CONNECTED\nversion:1.2\nheart-beat:5000,5000\n\n\0{start}"));
    app
}

#[test]
fn a_peer_that_beats_as_agreed_or_drips_a_body_is_never_cut_off() {
    for driver in drivers() {
        assert_eq!(driver.server(server(""), BEATS), None, "{driver:?}");
        assert_eq!(driver.client(client(""), BEATS), None, "{driver:?}");
        assert_eq!(driver.server(server("SEND\n\n"), DRIPS), None, "{driver:?}");
    }
}

#[test]
fn a_peer_that_falls_silent_is_found_out() {
    let peer = Peer { until: ms(30_000), ..BEATS };
    for driver in drivers() {
        for end in [driver.server(server(""), peer), driver.client(client(""), peer)] {
            driver.assert_ends(end, ms(40_500), &CloseReason::PeerSilent);
        }
    }
}

#[test]
fn a_peer_that_drips_does_not_stretch_a_total_limit() {
    for driver in drivers() {
        let mut broker = ServerEnd::new(ServerConfig::new());
        broker.feed("CONNECT\nlogin:");
        driver.assert_ends(driver.server(broker, DRIPS), ms(10_000), &CloseReason::TimedOut);
        let mut app = client("MESSAGE\n\n");
        app.disconnect();
        driver.assert_ends(driver.client(app, DRIPS), ms(60_000), &CloseReason::TimedOut);
    }
}
