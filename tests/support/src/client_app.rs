//! The application of a `Client` in tests. It records events and their descriptions.

use core::time::Duration;

use stomp_proto::client::{
    Connected, Event, Message, ReceiptId, SubscribeRequest, SubscriptionHandle,
};
use stomp_proto::frame::name;
use stomp_proto::{Client, CloseReason, Command, Frame, RequestError};

use crate::describe;
use crate::driver::Application;

#[derive(Debug, Default)]
pub struct ClientApp {
    /// The maximum number of events to poll per turn. `None` means no limit.
    pub events_per_turn: Option<usize>,
    taken: usize,
    /// In order of creation. Event descriptions call the first `#0`.
    pub subscriptions: Vec<SubscriptionHandle>,
    pub connected: Option<Connected>,
    pub messages: Vec<Message>,
    pub receipts: Vec<ReceiptId>,
    pub closed: Option<CloseReason>,
    /// The frames of all events. A RECEIPT is rebuilt with only its `receipt-id`.
    pub frames: Vec<Frame>,
    descriptions: Vec<String>,
}

impl ClientApp {
    /// Returns descriptions of the events since the last call.
    pub fn events(&mut self) -> Vec<String> {
        core::mem::take(&mut self.descriptions)
    }

    pub fn start_turn(&mut self) {
        self.taken = 0;
    }

    pub fn start_session(&mut self) {
        self.closed = None;
        self.connected = None;
    }

    /// Records an event.
    pub fn process(&mut self, event: Event) {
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
            Event::Receipt(id) => {
                self.frames.push(receipt(&id.to_string()).build());
                self.receipts.push(id);
            }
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

    /// Subscribes, and keeps the handle.
    pub fn subscribe(
        &mut self,
        client: &mut Client<Duration>,
        request: &SubscribeRequest<'_>,
    ) -> Result<SubscriptionHandle, RequestError> {
        client.subscribe(request).inspect(|handle| self.subscriptions.push(*handle))
    }

    /// The last message with that body.
    pub fn message(&self, body: &str) -> &Message {
        let message = self.messages.iter().rfind(|message| *message.body() == body);
        message.unwrap_or_else(|| panic!("no message {body:?}"))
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
        self.events_per_turn.is_none_or(|limit| self.taken < limit)
    }

    fn handle(&mut self, _: &mut Client<Duration>, event: Event, _: Duration) {
        self.taken += 1;
        let description = describe::client_event(&event, |message| {
            format!("{} {}", self.name(message.subscription()), describe::body(message.body()))
        });
        self.descriptions.push(describe::without_position(&description));
        self.process(event);
    }
}
