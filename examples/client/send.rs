//! `client … send`: sends a message and waits until the broker has confirmed it.

use std::time::Instant;

use stomp_proto::blocking::Driver;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, CloseReason};

use super::failure::{Failure, unless_closed};

pub(crate) fn send(
    mut driver: Driver<Client<Instant>>,
    destination: &str,
    headers: &[(String, String)],
    body: Vec<u8>,
) -> Result<(), Failure> {
    let receipt = driver.session().next_receipt();
    let request = SendRequest::new(destination).body(body).receipt(receipt);
    let request =
        headers.iter().fold(request, |request, (name, value)| request.header(name, value));
    let mut is_confirmed = false;
    while let Some(event) = driver.next_event() {
        match event {
            Event::Connected(_) => unless_closed(driver.session().send(&request))?,
            Event::Receipt(it) if it == receipt => {
                is_confirmed = true;
                unless_closed(driver.session().disconnect(Instant::now()))?;
            }
            // After DISCONNECT, keep driving until the broker closes its side.
            Event::Closed(CloseReason::Disconnected)
            | Event::Message(_)
            | Event::Receipt(_)
            | Event::ReceiptOverdue(_)
            | Event::UnknownReceipt(_) => {}
            // The message is confirmed, so the close reason no longer matters.
            Event::Closed(_) if is_confirmed => break,
            Event::Closed(reason) => {
                let rejected = driver.session().rejected_bytes().to_vec();
                return Err(Failure::closed(&reason, driver.error(), &rejected));
            }
        }
    }
    Ok(())
}
