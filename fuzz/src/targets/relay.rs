//! Relays any frame with any edits, as a MESSAGE, a SEND and a SUBSCRIBE of each version. What is
//! written must equal the result of the same edits on a plain list of headers.

use stomp_proto::client::{SendRequest, SubscribeRequest};
use stomp_proto::codec::{self, ContentLength};
use stomp_proto::server::{Delivery, Dialect};
use stomp_proto::{Command, Frame, Version};
use stomp_test::choices::Choices;
use stomp_test::client_end::ClientEnd;
use stomp_test::decoding::{Item, PlainFrame, Setup};
use stomp_test::server_end::ServerEnd;
use stomp_test::{describe, naive};

use super::rules::is_representable;
use super::writer::Writer;

/// The headers that a relay does not copy. A client owns the first four, and a server all of them.
const OWNED: [&str; 7] = [
    "destination",
    "content-length",
    "receipt",
    "transaction",
    "message-id",
    "subscription",
    "ack",
];

/// The headers that a client owns in a SUBSCRIBE.
const OWNED_IN_SUBSCRIBE: [&str; 5] = ["id", "destination", "ack", "receipt", "content-length"];

/// Names and values for edits, in addition to the frame's own.
const TEXTS: [&str; 10] = ["a", "A", "", " a", "a:b", "a\\c", "a\n", "a\r", "a\0", "ack"];

/// Body lengths on both sides of the size from which a body is shared instead of copied.
const BODY_LENS: [usize; 4] = [0, 1, 900, 1100];

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((mut choices, bytes)) = Choices::and_data(input) else { return };
    let mut decoder = Setup::of(choices.pick(&Version::ALL)).decoder();
    decoder.push(bytes);
    let Ok(Some(codec::Item::Frame(frame))) = decoder.next_item() else { return };

    let headers = describe::headers(frame.headers());
    let mut texts = Vec::from(TEXTS);
    texts.extend(headers.iter().flat_map(|(name, value)| [name.as_str(), value.as_str()]));
    let edits: Vec<_> = (0..choices.below(7)).map(|_| Edit::choose(&texts, &mut choices)).collect();
    let late: Vec<_> =
        (0..choices.below(3)).map(|_| (choices.pick(&texts), choices.pick(&texts))).collect();

    let destination = frame.header("destination").unwrap_or_default();
    let received = Model {
        destination: &destination,
        headers: headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
        body: frame.body(),
        omits_length: false,
    };
    let writer = choices.pick(Writer::ALL);
    check_subscribe(&frame, &edits, &received.edited(&OWNED_IN_SUBSCRIBE, &edits), writer);
    let mut sent = received.clone();
    if frame.command() == Command::Message && redirects_to_topic(&edits) {
        sent.headers.retain(|header| *header != ("destination-type", "ANYCAST"));
    }
    check_send(&frame, &edits, &sent.edited(&OWNED, &edits), writer);
    check_message(&frame, &edits, &late, received.edited(&OWNED, &edits), writer);
}

fn redirects_to_topic(edits: &[Edit<'_>]) -> bool {
    let last = edits.iter().rfind(|edit| matches!(edit, Edit::Destination(_)));
    matches!(last, Some(Edit::Destination(destination)) if destination.starts_with("/topic/"))
}

#[derive(Debug)]
enum Edit<'a> {
    Add(&'a str, &'a str),
    Set(&'a str, &'a str),
    Remove(&'a str),
    /// Keeps the headers whose name and value both differ from this text.
    Filter(&'a str),
    Destination(&'a str),
    Body(Vec<u8>),
    OmitLength,
}

impl<'a> Edit<'a> {
    fn choose(texts: &[&'a str], choices: &mut Choices<'_>) -> Self {
        match choices.below(7) {
            0 => Self::Add(choices.pick(texts), choices.pick(texts)),
            1 => Self::Set(choices.pick(texts), choices.pick(texts)),
            2 => Self::Remove(choices.pick(texts)),
            3 => Self::Filter(choices.pick(texts)),
            4 => Self::Destination(choices.pick(texts)),
            5 => Self::Body(vec![choices.pick(&[b'x', 0, 0xff]); choices.pick(&BODY_LENS)]),
            _ => Self::OmitLength,
        }
    }
}

#[derive(Clone, Debug)]
struct Model<'a> {
    destination: &'a str,
    headers: Vec<(&'a str, &'a str)>,
    body: &'a [u8],
    omits_length: bool,
}

impl<'a> Model<'a> {
    /// Returns a copy without the `owned` headers, and with the edits applied after that.
    fn edited(&self, owned: &[&str], edits: &'a [Edit<'a>]) -> Self {
        let mut model = self.clone();
        model.remove(owned);
        // An added header replaces the relayed ones of its name.
        for edit in edits {
            if let Edit::Add(name, _) = *edit {
                model.remove(&[name]);
            }
        }
        for edit in edits {
            model.apply(edit);
        }
        model
    }

    fn apply(&mut self, edit: &'a Edit<'a>) {
        match *edit {
            Edit::Add(name, value) => self.headers.push((name, value)),
            Edit::Set(name, value) => self.set(name, value),
            Edit::Remove(name) => self.headers.retain(|header| header.0 != name),
            Edit::Filter(text) => {
                self.headers.retain(|&(name, value)| name != text && value != text);
            }
            Edit::Destination(destination) => self.destination = destination,
            Edit::Body(ref body) => self.body = body,
            Edit::OmitLength => self.omits_length = true,
        }
    }

    fn set(&mut self, name: &'a str, value: &'a str) {
        self.headers.retain(|header| header.0 != name);
        self.headers.push((name, value));
    }

    fn remove(&mut self, names: &[&str]) {
        self.headers.retain(|(name, _)| !names.contains(name));
    }

    /// Returns whether a client that reserves the `owned` headers can write the others exactly.
    fn is_valid_request(&self, version: Version, owned: &[&str]) -> bool {
        let is_allowed =
            |header: &(&str, &str)| can_carry(version, *header) && !owned.contains(&header.0);
        !self.destination.is_empty()
            && can_carry(version, ("destination", self.destination))
            && self.headers.iter().all(is_allowed)
    }

    /// Returns whether this is a durable subscription whose queue would be named after its id.
    fn needs_subscription_id(&self) -> bool {
        let is_true = |name| matches!(self.first(name), Some((_, "true" | "True")));
        ["/topic/", "/exchange/"].iter().any(|prefix| self.destination.starts_with(prefix))
            && (is_true("durable") || is_true("persistent"))
            && matches!(self.first("x-queue-name"), None | Some((_, "")))
    }

    fn first(&self, name: &str) -> Option<(&'a str, &'a str)> {
        self.headers.iter().copied().find(|header| header.0 == name)
    }

    /// Returns the headers that `version` can represent, as well as the first value of their name.
    fn carried(&self, version: Version) -> Vec<(&'a str, &'a str)> {
        let mut carried = self.headers.clone();
        carried.retain(|header| {
            can_carry(version, *header)
                && self.first(header.0).is_some_and(|first| can_carry(version, first))
        });
        carried
    }

    /// Returns the expected frame, with only the headers that `version` carries.
    fn frame(&self, command: Command, version: Version, has_length: bool) -> PlainFrame {
        let all = [vec![("destination", self.destination)], self.carried(version)].concat();
        let mut headers: Vec<_> =
            all.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
        if has_length || self.body.contains(&0) {
            headers.push(("content-length".into(), self.body.len().to_string()));
        }
        PlainFrame { command, headers, malformed: Vec::new(), body: self.body.to_vec() }
    }
}

fn can_carry(version: Version, (name, value): (&str, &str)) -> bool {
    is_representable(Command::Message, version, name, value)
}

/// A client refuses a request that it cannot write exactly.
fn check_send(frame: &Frame, edits: &[Edit<'_>], model: &Model<'_>, writer: Writer) {
    let request = edits.iter().fold(SendRequest::relay(frame), |request, edit| match *edit {
        Edit::Add(name, value) => request.header(name, value),
        Edit::Set(name, value) => request.set_header(name, value),
        Edit::Remove(name) => request.remove_header(name),
        Edit::Filter(text) => request.retain_headers(|name, value| name != text && value != text),
        Edit::Destination(destination) => request.destination(destination),
        Edit::Body(ref body) => request.body(body.clone()),
        Edit::OmitLength => request.content_length(ContentLength::Omit),
    });
    let is_binary =
        frame.header("content-length").is_some() || core::str::from_utf8(model.body).is_err();
    for version in Version::ALL {
        let is_valid = model.is_valid_request(version, &OWNED[..4])
            && !(model.omits_length && model.body.contains(&0));
        let mut client = ClientEnd::connected(version).client;
        let sent = client.send(&request);
        let written = writer.take(client.outbox());
        assert_eq!((sent.is_ok(), written.is_some()), (is_valid, is_valid), "{sent:?}: {model:?}");

        let Some(written) = written else { continue };
        let expected = model.frame(Command::Send, version, is_binary && !model.omits_length);
        assert_eq!(sorted(decode(&written, version)), sorted(expected), "{version}: {edits:?}");
    }
}

fn check_subscribe(frame: &Frame, edits: &[Edit<'_>], model: &Model<'_>, writer: Writer) {
    let request = edits.iter().fold(SubscribeRequest::relay(frame), |request, edit| match *edit {
        Edit::Add(name, value) => request.header(name, value),
        Edit::Set(name, value) => request.set_header(name, value),
        Edit::Remove(name) => request.remove_header(name),
        Edit::Filter(text) => request.retain_headers(|name, value| name != text && value != text),
        Edit::Destination(destination) => request.destination(destination),
        Edit::Body(_) | Edit::OmitLength => request,
    });
    let mut expected = Model { body: b"", ..model.clone() };
    expected.headers.push(("id", "1"));
    // `auto` needs no header, and an unknown mode counts as `auto`.
    let mode = frame.header("ack");
    if let Some(mode @ ("client" | "client-individual")) = mode.as_deref() {
        expected.headers.push(("ack", mode));
    }
    for version in Version::ALL {
        let mut client = ClientEnd::connected(version).client;
        let result = client.subscribe(&request);
        let written = writer.take(client.outbox()).map(|bytes| sorted(decode(&bytes, version)));
        let is_valid =
            model.is_valid_request(version, &OWNED_IN_SUBSCRIBE) && !model.needs_subscription_id();
        assert_eq!(result.is_ok(), is_valid, "{result:?}: {model:?}");
        let expected = is_valid.then(|| sorted(expected.frame(Command::Subscribe, version, false)));
        assert_eq!(written, expected, "{version}: {edits:?}");
    }
}

/// Sorts the headers by name. Only the order of those with the same name has a meaning.
fn sorted(mut frame: PlainFrame) -> PlainFrame {
    frame.headers.sort_by(|one, other| one.0.cmp(&other.0));
    frame
}

/// A server omits the headers that it cannot write. The `late` headers are set after `build`.
fn check_message<'a>(
    frame: &Frame,
    edits: &[Edit<'_>],
    late: &[(&'a str, &'a str)],
    mut model: Model<'a>,
    writer: Writer,
) {
    let builder = edits.iter().fold(Delivery::relay_frame(frame), |builder, edit| match *edit {
        Edit::Add(name, value) => builder.header(name, value),
        Edit::Set(name, value) => builder.set_header(name, value),
        Edit::Remove(name) => builder.remove_header(name),
        Edit::Filter(text) => builder.retain_headers(|name, value| name != text && value != text),
        Edit::Destination(destination) => builder.destination(destination),
        Edit::Body(ref body) => builder.body(body.clone()),
        Edit::OmitLength => builder.content_length(ContentLength::Omit),
    });
    let mut delivery = builder.build();
    for (name, value) in late {
        delivery = delivery.with_header(name, value);
        model.headers = model.carried(Version::V1_2);
        model.set(name, value);
    }
    model.remove(&OWNED);
    for version in Version::ALL {
        let mut broker = ServerEnd::subscribed(Dialect::LENIENT, version, &["auto"]);
        let delivered = broker.server.deliver(broker.subscriptions[0], &delivery, 1);
        let written = writer.take(broker.server.outbox());
        let is_valid = can_carry(version, ("destination", model.destination));
        assert_eq!((delivered.is_ok(), written.is_some()), (is_valid, is_valid), "{model:?}");

        let (Ok(delivered), Some(written)) = (delivered, written) else { continue };
        let received = decode(&written, version);
        for (name, _) in &model.headers {
            // A subscriber reads the first value or none.
            if let Some(read) = received.headers.iter().find(|header| header.0 == *name) {
                assert_eq!(Some((*name, read.1.as_str())), model.first(name), "{version}");
            }
        }
        let dropped = model.headers.len() - model.carried(version).len();
        assert_eq!(delivered.dropped_headers, dropped, "{version}: {model:?}");
        let has_length = !model.body.is_empty() && !model.omits_length;
        let mut expected = model.frame(Command::Message, version, has_length);
        let ids = [("subscription".into(), "0".into()), ("message-id".into(), "1".into())];
        expected.headers.splice(..0, ids);
        assert_eq!(received, expected, "{version}: {edits:?}");
    }
}

fn decode(written: &[u8], version: Version) -> PlainFrame {
    let mut setup = Setup::of(version);
    // The edits can add headers to a frame that was at the limit.
    setup.config.limits.max_headers *= 2;
    let outcome = naive::decode(written, &setup);
    match (&outcome.items[..], outcome.finish) {
        ([Item::Frame(frame)], Ok(())) => frame.clone(),
        _ => panic!("{version}: {outcome:?}"),
    }
}
