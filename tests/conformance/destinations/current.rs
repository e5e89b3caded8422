//! Plans of the current scheme.

use std::assert_matches;

use stomp_proto::destination::*;
use stomp_proto::{AckMode, Command, Frame};

fn planner() -> Planner {
    Planner::new(PlannerConfig::default())
}

pub(crate) fn frame(headers: &[(&str, &str)]) -> Frame {
    super::frame(Command::Send, headers)
}

fn subscribe(
    planner: &mut Planner,
    headers: &[(&str, &str)],
) -> Result<Vec<Action<'static>>, PlanError> {
    planner.subscribe(frame(headers).headers(), |_| "generated".into())
}

/// Summarises the plan of a SEND.
fn send(planner: &mut Planner, headers: &[(&str, &str)]) -> Result<Vec<String>, PlanError> {
    let frame = frame(headers);
    let name = |unnamed: Unnamed<'_>| {
        let Unnamed::TempQueue(temp) = unnamed else { panic!("{unnamed:?}") };
        format!("gen-{temp}")
    };
    let plan = planner.send(frame.headers(), name)?;
    let step = |action| match action {
        Action::Declare { queue, .. } => format!("declare {queue}"),
        Action::Consume { queue, tag, .. } => format!("consume {queue} as {tag}"),
        Action::Publish { exchange, key, properties } => {
            format!("publish {exchange}/{key} reply to {:?}", properties.reply_to())
        }
        other => panic!("{other:?}"),
    };
    Ok(plan.into_iter().map(step).collect())
}

fn set<'a>(headers: &mut Vec<(&'a str, &'a str)>, name: &'a str, value: &'a str) {
    headers.retain(|(other, _)| *other != name);
    headers.push((name, value));
}

const fn invalid(name: &'static str) -> PlanError {
    PlanError::InvalidValue { name }
}

/// If several headers are wrong, the error of the first check is returned.
#[test]
fn subscribe_checks_run_in_rabbitmq_order() {
    let mut planner = planner();
    subscribe(&mut planner, &[("id", "0"), ("destination", "/queue/other")]).unwrap();
    let mut headers = vec![
        ("durable", "true"),
        ("prefetch-count", "many"),
        ("ack", "never"),
        ("x-expires", "soon"),
        ("x-priority", "high"),
    ];
    let temp = "/temp-queue/t";
    let command = Command::Subscribe;
    for (error, name, value) in [
        (PlanError::MissingId, "id", "/temp-queue/t"),
        (PlanError::MissingDestination(command), "destination", "/nowhere"),
        (DestinationError::Unknown("/nowhere".into()).into(), "destination", "/queue"),
        (
            DestinationError::Invalid { kind: Kind::Queue, rest: "".into() }.into(),
            "destination",
            "",
        ),
        (invalid("prefetch-count"), "prefetch-count", " 7 "),
        (invalid("ack"), "ack", "client-individual"),
        (DestinationError::Blank.into(), "destination", temp),
        (PlanError::TempQueue { command, destination: temp.into() }, "destination", "/queue/a"),
        (invalid("x-expires"), "x-expires", "1"),
        (invalid("id"), "id", "0"),
        (PlanError::Duplicate(ConsumerTag::of_id("0")), "id", "1"),
        (invalid("x-priority"), "x-priority", "-1"),
    ] {
        assert_eq!(subscribe(&mut planner, &headers).unwrap_err(), error, "{headers:?}");
        set(&mut headers, name, value);
    }
    let plan = subscribe(&mut planner, &headers).unwrap();
    assert_matches!(
        plan[..],
        [
            Action::Declare { .. },
            Action::Qos { prefetch_count: 7 },
            Action::Consume { mode: AckMode::ClientIndividual, .. },
        ]
    );
    let recorded = planner.subscription("T_1").unwrap();
    assert_eq!(recorded.destination, "/queue/a");
    assert_eq!(recorded.mode, AckMode::ClientIndividual);
}

#[test]
fn send_checks_run_in_rabbitmq_order() {
    let mut planner = planner();
    let mut headers = Vec::from([
        ("message-id", "1"),
        ("persistent", "perhaps"),
        ("reply-to", "/nowhere"),
        ("priority", "high"),
        ("timestamp", "now"),
    ]);
    let (command, temp) = (Command::Send, "/temp-queue/t");
    assert_eq!(send(&mut planner, &headers), Err(PlanError::MessageIdOnSend));
    headers.remove(0);
    for (error, name, value) in [
        (PlanError::MissingDestination(command), "destination", ""),
        (DestinationError::Blank.into(), "destination", temp),
        (PlanError::TempQueue { command, destination: temp.into() }, "destination", "/queue/a"),
        (invalid("persistent"), "persistent", "true"),
        (invalid("reply-to"), "reply-to", temp),
        (invalid("priority"), "priority", "255"),
        (invalid("timestamp"), "timestamp", "1700000000"),
    ] {
        assert_eq!(send(&mut planner, &headers).unwrap_err(), error, "{headers:?}");
        set(&mut headers, name, value);
    }
    assert_eq!(send(&mut planner, &headers).unwrap().len(), 4);
}

#[test]
fn a_queue_is_declared_once() {
    let mut planner = planner();
    subscribe(&mut planner, &[("id", "0"), ("destination", "/topic/t")]).unwrap();
    let twice = [("id", "0"), ("destination", "/queue/a"), ("prefetch-count", "1")];
    let duplicate = PlanError::Duplicate(ConsumerTag::of_id("0"));
    assert_eq!(subscribe(&mut planner, &twice).unwrap_err(), duplicate);
    let publish = "publish /a reply to None";
    let transient = [("destination", "/queue/a"), ("durable", "false")];
    assert_eq!(send(&mut planner, &transient).unwrap(), ["declare a", publish]);
    for name in ["/queue/a", "a"] {
        assert_eq!(send(&mut planner, &[("destination", name)]).unwrap(), [publish]);
    }
    let plan = subscribe(&mut planner, &[("id", "1"), ("destination", "/queue/a")]).unwrap();
    assert_matches!(plan[..], [Action::Consume { .. }]);
    let bad = [("destination", "/queue/a"), ("durable", "perhaps")];
    assert_eq!(send(&mut planner, &bad), Err(invalid("durable")), "checked even for a known queue");
}

#[test]
fn an_auto_delete_queue_is_declared_again_after_its_last_consumer() {
    let queue = ("destination", "/queue/a");
    // The same queue, reached through another destination and through a topic subscription.
    let others = [
        [("id", "1"), ("destination", "/amq/queue/a"), ("ack", "auto")],
        [("id", "1"), ("destination", "/topic/t"), ("x-queue-name", "a")],
    ];
    for short_lived in [("auto-delete", "true"), ("durable", "false")] {
        let first = [("id", "0"), queue, short_lived];
        let mut planner = planner();
        let declares =
            |plan: Result<Vec<Action<'_>>, _>| matches!(plan.unwrap()[0], Action::Declare { .. });
        for other in others {
            assert!(declares(subscribe(&mut planner, &first)));
            let again = [("id", "2"), queue];
            assert!(!declares(subscribe(&mut planner, &again)), "it exists");
            subscribe(&mut planner, &other).unwrap();
            for id in ["0", "2"] {
                planner.unsubscribe(frame(&[("id", id)]).headers()).unwrap();
                assert_eq!(send(&mut planner, &[queue]).unwrap().len(), 1, "still consumed");
            }
            planner.unsubscribe(frame(&[("id", "1")]).headers()).unwrap();
            let steps = send(&mut planner.clone(), &[queue]).unwrap();
            assert_eq!(steps, ["declare a", "publish /a reply to None"]);
            assert!(declares(subscribe(&mut planner.clone(), &first)));
        }
        assert!(declares(subscribe(&mut planner, &first)));
        planner.forget("T_0").unwrap();
        assert!(declares(subscribe(&mut planner, &first)), "also after `forget`");
    }
}

#[test]
fn a_queue_that_may_be_deleted_is_declared_by_each_frame() {
    let queue = ("destination", "/queue/a");
    for short_lived in [("auto-delete", "true"), ("x-expires", "1000")] {
        let mut planner = planner();
        subscribe(&mut planner, &[("id", "other"), ("destination", "/queue/other")]).unwrap();
        let declared = ["declare a", "publish /a reply to None"];
        for _ in 0..2 {
            assert_eq!(send(&mut planner, &[queue, short_lived]).unwrap(), declared);
        }
        assert_eq!(send(&mut planner, &[queue]).unwrap(), declared[1..], "as before");
        subscribe(&mut planner, &[("id", "0"), queue, short_lived]).unwrap();
        assert_eq!(send(&mut planner, &[queue, short_lived]).unwrap(), declared[1..]);
    }
    let mut planner = planner();
    let lasting = ("auto-delete", "false");
    send(&mut planner, &[queue, lasting, ("x-max-length", "5")]).unwrap();
    let publish = ["publish /a reply to None"];
    assert_eq!(send(&mut planner, &[queue, lasting]).unwrap(), publish);
    assert_eq!(send(&mut planner, &[queue, ("auto-delete", "true")]).unwrap(), publish);
}

#[test]
fn a_temporary_reply_to_gets_one_queue_and_consumer() {
    let mut planner = planner();
    let request = [("destination", "/queue/work"), ("reply-to", "/temp-queue/a%2Fb")];
    let publish = "publish /work reply to Some(\"gen-a/b\")";
    let first =
        ["declare work", "declare gen-a/b", "consume gen-a/b as T_/temp-queue/a/b", publish];
    assert_eq!(send(&mut planner, &request).unwrap(), first);
    assert_eq!(send(&mut planner, &request).unwrap(), [publish]);
    for (reply_to, reads) in [
        ("/reply-queue/gen-a/b", "/reply-queue/gen-a/b"),
        ("/queue/answers", "/queue/answers"),
        ("answers", "answers"),
    ] {
        let headers = [("destination", "/topic/t"), ("reply-to", reply_to)];
        let publish = format!("publish amq.topic/t reply to Some({reads:?})");
        assert_eq!(send(&mut planner, &headers).unwrap(), [publish], "unchanged");
    }
    let answer = [("destination", "/reply-queue/gen-a/b")];
    assert_eq!(send(&mut planner, &answer).unwrap(), ["publish /gen-a/b reply to None"]);
    assert_eq!(planner.subscription("T_/temp-queue/a/b"), None);

    let error = planner.cancelled("T_/temp-queue/a/b").unwrap();
    assert_eq!(error, PlanError::Cancelled(ConsumerTag::of_id("/temp-queue/a/b")));
    assert_eq!(send(&mut planner, &request).unwrap(), first[1..], "declared again");
}

#[test]
fn a_temporary_queue_is_exclusive_and_auto_delete() {
    let frame = frame(&[("destination", "/topic/t"), ("reply-to", "/temp-queue/a")]);
    let mut planner = planner();
    let plan = planner.send(frame.headers(), |_| "generated".into()).unwrap();
    let [Action::Declare { flags, .. }, Action::Consume { mode, .. }, _] = &plan[..] else {
        panic!("{plan:?}")
    };
    let (yes, no) = (Some(true), Some(false));
    assert_eq!(*flags, QueueFlags { durable: no, auto_delete: yes, exclusive: yes });
    assert_eq!(*mode, AckMode::Auto);

    let quorum = [("destination", "/topic/t"), ("x-expires", "1"), ("x-queue-type", "quorum")];
    let plan = subscribe(&mut planner, &quorum).unwrap();
    let is_durable =
        |action: &_| matches!(action, Action::Declare { flags, .. } if flags.durable == yes);
    assert!(plan.iter().any(is_durable), "unlike a quorum queue: {plan:?}");
}

#[test]
fn planner_limits_are_enforced() {
    let config =
        PlannerConfig { max_subscriptions: 2, max_temp_queues: 1, ..PlannerConfig::default() };
    let mut planner = Planner::new(config);
    let exceeded = |kind, max| PlanError::LimitExceeded { kind, max };
    for id in ["0", "1"] {
        subscribe(&mut planner, &[("id", id), ("destination", "b")]).unwrap();
    }
    let refused = subscribe(&mut planner, &[("id", "2"), ("destination", "/topic/t")]);
    assert_eq!(refused.unwrap_err(), exceeded(PlannerLimit::Subscriptions, 2));
    planner.forget("T_0").unwrap();
    subscribe(&mut planner, &[("id", "2"), ("destination", "/topic/t")]).unwrap();
    for reply_to in ["/temp-queue/a", "/temp-queue/a", "/queue/c"] {
        send(&mut planner, &[("destination", "a"), ("reply-to", reply_to)]).unwrap();
    }
    let refused = send(&mut planner, &[("destination", "a"), ("reply-to", "/temp-queue/b")]);
    assert_eq!(refused, Err(exceeded(PlannerLimit::TempQueues, 1)));
}

#[test]
fn the_oldest_declared_queue_is_forgotten_and_declared_again() {
    let mut planner = Planner::new(PlannerConfig { max_queues: 2, ..PlannerConfig::default() });
    let uses = [
        ("a", true),
        ("b", true),
        ("a", false),
        ("c", true),
        ("b", false),
        ("a", true),
        ("c", false),
        ("b", true),
    ];
    for (index, (queue, declares)) in uses.into_iter().enumerate() {
        let plan = send(&mut planner, &[("destination", queue)]).unwrap();
        assert_eq!(plan[0].starts_with("declare"), declares, "use {index}");
    }
}

#[test]
fn a_name_is_requested_only_for_an_unnamed_queue() {
    let requested_name = |headers: &[(&str, &str)]| {
        let mut requested_name = None;
        let name = |unnamed: Unnamed<'_>| {
            requested_name = Some(format!("{unnamed:?}"));
            "generated".into()
        };
        planner().subscribe(frame(headers).headers(), name).unwrap();
        requested_name
    };
    let (topic, exchange) = (("destination", "/topic/t"), ("destination", "/exchange/e/k"));
    let (id, durable) = (("id", "0"), ("durable", "true"));
    let durable_name = |exchange, key| format!("{:?}", Unnamed::Durable { exchange, key, id: "0" });
    assert_eq!(requested_name(&[topic, id]).as_deref(), Some("Subscription"));
    assert_eq!(requested_name(&[topic, id, durable]), Some(durable_name("amq.topic", "t")));
    assert_eq!(requested_name(&[exchange, id, durable]), Some(durable_name("e", "k")));
    let empty = [topic, id, ("x-queue-name", "")];
    assert_eq!(
        requested_name(&empty).as_deref(),
        Some("Subscription"),
        "an empty name counts as missing"
    );
    assert_eq!(requested_name(&[topic, id, ("x-queue-name", "mine")]), None);
    assert_eq!(requested_name(&[("destination", "/queue/a"), id, durable]), None);
    assert_eq!(requested_name(&[("destination", "/amq/queue/a"), id]), None);
}

#[test]
fn plans_are_equal_if_they_have_the_same_effect() {
    let are_equal = |left: &[(&str, &str)], right: &[(&str, &str)]| {
        let [left, right] = [left, right].map(frame);
        let [left, right] = [&left, &right]
            .map(|send| planner().send(send.headers(), |_| "generated".into()).unwrap());
        left == right
    };
    let queue = ("destination", "/queue/a");
    assert!(!are_equal(&[queue], &[("destination", "/queue/b")]));
    assert!(are_equal(&[queue, ("priority", "1")], &[("priority", "+1"), queue]));
    assert!(are_equal(&[queue], &[queue, ("content-length", "0")]));

    let topic = ("destination", "/topic/a");
    assert!(!are_equal(&[topic], &[topic, ("persistent", "true")]));
    for name in [
        "amqp-message-id",
        "app-id",
        "content-encoding",
        "content-type",
        "correlation-id",
        "custom",
        "expiration",
        "priority",
        "reply-to",
        "timestamp",
        "type",
        "user-id",
    ] {
        assert!(are_equal(&[topic, (name, "1")], &[topic, (name, "1")]), "{name}");
        assert!(!are_equal(&[topic, (name, "1")], &[topic, (name, "2")]), "{name}");
    }
}
