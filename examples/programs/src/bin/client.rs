//! A client on a blocking socket.

use std::io::{ErrorKind, Read};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, HeartBeat, Io};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let mut socket = TcpStream::connect(address)?;
    // Heart-beats detect a broker that is gone while there are no messages.
    let heart_beat = HeartBeat { outgoing: 5_000, incoming: 5_000 };
    let config = ClientConfig::new("localhost").heart_beat(heart_beat);
    let mut client = Client::new(config, Instant::now())?;
    let mut chunk = [0; 4096];
    loop {
        // What happened.
        while let Some(event) = client.poll_event(Instant::now()) {
            match event {
                Event::Connected(_) => {
                    let receipt = client.next_receipt();
                    client.send(&SendRequest::new("/queue/a").body("hello").receipt(receipt))?;
                }
                Event::Receipt(_) => client.disconnect(Instant::now())?,
                Event::Closed(reason) => println!("{reason}"),
                Event::Message(_) | Event::ReceiptOverdue(_) | Event::UnknownReceipt(_) => {}
            }
        }
        // What to do next: write, read until the deadline, close, or end.
        let io = client.poll_io(Instant::now());
        let done = match io {
            Io::Wait { write: true, .. } => client.outbox().write_to(&mut socket).map(drop),
            Io::Wait { deadline, .. } => {
                let wait = deadline.map(|at| at.saturating_duration_since(Instant::now()));
                socket.set_read_timeout(wait.map(|wait| wait.max(Duration::from_millis(1))))?;
                socket.read(&mut chunk).map(|count| match count {
                    0 => client.handle_eof(),
                    _ => client.receive(&chunk[..count]),
                })
            }
            Io::CloseWrite => socket.shutdown(Shutdown::Write),
            Io::Finished => return Ok(()),
        };
        match done.map_err(|error| error.kind()) {
            Ok(()) | Err(ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted) => {}
            // After a failed write, the ERROR of the broker can still be read.
            Err(_) if matches!(io, Io::Wait { write: true, .. }) => client.handle_write_failed(),
            Err(_) => client.handle_lost(),
        }
    }
}
