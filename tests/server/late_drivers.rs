//! Runs both ends with drivers that wake late at random. A healthy peer must never time out, and a dead
//! one must.

use stomp_test::client_end::{ClientEnd, config};

use crate::prelude::*;

const INTERVAL: Duration = Duration::from_secs(5);
const LONGEST_SLEEP: Duration = Duration::from_secs(15);

/// What a driver does when several things are ready.
#[derive(Clone, Copy, Debug)]
enum Select {
    ReadsFirst,
    WritesFirst,
    /// Picks at random. If the timer wins, it still reads once.
    Unbiased,
}

/// Where a driver is delayed, in one turn of six.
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

const HEART_BEATS: Peer = Peer { byte: b'\n', every: INTERVAL, until: Duration::MAX };
const SLOW_BODY: Peer =
    Peer { byte: b'x', every: Duration::from_millis(900), until: Duration::MAX };

/// When and why a session closed, or `None` if it is still open after five minutes.
type Ending = Option<(Duration, String)>;

fn drivers() -> impl Iterator<Item = Driver> {
    let selects = [Select::ReadsFirst, Select::WritesFirst, Select::Unbiased];
    let sleeps = [Sleeps::Never, Sleeps::InHandlers, Sleeps::BeforePollIo];
    let kinds = selects.into_iter().flat_map(move |select| sleeps.map(|sleeps| (select, sleeps)));
    let seeds = quick_or_full(10, 100);
    kinds.flat_map(move |(select, sleeps)| {
        (0..seeds).map(move |seed| Driver { select, sleeps, seed })
    })
}

impl Driver {
    fn run(self, mut end: impl End, peer: Peer) -> Ending {
        let mut rng = Rng::with_seed(self.seed);
        let (mut now, mut next_byte) = (Duration::ZERO, peer.every);
        while now < ms(300_000) {
            for place in [Sleeps::InHandlers, Sleeps::BeforePollIo] {
                *end.parts().2 = now;
                if let Some(event) = end.next_event() {
                    return Some((now, event));
                }
                if self.sleeps == place && rng.u64(..6) == 0 {
                    now += Duration::from_nanos(rng.u64(..LONGEST_SLEEP.as_secs() * 1_000_000_000));
                }
            }
            let session = end.parts().0;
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
                Select::Unbiased => write && rng.bool(),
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

    /// A prompt driver closes the session at `due`. A late one may also use up to eight grace periods.
    fn assert_ends(self, end: Ending, due: Duration, expected: &str) {
        let (at, reason) = end.unwrap_or_else(|| panic!("{self:?}: the session did not close"));
        let late = if self.sleeps == Sleeps::Never { ms(0) } else { (LONGEST_SLEEP + ms(100)) * 9 };
        assert_eq!(reason.split(' ').nth(1), Some(expected), "{self:?}");
        assert!((due..=due + late).contains(&at), "{self:?}: {at:?}");
    }
}

/// A server with heart-beats in both directions, which has received `start` after the handshake.
fn server(start: &str) -> ServerEnd {
    let mut broker = ServerEnd::with_heart_beats(ServerConfig::new(), "5000,5000", "5000,5000");
    broker.feed(start);
    broker
}

/// The same for a client.
fn client(start: &str) -> ClientEnd {
    let mut app =
        ClientEnd::with_heart_beats(config().heart_beat(HeartBeat::every(INTERVAL)), "5000,5000");
    app.feed(start);
    app
}

#[test]
fn heart_beats_or_a_slow_body_prevent_a_timeout() {
    for driver in drivers() {
        assert_eq!(driver.run(server(""), HEART_BEATS), None, "{driver:?}");
        assert_eq!(driver.run(client(""), HEART_BEATS), None, "{driver:?}");
        assert_eq!(driver.run(server("SEND\n\n"), SLOW_BODY), None, "{driver:?}");
    }
}

#[test]
fn silent_peer_times_out() {
    let peer = Peer { until: ms(30_000), ..HEART_BEATS };
    for driver in drivers() {
        driver.assert_ends(driver.run(server(""), peer), ms(40_500), "PeerSilent");
        driver.assert_ends(driver.run(client(""), peer), ms(45_500), "PeerSilent");
    }
}

#[test]
fn slow_input_does_not_extend_a_total_timeout() {
    for driver in drivers() {
        let mut broker = ServerEnd::default();
        broker.feed("CONNECT\nlogin:");
        driver.assert_ends(driver.run(broker, SLOW_BODY), ms(10_000), "TimedOut");
        let mut app = client("MESSAGE\n\n");
        app.disconnect();
        driver.assert_ends(driver.run(app, SLOW_BODY), ms(60_000), "TimedOut");
    }
}
