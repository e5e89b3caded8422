//! A program that both consumes and sends, on an Artemis whose disk is full.

use std::assert_matches;

use stomp_tokio::{AckMode, Resend, SendError};

use crate::fixture::config_for;

#[tokio::test]
#[ignore = "needs tests/interop/run, which fills the queue and then the disk"]
async fn resending_does_not_use_up_the_deliveries_of_own_jobs() {
    let url = std::env::var("STOMP_FULL_ARTEMIS").unwrap();
    let config = config_for(&url).resend(Resend::AtLeastOnce);
    let client = config.connect().await.unwrap();
    let subscribe = client.subscribe("/queue/jobs").ack_mode(AckMode::ClientIndividual);
    let mut jobs = subscribe.await.unwrap();
    jobs.recv().await.unwrap();
    let result = client.send("/queue/results").await;
    assert_matches!(result, Err(SendError::Unknown { .. }));
    // Two sessions have ended, and the third may have started.
    assert!(client.state().sessions <= 3, "{:?}", client.state());
    client.disconnect().await;
}
