//! The ids that the gateway gives its client: the `receipt-id` of an ERROR, and those of messages.

use std::time::Duration;

use futures_util::StreamExt;
use tokio::time::sleep;

use crate::endings::peers::Output;
use crate::gateway::header;
use crate::gateway_unsubscribe::{Peer, expect, message, start, subscribe};

const SEND: &str = "SEND\ndestination:/q\n";

#[tokio::test(start_paused = true)]
async fn error_names_the_request_that_the_broker_named() {
    for command in ["SEND", "UNSUBSCRIBE", "ACK"] {
        for is_named in [true, false] {
            let (mut client, mut broker) = start().await;
            let ack = ack_id_of_next_message(&mut client, &mut broker).await;
            let head = match command {
                "SEND" => SEND.to_owned(),
                "UNSUBSCRIBE" => "UNSUBSCRIBE\nid:a\n".to_owned(),
                _ => format!("ACK\nid:{ack}\n"),
            };
            client.output.write_frame(&format!("{SEND}receipt:other\n\n\0")).await;
            client.output.write_frame(&format!("{head}receipt:mine\n\n\0")).await;
            expect(&mut broker, "SEND").await;
            let request = expect(&mut broker, command).await;
            let error = if is_named { refusal(&request) } else { "ERROR\nmessage:no\n\n\0".into() };
            broker.output.write_frame(&error).await;

            let error = expect(&mut client, "ERROR").await;
            assert_eq!(header(&error, "receipt-id"), is_named.then_some("mine"), "{command}");
            assert_eq!(header(&error, "message"), Some("no"));
            assert_eq!(client.frames.next().await, None);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn error_names_the_request_if_the_connection_fails_while_a_message_waits() {
    let (mut client, mut broker) = start().await;
    let id = subscribe(&mut client, &mut broker, "a", "client-individual").await;
    client.output.write_frame(&format!("{SEND}receipt:mine\n\n\0")).await;
    let request = expect(&mut broker, "SEND").await;
    // The client is not reading, so the second message waits, and the ERROR after it.
    let large = message(&id, "large").replace('\0', &("x".repeat(100_000) + "\0"));
    for frame in [large, message(&id, "waiting"), message(&id, "unread"), refusal(&request)] {
        broker.output.write_frame(&frame).await;
    }
    drop(broker);
    // The gateway's write of this request fails.
    client.output.write_frame(&format!("{SEND}\n\0")).await;
    sleep(Duration::from_secs(1)).await;

    let error = client.frames.collect::<Vec<_>>().await.pop().unwrap();
    assert!(error.starts_with("ERROR\n"), "{error}");
    assert_eq!(header(&error, "receipt-id"), Some("mine"));
}

#[tokio::test(start_paused = true)]
async fn ack_of_an_earlier_session_is_not_relayed() {
    let (mut client, mut broker) = start().await;
    let old = ack_id_of_next_message(&mut client, &mut broker).await;
    let (mut client, mut broker) = start().await;
    let new = ack_id_of_next_message(&mut client, &mut broker).await;
    assert_eq!(old.len(), new.len());

    client.output.write_frame(&format!("ACK\nid:{old}\n\n\0{SEND}\n\0")).await;
    expect(&mut broker, "SEND").await;
    client.output.write_frame(&format!("ACK\nid:{new}\n\n\0")).await;
    expect(&mut broker, "ACK\nid:m\n").await;
}

/// Subscribes, and relays one message.
async fn ack_id_of_next_message(client: &mut Peer, broker: &mut Peer) -> String {
    let id = subscribe(client, broker, "a", "client-individual").await;
    broker.output.write_frame(&message(&id, "m")).await;
    header(&expect(client, "MESSAGE").await, "ack").unwrap().to_owned()
}

fn refusal(request: &str) -> String {
    format!("ERROR\nreceipt-id:{}\nmessage:no\n\n\0", header(request, "receipt").unwrap())
}
