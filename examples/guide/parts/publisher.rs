//! A blocking publisher whose API shows no type of stomp-proto.
//!
//! It does not subscribe or reconnect, and offers no heart-beats, because its driver runs only
//! during calls.
//!
//! After any error, drop the publisher and open another. Otherwise a later error can belong to an
//! earlier message, and `close` can wait a minute for a broker that does not answer. The failed
//! message may still be stored, even after those of the new publisher, so resending can duplicate
//! it.

use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use stomp_proto::blocking::Driver;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, CloseReason};

pub struct Publisher {
    driver: Driver<Client>,
}

impl Publisher {
    /// Logs in to the virtual host `host`. `timeout` limits each call of `publish`.
    pub fn open(
        socket: TcpStream,
        host: &str,
        (login, passcode): (&str, &str),
        timeout: Duration,
    ) -> io::Result<Self> {
        let config = ClientConfig::new(host).login(login).passcode(passcode);
        let client = Client::new(config.receipt_timeout(timeout), Instant::now()).map_err(error)?;
        let mut driver = Driver::new(client, socket)?;
        while !matches!(check(driver.next_event())?, Event::Connected(_)) {}
        Ok(Self { driver })
    }

    /// Sends a message, and waits until the broker has accepted it.
    pub fn publish(&mut self, destination: &str, body: &[u8]) -> io::Result<()> {
        // Messages that timed out may have filled the outbox, so let the driver write first.
        while let Ok(event) = self.driver.next_event_timeout(Duration::ZERO) {
            check(Some(event))?;
        }
        let client = self.driver.session();
        let receipt = client.next_receipt();
        let request = SendRequest::new(destination).body(body.to_vec()).receipt(receipt);
        client.send(&request).map_err(error)?;
        loop {
            match check(self.driver.next_event())? {
                Event::Receipt(id) if id == receipt => return Ok(()),
                Event::ReceiptOverdue(id) => {
                    // This call reports the failure, so `close` need not.
                    self.driver.session().forget_receipt(id);
                    return Err(ErrorKind::TimedOut.into());
                }
                _ => {}
            }
        }
    }

    /// Sends DISCONNECT, and waits for the end of the session.
    pub fn close(mut self) -> io::Result<()> {
        self.driver.session().disconnect(Instant::now()).map_err(error)?;
        while !matches!(check(self.driver.next_event())?, Event::Closed(_)) {}
        Ok(())
    }
}

/// Returns an error if the session has ended, unless that was a clean disconnect.
fn check(event: Option<Event>) -> io::Result<Event> {
    match event {
        Some(Event::Closed(reason)) if reason != CloseReason::Disconnected => Err(error(reason)),
        Some(event) => Ok(event),
        None => Err(ErrorKind::NotConnected.into()),
    }
}

/// Keeps only the text, so that callers cannot depend on a type of stomp-proto.
fn error(cause: impl std::error::Error) -> io::Error {
    io::Error::other(cause.to_string())
}
