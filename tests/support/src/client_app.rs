//! The application behind a client: it keeps what it is told, and puts it in words.

use core::time::Duration;

use stomp_proto::client::{AckToken, Connected, Event, Message, SubscriptionHandle};
use stomp_proto::frame::name;
use stomp_proto::{Client, CloseReason, Command, Frame};

use crate::driver::Application;
use crate::words;

#[derive(Debug)]
pub struct ClientApp {
    /// How many events it takes in one turn.
    pub events_per_turn: usize,
    taken: usize,
    /// In the order in which they were made; `#0` is the first.
    pub subscriptions: Vec<SubscriptionHandle>,
    pub connected: Option<Connected>,
    pub messages: Vec<Message>,
    pub closed: Option<CloseReason>,
    /// The frames of all events; of a RECEIPT only its id.
    pub frames: Vec<Frame>,
    told: Vec<String>,
}

impl Default for ClientApp {
    fn default() -> Self {
        Self {
            events_per_turn: usize::MAX,
            taken: 0,
            subscriptions: Vec::new(),
            connected: None,
            messages: Vec::new(),
            closed: None,
            frames: Vec::new(),
            told: Vec::new(),
        }
    }
}

impl ClientApp {
    /// The events since the last call, in words.
    pub fn events(&mut self) -> Vec<String> {
        core::mem::take(&mut self.told)
    }

    pub fn start_turn(&mut self) {
        self.taken = 0;
    }

    pub fn start_session(&mut self) {
        self.closed = None;
        self.connected = None;
    }

    /// Keeps what an event says.
    pub fn take(&mut self, event: Event) {
        assert_eq!(self.closed, None, "{event:?} after the last event");
        let receipt = |id: &str| Frame::builder(Command::Receipt).header(name::RECEIPT_ID, id);
        match event {
            Event::Connected(connected) => {
                self.frames.push(connected.as_frame().clone());
                self.connected = Some(connected);
            }
            Event::Message(message) => {
                self.frames.push(message.as_frame().clone());
                self.messages.push(message);
            }
            Event::Receipt(id) => self.frames.push(receipt(&id.to_string()).build()),
            Event::UnknownReceipt(id) => self.frames.push(receipt(&id).build()),
            Event::ReceiptOverdue(id) => panic!("{id} has no deadline"),
            Event::Closed(reason) => {
                if let CloseReason::Error { frame, .. } = &reason {
                    self.frames.push((**frame).clone());
                }
                self.closed = Some(reason);
            }
        }
    }

    /// The last message with that body.
    pub fn message(&self, body: &str) -> &Message {
        let message = self.messages.iter().rfind(|message| *message.body() == body);
        message.unwrap_or_else(|| panic!("no message {body:?}"))
    }

    /// What acknowledges that message.
    pub fn token(&self, body: &str) -> AckToken {
        self.message(body).token().expect("a message that is acknowledged")
    }

    pub fn bodies(&self) -> Vec<&[u8]> {
        self.messages.iter().map(|message| &message.body()[..]).collect()
    }

    fn name(&self, subscription: Option<SubscriptionHandle>) -> String {
        let Some(subscription) = subscription else { return "of no subscription".to_owned() };
        let number = self.subscriptions.iter().position(|known| *known == subscription);
        format!("#{}", number.expect("a subscription that was made"))
    }
}

impl Application<Client<Duration>> for ClientApp {
    fn takes_events(&self) -> bool {
        self.taken < self.events_per_turn
    }

    fn handle(&mut self, _: &mut Client<Duration>, event: Event, _: Duration) {
        self.taken += 1;
        let words = words::client_event(&event, |message| {
            format!("{} {}", self.name(message.subscription()), words::body(message.body()))
        });
        self.told.push(words::without_position(&words));
        self.take(event);
    }
}
