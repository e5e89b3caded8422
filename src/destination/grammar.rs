//! Parsing and formatting of the `destination` header. RabbitMQ decodes only `%2F` in requests, but
//! percent-encodes more bytes in MESSAGE.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::error::DestinationError;

/// The exchange that routes to every queue by its name.
const DEFAULT_EXCHANGE: &str = "";
/// The exchange that `/topic` stands for.
pub(super) const TOPIC_EXCHANGE: &str = "amq.topic";

/// A parsed RabbitMQ-style destination, such as `/queue/jobs` or `/topic/news.#`.
///
/// `Display` formats it for SEND or SUBSCRIBE, and is the inverse of [`Destination::parse`]. The
/// exception is a name with a literal `%2F`, which is parsed back as a slash.
///
/// ```
/// use stomp_proto::destination::Destination;
/// # fn main() -> Result<(), stomp_proto::destination::DestinationError> {
/// let destination = Destination::parse("/exchange/logs/eu.%2F")?;
/// let expected = Destination::Exchange { name: "logs".into(), key: Some("eu./".into()) };
/// assert_eq!(destination, expected);
/// assert_eq!(destination.to_string(), "/exchange/logs/eu.%2F");
/// assert_eq!(Destination::parse("jobs")?, Destination::Queue("jobs".into()));
/// assert!(Destination::parse("/queue/a/b").is_err(), "a slash in a name is %2F");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Destination<'a> {
    /// `/exchange/<name>[/<key>]`: an existing exchange.
    Exchange {
        /// The name of the exchange. Never empty after parsing.
        name: Cow<'a, str>,
        /// The routing key for SEND, or the binding key for SUBSCRIBE.
        key: Option<Cow<'a, str>>,
    },
    /// `/queue/<name>`, or a name without a slash: a queue that is declared on first use.
    Queue(Cow<'a, str>),
    /// `/topic/<name>`: a routing key on the topic exchange. Subscriptions may use wildcards.
    Topic(Cow<'a, str>),
    /// `/amq/queue/<name>`: an existing queue.
    AmqQueue(Cow<'a, str>),
    /// `/reply-queue/<name>`: the queue to send a reply to. The name may contain slashes.
    ReplyQueue(Cow<'a, str>),
    /// `/temp-queue/<name>`: a reply queue private to the session. It is valid only in `reply-to`.
    TempQueue(Cow<'a, str>),
}

impl<'a> Destination<'a> {
    /// Parses the `destination` header of a SEND or SUBSCRIBE, or a `reply-to` header.
    ///
    /// The text is split at slashes, and then each `%2F` becomes a slash. There are no other
    /// escapes. Parsing is case-sensitive.
    ///
    /// # Errors
    ///
    /// Returns an error if the text is empty, has an unknown prefix, or has the wrong number of
    /// segments.
    pub fn parse(text: &'a str) -> Result<Self, DestinationError> {
        Self::read(text, PercentEncoding::Slash)
    }

    /// Parses the `destination` header of a MESSAGE, decoding every `%XX`. See
    /// [`message_destination`].
    ///
    /// The result can differ from the destinations of both the SUBSCRIBE and the SEND. Use the
    /// `subscription` header to match a message to its subscription.
    ///
    /// # Errors
    ///
    /// Fails like [`Destination::parse`], and also if a `%` is not followed by two hexadecimal
    /// digits or a decoded name is not UTF-8.
    pub fn from_message(text: &'a str) -> Result<Self, DestinationError> {
        Self::read(text, PercentEncoding::Bytes)
    }

    /// Returns the kind of this destination.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            Self::Exchange { .. } => Kind::Exchange,
            Self::Queue(_) => Kind::Queue,
            Self::Topic(_) => Kind::Topic,
            Self::AmqQueue(_) => Kind::AmqQueue,
            Self::ReplyQueue(_) => Kind::ReplyQueue,
            Self::TempQueue(_) => Kind::TempQueue,
        }
    }

    /// Returns the exchange and routing key for a SEND. Queues are reached through the default
    /// exchange, with their name as the key.
    pub(super) fn route<'r>(&'r self, topic_exchange: &'r str) -> (&'r str, &'r str) {
        match self {
            Self::Exchange { name, key } => (name, key.as_deref().unwrap_or_default()),
            Self::Topic(key) => (topic_exchange, key),
            Self::Queue(name)
            | Self::AmqQueue(name)
            | Self::ReplyQueue(name)
            | Self::TempQueue(name) => (DEFAULT_EXCHANGE, name),
        }
    }

    fn read(text: &'a str, encoding: PercentEncoding) -> Result<Self, DestinationError> {
        if text.is_empty() {
            return Err(DestinationError::Blank);
        }
        let (kind, rest) = match Kind::split_prefix(text) {
            Some(split) => split,
            None if text.contains('/') => return Err(DestinationError::Unknown(text.into())),
            None => (Kind::Queue, text),
        };
        let path = rest.strip_prefix('/').unwrap_or(rest);
        let name = |part: &'a str| if part.is_empty() { None } else { encoding.decode(part) };
        let only_name = || if path.contains('/') { None } else { name(path) };
        let destination = match kind {
            Kind::Exchange => match path.split_once('/') {
                None => name(path).map(|name| Self::Exchange { name, key: None }),
                Some((_, key)) if key.contains('/') => None,
                Some((exchange, key)) => name(exchange)
                    .zip(encoding.decode(key))
                    .map(|(name, key)| Self::Exchange { name, key: Some(key) }),
            },
            Kind::Queue => only_name().map(Self::Queue),
            Kind::Topic => only_name().map(Self::Topic),
            Kind::AmqQueue => only_name().map(Self::AmqQueue),
            Kind::ReplyQueue => name(path).map(Self::ReplyQueue),
            Kind::TempQueue => only_name().map(Self::TempQueue),
        };
        destination.ok_or_else(|| DestinationError::Invalid { kind, rest: rest.into() })
    }
}

impl fmt::Display for Destination<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = self.kind().prefix();
        match self {
            Self::Exchange { name, key: Some(key) } => {
                write!(f, "{prefix}/{}/{}", name.replace('/', SLASH), key.replace('/', SLASH))
            }
            Self::Exchange { name, key: None }
            | Self::Queue(name)
            | Self::Topic(name)
            | Self::AmqQueue(name)
            | Self::ReplyQueue(name)
            | Self::TempQueue(name) => write!(f, "{prefix}/{}", name.replace('/', SLASH)),
        }
    }
}

/// The variant of a [`Destination`], without its names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// An `/exchange` destination.
    Exchange,
    /// A `/queue` destination, or a plain name.
    Queue,
    /// A `/topic` destination.
    Topic,
    /// An `/amq/queue` destination.
    AmqQueue,
    /// A `/reply-queue` destination.
    ReplyQueue,
    /// A `/temp-queue` destination.
    TempQueue,
}

impl Kind {
    const ALL: [Self; 6] = [
        Self::TempQueue,
        Self::Exchange,
        Self::Topic,
        Self::Queue,
        Self::AmqQueue,
        Self::ReplyQueue,
    ];

    /// Returns the prefix, without a trailing slash.
    const fn prefix(self) -> &'static str {
        match self {
            Self::Exchange => "/exchange",
            Self::Queue => "/queue",
            Self::Topic => "/topic",
            Self::AmqQueue => "/amq/queue",
            Self::ReplyQueue => "/reply-queue",
            Self::TempQueue => "/temp-queue",
        }
    }

    /// Splits a destination into its kind and the text after the prefix.
    fn split_prefix(text: &str) -> Option<(Self, &str)> {
        Self::ALL.into_iter().find_map(|kind| {
            let path = text.strip_prefix(kind.prefix())?;
            // In RabbitMQ 4.3.5 the reply queue prefix includes the trailing slash, so a bare
            // `/reply-queue` is unknown rather than invalid.
            let is_bare = path.is_empty() && kind != Self::ReplyQueue;
            (path.starts_with('/') || is_bare).then_some((kind, path))
        })
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The kinds are spelled as in RabbitMQ's error messages.
        f.pad(match self {
            Self::Exchange => "exchange",
            Self::Queue => "queue",
            Self::Topic => "topic",
            Self::AmqQueue => "amqqueue",
            Self::ReplyQueue => "reply_queue",
            Self::TempQueue => "temp_queue",
        })
    }
}

/// Formats the `destination` header of a MESSAGE from its exchange and routing key.
///
/// Slashes, percent signs and bytes below 32 or above 127 are encoded as `%XX`, so parse the result
/// with [`Destination::from_message`] rather than [`Destination::parse`]. Only `amq.topic` maps to
/// `/topic`. A queue is always `/queue/<name>`, whichever form the SEND used.
///
/// ```
/// use stomp_proto::destination::{Destination, message_destination};
/// assert_eq!(message_destination("", "100%"), "/queue/100%25");
/// assert_eq!(message_destination("amq.topic", "a.b"), "/topic/a.b");
/// assert_eq!(message_destination("logs", ""), "/exchange/logs");
/// let destination = Destination::from_message("/queue/100%25");
/// assert_eq!(destination, Ok(Destination::Queue("100%".into())));
/// ```
#[must_use]
pub fn message_destination(exchange: &str, key: &str) -> String {
    match (exchange, key) {
        (DEFAULT_EXCHANGE, key) => format!("{}/{}", Kind::Queue.prefix(), EncodedBytes(key)),
        (TOPIC_EXCHANGE, key) => format!("{}/{}", Kind::Topic.prefix(), EncodedBytes(key)),
        (exchange, "") => format!("{}/{}", Kind::Exchange.prefix(), EncodedBytes(exchange)),
        (exchange, key) => {
            format!("{}/{}/{}", Kind::Exchange.prefix(), EncodedBytes(exchange), EncodedBytes(key))
        }
    }
}

/// Converts an AMQP `reply-to` property to the `reply-to` header of a MESSAGE.
///
/// A value without a destination prefix is taken as the name of a reply queue.
///
/// ```
/// use stomp_proto::destination::message_reply_to;
/// assert_eq!(message_reply_to("stomp-gen-1"), "/reply-queue/stomp-gen-1");
/// assert_eq!(message_reply_to("/queue/answers"), "/queue/answers");
/// ```
#[must_use]
pub fn message_reply_to(reply_to: &str) -> Cow<'_, str> {
    // `/reply-queue` is the only prefix after which RabbitMQ 4.3.5 requires a slash.
    const REPLY_QUEUE: &str = "/reply-queue/";
    let prefixes = [Kind::Exchange, Kind::Topic, Kind::Queue, Kind::AmqQueue].map(Kind::prefix);
    if reply_to.starts_with(REPLY_QUEUE)
        || prefixes.iter().any(|prefix| reply_to.starts_with(prefix))
    {
        return Cow::Borrowed(reply_to);
    }
    Cow::Owned(format!("{REPLY_QUEUE}{reply_to}"))
}

/// The escape for a slash in a name.
pub(super) const SLASH: &str = "%2F";

/// Selects the percent escapes to decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PercentEncoding {
    /// Decodes only `%2F`, as RabbitMQ 4.3.5 does in SEND and SUBSCRIBE.
    Slash,
    /// Decodes every `%XX` escape, which RabbitMQ 4.3.5 writes in MESSAGE.
    Bytes,
}

impl PercentEncoding {
    /// Decodes a name. Returns `None` if an escape is malformed or the result is not UTF-8.
    fn decode(self, name: &str) -> Option<Cow<'_, str>> {
        match self {
            Self::Slash if name.contains(SLASH) => Some(Cow::Owned(name.replace(SLASH, "/"))),
            Self::Bytes if name.contains('%') => decode_bytes(name).map(Cow::Owned),
            Self::Slash | Self::Bytes => Some(Cow::Borrowed(name)),
        }
    }
}

/// Displays a name percent-encoded, for a MESSAGE.
struct EncodedBytes<'a>(&'a str);

impl fmt::Display for EncodedBytes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use fmt::Write;

        for byte in self.0.bytes() {
            match byte {
                // RabbitMQ 4.3.5 does not escape DEL (byte 127).
                b'/' | b'%' | ..32 | 128.. => write!(f, "%{byte:02X}")?,
                byte => f.write_char(char::from(byte))?,
            }
        }
        Ok(())
    }
}

fn decode_bytes(name: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(name.len());
    let mut remaining = name.as_bytes();
    loop {
        remaining = match remaining {
            [] => return String::from_utf8(bytes).ok(),
            [b'%', high, low, tail @ ..] => {
                bytes.push((hex_digit(*high)? << 4) | hex_digit(*low)?);
                tail
            }
            [b'%', ..] => return None,
            [byte, tail @ ..] => {
                bytes.push(*byte);
                tail
            }
        };
    }
}

fn hex_digit(byte: u8) -> Option<u8> {
    char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok())
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::string::{String, ToString};
    use core::assert_matches;

    use proptest::prelude::*;

    use super::*;

    /// Generates names without a literal `%2F`, which does not round-trip.
    fn name() -> impl Strategy<Value = String> {
        "[a/%2F.#* \u{0}\u{7f}\u{e9}\u{20ac}]{1,8}"
            .prop_filter("holds %2F", |name| !name.contains(SLASH))
    }

    fn destination() -> impl Strategy<Value = Destination<'static>> {
        let key = proptest::option::of(prop_oneof![Just(String::new()), name()]);
        prop_oneof![
            (name(), key).prop_map(|(name, key)| Destination::Exchange {
                name: name.into(),
                key: key.map(Cow::Owned),
            }),
            name().prop_map(|name| Destination::Queue(name.into())),
            name().prop_map(|name| Destination::Topic(name.into())),
            name().prop_map(|name| Destination::AmqQueue(name.into())),
            name().prop_map(|name| Destination::ReplyQueue(name.into())),
            name().prop_map(|name| Destination::TempQueue(name.into())),
        ]
    }

    proptest! {
        #[test]
        fn parse_undoes_display(destination in destination()) {
            let text = destination.to_string();
            prop_assert_eq!(Destination::parse(&text), Ok(destination));
        }

        #[test]
        fn parsing_never_panics_or_yields_an_empty_name(
            text in "(/|/exchange|/queue|/topic|/amq|/reply-queue|/temp-queue|%2F|%|[a-f0-9]|\u{e9}){0,6}",
        ) {
            for read in [Destination::parse(&text), Destination::from_message(&text)] {
                match read {
                    Ok(Destination::Exchange { name, .. }) => prop_assert!(!name.is_empty()),
                    Ok(destination) => prop_assert!(!destination.route("t").1.is_empty()),
                    Err(error) => prop_assert!(!error.body().is_empty()),
                }
            }
        }
    }

    #[test]
    fn a_percent_sign_in_a_message_needs_two_digits() {
        for wrong in ["%", "%2", "%2G", "%+1", "a%", "%ff", "%C3", "%C3%", "%25%"] {
            let text = format!("/queue/{wrong}");
            let rest = format!("/{wrong}");
            let error = DestinationError::Invalid { kind: Kind::Queue, rest: (*rest).into() };
            assert_eq!(Destination::from_message(&text), Err(error));
            assert!(Destination::parse(&text).is_ok(), "SEND has the sign as it is");
        }
        for (encoded, name) in [("%c3%A9", "\u{e9}"), ("%2f%2F", "//"), ("%2525", "%25")] {
            let text = format!("/queue/{encoded}");
            assert_eq!(Destination::from_message(&text), Ok(Destination::Queue(name.into())));
        }
    }

    proptest! {
        #[test]
        fn from_message_undoes_message_destination(
            exchange in prop_oneof![Just(""), Just("amq.topic"), Just("a/%2F%"), Just("\u{e9}")],
            key in "[a/%2F.#* \u{0}\u{7f}\u{e9}\u{20ac}]{0,8}",
        ) {
            let text = message_destination(exchange, &key);
            prop_assert!(text.bytes().all(|byte| (32..=127).contains(&byte)));
            let expected = match (exchange, key.is_empty()) {
                ("" | "amq.topic", true) => None,
                ("", false) => Some(Destination::Queue(key.into())),
                ("amq.topic", false) => Some(Destination::Topic(key.into())),
                (name, is_empty) => Some(Destination::Exchange {
                    name: name.into(),
                    key: (!is_empty).then_some(key.into()),
                }),
            };
            prop_assert_eq!(Destination::from_message(&text).ok(), expected);
        }
    }

    #[test]
    fn other_reply_to_becomes_a_reply_queue() {
        for unchanged in ["/exchange/a", "/queue/a", "/topic/a", "/amq/queue/a", "/reply-queue/a"] {
            assert_eq!(message_reply_to(unchanged), unchanged);
        }
        for name in ["amq.gen-1", "/temp-queue/a", "/reply-queue", "queue/a", ""] {
            assert_eq!(message_reply_to(name), format!("/reply-queue/{name}"));
        }
    }

    #[test]
    fn a_name_without_escapes_is_not_copied() {
        for (encoding, name) in [(PercentEncoding::Slash, "a%2f%"), (PercentEncoding::Bytes, "a.b")]
        {
            assert_matches!(encoding.decode(name), Some(Cow::Borrowed(it)) if it == name, "{name}");
        }
    }
}
