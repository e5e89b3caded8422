//! The server application: a broker with one client and no storage.

use core::error::Error;
use core::time::Duration;
use std::collections::HashMap;

use stomp_proto::Server;
use stomp_proto::frame::Role;
use stomp_proto::server::{
    ConnectResponse, Delivery, Event, SendFrame, SubscriptionId, TransactionOperation,
};

use super::HEART_BEAT;
use super::journal::Journal;

#[derive(Debug, Default)]
pub(crate) struct Broker {
    /// The subscriptions, keyed by destination.
    subscriptions: HashMap<String, SubscriptionId>,
}

impl Broker {
    /// Handles and answers a request. Each delivery's value is returned when it is acknowledged.
    pub(crate) fn handle(
        &mut self,
        event: Event<String>,
        server: &mut Server<Duration, String>,
        now: Duration,
        journal: &mut Journal<'_>,
    ) -> Result<(), Box<dyn Error>> {
        let mut note = |text: String| journal.note(now, Role::Server, &text);
        match event {
            Event::Connect { frame, responder } => {
                note(format!("{} is the highest version in common", frame.version()))?;
                server.accept(
                    responder,
                    &ConnectResponse::new("1").server("tour").heart_beat(HEART_BEAT),
                )?;
            }
            Event::Subscribe { frame, responder } => {
                self.subscriptions.insert(frame.destination().into(), frame.subscription());
                server.confirm(responder);
            }
            Event::Send { frame, responder } => {
                server.confirm(responder);
                self.publish(&frame, server)?;
            }
            Event::Commit { operations, responder, .. } => {
                for operation in operations {
                    match operation {
                        TransactionOperation::Send(frame) => {
                            note(format!("committed: a message to {}", frame.destination()))?;
                            self.publish(&frame, server)?;
                        }
                        TransactionOperation::Ack { deliveries, .. } => {
                            for delivery in deliveries {
                                note(format!("committed: {} settled", delivery.value))?;
                            }
                        }
                        TransactionOperation::Nack { .. } => {}
                    }
                }
                server.confirm(responder);
            }
            Event::Unsubscribe { responder, .. }
            | Event::Ack { responder, .. }
            | Event::Nack { responder, .. }
            | Event::Disconnect { responder, .. } => server.confirm(responder),
            // This broker never calls `release`.
            Event::Releasable { .. } => {}
            Event::Closed { reason, open } => {
                note(format!("closed: {reason}, {} deliveries open", open.len()))?;
            }
        }
        Ok(())
    }

    /// Delivers a message to its destination's subscriber.
    fn publish(
        &self,
        send: &SendFrame,
        server: &mut Server<Duration, String>,
    ) -> Result<(), Box<dyn Error>> {
        if let Some(subscription) = self.subscriptions.get(&*send.destination()) {
            let value = send.body().escape_ascii().to_string();
            server.deliver(*subscription, &Delivery::relay(send).build(), value)?;
        }
        Ok(())
    }
}
