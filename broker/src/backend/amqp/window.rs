//! Accounts for a consumer's prefetch window, and collects its deliveries before it is cancelled.

use alloc::sync::Arc;
use core::sync::atomic::{AtomicUsize, Ordering};
use core::time::Duration;

use futures_util::{FutureExt, StreamExt};
use lapin::options::{BasicCancelOptions, BasicConsumeOptions, BasicQosOptions};
use lapin::types::FieldTable;
use lapin::{Channel, Consumer, Error};
use tokio::time::{Instant, timeout_at};

use super::quorum::QueueName;
use super::step::{ConsumerNumber, Leftovers};

/// How long to wait for the deliveries of a quorum queue that may be in flight, before asking the queue.
const IN_FLIGHT_TIMEOUT: Duration = Duration::from_millis(250);

pub(super) struct AmqpConsumer {
    pub(super) number: ConsumerNumber,
    pub(super) queue: QueueName,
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

    /// Waits for the deliveries that RabbitMQ sends after recent ACKs have freed prefetch capacity.
    /// After `basic.cancel`, it would requeue them ahead of the older ones buffered here.
    ///
    /// Nothing is in flight once the prefetch window is full. If it stays open, the queue has run
    /// empty or is slow, and AMQP does not report which.
    pub(super) async fn collect_in_flight(
        &mut self,
        channel: &Channel,
        leftovers: &mut Leftovers,
    ) -> Result<(), Error> {
        self.collect_arrived(leftovers)?;
        let unsettled = leftovers.count_of(self.number);
        if unsettled == 0 {
            return Ok(());
        }
        let deadline = Instant::now() + IN_FLIGHT_TIMEOUT;
        for _ in unsettled..self.prefetch_count.into() {
            match timeout_at(deadline, self.consumer.next()).await {
                Ok(Some(delivery)) => leftovers.unsent.insert(delivery?.delivery_tag, self.number),
                Ok(None) => break,
                Err(_) => return self.wait_for_queue(channel, leftovers).await,
            };
        }
        Ok(())
    }

    /// Waits until the queue has processed the earlier ACKs, by starting and cancelling a second
    /// consumer: the queue confirms that in order.
    ///
    /// This is only the fallback, because that consumer can take a message, whose return counts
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
