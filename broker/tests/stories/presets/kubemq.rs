//! `--dialect kubemq`: ids, acknowledgements and repeated headers, as in KubeMQ's "Protocol versions".

use stomp_proto::Version;
use stomp_proto::destination::Scheme;

use crate::kubemq::start_kubemq;
use crate::support::{TestBroker, header, rabbitmq_uri};

async fn start() -> TestBroker {
    start_kubemq(Scheme::Current).await
}

/// Returns the header lines of an ACK or NACK for a message.
fn ack_headers(version: Version, message: &str) -> String {
    let value = |name| header(message, name).unwrap_or_default();
    match version {
        Version::V1_0 => format!("message-id:{}\n", value("message-id")),
        Version::V1_1 => format!("message-id:{}\nsubscription:0\n", value("message-id")),
        Version::V1_2 => format!("id:{}\n", value("ack")),
    }
}

#[tokio::test]
async fn ack_works_in_every_version_and_mode() {
    let broker = start().await;
    for version in Version::ALL {
        for mode in ["client", "client-individual"] {
            let mut wire = broker.wire().await.connected(version).await;
            let subscribe = "SUBSCRIBE\nid:0\ndestination:/queue/a\nreceipt:r\n";
            wire.request(&format!("{subscribe}ack:{mode}\n\n\0")).await;
            wire.send("SEND\ndestination:/queue/a\n\nx\0").await;
            let message = wire.receive().await;
            assert_eq!(header(&message, "subscription").is_some(), version != Version::V1_0);
            assert_eq!(header(&message, "ack").is_some(), version == Version::V1_2);
            wire.send(&format!("NACK\n{}\n\0", ack_headers(version, &message))).await;
            let again = wire.receive().await;
            assert_eq!(header(&again, "redelivered"), Some("true"), "{again}");
            let ack = format!("ACK\n{}receipt:r\n\n\0", ack_headers(version, &again));
            assert!(wire.request(&ack).await.is_empty(), "{version} {mode}");
            // The message is acknowledged, so the next subscriber does not get it.
            wire.send("DISCONNECT\n\n\0").await;
            wire.expect_end().await;
        }
    }
    let mut wire = broker.subscribed_session("/queue/a").await;
    let none = wire.request("SEND\ndestination:/topic/none\nreceipt:r\n\n\0").await;
    assert!(none.is_empty(), "{none:?}");
}

#[tokio::test]
async fn repeated_headers_are_relayed_in_order_and_the_first_applies() {
    let broker = start().await;
    for version in Version::ALL {
        let mut receiver = broker.wire().await.connected(version).await;
        let subscribe =
            "SUBSCRIBE\nid:0\ndestination:/topic/a\ndestination:/topic/b\nreceipt:r\n\n\0";
        receiver.request(subscribe).await;
        let lines = "k:1\nother:x\nk:2\nk:1\n";
        let mut sender = broker.wire().await.connected(version).await;
        let send =
            format!("SEND\ndestination:/topic/a\n{lines}destination:/topic/b\nreceipt:r\n\n\0");
        sender.request(&send).await;
        let message = receiver.receive().await;
        if rabbitmq_uri().is_some() {
            // An AMQP header table keeps only the first value of each name.
            assert!(message.contains("\nk:1\n") && !message.contains("\nk:2\n"), "{message}");
        } else {
            assert!(message.contains(&format!("\n{lines}")), "{version} {message}");
        }
        assert_eq!(header(&message, "destination"), Some("/topic/a"));
    }
}
