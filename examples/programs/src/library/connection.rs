//! The connection: a `Stream` and a `Sink` that can be split between two tasks.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::{Sink, Stream};
use stomp_proto::client::Event;
use stomp_proto::{ClientConfig, HeartBeat};
use stomp_tokio::Driver;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::error::Error;
use super::ids::Client;
use super::messages::{Reply, Request};
use super::shared::{Shared, keep_alive};
use super::state::State;

/// The settings of a connection.
#[derive(Clone, Copy)]
pub struct Options<'a> {
    /// The virtual host.
    pub host: &'a str,
    /// The user name and the password.
    pub login: Option<(&'a str, &'a str)>,
    /// The heart-beat interval to offer in both directions. Zero disables heart-beats.
    pub heart_beat: Duration,
}

/// A connection to a broker.
///
/// A refused request leaves it usable. An error in the stream is the last item, and the next send
/// fails too. If you subscribe, keep reading: an unread message hides an ERROR that follows it.
///
/// If you retry refused requests after `split`, use `send`. An error of `feed` can belong to the
/// previous request, and both are dropped.
///
/// To shut down, **keep this order**:
///
/// 1. Send your last messages and ACKs. RabbitMQ never confirms an ACK after UNSUBSCRIBE.
/// 2. Await their receipts. RabbitMQ drops the receipts and refusals that are still pending when
///    DISCONNECT arrives.
/// 3. Unsubscribe, without a receipt. Otherwise a RabbitMQ quorum queue can deliver messages again
///    whose ACKs were confirmed.
/// 4. Close the sink.
///
/// A queue then redelivers the messages that have no ACK, and a RabbitMQ quorum queue deletes those
/// that come back too often. If you leave before the queue is empty, subscribe with
/// [`SubscribeWith`](super::Command::SubscribeWith), and a `prefetch-count` no larger than the number
/// of messages that you will acknowledge.
///
/// Closing succeeds if the broker confirms DISCONNECT and no receipt is missing, except for messages
/// sent in an open or aborted transaction. A missing receipt also ends the stream with
/// [`Error::Closed`]. The earlier replies stay in the stream, so after a failure, read it to its end
/// to learn what was confirmed. Closing fails with [`Error::Busy`] if more than 16 MiB of messages
/// are unread; you can close again after reading them.
///
/// Dropping the connection closes the socket at once, which can lose requests that were flushed.
pub struct Connection<T> {
    shared: Arc<Shared<T>>,
    background: JoinHandle<()>,
}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + 'static> Connection<T> {
    /// Opens a session in the highest STOMP version that the broker supports.
    ///
    /// # Errors
    ///
    /// Fails if an option cannot be sent, or the broker does not accept the session within 10 s.
    pub async fn open(socket: T, options: Options<'_>) -> Result<Self, Error> {
        let heart_beat = HeartBeat::every(options.heart_beat);
        let mut config = ClientConfig::new(options.host).heart_beat(heart_beat);
        if let Some((login, passcode)) = options.login {
            config = config.login(login).passcode(passcode);
        }
        let client = Client::new(config, Instant::now()).map_err(|_| Error::Invalid)?;
        let mut driver = Driver::new(client, socket);
        // The first event is `Connected` or `Closed`.
        let connected = match driver.next_event().await {
            Some(Event::Connected(connected)) => connected,
            Some(Event::Closed(reason)) => return Err(reason.into()),
            _ => return Err(Error::Closed),
        };
        let state = Mutex::new(State::new(driver, &connected));
        let shared = Arc::new(Shared { state, wakers: Arc::default() });
        let background = tokio::spawn(keep_alive(shared.clone()));
        Ok(Self { shared, background })
    }
}

impl<T> Drop for Connection<T> {
    fn drop(&mut self) {
        self.background.abort();
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> Stream for Connection<T> {
    type Item = Result<Reply, Error>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let wakers = &self.shared.wakers;
        wakers.reader.register(cx.waker());
        self.shared.poll(|state, cx| {
            while state.backlog.is_empty() {
                let Some(event) = ready!(state.poll_event(cx)) else { break };
                state.handle(event);
                if state.is_closed {
                    // A flush or close that is waiting now has its result.
                    wakers.writer.wake();
                }
            }
            Poll::Ready(state.backlog.pop())
        })
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> Sink<Request> for Connection<T> {
    type Error = Error;

    fn poll_ready(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.shared.wakers.writer.register(cx.waker());
        self.shared.poll(State::poll_ready)
    }

    fn start_send(self: Pin<&mut Self>, request: Request) -> Result<(), Error> {
        self.shared.state.lock().unwrap().queue(request)?;
        // The driver does not notice new output by itself.
        self.shared.wakers.background.wake();
        Ok(())
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.shared.wakers.writer.register(cx.waker());
        self.shared.poll(State::poll_flush)
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.shared.wakers.writer.register(cx.waker());
        self.shared.poll(State::poll_close)
    }
}
