//! The handle of a client.

use core::fmt;
use core::future::Future;
use core::marker;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use stomp_proto::Stats;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{broadcast, oneshot, watch};

use crate::address::Address;
use crate::command::{Action, Command};
use crate::config::Config;
use crate::driver::{self, Claim, Shared};
use crate::error::{ConnectError, Error};
use crate::events::{ConnectionEvent, State};
use crate::request::Request;
use crate::send::Send;
use crate::subscription::Subscribe;
use crate::transaction::Transaction;

/// A STOMP client. Clones share one connection, which a task drives.
///
/// The client reconnects when the connection is lost, and its subscriptions continue. It disconnects when
/// [`Client::disconnect`] is called, or when the last of its clones, subscriptions, messages and
/// transactions is dropped. Then the task ends.
///
/// Call [`Client::disconnect`] before `main` returns. The end of the runtime stops the task at once, and what
/// the task has not written is lost.
pub struct Client {
    shared: Arc<Shared>,
    /// How many losses `flush` no longer reports to this clone.
    known_losses: AtomicU64,
}

impl Config {
    /// Connects, and spawns the task that drives the connection.
    ///
    /// # Errors
    ///
    /// The first attempt with each address has failed, and the client does not
    /// [wait for the broker](Config::wait_for_broker). Later the client reconnects by itself.
    pub async fn connect(self) -> Result<Client, ConnectError> {
        let (first, connected) = oneshot::channel();
        // If this future is dropped, so is the handle, and the driver leaves.
        let client = Client::new(driver::spawn(self, Some(first)));
        connected.await.unwrap_or(Err(ConnectError::Disconnected))?;
        Ok(client)
    }

    /// Connects over any `AsyncRead + AsyncWrite`: [`Config::connector`], then [`Config::connect`].
    ///
    /// ```no_run
    /// # #[cfg(unix)]
    /// # async fn connect() -> Result<(), Box<dyn std::error::Error>> {
    /// let client = stomp_tokio::Config::new("stomp://guest:guest@broker/%2F".parse()?)
    ///     .connect_with(|_address| tokio::net::UnixStream::connect("/run/broker.sock"))
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Those of [`Config::connect`].
    pub async fn connect_with<F, R, S>(self, open: F) -> Result<Client, ConnectError>
    where
        F: Fn(Address) -> R + marker::Send + Sync + 'static,
        R: Future<Output = io::Result<S>> + marker::Send + 'static,
        S: AsyncRead + AsyncWrite + marker::Send + 'static,
    {
        self.connector(open).connect().await
    }

    /// Returns a client at once. Its calls wait for the first session as they wait after a lost one.
    /// [`Client::state`] says why there is no session, also after a refused login.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    #[must_use]
    pub fn connect_in_background(self) -> Client {
        Client::new(driver::spawn(self, None))
    }
}

impl Client {
    fn new(shared: Arc<Shared>) -> Self {
        Self { known_losses: shared.reported_losses.load(Relaxed).into(), shared }
    }

    /// Connects to the broker at a URL: `stomp://user:passcode@host:61613/vhost`. [`Config`] has more choices.
    ///
    /// # Errors
    ///
    /// The URL is none, or the broker cannot be reached or refuses the login.
    pub async fn connect(
        url: &str,
    ) -> Result<Self, Box<dyn core::error::Error + marker::Send + Sync>> {
        Ok(Config::new(url.parse()?).connect().await?)
    }

    /// A message for a destination. Await it to send it.
    ///
    /// ```no_run
    /// # async fn send(client: stomp_tokio::Client) -> Result<(), stomp_tokio::SendError> {
    /// client.send("/queue/a").header("priority", "4").body("hello").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn send(&self, destination: impl Into<String>) -> Send<'_> {
        Send::new(&self.shared, destination.into())
    }

    /// A subscription to a destination. Await it to subscribe.
    ///
    /// ```no_run
    /// use stomp_tokio::AckMode;
    /// # async fn subscribe(client: stomp_tokio::Client) -> Result<(), stomp_tokio::Error> {
    /// let mut jobs = client.subscribe("/queue/jobs").ack_mode(AckMode::ClientIndividual).await?;
    /// while let Some(job) = jobs.next().await {
    ///     job.ack().await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn subscribe(&self, destination: impl Into<String>) -> Subscribe<'_> {
        Subscribe::new(&self.shared, destination.into())
    }

    /// A message that expects a reply. Await it to send it and to get the reply.
    pub fn request(&self, destination: impl Into<String>, body: impl Into<Bytes>) -> Request<'_> {
        Request::new(&self.shared, destination.into(), body.into())
    }

    /// Begins a transaction. It is aborted when it is dropped, or when this future is dropped.
    ///
    /// # Errors
    ///
    /// [`Error::Closed`], [`Error::Refused`] and [`Error::TimedOut`].
    pub async fn begin(&self) -> Result<Transaction, Error> {
        let claim = Claim::new(&self.shared);
        self.shared.call(Action::Begin { transaction: claim.key }).await?;
        Ok(Transaction::new(claim))
    }

    /// Waits until all earlier calls have their results, and until all that they have queued is written to the
    /// connection. Only a receipt proves that the broker has it.
    ///
    /// # Errors
    ///
    /// [`Error::ConnectionLost`]: since the last flush, a session has ended before it could write an
    /// acknowledgement or a message without a receipt. Also [`Error::TimedOut`] and [`Error::Closed`].
    pub async fn flush(&self) -> Result<(), Error> {
        let flush = Action::Flush { known_losses: self.known_losses.load(Relaxed), until: None };
        let result = self.shared.call(flush).await.map_err(Error::from);
        if result == Err(Error::ConnectionLost) {
            let losses = self.shared.signals.losses.load(Relaxed);
            self.known_losses.fetch_max(losses, Relaxed);
            self.shared.reported_losses.fetch_max(losses, Relaxed);
        }
        result
    }

    /// Whether the client is connected, since when, and its last error.
    #[must_use]
    pub fn state(&self) -> State {
        self.shared.state.borrow().clone()
    }

    /// The state and its changes: `client.watch().wait_for(State::is_connected).await`. Do not hold a borrowed
    /// state across an `await`, because that blocks the task of the client.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<State> {
        let mut state = self.shared.state.clone();
        state.mark_unchanged();
        state
    }

    /// What happens to the connection from now on. A receiver that is slow misses the oldest events.
    #[must_use]
    pub fn events(&self) -> broadcast::Receiver<ConnectionEvent> {
        self.shared.events.subscribe()
    }

    /// What the current session has counted. Between two sessions: the last session or attempt.
    ///
    /// # Errors
    ///
    /// [`Error::Closed`].
    pub async fn stats(&self) -> Result<Stats, Error> {
        let (reply, answer) = oneshot::channel();
        self.shared.command(Command::Stats(reply));
        answer.await.map_err(|_| Error::Closed)
    }

    /// Disconnects: what was sent before is written, and the broker confirms that it has received
    /// everything. Later requests are refused. Subscriptions hand out what has come, and end.
    ///
    /// Returns when the connection has ended and the task is gone. Without a session that is at once. The broker
    /// has [`max_disconnect_timeout`](stomp_proto::Limits::max_disconnect_timeout) (60 s) from the call. If it
    /// does not confirm, [`State::last_error`] says so.
    pub async fn disconnect(&self) {
        self.shared.command(Command::Disconnect);
        self.shared.commands.closed().await;
    }
}

impl Clone for Client {
    fn clone(&self) -> Self {
        Self::new(Arc::clone(&self.shared))
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}
