//! Destination parsing and planning: the vectors, bugs seen in other software, and rules that those do
//! not cover.

mod current;
mod error;
mod original;

use serde_json::{Map, Value, json};
use stomp_proto::destination::{
    Action, Argument, Arguments, ConsumerTag, Destination, PlanError, Planner, PlannerConfig,
    QueueFlags, Scheme, Unnamed, message_destination,
};
use stomp_proto::frame::AckMode;
use stomp_proto::{Command, Frame, Version};
use stomp_test::decoding::Setup;

const VECTORS: &str = include_str!("../../data/destination-vectors.jsonl");

#[test]
fn parsing_matches_the_vectors() {
    for vector in vectors("parse", 34) {
        let text = string(&vector["in"]);
        match Destination::parse(text) {
            Ok(destination) => {
                assert_eq!(destination_json(&destination), vector["out"], "{vector}");
            }
            Err(error) => assert_error(error.message(), &error.body(), &vector),
        }
    }
}

#[test]
fn formatting_matches_the_vectors() {
    for vector in vectors("format", 12) {
        let text = message_destination(string(&vector["exchange"]), string(&vector["key"]));
        assert_eq!(text, vector["out"], "{vector}");
    }
}

#[test]
fn plans_match_the_vectors() {
    for vector in vectors("plan", 47) {
        let scheme = match string(&vector["variant"]) {
            "original" => Scheme::Original,
            "current" => Scheme::Current,
            other => panic!("unknown variant {other}"),
        };
        let original = scheme == Scheme::Original;
        let mut config = PlannerConfig { scheme, ..PlannerConfig::default() };
        if let Some(exchange) = vector["topic"].as_str() {
            config.topic_exchange = exchange.into();
        }
        let mut planner = Planner::new(config);
        for queue in list(&vector["known"]) {
            send(&mut planner, &[("destination", &format!("/queue/{}", string(queue)))]).unwrap();
        }
        for tag in list(&vector["subs"]) {
            let headers = match string(tag).split_at(2) {
                ("T_", id) => vec![("id", id), ("destination", "/amq/queue/other")],
                ("Q_", destination) => vec![("destination", destination)],
                other => panic!("{other:?}"),
            };
            subscribe(&mut planner, &headers).unwrap();
        }
        let mut headers = Vec::new();
        headers.extend(vector["destination"].as_str().map(|text| ("destination", text)));
        let others = list(&vector["headers"]).iter();
        headers.extend(others.map(|header| (string(&header[0]), string(&header[1]))));
        let generated = |_: Unnamed<'_>| {
            String::from(if original { "<server-named>" } else { "<stomp-subscription>" })
        };
        let command = match string(&vector["frame"]) {
            "SEND" => Command::Send,
            "SUBSCRIBE" => Command::Subscribe,
            other => panic!("{other}"),
        };
        match plan(&mut planner, &frame(command, &headers), generated) {
            Ok(actions) => assert_eq!(Value::Array(actions), vector["actions"], "{vector}"),
            Err(error) => assert_error(error.message(), &error.body(), &vector),
        }
    }
}

/// The other tests would ignore a misspelled field or operation.
#[test]
fn vectors_have_only_known_fields() {
    for line in VECTORS.lines() {
        let vector: Value = serde_json::from_str(line).expect(line);
        let known = match vector["op"].as_str() {
            Some("parse") => "op in out message body",
            Some("format") => "op exchange key out",
            Some("plan") => {
                "op variant topic known subs frame destination headers actions message body"
            }
            _ => panic!("unknown operation in {line}"),
        };
        for field in vector.as_object().unwrap().keys() {
            assert!(known.split(' ').any(|name| name == field), "unknown field {field} in {line}");
        }
    }
}

#[test]
fn empty_missing_or_nameless_destination_is_refused() {
    for version in Version::ALL {
        for scheme in [Scheme::Original, Scheme::Current] {
            for (bytes, message, body) in [
                ("SUBSCRIBE\nid:1\ndestination:\n\n\0", "Invalid", "Destination cannot be blank"),
                ("SEND\ndestination:\n\nx\0", "Invalid", "Destination cannot be blank"),
                ("SEND\ndestination:/queue/\n\nx\0", "Invalid", "'/' is not a valid queue "),
                ("SEND\ndestination:/topic/\n\nx\0", "Invalid", "'/' is not a valid topic "),
                ("SEND\ndestination:/exchange/\n\nx\0", "Invalid", "'/' is not a valid exchange "),
                ("SEND\ndestination:/queue\n\nx\0", "Invalid", "'' is not a valid queue "),
                ("SEND\ndestination:/amq/queue/\n\nx\0", "Invalid", "'/' is not a valid amqqueue "),
                ("SEND\ndestination:/\n\nx\0", "Unknown", "'/' is not a valid destination.\n"),
                ("SEND\n\nx\0", "Missing", "\"SEND\" must include a 'destination' header\n"),
                ("SUBSCRIBE\nid:1\n\n\0", "Missing", "\"SUBSCRIBE\" must include a "),
                ("SEND\nDestination:/queue/a\n\nx\0", "Missing", "\"SEND\" must include a "),
            ] {
                let error = plan_bytes(scheme, version, bytes).unwrap_err();
                if scheme == Scheme::Current || message == "Missing" {
                    assert_eq!(error.message(), format!("{message} destination"), "{bytes:?}");
                    assert!(error.body().starts_with(body), "{bytes:?}: {:?}", error.body());
                } else {
                    assert_eq!(error.message(), "Unknown destination", "{bytes:?}");
                }
            }
        }
    }
}

#[test]
fn destination_is_split_before_percent_decoding() {
    let queue = |name: &str| json!([declared(name), ["publish", "", name]]);
    for (bytes, expected) in [
        ("SEND\ndestination:/queue/a%2Fb%25c\n\nx\0", queue("a/b%25c")),
        ("SEND\ndestination:/queue/a%2fb\n\nx\0", queue("a%2fb")),
        ("SEND\ndestination:/queue/%2F\n\nx\0", queue("/")),
        ("SEND\ndestination:/queue/100%\n\nx\0", queue("100%")),
        ("SEND\ndestination:/queue/\u{e9}\n\nx\0", queue("\u{e9}")),
        ("SEND\ndestination:foo\n\nx\0", queue("foo")),
        ("SEND\ndestination:foo%2Fbar\n\nx\0", queue("foo/bar")),
        (
            "SEND\ndestination:/reply-queue/amq.gen-a/b\n\nx\0",
            json!([["publish", "", "amq.gen-a/b"]]),
        ),
        ("SEND\ndestination:/exchange/logs/eu.%2F\n\nx\0", json!([["publish", "logs", "eu./"]])),
    ] {
        for version in Version::ALL {
            let plan = plan_bytes(Scheme::Current, version, bytes);
            assert_eq!(plan.map(Value::Array), Ok(expected.clone()), "{bytes:?}");
        }
    }
    for version in [Version::V1_1, Version::V1_2] {
        let bytes = "SEND\ndestination:/queue/a\\cb\\\\c\n\nx\0";
        let plan = plan_bytes(Scheme::Current, version, bytes);
        assert_eq!(plan.map(Value::Array), Ok(queue(r"a:b\c")), "the escapes of STOMP come first");
    }
    for (bytes, body) in [
        ("SEND\ndestination:/queue/a/b\n\nx\0", "'/a/b' is not a valid queue destination\n"),
        ("SEND\ndestination:/topic/a/\n\nx\0", "'/a/' is not a valid topic destination\n"),
        ("SEND\ndestination:/exchange//k\n\nx\0", "'//k' is not a valid exchange destination\n"),
        ("SEND\ndestination:/exchange/a/b/c\n\nx\0", "'/a/b/c' is not a valid exchange "),
        ("SEND\ndestination:/amq/queue/a/b\n\nx\0", "'/a/b' is not a valid amqqueue "),
    ] {
        let plan = plan_bytes(Scheme::Current, Version::V1_2, bytes);
        assert!(plan.unwrap_err().body().starts_with(body), "{bytes:?}");
    }
}

#[test]
fn message_destination_round_trips() {
    for name in ["a/b%c", "100%", "a%2Fb", "\u{e9}", "a b", "%"] {
        let text = message_destination("", name);
        assert!(text.is_ascii(), "{text}");
        assert_eq!(Destination::from_message(&text), Ok(Destination::Queue(name.into())));
    }
}

#[test]
fn unsubscribe_affects_only_the_queue_recorded_at_subscribe() {
    const HOSTILE: [(&str, &str); 5] = [
        ("id", "s1"),
        ("durable", "true"),
        ("x-queue-name", "victim"),
        ("destination", "/topic/victim"),
        ("x-queue-type", "quorum"),
    ];
    let mut planner = planner(Scheme::Current);
    let unknown = PlanError::UnknownSubscription(ConsumerTag::of_id("s1"));
    assert_eq!(unsubscribe(&mut planner, &HOSTILE), Err(unknown), "nothing is recorded");
    for (destination, durable, deleted) in [
        ("/topic/t", "durable", true),
        ("/topic/t", "persistent", true),
        ("/exchange/e/k", "durable", false),
        ("/queue/q", "durable", false),
        ("/amq/queue/q", "persistent", false),
    ] {
        let headers = [("id", "s1"), ("destination", destination), (durable, "true")];
        let plan = subscribe(&mut planner, &headers).unwrap();
        let consume = plan.iter().find(|action| action[0] == "consume").unwrap();
        let queue = consume[1].clone();
        let delete = deleted.then(|| json!(["delete", queue]));
        let expected: Vec<_> = [json!(["cancel", "T_s1"])].into_iter().chain(delete).collect();
        assert_eq!(unsubscribe(&mut planner, &HOSTILE), Ok(expected), "{headers:?}");
    }
}

#[test]
fn durable_queue_is_reused_until_a_durable_unsubscribe() {
    let headers = [("destination", "/topic/t"), ("id", "s1"), ("persistent", "true")];
    for alias in ["durable", "persistent"] {
        let sessions = [planner(Scheme::Current), planner(Scheme::Current)];
        let [first, second] = sessions.map(|mut planner| {
            let plan = subscribe(&mut planner, &headers).unwrap();
            (planner, plan)
        });
        assert_eq!(first.1, second.1, "the same queue, by its name");
        let (mut planner, plan) = first;
        let cancel = json!(["cancel", "T_s1"]);
        assert_eq!(
            unsubscribe(&mut planner, &[("id", "s1")]),
            Ok(vec![cancel.clone()]),
            "queue kept"
        );
        assert_eq!(subscribe(&mut planner, &headers).unwrap(), plan, "the id is free again");
        let plan = unsubscribe(&mut planner, &[("id", "s1"), (alias, "True")]);
        assert_eq!(plan, Ok(vec![cancel, json!(["delete", "durable amq.topic t s1"])]));
    }
    let mut planner = planner(Scheme::Current);
    let named = [&headers[..], &[("x-queue-name", "mine")]].concat();
    subscribe(&mut planner, &named).unwrap();
    let plan = unsubscribe(&mut planner, &[("id", "s1"), ("durable", "true")]).unwrap();
    assert_eq!(plan[1], json!(["delete", "mine"]), "by the name of the SUBSCRIBE");
}

fn vectors(op: &str, count: usize) -> Vec<Value> {
    let vectors = VECTORS.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let vectors: Vec<_> = vectors.filter(|vector| vector["op"] == op).collect();
    assert_eq!(vectors.len(), count);
    vectors
}

fn planner(scheme: Scheme) -> Planner {
    Planner::new(PlannerConfig { scheme, ..PlannerConfig::default() })
}

fn frame(command: Command, headers: &[(&str, &str)]) -> Frame {
    let start = Frame::builder(command);
    headers.iter().fold(start, |frame, (name, value)| frame.header(name, value)).build()
}

fn subscribe(planner: &mut Planner, headers: &[(&str, &str)]) -> Result<Vec<Value>, PlanError> {
    plan(planner, &frame(Command::Subscribe, headers), generated)
}

fn send(planner: &mut Planner, headers: &[(&str, &str)]) -> Result<Vec<Value>, PlanError> {
    plan(planner, &frame(Command::Send, headers), generated)
}

fn unsubscribe(planner: &mut Planner, headers: &[(&str, &str)]) -> Result<Vec<Value>, PlanError> {
    plan(planner, &frame(Command::Unsubscribe, headers), generated)
}

/// Plans the first frame of a stream.
fn plan_bytes(scheme: Scheme, version: Version, bytes: &str) -> Result<Vec<Value>, PlanError> {
    plan(&mut planner(scheme), &Setup::of(version).frame(bytes), generated)
}

/// Plans a frame and returns the actions in the JSON form of the vectors.
fn plan(
    planner: &mut Planner,
    frame: &Frame,
    name: impl FnOnce(Unnamed<'_>) -> String,
) -> Result<Vec<Value>, PlanError> {
    let headers = frame.headers();
    let plan = match frame.command() {
        Command::Subscribe => planner.subscribe(headers, name),
        Command::Send => planner.send(headers, name),
        Command::Unsubscribe => planner.unsubscribe(headers),
        other => panic!("{other}"),
    };
    Ok(plan?.into_iter().map(action_json).collect())
}

fn generated(unnamed: Unnamed<'_>) -> String {
    match unnamed {
        Unnamed::Subscription => "generated".into(),
        Unnamed::Durable { exchange, key, id } => format!("durable {exchange} {key} {id}"),
        Unnamed::TempQueue(temp) => format!("reply {temp}"),
    }
}

fn action_json(action: Action<'_>) -> Value {
    match action {
        Action::CheckTopicRead { exchange, key } => json!(["check_topic_read", *exchange, *key]),
        Action::Declare { queue, flags, arguments: queue_args } => {
            json!(["declare", *queue, flags_of(flags), arguments(queue_args)])
        }
        Action::Bind { queue, exchange, key } => json!(["bind", *queue, *exchange, *key]),
        Action::Qos { prefetch_count } => json!(["qos", prefetch_count]),
        Action::Consume { queue, tag, mode, arguments: consumer_args } => {
            let no_ack = mode == AckMode::Auto;
            match arguments(consumer_args) {
                none if none.is_empty() => json!(["consume", *queue, tag.as_str(), no_ack]),
                some => json!(["consume", *queue, tag.as_str(), no_ack, some]),
            }
        }
        Action::Publish { exchange, key, .. } => json!(["publish", *exchange, *key]),
        Action::Cancel { tag } => json!(["cancel", tag.as_str()]),
        Action::Delete { queue } => json!(["delete", *queue]),
    }
}

fn declared(queue: &str) -> Value {
    let flags = json!({"durable": true, "auto_delete": false, "exclusive": false});
    json!(["declare", queue, flags, {}])
}

fn flags_of(flags: QueueFlags) -> Map<String, Value> {
    let QueueFlags { durable, auto_delete, exclusive } = flags;
    [("durable", durable), ("auto_delete", auto_delete), ("exclusive", exclusive)]
        .into_iter()
        .filter_map(|(name, flag)| Some((name.into(), flag?.into())))
        .collect()
}

fn arguments(arguments: Arguments) -> Map<String, Value> {
    let value = |argument| match argument {
        Argument::Text(text) => text.as_str().into(),
        Argument::Integer(number) => number.into(),
        Argument::Boolean(flag) => flag.into(),
        Argument::Timestamp(seconds) => seconds.into(),
        Argument::Texts(texts) => texts.iter().map(|text| Value::from(text.as_str())).collect(),
    };
    arguments.into_iter().map(|(name, argument)| (name.into(), value(argument))).collect()
}

fn destination_json(destination: &Destination<'_>) -> Value {
    match destination {
        Destination::Exchange { name, key } => json!(["exchange", name, key]),
        Destination::Queue(name) => json!(["queue", name]),
        Destination::Topic(name) => json!(["topic", name]),
        Destination::AmqQueue(name) => json!(["amqqueue", name]),
        Destination::ReplyQueue(name) => json!(["reply_queue", name]),
        Destination::TempQueue(name) => json!(["temp_queue", name]),
    }
}

fn assert_error(message: &str, body: &str, vector: &Value) {
    assert_eq!((message, body), (string(&vector["message"]), string(&vector["body"])), "{vector}");
}

fn string(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string"))
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
