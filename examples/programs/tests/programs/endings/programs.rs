//! Connects the peers of a row to each program, and finds out which SENDs arrive.

use std::future::pending;
use std::io;
use std::time::Duration;

use futures_util::StreamExt;
use stomp_test::process::Program;
use tokio::io::{DuplexStream, duplex};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::peers::{Connection, Output, SUBSCRIBE, broker, number_in};
use super::{Outcome, Row};

#[expect(dead_code, reason = "the test replaces `main`")]
#[path = "../../../../guide/chat.rs"]
mod chat;

/// Longer than any timeout of the programs.
const LONG_PAUSE: Duration = Duration::from_secs(120);

fn pipe() -> (DuplexStream, DuplexStream) {
    duplex(16 << 10)
}

/// A listener that accepts these connections.
struct Pipes(Vec<DuplexStream>);

impl axum::serve::Listener for Pipes {
    type Io = DuplexStream;
    type Addr = ();

    async fn accept(&mut self) -> (DuplexStream, ()) {
        match self.0.pop() {
            Some(socket) => (socket, ()),
            None => pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<()> {
        Ok(())
    }
}

/// A post has arrived when another user has read it.
pub(super) async fn chat(row: Row) -> Outcome {
    let (sender, sender_end) = pipe();
    let (reader, reader_end) = pipe();
    let listener = Pipes(vec![sender_end, reader_end]);
    tokio::spawn(axum::serve(listener, chat::app("hush".into())).into_future());
    let mut reader = Connection::websocket(reader).await;
    reader.log_in(0).await;
    assert!(reader.exchange(SUBSCRIBE).await.starts_with("RECEIPT\n"));
    let posts = tokio::spawn(async move {
        let mut posts = Vec::new();
        while let Ok(Some(frame)) = timeout(LONG_PAUSE, reader.frames.next()).await {
            posts.extend(number_in(&frame));
        }
        posts
    });
    Connection::websocket(sender).await.play(row, async { posts.await.unwrap() }).await
}

/// On the paused clock, the driver never yields for being busy, as on a very fast machine.
#[tokio::test(start_paused = true)]
async fn last_posts_of_a_broken_connection_do_not_close_other_chat_users() {
    const COUNT: usize = 4000;
    let (sender, sender_end) = duplex(1 << 20);
    let (reader, reader_end) = pipe();
    let listener = Pipes(vec![sender_end, reader_end]);
    tokio::spawn(axum::serve(listener, chat::app("hush".into())).into_future());
    let mut reader = Connection::websocket(reader).await;
    let mut sender = Connection::websocket(sender).await;
    for user in [&mut reader, &mut sender] {
        user.log_in(0).await;
        assert!(user.exchange(SUBSCRIBE).await.starts_with("RECEIPT\n"));
    }
    let posts = "SEND\ndestination:/q\n\nhi\0".repeat(COUNT / 2);
    sender.output.write_frame(&posts).await;
    sender.output.write_frame(&posts).await;
    drop(sender);
    for number in 0..COUNT {
        let frame = timeout(LONG_PAUSE, reader.frames.next()).await.unwrap().unwrap();
        assert!(frame.starts_with("MESSAGE\n"), "post {number}: {frame}");
    }
}

/// A SEND has arrived when the broker has read it.
pub(super) async fn gateway(row: Row) -> Outcome {
    let (sender, near) = pipe();
    let (far, broker_end) = pipe();
    let gateway = tokio::spawn(crate::gateway::serve(near, far));
    let broker = tokio::spawn(broker(row, broker_end));
    let arrived = async {
        gateway.await.unwrap();
        broker.await.unwrap()
    };
    Connection::bytes(sender).play(row, arrived).await
}

/// A SEND has arrived when the server has printed it. Its last line is the close reason.
pub(super) async fn server(row: Row) -> Outcome {
    let program = Program::start(env!("CARGO_BIN_EXE_server"), "127.0.0.1:0");
    let socket = TcpStream::connect(program.line().replace("listening on ", "")).await.unwrap();
    let arrived = async { std::iter::from_fn(|| number_in(&program.line())).collect() };
    Connection::bytes(socket).play(row, arrived).await
}
