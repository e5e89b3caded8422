//! The broker of a day: it numbers what a client sends, and keeps counts instead of a log.

use crate::prelude::*;
use core::mem::take;

/// Where messages are sent to: to be consumed in the modes auto, client and client-individual.
pub(crate) const DESTINATIONS: [&str; 3] = ["/auto", "/client", "/individual"];

#[derive(Debug)]
pub(crate) struct Broker {
    pub(crate) app: BrokerApp,
    /// Whether it chooses the ids of deliveries.
    chooses_ids: bool,
    /// The last of each row that was sent: outside of transactions, and in them.
    pub(crate) highest: [u64; 2],
    pub(crate) counts: Counts,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    /// All messages that came in, and those of them that had come before.
    pub(crate) taken: u64,
    pub(crate) again: u64,
    pub(crate) delivered: u64,
    pub(crate) returned: u64,
    /// In the mode auto, by being delivered.
    pub(crate) settled_at_once: u64,
    pub(crate) acked: u64,
    pub(crate) nacked: u64,
    /// How often the client read too slowly.
    pub(crate) was_full: u64,
}

impl Broker {
    pub(crate) fn new(plan: &Plan) -> Self {
        let mut app = BrokerApp::new(ConnectResponse::new("s").heart_beat(plan.server));
        (app.relays, app.returns_on_unsubscribe) = (false, true);
        Self { app, chooses_ids: plan.chooses_ids, highest: [0; 2], counts: Counts::default() }
    }

    /// Queues a message. None is lost: each row is sent in order, and a client that sends again starts
    /// at the first message that may be lost.
    fn receive(&mut self, frame: &Frame) {
        let body = core::str::from_utf8(frame.body()).expect("text");
        let row = usize::from(body.starts_with('t'));
        let number: u64 = body.trim_matches(['p', 't', ' ']).parse().expect("a number");
        assert!(number <= self.highest[row] + 1, "{body} came after {}", self.highest[row]);
        self.counts.again += u64::from(number <= self.highest[row]);
        self.highest[row] = self.highest[row].max(number);
        self.counts.taken += 1;
        let number = self.counts.taken;
        let mut delivery = Delivery::relay_frame(frame).header("number", number.to_string());
        if self.chooses_ids {
            delivery = delivery.message_id(&format!("m{number}")).ack_id(&format!("t{number}"));
        }
        self.app.publish(&frame.header("destination").expect("a destination"), delivery.build());
    }

    /// Empties the log into the counts; the messages that the client has settled since the last call.
    pub(crate) fn count(&mut self) -> Vec<u64> {
        let (log, counts) = (take(&mut self.app.log), &mut self.counts);
        let settled: Vec<_> = log.settled.into_iter().flat_map(|(_, numbers)| numbers).collect();
        let acked = settled.len() - log.nacked.len();
        counts.delivered += log.delivered.len() as u64;
        counts.returned += log.returned.len() as u64;
        counts.settled_at_once += (log.acked.len() - acked) as u64;
        counts.acked += acked as u64;
        counts.nacked += log.nacked.len() as u64;
        counts.was_full += log.was_full;
        settled
    }

    /// Checks that all is settled, and that the counts agree.
    pub(crate) fn rest(&mut self) {
        self.app.subscribers.retain(|it| !it.has_ended);
        self.app.subscribers.shrink_to_fit();
        let counts = self.counts;
        let settled = counts.settled_at_once + counts.acked + counts.nacked;
        assert_eq!(settled, counts.taken, "each message once");
        assert_eq!(settled + counts.returned, counts.delivered, "each delivery once");
        assert_eq!(self.highest[0] + self.highest[1] + counts.again, counts.taken);
    }
}

impl Application<Server> for Broker {
    fn handle(&mut self, server: &mut Server, event: server::Event<u64>, _: Duration) {
        let needs_answer = self.app.take(server, event);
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
