//! The fixture of each check: a server, fresh queues, and a network that the check can break.

use core::fmt::Debug;
use core::ops::Range;
use core::time::Duration;

use futures_util::future::join_all;
use stomp_proto::{Limits, Version};
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{AckMode, Client, Config, Message, Profile, Receipt, Send, State, Subscription};
use tokio::time::timeout;

use crate::network::{Condition, Network, Upstream};
use crate::server::{Endpoint, Server, Transport};

/// How long to watch for something that must not happen. A slow machine causes no false failure.
pub(crate) const QUIET: Duration = Duration::from_millis(300);
/// A busy machine can exceed the default timeouts of CONNECT and DISCONNECT.
pub(crate) const LIMITS: Limits =
    Limits { connect_timeout: HANG_TIMEOUT, disconnect_timeout: HANG_TIMEOUT, ..Limits::CLIENT };
/// The body of the message that marks the end of a queue.
const MARKER: &str = "marker";

/// `Err` describes how the guarantee was broken. Any other failure of a check is a panic.
pub(crate) type Verdict<T = ()> = Result<T, String>;

pub(crate) fn ensure(holds: bool, what: &str, evidence: impl Debug) -> Verdict {
    if holds { Ok(()) } else { Err(format!("{what}: {:.400}", format!("{evidence:?}"))) }
}

pub(crate) fn with_long_timeouts(config: Config) -> Config {
    config.connect_timeout(HANG_TIMEOUT).limits(LIMITS)
}

/// Returns a configuration that has none of a fixture's settings except its timeouts.
pub(crate) fn config_for(url: &str) -> Config {
    with_long_timeouts(Config::new(url.parse().unwrap()))
}

pub(crate) struct Fixture {
    pub(crate) server: Server,
    pub(crate) transport: Transport,
    pub(crate) upstream: Upstream,
    pub(crate) network: Network,
    pub(crate) queue: String,
    pub(crate) results: String,
    /// A configuration that connects without the proxy.
    pub(crate) direct_config: Config,
    /// How long to wait for a message that must arrive.
    timeout: Duration,
    /// Whether the server runs in this process and `STOMP_TEST_FULL` is not set.
    is_quick: bool,
}

impl Fixture {
    pub(crate) async fn new(server: Server, endpoint: Endpoint, timeout: Duration) -> Self {
        let is_quick = stomp_test::quick_or_full(!matches!(endpoint, Endpoint::Url(_)), false);
        let transport = endpoint.transport();
        let (config, upstream) = endpoint.start().await;
        let [queue, results] = [(); 2].map(|()| format!("/queue/contract-{:x}", fastrand::u64(..)));
        let network = Network::new(upstream.clone());
        Self {
            server,
            transport,
            upstream,
            network,
            queue,
            results,
            direct_config: server.configure(with_long_timeouts(config)),
            timeout,
            is_quick,
        }
    }

    /// Selects the size of a long check. An external server always gets the full size.
    pub(crate) fn quick_or_full<T>(&self, quick: T, full: T) -> T {
        if self.is_quick { quick } else { full }
    }

    /// Shortens a wait in a quick run, unless the clock is paused and waiting is free.
    pub(crate) fn shorten(&self, wait: Duration) -> Duration {
        if self.is_quick && self.server != Server::Testing { wait / 5 } else { wait }
    }

    /// Returns `limit` if the clock is paused. In real time, a busy machine could exceed it.
    pub(crate) fn limit_if_paused(&self, limit: Duration) -> Duration {
        if self.server == Server::Testing { limit } else { HANG_TIMEOUT }
    }

    /// Returns a configuration that connects through the proxy.
    pub(crate) fn config(&self) -> Config {
        let network = self.network.clone();
        self.direct_config.clone().connector(move |_| network.clone().open())
    }

    /// Connects with one version. Artemis does not identify itself in STOMP 1.0.
    pub(crate) async fn client_of_version(&self, version: Version) -> Client {
        let mut config = self.config().versions(version);
        if self.server == Server::Artemis && version == Version::V1_0 {
            config = config.profile(Profile::Artemis);
        }
        config.connect().await.unwrap()
    }

    pub(crate) async fn client(&self) -> Client {
        self.config().connect().await.unwrap()
    }

    /// Connects a client that network failures do not affect.
    pub(crate) async fn direct_client(&self) -> Client {
        self.direct_config.clone().connect().await.unwrap()
    }

    /// Subscribes a new client to the queue, and sends it the jobs `0..count`.
    pub(crate) async fn worker(&self, mode: AckMode, count: u32) -> (Client, Subscription) {
        let client = self.client().await;
        let jobs = client.subscribe(&self.queue).ack_mode(mode).prefetch(100).await.unwrap();
        fill(&client, &self.queue, 0..count).await;
        (client, jobs)
    }

    pub(crate) async fn go_offline(&self, client: &Client) {
        self.network.take_down();
        client.watch().wait_for(|state| !state.is_connected()).await.unwrap();
    }

    pub(crate) async fn go_online(&self, client: &Client) {
        self.network.set(Condition::Up);
        client.watch().wait_for(State::is_connected).await.unwrap();
    }

    /// Cuts the connection and waits for the next session.
    pub(crate) async fn cut(&self, client: &Client) {
        self.go_offline(client).await;
        self.go_online(client).await;
    }

    /// Sends a message that a server may ignore or refuse.
    pub(crate) async fn confirm(&self, send: Send<'_>) -> Verdict {
        let result = timeout(self.timeout, send).await;
        ensure(result == Ok(Ok(())), "a send was not confirmed", result)
    }

    pub(crate) async fn next(&self, subscription: &mut Subscription) -> Verdict<Message> {
        let next = timeout(self.timeout, subscription.recv()).await.ok().and_then(Result::ok);
        next.ok_or_else(|| format!("a message is missing: {subscription:?}"))
    }

    /// Takes the next message, and acknowledges it.
    pub(crate) async fn finish(&self, subscription: &mut Subscription) -> Verdict<Message> {
        let message = self.next(subscription).await?;
        message.ack().await.map_err(|error| format!("an ACK failed: {error}"))?;
        Ok(message)
    }

    pub(crate) async fn take(
        &self,
        from: &mut Subscription,
        count: usize,
    ) -> Verdict<Vec<Message>> {
        let mut messages = Vec::new();
        for _ in 0..count {
            messages.push(self.next(from).await?);
        }
        Ok(messages)
    }

    /// Prepares to count what a queue receives. Call it before sending, because Spring's simple
    /// broker stores nothing: there, a subscriber has to collect the messages as they pass.
    pub(crate) async fn audit<'a>(&'a self, queue: &'a str) -> Audit<'a> {
        let (client, mut subscription) = (self.direct_client().await, None);
        if self.server == Server::Spring {
            let subscribe = client.subscribe(queue).ack_mode(AckMode::Auto);
            let subscription = subscription.insert(subscribe.await.unwrap());
            client.send(queue).body(MARKER).await.unwrap();
            subscription.recv().await.unwrap();
        }
        Audit { fixture: self, queue, client, subscription, timeout: self.timeout }
    }

    /// Disconnects the client, and checks that exactly these jobs are left in the queue.
    pub(crate) async fn disconnect_and_expect(
        &self,
        client: &Client,
        jobs: impl IntoIterator<Item = u32>,
    ) -> Verdict {
        client.disconnect().await;
        self.audit(&self.queue).await.holds(jobs).await
    }

    /// Disconnects a client that has read the whole queue in `auto` mode, and checks that it is empty.
    pub(crate) async fn disconnect_reader(&self, client: &Client, jobs: Subscription) -> Verdict {
        // After the receipt of DISCONNECT, RabbitMQ can still give the audit's marker to this
        // subscription. On Artemis, an UNSUBSCRIBE could requeue the last message.
        if matches!(self.server, Server::RabbitMq | Server::Relay) {
            jobs.unsubscribe().await.unwrap();
        }
        self.disconnect_and_expect(client, []).await
    }

    /// Checks that the server accepts all frames so far, and then disconnects and counts the jobs.
    ///
    /// This suits an ACK that lets another job in. RabbitMQ closes a WebSocket with an error if that
    /// job arrives during DISCONNECT.
    pub(crate) async fn expect_in_one_session(
        &self,
        client: &Client,
        jobs: impl IntoIterator<Item = u32>,
    ) -> Verdict {
        self.confirm(client.send(&self.results)).await?;
        ensure_one_session(client)?;
        self.disconnect_and_expect(client, jobs).await
    }

    /// Checks that a client that has disconnected had one session, which did not fail.
    pub(crate) fn ensure_clean_end(&self, client: &Client) -> Verdict {
        let State { sessions, last_error, .. } = client.state();
        // The relay's Close can overtake the receipt of DISCONNECT.
        let lacks_receipt =
            last_error.is_some_and(|error| error.to_string().ends_with("closed with 1002"));
        if self.server == Server::Relay && sessions == 1 && lacks_receipt {
            return Ok(());
        }
        ensure_one_session(client)
    }
}

/// Counts the messages of a queue by consuming them on a separate connection.
pub(crate) struct Audit<'a> {
    fixture: &'a Fixture,
    queue: &'a str,
    client: Client,
    subscription: Option<Subscription>,
    /// How long to wait for a message that is missing.
    timeout: Duration,
}

impl Audit<'_> {
    /// Like [`read_until`](Self::read_until), for a count of messages.
    pub(crate) async fn read(self, expected: usize) -> Vec<u32> {
        self.read_until(&|numbers| numbers.len() >= expected).await
    }

    /// Returns the numbers in the queue, in order of delivery.
    ///
    /// A marker shows where the queue ends. Brokers requeue the messages of a closed connection
    /// asynchronously, so this also waits until the numbers are complete, and then briefly for more.
    pub(crate) async fn read_until(self, is_complete: &dyn Fn(&[u32]) -> bool) -> Vec<u32> {
        let mut messages = match self.subscription {
            Some(subscription) => subscription,
            None => self.client.subscribe(self.queue).ack_mode(AckMode::Auto).await.unwrap(),
        };
        self.client.send(self.queue).body(MARKER).await.unwrap();
        let mut numbers = Vec::new();
        loop {
            let message = messages.recv().await.unwrap();
            if message.body() == MARKER {
                break;
            }
            numbers.push(number(&message));
        }
        let quiet = self.fixture.shorten(QUIET);
        let limit = |numbers: &[u32]| if is_complete(numbers) { quiet } else { self.timeout };
        while let Ok(message) = timeout(limit(&numbers), messages.recv()).await {
            numbers.push(number(&message.unwrap()));
        }
        ensure_one_session(&self.client).unwrap();
        self.client.disconnect().await;
        numbers
    }

    /// Checks that the queue holds exactly these ascending numbers, in any order.
    pub(crate) async fn holds(self, expected: impl IntoIterator<Item = u32>) -> Verdict {
        let expected = Vec::from_iter(expected);
        let mut found = self.read(expected.len()).await;
        found.sort_unstable();
        let what =
            format!("expected {} messages, the server holds {}", expected.len(), found.len());
        ensure(found == expected, &what, found)
    }

    /// Like [`holds`](Self::holds), for what must be true even on a server that breaks the guarantee.
    pub(crate) async fn assert_holds(mut self, expected: impl IntoIterator<Item = u32>) {
        self.timeout = HANG_TIMEOUT;
        self.holds(expected).await.unwrap();
    }
}

/// Parses a body that is a number, perhaps padded with spaces.
pub(crate) fn number(message: &Message) -> u32 {
    String::from_utf8_lossy(message.body()).trim().parse().unwrap()
}

pub(crate) fn padded(number: u32, len: usize) -> String {
    format!("{number}{}", " ".repeat(len))
}

pub(crate) async fn start_sending(
    client: &Client,
    queue: &str,
    numbers: Range<u32>,
) -> Vec<Receipt> {
    let mut receipts = Vec::new();
    for number in numbers {
        receipts.push(client.send(queue).body(number.to_string()).start().await);
    }
    receipts
}

pub(crate) async fn all_confirmed(receipts: Vec<Receipt>) -> Verdict {
    let errors: Vec<_> = join_all(receipts).await.into_iter().filter_map(Result::err).collect();
    ensure(errors.is_empty(), &format!("{} sends failed", errors.len()), errors.first())
}

pub(crate) async fn fill(client: &Client, queue: &str, numbers: Range<u32>) {
    all_confirmed(start_sending(client, queue, numbers).await).await.unwrap();
}

pub(crate) fn ensure_one_session(client: &Client) -> Verdict {
    let State { sessions, last_error, .. } = client.state();
    let error = last_error.map(|error| error.to_string());
    ensure(sessions == 1 && error.is_none(), "the session failed", error)
}

pub(crate) async fn ensure_no_message(subscription: &mut Subscription) -> Verdict {
    let next = timeout(QUIET, subscription.recv()).await;
    ensure(next.is_err(), "expected no further message", next)
}
