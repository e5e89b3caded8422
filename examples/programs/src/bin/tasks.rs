//! An async task sends through a session that a blocking loop drives.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use stomp_proto::blocking::Driver;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, RequestError};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let socket = TcpStream::connect(address)?;
    let mut driver = Driver::new(Client::new(ClientConfig::new("/"), Instant::now())?, socket)?;

    let (sender, mut requests) = tokio::sync::mpsc::channel(100);
    let waker = driver.waker();
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.spawn(async move {
        while sender.send(SendRequest::new("/topic/clock").body("tick")).await.is_ok() {
            waker.wake();
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });

    let mut may_send = false;
    while driver.complete_io() {
        let client = driver.session();
        while let Some(event) = client.poll_event(Instant::now()) {
            match event {
                Event::Connected(_) => may_send = true,
                Event::Closed(reason) => println!("{reason}"),
                _ => {}
            }
        }
        while may_send && client.has_room() {
            let Ok(request) = requests.try_recv() else { break };
            match client.send(&request) {
                Err(RequestError::Ended) => may_send = false,
                queued => queued?,
            }
        }
    }
    Ok(())
}
