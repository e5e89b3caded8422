//! The driver of `by_hand` with a server, whose client half-closes the connection.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll};

use stomp_proto::server::{ConnectResponse, Event};
use stomp_proto::{Server, ServerConfig};
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};
use tokio::time::Instant;

#[expect(dead_code, reason = "the tests in `client` run its `main`")]
#[path = "../../../guide/by_hand.rs"]
mod program;

const REQUESTS: &[u8] = b"CONNECT\naccept-version:1.2\nhost:/\n\n\0\
    SEND\ndestination:/queue/a\nreceipt:1\n\n\0DISCONNECT\nreceipt:2\n\n\0";

#[tokio::test(start_paused = true)]
async fn client_gets_its_receipts_after_eof() {
    assert_eq!(serve(tokio::io::empty()).await, ["1", "2"]);
}

/// rustls returns this error if the peer omits `close_notify`.
#[tokio::test(start_paused = true)]
async fn client_gets_its_receipts_after_unexpected_eof() {
    assert_eq!(serve(Failing(ErrorKind::UnexpectedEof)).await, ["1", "2"]);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_written_after_another_read_error() {
    assert_eq!(serve(Failing(ErrorKind::ConnectionReset)).await, stomp_test::NOTHING);
}

/// Runs a server that reads [`REQUESTS`] and then `ending`. Returns the ids of the receipts it wrote.
async fn serve(ending: impl AsyncRead + Unpin) -> Vec<String> {
    let mut output = Vec::new();
    let stream = tokio::io::join(REQUESTS.chain(ending), &mut output);
    let mut server = Server::<_, ()>::new(ServerConfig::new(), Instant::now());
    let driver = program::drive(&mut server, stream, |server, event| {
        match event {
            Event::Connect { responder, .. } => {
                server.accept(responder, &ConnectResponse::new("session-1")).unwrap();
            }
            Event::Send { responder, .. } | Event::Disconnect { responder, .. } => {
                server.confirm(responder);
            }
            _ => {}
        }
        Ok(())
    });
    driver.await.unwrap();
    let output = String::from_utf8(output).unwrap();
    output.lines().filter_map(|line| line.strip_prefix("receipt-id:")).map(String::from).collect()
}

/// A reader that always fails with this kind of error.
struct Failing(ErrorKind);

impl AsyncRead for Failing {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        _: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Ready(Err(self.0.into()))
    }
}
