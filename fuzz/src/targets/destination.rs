//! Any destination that parses also round-trips. For any frames, the planner orders its actions
//! correctly, and a refused frame does not change it.

use stomp_proto::destination::{
    Action, Destination, Planner, PlannerConfig, Scheme, Unnamed, message_destination,
};
use stomp_proto::{Command, Frame};
use stomp_test::choices::Choices;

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

/// Each line of `text` is a frame: a letter for the command, and then headers, separated by tabs.
fn check_plans(choices: &mut Choices<'_>, text: &str) {
    let config = PlannerConfig {
        scheme: choices.pick(&[Scheme::Current, Scheme::Original]),
        max_queues: 3,
        max_subscriptions: 3,
        max_temp_queues: 2,
        ..PlannerConfig::default()
    };
    let mut planner = Planner::new(config);
    let mut generated = 0;
    for line in text.lines() {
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
            Ok(plan) => check_order(command, &plan),
            Err(error) => {
                assert!(!error.message().is_empty());
                let _: String = error.body();
                assert_eq!(format!("{planner:?}"), format!("{before:?}"), "changed by {error}");
            }
        }
    }
}

fn check_order(command: Command, plan: &[Action<'_>]) {
    let position = |is_wanted: fn(&Action<'_>) -> bool| plan.iter().position(is_wanted);
    let declared = position(|action| matches!(action, Action::Declare { .. }));
    let consumes = position(|action| matches!(action, Action::Consume { .. }));
    assert!(declared.is_none() || consumes.is_none() || declared < consumes);
    match command {
        Command::Send => assert!(matches!(plan.last(), Some(Action::Publish { .. }))),
        Command::Unsubscribe => assert!(matches!(plan.first(), Some(Action::Cancel { .. }))),
        _ => assert!(consumes.is_some()),
    }
}
