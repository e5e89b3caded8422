//! The soak test's broker. It numbers incoming messages, and keeps counts because a log would grow.

use crate::prelude::*;
use core::mem::take;

/// The queues that are consumed in the modes `auto`, `client` and `client-individual`.
pub(crate) const DESTINATIONS: [&str; 3] = ["/auto", "/client", "/individual"];

#[derive(Debug)]
pub(crate) struct Broker {
    pub(crate) app: BrokerApp,
    /// Whether the broker chooses delivery ids instead of letting the session generate them.
    chooses_ids: bool,
    /// The highest number received in each series: plain messages, and messages in transactions.
    pub(crate) highest: [u64; 2],
    pub(crate) counts: Counts,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    /// All received messages, including duplicates.
    pub(crate) received: u64,
    pub(crate) duplicates: u64,
    pub(crate) delivered: u64,
    pub(crate) returned: u64,
    /// Settled by being delivered in `auto` mode.
    pub(crate) auto_acked: u64,
    pub(crate) acked: u64,
    pub(crate) nacked: u64,
    /// How often the client read too slowly.
    pub(crate) full_count: u64,
}

impl Broker {
    pub(crate) fn new(plan: &Plan) -> Self {
        let mut app = BrokerApp::new(ConnectResponse::new("s").heart_beat(plan.server));
        app.relays = false;
        app.returns_on_unsubscribe = true;
        Self { app, chooses_ids: plan.chooses_ids, highest: [0; 2], counts: Counts::default() }
    }

    /// Queues a message and asserts that none was skipped. Each series is sent in order, and after a
    /// reconnect the client resends from its first unconfirmed message.
    fn receive(&mut self, frame: &Frame) {
        let body = core::str::from_utf8(frame.body()).expect("text");
        let series = usize::from(body.starts_with('t'));
        let number: u64 = body.trim_matches(['p', 't', ' ']).parse().expect("a number");
        assert!(number <= self.highest[series] + 1, "{body} came after {}", self.highest[series]);
        self.counts.duplicates += u64::from(number <= self.highest[series]);
        self.highest[series] = self.highest[series].max(number);
        self.counts.received += 1;
        let number = self.counts.received;
        let mut delivery = Delivery::relay_frame(frame).header("number", number.to_string());
        if self.chooses_ids {
            delivery = delivery.message_id(&format!("m{number}")).ack_id(&format!("t{number}"));
        }
        self.app.publish(&frame.header("destination").expect("a destination"), delivery.build());
    }

    /// Moves the log into the counts. Returns the messages that the client has settled since the last call.
    pub(crate) fn count(&mut self) -> Vec<u64> {
        let (log, counts) = (take(&mut self.app.log), &mut self.counts);
        let settled: Vec<_> = log.settled.into_iter().flat_map(|(_, numbers)| numbers).collect();
        let acked = settled.len() - log.nacked.len();
        counts.delivered += log.delivered.len() as u64;
        counts.returned += log.returned.len() as u64;
        counts.auto_acked += (log.acked.len() - acked) as u64;
        counts.acked += acked as u64;
        counts.nacked += log.nacked.len() as u64;
        counts.full_count += log.full_count;
        settled
    }

    /// Asserts that every message is settled and that the counts add up. Drops ended subscribers.
    pub(crate) fn check_idle(&mut self) {
        self.app.subscribers.retain(|subscriber| !subscriber.has_ended);
        self.app.subscribers.shrink_to_fit();
        let counts = self.counts;
        let settled = counts.auto_acked + counts.acked + counts.nacked;
        assert_eq!(settled, counts.received, "each message must be settled once");
        assert_eq!(
            settled + counts.returned,
            counts.delivered,
            "each delivery must be settled or returned once"
        );
        assert_eq!(self.highest[0] + self.highest[1] + counts.duplicates, counts.received);
    }
}

impl Application<Server> for Broker {
    fn handle(&mut self, server: &mut Server, event: server::Event<u64>, _: Duration) {
        let needs_answer = self.app.process(server, event);
        for frame in take(&mut self.app.log.frames) {
            if frame.command() == Command::Send {
                self.receive(&frame);
            }
        }
        if needs_answer {
            self.app.confirm(server);
        }
    }

    fn resume(&mut self, server: &mut Server) {
        self.app.deliver_waiting(server);
    }
}
