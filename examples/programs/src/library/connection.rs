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
use super::shared::{Shared, State, keep_alive};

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
/// A refused request leaves it usable. An error in the stream is the last item.
///
/// To shut down, close the sink. That succeeds once the broker confirms that it has received every
/// request, and the replies until then stay in the stream. If it fails, read the stream to its end
/// to learn why. It fails with [`Error::Busy`] if more than 16 MiB of messages are unread; you can
/// close again after reading them.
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
        if let Some(Event::Closed(reason)) = driver.next_event().await {
            return Err(reason.into());
        }
        let state = Mutex::new(State::new(driver));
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
                let Some(event) = ready!(state.driver.poll_event(cx)) else { break };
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
        self.poll_flush(cx)
    }

    fn start_send(self: Pin<&mut Self>, request: Request) -> Result<(), Error> {
        let State { driver, ids, .. } = &mut *self.shared.state.lock().unwrap();
        ids.queue(driver.session(), request)?;
        // The driver does not notice new output by itself.
        self.shared.wakers.background.wake();
        Ok(())
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.shared.wakers.writer.register(cx.waker());
        self.shared.poll(|state, cx| state.driver.poll_flush(cx)).map_err(Error::from)
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        let wakers = &self.shared.wakers;
        wakers.writer.register(cx.waker());
        self.shared.poll(|state, cx| {
            // This fails only if DISCONNECT is already queued or the session has ended.
            let _ = state.driver.session().disconnect(Instant::now());
            // The answer comes after all other replies, and the caller may not be reading.
            while !state.is_closed {
                if state.backlog.is_full() {
                    return Poll::Ready(Err(Error::Busy));
                }
                let Some(event) = ready!(state.driver.poll_event(cx)) else { break };
                state.handle(event);
                wakers.reader.wake();
            }
            let is_confirmed = state.driver.session().is_disconnect_confirmed();
            Poll::Ready(if is_confirmed { Ok(()) } else { Err(Error::Closed) })
        })
    }
}
