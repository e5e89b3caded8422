//! An ACK or NACK that a client sends after it has reconnected settles nothing.

use proptest::prelude::*;

use crate::prelude::*;

const OLD: &str = "0123abcd-";
const NEW: &str = "9876fedc-";

fn connected(prefix: &str, dialect: Dialect, version: Version) -> ServerEnd {
    ServerEnd::connected_with(with_dialect(dialect).message_id_prefix(prefix), version)
}

/// Returns a session with one subscription in `mode`, and its first message.
fn consumer(prefix: &str, dialect: Dialect, version: Version, mode: &str) -> (ServerEnd, Message) {
    let mut broker = connected(prefix, dialect, version);
    broker.subscribe("0", mode);
    let message = broker.deliver(0, 1);
    (broker, message)
}

fn old_message(version: Version) -> Message {
    consumer(OLD, LENIENT, version, "client").1
}

#[track_caller]
fn assert_ignored(broker: &mut ServerEnd, message: &Message) {
    let unacknowledged = broker.server.unacknowledged();
    for command in ["ACK", "NACK"] {
        assert_eq!(broker.receive(message.settle(command, "receipt:r\n")), NOTHING);
        assert_eq!(broker.written(), [receipt("r")]);
    }
    assert_eq!(broker.server.unacknowledged(), unacknowledged);
}

/// Returns an ACK with `id` in the header that each version reads.
fn ack_with(id: &str) -> String {
    format!("ACK\nid:{id}\nsubscription:0\nmessage-id:{id}\n\n\0")
}

#[test]
fn prefix_starts_generated_ack_ids() {
    for (prefix, mode, id) in [
        ("", "client", "a1-0"),
        ("", "auto", "c1"),
        ("p-", "client", "p-a1-0"),
        ("p-", "auto", "p-c1"),
    ] {
        assert_eq!(consumer(prefix, KUBEMQ, V1_2, mode).1.header("ack"), Some(id));
    }
}

#[test]
fn generated_ack_id_avoids_a_chosen_one_with_the_same_prefix() {
    let mut broker = connected("p-", LENIENT, V1_2);
    broker.subscribe("0", "client-individual");
    let chosen = broker.send(0, &plain().with_ack_id("p-a2-1"), 1);
    let generated = broker.deliver(0, 2);
    assert_eq!(generated.header("ack"), Some("p-a3-1"));
    let taken = plain().with_ack_id("p-a3-1");
    assert_eq!(broker.cannot_deliver(0, &taken), UsageError::DuplicateAckId.into());
    assert_eq!(broker.receive(generated.ack() + &chosen.ack()), ["ACK #0 [2]", "ACK #0 [1]"]);
}

#[test]
fn late_ack_is_confirmed_and_ignored() {
    for version in Version::ALL {
        let old = old_message(version);
        let mut broker = connected(NEW, LENIENT, version);
        broker.subscribe("0", "client");
        assert_ignored(&mut broker, &old);
        let own = broker.deliver(0, 1);
        assert_ignored(&mut broker, &old);
        assert_eq!(broker.receive(own.ack()), ["ACK #0 [1]"]);
        broker.confirm();
        // A worker that stops unsubscribes first, and then finishes the jobs that it holds.
        broker.unsubscribe("0");
        assert_ignored(&mut broker, &old);
    }
}

#[test]
fn late_ack_is_ignored_by_default() {
    // The sessions share a configuration, as in a server's accept loop.
    let config = ServerConfig::new();
    for version in Version::ALL {
        let [(_, old), (mut broker, own)] = [1, 2].map(|value| {
            let mut broker = ServerEnd::connected_with(config.clone(), version);
            broker.subscribe("0", "client");
            let message = broker.deliver(0, value);
            (broker, message)
        });
        assert_ne!(old.header("message-id"), own.header("message-id"));
        assert_ignored(&mut broker, &old);
        assert_eq!(broker.receive(own.ack()), ["ACK #0 [2]"]);
    }
}

/// The test starts itself twice, as a server that restarts.
#[test]
#[cfg(feature = "std")]
fn default_ids_differ_after_a_restart() {
    if std::env::var_os("PRINT_FIRST_ID").is_some() {
        let mut broker = ServerEnd::connected_with(ServerConfig::new(), V1_2);
        broker.subscribe("0", "client");
        println!("first id: {}", broker.deliver(0, 1).header("ack").unwrap());
        return;
    }
    let first_id = || {
        let mut command = std::process::Command::new(std::env::current_exe().unwrap());
        command.args(["default_ids_differ_after_a_restart", "--nocapture"]);
        let output = command.env("PRINT_FIRST_ID", "1").output().unwrap();
        let output = String::from_utf8(output.stdout).unwrap();
        output.lines().find(|line| line.contains("first id: ")).unwrap().to_owned()
    };
    assert_ne!(first_id(), first_id());
}

#[test]
fn late_ack_is_ignored_if_the_application_chooses_the_message_id() {
    let [(_, old), (mut broker, own)] = [OLD, NEW].map(|prefix| {
        let mut broker = connected(prefix, LENIENT, V1_2);
        broker.subscribe("0", "client");
        let message = broker.send(0, &with_message_id(&format!("job of {prefix}")), 1);
        (broker, message)
    });
    assert_ignored(&mut broker, &old);
    assert_eq!(broker.receive(own.ack()), ["ACK #0 [1]"]);
}

#[test]
fn late_1_2_ack_by_message_id_is_ignored() {
    let ack = ack_with(old_message(V1_2).header("message-id").unwrap());
    let mut broker = consumer(NEW, LENIENT, V1_2, "client").0;
    assert_eq!((broker.receive(ack), broker.server.unacknowledged()), (vec![], 1));
}

#[test]
fn late_1_2_ack_is_ignored_if_a_counter_in_the_prefix_has_grown() {
    let old = consumer("1700-9-", LENIENT, V1_2, "client").1;
    assert_ignored(&mut consumer("1700-10-", LENIENT, V1_2, "client").0, &old);
}

#[test]
fn late_ack_in_auto_mode_is_ignored_like_any_other_in_that_mode() {
    let old = consumer(OLD, KUBEMQ, V1_2, "auto").1;
    assert_ignored(&mut consumer(NEW, KUBEMQ, V1_2, "auto").0, &old);
    connected(NEW, KUBEMQ, V1_2).refuses_ack(old.ack());
    // This dialect writes no such id.
    consumer(NEW, LENIENT, V1_2, "auto").0.refuses_ack(old.ack());
}

#[test]
fn late_ack_is_refused_in_a_transaction() {
    for version in Version::ALL {
        let mut broker = consumer(NEW, LENIENT, version, "client").0;
        assert_eq!(broker.receive("BEGIN\ntransaction:t\n\n\0"), NOTHING);
        broker.refuses_ack(old_message(version).settle("ACK", "transaction:t\n"));
    }
}

#[test]
fn late_ack_is_refused_by_a_strict_dialect_and_without_a_subscription() {
    for version in Version::ALL {
        let ack = old_message(version).ack();
        for mut broker in
            [consumer(NEW, SPEC, version, "client").0, connected(NEW, LENIENT, version)]
        {
            let explanation = broker.refuses(&ack, "UnknownDelivery", "unknown ack id");
            assert!(explanation.contains("ids do not survive a reconnect"), "{explanation}");
        }
    }
}

#[test]
fn mangled_or_invented_id_is_refused() {
    for version in Version::ALL {
        let session = || consumer(NEW, LENIENT, version, "client");
        let own = session().1;
        let own = own.header("ack").or(own.header("message-id")).unwrap();
        let mangled = [
            format!("x{own}"),
            format!("{own}x"),
            format!("'{own}'"),
            format!("{NEW}{own}"),
            own.split_at(1).1.to_owned(),
            own.strip_prefix(NEW).unwrap().to_owned(),
            own.replace("1-0", "2-0"),
        ];
        let invented = ["order-2026-17", "data1-2", "7", "550e8400-e29b-41d4-a716-446655440000"];
        for id in mangled.iter().map(String::as_str).chain(invented) {
            session().0.refuses_ack(ack_with(id));
        }
    }
}

#[test]
fn session_without_a_prefix_takes_no_id_for_a_late_one() {
    for version in Version::ALL {
        consumer("", LENIENT, version, "client").0.refuses_ack(old_message(version).ack());
    }
}

/// One delivery, and what the client does about it.
#[derive(Clone, Copy, Debug)]
struct Step {
    /// The subscription: 0 is in `client` mode, and 1 in `client-individual` mode.
    subscription: usize,
    /// An ACK at once frees the slot, so that the ids of the two sessions overlap in many ways.
    is_acknowledged: bool,
    late_command: &'static str,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = (0..2usize, any::<bool>(), prop::sample::select(vec!["ACK", "NACK"]));
    let step = step.prop_map(|(subscription, is_acknowledged, late_command)| Step {
        subscription,
        is_acknowledged,
        late_command,
    });
    prop::collection::vec(step, 1..20)
}

/// Plays the steps, and receives `replayed` after each delivery. Returns the events, which end with
/// the unacknowledged deliveries, and an ACK or NACK for every message.
fn play(prefix: &str, version: Version, steps: &[Step], replayed: &str) -> (Vec<String>, String) {
    let mut broker = connected(prefix, LENIENT, version);
    broker.subscribe("0", "client");
    broker.subscribe("1", "client-individual");
    let mut events = Vec::new();
    let mut late_frames = String::new();
    for (value, step) in (1..).zip(steps) {
        let message = broker.deliver(step.subscription, value);
        events.extend(broker.receive(replayed));
        if step.is_acknowledged {
            events.extend(broker.receive(message.ack()));
        }
        late_frames += &message.settle(step.late_command, "");
    }
    events.extend(broker.receive_eof());
    (events, late_frames)
}

proptest! {
    #[test]
    fn replaying_one_sessions_acks_into_the_next_changes_nothing(
        version in prop::sample::select(Version::ALL.to_vec()),
        old in "[ac01-]{2}[ac01]",
        new in "[ac01-]{2}[ac01]",
        separator in "[-.]?",
        first in steps(),
        second in steps(),
    ) {
        prop_assume!(old != new);
        let (old, new) = (old + &separator, new + &separator);
        let (_, late_frames) = play(&old, version, &first, "");
        let (undisturbed, _) = play(&new, version, &second, "");
        prop_assert_eq!(play(&new, version, &second, &late_frames).0, undisturbed);
    }
}
