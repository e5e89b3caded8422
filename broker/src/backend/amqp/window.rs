//! Accounts for a consumer's prefetch window, and collects its deliveries before it is cancelled.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use core::sync::atomic::{AtomicUsize, Ordering};
use core::time::Duration;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::{FutureExt, StreamExt};
use lapin::options::{BasicCancelOptions, BasicConsumeOptions, BasicQosOptions};
use lapin::types::FieldTable;
use lapin::{Channel, Consumer, Error};
use stomp_proto::frame::AckMode;
use tokio::time::{Instant, timeout_at};

use super::quorum::{AUTO_PREFETCH_COUNT, QueueName};
use super::step::{ConsumerNumber, Leftovers};

/// How long after a refill its deliveries are awaited, before a quorum queue counts as empty or slow.
const IN_FLIGHT_TIMEOUT: Duration = Duration::from_millis(250);

/// Records each consumer's refills: its start, and the settlements that let RabbitMQ send another
/// delivery. The waits of a session's consumers count from the last one, so they overlap.
#[derive(Clone, Default)]
pub(super) struct Refills(Arc<Mutex<RefillTables>>);

#[derive(Default)]
struct RefillTables {
    /// The consumers of the deliveries that the session has taken and not settled, by delivery tag.
    consumers: BTreeMap<u64, ConsumerNumber>,
    times: BTreeMap<ConsumerNumber, RefillTimes>,
}

struct RefillTimes {
    started: Instant,
    /// The latest settlements, newest first. They cover the largest window of `auto` mode.
    settled: VecDeque<Instant>,
}

impl Refills {
    pub(super) fn note_consume(&self, consumer: ConsumerNumber) {
        let times = RefillTimes { started: Instant::now(), settled: VecDeque::new() };
        self.lock().times.insert(consumer, times);
    }

    pub(super) fn note_delivery(&self, consumer: ConsumerNumber, tag: u64) {
        self.lock().consumers.insert(tag, consumer);
    }

    pub(super) fn note_settlement(&self, tag: u64) {
        let mut tables = self.lock();
        let Some(consumer) = tables.consumers.remove(&tag) else { return };
        let Some(times) = tables.times.get_mut(&consumer) else { return };
        times.settled.push_front(Instant::now());
        times.settled.truncate(AUTO_PREFETCH_COUNT.into());
    }

    pub(super) fn note_cancel(&self, consumer: ConsumerNumber) {
        self.lock().times.remove(&consumer);
    }

    fn last(&self, consumer: ConsumerNumber) -> Instant {
        let tables = self.lock();
        let Some(times) = tables.times.get(&consumer) else { return Instant::now() };
        times.settled.front().copied().unwrap_or(times.started)
    }

    /// Returns whether the consumer has settled a whole window within [`IN_FLIGHT_TIMEOUT`].
    fn has_settled_window(&self, consumer: ConsumerNumber, window: usize) -> bool {
        let tables = self.lock();
        let Some(times) = tables.times.get(&consumer) else { return false };
        let recent = times.settled.iter().filter(|time| time.elapsed() < IN_FLIGHT_TIMEOUT);
        recent.count() >= window
    }

    fn lock(&self) -> MutexGuard<'_, RefillTables> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct AmqpConsumer {
    pub(super) number: ConsumerNumber,
    pub(super) queue: QueueName,
    pub(super) mode: AckMode,
    pub(super) prefetch_count: u16,
    /// The number of deliveries that have been taken from `consumer` or its clone in the session.
    pub(super) received: Arc<AtomicUsize>,
    pub(super) consumer: Consumer,
}

impl AmqpConsumer {
    /// Returns the most settlements that the queue can have left to commit while the session holds
    /// `unsettled` deliveries. Each of them still occupies a place in the prefetch window.
    pub(super) fn max_uncommitted(&self, unsettled: usize) -> usize {
        self.received
            .load(Ordering::Relaxed)
            .min(self.prefetch_count.into())
            .saturating_sub(unsettled)
    }

    /// Takes the buffered messages. It does not wait for the end of the stream, which lapin reports to
    /// only one reader.
    pub(super) fn collect_arrived(&mut self, leftovers: &mut Leftovers) -> Result<(), Error> {
        while let Some(Some(delivery)) = self.consumer.next().now_or_never() {
            self.received.fetch_add(1, Ordering::Relaxed);
            leftovers.unsent.insert(delivery?.delivery_tag, self.number);
        }
        Ok(())
    }

    /// Takes the messages that RabbitMQ has begun to send, which can take long if they are large.
    /// Returns the number of unsettled deliveries.
    async fn collect_sent(
        &mut self,
        channel: &Channel,
        leftovers: &mut Leftovers,
    ) -> Result<usize, Error> {
        // The answer follows those messages. The call has no effect, because each new consumer sets
        // its own count.
        channel.basic_qos(self.prefetch_count, BasicQosOptions::default()).await?;
        self.collect_arrived(leftovers)?;
        Ok(leftovers.count_of(self.number))
    }

    /// Waits for the deliveries that RabbitMQ sends after recent ACKs have freed prefetch capacity.
    /// After `basic.cancel`, it would requeue them ahead of the older ones that it has already sent.
    ///
    /// Nothing is in flight once the prefetch window is full. If it stays open, the queue has run
    /// empty or is slow, and AMQP does not report which.
    pub(super) async fn collect_in_flight(
        &mut self,
        channel: &Channel,
        refills: &Refills,
        leftovers: &mut Leftovers,
    ) -> Result<(), Error> {
        let window = usize::from(self.prefetch_count);
        let unsettled = self.collect_sent(channel, leftovers).await?;
        if unsettled == 0 {
            // A queue with a backlog keeps the window full, so it has sent nothing only if it has yet
            // to process a whole window of ACKs. That is common in `auto` mode. But the queue may
            // also be drained, and a wait would take its new messages from the other consumers.
            if self.mode == AckMode::Auto && refills.has_settled_window(self.number, window) {
                self.wait_for_queue(channel, leftovers).await?;
            }
            return Ok(());
        }
        let deadline = refills.last(self.number) + IN_FLIGHT_TIMEOUT;
        for _ in unsettled..window {
            match timeout_at(deadline, self.consumer.next()).await {
                Ok(Some(delivery)) => {
                    leftovers.unsent.insert(delivery?.delivery_tag, self.number);
                }
                Ok(None) => break,
                Err(_) => {
                    // A slow queue matters only if there is an older delivery to overtake.
                    if (1..window).contains(&self.collect_sent(channel, leftovers).await?) {
                        self.wait_for_queue(channel, leftovers).await?;
                    }
                    break;
                }
            }
        }
        Ok(())
    }

    /// Waits until the queue has processed the earlier ACKs, by starting and cancelling a second
    /// consumer: the queue confirms that in order.
    ///
    /// This is used sparingly, because that consumer can take a message, whose return counts
    /// towards the delivery limit.
    async fn wait_for_queue(
        &self,
        channel: &Channel,
        leftovers: &mut Leftovers,
    ) -> Result<(), Error> {
        let queue = self.queue.1.clone();
        let id = format!("{}-probe", self.number).into();
        channel.basic_qos(1, BasicQosOptions::default()).await?;
        let options = BasicConsumeOptions::default();
        let mut probe = channel.basic_consume(queue, id, options, FieldTable::default()).await?;
        channel.basic_cancel(probe.tag(), BasicCancelOptions::default()).await?;
        if let Some(Some(delivery)) = probe.next().now_or_never() {
            leftovers.unsent.insert(delivery?.delivery_tag, self.number);
        }
        Ok(())
    }
}
