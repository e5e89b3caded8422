//! Drives one client and its server through the day, including faults and reconnects.

use crate::prelude::*;
use crate::workload::Workload;

/// Actions start only in this first part of each hour, so that all pairs are idle at the full hour.
const ACTIVE: Duration = Duration::from_mins(45);

#[derive(Debug)]
pub(crate) struct Pair {
    pub(crate) plan: Plan,
    rng: Rng,
    pub(crate) client: Client,
    client_driver: Driver,
    pub(crate) server: Server,
    server_driver: Driver,
    pub(crate) workload: Workload,
    pub(crate) broker: Broker,
    /// From the client to the server.
    pub(crate) up: Pipe,
    pub(crate) down: Pipe,
    next_action_at: Duration,
    /// The client's application polls no events until this time.
    paused_until: Option<Duration>,
    reconnect_at: Option<Duration>,
    is_silenced: bool,
    pub(crate) closed_sessions: u64,
    pub(crate) heart_beat_timeouts: u64,
    /// The heart-beat counters of both directions after the first hour.
    pub(crate) baseline: [Option<HeartBeatCheck>; 2],
}

impl Pair {
    pub(crate) fn new(number: u64, now: Duration) -> Self {
        let plan = Plan::new(number);
        // Forked, so that it does not repeat the numbers of the plan.
        let mut rng = Rng::with_seed(number).fork();
        let client = Client::new(config(&plan), now).expect("a valid configuration");
        let server = Server::new(server_config(&plan), now);
        let [up, down] = pipes(&plan, &mut rng);
        let (broker, workload) = (Broker::new(&plan), Workload::new(&plan));
        // Every pair sends its first messages within about ten minutes.
        let next_action_at = now + ms(rng.u64(1000..601_000));
        Self {
            plan,
            rng,
            client,
            client_driver: Driver::NEW,
            server,
            server_driver: Driver::NEW,
            workload,
            broker,
            up,
            down,
            next_action_at,
            paused_until: None,
            reconnect_at: None,
            is_silenced: false,
            closed_sessions: 0,
            heart_beat_timeouts: 0,
            baseline: [None; 2],
        }
    }

    /// Does everything that is due, and returns when to call it again.
    pub(crate) fn step(&mut self, now: Duration) -> Duration {
        if self.reconnect_at.is_some_and(|at| at <= now) {
            self.reconnect(now);
        }
        if self.paused_until.is_some_and(|at| at <= now) {
            self.paused_until = None;
            self.workload.is_paused = false;
        }
        if self.workload.flush_at.is_some_and(|at| at <= now) {
            self.workload.flush(&mut self.client);
        }
        if self.next_action_at <= now {
            self.act(now);
        }
        while self.client_turn(now) | self.server_turn(now) {}
        let is_over = self.workload.app.closed.is_some() && self.broker.app.closed.is_some();
        if is_over && self.reconnect_at.is_none() {
            self.closed_sessions += 1;
            self.reconnect_at = Some(now + ms(self.rng.u64(1..=5000)));
        }
        let next = self.next();
        assert!(next > now, "at {now:?} work is still due at {next:?}");
        next
    }

    fn next(&self) -> Duration {
        let up = self.up.next_arrival().filter(|_| self.server_driver.wants_read());
        let down = self.down.next_arrival().filter(|_| self.client_driver.wants_read());
        let deadlines = [self.client_driver.deadline(), self.server_driver.deadline()];
        let own = [self.paused_until, self.reconnect_at, self.workload.flush_at];
        let others = [up, down].into_iter().chain(deadlines).chain(own);
        others.flatten().fold(self.next_action_at, Duration::min)
    }

    fn client_turn(&mut self, now: Duration) -> bool {
        let (was_connected, was_closed) =
            (self.workload.is_connected, self.workload.app.closed.is_some());
        let Self { client, client_driver, workload, up, down, .. } = self;
        let is_busy = turn(client, client_driver, workload, down, up, now);
        if let Some(reason) = self.workload.app.closed.clone().filter(|_| !was_closed) {
            self.check_client_close(&reason, now);
        }
        if self.workload.is_connected && !was_connected {
            let interval = self.client.heart_beat().outgoing;
            self.up.heart_beat_check = interval.map(|interval| HeartBeatCheck::new(interval, now));
        }
        is_busy
    }

    fn server_turn(&mut self, now: Duration) -> bool {
        let was_closed = self.broker.app.closed.is_some();
        let Self { server, server_driver, broker, up, down, .. } = self;
        let is_busy = turn(server, server_driver, broker, up, down, now);
        for number in self.broker.count() {
            assert!(self.workload.has_settled(number), "the client did not settle {number}");
        }
        if self.broker.app.client.take().is_some() {
            let interval = self.server.heart_beat().outgoing;
            self.down.heart_beat_check =
                interval.map(|interval| HeartBeatCheck::new(interval, now));
        }
        if let Some(reason) = self.broker.app.closed.as_ref().filter(|_| !was_closed) {
            if *reason == CloseReason::PeerSilent {
                let interval = self.server.heart_beat().incoming;
                check_silence(
                    &self.up,
                    interval.map(|interval| 2 * interval),
                    self.is_silenced,
                    now,
                );
                self.heart_beat_timeouts += 1;
            }
            self.down.heart_beat_check = None;
        }
        is_busy
    }

    fn check_client_close(&mut self, reason: &CloseReason, now: Duration) {
        if *reason == CloseReason::PeerSilent {
            let interval = self.client.heart_beat().incoming;
            check_silence(&self.down, interval.map(|interval| 3 * interval), self.is_silenced, now);
            self.heart_beat_timeouts += 1;
        }
        for series in [0, 1] {
            let first = self.workload.not_written[series].take().unwrap_or(u64::MAX);
            assert!(first > self.broker.highest[series], "{first} arrived but was not written");
        }
        self.up.heart_beat_check = None;
    }

    // ---- actions

    fn act(&mut self, now: Duration) {
        self.next_action_at = self.pick_action_time(now);
        if !self.workload.is_connected || self.paused_until.is_some() {
            return;
        }
        self.workload.send(&mut self.client);
        match self.rng.u64(..8) {
            _ if self.plan.resubscribes => (0..9).for_each(|index| {
                self.workload.resubscribe(&mut self.client, index % 3);
            }),
            1..=3 if self.plan.is_slow => {
                for _ in 0..8 {
                    self.workload.send(&mut self.client);
                }
                self.paused_until = Some(now + Duration::from_secs(self.rng.u64(10..120)));
                self.workload.is_paused = true;
            }
            4..=7 if self.plan.is_flaky => self.end_session(now),
            _ => {}
        }
    }

    /// Picks the time of the next action, within the active part of an hour.
    fn pick_action_time(&mut self, now: Duration) -> Duration {
        let Some(mut action_interval) = self.plan.action_interval else { return Duration::MAX };
        if self.plan.chooses_ids && now < HOUR {
            // Fill the server's table of remembered ids during the first hour, so that it does not count
            // as growth. This rate does so even if the first action comes after ten minutes.
            action_interval /= 40;
        }
        let per_mille = self.rng.u32(500..1500);
        let at = now + action_interval * per_mille / 1000;
        let into_hour = ms(u64::try_from(at.as_millis()).expect("small") % 3_600_000);
        if into_hour < ACTIVE {
            return at;
        }
        at.saturating_sub(into_hour) + HOUR + ms(self.rng.u64(..600_000))
    }

    /// Ends the session with a disconnect or one of several kinds of connection loss.
    fn end_session(&mut self, now: Duration) {
        // Write first, so that frames are in flight when the connection ends.
        self.client_turn(now);
        match self.rng.u64(..4) {
            0 => self.workload.disconnect(&mut self.client, now),
            1 | 3 if self.plan.may_lose_silently => {
                self.is_silenced = true;
                self.up.discard_silently();
                self.down.discard_silently();
            }
            2 => {
                self.workload.send(&mut self.client);
                self.client.handle_lost();
                self.up.cut_in_half(now, Cut::Reset);
                self.down.discard_silently();
            }
            _ => {
                let cut = if self.rng.bool() { Cut::Reset } else { Cut::End };
                self.up.cut_in_half(now, cut);
                self.down.cut_in_half(now, cut);
            }
        }
    }

    fn reconnect(&mut self, now: Duration) {
        self.client.reconnect(config(&self.plan), now).expect("a valid configuration");
        self.server = Server::new(server_config(&self.plan), now);
        self.client_driver = Driver::NEW;
        self.server_driver = Driver::NEW;
        [self.up, self.down] = pipes(&self.plan, &mut self.rng);
        self.broker.app.start_session();
        self.workload.app.closed = None;
        self.reconnect_at = None;
        self.is_silenced = false;
    }

    // ---- checks

    /// Asserts that nothing is in flight or pending, and that both ends agree on what was settled.
    pub(crate) fn check_idle(&mut self, now: Duration) {
        assert!(self.client.poll_event(now).is_none() && self.server.poll_event(now).is_none());
        assert!(self.client.outbox().is_empty() && self.server.outbox().is_empty());
        assert!(self.workload.is_connected && self.paused_until.is_none(), "{self:?}");
        assert_eq!((self.client.unconfirmed().count(), self.server.unacknowledged()), (0, 0));
        for pipe in [&mut self.up, &mut self.down] {
            pipe.shrink_when_idle();
            let is_on_time =
                pipe.heart_beat_check.is_none_or(|check| now <= check.last + check.after);
            assert!(is_on_time, "a heart-beat is missing");
        }
        self.broker.check_idle();
        let [sent, consumed, settled] = self.workload.check_idle();
        let Counts { received, duplicates, delivered, acked, nacked, .. } = self.broker.counts;
        assert_eq!(sent + duplicates, received, "{:?}", self.plan);
        assert_eq!(settled, acked + nacked, "{:?}", self.plan);
        assert!(consumed <= delivered && (self.closed_sessions > 0 || consumed == delivered));
    }
}

/// Asserts that the timeout came exactly `allowed` and half a second after the last read.
fn check_silence(pipe: &Pipe, allowed: Option<Duration>, is_silenced: bool, now: Duration) {
    assert!(is_silenced, "heart-beat timeout at {now:?} on a working connection");
    let allowed = allowed.expect("heart-beats were agreed on");
    assert_eq!(now, pipe.last_read() + allowed + ms(500));
}

fn config(plan: &Plan) -> ClientConfig {
    let mut limits = limits(plan);
    if plan.resubscribes {
        // This also limits how many ended subscriptions the client remembers.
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
        pipe.without_record().jitter(jitter, rng.u64(..))
    };
    [pipe(), pipe()]
}
