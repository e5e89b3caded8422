//! Creates, resumes and deletes a durable subscription on ActiveMQ Classic.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "shows progress and the result")]
use stomp_tokio::{Address, Config, ContentLength};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = std::env::args().nth(1).unwrap_or("stomp://localhost".to_owned());
    let address: Address = url.parse()?;
    eprintln!("waiting for the broker at {address}");
    let client = Config::recommended(address).header("client-id", "reader").connect().await?;
    let key = "activemq.subscriptionName";
    let name = "news";
    // If the subscription exists already, `auto` mode would consume its backlog here.
    client.subscribe("/topic/news").header(key, name).ack_on_take().await?.unsubscribe().await?;

    // The broker keeps this for the inactive subscription, as a JMS `TextMessage`.
    let send = client.send("/topic/news").header("persistent", "true");
    send.content_length(ContentLength::Omit).body("headline").await?;

    let mut news = client.subscribe("/topic/news").header(key, name).ack_on_take().await?;
    println!("{:?}", news.next().await.ok_or("subscription ended")?.body());
    news.unsubscribe_with(&[(key, name)]).await?; // Deletes the subscription and its backlog.
    client.disconnect().await;
    Ok(())
}
