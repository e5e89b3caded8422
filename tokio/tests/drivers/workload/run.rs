//! What the parts of one run share: its settings, its clock, and a record of the messages.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use stomp_proto::{Headers, Limits, Stats};
use tokio::time::Instant;

use super::plan::{Carrier, End, Handler, MAX_BODY_LEN, Peer, Plan};

pub(super) const NEVER: Duration = Duration::from_hours(30 * 24);
pub(super) const BACKOFF: Duration = Duration::from_millis(10);
/// The limit for unacknowledged messages, and for messages that wait for a receipt.
pub(super) const WINDOW: u16 = 100;
/// The size of each pipe and socket buffer, unless the peer is fast.
pub(super) const SMALL_BUFFER_LEN: usize = 64 << 10;
const MAX_HEAD_LEN: usize = 256;
const MAX_READ_LEN: usize = 64 << 10;

pub(super) struct Run {
    pub(super) plan: Plan,
    /// Grows whenever a message is handled.
    pub(super) progress: AtomicU64,
    /// How many of the runtimes' threads have no task to run.
    pub(super) parked_threads: AtomicUsize,
    record: Mutex<Record>,
}

#[derive(Default)]
pub(super) struct Record {
    pub(super) connections: usize,
    pub(super) to_broker: Direction,
    pub(super) to_client: Direction,
    pub(super) acknowledged: usize,
    pub(super) refused_acks: usize,
    /// How many deliberate delays are in progress.
    sleepers: usize,
    last_wake: Option<Instant>,
    /// The time that has passed outside deliberate delays. On the paused clock, this is time spent
    /// waiting for a timer.
    unexplained: Duration,
}

#[derive(Default)]
pub(super) struct Direction {
    /// The numbers of the messages that have arrived.
    arrived: Vec<usize>,
    /// The peak number of messages that had been sent but had not arrived.
    max_buffered: usize,
}

impl Direction {
    pub(super) fn record_sent(&mut self, number: usize) {
        let arrived = self.arrived.last().map_or(0, |last| last + 1);
        self.max_buffered = self.max_buffered.max((number + 1).saturating_sub(arrived));
    }
}

impl Run {
    pub(super) fn new(plan: Plan) -> Self {
        Self {
            plan,
            progress: AtomicU64::new(0),
            parked_threads: AtomicUsize::new(0),
            record: Mutex::default(),
        }
    }

    pub(super) fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns limits whose timeouts never expire, so that no timer can wake a stalled run.
    pub(super) fn limits(&self) -> Limits {
        Limits {
            connect_timeout: NEVER,
            disconnect_timeout: NEVER,
            max_disconnect_timeout: NEVER,
            close_timeout: NEVER,
            max_outbox_len: self.plan.body_len + (256 << 10),
            ..Limits::SERVER
        }
    }

    /// Returns how many messages the client sends while it still receives. The rest follow
    /// afterwards, so that they are still buffered when it disconnects.
    pub(super) fn early_sends(&self) -> usize {
        self.plan.count() * 3 / 4
    }

    /// Returns a different slice of one random text for each message.
    pub(super) fn body(&self, number: usize) -> Bytes {
        static TEXT: LazyLock<Bytes> = LazyLock::new(|| {
            let mut rng = fastrand::Rng::with_seed(0);
            let block: Vec<_> = (0..10_007).map(|_| rng.u8(b'a'..=b'z')).collect();
            block.repeat(MAX_BODY_LEN / block.len() + 2).into()
        });
        TEXT.slice(number..number + self.plan.body_len)
    }

    /// Checks and records a message that has arrived, and returns its number.
    pub(super) fn record_arrival(
        &self,
        headers: Headers<'_>,
        body: &Bytes,
        direction: fn(&mut Record) -> &mut Direction,
    ) -> usize {
        let number = headers.get("number").unwrap().parse().unwrap();
        assert!(*body == self.body(number), "message {number} has the wrong body");
        direction(&mut self.record()).arrived.push(number);
        self.progress.fetch_add(1, Relaxed);
        number
    }

    /// Simulates the time that the client's handler needs for a message.
    pub(super) async fn handle(&self, number: usize) {
        let is_long_job = number.is_multiple_of(self.plan.count().div_ceil(20));
        match self.plan.handler {
            Handler::Awaits if is_long_job => self.sleep(3).await,
            Handler::Awaits => tokio::task::yield_now().await,
            Handler::Blocks if is_long_job => std::thread::sleep(Duration::from_millis(4)),
            Handler::Blocks | Handler::Immediate => {}
        }
    }

    /// Waits without counting the time as unexplained. A tick is longer on the paused clock.
    pub(super) async fn sleep(&self, ticks: u32) {
        struct Sleeper<'a>(&'a Run);
        impl Drop for Sleeper<'_> {
            fn drop(&mut self) {
                let mut record = self.0.record();
                record.sleepers -= 1;
                record.last_wake = Some(Instant::now());
            }
        }
        self.record_elapsed_time();
        self.record().sleepers += 1;
        let _sleeper = Sleeper(self);
        let tick = Duration::from_millis(if self.plan.has_paused_clock() { 300 } else { 1 });
        tokio::time::sleep(tick * ticks).await;
    }

    /// Adds the time since the last call to the unexplained time, unless a delay is in progress.
    pub(super) fn record_elapsed_time(&self) {
        let (mut record, now) = (self.record(), Instant::now());
        let since = record.last_wake.replace(now).unwrap_or(now);
        if record.sleepers == 0 {
            record.unexplained += now - since;
        }
    }

    /// Checks the peak sizes of a session's buffers.
    pub(super) fn check_buffers(&self, stats: &Stats) {
        let (limits, frame_len) = (self.limits(), self.plan.body_len + MAX_HEAD_LEN);
        assert!(stats.max_outbox_len <= limits.max_outbox_len + frame_len, "{stats:?}");
        // The limit does not count an incomplete frame, and the last read can cross it.
        let max_inbox_len = limits.max_inbox_len + frame_len + MAX_READ_LEN;
        assert!(stats.max_inbox_len <= max_inbox_len, "{stats:?}");
    }

    /// Checks the record of a finished run. The application buffers up to `prefetched` messages.
    pub(super) fn check(&self, prefetched: usize) {
        let (plan, record) = (self.plan, self.record());
        let cuts = usize::from(plan.end == End::Cut);
        assert_eq!(record.connections, 1 + cuts, "connections");
        assert_eq!(record.acknowledged, plan.count(), "acknowledged messages");
        check_order(&record.to_broker.arrived, plan.count(), cuts);
        check_order(&record.to_client.arrived, plan.count(), cuts);

        if plan.has_paused_clock() {
            let allowed = if plan.end == End::Cut { BACKOFF * 2 } else { Duration::ZERO };
            assert!(record.unexplained <= allowed, "waited {:?} for a timer", record.unexplained);
            // Only a peer that has stopped reading lets work fill the outbox.
            assert!(record.refused_acks == 0 || plan.peer == Peer::Stalls, "an ACK was refused");
        }

        // This check covers the buffers that a session's statistics omit. It needs a single
        // connection whose capacity is known, and other systems' sockets can hold more than was set.
        let is_capacity_known = plan.carrier == Carrier::Pipe || cfg!(target_os = "linux");
        if is_capacity_known && plan.peer != Peer::Fast && plan.end == End::Disconnect {
            let limits = self.limits();
            // Four socket buffers, which Linux doubles, and the TLS and WebSocket libraries.
            let network_capacity = 8 * SMALL_BUFFER_LEN + (512 << 10);
            let max_len = limits.max_outbox_len + limits.max_inbox_len + network_capacity;
            // The outbox, the sender's WebSocket and the receiver can each hold one more frame.
            let max = max_len / plan.body_len + 3;
            let (sends, messages) = (record.to_broker.max_buffered, record.to_client.max_buffered);
            assert!(sends <= max, "{sends} sent messages were buffered");
            assert!(messages <= max + prefetched, "{messages} delivered messages were buffered");
        }
    }
}

/// Checks that the numbers count up to `count`. Each cut can repeat the messages of one window.
fn check_order(numbers: &[usize], count: usize, mut cuts: usize) {
    let mut expected = 0;
    for &number in numbers {
        if number < expected && cuts > 0 && expected - number <= WINDOW.into() {
            cuts -= 1;
        } else {
            assert_eq!(number, expected, "a message was lost, repeated or reordered");
        }
        expected = number + 1;
    }
    assert_eq!(expected, count, "the last messages were lost");
}
