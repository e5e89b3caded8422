//! Reads a RabbitMQ stream up to the message `end`, and resumes after each reconnect.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "shows progress and the result")]
use stomp_tokio::{Address, Client, Config, Message};

type Error = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let url = std::env::args().nth(1).unwrap_or("stomp://guest:guest@localhost".to_owned());
    let address: Address = url.parse()?;
    eprintln!("waiting for the broker at {address}");
    let client = Config::recommended(address).connect().await?;
    for body in ["one", "two", "end"] {
        client.send("/queue/log").header("x-queue-type", "stream").body(body).await?;
    }
    read(&client, "/amq/queue/log", |message| println!("{:?}", message.body())).await?;
    client.disconnect().await;
    Ok(())
}

pub(crate) async fn read(
    client: &Client,
    stream: &str,
    mut process: impl FnMut(&Message),
) -> Result<(), Error> {
    let (next, resume_at) = tokio::sync::watch::channel(0_u64);
    let start = move || vec![("x-stream-offset".into(), format!("offset={}", *resume_at.borrow()))];
    let mut messages = client.subscribe(stream).prefetch(16).headers_from(start).await?;
    loop {
        let message = messages.recv().await?;
        let offset: u64 = message.header("x-stream-offset").ok_or("not a stream")?.parse()?;
        if message.body() == "end" {
            message.ack().await?;
            return Ok(());
        }
        // A message that was being processed during a reconnect arrives a second time.
        if offset >= *next.borrow() {
            process(&message);
            next.send_replace(offset + 1);
        }
        message.ack().await?;
    }
}
