//! How fast `AtLeastOnce` resends after lost sessions, and how many copies the broker stores.

use core::assert_matches;
use core::future::IntoFuture;
use core::time::Duration;
use std::collections::BTreeMap;

use futures_util::future::join_all;
use stomp_tokio::{Resend, SendError};

use crate::peer::{Connection, config, header, secs, start};
use crate::relay::{POISON, Relay};

const QUEUE: &str = "/queue/a";

/// Returns how often the broker has stored each numbered message. Checks that the first copies are in
/// order.
fn copies(relay: &Relay) -> BTreeMap<usize, usize> {
    let mut copies = BTreeMap::new();
    for frame in relay.broker.received() {
        let number: usize = String::from_utf8_lossy(frame.body()).parse().unwrap();
        let count = copies.entry(number).or_insert(0);
        *count += 1;
        if *count == 1 {
            assert_eq!(copies.keys().next_back(), Some(&number));
        }
    }
    copies
}

#[tokio::test(start_paused = true)]
async fn no_send_times_out_on_a_healthy_broker_after_cuts() {
    // Each number is the count of receipts before one cut. A third cut is slowest to recover from
    // when the resend window is at its widest.
    let patterns: [&[usize]; 6] =
        [&[0], &[0, 0], &[100, 100], &[0, 0, 0], &[0, 0, 300], &[0, 0, 800]];
    // The longest round trip comes closest to the timeout.
    let round_trips: &[u64] = stomp_test::quick_or_full(&[200], &[1, 50, 200]);
    for &millis in round_trips {
        for cuts in patterns {
            let relay = Relay::new(Duration::from_millis(millis));
            let client = relay.config().resend(Resend::AtLeastOnce).connect().await.unwrap();
            relay.cut_after(cuts);
            let send = |number: usize| client.send(QUEUE).body(number.to_string()).into_future();
            let results = join_all((0..1000).map(send)).await;

            let failures = results.iter().filter(|result| result.is_err()).count();
            assert_eq!(failures, 0, "{millis} ms, cuts after {cuts:?}");
            assert!(relay.cuts().is_empty());
            assert_eq!(copies(&relay).len(), 1000);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn messages_beside_a_poison_message_are_stored_at_most_four_times() {
    let placements: [&[usize]; 7] = [&[0], &[3], &[10], &[100], &[350], &[399], &[50, 51, 300]];
    for poisoned in placements {
        let relay = Relay::new(Duration::from_millis(50));
        let config = relay.config().resend(Resend::AtLeastOnce).receipt_timeout(secs(3600));
        let client = config.connect().await.unwrap();
        let send = |number: usize| {
            let destination = if poisoned.contains(&number) { POISON } else { QUEUE };
            client.send(destination).body(number.to_string()).into_future()
        };
        let results = join_all((0..400).map(send)).await;

        for (number, result) in results.iter().enumerate() {
            if poisoned.contains(&number) {
                assert_matches!(result, Err(SendError::Unknown { .. }), "{number}");
            } else {
                assert_eq!(*result, Ok(()), "{number} beside {poisoned:?}");
            }
        }
        let copies = copies(&relay);
        assert_eq!(copies.len(), 400 - poisoned.len());
        assert!(copies.values().all(|count| *count <= 4), "{poisoned:?}: {copies:?}");
        // Only the window around a poison message gets a fourth copy.
        let fourth_copies = copies.values().filter(|count| **count == 4).count();
        assert!(fourth_copies < 64 * poisoned.len(), "{poisoned:?}: {fourth_copies}");
    }
}

/// Confirms the messages that the client writes without waiting, and returns their number.
async fn confirm_window(connection: &mut Connection) -> usize {
    let written = connection.read_available().await;
    let receipts: Vec<_> =
        written.split_terminator('\0').map(|frame| header(frame, "receipt").unwrap()).collect();
    for receipt in &receipts {
        connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
    }
    receipts.len()
}

#[tokio::test(start_paused = true)]
async fn window_widens_with_confirmations_and_starts_at_one_in_each_session() {
    let (client, mut peer, mut connection) = start(config().resend(Resend::AtLeastOnce)).await;
    for _ in 0..100 {
        drop(client.send("/a").start().await);
    }
    for _ in 0..2 {
        assert_eq!(connection.read_available().await.matches("SEND").count(), 100);
        drop(connection);
        connection = peer.accept().await;
    }
    for width in [1, 1, 1, 1, 2, 2, 3, 3, 4] {
        assert_eq!(confirm_window(&mut connection).await, width);
    }
    assert_eq!(connection.read_available().await.matches("SEND").count(), 5);
    drop(connection);
    connection = peer.accept().await;
    // These five have now been written in three lost sessions, so each goes alone.
    for width in [1, 1, 1, 1, 1, 2, 2, 3] {
        assert_eq!(confirm_window(&mut connection).await, width);
    }
}
