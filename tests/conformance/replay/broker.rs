//! The application of a `Server` in a replay. It imitates the recorded broker.

use super::prelude::*;

type Session = Server<Duration, u64>;

/// The result of a replay.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) record: Record,
    pub(crate) log: Log,
    /// Recorded messages that the session refused while it was still open.
    pub(crate) undelivered: Vec<(u64, RequestError)>,
    pub(crate) agreement: HeartBeatIntervals,
    pub(crate) closed: Option<CloseReason>,
}

/// Replays what the recorded client sent.
///
/// The dialect is the default, `LENIENT`. The application confirms everything, and delivers the recorded
/// broker's messages with their original times and ids. The log numbers them from 1.
pub(crate) fn replay(recording: &Recording) -> Outcome {
    replay_in(recording, usize::MAX)
}

/// Like [`replay`], in reads of at most `max_read_len` bytes.
pub(crate) fn replay_in(recording: &Recording, max_read_len: usize) -> Outcome {
    let server = Session::new(ServerConfig::default(), Duration::ZERO);
    let answer = recording.answer();
    let mut accept = ConnectResponse::new(header(answer, name::SESSION).unwrap_or_default());
    if let Some(server) = answer.header(name::SERVER) {
        accept = accept.server(server);
    }
    if let Some(heart_beat) = answer.header(name::HEART_BEAT) {
        accept = accept.heart_beat(HeartBeat::parse(&heart_beat).expect("two numbers"));
    }
    let mut app = BrokerApp::new(accept);
    app.relays = false;
    let mut broker = Broker { app, answer, delivered: 0, outcome: Outcome::default() };
    let record = drive(recording, Role::Client, max_read_len, server, &mut broker);
    Outcome { record, log: broker.app.log, closed: broker.app.closed, ..broker.outcome }
}

struct Broker<'a> {
    app: BrokerApp,
    /// The recorded broker's answer to CONNECT.
    answer: &'a Frame,
    delivered: u64,
    outcome: Outcome,
}

impl Application<Session> for Broker<'_> {
    fn handle(&mut self, server: &mut Session, event: server::Event<u64>, _: Duration) -> String {
        let mut line = describe::server_event(&event, &mut |subscription| {
            let id = match &event {
                server::Event::Subscribe { frame, .. } => header(frame.as_frame(), name::ID),
                _ => self.app.subscribers[self.app.index(subscription)].id.clone(),
            };
            id.unwrap_or_else(|| "without-id".to_owned())
        });
        self.app.process(server, event);
        if let Some(frame) = self.app.client.take() {
            let host = frame.host().map_or_else(String::new, |host| format!(" host={host}"));
            line = format!("{line}{host} heart-beat={}", frame.heart_beat());
            if self.answer.command() == Command::Error {
                let message = header(self.answer, name::MESSAGE).unwrap_or_default();
                self.app.fail(server, &ErrorResponse::new(message));
            } else {
                self.app.confirm(server);
                self.outcome.agreement = server.heart_beat();
            }
        } else if self.app.closed.is_none() {
            self.app.confirm(server);
        }
        line
    }

    /// Delivers the MESSAGEs among what the recorded broker wrote.
    fn act(&mut self, server: &mut Session, frames: &[Frame], _: Duration) {
        for message in frames.iter().filter(|frame| frame.command() == Command::Message) {
            self.delivered += 1;
            if self.app.closed.is_none()
                && let Err(error) = self.deliver(server, message)
            {
                self.outcome.undelivered.push((self.delivered, error));
            }
        }
    }
}

impl Broker<'_> {
    fn deliver(&mut self, server: &mut Session, message: &Frame) -> Result<(), RequestError> {
        let receiver = self.receiver(message).ok_or(UsageError::UnknownSubscription)?;
        let destination = header(message, name::DESTINATION).unwrap_or_default();
        let mut delivery = Delivery::builder(destination).body(message.body().clone());
        for header in message.headers().iter() {
            delivery = match &*header.name() {
                name::MESSAGE_ID => delivery.message_id(&header.value()),
                name::ACK => delivery.ack_id(&header.value()),
                name => delivery.header(name, header.value()),
            };
        }
        self.app.deliver(server, receiver, &delivery.build(), self.delivered)
    }

    /// Finds the newest subscription with the message's `subscription` id or, without one, its destination.
    fn receiver(&self, message: &Frame) -> Option<usize> {
        let id = message.header(name::SUBSCRIPTION);
        let destination = message.header(name::DESTINATION).unwrap_or_default();
        self.app.subscribers.iter().rposition(|subscriber| match &id {
            Some(id) => subscriber.id.as_deref() == Some(id),
            None => subscriber.destination == destination,
        })
    }
}
