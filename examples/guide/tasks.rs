//! A client on tokio that sends the requests of another task.
//!
//! Needs stomp-tokio, and tokio with the features `macros`, `net`, `rt-multi-thread`, `sync` and
//! `time`.

use std::time::Duration;

use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig};
use stomp_tokio::{Driver, Next};
use tokio::{net::TcpStream, sync::mpsc, time::Instant};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let socket = TcpStream::connect(address).await?;
    let mut driver = Driver::tcp(Client::new(ClientConfig::new("/"), Instant::now())?, socket)?;

    let (sender, mut requests) = mpsc::channel(100);
    tokio::spawn(async move {
        while sender.send(SendRequest::new("/topic/clock").body("tick")).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });

    while let Some(next) = driver.next_event_or(requests.recv()).await {
        match next {
            Next::Work(Some(request)) => driver.session().send(&request)?,
            Next::Work(None) => driver.session().disconnect(Instant::now())?,
            Next::Event(Event::Closed(reason)) => println!("{reason}"),
            Next::Event(_) => {}
        }
    }
    // A session has a version once CONNECTED has arrived.
    if driver.session().version().is_none() {
        return Err("the broker did not accept the connection".into());
    }
    Ok(())
}
