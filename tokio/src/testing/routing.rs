//! Destination names in the test broker: topic wildcards and temporary queues.

pub(super) const TOPIC: &str = "/topic/";
const TEMPORARY: &str = "/temp-queue/";
const REPLY: &str = "/reply-queue/";

/// Returns the name under which other connections reach a temporary queue of `owner`.
pub(super) fn reply_queue(owner: u64, destination: &str) -> Option<String> {
    destination.strip_prefix(TEMPORARY).map(|name| format!("{REPLY}{owner}/{name}"))
}

/// Returns the connection that owns a queue named by [`reply_queue`].
pub(super) fn owner(queue: &str) -> Option<u64> {
    let (owner, _) = queue.strip_prefix(REPLY)?.split_once('/')?;
    owner.parse().ok()
}

pub(super) fn matches(pattern: &str, topic: &str) -> bool {
    let (Some(pattern), Some(topic)) = (pattern.strip_prefix(TOPIC), topic.strip_prefix(TOPIC))
    else {
        return false;
    };
    let words: Vec<_> = topic.split('.').collect();
    // The numbers of words that the pattern so far can match, in ascending order.
    let mut ends = vec![0];
    for part in pattern.split('.') {
        ends = match (part, ends.first()) {
            ("#" | ">", Some(&shortest)) => (shortest..=words.len()).collect(),
            _ => ends
                .into_iter()
                .filter(|&end| words.get(end).is_some_and(|word| part == "*" || part == *word))
                .map(|end| end + 1)
                .collect(),
        };
    }
    ends.last() == Some(&words.len())
}
