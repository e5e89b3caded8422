//! A second thread sends the lines of standard input through a session that the first one drives.

use std::error::Error;
use std::io::{self, BufRead};
use std::net::TcpStream;
use std::sync::mpsc::{TryRecvError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use stomp_proto::blocking::Driver;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, CloseReason, HeartBeat, RequestError};

/// How many lines may wait in the channel, and how many for their receipts.
const WINDOW: usize = 100;

fn main() -> Result<(), Box<dyn Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let socket = TcpStream::connect(address)?;
    let config = ClientConfig::new("/").heart_beat(HeartBeat::every(Duration::from_secs(5)));
    let mut driver = Driver::new(Client::new(config, Instant::now())?, socket)?;

    let (sender, lines) = sync_channel(WINDOW);
    let waker = driver.waker();
    thread::spawn(move || {
        for line in io::stdin().lock().split(b'\n') {
            // It waits while the channel is full, and fails when the loop has ended.
            if sender.send(line).is_err() {
                break;
            }
            waker.wake();
        }
        drop(sender);
        waker.wake();
    });

    let (mut sent, mut confirmed, mut may_send) = (0, 0, false);
    let mut end = CloseReason::Lost;
    while driver.complete_io() {
        let client = driver.session();
        while let Some(event) = client.poll_event(Instant::now()) {
            match event {
                Event::Connected(_) => may_send = true,
                Event::Receipt(_) => confirmed += 1,
                Event::Closed(reason) => end = reason,
                Event::Message(_) | Event::ReceiptOverdue(_) | Event::UnknownReceipt(_) => {}
            }
        }
        while may_send && client.has_room() && sent - confirmed < WINDOW {
            let queued = match lines.try_recv() {
                Ok(line) => {
                    let receipt = client.next_receipt();
                    let request = SendRequest::new("/queue/lines").body(line?).receipt(receipt);
                    client.send(&request).map(|()| sent += 1)
                }
                Err(TryRecvError::Disconnected) if confirmed == sent => {
                    may_send = false;
                    client.disconnect(Instant::now())
                }
                Err(_) => break,
            };
            match queued {
                Err(RequestError::Ended) => may_send = false,
                queued => queued?,
            }
        }
    }
    println!("{sent} sent, {confirmed} confirmed");
    if end == CloseReason::Disconnected { Ok(()) } else { Err(end.to_string().into()) }
}
