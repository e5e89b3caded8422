//! Greets a Spring application.
#![expect(clippy::print_stdout, reason = "shows the result")]
use stomp_tokio::{Config, Profile};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = std::env::args().nth(1).unwrap_or("ws://localhost:8080/ws".to_owned());
    let client = Config::new(url.parse()?).profile(Profile::Spring).connect().await?;
    let mut greetings = client.subscribe("/topic/greetings").await?;
    tokio::time::sleep(std::time::Duration::from_millis(500)).await; // Spring may reorder frames.
    client.send("/app/hello").body("Rust").await?;
    let greeting = greetings.recv().await?;
    println!("{:?}", greeting.body());
    greeting.ack().await?;
    client.disconnect().await;
    Ok(())
}
