//! The warnings about messages that are large for their broker.

use stomp_tokio::Error;

use crate::logs::warnings;
use crate::peer::{ARTEMIS, RABBITMQ, config, header, run_until_idle, start_as};

const MIB: usize = 1 << 20;

/// Returns the size in the warning about a lost connection, if there is one.
fn logged_len() -> Option<usize> {
    let log = warnings();
    let (_, rest) = log.split_once("unconfirmed SEND has a body of ")?;
    Some(rest.split_once(' ').unwrap().0.parse().unwrap())
}

#[tokio::test(start_paused = true)]
async fn lost_connection_names_the_largest_unconfirmed_body_above_1_mib() {
    for (lens, confirmed, expected) in [
        (&[MIB][..], 0, None),
        (&[MIB + 1], 0, Some(MIB + 1)),
        (&[MIB + 1], 1, None),
        (&[MIB + 1, MIB + 3, MIB + 2, 0], 0, Some(MIB + 3)),
        (&[MIB + 1, MIB + 3, MIB + 2, 0], 2, Some(MIB + 2)),
    ] {
        let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
        let mut frames = Vec::new();
        for len in lens {
            let send = client.send("/queue/a").body(vec![b'x'; *len]);
            frames.push(tokio::join!(send.start(), connection.frame()).1);
        }
        for frame in &frames[..confirmed] {
            let receipt = header(frame, "receipt").unwrap();
            connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
        }
        warnings();
        drop(connection);
        run_until_idle().await;
        assert_eq!(logged_len(), expected, "{lens:?}, {confirmed}");
    }
}

#[tokio::test(start_paused = true)]
async fn send_without_a_receipt_or_in_a_transaction_counts_only_in_its_own_session() {
    for is_transacted in [false, true] {
        let (client, mut peer, connection) = start_as(config(), RABBITMQ).await;
        let transaction = client.begin().await.unwrap();
        let body = vec![b'x'; 2 * MIB];
        if is_transacted {
            transaction.send("/queue/a").body(body).await.unwrap();
        } else {
            client.send("/queue/a").body(body).no_receipt().await.unwrap();
        }
        warnings();
        drop(connection);
        let connection = peer.accept_as(RABBITMQ).await;
        assert_eq!(logged_len(), Some(2 * MIB));
        run_until_idle().await;
        drop(connection);
        run_until_idle().await;
        assert_eq!(logged_len(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn advised_prefetch_is_a_u16_and_admits_more_jobs_than_the_current_one() {
    for (concurrency, prefetch, expected) in [
        (8, 8, Some("hold 8 messages of 102481 bytes, set `prefetch(808)`")),
        (1000, 1000, Some("hold 655 messages of 102481 bytes, set `prefetch(65535)`")),
        (1000, u16::MAX, None),
    ] {
        let (client, _peer, mut connection) = start_as(config(), ARTEMIS).await;
        let worker = client.subscribe("/queue/a").prefetch(prefetch).worker();
        let work = worker.concurrency(concurrency).run(async |_| Ok::<_, Error>(()));
        let broker = async {
            connection.confirm().await;
            warnings();
            let head = "MESSAGE\nsubscription:1\nmessage-id:m\nack:m\ndestination:/a";
            connection.write(&format!("{head}\n\n{}\0", "x".repeat(100 << 10))).await;
            run_until_idle().await;
        };
        tokio::select! {
            result = work => panic!("{result:?}"),
            () = broker => {}
        }
        let log = warnings();
        let advice = log.lines().find_map(|line| line.split_once("in bytes; to "));
        assert_eq!(advice.map(|(_, advice)| advice), expected);
    }
}
