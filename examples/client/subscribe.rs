//! `client … subscribe`: prints messages and acknowledges them.

use std::io::{ErrorKind, Write};
use std::time::Instant;

use stomp_proto::blocking::Driver;
use stomp_proto::client::{AckMode, Event, Message, SubscribeRequest};
use stomp_proto::{Client, CloseReason};

use super::failure::{Failure, unless_closed};
use super::options::Subscribe;
use super::print;

pub(crate) fn subscribe(
    mut driver: Driver<Client<Instant>>,
    destination: &str,
    headers: &[(String, String)],
    options: &Subscribe,
    out: &mut dyn Write,
    warn: &mut dyn FnMut(&str),
) -> Result<(), Failure> {
    // With `client`, which all versions have, the broker keeps what is not printed.
    let default = if options.count.is_some() { AckMode::Client } else { AckMode::Auto };
    let mode = options.ack.unwrap_or(default);
    if mode == AckMode::Auto && options.count.is_some() {
        warn("with --ack auto, messages that the broker sends beyond --count are lost");
    }
    let request = SubscribeRequest::new(destination).ack_mode(mode);
    let request =
        headers.iter().fold(request, |request, (name, value)| request.header(name, value));
    let mut wanted = options.count.map_or(u64::MAX, Into::into);
    let mut is_connected = false;
    while let Some(event) = driver.next_event() {
        match event {
            Event::Connected(_) => {
                is_connected = true;
                unless_closed(driver.session().subscribe(&request))?;
            }
            // Later messages are not acknowledged, so outside `auto` mode the broker requeues them.
            Event::Message(message) if wanted > 0 => {
                wanted -= 1;
                if wanted == 0 && mode != AckMode::Auto && message.token().is_none() {
                    warn(
                        "the broker omits a header that ACK needs, and may deliver the messages again",
                    );
                }
                if print(&message, options.json, out)? {
                    acknowledge(&message, driver.session())?;
                } else {
                    wanted = 0;
                }
                if wanted == 0 {
                    unless_closed(driver.session().disconnect(Instant::now()))?;
                }
            }
            // After DISCONNECT, keep driving until the broker closes its side.
            Event::Closed(CloseReason::Disconnected)
            | Event::Message(_)
            | Event::Receipt(_)
            | Event::ReceiptOverdue(_)
            | Event::UnknownReceipt(_) => {}
            // Without `--count`, EOF is the normal end.
            Event::Closed(CloseReason::Eof) if is_connected && options.count.is_none() => break,
            // In `auto` mode there is no ACK that could have been lost.
            Event::Closed(_) if wanted == 0 && mode == AckMode::Auto => break,
            Event::Closed(reason) => {
                let rejected = driver.session().rejected_bytes().to_vec();
                let failure = Failure::closed(&reason, driver.error(), &rejected);
                if wanted > 0 || options.ack.is_some() {
                    return Err(failure);
                }
                // The user asked only for the messages, and has them all.
                warn(&format!("the printed messages may be delivered again: {failure}"));
                break;
            }
        }
    }
    Ok(())
}

/// Returns `false` if standard output was closed.
fn print(message: &Message, json: bool, out: &mut dyn Write) -> Result<bool, Failure> {
    let printed = if json { print::json(message, out) } else { print::plain(message, out) };
    match printed.and_then(|()| out.flush()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failure::session(format_args!("standard output: {error}"))),
    }
}

fn acknowledge(message: &Message, client: &mut Client<Instant>) -> Result<(), Failure> {
    // There is no token in `auto` mode.
    if let Some(token) = message.token() {
        unless_closed(client.ack(&token))?;
    }
    Ok(())
}
