//! The replies that the stream has not returned yet. They accumulate only as the connection ends.

use std::collections::VecDeque;

use super::error::Error;
use super::messages::Reply;

/// The most bytes of messages to keep. Receipts do not count, because the session bounds their number.
const MAX_LEN: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Backlog {
    replies: VecDeque<Result<Reply, Error>>,
    len: usize,
}

impl Backlog {
    pub(super) fn push(&mut self, reply: Result<Reply, Error>) {
        self.len += message_len(&reply);
        self.replies.push_back(reply);
    }

    pub(super) fn pop(&mut self) -> Option<Result<Reply, Error>> {
        let reply = self.replies.pop_front()?;
        self.len -= message_len(&reply);
        Some(reply)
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
