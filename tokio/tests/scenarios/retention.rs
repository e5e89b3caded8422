//! What waits in the client's queues keeps little more memory alive than they count.

use stomp_tokio::EndReason;

use crate::peer::{Peer, config, run_until_idle, start, within_a_second};

const HEAD: &str = "MESSAGE\nsubscription:1\nmessage-id:m\ndestination:/a\n";

#[tokio::test(start_paused = true)]
async fn forward_keeps_the_read_buffer_only_for_a_body_above_64_kib() {
    for (len, is_copied) in [(1 << 10, true), (64 << 10, true), ((64 << 10) + 1, false)] {
        let (client, _peer, mut connection) = start(config().receipts(false)).await;
        let mut jobs = connection.confirm_subscribe(client.subscribe("/a")).await;
        let frame = format!("{HEAD}\n{}\0", "x".repeat(len));
        let ((), original) = tokio::join!(connection.write(&frame), jobs.recv());
        let original = original.unwrap();

        let mut send = None;
        let change =
            allocation_counter::measure(|| send = Some(client.send("/b").forward(&original)));
        let allocated = usize::try_from(change.bytes_current).unwrap();
        assert_eq!(allocated >= len, is_copied, "{allocated} bytes for {len}");
        let (result, copy) = tokio::join!(send.unwrap().into_future(), connection.frame());
        result.unwrap();
        assert_eq!(copy.matches('x').count(), len);
    }
}

#[tokio::test(start_paused = true)]
async fn max_parked_len_counts_every_byte_of_a_head() {
    const MAX_PARKED_LEN: usize = 10_000;
    for len in [10, 2000] {
        let (malformed, padding) = ("x".repeat(len), " ".repeat(len));
        for (version, line) in
            [("1.2", malformed), ("1.0", format!("a:{padding}1")), ("1.0", format!("a:{padding}"))]
        {
            let (config, mut peer) = Peer::attach(config().receipts(false));
            let connected = format!("CONNECTED\nversion:{version}\n\n\0");
            let (client, mut connection) = tokio::join!(config.connect(), peer.answer(&connected));
            let client = client.unwrap();
            let jobs = client.subscribe("/a").capacity(1).max_parked_len(MAX_PARKED_LEN);
            let mut jobs = connection.confirm_subscribe(jobs).await;
            // A call that waits for the broker keeps the client reading.
            let _waiting = client.send("/b").receipt(true).start().await;
            connection.write(&format!("{HEAD}{line}\n\n\0").repeat(10)).await;
            run_until_idle().await;

            let overflow = EndReason::Overflow { max_parked_len: MAX_PARKED_LEN };
            assert!(within_a_second(jobs.recv()).await.is_ok());
            assert_eq!(jobs.end_reason(), (len == 2000).then_some(overflow), "{version}: {line}");
        }
    }
}
