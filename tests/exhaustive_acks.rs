//! Compares the server with the model on every sequence of up to six operations on deliveries.
//!
//! Each sequence runs on a new server, even if another led to the same model state: the server may
//! remember more than the model does.

#![cfg(test)]

use std::thread;

use stomp_proto::server::{ConnectResponse, Delivery, Dialect};
use stomp_proto::{AckMode, Version};
use stomp_test::end::End;
use stomp_test::model::{Ids, Model, Outcome, Request, State};
use stomp_test::server_end::{ServerEnd, with_dialect};
use stomp_test::{PRESETS, V1_0, V1_1, V1_2};

/// The maximum length of a sequence, and the resulting number of sequences. Debug builds are ten times slower.
const LENGTH: usize = if cfg!(debug_assertions) { 3 } else { 6 };
const SEQUENCES: u64 = if cfg!(debug_assertions) { 12_434 } else { 4_707_450 };

/// Subscription `#0` has the id `b` and the delivery 0. All later subscriptions have the id `a`.
#[derive(Debug)]
enum Operation {
    /// A request and its frame.
    Request(Request, String),
    /// Delivers to the newest subscription.
    Deliver(u64, Delivery),
    /// Releases the newest subscription's deliveries.
    Release,
    EndOfStream,
}

/// requirements, T-008, T-011, SU-012 to SU-014
#[test]
fn every_sequence_of_operations_matches_the_model() {
    let check_version = |version| {
        let modes = [AckMode::Auto, AckMode::Client, AckMode::ClientIndividual];
        let settings = PRESETS.into_iter().flat_map(|dialect| modes.map(|mode| (dialect, mode)));
        settings.map(|(dialect, mode)| explore(version, dialect, mode)).sum::<u64>()
    };
    let threads = Version::ALL.map(|version| thread::spawn(move || check_version(version)));
    let counts = threads.map(|thread| thread.join().expect("the server matches the model"));
    assert_eq!(counts.iter().sum::<u64>(), SEQUENCES);
}

/// Checks all sequences for one configuration, and returns their number.
fn explore(version: Version, dialect: Dialect, mode: AckMode) -> u64 {
    let mut model = Model::new(version, dialect);
    if !model.allows_mode(mode) {
        return 0;
    }
    let mut path = vec![subscribe("b", AckMode::Client), deliver(0), subscribe("a", mode)];
    for operation in &path {
        predict(&mut model, operation);
    }
    explore_from(&model, mode, &mut path, LENGTH)
}

/// Checks each continuation of `path` by at most `left` operations, and returns their number.
fn explore_from(before: &Model, mode: AckMode, path: &mut Vec<Operation>, left: usize) -> u64 {
    let mut count = 0;
    for operation in operations(before, mode, path.len() as u64) {
        let mut model = before.clone();
        let expected = predict(&mut model, &operation);
        let is_closed = expected.starts_with("CLOSED");
        let open = if is_closed { 0 } else { model.close().len() };
        let mut end = server_after(&model, path);
        let actual = play(&mut end, &operation);
        path.push(operation);
        assert_eq!((actual, end.server.unacknowledged()), (expected, open), "{path:?} {before:?}");
        count += 1;
        if left > 1 && !is_closed {
            count += explore_from(&model, mode, path, left - 1);
        }
        path.pop();
    }
    count
}

/// Returns every possible next operation, valid or not. `number` identifies a new delivery.
fn operations(model: &Model, mode: AckMode, number: u64) -> Vec<Operation> {
    let mut all = vec![deliver(number), Operation::Release, Operation::EndOfStream];
    all.extend(
        [Request::Begin(1), Request::Commit(1), Request::Abort(1)]
            .map(|kind| request(kind, "transaction:1\n")),
    );
    all.push(request(Request::Unsubscribe { name: "a".into() }, "id:a\n"));
    all.push(subscribe("a", mode));

    let of_a = |state| model.deliveries(state).filter(|number| *number != 0);
    let mut open = of_a(State::Open);
    let settled_last = model.settled.iter().copied().rfind(|number| *number != 0);
    let (of_b, never_delivered) = (Some(0), Some(999));
    let targets =
        [open.next(), open.last(), settled_last, of_a(State::Held).last(), of_b, never_delivered];
    for number in targets.into_iter().flatten() {
        for nack in [false, true] {
            all.push(settle(model.version, nack, number, None));
            if model.has_transaction(1) {
                all.push(settle(model.version, nack, number, Some(1)));
            }
        }
    }
    all
}

/// Returns an ACK or NACK. Delivery 0 is misidentified on purpose: by subscription `a` on 1.1, and by
/// its `message-id` on 1.2.
fn settle(version: Version, nack: bool, number: u64, transaction: Option<u64>) -> Operation {
    let message_id = format!("m{number}");
    let ack = if number == 0 { message_id.clone() } else { format!("t{number}") };
    let mut lines = match version {
        V1_0 => format!("message-id:{message_id}\n"),
        V1_1 => format!("subscription:a\nmessage-id:{message_id}\n"),
        V1_2 => format!("id:{ack}\n"),
    };
    lines.extend(transaction.map(|id| format!("transaction:{id}\n")));
    let ids = Ids { subscription: "a".into(), message_id, ack };
    request(Request::Settle { nack, ids, transaction }, &lines)
}

fn subscribe(id: &str, mode: AckMode) -> Operation {
    let kind = Request::Subscribe { name: id.into(), destination: "/q".into(), mode };
    request(kind, &format!("id:{id}\ndestination:/q\nack:{mode}\n"))
}

fn request(kind: Request, lines: &str) -> Operation {
    let frame = format!("{}\n{lines}\n\0", kind.command());
    Operation::Request(kind, frame)
}

fn deliver(number: u64) -> Operation {
    let delivery = Delivery::builder("/q").message_id(&format!("m{number}"));
    Operation::Deliver(number, delivery.ack_id(&format!("t{number}")).body("x").build())
}

/// Returns the model's prediction for [`play`].
fn predict(model: &mut Model, operation: &Operation) -> String {
    let newest = model.subscriptions.len().saturating_sub(1);
    match operation {
        Operation::Request(kind, _) => match model.process(kind) {
            Outcome::Event(description) => description,
            Outcome::Aborted(events) => events.join("\n"),
            Outcome::NoEvent => String::new(),
            Outcome::Rejected(..) | Outcome::Malformed => {
                format!("CLOSED Protocol {:?}", model.close())
            }
        },
        Operation::Deliver(number, _) => {
            let subscription = model.subscriptions.last_mut().expect("a subscription");
            subscription.is_confirmed = true;
            let settled = (subscription.mode == AckMode::Auto).then_some(number);
            let (message_id, ack_id) = (format!("m{number}"), format!("t{number}"));
            let delivered = model.deliver(newest, *number, Some(&message_id), Some(&ack_id));
            format!("{:?}", delivered.map(|()| settled).map_err(|_| number))
        }
        Operation::Release => format!("{:?}", model.release(newest)),
        Operation::EndOfStream => format!("CLOSED Eof {:?}", model.close()),
    }
}

/// Runs an operation, and describes its events or its return value.
fn play(end: &mut ServerEnd, operation: &Operation) -> String {
    let newest = end.subscriptions.len() - 1;
    match operation {
        Operation::Request(_, frame) => end.feed(frame),
        Operation::Deliver(number, delivery) => {
            let delivered = end.try_deliver(newest, delivery, *number);
            return format!(
                "{:?}",
                delivered.map(|delivered| delivered.settled).map_err(|refused| refused.value)
            );
        }
        Operation::Release => return format!("{:?}", end.release(newest)),
        Operation::EndOfStream => end.server.handle_eof(),
    }
    let actual = end.events().join("\n");
    // `tests/server` checks which protocol error it is.
    match actual.strip_prefix("CLOSED Protocol(").and_then(|rest| rest.rsplit_once(") ")) {
        Some((_, open)) => format!("CLOSED Protocol {open}"),
        None => actual,
    }
}

/// Replays `path` on a new server. This is the hot loop and each step was checked before, so it skips
/// describing events.
fn server_after(model: &Model, path: &[Operation]) -> ServerEnd {
    let mut end = ServerEnd::new(with_dialect(model.dialect).versions(model.version));
    end.feed("CONNECT\naccept-version:1.0,1.1,1.2\nhost:h\n\n\0");
    end.events();
    end.accept(&ConnectResponse::new("s"));
    for operation in path {
        let newest = end.subscriptions.len().saturating_sub(1);
        match operation {
            Operation::Request(_, frame) => end.feed(frame),
            Operation::Deliver(number, delivery) => {
                drop(end.try_deliver(newest, delivery, *number));
            }
            Operation::Release => drop(end.release(newest)),
            Operation::EndOfStream => end.server.handle_eof(),
        }
        while let Some(event) = end.event() {
            end.keep(event);
            end.confirm();
        }
    }
    end
}
