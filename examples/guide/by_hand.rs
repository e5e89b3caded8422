//! A client with a hand-written driver.
//!
//! It follows all the rules for drivers, except the one to set `TCP_NOTSENT_LOWAT`. Needs tokio
//! with the features `io-util`, `macros`, `net`, `rt-multi-thread` and `time`.

use std::error::Error;
use std::future::poll_fn;
use std::io::ErrorKind;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, HeartBeat, Io, RequestError, Session};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufWriter};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

pub(crate) async fn drive<S: Session<Instant = Instant>>(
    session: &mut S,
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    mut handle: impl FnMut(&mut S, S::Event) -> Result<(), RequestError>,
) -> Result<(), Box<dyn Error>> {
    let mut needs_flush = false;
    loop {
        // One event per turn, so that a backlog cannot delay ACKs and heart-beats.
        let mut progress = false;
        if let Some(event) = session.poll_event(Instant::now()) {
            handle(session, event)?;
            progress = true;
            tokio::task::yield_now().await;
        }
        let (read, deadline) = match session.poll_io(Instant::now()) {
            Io::Wait { read, deadline, .. } => (read, deadline),
            Io::CloseWrite => {
                // `shutdown` flushes first, which blocks if the peer does not read.
                if !matches!(timeout(Duration::from_secs(5), stream.shutdown()).await, Ok(Ok(()))) {
                    session.handle_write_failed();
                }
                continue;
            }
            Io::Finished => return Ok(()),
        };
        let exchange = poll_fn(|cx| {
            // Read first, to notice a peer that has already closed.
            let inbox = session.buffers().0;
            inbox.reserve(16 << 10);
            let input = if read { pin!(stream.read_buf(inbox)).poll(cx) } else { Poll::Pending };
            progress |= input.is_ready();
            match input {
                Poll::Ready(Ok(0)) => session.handle_eof(),
                // rustls reports this if the peer omits `close_notify`. It may still be reading.
                Poll::Ready(Err(error)) if error.kind() == ErrorKind::UnexpectedEof => {
                    session.handle_eof();
                }
                Poll::Ready(Err(error)) => {
                    eprintln!("I/O error: {error}");
                    session.handle_lost();
                }
                _ => {}
            }
            // Then write and flush until the stream blocks.
            while needs_flush || !session.outbox().is_empty() {
                let output = if needs_flush {
                    pin!(stream.flush()).poll(cx)
                } else {
                    pin!(stream.write_buf(session.outbox())).poll(cx).map(|len| match len? {
                        0 => Err(ErrorKind::WriteZero.into()),
                        _ => Ok(()),
                    })
                };
                let Poll::Ready(result) = output else { break };
                progress = true;
                needs_flush = !needs_flush && result.is_ok();
                if let Err(error) = result {
                    eprintln!("I/O error: {error}");
                    session.handle_write_failed();
                }
            }
            if progress { Poll::Ready(()) } else { Poll::Pending }
        });
        match deadline {
            // This polls `exchange` before the timer, so input wins when both are ready.
            Some(deadline) => timeout_at(deadline, exchange).await.unwrap_or(()),
            None => exchange.await,
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let config = ClientConfig::new("/").heart_beat(HeartBeat::every(Duration::from_secs(5)));
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    let mut client = Client::new(config, Instant::now())?;
    // Like a TLS stream, a `BufWriter` holds bytes until it is flushed.
    drive(&mut client, BufWriter::new(socket), handle).await?;
    // A session has a version once CONNECTED has arrived.
    if client.version().is_none() {
        return Err("the broker did not accept the connection".into());
    }
    Ok(())
}

fn handle(client: &mut Client<Instant>, event: Event) -> Result<(), RequestError> {
    let result = match event {
        Event::Connected(_) => {
            let receipt = client.next_receipt();
            client.send(&SendRequest::new("/queue/a").body("hello").receipt(receipt))
        }
        Event::Receipt(_) => client.disconnect(Instant::now()),
        Event::Closed(reason) => {
            println!("{reason}");
            Ok(())
        }
        _ => Ok(()),
    };
    // After `Ended`, the `Closed` event follows with the cause.
    if result == Err(RequestError::Ended) { Ok(()) } else { result }
}
