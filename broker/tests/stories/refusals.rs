//! Requests that the broker refuses, and the wording of each ERROR.

use stomp_broker::backend::MemoryLimits;
use stomp_broker::{Config, Selectors};
use stomp_proto::CloseReason;
use stomp_proto::client::{Event, SubscribeRequest, UnsubscribeRequest};

use crate::support::{commands, run_script, start, start_in_memory};

/// Sends a frame in a session with one subscription, and returns the message and body of the ERROR.
async fn refusal(version: &str, frame: &str) -> (String, String) {
    let broker = start().await;
    let connect = format!("CONNECT\naccept-version:{version}\nhost:h\n\n\0");
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/queue/a\nreceipt:s\n\n\0";
    let steps = [(&*format!("{connect}{subscribe}"), 2), (frame, 3)];
    message_and_body(run_script(&broker, &steps).await.last().unwrap())
}

fn message_and_body(error: &str) -> (String, String) {
    let (head, body) = error.split_once("\n\n").unwrap();
    assert!(head.starts_with("ERROR\n"), "{error}");
    let message = head.lines().find_map(|line| line.strip_prefix("message:"));
    (message.unwrap().into(), body.into())
}

#[tokio::test]
async fn missing_required_header_is_named() {
    for (version, frame, message, body) in [
        ("1.2", "SEND", "missing destination", "SEND without destination"),
        ("1.0", "SUBSCRIBE", "missing destination", "SUBSCRIBE without destination"),
        (
            "1.2",
            "SEND\ndestination:",
            "invalid destination",
            "header line 1 (destination) of SEND is empty",
        ),
        (
            "1.2",
            "SUBSCRIBE\nid:1\ndestination:/queue/a\nack:no",
            "invalid ack",
            "header line 3 (ack) of SUBSCRIBE is none of auto, client and client-individual",
        ),
        ("1.1", "UNSUBSCRIBE", "missing id", "UNSUBSCRIBE without id"),
        ("1.0", "ACK", "missing message-id", "ACK without message-id"),
        ("1.1", "NACK", "missing message-id", "NACK without message-id"),
        ("1.2", "ACK", "missing id", "ACK without id"),
        ("1.2", "BEGIN", "missing transaction", "BEGIN without transaction"),
        ("1.2", "ABORT", "missing transaction", "ABORT without transaction"),
        // An id is required since 1.1.
        ("1.1", "SUBSCRIBE\ndestination:/queue/a", "invalid subscription", "id header required"),
    ] {
        let refusal = refusal(version, &format!("{frame}\n\n\0")).await;
        assert_eq!(refusal, (message.into(), body.into()), "{version} {frame}");
    }
}

/// A bare "Processing error" would not help users to find these mistakes.
#[tokio::test]
async fn invalid_header_value_is_named() {
    let subscribe = "SUBSCRIBE\nid:1\ndestination:/queue/b\nack:client";
    for (frame, message, body) in [
        (
            "SEND\ndestination:/queue/a\npersistent:1".to_owned(),
            "invalid persistent",
            "header persistent is neither true nor false\n",
        ),
        (
            format!("{subscribe}\nprefetch-count:1.0"),
            "invalid prefetch-count",
            "header prefetch-count is not an integer in the valid range\n",
        ),
        (
            format!("{subscribe}\ndurable:maybe"),
            "invalid durable",
            "header durable is neither true nor false\n",
        ),
        (
            "SUBSCRIBE\nid:1\ndestination:/queue/b\nack:CLIENT".to_owned(),
            "invalid ack",
            "header line 3 (ack) of SUBSCRIBE is none of auto, client and client-individual",
        ),
    ] {
        let refusal = refusal("1.2", &format!("{frame}\n\n\0")).await;
        assert_eq!(refusal, (message.into(), body.into()), "{frame}");
    }
}

#[tokio::test]
async fn malformed_frame_error_has_line_and_receipt_id() {
    let broker = start().await;
    let connect = "CONNECT\naccept-version:1.2\nhost:h\n\n\0";
    for (frame, receipt, body) in [
        (
            "UNSUBSCRIBE\nid:a\nreceipt:u1\ncb:function () {\n    leave();\n}\n\n\0",
            "u1",
            "header line 4 has no colon (stream offset 93)",
        ),
        (
            "SUBSCRIBE\nid:1\ndestination:/topic/a\\.b\nreceipt:r\n\n\0",
            "r",
            "header line 2 (destination) has an undefined escape at byte 21 (stream offset 71)",
        ),
    ] {
        let answers = run_script(&broker, &[(connect, 1), (frame, 2)]).await;
        let expected = ("malformed frame".to_owned(), body.to_owned());
        assert_eq!(message_and_body(&answers[1]), expected);
        assert!(answers[1].contains(&format!("\nreceipt-id:{receipt}\n")), "{answers:?}");
    }
}

#[tokio::test]
async fn unknown_or_duplicate_id_or_command_is_explained() {
    const UNKNOWN: &str = "unknown command at byte";
    let unknown = |byte, offset| format!("{UNKNOWN} {byte} of its line (stream offset {offset})");
    let delivery = "ids do not survive a reconnect, and in this session \
                    the message was never delivered, is already acknowledged, or was sent in auto mode";
    for (version, frame, message, body) in [
        (
            "1.2",
            "SUBSCRIBE\nid:0\ndestination:/queue/b",
            "subscription id is in use",
            "SUBSCRIBE reuses the id of an active subscription",
        ),
        (
            "1.2",
            "UNSUBSCRIBE\nid:9",
            "no such subscription",
            "UNSUBSCRIBE refers to an unknown subscription",
        ),
        (
            "1.0",
            "UNSUBSCRIBE\ndestination:/queue/b",
            "no such subscription",
            "UNSUBSCRIBE refers to an unknown subscription",
        ),
        (
            "1.2",
            "UNSUBSCRIBE\nid:/temp-queue/a",
            "no such subscription",
            "UNSUBSCRIBE refers to an unknown subscription",
        ),
        (
            "1.2",
            "ACK\nid:9",
            "unknown ack id",
            &format!("ACK (frame 3 of the connection): {delivery}"),
        ),
        (
            "1.1",
            "NACK\nmessage-id:9\nsubscription:0",
            "unknown ack id",
            &format!("NACK (frame 3 of the connection): {delivery}"),
        ),
        (
            "1.2",
            "COMMIT\ntransaction:t",
            "no such transaction",
            "COMMIT (frame 3 of the connection): the transaction was never begun or has already ended",
        ),
        (
            "1.2",
            "SEND\ndestination:/queue/a\ntransaction:t",
            "no such transaction",
            "SEND (frame 3 of the connection): the transaction was never begun or has already ended",
        ),
        ("1.2", "WRONG\nid:0", "unknown command", &unknown(1, 84)),
        ("1.0", "MESSAGE", "unexpected MESSAGE", "MESSAGE can only be sent by a server"),
        (
            "1.2",
            "send\nid:0",
            "unknown command",
            &(unknown(1, 84) + "; STOMP commands are upper case"),
        ),
        // The command is not quoted, because it could contain a secret.
        ("1.2", "SENDhush\nid:0", "unknown command", &unknown(5, 88)),
        (
            "1.2",
            "CONNECT",
            "already connected",
            "CONNECT was sent in a session that is already connected",
        ),
    ] {
        let refusal = refusal(version, &format!("{frame}\n\n\0")).await;
        assert_eq!(refusal, (message.into(), body.into()), "{version} {frame}");
    }
}

/// STOMP 1.0, "SUBSCRIBE": a client that expects a filter would consume messages meant for others.
#[tokio::test]
async fn selector_is_refused_unless_ignored() {
    let selector = "SUBSCRIBE\nid:1\ndestination:/queue/b\nselector:kind = 'x' AND n > 3";
    for version in ["1.0", "1.1", "1.2"] {
        let refusal = refusal(version, &format!("{selector}\n\n\0")).await;
        let body = "the broker cannot filter by 'selector'; with --ignore-selectors it delivers every message\n";
        assert_eq!(refusal, ("selectors are not supported".into(), body.into()), "{version}");
    }
    let config = Config { selectors: Selectors::Ignored, ..Config::default() };
    let ignoring = start_in_memory(config, MemoryLimits::default()).await;
    let refusing = start().await;
    let empty = "SUBSCRIBE\nid:1\ndestination:/queue/b\nselector:";
    for (broker, subscribe) in [(&ignoring, selector), (&refusing, empty)] {
        let frames = format!(
            "CONNECT\naccept-version:1.2\nhost:h\n\n\0{subscribe}\nreceipt:s\n\n\0\
             SEND\ndestination:/queue/b\nkind:other\n\n1\0"
        );
        let answers = run_script(broker, &[(&frames, 3), ("DISCONNECT\n\n\0", 3)]).await;
        assert_eq!(commands(&answers), ["CONNECTED", "RECEIPT", "MESSAGE"], "{answers:?}");
    }
}

/// Queues in memory have AMQP's limit too, so that both backends behave alike.
#[tokio::test]
async fn name_longer_than_255_bytes_is_refused() {
    let expected = "a name or property is longer than the 255 bytes of AMQP\n";
    let expected = ("Processing error".to_owned(), expected.to_owned());
    let long = "n".repeat(256);
    for frame in [
        format!("SEND\ndestination:/queue/{long}\n\n\0"),
        format!("SEND\ndestination:/topic/{long}\n\n\0"),
        format!("SUBSCRIBE\nid:1\ndestination:/queue/{long}\n\n\0"),
        format!("SUBSCRIBE\nid:1\ndestination:/topic/{long}\n\n\0"),
        format!("SUBSCRIBE\nid:{long}\ndestination:/topic/a\n\n\0"),
    ] {
        assert_eq!(refusal("1.2", &frame).await, expected, "{frame}");
    }
    let name = "n".repeat(255);
    let broker = start().await;
    let frames = format!(
        "CONNECT\naccept-version:1.2\nhost:h\n\n\0\
         SUBSCRIBE\nid:0\ndestination:/topic/{name}\nreceipt:s\n\n\0DISCONNECT\n\n\0"
    );
    assert!(run_script(&broker, &[(&frames, 2)]).await[1].starts_with("RECEIPT\nreceipt-id:s\n"));
}

#[tokio::test]
async fn transaction_beyond_the_limit_is_refused() {
    let begin = |number| format!("BEGIN\ntransaction:{number}\n\n\0");
    let begins: String = (0..17).map(begin).collect();
    let text = "more than 16 open transactions";
    assert_eq!(
        refusal("1.2", &begins).await,
        (text.into(), format!("limit exceeded: {text} (Limits::max_transactions)"))
    );
}

#[tokio::test]
async fn refused_handshake_is_explained() {
    for (frame, message, body) in [
        (
            "CONNECT\naccept-version:9.9\nhost:h",
            "unsupported version",
            "Supported versions are 1.0, 1.1, 1.2\n",
        ),
        ("SEND\ndestination:/queue/a", "not connected", "SEND before CONNECT"),
        ("WRONG", "unknown command", "unknown command at byte 1 of its line (stream offset 0)"),
        (
            "CONNECT\nheart-beat:a,b",
            "invalid heart-beat",
            "header line 1 (heart-beat) of CONNECT is not two numbers of milliseconds, as in 0,0",
        ),
    ] {
        let broker = start().await;
        let answers = run_script(&broker, &[(&format!("{frame}\n\n\0"), 1)]).await;
        assert_eq!(message_and_body(&answers[0]), (message.into(), body.into()), "{frame}");
    }
}

#[tokio::test]
async fn error_names_its_subscription_and_lists_versions_only_if_relevant() {
    let broker = start().await;
    let durable = || {
        let request = SubscribeRequest::new("/topic/a").id("mine").header("durable", "true");
        request.header("auto-delete", "false")
    };
    let (mut one, mut other) = (broker.client().await, broker.client().await);
    one.subscribe(durable()).await;
    let subscription = other.subscribe(durable()).await;
    // This deletes the queue that the first client is still consuming.
    other.unsubscribe(UnsubscribeRequest::new(subscription).header("durable", "true")).await;
    let Event::Closed(CloseReason::Error { frame, .. }) = one.event().await else { panic!() };
    let header = |name| frame.header(name).unwrap_or_default().into_owned();
    assert_eq!(header("message"), "Server cancelled subscription");
    assert_eq!((header("subscription"), header("version")), ("mine".into(), String::new()));

    let connect = "CONNECT\n\n\0";
    for frame in ["SEND\n\n\0", "WRONG\n\n\0", "SEND\ndestination:/nowhere/a\n\n\0"] {
        let answers = run_script(&broker, &[(&format!("{connect}{frame}"), 2)]).await;
        assert!(!answers[1].contains("\nversion:"), "1.0 was agreed: {answers:?}");
    }
}
