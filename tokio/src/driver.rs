//! The public driver, which adds tokio's clock and timer to the poll-based one.

use core::fmt;
use core::future::poll_fn;
use core::pin::{Pin, pin};
use core::task::{Context, Poll, ready};
use core::time::Duration;
use std::io;

use stomp_proto::Session;
use stomp_proto::driver::{self, Activity, Next, Transport};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::unconstrained;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::transport::ByteStream;

/// A task that has been busy for this long yields. Tokio only then learns which sockets have become
/// ready, and runs the other tasks of the thread.
const TIME_SLICE: Duration = Duration::from_millis(1);

/// Drives a protocol [`Client`](stomp_proto::Client) or [`Server`](stomp_proto::Server) over one
/// connection.
///
/// Use it to write a server, a gateway or your own client. To just talk to a broker, use
/// [`Client`](crate::Client), which also connects and reconnects.
///
/// The driver spawns no task: it reads, writes and sends heart-beats only while you await one of
/// its methods. A handler that takes longer than the outgoing heart-beat interval should run in another
/// task. The runtime must have its timer enabled.
///
/// # One waker
///
/// Every `poll_` method both reads and writes, and only the waker of the latest call is woken. If
/// two tasks share a driver, poll with
/// [a waker that wakes both](https://docs.rs/stomp-proto/latest/stomp_proto/guide/drivers/#one-waker).
///
/// # Examples
///
/// ```
/// use stomp_tokio::Driver;
/// use stomp_tokio::proto::server::{ConnectResponse, ErrorResponse, Event, Server, ServerConfig};
/// use tokio::time::Instant;
/// # use tokio::io::{AsyncReadExt, AsyncWriteExt};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let (stream, mut peer) = tokio::io::duplex(1024);
/// # peer.write_all(b"CONNECT\n\n\0SEND\ndestination:/a\nreceipt:1\n\nhi\0").await?;
/// # peer.write_all(b"BEGIN\ntransaction:t\n\n\0SEND\ndestination:/a\ntransaction:t\n\nho\0").await?;
/// # peer.write_all(b"COMMIT\ntransaction:t\n\n\0").await?;
/// # peer.shutdown().await?;
///
/// let server = Server::<_, ()>::new(ServerConfig::new(), Instant::now());
/// let mut driver = Driver::new(server, stream);
/// while let Some(event) = driver.next_event().await {
///     let server = driver.session();
///     match event {
///         Event::Connect { responder, .. } => server.accept(responder, &ConnectResponse::new("1"))?,
///         Event::Send { frame, responder } => {
///             println!("{}: {:?}", frame.destination(), frame.body());
///             server.confirm(responder);
///         }
///         Event::Disconnect { responder, .. } => server.confirm(responder),
///         Event::Closed { reason, .. } => println!("{reason}"),
///         Event::Subscribe { responder, .. }
///         | Event::Unsubscribe { responder, .. }
///         | Event::Ack { responder, .. }
///         | Event::Nack { responder, .. }
///         | Event::Commit { responder, .. } => server.fail(responder, &ErrorResponse::new("not supported")),
///         // This server delivers nothing, so it has nothing to release or requeue.
///         Event::Releasable { .. } => {}
///     }
/// }
/// # let mut output = String::new();
/// # peer.read_to_string(&mut output).await?;
/// # assert!(output.contains("receipt-id:1"));
/// # assert!(output.contains("ERROR\nmessage:not supported"), "{output}");
/// # Ok(())
/// # }
/// ```
pub struct Driver<S: Session, T> {
    inner: driver::Driver<S, T>,
    /// The timer is created on first use, so that a driver can be constructed outside the runtime.
    timer: Option<Pin<Box<Sleep>>>,
    /// The time of the first poll since the last one that was pending.
    busy_since: Option<Instant>,
}

impl<S: Session<Instant = Instant>, T: AsyncRead + AsyncWrite + Unpin> Driver<S, ByteStream<T>> {
    /// Creates a driver over a connected byte stream.
    ///
    /// For plain TCP use [`tcp`](Self::tcp). For TLS, call
    /// [`configure_tcp`](crate::transport::configure_tcp) on the underlying socket.
    pub fn new(session: S, stream: T) -> Self {
        Self::with_transport(session, ByteStream::new(stream))
    }
}

impl<S: Session<Instant = Instant>> Driver<S, ByteStream<TcpStream>> {
    /// Creates a driver over a TCP socket, and [configures](crate::transport::configure_tcp) the
    /// socket.
    ///
    /// # Errors
    ///
    /// Fails if `TCP_NODELAY` cannot be set for a reason other than a reset by the peer.
    pub fn tcp(session: S, socket: TcpStream) -> io::Result<Self> {
        crate::transport::configure_tcp(&socket)?;
        Ok(Self::new(session, socket))
    }
}

impl<S: Session<Instant = Instant>, T: Transport> Driver<S, T> {
    /// Creates a driver over any transport, such as a [`WebSocket`](crate::transport::WebSocket).
    pub fn with_transport(session: S, transport: T) -> Self {
        Self { inner: driver::Driver::new(session, transport), timer: None, busy_since: None }
    }

    /// Waits for the next event. Returns `None` when the connection is finished.
    ///
    /// Continue after the `Closed` event until the result is `None`, so that a final ERROR or
    /// RECEIPT is written.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping its future loses no event and no bytes.
    pub async fn next_event(&mut self) -> Option<S::Event> {
        poll_fn(|cx| self.poll_event(cx)).await
    }

    /// Waits for the next event or for outgoing work, such as `receiver.recv()`.
    ///
    /// `work` is polled only while the session is connected and little output is waiting, so a slow
    /// peer [slows the source down](driver#back-pressure). Events and work cannot starve each other.
    /// For a future that must run in any state, such as a login check or a shutdown signal, use
    /// `tokio::select!`.
    ///
    /// Either way, a frame is refused as [`Ended`](stomp_proto::RequestError::Ended) if the peer is
    /// leaving. Keep taking events then: ending the session would discard the peer's last requests.
    ///
    /// # Cancel safety
    ///
    /// **`work` must be cancel safe**, because it is dropped whenever an event comes first. A future
    /// that takes a message from a database is not: run it in a task of its own, and pass a channel's
    /// `recv`. If `work` is cancel safe, so is this method.
    pub async fn next_event_or<W>(
        &mut self,
        work: impl Future<Output = W>,
    ) -> Option<Next<S::Event, W>> {
        let mut work = pin!(work);
        poll_fn(|cx| {
            self.poll_with(cx, |driver, cx, now| {
                driver.poll_event_or(cx, now, |cx| work.as_mut().poll(cx))
            })
        })
        .await
    }

    /// Waits like [`next_event_or`](Self::next_event_or), but takes no events if `is_paused`.
    ///
    /// Pause while you cannot handle another event, to [slow the peer down](driver#back-pressure).
    /// The pause applies to this call only. A connection that ends is reported as
    /// [`Activity::Ending`]; see [`poll_activity`](driver::Driver::poll_activity).
    ///
    /// Wait for the moment to resume in another branch of `tokio::select!`, rather than in `work`,
    /// which is not polled while the outbox is full or after the connection has failed.
    ///
    /// # Cancel safety
    ///
    /// As for [`next_event_or`](Self::next_event_or), **`work` must be cancel safe**.
    pub async fn next_activity<W>(
        &mut self,
        is_paused: bool,
        work: impl Future<Output = W>,
    ) -> Option<Activity<S::Event, W>> {
        let mut work = pin!(work);
        poll_fn(|cx| self.poll_activity(cx, is_paused, |cx| work.as_mut().poll(cx))).await
    }

    /// Polls for the [next event](Self::next_event), for use in a `Future` or `Stream` of your own.
    ///
    /// Using the [`session`](Self::session) wakes no task, so poll again after you queue a frame.
    pub fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Option<S::Event>> {
        self.poll_with(cx, driver::Driver::poll_event)
    }

    /// Polls for the [next activity](Self::next_activity), for use in a `Future` or `Stream` of your
    /// own.
    ///
    /// With `is_paused` and `work` that is always pending, this keeps the heart-beats going and
    /// leaves the events for a later call.
    pub fn poll_activity<W>(
        &mut self,
        cx: &mut Context<'_>,
        is_paused: bool,
        mut work: impl FnMut(&mut Context<'_>) -> Poll<W>,
    ) -> Poll<Option<Activity<S::Event, W>>> {
        self.poll_with(cx, |driver, cx, now| driver.poll_activity(cx, now, is_paused, &mut work))
    }

    /// Writes and flushes all queued frames, for example before a long job. It is cancel safe.
    ///
    /// It can return `Ok` after the peer has left. Only a receipt proves delivery.
    ///
    /// # Errors
    ///
    /// See [`poll_flush`](driver::Driver::poll_flush), which also explains how long this can wait.
    pub async fn flush(&mut self) -> io::Result<()> {
        poll_fn(|cx| self.poll_flush(cx)).await
    }

    /// Polls for a [flush](Self::flush), for use in a `Future` or `Sink` of your own.
    ///
    /// It also reads, and [replaces the waker](Self#one-waker) of a task that waits for events.
    ///
    /// # Errors
    ///
    /// Fails like [`flush`](Self::flush).
    pub fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_with(cx, driver::Driver::poll_flush)
    }

    /// Returns the session, for requests and responses. Later calls of the driver write the frames.
    pub fn session(&mut self) -> &mut S {
        self.inner.session()
    }

    /// Returns the transport.
    pub fn transport(&mut self) -> &mut T {
        self.inner.transport()
    }

    /// Returns the connection's I/O error, which explains
    /// [`CloseReason::Lost`](crate::CloseReason::Lost).
    ///
    /// It is `None` once the session has ended with `Disconnected` or `Unconfirmed`.
    pub fn error(&self) -> Option<&io::Error> {
        self.inner.error()
    }

    /// Drops the transport and returns the session, for example to
    /// [reconnect](stomp_proto::Client::reconnect).
    pub fn into_session(self) -> S {
        self.inner.into_session()
    }

    /// Returns the session and the transport, without flushing or closing.
    ///
    /// Bytes that were read stay in the session's inbox, and unwritten ones in its outbox.
    pub fn into_parts(self) -> (S, T) {
        self.inner.into_parts()
    }

    /// Runs `poll` with the current time, and again whenever its deadline passes.
    fn poll_with<R>(
        &mut self,
        cx: &mut Context<'_>,
        mut poll: impl FnMut(&mut driver::Driver<S, T>, &mut Context<'_>, Instant) -> Poll<R>,
    ) -> Poll<R> {
        loop {
            let now = Instant::now();
            let busy_since = self.busy_since.take().unwrap_or(now);
            if now - busy_since >= TIME_SLICE {
                ready!(pin!(tokio::task::yield_now()).poll(cx));
            }
            // Once tokio's cooperative budget is spent, a read finds nothing. A deadline must not take
            // effect after such a read.
            let polled = if self.inner.deadline().is_some_and(|deadline| deadline <= now) {
                pin!(unconstrained(poll_fn(|cx| poll(&mut self.inner, cx, now)))).poll(cx)
            } else {
                poll(&mut self.inner, cx, now)
            };
            if let Poll::Ready(result) = polled {
                self.busy_since = Some(busy_since);
                return Poll::Ready(result);
            }
            let Some(deadline) = self.inner.deadline() else { return Poll::Pending };
            let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
            if timer.deadline() != deadline {
                timer.as_mut().reset(deadline);
            }
            ready!(timer.as_mut().poll(cx));
        }
    }
}

impl<S: Session + fmt::Debug, T> fmt::Debug for Driver<S, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}
