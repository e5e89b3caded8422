use core::time::Duration;

use stomp_proto::bytes::Buf;
use stomp_proto::client::{AckMode, AckRequest, Event, ReceiptId, SendRequest, SubscribeRequest};
use stomp_proto::{Client, ClientConfig, CloseReason, Io, RequestError};

/// The application: it answers orders.
#[derive(Default)]
struct Worker {
    /// The receipt of the last ACK.
    last: Option<ReceiptId>,
    end: Option<CloseReason>,
}

impl Worker {
    fn handle(
        &mut self,
        event: Event,
        client: &mut Client<Duration>,
        now: Duration,
    ) -> Result<(), RequestError> {
        match event {
            // From here on the client accepts requests.
            Event::Connected(_) => {
                let orders = SubscribeRequest::new("/queue/orders").ack_mode(AckMode::ClientIndividual);
                client.subscribe(&orders)?;
            }
            Event::Message(order) => {
                client.send(&SendRequest::new("/queue/answers").body("yes"))?;
                if let Some(token) = order.token() {
                    let receipt = client.next_receipt();
                    client.ack(AckRequest::new(&token).receipt(receipt))?;
                    self.last = Some(receipt);
                }
            }
            Event::Receipt(receipt) if self.last == Some(receipt) => client.disconnect(now)?,
            Event::Receipt(_) | Event::ReceiptOverdue(_) | Event::UnknownReceipt(_) => {}
            Event::Closed(reason) => self.end = Some(reason),
        }
        Ok(())
    }
}

/// One turn: passes in the bytes that arrived, handles the events, returns the bytes to write.
fn turn(
    client: &mut Client<Duration>,
    worker: &mut Worker,
    now: Duration,
    bytes: &str,
) -> Result<String, RequestError> {
    client.receive(bytes.as_bytes());
    while let Some(event) = client.poll_event(now) {
        match worker.handle(event, client, now) {
            // The session has ended, and `Closed` is one of the next events.
            Err(RequestError::Ended) => {}
            handled => handled?,
        }
    }
    let len = client.outbox().len();
    let written = client.outbox().copy_to_bytes(len);
    Ok(String::from_utf8_lossy(&written).into_owned())
}
