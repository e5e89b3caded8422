//! A client over WebSocket, with `tokio-tungstenite`.

use std::error::Error;
use std::future::poll_fn;
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use stomp_proto::client::{Event, SubscribeRequest};
use stomp_proto::websocket::{Answer, offer, verify};
use stomp_proto::{Client, ClientConfig, HeartBeat, Io, OutgoingFrame, VersionSet};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_tungstenite::connect_async;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

/// How long the broker may take to open the WebSocket, and to close it.
const TIMEOUT: Duration = Duration::from_secs(5);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let url = std::env::args().nth(1).unwrap_or("ws://localhost:15674/ws".into());
    let mut request = url.into_client_request()?;
    request.headers_mut().insert("Sec-WebSocket-Protocol", offer(VersionSet::ALL).parse()?);
    let (socket, response) = timeout(TIMEOUT, connect_async(request)).await??;
    let answer = response.headers().get("Sec-WebSocket-Protocol");
    // Heart-beats detect a broker that is gone while there are no messages.
    let heart_beat = HeartBeat { outgoing: 5_000, incoming: 5_000 };
    let mut config = ClientConfig::new("localhost").heart_beat(heart_beat);
    match verify(VersionSet::ALL, answer.and_then(|name| name.to_str().ok())) {
        // From here on, another version in CONNECTED is an error.
        Answer::Negotiated(version) => config = config.subprotocol(version),
        // `tokio-tungstenite` refuses an answer without a subprotocol; other libraries accept it.
        Answer::None => {}
        other => return Err(format!("wrong subprotocol: {other:?}").into()),
    }

    let mut client = Client::new(config, Instant::now())?;
    // Split once, because a `sink` that is dropped loses the messages that it has not yet sent.
    let (mut sink, mut stream) = socket.split();
    // Whether the socket has a message to flush.
    let mut flushing = false;
    loop {
        while let Some(event) = client.poll_event(Instant::now()) {
            match event {
                Event::Connected(_) => {
                    client.subscribe(&SubscribeRequest::new("/topic/news"))?;
                }
                Event::Message(message) => println!("{:?}", message.body()),
                Event::Closed(reason) => println!("{reason}"),
                Event::Receipt(_) | Event::ReceiptOverdue(_) | Event::UnknownReceipt(_) => {}
            }
        }
        let (read, write, deadline) = match client.poll_io(Instant::now()) {
            Io::Wait { read, write, deadline } => (read, write, deadline),
            Io::CloseWrite => {
                // Sends Close, or the answer to the broker's Close, even if the broker reads no more.
                let closed = timeout(TIMEOUT, sink.close()).await;
                if !matches!(closed, Ok(Ok(()))) {
                    client.handle_lost();
                }
                continue;
            }
            Io::Finished => return Ok(()),
        };
        let deadline = deadline.unwrap_or(Instant::now() + Duration::from_secs(3600));
        tokio::select! {
            // The timer is last, so that what has come is read before the broker is judged.
            biased;
            result = poll_fn(|context| {
                if write { sink.poll_ready_unpin(context) } else { sink.poll_flush_unpin(context) }
            }), if write || flushing => {
                let frame = client.outbox().next_frame();
                flushing = frame.is_some();
                let sent = frame.map(|frame| sink.start_send_unpin(message(frame)));
                if result.and(sent.unwrap_or(Ok(()))).is_err() {
                    flushing = false;
                    client.handle_write_failed();
                }
            }
            message = stream.next(), if read => match message {
                Some(Ok(Message::Text(text))) => client.receive(text.as_bytes()),
                Some(Ok(Message::Binary(bytes))) => client.receive(&bytes),
                // Nothing follows a Close, even if the broker keeps the socket open.
                Some(Ok(Message::Close(_))) | None => client.handle_eof(),
                Some(Ok(_)) => {}
                Some(Err(_)) => client.handle_lost(),
            },
            () = sleep_until(deadline) => {}
        }
    }
}

/// One frame is one message: text if it is UTF-8, else binary.
fn message(frame: OutgoingFrame) -> Message {
    match Utf8Bytes::try_from(frame.bytes.clone()) {
        Ok(text) if frame.is_text => Message::Text(text),
        _ => Message::Binary(frame.bytes),
    }
}
