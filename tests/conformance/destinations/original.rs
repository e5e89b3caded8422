//! Plans of the original scheme.

use std::assert_matches;

use stomp_proto::AckMode;
use stomp_proto::destination::*;

use super::current::frame;
use super::planner;

/// The queue of a subscription to an exchange or topic.
const ANONYMOUS: QueueFlags =
    QueueFlags { durable: None, exclusive: Some(true), auto_delete: Some(true) };

#[test]
fn rabbitmq_extension_headers_are_ignored() {
    let headers = [
        ("id", "0"),
        ("ack", "client"),
        ("durable", "perhaps"),
        ("prefetch-count", "many"),
        ("x-queue-name", "mine"),
        ("x-queue-type", "quorum"),
        ("x-priority", "high"),
        ("reply-to", "/temp-queue/a"),
        ("message-id", "1"),
        ("priority", "high"),
    ];
    let mut planner = planner(Scheme::Original);
    let topic = [&headers[..], &[("destination", "/topic/t")]].concat();
    let plan = planner.subscribe(frame(&topic).headers(), |_| "generated".into()).unwrap();
    let [Action::Declare { queue, flags, .. }, Action::Bind { .. }, consume] = &plan[..] else {
        panic!("{plan:?}")
    };
    assert_eq!(*queue, "generated");
    assert_eq!(*flags, ANONYMOUS);
    let Action::Consume { mode: AckMode::Client, arguments, .. } = consume else {
        panic!("{consume:?}")
    };
    assert_eq!(arguments.len(), 0);
    let unsubscribe = frame(&[("destination", "/topic/t"), ("durable", "true"), ("id", "0")]);
    let plan = planner.unsubscribe(unsubscribe.headers()).unwrap();
    assert_matches!(plan[..], [Action::Cancel { .. }], "nothing is deleted");

    let queue = frame(&[&headers[..], &[("destination", "/queue/q")]].concat());
    for _ in 0..2 {
        let plan = planner.send(queue.headers(), |_| panic!("no name is needed")).unwrap();
        let [Action::Declare { .. }, Action::Bind { .. }, Action::Publish { .. }] = plan[..] else {
            panic!("{plan:?}: every frame declares")
        };
    }
}

#[test]
fn other_destinations_are_unknown() {
    for destination in [
        "",
        "foo",
        "/",
        "/queue",
        "/queue/",
        "/queue/a/b",
        "/queue/a%2Fb",
        "/topic/",
        "/exchange/",
        "/exchange//k",
        "/exchange/e/",
        "/exchange/e/k/l",
        "/amq/queue/a",
        "/reply-queue/a",
        "/temp-queue/a",
        "/Queue/a",
    ] {
        let frame = frame(&[("destination", destination)]);
        let error = PlanError::OutsideOriginal(destination.into());
        let mut planner = planner(Scheme::Original);
        let refused = planner.subscribe(frame.headers(), |_| "generated".into());
        assert_eq!(refused.unwrap_err(), error);
        assert_eq!(planner.send(frame.headers(), |_| "generated".into()).unwrap_err(), error);
    }
    for destination in ["/queue/100%", "/topic/a.*.#", "/exchange/e/k%2f"] {
        let frame = frame(&[("destination", destination)]);
        assert!(
            planner(Scheme::Original).send(frame.headers(), |_| "generated".into()).is_ok(),
            "{destination}"
        );
    }
}

#[test]
fn subscriptions_have_an_id_or_a_destination() {
    let mut planner = planner(Scheme::Original);
    let frame = frame(&[("destination", "/queue/q")]);
    planner.subscribe(frame.headers(), |_| "generated".into()).unwrap();
    let tag = ConsumerTag::of_destination("/queue/q");
    let refused = planner.subscribe(frame.headers(), |_| "generated".into());
    assert_eq!(refused.unwrap_err(), PlanError::Duplicate(tag.clone()));
    planner.unsubscribe(frame.headers()).unwrap();
    let refused = planner.unsubscribe(frame.headers());
    assert_eq!(refused.unwrap_err(), PlanError::UnknownSubscription(tag));
    assert_eq!(format!("{:?}", planner.subscription("Q_/queue/q")), "None");
}
