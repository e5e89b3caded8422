//! Both ends of a session over a day: their driver, what happens to them, and the sessions after it.

use crate::prelude::*;
use crate::work::Work;

/// Behind so much of every hour nothing new happens until the next.
const ACTIVE: Duration = Duration::from_secs(45 * 60);

#[derive(Debug)]
pub(crate) struct Pair {
    pub(crate) plan: Plan,
    rng: Rng,
    pub(crate) client: Client,
    client_driver: Driver,
    pub(crate) server: Server,
    server_driver: Driver,
    pub(crate) work: Work,
    pub(crate) broker: Broker,
    /// From the client to the server.
    pub(crate) up: Pipe,
    pub(crate) down: Pipe,
    /// When something happens next.
    happens: Duration,
    /// The application takes no events before.
    paused_until: Option<Duration>,
    reconnect_at: Option<Duration>,
    is_silenced: bool,
    /// Sessions that ended.
    pub(crate) ended: u64,
    /// Ends because the peer was silent.
    pub(crate) silence_ends: u64,
    /// The pace of either direction at an earlier time.
    pub(crate) watched: [Option<Pace>; 2],
}

impl Pair {
    pub(crate) fn new(number: u64, now: Duration) -> Self {
        let plan = Plan::new(number);
        let mut rng = Rng::new(number.wrapping_mul(0xD134_2543_DE82_EF95));
        let client = Client::new(config(&plan), now).expect("a sound configuration");
        let server = Server::new(server_config(&plan), now);
        let [up, down] = pipes(&plan, &mut rng);
        let (broker, work) = (Broker::new(&plan), Work::new(&plan));
        // All have their first messages in the first minutes.
        let happens = now + ms(1000 + rng.below(600_000));
        Self {
            plan,
            rng,
            client,
            client_driver: Driver::NEW,
            server,
            server_driver: Driver::NEW,
            work,
            broker,
            up,
            down,
            happens,
            paused_until: None,
            reconnect_at: None,
            is_silenced: false,
            ended: 0,
            silence_ends: 0,
            watched: [None; 2],
        }
    }

    /// Does all that can be done at this time; when there will be more to do.
    pub(crate) fn step(&mut self, now: Duration) -> Duration {
        if self.reconnect_at.is_some_and(|at| at <= now) {
            self.reconnect(now);
        }
        if self.paused_until.is_some_and(|at| at <= now) {
            self.paused_until = None;
            self.work.is_paused = false;
        }
        if self.work.flush_at.is_some_and(|at| at <= now) {
            self.work.flush(&mut self.client);
        }
        if self.happens <= now {
            self.happen(now);
        }
        while self.turn_of_client(now) | self.turn_of_server(now) {}
        let is_over = self.work.app.closed.is_some() && self.broker.app.closed.is_some();
        if is_over && self.reconnect_at.is_none() {
            self.ended += 1;
            self.reconnect_at = Some(now + ms(1 + self.rng.below(5000)));
        }
        let next = self.next();
        assert!(next > now, "at {now:?} something is left to be done at {next:?}");
        next
    }

    fn next(&self) -> Duration {
        let up = self.up.next_arrival().filter(|_| self.server_driver.wants_read());
        let down = self.down.next_arrival().filter(|_| self.client_driver.wants_read());
        let deadlines = [self.client_driver.deadline(), self.server_driver.deadline()];
        let own = [self.paused_until, self.reconnect_at, self.work.flush_at];
        let others = [up, down].into_iter().chain(deadlines).chain(own);
        others.flatten().fold(self.happens, Duration::min)
    }

    fn turn_of_client(&mut self, now: Duration) -> bool {
        let (was_connected, was_closed) = (self.work.is_connected, self.work.app.closed.is_some());
        let Self { client, client_driver, work, up, down, .. } = self;
        let is_busy = turn(client, client_driver, work, down, up, now);
        if let Some(reason) = self.work.app.closed.clone().filter(|_| !was_closed) {
            self.check_end_of_client(&reason, now);
        }
        if self.work.is_connected && !was_connected {
            let interval = self.client.heart_beat().outgoing;
            self.up.pace = interval.map(|interval| Pace::new(interval, now));
        }
        is_busy
    }

    fn turn_of_server(&mut self, now: Duration) -> bool {
        let was_closed = self.broker.app.closed.is_some();
        let Self { server, server_driver, broker, up, down, .. } = self;
        let is_busy = turn(server, server_driver, broker, up, down, now);
        for number in self.broker.count() {
            assert!(self.work.has_settled(number), "nobody settled {number}");
        }
        if self.broker.app.client.take().is_some() {
            let interval = self.server.heart_beat().outgoing;
            self.down.pace = interval.map(|interval| Pace::new(interval, now));
        }
        if let Some(reason) = self.broker.app.closed.as_ref().filter(|_| !was_closed) {
            if *reason == CloseReason::PeerSilent {
                let interval = self.server.heart_beat().incoming;
                check_silence(&self.up, interval, self.is_silenced, now);
                self.silence_ends += 1;
            }
            self.down.pace = None;
        }
        is_busy
    }

    fn check_end_of_client(&mut self, reason: &CloseReason, now: Duration) {
        if *reason == CloseReason::PeerSilent {
            let interval = self.client.heart_beat().incoming;
            check_silence(&self.down, interval, self.is_silenced, now);
            self.silence_ends += 1;
        }
        for row in [0, 1] {
            let first = self.work.not_written[row].take().unwrap_or(u64::MAX);
            assert!(first > self.broker.highest[row], "{first} arrived but was not written");
        }
        self.up.pace = None;
    }

    // ---- what happens

    fn happen(&mut self, now: Duration) {
        self.happens = self.later(now);
        if !self.work.is_connected || self.paused_until.is_some() {
            return;
        }
        self.work.send(&mut self.client);
        match self.rng.below(8) {
            _ if self.plan.renews => (0..9).for_each(|of| {
                self.work.renew(&mut self.client, of % 3);
            }),
            1..=3 if self.plan.is_slow => {
                for _ in 0..8 {
                    self.work.send(&mut self.client);
                }
                self.paused_until = Some(now + Duration::from_secs(10 + self.rng.below(110)));
                self.work.is_paused = true;
            }
            4..=7 if self.plan.is_flaky => self.lose(now),
            _ => {}
        }
    }

    /// When something happens next, which is in the first part of an hour.
    fn later(&mut self, now: Duration) -> Duration {
        let Some(mut pace) = self.plan.pace else { return Duration::MAX };
        if self.plan.chooses_ids && now < HOUR {
            // Until as many ids are remembered as ever will be.
            pace /= 20;
        }
        let part = u32::try_from(500 + self.rng.below(1000)).expect("small");
        let at = now + pace * part / 1000;
        let into = ms(u64::try_from(at.as_millis()).expect("small") % 3_600_000);
        if into < ACTIVE {
            return at;
        }
        at.saturating_sub(into) + HOUR + ms(self.rng.below(600_000))
    }

    /// The connection is lost, one way or the other, or the client leaves.
    fn lose(&mut self, now: Duration) {
        // Some of it has left, and some of it has come.
        self.turn_of_client(now);
        match self.rng.below(4) {
            0 => self.work.leave(&mut self.client, now),
            1 | 3 if self.plan.may_fall_silent => {
                self.is_silenced = true;
                self.up.fall_silent();
                self.down.fall_silent();
            }
            2 => {
                self.work.send(&mut self.client);
                self.client.handle_lost();
                self.up.cut_in_half(now, Cut::Reset);
                self.down.fall_silent();
            }
            _ => {
                let cut = if self.rng.below(2) == 0 { Cut::Reset } else { Cut::End };
                self.up.cut_in_half(now, cut);
                self.down.cut_in_half(now, cut);
            }
        }
    }

    fn reconnect(&mut self, now: Duration) {
        self.client.reconnect(config(&self.plan), now).expect("a sound configuration");
        self.server = Server::new(server_config(&self.plan), now);
        (self.client_driver, self.server_driver) = (Driver::NEW, Driver::NEW);
        [self.up, self.down] = pipes(&self.plan, &mut self.rng);
        self.broker.app.start_session();
        (self.work.app.closed, self.reconnect_at, self.is_silenced) = (None, None, false);
    }

    // ---- at rest

    /// Nothing is under way and nothing is owed; both ends agree on what was settled.
    pub(crate) fn rest(&mut self, now: Duration) {
        assert!(self.client.poll_event(now).is_none() && self.server.poll_event(now).is_none());
        assert!(self.client.outbox().is_empty() && self.server.outbox().is_empty());
        assert!(self.work.is_connected && self.paused_until.is_none(), "{self:?}");
        assert_eq!((self.client.unconfirmed().count(), self.server.unacknowledged()), (0, 0));
        for pipe in [&mut self.up, &mut self.down] {
            pipe.rest();
            let is_on_time = pipe.pace.is_none_or(|pace| now <= pace.last + pace.after);
            assert!(is_on_time, "a heart-beat is missing");
        }
        self.broker.rest();
        let [sent, received, settled] = self.work.rest();
        let Counts { taken, again, delivered, acked, nacked, .. } = self.broker.counts;
        assert_eq!(sent + again, taken, "{:?}", self.plan);
        assert_eq!(settled, acked + nacked, "{:?}", self.plan);
        assert!(received <= delivered && (self.ended > 0 || received == delivered));
    }
}

/// A silent peer is noticed exactly when two intervals and half a second have passed.
fn check_silence(pipe: &Pipe, interval: Option<Duration>, is_silenced: bool, now: Duration) {
    assert!(is_silenced, "no peer was silent until {now:?}");
    let interval = interval.expect("heart-beats were agreed on");
    assert_eq!(now, pipe.last_read() + 2 * interval + ms(500));
}

fn config(plan: &Plan) -> ClientConfig {
    let mut limits = limits(plan);
    if plan.renews {
        // As many subscriptions that have ended are remembered.
        limits.max_subscriptions = 8;
    }
    ClientConfig::new("h").versions(plan.version).heart_beat(plan.client).limits(limits)
}

fn server_config(plan: &Plan) -> ServerConfig {
    let mut limits = limits(plan);
    if plan.is_slow {
        limits.max_outbox_len = 10_000;
    }
    ServerConfig::new().limits(limits)
}

fn limits(plan: &Plan) -> Limits {
    let mut limits = Limits::SERVER;
    if plan.is_slow {
        limits.max_inbox_len = 2000;
    }
    limits
}

fn pipes(plan: &Plan, rng: &mut Rng) -> [Pipe; 2] {
    let capacity = if plan.is_slow { 4000 } else { 64 << 10 };
    let jitter = ms(plan.jitter);
    let mut pipe = || {
        let pipe = Pipe::new(plan.latency, capacity, Chunking::Writes);
        pipe.without_record().jitter(jitter, rng.below(u64::MAX))
    };
    [pipe(), pipe()]
}
