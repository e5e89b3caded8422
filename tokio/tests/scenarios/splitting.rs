//! Seeded properties of how `transport::WebSocket` maps frames to WebSocket messages.

use core::convert::Infallible;
use core::pin::Pin;
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::VecDeque;

use fastrand::Rng;
use futures_util::{Sink, Stream};
use stomp_tokio::proto::bytes::{Bytes, BytesMut};
use stomp_tokio::proto::client::SendRequest;
use stomp_tokio::proto::driver::{Received, Transport};
use stomp_tokio::proto::{Client, ClientConfig};
use stomp_tokio::transport::WebSocket;
use tokio_tungstenite::tungstenite::Message;

const SEEDS: core::ops::Range<u64> = 0..300;

/// A WebSocket that is pending at random.
struct Socket {
    rng: Rng,
    incoming: VecDeque<Message>,
    is_ready: bool,
    unflushed: Vec<Message>,
    sent: Vec<Message>,
}

impl Stream for Socket {
    type Item = Result<Message, Infallible>;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.rng.bool() { Poll::Ready(self.incoming.pop_front().map(Ok)) } else { Poll::Pending }
    }
}

impl Sink<Message> for Socket {
    type Error = Infallible;

    fn poll_ready(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.is_ready |= self.rng.bool();
        if self.is_ready { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    fn start_send(mut self: Pin<&mut Self>, message: Message) -> Result<(), Infallible> {
        assert!(self.is_ready, "`start_send` without `poll_ready`");
        self.is_ready = false;
        self.unflushed.push(message);
        Ok(())
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        let this = self.get_mut();
        if this.rng.bool() {
            return Poll::Pending;
        }
        this.sent.append(&mut this.unflushed);
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.poll_flush(cx)
    }
}

/// Wraps a socket with the tungstenite constructor or the library-independent one, at random.
fn transport(rng: &mut Rng, incoming: VecDeque<Message>) -> WebSocket<Socket, Message> {
    let socket =
        Socket { rng: rng.fork(), incoming, is_ready: false, unflushed: vec![], sent: vec![] };
    if rng.bool() {
        return WebSocket::tungstenite(socket);
    }
    WebSocket::new(socket, |message| (!message.is_ping()).then(|| message.into_data()))
}

/// Returns UTF-8 with characters of every length, or bytes that resemble UTF-8 but may be invalid.
fn random_body(rng: &mut Rng) -> Vec<u8> {
    let max_len = rng.choice([4, 40, 1000]).unwrap();
    let len = rng.usize(..max_len);
    if rng.bool() {
        let text: String =
            (0..len).map(|_| rng.choice(['a', '\0', 'é', '€', '🦀']).unwrap()).collect();
        return text.into_bytes();
    }
    (0..len).map(|_| rng.choice([b'a', 0x80, 0x80, 0xbf, 0xc3, 0xf0]).unwrap()).collect()
}

fn client_sending(bodies: &[Vec<u8>]) -> Client<Duration> {
    let mut client = Client::new(ClientConfig::new("h"), Duration::ZERO).unwrap();
    client.receive(b"CONNECTED\nversion:1.2\n\n\0");
    client.poll_event(Duration::ZERO).unwrap();
    for body in bodies {
        client.send(&SendRequest::new("/é").body(body.clone())).unwrap();
    }
    client
}

fn is_text(bytes: &[u8]) -> bool {
    core::str::from_utf8(bytes).is_ok()
}

#[test]
fn outgoing_frames_are_split_within_the_limit_and_between_characters() {
    let mut cx = Context::from_waker(Waker::noop());
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let bodies: Vec<_> = (0..rng.usize(..6)).map(|_| random_body(&mut rng)).collect();
        let limits = [rng.usize(..10), rng.usize(..200), usize::MAX];
        let limit = rng.choice(limits).unwrap();
        let mut transport = transport(&mut rng, VecDeque::new());
        transport.set_max_message_len(limit);
        let limit = limit.max(4);

        let mut client = client_sending(&bodies);
        while !client.outbox().is_empty() {
            let result = if rng.bool() {
                transport.poll_write(&mut cx, client.outbox())
            } else {
                transport.poll_flush(&mut cx)
            };
            assert!(!matches!(result, Poll::Ready(Err(_))), "seed {seed}: {result:?}");
        }
        while transport.poll_flush(&mut cx).map(Result::unwrap).is_pending() {}

        let mut messages = transport.into_inner().sent.into_iter();
        let mut reference = client_sending(&bodies);
        while let Some(frame) = reference.outbox().next_frame() {
            let mut rest = &frame.bytes[..];
            while !rest.is_empty() {
                let message = messages.next().expect("the rest of the frame");
                let is_sent_as_text = message.is_text();
                let part = message.into_data();
                assert_eq!(is_sent_as_text, is_text(&part), "seed {seed}");
                assert!(is_sent_as_text || !frame.is_text, "seed {seed}: a character was split");
                // A message is shorter than necessary by at most the rest of one character.
                let shortest = if rest.len() <= limit { rest.len() } else { limit - 3 };
                assert!((shortest..=limit).contains(&part.len()), "seed {seed}: {part:?}");
                let Some(after) = rest.strip_prefix(&part[..]) else {
                    panic!("seed {seed}: {part:?} does not continue its frame")
                };
                rest = after;
            }
        }
        assert_eq!(messages.next(), None, "seed {seed}");
    }
}

#[test]
fn incoming_bytes_are_the_same_however_they_are_split() {
    let mut cx = Context::from_waker(Waker::noop());
    for seed in SEEDS {
        let mut rng = Rng::with_seed(seed);
        let bytes = Bytes::from([random_body(&mut rng), random_body(&mut rng)].concat());
        let mut rest = bytes.clone();
        let mut messages = VecDeque::new();
        while !rest.is_empty() {
            let part = rest.split_to(rng.usize(..=rest.len().min(50)));
            messages.push_back(match core::str::from_utf8(&part) {
                Ok(text) if rng.bool() => Message::text(text),
                _ => Message::Binary(part),
            });
            if rng.bool() {
                messages.push_back(Message::Ping("not STOMP".into()));
            }
        }

        let mut transport = transport(&mut rng, messages);
        let mut inbox = BytesMut::new();
        loop {
            let received = transport.poll_read(&mut cx, &mut inbox).map(Result::unwrap);
            if received == Poll::Ready(Received::Eof) {
                break;
            }
        }
        assert_eq!(inbox, bytes, "seed {seed}");
    }
}
