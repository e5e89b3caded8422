//! Uses the example library from two tasks: one sends, and the other receives.

use std::time::Duration;

use futures_util::{SinkExt, StreamExt, TryStreamExt};
use stomp_programs::library::{Ack, Command, Connection, Error, Options, Reply};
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
    let (ack_sender, mut ack_ids) = mpsc::unbounded_channel();
    let reader = tokio::spawn(async move {
        while let Some(reply) = stream.try_next().await? {
            match reply {
                Reply::Receipt(id) => println!("receipt {id}"),
                Reply::Message(message) => {
                    println!("message {}", String::from_utf8_lossy(&message.body));
                    let _ = ack_sender.send(message.ack_id);
                }
            }
        }
        Ok::<_, Error>(())
    });

    let writer = tokio::spawn(async move {
        let queue = || "/queue/library".to_owned();
        let subscribe =
            Command::Subscribe { id: "inbox".into(), destination: queue(), ack: Ack::Individual };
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
        if let Some(Some(message)) = ack_ids.recv().await {
            sink.send(Command::Ack { message, transaction: None }.into()).await?;
        }
        sink.send(Command::Disconnect.with_receipt("goodbye")).await
    });

    // The reader's error comes first, because it explains why the connection ended.
    reader.await??;
    Ok(writer.await??)
}
