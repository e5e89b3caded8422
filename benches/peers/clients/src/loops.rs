//! The measured loops, written once for each client.

use std::any::Any;
use std::collections::VecDeque;
use std::time::Duration;

use async_stomp::{FromServer, ToServer};
use futures_util::{FutureExt, SinkExt, StreamExt, stream};

pub(crate) const BODY: [u8; 100] = [b'x'; 100];
pub(crate) const QUEUE: &str = "/queue/a";
/// The maximum number of unconfirmed or unacknowledged messages.
pub(crate) const WINDOW: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loop {
    /// Receives in `auto` mode.
    Next,
    /// Receives and acknowledges each message, with a prefetch of [`WINDOW`].
    Ack,
    /// Sends without receipts, and awaits each call.
    NoReceipt,
    /// Sends with receipts from [`WINDOW`] concurrent futures.
    Confirmed,
    /// Sends with receipts from one loop, which awaits the oldest once [`WINDOW`] are pending.
    Start,
    /// Awaits each receipt before it sends the next message.
    OneByOne,
}

impl Loop {
    pub(crate) const ALL: [(&str, Self); 6] = [
        ("next", Self::Next),
        ("ack", Self::Ack),
        ("no-receipt", Self::NoReceipt),
        ("confirmed", Self::Confirmed),
        ("start", Self::Start),
        ("one-by-one", Self::OneByOne),
    ];

    fn window(self) -> usize {
        if self == Self::OneByOne { 1 } else { WINDOW }
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Client {
    Ours,
    AsyncStomp,
    Iridium,
}

/// Keeps a connection open until the broker has received what the client queued.
type Connection = Box<dyn Any>;

impl Client {
    pub(crate) const ALL: [(&str, Self); 3] = [
        ("stomp-tokio", Self::Ours),
        ("async-stomp", Self::AsyncStomp),
        ("iridium-stomp", Self::Iridium),
    ];

    pub(crate) async fn run(self, address: &str, kind: Loop, count: usize) -> Connection {
        match self {
            Self::Ours => ours(address, kind, count).await,
            Self::AsyncStomp => async_stomp(address, kind, count).await,
            Self::Iridium => iridium(address, kind, count).await,
        }
    }
}

async fn ours(address: &str, kind: Loop, count: usize) -> Connection {
    let client = stomp_tokio::Client::connect(&format!("stomp://{address}")).await.unwrap();
    let send = || client.send(QUEUE).body(BODY.to_vec());
    match kind {
        Loop::Next | Loop::Ack => {
            let mut request = client.subscribe(QUEUE);
            if kind == Loop::Ack {
                let mode = stomp_tokio::AckMode::ClientIndividual;
                request = request.ack_mode(mode).prefetch(WINDOW as u16);
            }
            let mut messages = request.await.unwrap();
            for _ in 0..count {
                let message = messages.next().await.unwrap();
                assert_eq!(message.body().len(), BODY.len());
                if kind == Loop::Ack {
                    message.ack().await.unwrap();
                }
            }
            return Box::new((client, messages));
        }
        Loop::NoReceipt => {
            for _ in 0..count {
                send().no_receipt().await.unwrap();
            }
        }
        Loop::Confirmed | Loop::OneByOne => {
            let send = async |_| send().await.unwrap();
            stream::iter(0..count).for_each_concurrent(kind.window(), send).await;
        }
        Loop::Start => {
            let mut receipts = VecDeque::new();
            for _ in 0..count {
                receipts.push_back(send().start().await);
                if receipts.len() == WINDOW {
                    receipts.pop_front().unwrap().await.unwrap();
                }
            }
            for receipt in receipts {
                receipt.await.unwrap();
            }
        }
    }
    Box::new(client)
}

async fn iridium(address: &str, kind: Loop, count: usize) -> Connection {
    use iridium_stomp::{AckMode, Frame};
    const TIMEOUT: Duration = Duration::from_secs(60);

    let client =
        iridium_stomp::Connection::connect(address, "guest", "guest", "0,0").await.unwrap();
    let frame = || Frame::new("SEND").header("destination", QUEUE).set_body(BODY);
    match kind {
        Loop::Next | Loop::Ack => {
            let mode = if kind == Loop::Ack { AckMode::ClientIndividual } else { AckMode::Auto };
            // It does not stop reading, and by default ends a subscription that is 1,024 behind.
            let options = iridium_stomp::SubscriptionOptions::new().overflow_limit(count);
            let mut messages = client.subscribe_with_options(QUEUE, mode, options).await.unwrap();
            for _ in 0..count {
                let message = messages.next().await.unwrap();
                assert_eq!(message.body.len(), BODY.len());
                if kind == Loop::Ack {
                    messages.ack_frame(&message).await.unwrap();
                }
            }
            return Box::new((client, messages));
        }
        Loop::NoReceipt => {
            for _ in 0..count {
                client.send_frame(frame()).await.unwrap();
            }
        }
        Loop::Confirmed | Loop::OneByOne => {
            let send = async |_| client.send_frame_confirmed(frame(), TIMEOUT).await.unwrap();
            stream::iter(0..count).for_each_concurrent(kind.window(), send).await;
        }
        Loop::Start => {
            let mut receipts = VecDeque::new();
            for _ in 0..count {
                receipts.push_back(client.send_frame_with_receipt(frame()).await.unwrap());
                if receipts.len() == WINDOW {
                    receipts.pop_front().unwrap().wait(TIMEOUT).await.unwrap();
                }
            }
            for receipt in receipts {
                receipt.wait(TIMEOUT).await.unwrap();
            }
        }
    }
    Box::new(client)
}

async fn async_stomp(address: &str, kind: Loop, count: usize) -> Connection {
    let connector = async_stomp::client::Connector::builder().server(address).virtualhost("/");
    let mut client = connector.connect().await.unwrap();
    let frame = |headers| {
        let (destination, body) = (QUEUE.to_owned(), Some(BODY.to_vec()));
        ToServer::Send { destination, transaction: None, headers, body }.into()
    };
    match kind {
        Loop::Next | Loop::Ack => {
            let ack = (kind == Loop::Ack).then_some(async_stomp::AckMode::ClientIndividual);
            let request = ToServer::Subscribe { destination: QUEUE.into(), id: "1".into(), ack };
            client.send(request.into()).await.unwrap();
            for _ in 0..count {
                let message = client.next().await.unwrap().unwrap().content;
                let FromServer::Message { ack: Some(id), body: Some(body), .. } = message else {
                    panic!("expected a MESSAGE");
                };
                assert_eq!(body.len(), BODY.len());
                if kind == Loop::Ack {
                    client.send(ToServer::Ack { id, transaction: None }.into()).await.unwrap();
                }
            }
        }
        Loop::NoReceipt => {
            for _ in 0..count {
                client.send(frame(None)).await.unwrap();
            }
        }
        // It is a stream of frames without a task. So this loop batches the writes, and only counts
        // the receipts.
        Loop::Confirmed | Loop::Start | Loop::OneByOne => {
            let (mut sent, mut confirmed) = (0, 0);
            while confirmed < count {
                while sent < count.min(confirmed + kind.window()) {
                    let headers = vec![("receipt".to_owned(), sent.to_string())];
                    client.feed(frame(Some(headers))).await.unwrap();
                    sent += 1;
                }
                client.flush().await.unwrap();
                let mut next = Some(client.next().await);
                while let Some(frame) = next {
                    assert!(matches!(frame.unwrap().unwrap().content, FromServer::Receipt { .. }));
                    confirmed += 1;
                    next = client.next().now_or_never();
                }
            }
        }
    }
    Box::new(client)
}
