//! Does one job, and leaves all later ones in the queue.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "shows progress and the result")]
use stomp_tokio::{Address, Client, Config, Error, Message, Subscription};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = std::env::args().nth(1).unwrap_or("stomp://guest:guest@localhost".to_owned());
    let address: Address = url.parse()?;
    eprintln!("waiting for the broker at {address}");
    let client = Config::recommended(address).connect().await?;
    client.send("/queue/tasks").body("task 1").await?;

    let mut jobs = subscribe(&client, "/queue/tasks").await?;
    let job = jobs.recv().await?;
    println!("{:?}", job.body()); // Finish the job first: the next one can start elsewhere.
    stop_after(&client, jobs, &job).await?;
    client.disconnect().await;
    Ok(())
}

pub(crate) async fn subscribe(client: &Client, queue: &str) -> Result<Subscription, Error> {
    client.subscribe(queue).prefetch(1).await
}

/// Acknowledges the last job without letting another one in.
pub(crate) async fn stop_after(
    client: &Client,
    jobs: Subscription,
    last: &Message,
) -> Result<(), Error> {
    let transaction = client.begin().await?;
    transaction.ack(last).await?;
    jobs.unsubscribe().await?;
    transaction.commit().await
}
