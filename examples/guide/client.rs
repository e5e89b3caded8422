//! A client on a blocking socket.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use stomp_proto::blocking::Driver;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, CloseReason, HeartBeat, RequestError};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let socket = TcpStream::connect(address)?;
    // With heart-beats in both directions, each end notices if the other one dies.
    let config = ClientConfig::new("/").heart_beat(HeartBeat::every(Duration::from_secs(5)));
    let mut driver = Driver::new(Client::new(config, Instant::now())?, socket)?;
    while let Some(event) = driver.next_event() {
        if let (Event::Closed(CloseReason::Lost), Some(error)) = (&event, driver.error()) {
            eprintln!("I/O error: {error}");
        }
        handle(driver.session(), event)?;
    }
    // A session has a version once CONNECTED has arrived.
    if driver.session().version().is_none() {
        return Err("the broker did not accept the connection".into());
    }
    Ok(())
}

fn handle(client: &mut Client, event: Event) -> Result<(), RequestError> {
    let result = match event {
        Event::Connected(_) => {
            let receipt = client.next_receipt();
            client.send(&SendRequest::new("/queue/a").body("hello").receipt(receipt))
        }
        Event::Receipt(_) => client.disconnect(Instant::now()),
        Event::Closed(reason) => {
            println!("{reason}");
            Ok(())
        }
        _ => Ok(()),
    };
    // After `Ended`, the `Closed` event follows with the cause.
    if result == Err(RequestError::Ended) { Ok(()) } else { result }
}
