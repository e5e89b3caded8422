//! Forwards any message with any edits, to each kind of broker in each version. What is written must
//! equal the result of the same edits on the list of `forwarded_headers`, after the client's additions.
//! Also replies to that message.

use stomp_proto::client::{BrokerKind, Event, Message, SendRequest, forwarded_headers};
use stomp_proto::{AckMode, Command, Limits, Version};
use stomp_test::choices::Choices;
use stomp_test::client_end::{ClientEnd, config};
use stomp_test::decoding::{Item, PlainFrame, Setup};
use stomp_test::{describe, naive};

use super::rules::is_representable;
use super::writer::Writer;

const BROKERS: [BrokerKind; 5] = [
    BrokerKind::Generic,
    BrokerKind::RabbitMq,
    BrokerKind::ActiveMq,
    BrokerKind::Artemis,
    BrokerKind::StompBroker,
];

const DESTINATIONS: [&str; 5] = ["/queue/b", "/queue/b::c", "/topic/b", "queue://b", "b"];

/// Headers for the message and for edits, most of which have a rule. A fuzzer is slow to find those.
const HEADERS: [(&str, &str); 16] = [
    ("destination-type", "ANYCAST"),
    ("destination-type", "MULTICAST"),
    ("destination-type", "other"),
    ("persistent", "true"),
    ("persistent", "false"),
    ("_AMQ_LARGE_COMPRESSED", "true"),
    ("_AMQ_LARGE_SIZE", "0"),
    ("_AMQ_LARGE_SIZE", "1"),
    ("priority", "10"),
    ("priority", "high"),
    ("reply-to", "/reply-queue/"),
    ("reply-to", "queue://b"),
    ("correlation-id", "7"),
    ("x-message-ttl", "1"),
    ("expires", "1"),
    ("a", "b"),
];

type Header = (String, String);

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((mut choices, frame)) = Choices::and_data(input) else { return };
    let Some(message) = receive(frame, &mut choices) else { return };
    let first_destination = choices.pick(&DESTINATIONS);
    let edits: Vec<_> = (0..choices.below(5)).map(|_| Edit::choose(&mut choices)).collect();
    let writer = choices.pick(Writer::ALL);

    let mut request = SendRequest::forward(first_destination, &message);
    let mut destination = first_destination;
    for edit in &edits {
        request = match *edit {
            Edit::Set(name, value) => request.set_header(name, value),
            Edit::Remove(name) => request.remove_header(name),
            Edit::Filter(text) => request.retain_headers(|_, value| value != text),
            Edit::Destination(new) => {
                destination = new;
                request.destination(new)
            }
        };
    }
    let reply = SendRequest::reply(&message);
    assert!(reply.is_some() || message.header("reply-to").is_none());
    for broker in BROKERS {
        let headers = expected_headers(&message, destination, &edits, broker);
        check_send(&request, broker, writer, Some(&headers), message.body());
        if let Some(reply) = &reply {
            check_send(reply, broker, writer, reply_headers(&message, broker).as_deref(), b"");
        }
    }
}

/// Checks that each version writes these headers and this body, or refuses the request if it cannot.
/// Without headers, every version must refuse it.
fn check_send(
    request: &SendRequest<'_>,
    broker: BrokerKind,
    writer: Writer,
    headers: Option<&[Header]>,
    body: &[u8],
) {
    for version in Version::ALL {
        let is_valid = headers.is_some_and(|headers| {
            headers
                .iter()
                .all(|(name, value)| is_representable(Command::Send, version, name, value))
        });
        let mut client = ClientEnd::connected_with(config().broker(broker), version).client;
        let sent = client.send(request);
        let written = writer.take(client.outbox());
        assert_eq!((sent.is_ok(), written.is_some()), (is_valid, is_valid), "{sent:?}");

        let Some(written) = written else { continue };
        let frame = decode(&written, version);
        assert_eq!(Some(&frame.headers[..]), headers, "{broker:?}, {version}: {request:?}");
        assert_eq!(frame.body, body);
    }
}

/// Receives a MESSAGE that has some of [`HEADERS`], and then all of `frame` after its first line.
fn receive(frame: &[u8], choices: &mut Choices<'_>) -> Option<Message> {
    let mut app = ClientEnd::subscribed(choices.pick(&Version::ALL), AckMode::Auto);
    app.client.receive(b"MESSAGE\nsubscription:0\nmessage-id:1\ndestination:/a\n");
    for _ in 0..choices.below(6) {
        let (name, value) = choices.pick(&HEADERS);
        app.client.receive(format!("{name}:{value}\n").as_bytes());
    }
    let end_of_command = frame.iter().position(|&byte| byte == b'\n')?;
    app.client.receive(&frame[end_of_command + 1..]);
    match app.client.poll_event(app.now) {
        Some(Event::Message(message)) => Some(message),
        _ => None,
    }
}

#[derive(Debug)]
enum Edit {
    Set(&'static str, &'static str),
    Remove(&'static str),
    /// Keeps the headers that have another value than this.
    Filter(&'static str),
    Destination(&'static str),
}

impl Edit {
    fn choose(choices: &mut Choices<'_>) -> Self {
        let (name, value) = choices.pick(&HEADERS);
        match choices.below(4) {
            0 => Self::Set(name, value),
            1 => Self::Remove(name),
            2 => Self::Filter(value),
            _ => Self::Destination(choices.pick(&DESTINATIONS)),
        }
    }
}

fn expected_headers(
    message: &Message,
    destination: &str,
    edits: &[Edit],
    broker: BrokerKind,
) -> Vec<Header> {
    let mut additions = vec![header("persistent", "true")];
    if broker == BrokerKind::Artemis && destination == "/queue/b" {
        additions.push(header("destination-type", "ANYCAST"));
    }
    let mut edited = copied_headers(message, destination);
    edited.retain(|(name, _)| additions.iter().all(|addition| addition.0 != *name));
    for edit in edits {
        if let Edit::Set(name, _) | Edit::Remove(name) = *edit {
            additions.retain(|header| header.0 != name);
            edited.retain(|header| header.0 != name);
        }
        match *edit {
            Edit::Set(name, value) => edited.push(header(name, value)),
            Edit::Filter(text) => edited.retain(|header| header.1 != text),
            Edit::Remove(_) | Edit::Destination(_) => {}
        }
    }
    for (name, value) in &mut edited {
        let is_too_high = value.parse().is_ok_and(|priority: u64| priority > 9);
        if broker == BrokerKind::Artemis && name == "priority" && is_too_high {
            "9".clone_into(value);
        }
    }
    let mut all = [vec![header("destination", destination)], additions, edited].concat();
    let body = message.body();
    if message.header("content-length").is_some() || core::str::from_utf8(body).is_err() {
        all.push(header("content-length", &body.len().to_string()));
    }
    all
}

/// Returns the headers of the reply to `message`, or `None` if it could not reach its request.
fn reply_headers(message: &Message, broker: BrokerKind) -> Option<Vec<Header>> {
    let reply_to = message.header("reply-to")?;
    let (destination, routing_type) = broker.route(&reply_to);
    if destination.is_empty() {
        return None;
    }
    let mut headers = vec![header("destination", destination)];
    headers.extend(routing_type.map(|value| header("destination-type", value)));
    if broker != BrokerKind::Generic {
        headers.push(header("persistent", "true"));
    }
    let mut malformed = message.as_frame().malformed_headers();
    match message.header("correlation-id") {
        Some(id) => headers.push(header("correlation-id", &id)),
        None if malformed.any(|line| line.starts_with(b"correlation-id:")) => return None,
        None => {}
    }
    Some(headers)
}

/// Returns the result of `forwarded_headers`, and checks that it has none of the headers that are
/// known to lose a copy, and each one without a rule.
fn copied_headers(message: &Message, destination: &str) -> Vec<Header> {
    let copied: Vec<_> = forwarded_headers(message.as_frame(), destination)
        .map(|copied| header(&copied.name(), &copied.value()))
        .collect();
    for (name, value) in &copied {
        assert!(!["message-id", "persistent", "x-message-ttl", "expires"].contains(&name.as_str()));
        if name == "destination-type" {
            assert!(value != "MULTICAST" && destination != "/topic/b", "{value} to {destination}");
        }
    }
    let count = |headers: &[Header]| headers.iter().filter(|header| header.0 == "a").count();
    assert_eq!(count(&copied), count(&describe::headers(message.headers())));
    copied
}

fn header(name: &str, value: &str) -> Header {
    (name.to_owned(), value.to_owned())
}

fn decode(written: &[u8], version: Version) -> PlainFrame {
    let mut setup = Setup::of(version);
    setup.config.limits = Limits::CLIENT;
    // The edits can add headers to a message that was at the limit.
    setup.config.limits.max_headers *= 2;
    let outcome = naive::decode(written, &setup);
    match (&outcome.items[..], outcome.finish) {
        ([Item::Frame(frame)], Ok(())) if frame.command == Command::Send => frame.clone(),
        _ => panic!("{version}: {outcome:?}"),
    }
}
