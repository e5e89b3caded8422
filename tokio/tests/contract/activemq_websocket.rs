//! Bodies that are not UTF-8 on ActiveMQ's WebSocket, and TCP as the remedy.

use stomp_tokio::AckMode::ClientIndividual;
use stomp_tokio::{Client, SendError, Undeliverable};

use crate::fixture::{Fixture, Verdict, config_for, ensure};
use crate::runner::{Support, run, run_only};
use crate::server::Server::{self, ActiveMq};
use crate::server::Transport;

/// ActiveMQ replaces an invalid byte with three others, but keeps `content-length`. So the first
/// frame becomes invalid, whereas the second has a NUL where it should end.
const BODIES: [&[u8]; 2] = [b"caf\xe9", b"\xc8\0\0\0"];

fn only_over_tcp(server: Server) -> Support {
    match server {
        // It damages a binary body.
        ActiveMq => Support::NotOverWebSocket,
        _ => Support::Skip,
    }
}

/// Connects to the fixture's broker over TCP. `STOMP_ACTIVEMQ_WS_TCP` is needed only if the WebSocket
/// belongs to another broker than `STOMP_ACTIVEMQ`.
async fn tcp_client(f: &Fixture) -> Client {
    let url = match std::env::var("STOMP_ACTIVEMQ_WS_TCP") {
        Ok(url) if f.transport == Transport::WebSocket => url,
        _ => ActiveMq.url().unwrap(),
    };
    config_for(&url).connect().await.unwrap()
}

async fn ensure_first_body(f: &Fixture, reader: &Client, body: &[u8]) -> Verdict {
    let mut messages = reader.subscribe(&f.queue).ack_mode(ClientIndividual).await.unwrap();
    let message = f.next(&mut messages).await?;
    ensure(message.body() == body, "wrong body", message)
}

#[test]
#[ignore = "needs STOMP_ACTIVEMQ"]
fn binary_send_is_stored_over_tcp_and_refused_over_websocket() {
    run_only(&[ActiveMq], async |f| {
        let client = f.client().await;
        let result = client.send(&f.queue).body(BODIES[0]).no_receipt().await;
        client.send(&f.queue).body("text").await.unwrap();
        if f.transport == Transport::WebSocket {
            assert_eq!(result, Err(SendError::Undeliverable(Undeliverable::BinaryOverWebSocket)));
            return ensure_first_body(f, &tcp_client(f).await, b"text").await;
        }
        ensure_first_body(f, &tcp_client(f).await, BODIES[0]).await
    });
}

#[test]
#[ignore = "needs STOMP_ACTIVEMQ"]
fn binary_message_is_readable_only_over_tcp() {
    for body in BODIES {
        run(only_over_tcp, async |f| {
            tcp_client(f).await.send(&f.queue).body(body).await.unwrap();
            let reader = f.config().receipts(false).connect().await.unwrap();
            ensure_first_body(f, &reader, body).await
        });
    }
}
