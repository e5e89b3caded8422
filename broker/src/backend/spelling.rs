//! How the destination of a MESSAGE is spelled: as the SEND had it, where it came over STOMP.

use alloc::borrow::Cow;

use stomp_proto::destination::{Destination, message_destination};
use stomp_proto::frame::Headers;
use stomp_proto::frame::name::DESTINATION;

/// The AMQP header that the spelling of a SEND travels in, where RabbitMQ spells the way that the
/// message took in another way. No client of this broker sees it, and none can set it.
pub(super) const X_STOMP_DESTINATION: &str = "x-stomp-destination";

/// Whether a header of a SEND is one that the broker sets.
pub(super) fn is_reserved(name: &str) -> bool {
    name == X_STOMP_DESTINATION
}

/// The spelling of a SEND that went through `exchange` with that routing key.
///
/// STOMP 1.2, "MESSAGE": the destination should be that of the SEND. One that 1.0 cannot carry (with a
/// line end, a NUL, or a blank in front) is spelled as RabbitMQ does: else no subscriber of 1.0 would get
/// the message.
pub(super) fn of_send<'a>(sent: Headers<'a>, exchange: &str, key: &str) -> Cow<'a, str> {
    match sent.get(DESTINATION) {
        Some(spelling) if is_carried(&spelling) => spelling,
        _ => message_destination(exchange, key).into(),
    }
}

/// Whether every version can write it as the value of a header.
fn is_carried(spelling: &str) -> bool {
    !spelling.contains(['\r', '\n', '\0']) && !spelling.starts_with([' ', '\t'])
}

/// Whether a spelling leads to `exchange` with that routing key, under either scheme.
///
/// Any AMQP client can write the header, and a dead letter keeps it on another way: a spelling that leads
/// elsewhere says nothing.
#[cfg_attr(
    not(any(test, feature = "amqp")),
    expect(dead_code, reason = "only AMQP has the header")
)]
pub(super) fn leads_to(spelling: &str, exchange: &str, key: &str) -> bool {
    let Ok(destination) = Destination::parse(spelling) else { return false };
    match &destination {
        Destination::Exchange { name, key: its } => {
            *name == exchange && its.as_deref().unwrap_or_default() == key
        }
        Destination::Topic(its) => exchange == "amq.topic" && *its == key,
        // Under the original scheme a queue is bound to the direct exchange.
        Destination::Queue(name) => matches!(exchange, "" | "amq.direct") && *name == key,
        Destination::AmqQueue(name) | Destination::ReplyQueue(name) => {
            exchange.is_empty() && *name == key
        }
        // Nothing can be sent to one.
        Destination::TempQueue(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use stomp_proto::{Command, Frame};

    use super::*;

    #[test]
    fn a_send_keeps_its_spelling_where_every_version_can_carry_it() {
        for (destination, exchange, key, expected) in [
            ("name", "", "name", "name"),
            ("/queue/caf\u{e9}", "", "caf\u{e9}", "/queue/caf\u{e9}"),
            ("/exchange/amq.topic/x", "amq.topic", "x", "/exchange/amq.topic/x"),
            ("/queue/a\nb", "", "a\nb", "/queue/a%0Ab"),
            ("/topic/a\rb", "amq.topic", "a\rb", "/topic/a%0Db"),
            (" name", "", " name", "/queue/ name"),
        ] {
            let frame = Frame::builder(Command::Send).header(DESTINATION, destination).build();
            assert_eq!(of_send(frame.headers(), exchange, key), expected, "{destination:?}");
        }
    }

    #[test]
    fn a_spelling_counts_only_for_the_way_that_it_names() {
        for (spelling, exchange, key, leads) in [
            ("name", "", "name", true),
            ("name", "", "other", false),
            ("/queue/a%2Fb", "", "a/b", true),
            ("/queue/a", "amq.direct", "a", true),
            ("/queue/a", "amq.topic", "a", false),
            ("/amq/queue/a", "", "a", true),
            ("/amq/queue/a", "amq.direct", "a", false),
            ("/reply-queue/a/b", "", "a/b", true),
            ("/topic/a.b", "amq.topic", "a.b", true),
            ("/topic/a.b", "", "a.b", false),
            ("/exchange/logs", "logs", "", true),
            ("/exchange/logs/", "logs", "", true),
            ("/exchange/logs/k", "logs", "", false),
            ("/exchange/logs/k", "other", "k", false),
            ("/temp-queue/a", "", "a", false),
            ("/nowhere/a", "", "a", false),
            ("", "", "", false),
        ] {
            assert_eq!(leads_to(spelling, exchange, key), leads, "{spelling} {exchange} {key}");
        }
    }
}
