//! Any destination that parses also round-trips. For any frames, the planner orders its actions
//! correctly, cancels and deletes only what the session subscribed to, and declares a temporary queue
//! once. A refused frame does not change it.

use alloc::collections::BTreeMap;

use stomp_proto::destination::{
    Action, Destination, Kind, PlanError, Planner, PlannerConfig, Scheme, Unnamed,
    message_destination,
};
use stomp_proto::{AckMode, Command, Frame};
use stomp_test::choices::Choices;

const MAX_TEMP_QUEUES: usize = 2;

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((mut choices, bytes)) = Choices::and_data(input) else { return };
    let Ok(text) = core::str::from_utf8(bytes) else { return };
    check_grammar(text);
    check_plans(&mut choices, text);
}

fn check_grammar(text: &str) {
    if let Ok(destination) = Destination::parse(text) {
        let written = destination.to_string();
        // The text can differ from the input, for example in `%2F`, so compare the parsed values.
        assert_eq!(Destination::parse(&written).as_ref(), Ok(&destination), "{written}");
    }
    let (exchange, key) = text.split_once('\n').unwrap_or(("", text));
    let written = message_destination(exchange, key);
    // DEL is the only control character that is not escaped.
    let is_plain = |byte: u8| (b' '..=0x7f).contains(&byte);
    assert!(written.bytes().all(is_plain), "{written}");
    let _: Result<_, _> = Destination::from_message(&written);
    let _: Result<_, _> = Destination::from_message(text);
}

/// Each line of `text` is a frame: a letter for the command, and then headers, separated by tabs. After
/// the letter `C` comes the tag of a consumer that the broker cancels.
fn check_plans(choices: &mut Choices<'_>, text: &str) {
    let scheme = choices.pick(&[Scheme::Current, Scheme::Original]);
    let mut model = Model { scheme, subscriptions: BTreeMap::new(), temp_queues: BTreeMap::new() };
    let config = PlannerConfig {
        scheme,
        max_queues: 3,
        max_subscriptions: 3,
        max_temp_queues: MAX_TEMP_QUEUES,
        ..PlannerConfig::default()
    };
    let mut planner = Planner::new(config);
    let mut generated = 0;
    for line in text.lines() {
        if let Some(tag) = line.strip_prefix("C\t") {
            model.check_cancelled(tag, planner.cancelled(tag));
            assert_eq!(planner.subscription(tag), None);
            continue;
        }
        let mut parts = line.split('\t');
        let command = match parts.next() {
            Some("S") => Command::Send,
            Some("U") => Command::Unsubscribe,
            _ => Command::Subscribe,
        };
        let headers = parts.filter_map(|header| header.split_once(':'));
        let frame =
            headers.fold(Frame::builder(command), |frame, (name, value)| frame.header(name, value));
        let frame = frame.build();
        let name = |unnamed: Unnamed<'_>| {
            generated += 1;
            format!("{generated}-{unnamed:?}")
        };
        let before = planner.clone();
        let plan = match command {
            Command::Send => planner.send(frame.headers(), name),
            Command::Unsubscribe => planner.unsubscribe(frame.headers()),
            _ => planner.subscribe(frame.headers(), name),
        };
        match plan {
            Ok(plan) => match command {
                Command::Send => model.check_send(&frame, &plan),
                Command::Unsubscribe => model.check_unsubscribe(&frame, &plan, &planner),
                _ => model.check_subscribe(&frame, &plan, &planner),
            },
            Err(error) => {
                if command == Command::Unsubscribe {
                    model.check_refused_unsubscribe(&frame);
                }
                assert_ne!(error.message(), "");
                let _: String = error.body();
                assert_eq!(format!("{planner:?}"), format!("{before:?}"), "changed by {error}");
            }
        }
    }
}

/// Returns the consumer tag that a SUBSCRIBE or UNSUBSCRIBE refers to.
fn tag_of(frame: &Frame) -> Option<String> {
    match frame.header("id") {
        Some(id) => Some(format!("T_{id}")),
        None => Some(format!("Q_{}", frame.header("destination")?)),
    }
}

/// What the accepted plans have created in the broker.
struct Model {
    scheme: Scheme,
    /// The queue of each consumer, and whether it is bound to a topic, by the consumer's tag.
    subscriptions: BTreeMap<String, (String, bool)>,
    /// The broker's name of each temporary queue, by its consumer's tag.
    temp_queues: BTreeMap<String, String>,
}

impl Model {
    fn check_subscribe(&mut self, frame: &Frame, plan: &[Action<'_>], planner: &Planner) {
        let consumes = plan.iter().position(|action| matches!(action, Action::Consume { .. }));
        let [Action::Consume { queue, tag, mode, .. }, later @ ..] = &plan[consumes.unwrap()..]
        else {
            panic!("{plan:?}")
        };
        assert!(later.iter().all(|action| matches!(action, Action::Bind { .. })), "{plan:?}");
        assert_eq!(Some(tag.to_string()), tag_of(frame));
        let recorded = planner.subscription(tag.as_str()).unwrap();
        assert_eq!((&recorded.queue, recorded.mode), (queue, *mode));

        let destination = frame.header("destination").unwrap();
        let is_topic = Destination::parse(&destination).unwrap().kind() == Kind::Topic;
        let earlier = self.subscriptions.insert(tag.to_string(), (queue.to_string(), is_topic));
        assert_eq!(earlier, None, "{tag} is in use");
    }

    fn is_durable(&self, frame: &Frame) -> bool {
        let is_true = |name| matches!(frame.header(name).as_deref(), Some("true" | "True"));
        self.scheme == Scheme::Current && (is_true("durable") || is_true("persistent"))
    }

    fn check_unsubscribe(&mut self, frame: &Frame, plan: &[Action<'_>], planner: &Planner) {
        let [Action::Cancel { tag }, later @ ..] = plan else { panic!("{plan:?}") };
        assert_eq!(Some(tag.to_string()), tag_of(frame));
        assert_eq!(planner.subscription(tag.as_str()), None);
        let (recorded, is_topic) = self.subscriptions.remove(tag.as_str()).unwrap();
        let deleted = match later {
            [] => None,
            [Action::Delete { queue }] => Some(queue.to_string()),
            _ => panic!("{plan:?}"),
        };
        assert_eq!(deleted, (is_topic && self.is_durable(frame)).then_some(recorded));
    }

    fn check_refused_unsubscribe(&self, frame: &Frame) {
        let is_active = tag_of(frame).is_some_and(|tag| self.subscriptions.contains_key(&tag));
        let lacks_id = self.is_durable(frame) && frame.header("id").is_none();
        assert!(!is_active || lacks_id, "{frame:?}");
    }

    fn check_send(&mut self, frame: &Frame, plan: &[Action<'_>]) {
        let [earlier @ .., Action::Publish { properties, .. }] = plan else { panic!("{plan:?}") };
        let created = match earlier {
            [
                ..,
                Action::Declare { queue, flags, .. },
                Action::Consume { queue: read, tag, mode, .. },
            ] => {
                assert_eq!((read, *mode, flags.exclusive), (queue, AckMode::Auto, Some(true)));
                assert_eq!(self.temp_queues.insert(tag.to_string(), queue.to_string()), None);
                Some(tag.to_string())
            }
            _ => None,
        };
        assert!(self.temp_queues.len() <= MAX_TEMP_QUEUES);

        let reply_to = match self.scheme {
            Scheme::Current => frame.header("reply-to"),
            Scheme::Original => None,
        };
        if let Some(Ok(Destination::TempQueue(name))) = reply_to.as_deref().map(Destination::parse)
        {
            let tag = format!("T_/temp-queue/{name}");
            assert_eq!(properties.reply_to(), Some(self.temp_queues[&tag].as_str()));
            assert!(created.is_none_or(|created| created == tag));
        } else {
            assert_eq!((properties.reply_to(), created), (reply_to.as_deref(), None));
        }
    }

    fn check_cancelled(&mut self, tag: &str, error: Option<PlanError>) {
        let was_active =
            self.subscriptions.remove(tag).is_some() || self.temp_queues.remove(tag).is_some();
        match error {
            Some(PlanError::Cancelled(cancelled)) => {
                assert!(was_active && cancelled.as_str() == tag);
            }
            other => assert!(!was_active && other.is_none(), "{other:?}"),
        }
    }
}
