//! Publishes a message with the example publisher.
//!
//! Replace `stomp_programs` with the name of the crate that contains `parts/publisher.rs`.

use std::net::TcpStream;
use std::time::Duration;

use stomp_programs::publisher::Publisher;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let socket = TcpStream::connect(address)?;
    let mut publisher = Publisher::open(socket, "/", ("guest", "guest"), Duration::from_secs(5))?;
    publisher.publish("/queue/a", b"hello")?;
    Ok(publisher.close()?)
}
