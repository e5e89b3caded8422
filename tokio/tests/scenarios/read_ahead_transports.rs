//! Reading ahead through TLS and WebSocket, which have buffers and errors of their own.

use futures_util::{SinkExt, StreamExt};
use stomp_tokio::{Client, Config, Failure, HeartBeat, Subscription};
use tokio::io::{self, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_tungstenite::{WebSocketStream, accept_async};

use crate::peer::{Peer, run_until_idle, secs, within_a_second};
use crate::transports::tls;

const SCHEMES: [&str; 3] = ["stomps", "ws", "wss"];
/// Half of it holds about 800 messages.
const LIMIT: usize = 2 << 20;

trait Socket: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Socket for T {}

/// The broker's end of a connection.
enum Wire {
    Stream(Box<dyn Socket>),
    WebSocket(Box<WebSocketStream<Box<dyn Socket>>>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Ending {
    /// The broker closes each layer properly.
    Close,
    Cut,
    /// Bytes arrive that are neither a TLS record nor a WebSocket frame.
    Garbage,
}

impl Wire {
    /// Completes the handshakes of `scheme`, and answers CONNECT.
    async fn accept(scheme: &str, stream: DuplexStream, acceptor: TlsAcceptor) -> Self {
        let mut socket: Box<dyn Socket> = match scheme {
            "ws" => Box::new(stream),
            _ => Box::new(acceptor.accept(stream).await.unwrap()),
        };
        let mut wire = if scheme == "stomps" {
            while socket.read_u8().await.unwrap() != 0 {}
            Self::Stream(socket)
        } else {
            let mut socket = accept_async(socket).await.unwrap();
            socket.next().await.unwrap().unwrap();
            Self::WebSocket(Box::new(socket))
        };
        wire.write("CONNECTED\nversion:1.2\n\n\0".to_owned()).await;
        wire
    }

    async fn write(&mut self, frame: String) {
        match self {
            Self::Stream(socket) => {
                socket.write_all(frame.as_bytes()).await.unwrap();
                socket.flush().await.unwrap();
            }
            Self::WebSocket(socket) => socket.send(frame.into()).await.unwrap(),
        }
    }

    /// Sends up to `max` messages, until the client stops reading. Returns their number.
    async fn flood(&mut self, max: usize) -> usize {
        for number in 0..max {
            let head = "MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/topic/a";
            if timeout(secs(1), self.write(format!("{head}\n\n{number:1000}\0"))).await.is_err() {
                return number;
            }
        }
        max
    }

    async fn close(&mut self) {
        match self {
            Self::Stream(socket) => socket.shutdown().await.unwrap(),
            Self::WebSocket(socket) => SinkExt::close(socket).await.unwrap(),
        }
    }
}

/// Passes bytes between the client and the returned stream. When that ends, the client gets `trailer`.
fn relay(client: DuplexStream, trailer: &'static [u8]) -> DuplexStream {
    let (ours, theirs) = io::duplex(4096);
    let (mut from_client, mut to_client) = io::split(client);
    let (mut from_broker, mut to_broker) = io::split(ours);
    tokio::spawn(async move { io::copy(&mut from_client, &mut to_broker).await });
    tokio::spawn(async move {
        io::copy(&mut from_broker, &mut to_client).await?;
        to_client.write_all(trailer).await?;
        to_client.shutdown().await
    });
    theirs
}

async fn subscribe(scheme: &str, ending: Ending) -> (Client, Peer, Wire, Subscription) {
    let (client_tls, acceptor) = tls(false);
    let config = Config::new(format!("{scheme}://broker.test").parse().unwrap()).tls(client_tls);
    let (config, mut peer) = Peer::attach(config.heart_beat(HeartBeat::NONE).receipts(false));
    let trailer: &[u8] = if ending == Ending::Garbage { &[0xff; 64] } else { &[] };
    let (client, wire) = tokio::join!(config.connect(), async {
        Wire::accept(scheme, relay(peer.stream().await, trailer), acceptor).await
    });
    let client = client.unwrap();
    let feed = client.subscribe("/topic/a").max_parked_len(LIMIT).await.unwrap();
    (client, peer, wire, feed)
}

async fn expect_messages(feed: &mut Subscription, count: usize) {
    for number in 0..count {
        let message = within_a_second(feed.recv()).await.unwrap();
        assert_eq!(message.body(), &format!("{number:1000}"));
    }
}

#[tokio::test(start_paused = true)]
async fn client_reads_ahead_up_to_the_bound_without_decoding() {
    for scheme in SCHEMES {
        let (client, _peer, mut wire, mut feed) = subscribe(scheme, Ending::Close).await;
        let sent = wire.flood(5000).await;
        assert!((600..1200).contains(&sent), "{scheme}: {sent}");
        let decoded = client.stats().await.unwrap().frames_received;
        assert!(decoded < 70, "{scheme}: {decoded}");
        expect_messages(&mut feed, sent).await;
    }
}

#[tokio::test(start_paused = true)]
async fn what_was_read_ahead_is_delivered_before_an_eof_or_error() {
    for scheme in SCHEMES {
        for ending in [Ending::Close, Ending::Cut, Ending::Garbage] {
            let (client, mut peer, mut wire, mut feed) = subscribe(scheme, ending).await;
            assert_eq!(wire.flood(500).await, 500, "{scheme}");
            run_until_idle().await;
            if ending == Ending::Close {
                wire.close().await;
            }
            drop(wire);
            let _next = within_a_second(peer.stream()).await;
            let failure = client.state().last_error.unwrap();
            let Failure::Session { io, .. } = &failure else { panic!("{failure}") };
            if ending != Ending::Cut {
                assert_eq!(io.is_some(), ending == Ending::Garbage, "{scheme}: {failure}");
            }
            expect_messages(&mut feed, 500).await;
        }
    }
}
