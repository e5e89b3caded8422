//! A worker: it takes jobs, sends results, and survives a restart of its broker.

use std::time::Duration;
use stomp_tokio::{AckMode, Config, HeartBeat};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let url = std::env::args().nth(1).unwrap_or("stomp://guest:guest@localhost/%2F".to_owned());
    let heart_beat = HeartBeat::every(Duration::from_secs(10));
    let client = Config::new(url.parse()?).heart_beat(heart_beat).connect().await?;
    let mut jobs =
        client.subscribe("/queue/jobs").ack_mode(AckMode::ClientIndividual).prefetch(32).await?;
    while let Some(job) = jobs.next().await {
        if job.is_stale() {
            continue; // Its connection was lost, so the broker delivers it again.
        }
        let result = job.body().to_ascii_uppercase();
        if client.send("/queue/results").header("persistent", "true").body(result).await.is_ok() {
            let _ = job.ack().await; // If this fails, the job comes again.
        }
    }
    client.disconnect().await;
    jobs.end_reason().map_or(Ok(()), |reason| Err(reason.into()))
}
