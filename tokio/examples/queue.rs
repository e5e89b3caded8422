//! Passes a message through a queue.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "shows progress and the result")]
use stomp_tokio::{Address, Config};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = std::env::args().nth(1).unwrap_or("stomp://guest:guest@localhost".to_owned());
    let address: Address = url.parse()?;
    eprintln!("waiting for the broker at {address}");
    let client = Config::recommended(address).connect().await?;
    client.send("/queue/orders").body("order 1").await?;

    let mut orders = client.subscribe("/queue/orders").await?;
    let order = orders.recv().await?;
    println!("{:?}", order.body());
    order.ack().await?;
    client.disconnect().await;
    Ok(())
}
