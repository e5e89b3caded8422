//! A WebSocket client that sends and receives STOMP frames as text.

use core::net::SocketAddr;

use futures_util::{SinkExt, StreamExt};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::{WebSocketStream, client_async};

use crate::support::within;

pub(crate) struct Socket {
    socket: WebSocketStream<TcpStream>,
    /// The subprotocol that the broker chose.
    pub(crate) chosen: Option<String>,
}

impl Socket {
    pub(crate) async fn open(address: SocketAddr, offered: &[&str]) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        let mut request = format!("ws://{address}/stomp").into_client_request().unwrap();
        for line in offered {
            request.headers_mut().append("Sec-WebSocket-Protocol", line.parse().unwrap());
        }
        let (socket, response) = client_async(request, stream).await.unwrap();
        let chosen = response.headers().get("Sec-WebSocket-Protocol");
        let chosen = chosen.map(|name| name.to_str().unwrap().to_owned());
        Self { socket, chosen }
    }

    pub(crate) async fn send(&mut self, message: impl Into<Message>) {
        self.socket.send(message.into()).await.unwrap();
    }

    /// Writes bytes directly to the TCP stream, without WebSocket framing.
    pub(crate) async fn raw(&mut self, bytes: &[u8]) {
        self.socket.get_mut().write_all(bytes).await.unwrap();
    }

    /// Waits for the next message. Returns `None` at the end of the stream.
    pub(crate) async fn next(&mut self) -> Option<Message> {
        within(self.socket.next()).await.map(Result::unwrap)
    }

    pub(crate) async fn text(&mut self) -> String {
        match self.next().await {
            Some(Message::Text(text)) => text.as_str().to_owned(),
            other => panic!("expected a text message, got {other:?}"),
        }
    }
}
