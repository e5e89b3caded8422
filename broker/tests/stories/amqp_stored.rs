//! What earlier releases have left in RabbitMQ must open whole. These names and headers never change.

use crate::amqp::{bind_to_topic, declare_queue, publish, start};
use crate::amqp_promises::text;
use crate::support::header;

/// Each `id`, and the queue that 0.1.0 and 0.1.27 declared for it when built with Rust 1.95.
const STORED: [(&str, &str); 5] = [
    ("it's \"é\"-日本", r#"stomp-durable-"amq.topic"-"stored"-"it's \"é\"-日本""#),
    ("ที่", r#"stomp-durable-"amq.topic"-"stored"-"ท\u{e35}\u{e48}""#),
    ("ｶﾞｽ", r#"stomp-durable-"amq.topic"-"stored"-"ｶ\u{ff9e}ｽ""#),
    // An emoji of Unicode 17, and a code point that it leaves unassigned.
    ("\u{1faea}", "stomp-durable-\"amq.topic\"-\"stored\"-\"\u{1faea}\""),
    ("\u{1faeb}", r#"stomp-durable-"amq.topic"-"stored"-"\u{1faeb}""#),
];

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn durable_subscriber_finds_the_backlog_of_an_earlier_release() {
    const SPELLING: &str = "/exchange/amq.topic/stored";
    let broker = start().await;
    for (_, queue) in STORED {
        declare_queue(queue, &[]).await;
        bind_to_topic(queue, "stored").await;
    }
    publish("amq.topic", "stored", &[("x-stomp-destination", text(SPELLING))], b"backlog").await;

    let mut wire = broker.session().await;
    for (id, _) in STORED {
        let durable = format!("id:{id}\ndurable:true\nauto-delete:false\nreceipt:r");
        wire.request(&format!("SUBSCRIBE\ndestination:/topic/stored\n{durable}\n\n\0")).await;
        let message = wire.receive().await;
        assert!(message.ends_with("\n\nbacklog"), "{id}: {message}");
        assert_eq!(header(&message, "destination"), Some(SPELLING));
        wire.request(&format!("UNSUBSCRIBE\n{durable}\n\n\0")).await;
    }
}
