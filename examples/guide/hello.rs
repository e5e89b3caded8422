//! A client without a network: what goes in and what comes out.

use std::time::Instant;

use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, RequestError};

fn main() -> Result<(), RequestError> {
    let mut client = Client::new(ClientConfig::new("broker.example"), Instant::now())?;
    // These bytes would come from the network.
    client.receive(b"CONNECTED\nversion:1.2\n\n\0");
    while let Some(event) = client.poll_event(Instant::now()) {
        if let Event::Connected(connected) = event {
            println!("connected with STOMP {}", connected.version());
            // Without a receipt, a broker's refusal can go unnoticed.
            let receipt = client.next_receipt();
            client.send(&SendRequest::new("/queue/a").body("hello").receipt(receipt))?;
        }
    }
    // These bytes would go to the network.
    while let Some(frame) = client.outbox().next_frame() {
        println!("{:?}", frame.bytes);
    }
    Ok(())
}
