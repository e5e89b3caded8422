//! The replies that are decoded, and that the stream has not returned yet.

use std::collections::VecDeque;

use super::error::Error;
use super::messages::Reply;

/// The most bytes of messages to keep. Receipts do not count, because their number is bounded.
const MAX_LEN: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Backlog {
    replies: VecDeque<Result<Reply, Error>>,
    len: usize,
    receipts: usize,
}

impl Backlog {
    pub(super) fn push(&mut self, reply: Result<Reply, Error>) {
        self.len += message_len(&reply);
        if let Ok(Reply::Receipt(_)) = reply {
            self.receipts += 1;
        }
        self.replies.push_back(reply);
    }

    pub(super) fn pop(&mut self) -> Option<Result<Reply, Error>> {
        let reply = self.replies.pop_front()?;
        self.len -= message_len(&reply);
        if let Ok(Reply::Receipt(_)) = reply {
            self.receipts -= 1;
        }
        Some(reply)
    }

    pub(super) fn receipts(&self) -> usize {
        self.receipts
    }

    pub(super) fn is_empty(&self) -> bool {
        self.replies.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.len > MAX_LEN
    }
}

fn message_len(reply: &Result<Reply, Error>) -> usize {
    let Ok(Reply::Message(message)) = reply else { return 0 };
    let mut len = size_of_val(reply) + size_of_val(message.headers.as_slice());
    for (name, value) in &message.headers {
        len += name.len() + value.len();
    }
    len + message.body.len()
}
