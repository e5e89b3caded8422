//! A client that sends tiny WebSocket fragments makes its task yield, and is still served.
//!
//! The tests count the work between yields, or give the session a virtual clock.

use core::future::poll_fn;
use core::pin::Pin;
use core::task::Poll;
use core::time::Duration;
use std::io::Write;
use std::{net, thread};

use stomp_proto::codec::Limits;
use stomp_proto::driver::Link;
use stomp_proto::server::{ConnectResponse, Event};
use stomp_proto::{HeartBeat, Server, ServerConfig};
use stomp_test::HANG_TIMEOUT;
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::task::{coop, yield_now};
use tokio::time::timeout;

use crate::transport::tests::{record, sockets};
use crate::transport::tracked::Tracked;
use crate::transport::{Access, Stream, WebSocket};

const CONTINUATION: u8 = 0x00;
const TEXT: u8 = 0x01;
const FIN: u8 = 0x80;
/// The session's heart-beat timeout. A later step would get a grace period.
const SILENCE: Duration = Duration::from_millis(2500);

/// Returns a short frame whose mask is zero.
fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
    [&[first, 0x80 | u8::try_from(payload.len()).unwrap(), 0, 0, 0, 0], payload].concat()
}

/// Returns `count` fragments of a message that is not finished.
fn fragments(payload: &[u8], count: usize) -> Vec<u8> {
    [frame(TEXT, payload), frame(CONTINUATION, payload).repeat(count - 1)].concat()
}

/// Returns a socket to which another thread sends `input`. It stays open while the handle exists.
async fn socket_with(input: Vec<u8>) -> (TcpStream, thread::JoinHandle<net::TcpStream>) {
    let (client, server) = sockets().await;
    let mut client = client.into_std().unwrap();
    client.set_nonblocking(false).unwrap();
    let sender = thread::spawn(move || {
        client.write_all(&input).unwrap();
        client
    });
    (server, sender)
}

/// A connected session with heart-beats, whose CONNECTED has not been written.
struct Session {
    link: Link<WebSocket>,
    server: Server<Duration, ()>,
    _sender: thread::JoinHandle<net::TcpStream>,
}

impl Session {
    /// Returns once all of `input` is in the socket's receive buffer, so keep it well below 64 KiB.
    async fn with_input(input: Vec<u8>) -> Self {
        let mut peeked = vec![0; input.len()];
        let (socket, sender) = socket_with(input).await;
        let arrival = async { while socket.peek(&mut peeked).await.unwrap() < peeked.len() {} };
        timeout(HANG_TIMEOUT, arrival).await.unwrap();
        socket.writable().await.unwrap();
        let mut socket = WebSocket::new(Stream::Plain(socket), &Limits::SERVER, record()).await;
        socket.set_access(Access::Granted);

        let mut server = Server::new(ServerConfig::new(), Duration::ZERO);
        server.receive(b"CONNECT\naccept-version:1.2\nheart-beat:1000,0\n\n\0");
        let Some(Event::Connect { responder, .. }) = server.poll_event(Duration::ZERO) else {
            panic!("CONNECT was refused");
        };
        let heart_beat = HeartBeat::every(Duration::from_secs(1));
        server.accept(responder, &ConnectResponse::new("1").heart_beat(heart_beat)).unwrap();
        // The first step then has a whole budget.
        yield_now().await;
        Self { link: Link::new(socket), server, _sender: sender }
    }

    /// Takes a step once the task has any budget, as the connection loop does.
    async fn step(&mut self, now: Duration) -> bool {
        if !coop::has_budget_remaining() {
            yield_now().await;
        }
        self.step_now(now).await
    }

    /// Takes a step, and returns whether the session has ended.
    async fn step_now(&mut self, now: Duration) -> bool {
        let step = poll_fn(|context| Poll::Ready(self.link.step(context, &mut self.server, now)));
        let _ = step.await;
        matches!(self.server.poll_event(now), Some(Event::Closed { .. }))
    }
}

#[tokio::test]
async fn task_yields_after_a_few_thousand_fragments_and_is_woken_again() {
    const COUNT: usize = 500_000;
    for payload in [&b""[..], b"x"] {
        let frame_len = frame(CONTINUATION, payload).len();
        let (socket, _sender) = socket_with(fragments(payload, COUNT)).await;
        let mut socket = Tracked::new(Stream::Plain(socket), usize::MAX);
        let mut bytes = vec![0; 16 << 10];
        let mut total = 0;
        let read_all = poll_fn(|context| {
            let before = total;
            loop {
                let mut buffer = ReadBuf::new(&mut bytes);
                match Pin::new(&mut socket).poll_read(context, &mut buffer) {
                    Poll::Ready(result) => result.unwrap(),
                    Poll::Pending => break,
                }
                total += buffer.filled().len();
                // The last read can add 2,731 fragments to the 4,096 that cost the budget.
                let count = (total - before) / frame_len;
                assert!(count < 7000, "{count} fragments of {} bytes", payload.len());
            }
            if total == COUNT * frame_len { Poll::Ready(()) } else { Poll::Pending }
        });
        timeout(HANG_TIMEOUT, read_all).await.expect("a wake-up was lost");
    }
}

#[tokio::test]
async fn yielding_does_not_cause_a_heart_beat_timeout() {
    // The first message ends a step, and the second is still in the socket.
    let first = [fragments(b"\n", 4500), frame(FIN | CONTINUATION, b"\n")].concat();
    let mut session = Session::with_input([first, fragments(b"\n", 2000)].concat()).await;
    session.step(Duration::ZERO).await;
    assert!(!session.step(SILENCE).await, "the client has sent more");
    assert!(session.step(2 * SILENCE).await, "the client is silent");
}

#[tokio::test]
async fn yielding_among_empty_fragments_does_not_cause_a_heart_beat_timeout() {
    let input = [fragments(b"", 7000), frame(FIN | CONTINUATION, b"\n")].concat();
    let mut session = Session::with_input(input).await;
    // A step without budget starts the timeout, as if the input had not arrived yet.
    while coop::has_budget_remaining() {
        coop::consume_budget().await;
    }
    session.step_now(Duration::ZERO).await;
    assert!(!session.step(SILENCE).await, "a heart-beat is still in the socket");
    assert!(!session.step(2 * SILENCE).await);
    assert!(session.step(3 * SILENCE).await, "the client is silent");
}

#[tokio::test]
async fn empty_fragments_do_not_keep_a_message_alive_for_ever() {
    const COUNT: usize = 1_200_000;
    let frame_len = frame(CONTINUATION, b"").len();
    let (socket, _sender) = socket_with(fragments(b"", COUNT)).await;
    let mut socket = Tracked::new(Stream::Plain(socket), usize::MAX);
    let mut bytes = vec![0; 16 << 10];
    let (mut total, mut last_activity) = (0, 0);
    while total < COUNT * frame_len {
        total += timeout(HANG_TIMEOUT, socket.read(&mut bytes)).await.unwrap().unwrap();
        if socket.take_new_data() {
            last_activity = total / frame_len;
        }
    }
    assert!((1_000_000..1_100_000).contains(&last_activity), "{last_activity}");
}

#[tokio::test]
async fn step_writes_although_fragments_have_spent_the_budget() {
    let mut session = Session::with_input(fragments(b"", 7000)).await;
    session.step(Duration::ZERO).await;
    assert!(!coop::has_budget_remaining());
    assert!(session.link.flushed() > 0, "CONNECTED was not written");
}
