//! Uses the example library from two tasks: one sends, and the other receives.

use std::time::Duration;

use futures_util::{SinkExt, StreamExt, TryStreamExt};
use stomp_programs::library::{Ack, Command, Connection, Error, Message, Options, Reply};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let socket = TcpStream::connect(address).await?;
    stomp_tokio::transport::configure_tcp(&socket)?;
    let login = Some(("guest", "guest"));
    let options = Options { host: "/", login, heart_beat: Duration::from_secs(5) };
    let (mut sink, mut stream) = Connection::open(socket, options).await?.split();

    // The reader never waits for the writer, which may itself be waiting for the broker.
    let (reply_sender, mut replies) = mpsc::unbounded_channel();
    let reader = tokio::spawn(async move {
        while let Some(reply) = stream.try_next().await? {
            match &reply {
                Reply::Receipt(id) => println!("receipt {id}"),
                Reply::Message(message) => {
                    println!("message {}", String::from_utf8_lossy(&message.body));
                }
            }
            let _ = reply_sender.send(reply);
        }
        Ok::<_, Error>(())
    });

    let writer = tokio::spawn(async move {
        let queue = || "/queue/library".to_owned();
        // Take only the one message that we handle. Any others would go back to the queue when we
        // leave, and a quorum queue deletes a message that comes back too often.
        let prefetch = ["prefetch-count", "activemq.prefetchSize"];
        let subscribe = Command::SubscribeWith {
            id: "inbox".into(),
            destination: queue(),
            ack: Ack::Individual,
            headers: prefetch.map(|name| (name.into(), "1".into())).into(),
        };
        sink.send(subscribe.with_receipt("subscribed")).await?;
        sink.send(Command::Begin { transaction: "greeting".into() }.with_receipt("begun")).await?;
        let transaction = Some("greeting".into());
        let send = Command::Send {
            destination: queue(),
            headers: Vec::new(),
            body: "hello".into(),
            transaction,
        };
        sink.send(send.into()).await?;
        sink.send(Command::Commit { transaction: "greeting".into() }.into()).await?;

        // The order of closing: the last ACK, its receipt, UNSUBSCRIBE, DISCONNECT.
        while let Some(reply) = replies.recv().await {
            if let Reply::Message(Message { ack_id: Some(message), .. }) = reply {
                let ack = Command::Ack { message, transaction: None };
                sink.send(ack.with_receipt("acknowledged")).await?;
                break;
            }
        }
        let acknowledged = Reply::Receipt("acknowledged".into());
        while replies.recv().await.is_some_and(|reply| reply != acknowledged) {}
        sink.feed(Command::Unsubscribe { id: "inbox".into() }.into()).await?;
        sink.send(Command::Disconnect.with_receipt("goodbye")).await
    });

    // The reader's error comes first, because it explains why the connection ended.
    reader.await??;
    Ok(writer.await??)
}
