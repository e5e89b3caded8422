//! `--dialect kubemq`: versions, escapes, subscriptions and acknowledgements.

use stomp_proto::Version;
use stomp_proto::destination::Scheme;

use crate::admin::connections;
use crate::kubemq::start_kubemq;
use crate::support::{TestBroker, Wire, header, within};

const ALL: [Version; 3] = Version::ALL;

async fn start() -> TestBroker {
    start_kubemq(Scheme::Current).await
}

/// Sends CONNECT with these header lines, and returns the broker's answer and the connection.
async fn connect(broker: &TestBroker, lines: &str) -> (String, Wire) {
    let mut wire = broker.wire().await;
    wire.send(&format!("CONNECT\nhost:h\n{lines}\n\0")).await;
    (wire.receive().await, wire)
}

fn negotiated_version(answer: &str) -> Option<&str> {
    if answer.starts_with("CONNECTED\n") { header(answer, "version") } else { None }
}

#[tokio::test]
async fn highest_common_version_is_chosen() {
    let broker = start().await;
    for (lines, version) in [
        ("accept-version:1.0\n", "1.0"),
        ("accept-version:1.1\n", "1.1"),
        ("accept-version:1.2\n", "1.2"),
        ("accept-version:1.0,1.1,1.2\n", "1.2"),
        ("accept-version:1.0,1.1\n", "1.1"),
        ("", "1.0"),
        ("accept-version:\n", "1.0"),
        ("accept-version:1.2, 1.1\n", "1.2"),
        ("accept-version:1.1,1.2\n", "1.2"),
        ("accept-version: 1.1 ,1.0\n", "1.1"),
        ("accept-version:1.0,9.9\n", "1.0"),
    ] {
        let (answer, _) = connect(&broker, lines).await;
        assert_eq!(negotiated_version(&answer), Some(version), "{lines} {answer}");
    }
}

#[tokio::test]
async fn admin_port_shows_the_version_of_each_connection() {
    let broker = start().await;
    let mut sessions = Vec::new();
    for (lines, version) in [
        ("", "1.0"),
        ("accept-version:1.0\n", "1.0"),
        ("accept-version:1.0,1.1\n", "1.1"),
        ("accept-version:1.1,1.2,9.9\n", "1.2"),
    ] {
        let (answer, wire) = connect(&broker, lines).await;
        assert_eq!(negotiated_version(&answer), Some(version), "{lines}");
        let session = header(&answer, "session").unwrap().to_owned();
        sessions.push((session, version, wire));
    }
    for (session, version, _) in &sessions {
        let record = within(async {
            loop {
                let all = connections(&broker).await;
                let record =
                    all.into_iter().find(|record| record["session"] == session.as_str()).unwrap();
                // The version is recorded after CONNECTED is sent.
                if !record["version"].is_null() {
                    break record;
                }
            }
        })
        .await;
        assert_eq!(record["version"], *version, "{record}");
    }
}

#[tokio::test]
async fn version_mismatch_lists_supported_versions_and_closes() {
    let broker = start().await;
    let (answer, wire) = connect(&broker, "accept-version:9.9\n").await;
    assert!(answer.starts_with("ERROR\n"), "{answer}");
    assert_eq!(header(&answer, "version"), Some("1.0,1.1,1.2"));
    wire.expect_end().await;
}

/// Sends a message with these header lines in version `from`, and returns the lines of the MESSAGE that
/// a subscriber gets in version `to`.
async fn relayed(broker: &TestBroker, from: Version, to: Version, lines: &str) -> Vec<String> {
    let mut receiver = broker.wire().await.connected(to).await;
    receiver.request("SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:r\n\n\0").await;
    let mut sender = broker.wire().await.connected(from).await;
    sender.request(&format!("SEND\ndestination:/topic/a\n{lines}receipt:r\n\nx\0")).await;
    let message = receiver.receive().await;
    assert!(message.starts_with("MESSAGE\n"), "{message}");
    // The subscriber's session must still work.
    receiver.request("SEND\ndestination:/topic/other\nreceipt:r\n\n\0").await;
    message.lines().map(ToOwned::to_owned).collect()
}

#[tokio::test]
async fn each_version_has_its_escapes_in_names_and_values() {
    let broker = start().await;
    for (version, written) in [
        (Version::V1_0, r"k\c\n\\\r\t:v\c\n\\\r\t"),
        (Version::V1_1, r"k\c\n\\:v\c\n\\"),
        (Version::V1_2, r"k\c\n\\\r:v\c\n\\\r"),
    ] {
        let lines = relayed(&broker, version, version, &format!("{written}\n")).await;
        assert!(lines.iter().any(|line| line == written), "{version} {lines:?}");
    }
    // In 1.0 this is two ordinary characters, so the backslash is escaped for 1.2.
    let lines = relayed(&broker, Version::V1_0, Version::V1_2, "k:a\\n\n").await;
    assert!(lines.iter().any(|line| line == r"k:a\\n"), "{lines:?}");
}

#[tokio::test]
async fn undefined_escape_ends_the_session() {
    let broker = start().await;
    for (version, value) in [
        (Version::V1_1, r"a\r"),
        (Version::V1_1, r"a\t"),
        (Version::V1_1, r"a\"),
        (Version::V1_2, r"a\t"),
        (Version::V1_2, r"a\"),
    ] {
        let mut wire = broker.wire().await.connected(version).await;
        wire.send(&format!("SEND\ndestination:/topic/a\nk:{value}\n\n\0")).await;
        let error = wire.receive().await;
        assert!(error.starts_with("ERROR\n"), "{error}");
        wire.expect_end().await;
    }
}

/// 1.1 has an escape for LF and none for CR. 1.0 has neither.
#[tokio::test]
async fn header_that_the_subscriber_version_cannot_encode_is_dropped() {
    let broker = start().await;
    for (to, name, is_relayed) in [
        (Version::V1_0, "cr", false),
        (Version::V1_0, "lf", false),
        (Version::V1_1, "cr", false),
        (Version::V1_1, "lf", true),
        (Version::V1_2, "cr", true),
        (Version::V1_2, "lf", true),
    ] {
        let sent = "cr:a\\rb\nlf:a\\nb\n";
        let lines = relayed(&broker, Version::V1_2, to, sent).await;
        let line = lines.iter().find(|line| line.starts_with(&format!("{name}:")));
        assert_eq!(line.is_some(), is_relayed, "{to} {lines:?}");
        assert!(line.is_none_or(|line| sent.lines().any(|original| original == line)), "{lines:?}");
    }
}

#[tokio::test]
async fn repeated_headers_are_relayed_in_order_and_the_first_applies() {
    let broker = start().await;
    for version in ALL {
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
        if std::env::var("STOMP_BROKER_AMQP").is_ok() {
            // An AMQP header table keeps only the first value of each name.
            assert!(message.contains("\nk:1\n") && !message.contains("\nk:2\n"), "{message}");
        } else {
            assert!(message.contains(&format!("\n{lines}")), "{version} {message}");
        }
        assert_eq!(header(&message, "destination"), Some("/topic/a"));
    }
}

#[tokio::test]
async fn handshake_is_never_escaped() {
    let broker = start().await;
    for command in ["CONNECT", "STOMP"] {
        for version in ALL {
            let mut wire = broker.wire().await;
            // In any other frame these undefined escapes would be an error.
            wire.send(&format!(
                "{command}\naccept-version:{version}\nhost:h\na\\tb:a:b\\\nk:\\x\n\n\0"
            ))
            .await;
            let connected = wire.receive().await;
            assert_eq!(negotiated_version(&connected), Some(version.as_str()), "{connected}");
            assert!(!connected.contains('\\'), "{connected}");
        }
    }
}

#[tokio::test]
async fn subscribe_requires_an_id_since_1_1() {
    let broker = start().await;
    for version in [Version::V1_1, Version::V1_2] {
        for id in ["", "id:\n"] {
            let mut wire = broker.wire().await.connected(version).await;
            wire.send(&format!("SUBSCRIBE\n{id}destination:/queue/a\n\n\0")).await;
            let error = wire.receive().await;
            assert!(error.starts_with("ERROR\n"), "{error}");
            assert_eq!(header(&error, "message"), Some("invalid subscription"));
            assert!(error.ends_with("\n\nid header required"), "{error}");
            wire.expect_end().await;
        }
    }
    let mut wire = broker.wire().await.connected(Version::V1_0).await;
    wire.request("SUBSCRIBE\ndestination:/queue/a\nreceipt:r\n\n\0").await;
}

/// `subscription` is sent since 1.1. `ack` is sent in 1.2, and is a UUID.
#[tokio::test]
async fn message_headers_follow_the_version() {
    let broker = start().await;
    for (version, subscription, has_ack) in [
        (Version::V1_0, None, false),
        (Version::V1_1, Some("0"), false),
        (Version::V1_2, Some("0"), true),
    ] {
        for mode in ["auto", "client", "client-individual"] {
            let mut wire = broker.wire().await.connected(version).await;
            let subscribe = "SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:r\n";
            wire.request(&format!("{subscribe}ack:{mode}\n\n\0")).await;
            wire.send("SEND\ndestination:/topic/a\n\nx\0").await;
            let message = wire.receive().await;
            assert_eq!(header(&message, "subscription"), subscription, "{message}");
            let (ack, id) = (header(&message, "ack"), header(&message, "message-id"));
            assert_eq!(ack.is_some(), has_ack, "{version} {mode} {message}");
            assert!(id.is_some() && id != ack, "{message}");
            assert!(ack.is_none_or(|ack| ack.parse::<uuid::Uuid>().is_ok()), "{message}");
        }
    }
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
    for version in ALL {
        for mode in ["client", "client-individual"] {
            let mut wire = broker.wire().await.connected(version).await;
            let subscribe = "SUBSCRIBE\nid:0\ndestination:/queue/a\nreceipt:r\n";
            wire.request(&format!("{subscribe}ack:{mode}\n\n\0")).await;
            wire.send("SEND\ndestination:/queue/a\n\nx\0").await;
            let message = wire.receive().await;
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
    let mut wire = broker.wire().await.connected(Version::V1_2).await;
    wire.request("SUBSCRIBE\nid:0\ndestination:/queue/a\nreceipt:r\n\n\0").await;
    let none = wire.request("SEND\ndestination:/topic/none\nreceipt:r\n\n\0").await;
    assert!(none.is_empty(), "{none:?}");
}

/// An ACK whose `id` is the `message-id` ends the session.
#[tokio::test]
async fn ack_on_1_2_requires_the_ack_id() {
    let broker = start().await;
    let mut wire = broker.wire().await.connected(Version::V1_2).await;
    wire.request("SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client\nreceipt:r\n\n\0").await;
    wire.send("SEND\ndestination:/queue/a\n\nx\0").await;
    let message = wire.receive().await;
    let id = header(&message, "message-id").unwrap();
    wire.send(&format!("ACK\nid:{id}\n\n\0")).await;
    assert!(wire.receive().await.starts_with("ERROR\n"));
    wire.expect_end().await;
}

#[tokio::test]
async fn ack_in_1_0_finds_its_message_in_any_subscription() {
    let broker = start().await;
    let mut wire = broker.wire().await.connected(Version::V1_0).await;
    for destination in ["/topic/a", "/topic/b"] {
        let subscribe =
            format!("SUBSCRIBE\ndestination:{destination}\nack:client\nreceipt:r\n\n\0");
        wire.request(&subscribe).await;
    }
    let mut ids = Vec::new();
    for destination in ["/topic/a", "/topic/b", "/topic/a"] {
        wire.send(&format!("SEND\ndestination:{destination}\n\nx\0")).await;
        ids.push(header(&wire.receive().await, "message-id").unwrap().to_owned());
    }
    // In this dialect an ACK in 1.0 is not cumulative, so any order works.
    for id in ids.iter().rev() {
        wire.request(&format!("ACK\nmessage-id:{id}\nreceipt:r\n\n\0")).await;
    }
    wire.send(&format!("ACK\nmessage-id:{}\n\n\0", ids[0])).await;
    assert!(wire.receive().await.starts_with("ERROR\n"), "a second ACK must be refused");
}

#[tokio::test]
async fn unsubscribe_by_destination_works_only_in_1_0() {
    let broker = start().await;
    for version in ALL {
        let mut wire = broker.wire().await.connected(version).await;
        wire.request("SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:r\n\n\0").await;
        wire.request("SUBSCRIBE\nid:1\ndestination:/topic/a\nreceipt:r\n\n\0").await;
        wire.send("UNSUBSCRIBE\ndestination:/topic/a\nreceipt:u\n\n\0").await;
        let answer = wire.receive().await;
        if version != Version::V1_0 {
            assert!(answer.starts_with("ERROR\n"), "{version} {answer}");
            continue;
        }
        assert_eq!(header(&answer, "receipt-id"), Some("u"));
        wire.send("SEND\ndestination:/topic/a\n\nx\0").await;
        assert!(wire.receive().await.starts_with("MESSAGE\n"));
        // Only the first subscription has ended.
        wire.request("UNSUBSCRIBE\nid:1\nreceipt:r\n\n\0").await;
        wire.send("UNSUBSCRIBE\nid:0\n\n\0").await;
        assert!(wire.receive().await.starts_with("ERROR\n"));
    }
}

#[tokio::test]
async fn lines_may_end_with_crlf_in_every_version() {
    let broker = start().await;
    for version in ALL {
        let mut wire = broker.wire().await;
        wire.send(&format!("CONNECT\r\naccept-version:{version}\r\nhost:h\r\n\r\n\0\r\n")).await;
        assert_eq!(negotiated_version(&wire.receive().await), Some(version.as_str()));
        wire.request("SUBSCRIBE\r\nid:0\r\ndestination:/topic/a\r\nreceipt:r\r\n\r\n\0\r\n").await;
        wire.send("SEND\r\ndestination:/topic/a\r\nk:v\r\n\r\nx\r\n\0").await;
        let message = wire.receive().await;
        assert!(message.contains("\nk:v\n") && message.ends_with("\n\nx\r\n"), "{message:?}");
    }
}

#[tokio::test]
async fn other_prefixes_of_kubemq_are_unknown_destinations() {
    let broker = start().await;
    for destination in ["/topic-store/a", "/query/a"] {
        let mut wire = broker.wire().await.connected(Version::V1_2).await;
        wire.send(&format!("SEND\ndestination:{destination}\n\n\0")).await;
        let error = wire.receive().await;
        assert_eq!(header(&error, "message"), Some("Unknown destination"), "{error}");
    }
}
