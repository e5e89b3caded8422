//! A second thread sends the lines of standard input through a session that the first one drives.

use std::error::Error;
use std::io::{self, BufRead};
use std::net::TcpStream;
use std::sync::mpsc::{TryRecvError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use stomp_proto::blocking::Driver;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::driver::Next;
use stomp_proto::{Client, ClientConfig, CloseReason, HeartBeat};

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
            // `send` blocks while the channel is full, and fails when the loop has ended.
            if sender.send(line).is_err() {
                break;
            }
            waker.wake();
        }
        drop(sender);
        waker.wake();
    });

    let mut sent = 0;
    let mut confirmed = 0;
    let mut end = CloseReason::Lost;
    loop {
        let next_line = || match (sent - confirmed < WINDOW).then(|| lines.try_recv())? {
            Ok(line) => Some(Some(line)),
            Err(TryRecvError::Disconnected) if confirmed == sent => Some(None),
            Err(_) => None,
        };
        let Some(next) = driver.next_event_or(next_line) else { break };
        let client = driver.session();
        match next {
            Next::Work(Some(line)) => {
                let receipt = client.next_receipt();
                client.send(&SendRequest::new("/queue/lines").body(line?).receipt(receipt))?;
                sent += 1;
            }
            Next::Work(None) => client.disconnect(Instant::now())?,
            Next::Event(Event::Receipt(_)) => confirmed += 1,
            Next::Event(Event::Closed(reason)) => end = reason,
            Next::Event(_) => {}
        }
    }
    println!("{sent} sent, {confirmed} confirmed");
    if end == CloseReason::Disconnected { Ok(()) } else { Err(end.to_string().into()) }
}
