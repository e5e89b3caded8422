//! The `destination` header as RabbitMQ reads and writes it. It reads fewer escapes than it writes.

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

/// What a `destination` header names.
///
/// `Display` writes it as a `destination` header for SEND or SUBSCRIBE, which [`Destination::parse`]
/// reads. A name that contains `%2F` itself cannot be written: it is read as a slash.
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
        /// The name of the exchange, not empty.
        name: Cow<'a, str>,
        /// What SEND publishes with and SUBSCRIBE binds with.
        key: Option<Cow<'a, str>>,
    },
    /// `/queue/<name>`, or a name without any slash: a queue, which is declared.
    Queue(Cow<'a, str>),
    /// `/topic/<name>`: a key of the topic exchange, which can contain wildcards.
    Topic(Cow<'a, str>),
    /// `/amq/queue/<name>`: an existing queue.
    AmqQueue(Cow<'a, str>),
    /// `/reply-queue/<name>`: the queue of a reply. Its name can contain slashes.
    ReplyQueue(Cow<'a, str>),
    /// `/temp-queue/<name>`: in `reply-to`, a queue of the session. SEND and SUBSCRIBE to that
    /// name are refused.
    TempQueue(Cow<'a, str>),
}

impl<'a> Destination<'a> {
    /// Reads the `destination` of a SEND or SUBSCRIBE, or a `reply-to`.
    ///
    /// The text is split at its slashes; then `%2F` in a part becomes a slash. There are no other
    /// escapes. Letter case matters.
    ///
    /// # Errors
    ///
    /// [`DestinationError`]: the text is empty, begins with no prefix of the grammar, or has too few or
    /// too many parts behind the prefix.
    pub fn parse(text: &'a str) -> Result<Self, DestinationError> {
        Self::read(text, PercentEncoding::Slash)
    }

    /// Reads the `destination` of a MESSAGE, as [`message_destination`] writes
    /// it: every `%XX` stands for a byte.
    ///
    /// It can differ from the destinations of the SUBSCRIBE and of the SEND: the `subscription` of a
    /// message says which subscription it belongs to.
    ///
    /// # Errors
    ///
    /// As [`Destination::parse`]; also a `%` without two hexadecimal digits behind it, and a name that is
    /// not UTF-8.
    pub fn from_message(text: &'a str) -> Result<Self, DestinationError> {
        Self::read(text, PercentEncoding::Bytes)
    }

    /// What kind of thing it is.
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

    /// The exchange and the routing key of a SEND to it. A queue is the routing key of the default
    /// exchange.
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

/// What kind of thing a [`Destination`] names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// [`Destination::Exchange`].
    Exchange,
    /// [`Destination::Queue`].
    Queue,
    /// [`Destination::Topic`].
    Topic,
    /// [`Destination::AmqQueue`].
    AmqQueue,
    /// [`Destination::ReplyQueue`].
    ReplyQueue,
    /// [`Destination::TempQueue`].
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

    /// What stands before the slash before the name.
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

    /// Splits a destination behind its prefix: the kind, and the text from the next slash on.
    fn split_prefix(text: &str) -> Option<(Self, &str)> {
        Self::ALL.into_iter().find_map(|kind| {
            let path = text.strip_prefix(kind.prefix())?;
            // RabbitMQ 4.3.5 counts the slash to the prefix of reply queues, so that `/reply-queue`
            // alone is an unknown destination.
            let is_bare = path.is_empty() && kind != Self::ReplyQueue;
            (path.starts_with('/') || is_bare).then_some((kind, path))
        })
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The names in RabbitMQ's errors.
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

/// The `destination` of a MESSAGE that came through `exchange` with that routing key.
///
/// [`Destination::from_message`] reads it;
/// [`Destination::parse`] does not, since the slash, the percent sign and every
/// byte below 32 or above 127 become `%XX`. Only `amq.topic` becomes a topic, and a queue is
/// `/queue/<name>` whatever the SEND called it.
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

/// The `reply-to` of a MESSAGE whose AMQP property of that name is `reply_to`: the destination that an
/// answer is sent to. A text that does not begin like a destination is the name of a reply queue.
///
/// ```
/// use stomp_proto::destination::message_reply_to;
/// assert_eq!(message_reply_to("stomp-gen-1"), "/reply-queue/stomp-gen-1");
/// assert_eq!(message_reply_to("/queue/answers"), "/queue/answers");
/// ```
#[must_use]
pub fn message_reply_to(reply_to: &str) -> Cow<'_, str> {
    // RabbitMQ 4.3.5 requires a slash behind this prefix only.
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

/// Which percent signs begin an escape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PercentEncoding {
    /// `%2F` is a slash; any other percent sign is itself. RabbitMQ 4.3.5 reads SEND and SUBSCRIBE so.
    Slash,
    /// `%XX` is a byte. RabbitMQ 4.3.5 writes MESSAGE so.
    Bytes,
}

impl PercentEncoding {
    /// The name without its escapes; `None` if an escape is malformed or the name is not UTF-8.
    fn decode(self, name: &str) -> Option<Cow<'_, str>> {
        match self {
            Self::Slash if name.contains(SLASH) => Some(Cow::Owned(name.replace(SLASH, "/"))),
            Self::Bytes if name.contains('%') => decode_bytes(name).map(Cow::Owned),
            Self::Slash | Self::Bytes => Some(Cow::Borrowed(name)),
        }
    }
}

/// Writes a name for MESSAGE.
struct EncodedBytes<'a>(&'a str);

impl fmt::Display for EncodedBytes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use fmt::Write;

        for byte in self.0.bytes() {
            match byte {
                // RabbitMQ 4.3.5 does not escape 127.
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
            [b'%', high, low, behind @ ..] => {
                bytes.push((hex_digit(*high)? << 4) | hex_digit(*low)?);
                behind
            }
            [b'%', ..] => return None,
            [byte, behind @ ..] => {
                bytes.push(*byte);
                behind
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

    use proptest::prelude::*;

    use super::*;

    /// Names without `%2F`, which no SEND or SUBSCRIBE can write.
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
        fn no_text_panics_and_no_name_is_empty(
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
            let (text, rest) = (format!("/queue/{wrong}"), format!("/{wrong}"));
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
            assert!(
                matches!(encoding.decode(name), Some(Cow::Borrowed(it)) if it == name),
                "{name}"
            );
        }
    }
}
