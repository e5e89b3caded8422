//! Replaces and removes the header lines of a message that is being built.

use alloc::string::String;

#[cfg(doc)]
use super::Delivery;
use super::{DeliveryBuilder, lines, unescape_line};
use crate::frame::name;

impl DeliveryBuilder {
    /// Sets a header, replacing any with the same name. Headers that the server
    /// [owns](Delivery#headers-that-the-server-owns) are not affected.
    ///
    /// ```
    /// use stomp_proto::server::{Delivery, SendFrame};
    /// fn again(send: &SendFrame) -> Delivery {
    ///     // The sender may have written `redelivered:false`.
    ///     Delivery::relay(send).set_header("redelivered", "true").build()
    /// }
    /// # use stomp_proto::server::{ConnectResponse, Event, Server, ServerConfig};
    /// # let now = core::time::Duration::ZERO;
    /// # let mut server = Server::<_, ()>::new(ServerConfig::new(), now);
    /// # server.receive(b"CONNECT\n\n\0SUBSCRIBE\ndestination:/a\n\n\0");
    /// # server.receive(b"SEND\ndestination:/a\nredelivered:false\n\n\0");
    /// # let Some(Event::Connect { responder, .. }) = server.poll_event(now) else { panic!() };
    /// # server.accept(responder, &ConnectResponse::new("1")).unwrap();
    /// # server.outbox().next_frame();
    /// # let Some(Event::Subscribe { frame, responder }) = server.poll_event(now) else { panic!() };
    /// # let subscription = frame.subscription();
    /// # server.confirm(responder);
    /// # let Some(Event::Send { frame, .. }) = server.poll_event(now) else { panic!() };
    /// # let _ = server.deliver(subscription, &again(&frame), ()).unwrap();
    /// # let message = String::from_utf8(server.outbox().next_frame().unwrap().bytes.to_vec()).unwrap();
    /// # assert!(message.contains("redelivered:true") && !message.contains("false"), "{message}");
    /// ```
    pub fn set_header(self, name: impl AsRef<str>, value: impl AsRef<str>) -> Self {
        self.remove_header(&name).header(name, value)
    }

    /// Removes every header with this name that was relayed or added so far.
    ///
    /// Names are case-sensitive, so use [`retain_headers`](Self::retain_headers) to remove
    /// credentials. Headers that the server [owns](Delivery#headers-that-the-server-owns) are not
    /// affected.
    pub fn remove_header(self, name: impl AsRef<str>) -> Self {
        let removed = name.as_ref().as_bytes();
        self.retain_lines(|name, _| name != removed)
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
    pub fn retain_headers(self, mut keep: impl FnMut(&str, &str) -> bool) -> Self {
        self.retain_lines(|name, value| {
            keep(&String::from_utf8_lossy(name), &String::from_utf8_lossy(value))
        })
    }

    fn retain_lines(mut self, mut keep: impl FnMut(&[u8], &[u8]) -> bool) -> Self {
        let start = self.lines_start();
        let mut next = start;
        let mut kept = start;
        while let Some(line) = self.buffer.get(next..).and_then(|rest| lines(rest).next()) {
            let len = line.len();
            let (name, value) = unescape_line(line);
            // The first line is the destination.
            if next == start || keep(&name, &value) {
                self.buffer.copy_within(next..next + len, kept);
                kept += len;
            }
            next += len;
        }
        self.buffer.truncate(kept);
        self
    }

    /// Replaces the destination, for example that of a [relayed](Delivery::relay) SEND.
    pub fn destination(mut self, destination: impl AsRef<str>) -> Self {
        let start = self.lines_start();
        let old_line = self.buffer.get(start..).and_then(|all| lines(all).next());
        self.buffer.drain(start..start + old_line.map_or(0, <[u8]>::len));
        let others_len = self.buffer.len() - start;
        self.push(name::DESTINATION.as_bytes(), destination.as_ref().as_bytes());
        // `write_tails` expects the destination in the first line.
        self.buffer.get_mut(start..).unwrap_or_default().rotate_left(others_len);
        self
    }
}
