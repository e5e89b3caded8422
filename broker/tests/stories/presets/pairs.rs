//! Checks the manual's tables of dialects and schemes against a broker for each pair.

use stomp_broker::Config;
use stomp_proto::Version;
use stomp_proto::destination::Scheme;
use stomp_proto::server::Dialect;

use crate::markdown;
use crate::support::{TestBroker, Wire, header, start_with_config};
use crate::websocket_client::Socket;

const MANUAL: &str = include_str!("../../../README.md");

const DIALECTS: [(&str, Dialect); 3] =
    [("lenient", Dialect::LENIENT), ("spec", Dialect::SPEC), ("kubemq", Dialect::KUBEMQ)];
const SCHEMES: [(&str, Scheme); 2] = [("current", Scheme::Current), ("original", Scheme::Original)];

#[tokio::test]
async fn manual_table_matches_each_dialect_and_scheme() {
    for (dialect_name, dialect) in DIALECTS {
        for (scheme_name, scheme) in SCHEMES {
            let config = Config { dialect, scheme, ..Config::default() };
            let broker = start_with_config(config).await;
            // Each function below tries one row of a table, and returns the text that its cell should have.
            let dialect_cells = [
                connect_without_host(&broker).await,
                heart_beats_in_1_0(&broker).await,
                nack_in_1_0(&broker).await,
                two_subscriptions_without_id(&broker).await,
                subscription_header_in_1_0(&broker).await,
                ack_header_in_auto_mode(&broker).await,
                second_ack(&broker).await,
                line_ending_as_subscribe_body(&broker).await,
                subscribe_without_id(&broker, Version::V1_1).await,
                subscribe_without_id(&broker, Version::V1_2).await,
                subprotocol_mismatch(&broker).await,
            ];
            let scheme_cells = [
                destination_without_prefix(&broker).await,
                queue_is_bound_to_direct_exchange(&broker).await,
                exchange_without_pattern(&broker).await,
                durable_header(&broker).await,
            ];
            assert_eq!(column("--dialect", dialect_name), dialect_cells, "{scheme_name}");
            assert_eq!(column("--scheme", scheme_name), scheme_cells, "{dialect_name}");
        }
    }
}

/// Returns the cells for `value` in the table whose first heading is `option`.
fn column(option: &str, value: &str) -> Vec<&'static str> {
    let table = markdown::table(MANUAL, &format!("`{option}`"));
    let index = table[0].iter().position(|cell| cell.trim_matches('`') == value).unwrap();
    table[1..].iter().map(|row| row[index]).collect()
}

async fn connected(broker: &TestBroker, version: Version) -> Wire {
    broker.wire().await.connected(version).await
}

/// Sends frames, and returns the command of the next frame from the broker.
async fn reply_command(wire: &mut Wire, frames: &str) -> String {
    wire.send(frames).await;
    wire.receive().await.lines().next().unwrap_or_default().to_owned()
}

fn accepted_or_error(command: &str) -> String {
    if command == "ERROR" { "ERROR".into() } else { "accepted".into() }
}

async fn connect_without_host(broker: &TestBroker) -> String {
    let mut wire = broker.wire().await;
    accepted_or_error(&reply_command(&mut wire, "CONNECT\naccept-version:1.2\n\n\0").await)
}

async fn heart_beats_in_1_0(broker: &TestBroker) -> String {
    let mut wire = broker.wire().await;
    wire.send("CONNECT\nheart-beat:5000,5000\n\n\0").await;
    let answer = wire.receive().await;
    if header(&answer, "heart-beat").is_some() { "negotiated".into() } else { "ignored".into() }
}

async fn nack_in_1_0(broker: &TestBroker) -> String {
    let mut wire = connected(broker, Version::V1_0).await;
    wire.request("SUBSCRIBE\nid:0\ndestination:/topic/a\nack:client\nreceipt:r\n\n\0").await;
    wire.send("SEND\ndestination:/topic/a\n\nx\0").await;
    let message = wire.receive().await;
    let id = header(&message, "message-id").unwrap_or_default();
    match &*reply_command(&mut wire, &format!("NACK\nmessage-id:{id}\n\n\0")).await {
        "MESSAGE" => "redelivers".into(),
        other => other.into(),
    }
}

async fn two_subscriptions_without_id(broker: &TestBroker) -> String {
    let mut wire = connected(broker, Version::V1_0).await;
    let subscribe = "SUBSCRIBE\ndestination:/topic/a\nreceipt:r\n\n\0";
    wire.request(subscribe).await;
    match &*reply_command(&mut wire, subscribe).await {
        "RECEIPT" => "accepted, with the ids `auto-1` and `auto-2`".into(),
        other => format!("{other} for the second"),
    }
}

async fn subscription_header_in_1_0(broker: &TestBroker) -> String {
    let mut wire = connected(broker, Version::V1_0).await;
    wire.request("SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:r\n\n\0").await;
    wire.send("SEND\ndestination:/topic/a\n\nx\0").await;
    let message = wire.receive().await;
    if header(&message, "subscription").is_some() {
        "if it has an id".into()
    } else {
        "never".into()
    }
}

async fn ack_header_in_auto_mode(broker: &TestBroker) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    wire.request("SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:r\n\n\0").await;
    wire.send("SEND\ndestination:/topic/a\n\nx\0").await;
    let message = wire.receive().await;
    match header(&message, "ack") {
        None => "none".into(),
        Some(ack) if ack.parse::<uuid::Uuid>().is_ok() => "a UUID".into(),
        Some(other) => panic!("{other}"),
    }
}

async fn second_ack(broker: &TestBroker) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    wire.request("SUBSCRIBE\nid:0\ndestination:/topic/a\nack:client\nreceipt:r\n\n\0").await;
    wire.send("SEND\ndestination:/topic/a\n\nx\0").await;
    let message = wire.receive().await;
    let ack = format!("ACK\nid:{}\nreceipt:r\n\n\0", header(&message, "ack").unwrap_or_default());
    wire.request(&ack).await;
    accepted_or_error(&reply_command(&mut wire, &ack).await)
}

async fn line_ending_as_subscribe_body(broker: &TestBroker) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    accepted_or_error(
        &reply_command(&mut wire, "SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:r\n\n\n\0").await,
    )
}

async fn subscribe_without_id(broker: &TestBroker, version: Version) -> String {
    let mut wire = connected(broker, version).await;
    let subscribe = "SUBSCRIBE\ndestination:/topic/a\nreceipt:r\n\n\0";
    accepted_or_error(&reply_command(&mut wire, subscribe).await)
}

async fn subprotocol_mismatch(broker: &TestBroker) -> String {
    let mut socket = Socket::open(broker.ws, &["v12.stomp, v11.stomp, v10.stomp"]).await;
    socket.send("CONNECT\naccept-version:1.0,1.1\nhost:h\n\n\0").await;
    let answer = socket.text().await;
    if answer.starts_with("ERROR\n") {
        "ERROR".into()
    } else {
        format!("negotiates {}", header(&answer, "version").unwrap())
    }
}

async fn destination_without_prefix(broker: &TestBroker) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    match &*reply_command(&mut wire, "SEND\ndestination:plain\nreceipt:r\n\n\0").await {
        "RECEIPT" => "`/queue/name`".into(),
        other => other.into(),
    }
}

async fn queue_is_bound_to_direct_exchange(broker: &TestBroker) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    wire.request("SUBSCRIBE\nid:0\ndestination:/queue/a\nreceipt:r\n\n\0").await;
    let send = "SEND\ndestination:/exchange/amq.direct/a\n\nx\0";
    let other = "SEND\ndestination:/queue/a\n\nlast\0";
    wire.send(&format!("{send}{other}")).await;
    let message = wire.receive().await;
    if message.ends_with("last") {
        "no".into()
    } else {
        assert!(wire.receive().await.ends_with("last"));
        "yes".into()
    }
}

async fn exchange_without_pattern(broker: &TestBroker) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    wire.request("SUBSCRIBE\nid:0\ndestination:/exchange/amq.direct\nreceipt:r\n\n\0").await;
    wire.request("SUBSCRIBE\nid:1\ndestination:/queue/c\nreceipt:r\n\n\0").await;
    let mut sender = connected(broker, Version::V1_2).await;
    sender.request("SEND\ndestination:/exchange/amq.direct\nreceipt:r\n\nx\0").await;
    sender.request("SEND\ndestination:/queue/c\nreceipt:r\n\nlast\0").await;
    if wire.receive().await.ends_with("last") {
        // The tests of the original scheme try those two exchanges.
        "confirmed but not bound: receives nothing, even from `amq.fanout` or `amq.headers`".into()
    } else {
        assert!(wire.receive().await.ends_with("last"));
        "bound with an empty key".into()
    }
}

async fn durable_header(broker: &TestBroker) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    wire.request("SUBSCRIBE\nid:0\ndestination:/queue/b\ndurable:false\nreceipt:r\n\n\0").await;
    let mut other = connected(broker, Version::V1_2).await;
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/queue/b\nreceipt:r\n\n\0";
    match &*reply_command(&mut other, subscribe).await {
        "ERROR" => "applied".into(),
        _ => "ignored".into(),
    }
}
