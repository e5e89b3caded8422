//! Replaces and removes the header lines of a message that is being built.

use alloc::string::String;

#[cfg(doc)]
use super::Delivery;
use super::{DeliveryBuilder, lines, unescape_line};
use crate::frame::name;

impl DeliveryBuilder {
    /// Sets a header, replacing any with the same name. Headers that the server
    /// [owns](Delivery#headers-that-the-server-owns) are not affected.
    pub fn set_header(self, name: impl AsRef<str>, value: impl AsRef<str>) -> Self {
        let mut builder = self.remove_header(&name);
        builder.append(name.as_ref().as_bytes(), value.as_ref().as_bytes());
        builder
    }

    /// Removes every header with this name that was relayed or added so far.
    ///
    /// Names are case-sensitive, so use [`retain_headers`](Self::retain_headers) to remove
    /// credentials. Headers that the server [owns](Delivery#headers-that-the-server-owns) are not
    /// affected.
    pub fn remove_header(mut self, name: impl AsRef<str>) -> Self {
        let removed = name.as_ref().as_bytes();
        self.retain_lines(usize::MAX, |name, _| name != removed);
        self
    }

    /// Removes the headers for which `keep` returns `false`, among those that were relayed or added
    /// so far.
    ///
    /// `keep` is called with the unescaped name and value of each header, except those that the
    /// server [owns](Delivery#headers-that-the-server-owns).
    ///
    /// ```
    /// use stomp_proto::server::{Delivery, SendFrame};
    /// fn broadcast(send: &SendFrame) -> Delivery {
    ///     Delivery::relay(send)
    ///         .destination("/topic/chat")
    ///         .retain_headers(|name, _| !name.eq_ignore_ascii_case("authorization"))
    ///         .build()
    /// }
    /// # use stomp_proto::server::{ConnectResponse, Event, Server, ServerConfig};
    /// # let now = core::time::Duration::ZERO;
    /// # let mut server = Server::<_, ()>::new(ServerConfig::new(), now);
    /// # server.receive(b"CONNECT\n\n\0SUBSCRIBE\ndestination:/a\n\n\0");
    /// # server.receive(b"SEND\ndestination:/a\nAuthorization:token\ntrace:1\n\n\0");
    /// # let Some(Event::Connect { responder, .. }) = server.poll_event(now) else { panic!() };
    /// # server.accept(responder, &ConnectResponse::new("1")).unwrap();
    /// # server.outbox().next_frame();
    /// # let Some(Event::Subscribe { frame, responder }) = server.poll_event(now) else { panic!() };
    /// # let subscription = frame.subscription();
    /// # server.confirm(responder);
    /// # let Some(Event::Send { frame, .. }) = server.poll_event(now) else { panic!() };
    /// # let _ = server.deliver(subscription, &broadcast(&frame), ()).unwrap();
    /// # let message = String::from_utf8(server.outbox().next_frame().unwrap().bytes.to_vec()).unwrap();
    /// # assert!(message.contains("/topic/chat\ntrace:1\n") && !message.contains("token"), "{message}");
    /// ```
    #[doc(alias = "filter")]
    pub fn retain_headers(mut self, mut keep: impl FnMut(&str, &str) -> bool) -> Self {
        self.retain_lines(usize::MAX, |name, value| {
            keep(&String::from_utf8_lossy(name), &String::from_utf8_lossy(value))
        });
        self
    }

    /// Removes the relayed values of a name. A subscriber reads a header's first value, so they would
    /// override one that is added.
    pub(super) fn remove_relayed(&mut self, removed: &[u8]) {
        self.retain_lines(self.relayed, |name, _| name != removed);
    }

    /// Removes the lines that `keep` rejects, among the first `count` after the destination.
    fn retain_lines(&mut self, count: usize, mut keep: impl FnMut(&[u8], &[u8]) -> bool) {
        let relayed = self.relayed;
        let mut next = self.destination_end();
        let mut kept = next;
        for index in 0..count {
            let Some(line) = self.line_at(next) else { break };
            let len = line.len();
            let (name, value) = unescape_line(line);
            if keep(&name, &value) {
                self.buffer.copy_within(next..next + len, kept);
                kept += len;
            } else if index < relayed {
                self.relayed -= 1;
            }
            next += len;
        }
        self.buffer.drain(kept..next);
    }

    fn line_at(&self, start: usize) -> Option<&[u8]> {
        lines(self.buffer.get(start..)?).next()
    }

    /// Returns where the first line ends, which is the destination.
    fn destination_end(&self) -> usize {
        let start = self.lines_start();
        start + self.line_at(start).map_or(0, <[u8]>::len)
    }

    /// Replaces the destination, for example that of a [relayed](Delivery::relay) SEND.
    pub fn destination(mut self, destination: impl AsRef<str>) -> Self {
        let start = self.lines_start();
        self.buffer.drain(start..self.destination_end());
        let others_len = self.buffer.len() - start;
        self.push(name::DESTINATION.as_bytes(), destination.as_ref().as_bytes());
        // `write_tails` expects the destination in the first line.
        self.buffer.get_mut(start..).unwrap_or_default().rotate_left(others_len);
        self
    }
}
