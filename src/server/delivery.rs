//! A message for subscribers: built once, delivered to any number of sessions.

use core::fmt;

use bytes::{Bytes, BytesMut};

use super::event::SendFrame;
use crate::codec::{ContentLength, EncodeError, HeadWriter};
use crate::frame::{Command, Frame, FrameBuilder, Header, Headers, SharedStr, name};
use crate::version::Version;

/// A message for subscribers.
///
/// [`DeliveryBuilder::build`] writes its head, once for all versions if they do not differ. Clones share head
/// and body.
///
/// # Headers that the server owns
///
/// `destination`, `message-id`, `subscription`, `ack`, `content-length`, `receipt` and `transaction`. The builder
/// leaves them out, because a broker passes on what a SEND has; a client's request with a header that it
/// owns is refused instead.
///
/// ```
/// use stomp_proto::server::Delivery;
/// let delivery = Delivery::builder("/queue/a").header("redelivered", "false").body("hello").build();
/// let for_another_session = delivery.clone();
/// ```
#[derive(Clone)]
pub struct Delivery {
    pub(super) message_id: Option<SharedStr>,
    pub(super) ack_id: Option<SharedStr>,
    tails: Tails,
    pub(super) body: Bytes,
}

/// The head of a MESSAGE from `destination` on, which is the same for every subscription.
#[derive(Clone, Debug)]
pub(super) struct Tail {
    pub(super) bytes: Bytes,
    /// How many headers were left out because the version cannot carry them.
    pub(super) dropped: usize,
}

#[derive(Clone, Debug)]
enum Tails {
    /// No header needs an escape: nearly always.
    Same(Tail),
    /// For 1.0, 1.1 and 1.2.
    PerVersion([Result<Tail, EncodeError>; 3]),
}

/// Builds a [`Delivery`].
#[derive(Clone, Debug)]
#[must_use]
pub struct DeliveryBuilder {
    /// The destination, then the headers of the application.
    head: FrameBuilder,
    message_id: Option<SharedStr>,
    ack_id: Option<SharedStr>,
    content_length: ContentLength,
    body: Bytes,
}

/// Up to this length in bytes, a relayed body is copied, so that it does not keep the read buffer.
const COPIED: usize = 64 << 10;

impl Delivery {
    /// Starts a message with that destination.
    pub fn builder(destination: impl AsRef<str>) -> DeliveryBuilder {
        DeliveryBuilder::new(destination.as_ref().as_bytes(), 0)
    }

    /// Starts with destination, body and headers of a SEND, without the headers that the server
    /// [owns](Delivery#headers-that-the-server-owns).
    ///
    /// A body of up to 64 KiB is copied. Otherwise a message that waits in a queue would keep the whole
    /// read buffer.
    pub fn relay(send: &SendFrame) -> DeliveryBuilder {
        Self::relay_frame(send.as_frame())
    }

    /// The same with any SEND or MESSAGE, for a proxy: a
    /// [`Message::as_frame`](crate::client::Message::as_frame), for example. Without a `destination` in
    /// the frame the one of the message is empty.
    ///
    /// A MESSAGE gets the `message-id` and `ack` of the new session, unless the caller sets others.
    pub fn relay_frame(frame: &Frame) -> DeliveryBuilder {
        let headers = frame.headers();
        let destination = headers.find(name::DESTINATION).map(Header::value_bytes);
        let mut builder = DeliveryBuilder::new(&destination.unwrap_or_default(), headers.bytes());
        for header in headers.iter().filter(|header| !name::is_of_session(header.raw_name())) {
            builder.head.push(&header.name_bytes(), &header.value_bytes());
        }
        builder.body(match frame.body() {
            body if body.len() <= COPIED => Bytes::copy_from_slice(body),
            body => body.clone(),
        })
    }

    /// The same message with another `ack` id for 1.2. Sessions share a message, but each delivery has an
    /// `ack` id of its own, for example a UUID.
    #[must_use]
    pub fn with_ack_id(self, ack_id: &str) -> Self {
        Self { ack_id: Some(SharedStr::new(ack_id)), ..self }
    }

    pub(super) fn tail(&self, version: Version) -> Result<&Tail, EncodeError> {
        let tail = match (&self.tails, version) {
            (Tails::Same(tail), _) => return Ok(tail),
            (Tails::PerVersion([tail, _, _]), Version::V1_0)
            | (Tails::PerVersion([_, tail, _]), Version::V1_1)
            | (Tails::PerVersion([_, _, tail]), Version::V1_2) => tail,
        };
        tail.as_ref().map_err(Clone::clone)
    }
}

impl DeliveryBuilder {
    /// Reserves memory for that many bytes of headers.
    fn new(destination: &[u8], bytes: usize) -> Self {
        let mut head =
            FrameBuilder::with_capacity(Command::Message, destination.len() + bytes + 64);
        head.push(name::DESTINATION.as_bytes(), destination);
        Self {
            head,
            message_id: None,
            ack_id: None,
            content_length: ContentLength::Automatic,
            body: Bytes::new(),
        }
    }

    /// The `message-id`. Without it each session numbers its deliveries.
    pub fn message_id(mut self, message_id: &str) -> Self {
        self.message_id = Some(SharedStr::new(message_id));
        self
    }

    /// The `ack` id for 1.2, for example a UUID. Without it the session makes one.
    pub fn ack_id(mut self, ack_id: &str) -> Self {
        self.ack_id = Some(SharedStr::new(ack_id));
        self
    }

    /// Adds a header after the others, unless the server
    /// [owns](Delivery#headers-that-the-server-owns) it.
    pub fn header(mut self, name: impl AsRef<str>, value: impl AsRef<str>) -> Self {
        let name = name.as_ref().as_bytes();
        if !name::is_of_session(name) {
            self.head.push(name, value.as_ref().as_bytes());
        }
        self
    }

    /// Sets the body.
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Whether `content-length` is written. It is always written if the body contains a NUL.
    pub fn content_length(mut self, content_length: ContentLength) -> Self {
        self.content_length = content_length;
        self
    }

    /// The message.
    #[must_use]
    pub fn build(self) -> Delivery {
        let Self { head, message_id, ack_id, content_length, body } = self;
        let omittable = !body.contains(&0);
        let content_length = if omittable { content_length } else { ContentLength::Automatic };
        let tails = if head.headers().iter().all(HeadWriter::is_same_in_every_version) {
            let mut bytes = head.into_lines();
            end_head(&mut bytes, &body, content_length);
            Tails::Same(Tail { bytes: bytes.freeze(), dropped: 0 })
        } else {
            let tail = |version| write_tail(head.headers(), &body, content_length, version);
            let (v1_0, v1_2) = (tail(Version::V1_0), tail(Version::V1_2));
            // Only CR is written otherwise in 1.1, or not at all.
            let v1_1 = match &v1_2 {
                Ok(same) if !head.headers().holds(b'\r') => Ok(same.clone()),
                _ => tail(Version::V1_1),
            };
            Tails::PerVersion([v1_0, v1_1, v1_2])
        };
        Delivery { message_id, ack_id, tails, body }
    }
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delivery")
            .field("message_id", &self.message_id)
            .field("body_len", &self.body.len())
            .finish_non_exhaustive()
    }
}

fn write_tail(
    headers: Headers<'_>,
    body: &[u8],
    content_length: ContentLength,
    version: Version,
) -> Result<Tail, EncodeError> {
    let mut bytes = BytesMut::with_capacity(headers.bytes() + 64);
    let mut dropped = 0;
    let mut head = HeadWriter::resume(&mut bytes, Command::Message, version);
    for (position, header) in headers.iter().enumerate() {
        match head.entry(header) {
            Ok(()) => {}
            // The destination.
            Err(error) if position == 0 => return Err(error),
            Err(_) => dropped += 1,
        }
    }
    end_head(&mut bytes, body, content_length);
    Ok(Tail { bytes: bytes.freeze(), dropped })
}

/// Writes what is behind the headers, in every version alike.
fn end_head(bytes: &mut BytesMut, body: &[u8], content_length: ContentLength) {
    let mut head = HeadWriter::resume(bytes, Command::Message, Version::V1_2);
    // It fails only where a NUL needs the header that is to be left out, which was seen to.
    let _: Result<(), EncodeError> = head.content_length(body, content_length);
    head.finish();
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use super::*;

    /// The tail of a version in words, and how many headers it lacks.
    fn tail(delivery: &Delivery, version: Version) -> (String, usize) {
        let tail = delivery.tail(version).unwrap();
        (String::from_utf8(tail.bytes.to_vec()).unwrap(), tail.dropped)
    }

    #[test]
    fn what_needs_no_escape_is_written_once_for_all_versions() {
        let delivery =
            Delivery::builder("/q").header("k", "v w").header("k", "").body("hi").build();
        let first = &delivery.tail(Version::V1_0).unwrap().bytes;
        assert_eq!(*first, "destination:/q\nk:v w\nk:\ncontent-length:2\n\n");
        for version in Version::ALL {
            let clone = delivery.clone();
            assert_eq!(clone.tail(version).unwrap().bytes.as_ptr(), first.as_ptr());
            assert_eq!(clone.body.as_ptr(), delivery.body.as_ptr());
        }
    }

    #[test]
    fn each_version_drops_what_it_cannot_carry() {
        for (name, value, lines) in [
            ("k", "v", [Some("k:v"), Some("k:v"), Some("k:v")]),
            ("k", "a:b", [Some("k:a:b"), Some("k:a\\cb"), Some("k:a\\cb")]),
            ("k", "a\\b", [Some("k:a\\b"), Some("k:a\\\\b"), Some("k:a\\\\b")]),
            ("k", "a\nb", [None, Some("k:a\\nb"), Some("k:a\\nb")]),
            ("k", "a\rb", [None, None, Some("k:a\\rb")]),
            ("k", " v", [None, Some("k: v"), Some("k: v")]),
            ("k", "\tv", [None, Some("k:\tv"), Some("k:\tv")]),
            ("k", "v ", [Some("k:v "), Some("k:v "), Some("k:v ")]),
            ("a:b", "v", [None, Some("a\\cb:v"), Some("a\\cb:v")]),
            ("a\rb", "v", [None, None, Some("a\\rb:v")]),
            ("k", "a\0b", [None, None, None]),
            ("", "v", [None, None, None]),
            ("k", "\u{e9}", [Some("k:\u{e9}"), Some("k:\u{e9}"), Some("k:\u{e9}")]),
        ] {
            let delivery = Delivery::builder("/q").header(name, value).header("z", "1").build();
            for (version, line) in Version::ALL.into_iter().zip(lines) {
                let expected = match line {
                    Some(line) => (alloc::format!("destination:/q\n{line}\nz:1\n\n"), 0),
                    None => ("destination:/q\nz:1\n\n".into(), 1),
                };
                assert_eq!(tail(&delivery, version), expected, "{name:?}: {value:?}");
            }
        }
    }

    #[test]
    fn what_needs_an_escape_is_written_once_for_both_versions_that_have_it() {
        let delivery = Delivery::builder("/q").header("k", "a:b\n").body("hi").build();
        let bytes = |version| delivery.tail(version).unwrap().bytes.as_ptr();
        assert_eq!(bytes(Version::V1_1), bytes(Version::V1_2));
        assert_ne!(bytes(Version::V1_0), bytes(Version::V1_2));
    }

    #[test]
    fn a_destination_is_never_dropped() {
        for (destination, carried) in [
            ("/q", [true, true, true]),
            ("a:b", [true, true, true]),
            (" a", [false, true, true]),
            ("a\nb", [false, true, true]),
            ("a\rb", [false, false, true]),
            ("a\0b", [false, false, false]),
            ("", [true, true, true]),
        ] {
            let delivery = Delivery::builder(destination).build();
            let can_be = Version::ALL.map(|version| delivery.tail(version).is_ok());
            assert_eq!(can_be, carried, "{destination:?}");
        }
    }

    #[test]
    fn a_length_is_there_unless_it_may_be_left_out() {
        for (body, request, line) in [
            ("", ContentLength::Automatic, ""),
            ("hi", ContentLength::Automatic, "content-length:2\n"),
            ("hi", ContentLength::Omit, ""),
            ("h\0", ContentLength::Omit, "content-length:2\n"),
            ("", ContentLength::Omit, ""),
        ] {
            // In plain lines and in lines with an escape alike.
            for destination in ["/q", "/q\\"] {
                let builder = Delivery::builder(destination).body(body).content_length(request);
                let expected = alloc::format!("destination:{destination}\n{line}\n");
                assert_eq!(tail(&builder.build(), Version::V1_0), (expected, 0));
            }
        }
    }

    #[test]
    fn names_of_the_server_are_not_taken_and_only_those() {
        let names = [
            "subscription",
            "message-id",
            "ack",
            "destination",
            "content-length",
            "receipt",
            "transaction",
        ];
        let builder =
            names.into_iter().fold(Delivery::builder("/q"), |to, name| to.header(name, "9"));
        let others = ["Ack", "ack ", "receipt-id", "id", "content-type", "message", "priority"];
        let builder = others.into_iter().fold(builder, |to, name| to.header(name, "9"));
        let expected = "destination:/q\nAck:9\nack :9\nreceipt-id:9\nid:9\ncontent-type:9\n\
                        message:9\npriority:9\n\n";
        assert_eq!(tail(&builder.build(), Version::V1_2), (expected.into(), 0));
    }
}
