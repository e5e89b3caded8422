//! Finds the subscriptions whose unacknowledged messages can be freed at UNSUBSCRIBE.
//!
//! Clients do not acknowledge the messages that were in flight at UNSUBSCRIBE, so those would count
//! towards the session's limits for ever. If their queue is deleted, nothing can redeliver them, and
//! there is no reason to keep them.

use alloc::collections::BTreeMap;

use stomp_proto::SharedStr;
use stomp_proto::destination::Action;
use stomp_proto::server::SubscriptionId;

/// The private queues of a session: those that have a random name, and are both exclusive and
/// auto-delete. No other session can consume from them, so this one knows when they are deleted.
#[derive(Default)]
pub(super) struct PrivateQueues {
    /// The number of consumers of each queue. A client that learns the name can add a second one.
    consumers: BTreeMap<SharedStr, usize>,
    by_subscription: BTreeMap<SubscriptionId, SharedStr>,
}

impl PrivateQueues {
    /// Records the plan of a SUBSCRIBE.
    pub(super) fn subscribe(
        &mut self,
        subscription: SubscriptionId,
        plan: &[Action<'_>],
        has_random_name: bool,
    ) {
        for action in plan {
            if let Action::Declare { queue, flags, .. } = action {
                let is_temporary = flags.exclusive == Some(true) && flags.auto_delete == Some(true);
                if has_random_name && is_temporary {
                    self.consumers.insert(queue.clone(), 0);
                }
            } else if let Action::Consume { queue, .. } = action {
                let Some(consumers) = self.consumers.get_mut(queue) else { continue };
                *consumers += 1;
                self.by_subscription.insert(subscription, queue.clone());
            }
        }
    }

    /// Records an UNSUBSCRIBE, and returns whether it deletes a private queue.
    pub(super) fn unsubscribe(&mut self, subscription: SubscriptionId) -> bool {
        let Some(queue) = self.by_subscription.remove(&subscription) else { return false };
        debug_assert!(self.consumers.contains_key(&queue), "a queue outlives its consumers");
        let Some(consumers) = self.consumers.get_mut(&queue) else { return false };
        *consumers -= 1;
        if *consumers > 0 {
            return false;
        }
        self.consumers.remove(&queue);
        true
    }
}
