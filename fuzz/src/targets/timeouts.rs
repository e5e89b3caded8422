//! Runs a client or a server against a peer that is slow, silent or gone. The driver is never late, so
//! the model knows the exact time and reason of every timeout.

use alloc::collections::BTreeMap;
use core::time::Duration;

use bytes::Buf;
use stomp_proto::client::{self, ReceiptId, SendRequest};
use stomp_proto::server::{self, ConnectResponse};
use stomp_proto::{
    Client, ClientConfig, CloseReason, HeartBeat, HeartBeatTiming, Limits, Server, ServerConfig,
    Session,
};
use stomp_test::choices::Choices;
use stomp_test::driver::Driver;
use stomp_test::{beats, ms, receipt};

use super::rules::choose_timing;

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let mut choices = Choices::all(input);
    let is_client = choices.flip();
    let model = Model::choose(&mut choices, is_client);
    let limits = model.limits.clone();
    if is_client {
        let config = ClientConfig::new("h").heart_beat(model.ours).limits(limits);
        let config = config.receipt_timeout(model.receipt_timeout);
        simulate(Client::new(config, Duration::ZERO).unwrap(), model, choices);
    } else {
        let config = ServerConfig::new().limits(limits).strict_write_timeout(model.write_timeout);
        simulate(Server::new(config, Duration::ZERO), model, choices);
    }
}

/// Returns a duration on a coarse grid, so that deadlines often coincide.
fn duration(choices: &mut Choices<'_>) -> Duration {
    ms(50 + 50 * choices.below(128) as u64)
}

fn simulate<S: End>(session: S, model: Model, mut choices: Choices<'_>) {
    let mut simulation = Simulation { session, driver: Driver::NEW, model };
    simulation.turn();
    while let Some(step) = choices.next() {
        let Simulation { session, model, .. } = &mut simulation;
        if model.is_closed {
            break;
        }
        match step % 16 {
            0..=3 => simulation.wait(duration(&mut choices) / 4),
            4 | 5 => {
                session.receive(b"\n");
                model.last_input = model.now;
            }
            6 | 7 => {
                session.handle_partial_input();
                model.note_progress();
            }
            8..=11 => {
                let frame = S::next_frame(model, &mut choices);
                session.receive(frame.as_bytes());
                model.note_progress();
            }
            15 if choices.one_in(4) => {
                session.handle_write_failed();
                model.write_failed_at.get_or_insert(model.now);
            }
            _ => session.act(model, &mut choices),
        }
        simulation.turn();
    }
    simulation.wait(ms(30_000));
    assert_eq!(simulation.driver.is_finished(), simulation.model.is_closed);
}

/// What has happened so far, and the deadlines that the documentation derives from it.
#[derive(Debug)]
struct Model {
    limits: Limits,
    receipt_timeout: Duration,
    write_timeout: Duration,
    ours: HeartBeat,
    theirs: HeartBeat,
    timing: HeartBeatTiming,
    now: Duration,
    is_connected: bool,
    is_closed: bool,
    last_input: Duration,
    last_output: Duration,
    /// The time of the last input other than a heart-beat.
    last_progress: Duration,
    disconnected_at: Option<Duration>,
    write_failed_at: Option<Duration>,
    /// Whether the peer has stopped reading.
    is_stalled: bool,
    output_waits_since: Option<Duration>,
    /// The pending receipts, each with its deadline until it is reported as overdue.
    receipts: BTreeMap<ReceiptId, Option<Duration>>,
}

impl Model {
    fn choose(choices: &mut Choices<'_>, is_client: bool) -> Self {
        let limits = Limits {
            connect_timeout: duration(choices),
            disconnect_timeout: duration(choices),
            max_disconnect_timeout: duration(choices),
            close_timeout: duration(choices),
            max_idle_eols: usize::MAX,
            ..Limits::SERVER
        };
        let mut interval = || choices.pick(&[0, 100, 1000, 3000]);
        let ours = beats(interval(), interval());
        let theirs = beats(interval(), interval());
        Self {
            limits,
            receipt_timeout: duration(choices),
            write_timeout: duration(choices),
            ours,
            theirs,
            timing: HeartBeatTiming {
                timeout_intervals: if is_client { 3 } else { 2 },
                timeout_grace: ms(500),
                ..HeartBeatTiming::default()
            },
            now: Duration::ZERO,
            is_connected: false,
            is_closed: false,
            last_input: Duration::ZERO,
            last_output: Duration::ZERO,
            last_progress: Duration::ZERO,
            disconnected_at: None,
            write_failed_at: None,
            is_stalled: false,
            output_waits_since: None,
            receipts: BTreeMap::new(),
        }
    }

    fn note_progress(&mut self) {
        self.last_input = self.now;
        self.last_progress = self.now;
    }

    fn note_connected(&mut self) {
        self.is_connected = true;
        self.last_output = self.now;
    }

    /// Returns the interval of heart-beats in one direction (STOMP 1.2, "Heart-beating").
    fn interval(&self, sender: HeartBeat, receiver: HeartBeat) -> Option<Duration> {
        let is_agreed = sender.outgoing > 0 && receiver.incoming > 0;
        let is_running = is_agreed && self.is_connected && self.write_failed_at.is_none();
        is_running.then(|| ms(sender.outgoing.max(receiver.incoming).into()))
    }

    /// Returns when and why the session ends if nothing more happens.
    fn timeouts(&self) -> Vec<(Duration, CloseReason)> {
        let limits = &self.limits;
        let mut timeouts = Vec::new();
        let mut unanswered = CloseReason::TimedOut;
        if let Some(failed) = self.write_failed_at {
            // The peer may not have received the frame that it should answer.
            unanswered = CloseReason::Lost;
            timeouts.push((failed + limits.close_timeout, CloseReason::Lost));
        }
        if !self.is_connected {
            timeouts.push((limits.connect_timeout, unanswered.clone()));
        }
        if let Some(start) = self.disconnected_at {
            let stalled = start.max(self.last_progress) + limits.disconnect_timeout;
            let latest = start + limits.max_disconnect_timeout.max(limits.disconnect_timeout);
            timeouts.push((stalled.min(latest), unanswered));
        }
        if let Some(since) = self.output_waits_since {
            timeouts.push((since + self.write_timeout, CloseReason::TimedOut));
        }
        if let Some(interval) = self.interval(self.theirs, self.ours) {
            let silence = self.timing.timeout_intervals * interval + self.timing.timeout_grace;
            timeouts.push((self.last_input + silence, CloseReason::PeerSilent));
        }
        timeouts
    }

    fn close(&mut self, reason: CloseReason) {
        assert!(!self.is_closed, "closed twice");
        let timeout = (self.now, reason);
        assert!(self.timeouts().contains(&timeout), "unexpected {timeout:?}: {self:?}");
        self.is_closed = true;
    }

    /// Checks an open session that has written `output` and has nothing left to do now.
    fn check(&mut self, output: &[u8], has_unwritten: bool) {
        if self.output_waits_since.is_some() {
            // No heart-beat could have been written in the meantime.
            self.last_output = self.now;
        }
        if has_unwritten {
            self.output_waits_since.get_or_insert(self.now);
        } else {
            self.output_waits_since = None;
        }
        let mut deadlines = self.receipts.values().flatten();
        assert!(deadlines.all(|due| *due > self.now), "a receipt is overdue: {self:?}");
        assert!(self.timeouts().iter().all(|(due, _)| *due > self.now), "still open: {self:?}");
        match self.interval(self.ours, self.theirs) {
            Some(interval) if self.disconnected_at.is_none() => {
                assert!(self.now <= self.last_output + interval, "a late heart-beat: {self:?}");
            }
            _ => assert_ne!(output, b"\n", "an unwanted heart-beat: {self:?}"),
        }
        if !output.is_empty() {
            assert_eq!(self.write_failed_at, None, "output after a failed write");
            self.last_output = self.now;
        }
    }
}

struct Simulation<S> {
    session: S,
    driver: Driver,
    model: Model,
}

impl<S: End> Simulation<S> {
    /// Does everything that can be done at the current time.
    fn turn(&mut self) {
        let Self { session, driver, model } = self;
        let mut output = Vec::new();
        loop {
            while let Some(event) = session.poll_event(model.now) {
                session.handle(event, model);
            }
            let _ = driver.io(session, model.now);
            let len = if model.is_stalled { 0 } else { session.outbox().remaining() };
            output.extend(session.outbox().copy_to_bytes(len));
            if len == 0 && driver.deadline().is_none_or(|due| due > model.now) {
                break;
            }
        }
        if !model.is_closed {
            model.check(&output, !session.outbox().is_empty());
        }
    }

    /// Lets time pass, and wakes up at each deadline that the session asks for.
    fn wait(&mut self, time: Duration) {
        let end = self.model.now + time;
        while self.model.now < end {
            self.model.now = self.driver.deadline().map_or(end, |due| due.min(end));
            self.turn();
        }
    }
}

/// What differs between a client and a server.
trait End: Session<Instant = Duration> {
    /// Returns a valid frame for the peer to send.
    fn next_frame(model: &Model, choices: &mut Choices<'_>) -> String;

    fn handle(&mut self, event: Self::Event, model: &mut Model);

    /// Does something that starts or stops a timer which only this end has.
    fn act(&mut self, model: &mut Model, choices: &mut Choices<'_>);
}

impl End for Client<Duration> {
    fn next_frame(model: &Model, choices: &mut Choices<'_>) -> String {
        if !model.is_connected {
            return format!("CONNECTED\nversion:1.2\nheart-beat:{}\n\n\0", model.theirs);
        }
        match model.receipts.keys().nth(choices.below(4)) {
            Some(id) => receipt(&id.to_string()),
            None => receipt("untracked"),
        }
    }

    fn handle(&mut self, event: client::Event, model: &mut Model) {
        use client::Event;
        match event {
            Event::Connected(_) => model.note_connected(),
            Event::Receipt(id) => assert!(model.receipts.remove(&id).is_some()),
            Event::ReceiptOverdue(id) => {
                assert_eq!(model.receipts.insert(id, None), Some(Some(model.now)), "{model:?}");
            }
            Event::UnknownReceipt(id) => assert_eq!(id, "untracked"),
            Event::Closed(reason) => model.close(reason),
            Event::Message(message) => panic!("unexpected {message:?}"),
        }
        let unconfirmed = self.unconfirmed().map(|request| request.receipt);
        assert!(unconfirmed.eq(model.receipts.keys().copied()), "{model:?}");
    }

    fn act(&mut self, model: &mut Model, choices: &mut Choices<'_>) {
        let is_open = model.disconnected_at.is_none() && model.write_failed_at.is_none();
        let request = SendRequest::new("/q");
        let result = match choices.below(8) {
            7 => self.disconnect(model.now).map(|()| model.disconnected_at = Some(model.now)),
            5 | 6 => self.send(&request.untracked_receipt("untracked")),
            _ => {
                let id = self.next_receipt();
                self.send(&request.receipt(id)).map(|()| {
                    model.receipts.insert(id, Some(model.now + model.receipt_timeout));
                })
            }
        };
        assert_eq!(result.is_ok(), model.is_connected && is_open, "{result:?}: {model:?}");
        if choices.one_in(4) {
            model.timing = choose_timing(choices);
            self.set_heart_beat_timing(model.timing);
            // The peer's timeout restarts.
            model.last_input = model.now;
        }
    }
}

impl End for Server<Duration, u64> {
    fn next_frame(model: &Model, choices: &mut Choices<'_>) -> String {
        if !model.is_connected {
            return format!("CONNECT\naccept-version:1.2\nheart-beat:{}\n\n\0", model.theirs);
        }
        let receipt = choices.pick(&["", "receipt:r\n"]);
        format!("SEND\ndestination:/q\n{receipt}\n\0")
    }

    fn handle(&mut self, event: server::Event<u64>, model: &mut Model) {
        use server::Event;
        match event {
            Event::Connect { responder, .. } => {
                self.accept(responder, &ConnectResponse::new("s").heart_beat(model.ours)).unwrap();
                model.note_connected();
            }
            Event::Send { responder, .. } => self.confirm(responder),
            Event::Closed { reason, .. } => model.close(reason),
            other => panic!("unexpected {other:?}"),
        }
    }

    fn act(&mut self, model: &mut Model, choices: &mut Choices<'_>) {
        model.is_stalled = choices.flip();
    }
}
