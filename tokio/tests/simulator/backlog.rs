//! A reader that is behind, and follows the manual: it flushes before it pauses, and waits for
//! `Active` after a reconnect.
//!
//! It has its own client, because a call that waits for a receipt may overflow a subscription.

use core::future::ready;
use core::time::Duration;

use fastrand::Rng;
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Client, Subscription, SubscriptionStatus};
use tokio::time::{Instant, sleep, timeout};

use crate::network::Network;
use crate::{IDLE_TIME, Violations};

const JOBS: &str = "/queue/backlog";
const JOB_LEN: usize = 4000;
/// The lowest `max_parked_len` that the manual recommends. The backlog is twice as large.
const LOW_LIMIT: usize = 512 << 10;
const JOB_COUNT: usize = 2 * LOW_LIMIT / JOB_LEN;
const MAX_CUTS: u32 = 3;

struct Reader {
    client: Client,
    jobs: Subscription,
    /// A subscription without messages, whose receipt can follow the whole backlog.
    quiet: Subscription,
    /// Whether `max_parked_len` is [`LOW_LIMIT`]. Otherwise half of it holds every delivery of the run.
    has_low_limit: bool,
    taken: usize,
    rng: Rng,
    violations: Violations,
}

pub(crate) async fn read_backlog(mut rng: Rng, violations: Violations) {
    let broker = Broker::new();
    (0..JOB_COUNT).for_each(|_| broker.put(JOBS, vec![b'x'; JOB_LEN]));
    let network = Network::new(broker.clone(), rng.fork());
    // The reader's frames never block such a connection, and what is left in it at a cut can be parked.
    network.state().buffer_bits = 12..15;
    let opener = network.clone();
    let client = broker.config().connect_with(move |_| ready(opener.open())).await.unwrap();

    let mode = if rng.bool() { AckMode::Auto } else { AckMode::ClientIndividual };
    let has_low_limit = rng.bool();
    let quiet = client.subscribe("/topic/quiet").await.unwrap();
    let mut jobs = client.subscribe(JOBS).ack_mode(mode).capacity(1 << rng.u8(..7));
    if has_low_limit {
        jobs = jobs.max_parked_len(LOW_LIMIT);
    }
    let jobs = jobs.await.unwrap();
    let mut reader = Reader { client, jobs, quiet, has_low_limit, taken: 0, rng, violations };

    let mut cuts = 0;
    while reader.work().await {
        if cuts < MAX_CUTS && reader.rng.u8(..100) == 0 {
            cuts += 1;
            network.cut();
            reader.wait_until_active().await;
        }
    }
    let Reader { jobs, taken, violations, .. } = reader;
    let reason = jobs.end_reason();
    violations.check(reason.is_none(), "only a call that waits causes an overflow", &reason);
    let left = broker.waiting(JOBS) + broker.unacknowledged(JOBS);
    // In `auto` mode a cut loses the messages in flight.
    let is_complete = left == 0 && (taken >= JOB_COUNT || (mode == AckMode::Auto && cuts > 0));
    violations.check(is_complete, "a reader that is behind gets every message", (taken, left));
}

impl Reader {
    /// Does one job. Returns `false` if there is none left.
    async fn work(&mut self) -> bool {
        let Ok(Ok(job)) = timeout(IDLE_TIME, self.jobs.recv()).await else { return false };
        self.taken += 1;
        // These calls can fail after a cut.
        drop(job.ack().await);
        if self.rng.bool() {
            drop(self.client.send("/topic/progress").no_receipt().await);
        }
        if self.rng.u8(..4) > 0 {
            let flushed = timeout(IDLE_TIME, self.client.flush()).await;
            self.violations.check(
                flushed.is_ok(),
                "a full subscription delays no flush",
                self.taken,
            );
        }
        sleep(Duration::from_millis(self.rng.u64(10..100))).await;
        true
    }

    async fn wait_until_active(&mut self) {
        let session = self.client.state().sessions;
        // A client that has stopped reading notices the cut when it writes.
        drop(self.client.send("/topic/progress").no_receipt().await);
        let mut deadline = Instant::now() + IDLE_TIME;
        loop {
            let statuses = [self.jobs.status(), self.quiet.status()];
            let is_restored = self.client.state().sessions > session
                && !statuses.contains(&SubscriptionStatus::Resubscribing);
            if is_restored || Instant::now() > deadline {
                self.violations.check(
                    is_restored,
                    "a reader that is behind sees `Active`",
                    statuses,
                );
                return;
            }
            sleep(Duration::from_millis(100)).await;
            if self.has_low_limit && self.work().await {
                deadline = Instant::now() + IDLE_TIME;
            }
        }
    }
}
