//! STOMP 1.2 subscriptions without an `id`.

use crate::support::{header, start};

#[tokio::test]
async fn subscription_without_id_works_in_every_ack_mode() {
    for (mode, oldest_left) in [("auto", "3"), ("client", "3"), ("client-individual", "1")] {
        let broker = start().await;
        let mut wire = broker.session().await;
        wire.request(&format!("SUBSCRIBE\ndestination:/queue/a\nack:{mode}\nreceipt:r\n\n\0"))
            .await;
        wire.send("SEND\ndestination:/queue/a\nn:1\n\n\0SEND\ndestination:/amq/queue/a\nn:2\n\n\0")
            .await;
        wire.receive().await;
        let second = wire.receive().await;
        assert_eq!(header(&second, "subscription"), None);
        assert_eq!(header(&second, "destination"), Some("/queue/a"));
        if let Some(id) = header(&second, "ack") {
            wire.send(&format!("ACK\nid:{id}\n\n\0")).await;
        }
        wire.request("UNSUBSCRIBE\ndestination:/queue/a\nreceipt:r\n\n\0").await;
        wire.send("SEND\ndestination:/queue/a\nn:3\n\n\0").await;
        assert_eq!(wire.request("DISCONNECT\nreceipt:r\n\n\0").await.len(), 0);
        wire.expect_end().await;

        let mut next = broker.session().await;
        next.request("SUBSCRIBE\ndestination:/queue/a\nreceipt:r\n\n\0").await;
        assert_eq!(header(&next.receive().await, "n"), Some(oldest_left), "{mode}");
        next.request("DISCONNECT\nreceipt:r\n\n\0").await;
    }
}

#[tokio::test]
async fn unsubscribe_by_destination_leaves_a_subscription_with_an_id() {
    const UNSUBSCRIBE: &str = "UNSUBSCRIBE\ndestination:/topic/a\nreceipt:r\n\n\0";
    let broker = start().await;
    let mut wire = broker.session().await;
    for id in ["id:0\n", ""] {
        wire.request(&format!("SUBSCRIBE\n{id}destination:/topic/a\nreceipt:r\n\n\0")).await;
    }
    wire.request(UNSUBSCRIBE).await;
    wire.send("SEND\ndestination:/topic/a\n\n\0").await;
    assert_eq!(header(&wire.receive().await, "subscription"), Some("0"));
    wire.send(UNSUBSCRIBE).await;
    assert_eq!(header(&wire.receive().await, "message"), Some("missing id"));
}
