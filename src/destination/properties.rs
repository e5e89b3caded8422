//! Conversion of STOMP headers to AMQP message properties, booleans and numbers.

use alloc::borrow::Cow;
use core::fmt;
use core::str::FromStr;

use super::error::PlanError;
use super::name::{
    AMQP_MESSAGE_ID, APP_ID, CONTENT_ENCODING, CORRELATION_ID, EXPIRATION, PERSISTENT, PRIORITY,
    PROPERTIES, REPLY_TO, TIMESTAMP, TYPE, USER_ID,
};
use crate::frame::name::{ACK, CONTENT_LENGTH, CONTENT_TYPE, DESTINATION};
use crate::frame::{AckMode, Header, Headers};
use crate::version::WHITESPACE;

/// The headers of a SEND as AMQP properties and as entries of the AMQP header table.
///
/// [`Scheme::Original`](super::Scheme::Original) reads `content-type` only, and makes every message
/// persistent.
///
/// ```
/// use stomp_proto::destination::{Action, DeliveryMode, Planner, PlannerConfig};
/// use stomp_proto::{Command, Frame};
/// # fn main() -> Result<(), stomp_proto::destination::PlanError> {
/// let mut planner = Planner::new(PlannerConfig::default());
/// let send = Frame::builder(Command::Send)
///     .header("destination", "/topic/news")
///     .header("persistent", "true")
///     .header("content-type", "text/plain")
///     .header("source", "desk 3")
///     .build();
/// for action in planner.send(send.headers(), |_| "generated-1".into())? {
///     let Action::Publish { properties, .. } = action else { continue };
///     assert_eq!(properties.delivery_mode(), DeliveryMode::Persistent);
///     assert_eq!(properties.content_type().as_deref(), Some("text/plain"));
///     let headers: Vec<_> = properties.headers().map(|header| header.name()).collect();
///     assert_eq!(headers, ["source"]);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Properties<'a> {
    headers: Headers<'a>,
    /// The names of the headers that this scheme maps to properties.
    names: &'static [&'static str],
    delivery_mode: DeliveryMode,
    priority: Option<u8>,
    timestamp: Option<u64>,
    reply_to: Option<Cow<'a, str>>,
}

/// Whether a message survives a restart of the broker: the AMQP property `delivery-mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeliveryMode {
    /// The message may be lost in a broker restart (delivery mode 1, or unset).
    #[default]
    Transient,
    /// The message survives a broker restart if its queue is durable (delivery mode 2).
    Persistent,
}

impl<'a> Properties<'a> {
    pub(super) fn current(headers: Headers<'a>) -> Result<Self, PlanError> {
        let delivery_mode = match boolean(headers, PERSISTENT) {
            Some(true) => DeliveryMode::Persistent,
            Some(false) | None => DeliveryMode::Transient,
        };
        Ok(Self {
            headers,
            names: &PROPERTIES,
            delivery_mode,
            priority: number::<i64>(headers, PRIORITY)?.map(|number| number.to_le_bytes()[0]),
            timestamp: number(headers, TIMESTAMP)?,
            reply_to: headers.get(REPLY_TO),
        })
    }

    pub(super) fn original(headers: Headers<'a>) -> Self {
        Self {
            headers,
            names: &[CONTENT_TYPE],
            delivery_mode: DeliveryMode::Persistent,
            priority: None,
            timestamp: None,
            reply_to: None,
        }
    }

    pub(super) fn set_reply_to(&mut self, queue: &str) {
        self.reply_to = Some(Cow::Owned(queue.into()));
    }

    /// Returns the delivery mode, which the `persistent` header sets.
    #[must_use]
    pub fn delivery_mode(&self) -> DeliveryMode {
        self.delivery_mode
    }

    /// Returns the `content-type` property, the MIME type of the body.
    #[must_use]
    pub fn content_type(&self) -> Option<Cow<'a, str>> {
        self.property(CONTENT_TYPE)
    }

    /// Returns the `content-encoding` property.
    #[must_use]
    pub fn content_encoding(&self) -> Option<Cow<'a, str>> {
        self.property(CONTENT_ENCODING)
    }

    /// Returns the `priority` property. As in RabbitMQ, a value outside 0 to 255 is truncated to
    /// its lowest byte.
    #[must_use]
    pub fn priority(&self) -> Option<u8> {
        self.priority
    }

    /// Returns the `correlation-id` property.
    #[must_use]
    pub fn correlation_id(&self) -> Option<Cow<'a, str>> {
        self.property(CORRELATION_ID)
    }

    /// Returns the `reply-to` property. A temporary queue is replaced by its broker-side name.
    #[must_use]
    pub fn reply_to(&self) -> Option<&str> {
        self.reply_to.as_deref()
    }

    /// Returns the `expiration` property, an unparsed time to live in milliseconds.
    #[must_use]
    pub fn expiration(&self) -> Option<Cow<'a, str>> {
        self.property(EXPIRATION)
    }

    /// Returns the `message-id` property, which the `amqp-message-id` header sets.
    #[must_use]
    pub fn message_id(&self) -> Option<Cow<'a, str>> {
        self.property(AMQP_MESSAGE_ID)
    }

    /// Returns the `timestamp` property, in seconds since the Unix epoch.
    #[must_use]
    pub fn timestamp(&self) -> Option<u64> {
        self.timestamp
    }

    /// Returns the `type` property, an application-defined message type.
    #[must_use]
    pub fn message_type(&self) -> Option<Cow<'a, str>> {
        self.property(TYPE)
    }

    /// Returns the `user-id` property. The broker must check it against the authenticated user.
    #[must_use]
    pub fn user_id(&self) -> Option<Cow<'a, str>> {
        self.property(USER_ID)
    }

    /// Returns the `app-id` property, which identifies the publishing application.
    #[must_use]
    pub fn app_id(&self) -> Option<Cow<'a, str>> {
        self.property(APP_ID)
    }

    /// Iterates over the headers that belong in the AMQP header table, as strings.
    ///
    /// These are all headers except the properties, `destination` and `content-length`, so they
    /// include `receipt` and `transaction`. A repeated header is yielded each time; keep the first.
    pub fn headers(&self) -> impl Iterator<Item = Header<'a>> {
        let names = self.names;
        self.headers.iter().filter(move |header| {
            let name = header.name();
            !names.iter().chain(&[DESTINATION, CONTENT_LENGTH]).any(|known| **known == *name)
        })
    }

    fn property(&self, name: &str) -> Option<Cow<'a, str>> {
        if self.names.contains(&name) { self.headers.get(name) } else { None }
    }
}

/// Compares what a broker would publish: each property, and the [headers](Properties::headers) in
/// their order.
impl PartialEq for Properties<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.delivery_mode == other.delivery_mode
            && self.priority == other.priority
            && self.timestamp == other.timestamp
            && self.reply_to == other.reply_to
            && self.content_type() == other.content_type()
            && self.content_encoding() == other.content_encoding()
            && self.correlation_id() == other.correlation_id()
            && self.expiration() == other.expiration()
            && self.message_id() == other.message_id()
            && self.message_type() == other.message_type()
            && self.user_id() == other.user_id()
            && self.app_id() == other.app_id()
            && self.headers().eq(other.headers())
    }
}

impl Eq for Properties<'_> {}

impl fmt::Debug for Properties<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Properties")
            .field("headers", &self.headers)
            .field("reply_to", &self.reply_to)
            .finish_non_exhaustive()
    }
}

/// Parses a boolean header, also in Python's spelling (`True`). RabbitMQ ignores any other value.
pub(super) fn boolean(headers: Headers<'_>, name: &str) -> Option<bool> {
    match &*headers.get(name)? {
        "true" | "True" => Some(true),
        "false" | "False" => Some(false),
        _ => None,
    }
}

/// Parses a numeric header. Like RabbitMQ, it allows a sign and surrounding whitespace.
pub(super) fn number<T: FromStr>(
    headers: Headers<'_>,
    name: &'static str,
) -> Result<Option<T>, PlanError> {
    headers.get(name).map(|value| parse_number(&value, name)).transpose()
}

pub(super) fn parse_number<T: FromStr>(value: &str, name: &'static str) -> Result<T, PlanError> {
    value.trim_matches(WHITESPACE).parse().map_err(|_| PlanError::InvalidValue { name })
}

/// Parses the `ack` header of a SUBSCRIBE.
pub(super) fn ack_mode(headers: Headers<'_>) -> Result<AckMode, PlanError> {
    let Some(value) = headers.get(ACK) else { return Ok(AckMode::default()) };
    AckMode::parse(&value).ok_or(PlanError::InvalidValue { name: ACK })
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec::Vec;

    use super::*;
    use crate::frame::{Command, Frame};

    fn send() -> Frame {
        let start = Frame::builder(Command::Send)
            .header("destination", "/queue/a")
            .header("content-length", "0")
            .header("receipt", "r")
            .header("transaction", "t")
            .header("x-max-length", "1")
            .header("mine", "1")
            .header("mine", "2");
        let values = ["true", "4", "1700000000"];
        let numbers = [PERSISTENT, PRIORITY, TIMESTAMP];
        let frame = numbers
            .iter()
            .zip(values)
            .fold(start, |frame, (name, value)| frame.header(name, value));
        let texts = PROPERTIES.iter().filter(|name| !numbers.contains(name));
        texts.fold(frame, |frame, name| frame.header(name, name)).build()
    }

    fn names(properties: &Properties<'_>) -> Vec<String> {
        properties.headers().map(|header| header.name().into_owned()).collect()
    }

    #[test]
    fn debug_shows_headers_and_reply_to() {
        let frame = Frame::builder(Command::Send).header("reply-to", "/temp-queue/a").build();
        let mut properties = Properties::current(frame.headers()).unwrap();
        properties.set_reply_to("q");
        let shown =
            "Properties { headers: {\"reply-to\": \"/temp-queue/a\"}, reply_to: Some(\"q\"), .. }";
        assert_eq!(alloc::format!("{properties:?}"), shown);
    }

    #[test]
    fn other_headers_are_the_header_table() {
        let frame = send();
        let properties = Properties::current(frame.headers()).unwrap();
        assert_eq!(properties.delivery_mode(), DeliveryMode::Persistent);
        assert_eq!(properties.priority(), Some(4));
        assert_eq!(properties.timestamp(), Some(1_700_000_000));
        assert_eq!(properties.reply_to(), Some(REPLY_TO));
        for (name, value) in [
            (CONTENT_TYPE, properties.content_type()),
            (CONTENT_ENCODING, properties.content_encoding()),
            (CORRELATION_ID, properties.correlation_id()),
            (EXPIRATION, properties.expiration()),
            (AMQP_MESSAGE_ID, properties.message_id()),
            (TYPE, properties.message_type()),
            (USER_ID, properties.user_id()),
            (APP_ID, properties.app_id()),
        ] {
            assert_eq!(value.as_deref(), Some(name));
        }
        let table = ["receipt", "transaction", "x-max-length", "mine", "mine"];
        assert_eq!(names(&properties), table);
    }

    #[test]
    fn absent_headers_set_no_property() {
        let frame = Frame::builder(Command::Send).header("persistent", "false").build();
        let properties = Properties::current(frame.headers()).unwrap();
        assert_eq!(properties.delivery_mode(), DeliveryMode::Transient);
        assert_eq!((properties.priority(), properties.timestamp()), (None, None));
        assert_eq!((properties.content_type(), properties.reply_to()), (None, None));
        assert_eq!(properties.headers().count(), 0);
    }

    #[test]
    fn the_original_scheme_has_one_property() {
        let frame = send();
        let properties = Properties::original(frame.headers());
        assert_eq!(properties.content_type().as_deref(), Some(CONTENT_TYPE));
        assert_eq!(properties.delivery_mode(), DeliveryMode::Persistent, "as its queue is durable");
        assert_eq!(properties.app_id(), None);
        let passed_on = frame.headers().len() - 3;
        assert_eq!(names(&properties).len(), passed_on, "all but three");
    }
}
