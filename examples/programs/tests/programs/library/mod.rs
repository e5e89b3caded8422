//! The example library, against a scripted broker on a virtual clock.

mod backlog;
mod closing;
mod codec;
mod halves;
mod ids;
mod program;
mod sending;
mod unread;

use std::time::Duration;

use stomp_programs::library::{Ack, Command, Connection, Options};
use stomp_proto::Version;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

const OPTIONS: Options<'static> = Options { host: "/", login: None, heart_beat: SECOND };

/// The broker's end of a pipe that holds 1 KiB.
struct Broker(DuplexStream);

impl Broker {
    async fn write(&mut self, frame: &str) {
        expect_wake(self.0.write_all(frame.as_bytes())).await.unwrap();
    }

    /// Reads the next frame, without its NUL.
    async fn read(&mut self) -> String {
        let mut frame = String::new();
        loop {
            match expect_wake(self.0.read_u8()).await.unwrap() {
                0 => return frame,
                b'\n' if frame.is_empty() => {}
                byte => frame.push(byte.into()),
            }
        }
    }

    /// Delivers a message whose body is its `message-id`.
    async fn deliver(&mut self, subscription: &str, id: &str) {
        let ids = format!("subscription:{subscription}\nmessage-id:{id}\nack:ack-{id}");
        self.write(&format!("MESSAGE\n{ids}\ndestination:/q\n\n{id}\0")).await;
    }
}

/// Opens a connection. `heart_beat` is the header of the broker's CONNECTED.
async fn connect(version: Version, heart_beat: &str) -> (Connection<DuplexStream>, Broker) {
    let (near, far) = tokio::io::duplex(1024);
    let mut broker = Broker(far);
    broker.write(&format!("CONNECTED\nversion:{version}\nheart-beat:{heart_beat}\n\n\0")).await;
    let connection = Connection::open(near, OPTIONS).await.unwrap();
    assert!(broker.read().await.starts_with("CONNECT\n"));
    (connection, broker)
}

/// Fails instead of hanging if a wake-up was lost. The timeout does not poll `future` again, which
/// would hide the loss.
async fn expect_wake<T>(future: impl Future<Output = T>) -> T {
    tokio::select! {
        biased;
        () = sleep(1000 * SECOND) => panic!("the task was not woken"),
        output = future => output,
    }
}

fn send(body: impl Into<Vec<u8>>, transaction: Option<&str>) -> Command {
    Command::Send {
        destination: "/q".into(),
        headers: Vec::new(),
        body: body.into(),
        transaction: transaction.map(Into::into),
    }
}

fn subscribe(id: &str, ack: Ack) -> Command {
    Command::Subscribe { id: id.into(), destination: "/q".into(), ack }
}
