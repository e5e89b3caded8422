//! What each pair of dialect and scheme does, seen from outside: a row of `dialects.tsv` for each.

use stomp_broker::Config;
use stomp_proto::Version;
use stomp_proto::destination::Scheme;
use stomp_proto::server::Dialect;

use crate::support::{Running, Wire, header, start_as};

const TABLE: &str = include_str!("../../../dialects.tsv");

const DIALECTS: [(&str, Dialect); 3] =
    [("lenient", Dialect::LENIENT), ("spec", Dialect::SPEC), ("kubemq", Dialect::KUBEMQ)];
const SCHEMES: [(&str, Scheme); 2] = [("current", Scheme::Current), ("original", Scheme::Original)];

#[tokio::test]
async fn manual_table_matches_each_dialect_and_scheme() {
    let mut table = TABLE.split_inclusive('\n').next().unwrap().to_owned();
    for (dialect_name, dialect) in DIALECTS {
        for (scheme_name, scheme) in SCHEMES {
            let config = Config { dialect, scheme, ..Config::default() };
            let broker = start_as(config).await;
            let cells = [
                format!("`{dialect_name}`"),
                format!("`{scheme_name}`"),
                without_host(&broker).await,
                heart_beats(&broker).await,
                nack(&broker).await,
                without_id(&broker).await,
                subscription(&broker).await,
                ack_in_auto(&broker).await,
                second_ack(&broker).await,
                plain_name(&broker).await,
                reached_from(&broker).await,
                durable(&broker).await,
            ];
            table += &(cells.join("\t") + "\n");
        }
    }
    assert_eq!(table, TABLE);
}

async fn connected(broker: &Running, version: Version) -> Wire {
    broker.wire().await.connected(version).await
}

/// What comes behind the frames, a command: a RECEIPT, say.
async fn command(wire: &mut Wire, frames: &str) -> String {
    wire.say(frames).await;
    wire.hear().await.lines().next().unwrap_or_default().to_owned()
}

fn passes(command: &str) -> String {
    if command == "ERROR" { "ERROR".into() } else { "passes".into() }
}

async fn without_host(broker: &Running) -> String {
    let mut wire = broker.wire().await;
    passes(&command(&mut wire, "CONNECT\naccept-version:1.2\n\n\0").await)
}

async fn heart_beats(broker: &Running) -> String {
    let mut wire = broker.wire().await;
    wire.say("CONNECT\nheart-beat:5000,5000\n\n\0").await;
    let answer = wire.hear().await;
    if header(&answer, "heart-beat").is_some() { "negotiated".into() } else { "ignored".into() }
}

async fn nack(broker: &Running) -> String {
    let mut wire = connected(broker, Version::V1_0).await;
    wire.ask("SUBSCRIBE\nid:0\ndestination:/topic/a\nack:client\nreceipt:r\n\n\0").await;
    wire.say("SEND\ndestination:/topic/a\n\nx\0").await;
    let message = wire.hear().await;
    let id = header(&message, "message-id").unwrap_or_default();
    match &*command(&mut wire, &format!("NACK\nmessage-id:{id}\n\n\0")).await {
        "MESSAGE" => "delivered again".into(),
        other => other.into(),
    }
}

async fn without_id(broker: &Running) -> String {
    let mut wire = connected(broker, Version::V1_0).await;
    let subscribe = "SUBSCRIBE\ndestination:/topic/a\nreceipt:r\n\n\0";
    wire.ask(subscribe).await;
    match &*command(&mut wire, subscribe).await {
        "RECEIPT" => "`auto-1`, `auto-2`".into(),
        other => format!("the second: {other}"),
    }
}

async fn subscription(broker: &Running) -> String {
    let mut wire = connected(broker, Version::V1_0).await;
    wire.ask("SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:r\n\n\0").await;
    wire.say("SEND\ndestination:/topic/a\n\nx\0").await;
    let message = wire.hear().await;
    if header(&message, "subscription").is_some() { "with an id".into() } else { "never".into() }
}

async fn ack_in_auto(broker: &Running) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    wire.ask("SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:r\n\n\0").await;
    wire.say("SEND\ndestination:/topic/a\n\nx\0").await;
    let message = wire.hear().await;
    match header(&message, "ack") {
        None => "none".into(),
        Some(ack) if ack.parse::<uuid::Uuid>().is_ok() => "a UUID".into(),
        Some(other) => panic!("{other}"),
    }
}

async fn second_ack(broker: &Running) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    wire.ask("SUBSCRIBE\nid:0\ndestination:/topic/a\nack:client\nreceipt:r\n\n\0").await;
    wire.say("SEND\ndestination:/topic/a\n\nx\0").await;
    let message = wire.hear().await;
    let ack = format!("ACK\nid:{}\nreceipt:r\n\n\0", header(&message, "ack").unwrap_or_default());
    wire.ask(&ack).await;
    passes(&command(&mut wire, &ack).await)
}

async fn plain_name(broker: &Running) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    match &*command(&mut wire, "SEND\ndestination:plain\nreceipt:r\n\n\0").await {
        "RECEIPT" => "`/queue/name`".into(),
        other => other.into(),
    }
}

async fn reached_from(broker: &Running) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    wire.ask("SUBSCRIBE\nid:0\ndestination:/queue/a\nreceipt:r\n\n\0").await;
    let send = "SEND\ndestination:/exchange/amq.direct/a\n\nx\0";
    let other = "SEND\ndestination:/queue/a\n\nlast\0";
    wire.say(&format!("{send}{other}")).await;
    let message = wire.hear().await;
    if message.ends_with("last") {
        "its name alone".into()
    } else {
        assert!(wire.hear().await.ends_with("last"));
        "`/exchange/amq.direct/name` too".into()
    }
}

async fn durable(broker: &Running) -> String {
    let mut wire = connected(broker, Version::V1_2).await;
    wire.ask("SUBSCRIBE\nid:0\ndestination:/queue/b\ndurable:false\nreceipt:r\n\n\0").await;
    let mut other = connected(broker, Version::V1_2).await;
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/queue/b\nreceipt:r\n\n\0";
    match &*command(&mut other, subscribe).await {
        "ERROR" => "makes it of the session".into(),
        _ => "has no say".into(),
    }
}
