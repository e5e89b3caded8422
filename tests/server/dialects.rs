//! The table of dialects: each leniency by itself, on each of the three presets.

use stomp_proto::server::{
    AckInAuto, AckScope, ConnectResponse, Delivery, Dialect, HeartBeatOn1_0, MissingIdOn1_0,
    SubscriptionOn1_0, Tolerance,
};
use stomp_proto::{EmptyAcceptVersion, HeartBeat, UsageError};
use stomp_test::server_end::{ServerEnd, refused, speaking};
use stomp_test::{NOTHING, PRESETS, V1_0, V1_1, V1_2, explained, receipt};

use crate::errors::assert_refusal;

/// Runs a row of the table: what the presets say there, and that nothing but its own field says it.
///
/// `expected` is in the order of [`PRESETS`], `outcome` whether it passes under a dialect.
fn row<V: Copy>(
    expected: [bool; 3],
    values: [(V, bool); 2],
    set: impl Fn(&mut Dialect, V),
    outcome: impl Fn(Dialect) -> bool,
) {
    for (mut dialect, expected) in PRESETS.into_iter().zip(expected) {
        assert_eq!(outcome(dialect), expected, "{dialect:?}");
        for (value, expected) in values {
            set(&mut dialect, value);
            assert_eq!(outcome(dialect), expected, "{dialect:?}");
        }
    }
}

const TOLERANCES: [(Tolerance, bool); 2] = [(Tolerance::Accept, true), (Tolerance::Refuse, false)];

#[test]
fn the_default_is_lenient() {
    assert_eq!(Dialect::default(), Dialect::LENIENT);
    let config = stomp_proto::ServerConfig::new();
    assert_eq!(config.clone().dialect(Dialect::LENIENT), config);
    assert_eq!(stomp_proto::ServerConfig::default(), config);
}

/// requirement C-023
#[test]
fn an_empty_accept_version_means_1_0_or_nothing() {
    let values = [(EmptyAcceptVersion::Means1_0, true), (EmptyAcceptVersion::NoVersion, false)];
    row(
        [false, true, true],
        values,
        |it, value| it.empty_accept_version = value,
        |dialect| {
            let told = |value| {
                let mut broker = ServerEnd::new(speaking(dialect));
                broker.feed(format!("CONNECT\naccept-version:{value}\nhost:h\n\n\0"));
                broker.events()
            };
            let first = told("");
            assert_eq!(told(" \t"), first, "blanks list nothing either");
            match &*first[0] {
                "CONNECT 1.0" => true,
                "CLOSED Protocol(NoCommonVersion { offered: {}, available: {V1_0, V1_1, V1_2}, subprotocol: None }) []" => {
                    false
                }
                other => panic!("{other}"),
            }
        },
    );
}

/// requirement C-007
#[test]
fn host_is_required_or_not() {
    row(
        [false, true, true],
        TOLERANCES,
        |it, value| it.missing_host = value,
        |dialect| {
            let mut old = ServerEnd::new(speaking(dialect));
            old.feed("CONNECT\naccept-version:1.0\n\n\0");
            assert_eq!(old.events(), ["CONNECT 1.0"], "1.0 does not know it");
            let outcomes = [V1_1, V1_2].map(|version| {
                let mut broker = ServerEnd::new(speaking(dialect));
                broker.feed(format!("CONNECT\naccept-version:{version}\n\n\0"));
                let (told, written) = (broker.events(), broker.written());
                if written.is_empty() {
                    assert_eq!(told, [format!("CONNECT {version}")]);
                    return true;
                }
                let closed =
                    r#"CLOSED Protocol(MissingHeader { command: Connect, name: "host" }) []"#;
                assert_eq!(
                    (told, written),
                    (vec![closed.to_owned()], vec![broker.refusal("missing host")])
                );
                false
            });
            assert_eq!(outcomes[0], outcomes[1]);
            outcomes[0]
        },
    );
}

/// requirement KQ-20
#[test]
fn an_empty_subscription_id_is_an_id_or_not() {
    let set = |it: &mut Dialect, value| it.empty_subscription_id = value;
    row([true, true, false], TOLERANCES, set, |dialect| {
        let outcomes = [V1_0, V1_1, V1_2].map(|version| {
            let mut broker = ServerEnd::connected_with(speaking(dialect), version);
            broker.feed("SUBSCRIBE\nid:\ndestination:/q\nack:client\n\n\0");
            let told = broker.events();
            if let [subscribed] = &told[..] {
                if subscribed == "SUBSCRIBE #0 /q client" {
                    broker.unsubscribe("");
                    return true;
                }
            }
            let closed = r#"CLOSED Protocol(MissingHeader { command: Subscribe, name: "id" }) []"#;
            assert_eq!(told, [closed]);
            assert_eq!(
                broker.written(),
                ["ERROR\nmessage:invalid subscription\ncontent-type:text/plain\n\
                  content-length:18\n\nid header required\0"]
            );
            false
        });
        assert!(outcomes[0], "on 1.0 it need not have one at all");
        assert_eq!(outcomes[1], outcomes[2]);
        outcomes[1]
    });
}

/// requirement SU-005
#[test]
fn client_individual_on_1_0() {
    let set = |it: &mut Dialect, value| it.client_individual_on_1_0 = value;
    row([false, true, true], TOLERANCES, set, |dialect| {
        let mut broker = ServerEnd::connected_with(speaking(dialect), V1_1);
        broker.subscribe("0", "client-individual");
        let mut broker = ServerEnd::connected_with(speaking(dialect), V1_0);
        broker.feed("SUBSCRIBE\nid:0\ndestination:/q\nack:client-individual\n\n\0");
        let told = broker.events();
        if told == ["SUBSCRIBE #0 /q client-individual"] {
            broker.confirm();
            let messages: Vec<_> = (1..=2).map(|value| broker.deliver(0, value)).collect();
            broker.ack(&messages[1]);
            assert_eq!(broker.events(), ["ACK #0 [2]"], "and it is individual");
            return true;
        }
        let later = r#"what: "ack mode client-individual", since: V1_1, version: V1_0"#;
        assert_eq!(told, [format!("CLOSED Protocol(NotInVersion {{ {later} }}) []")]);
        let message = "ack mode client-individual on STOMP 1.0";
        assert_eq!(broker.written(), [broker.refusal(message)]);
        false
    });
}

/// requirement NK-004
#[test]
fn nack_on_1_0() {
    row(
        [false, true, true],
        TOLERANCES,
        |it, value| it.nack_on_1_0 = value,
        |dialect| {
            let mut broker = ServerEnd::connected_with(speaking(dialect), V1_0);
            broker.subscribe("0", "client");
            let message = broker.deliver(0, 1);
            broker.settle("NACK", &message, "");
            let told = broker.events();
            if told == ["NACK #0 [1]"] {
                return true;
            }
            assert_eq!(
                told,
                [
                    r#"CLOSED Protocol(NotInVersion { what: "NACK", since: V1_1, version: V1_0 }) [1]"#
                ]
            );
            assert_eq!(broker.written(), [broker.refusal("NACK on STOMP 1.0")]);
            false
        },
    );
}

/// requirement HB-014
#[test]
fn heart_beats_on_1_0() {
    let values = [(HeartBeatOn1_0::Negotiate, true), (HeartBeatOn1_0::Ignore, false)];
    row(
        [false, true, false],
        values,
        |it, value| it.heart_beat_on_1_0 = value,
        |dialect| {
            let connected = |line: &str| {
                let mut broker = ServerEnd::new(speaking(dialect));
                broker.feed(format!("CONNECT\n{line}\n\0"));
                assert_eq!(broker.events(), ["CONNECT 1.0"], "{line}");
                let ours = HeartBeat { outgoing: 2000, incoming: 500 };
                broker.accept(&ConnectResponse::new("s").heart_beat(ours));
                let agreement = broker.server.heart_beat();
                (broker.written().remove(0), agreement.outgoing, agreement.incoming)
            };
            let silent = ("CONNECTED\nversion:1.0\nsession:s\n\n\0".to_owned(), None, None);
            assert_eq!(connected(""), silent, "nobody speaks of them");
            let agreed = connected("heart-beat: 1000,3000\n");
            if agreed == silent {
                assert_eq!(connected("heart-beat:nonsense\n"), silent, "not even looked at");
                return false;
            }
            let line = "CONNECTED\nversion:1.0\nsession:s\nheart-beat:2000,500\n\n\0".to_owned();
            let [outgoing, incoming] = [3000, 1000].map(stomp_test::ms);
            assert_eq!(agreed, (line, Some(outgoing), Some(incoming)));
            true
        },
    );
}

/// requirement HB-001
#[test]
fn blanks_around_heart_beat_numbers_pass_or_not() {
    let set = |it: &mut Dialect, value| it.heart_beat_blanks = value;
    row([false, true, true], TOLERANCES, set, |dialect| {
        let values = ["1000, 3000", " 1000,3000", "1000 ,\t3000\t"];
        let outcomes = values.map(|value| {
            let mut broker = ServerEnd::new(speaking(dialect));
            broker.feed(format!("CONNECT\naccept-version:1.2\nhost:h\nheart-beat:{value}\n\n\0"));
            let told = broker.events();
            if told == ["CONNECT 1.2"] {
                let ours = HeartBeat { outgoing: 2000, incoming: 500 };
                broker.accept(&ConnectResponse::new("s").heart_beat(ours));
                let connected = "CONNECTED\nversion:1.2\nsession:s\nheart-beat:2000,500\n\n\0";
                assert_eq!(broker.written(), [connected], "none is written");
                let agreement = broker.server.heart_beat();
                let agreed = [agreement.outgoing, agreement.incoming];
                assert_eq!(agreed, [3000, 1000].map(|it| Some(stomp_test::ms(it))));
                return true;
            }
            let closed =
                r#"CLOSED Protocol(InvalidHeader { command: Connect, name: "heart-beat", line: 3 }) []"#;
            assert_eq!(told, [closed]);
            assert_eq!(broker.written(), [broker.refusal("invalid heart-beat")]);
            false
        });
        assert_eq!(outcomes, [outcomes[0]; 3]);
        outcomes[0]
    });
}

/// requirements SU-016, KQ-21
#[test]
fn the_subscription_of_a_1_0_message() {
    let values = [(SubscriptionOn1_0::IfNamed, true), (SubscriptionOn1_0::Never, false)];
    row(
        [true, true, false],
        values,
        |it, value| it.subscription_on_1_0 = value,
        |dialect| {
            let header = |version, id: &str| {
                let mut broker = ServerEnd::connected_with(speaking(dialect), version);
                broker.feed(format!("SUBSCRIBE\n{id}destination:/q\n\n\0"));
                assert_eq!(broker.events(), ["SUBSCRIBE #0 /q auto"]);
                broker.confirm();
                broker.deliver(0, 1).header("subscription").map(ToOwned::to_owned)
            };
            assert_eq!(header(V1_0, ""), None, "the client gave no id");
            assert_eq!(header(V1_1, "id:s\n").as_deref(), Some("s"));
            match header(V1_0, "id: s\n").as_deref() {
                Some("s") => true,
                None => false,
                other => panic!("{other:?}"),
            }
        },
    );
}

/// requirements SU-002, U-001, KQ-19
#[test]
fn what_a_subscription_without_an_id_is_known_by() {
    let values = [(MissingIdOn1_0::Numbered, true), (MissingIdOn1_0::Unnamed, false)];
    row(
        [false, false, true],
        values,
        |it, value| it.missing_id_on_1_0 = value,
        |dialect| {
            let connected = || {
                let mut broker = ServerEnd::connected_with(speaking(dialect), V1_0);
                broker.feed("SUBSCRIBE\ndestination:/t\n\n\0SUBSCRIBE\ndestination:/t\n\n\0");
                assert_eq!(broker.events(), ["SUBSCRIBE #0 /t auto", "SUBSCRIBE #1 /t auto"]);
                broker.confirm();
                broker.confirm();
                for (number, name) in ["auto-1", "auto-2"].into_iter().enumerate() {
                    let handle = broker.subscriptions[number];
                    assert_eq!(broker.server.subscription_name(handle).as_deref(), Some(name));
                    let message = broker.deliver(number, 1);
                    assert_eq!(message.header("subscription"), None, "the client gave no id");
                }
                broker
            };
            let mut broker = connected();
            broker.feed("UNSUBSCRIBE\ndestination:/t\n\n\0");
            assert_eq!(broker.events(), ["UNSUBSCRIBE #0"], "the first");
            let mut broker = connected();
            broker.feed("SUBSCRIBE\nid:auto-2\ndestination:/u\n\n\0");
            let is_in_use = broker.events() == ["CLOSED Protocol(DuplicateSubscription) []"];
            let mut broker = connected();
            broker.feed("UNSUBSCRIBE\nid:auto-2\n\n\0");
            let ends = broker.events() == ["UNSUBSCRIBE #1"];
            assert_eq!(is_in_use, ends);
            ends
        },
    );
}

/// requirements A-010, A-013, KQ-22
#[test]
fn the_ack_of_a_1_2_message_in_auto_mode() {
    let values = [(AckInAuto::Written, true), (AckInAuto::Omitted, false)];
    row(
        [false, false, true],
        values,
        |it, value| it.ack_in_auto = value,
        |dialect| {
            let chosen = Delivery::builder("/q").body("x").build().with_ack_id("t");
            let header = |version, mode| {
                let mut broker = ServerEnd::connected_with(speaking(dialect), version);
                broker.subscribe("0", mode);
                broker.send(0, &chosen, 1).header("ack").map(ToOwned::to_owned)
            };
            for version in [V1_0, V1_1] {
                assert_eq!(header(version, "auto"), None, "1.2 alone has it");
            }
            assert_eq!(header(V1_2, "client").as_deref(), Some("t"));
            match header(V1_2, "auto").as_deref() {
                Some("t") => true,
                None => false,
                other => panic!("{other:?}"),
            }
        },
    );
}

/// requirement A-008
#[test]
fn what_an_ack_covers_in_the_client_mode_of_1_0() {
    let values = [(AckScope::Cumulative, true), (AckScope::Individual, false)];
    row(
        [false, true, false],
        values,
        |it, value| it.ack_on_1_0 = value,
        |mut dialect| {
            dialect.nack_on_1_0 = Tolerance::Accept;
            let settled = |version, command: &str| {
                let mut broker = ServerEnd::connected_with(speaking(dialect), version);
                broker.subscribe("0", "client");
                let messages: Vec<_> = (1..=3).map(|value| broker.deliver(0, value)).collect();
                broker.settle(command, &messages[1], "");
                broker.events().remove(0)
            };
            assert_eq!(settled(V1_1, "ACK"), "ACK #0 [1, 2]", "the later versions say it");
            let (ack, nack) = (settled(V1_0, "ACK"), settled(V1_0, "NACK"));
            match (&*ack, &*nack) {
                ("ACK #0 [1, 2]", "NACK #0 [1, 2]") => true,
                ("ACK #0 [2]", "NACK #0 [2]") => false,
                other => panic!("{other:?}"),
            }
        },
    );
}

/// requirement A-002, as `Net::Stomp` sends it
#[test]
fn an_ack_of_1_1_without_subscription() {
    let set = |it: &mut Dialect, value| it.ack_without_subscription = value;
    row([false, true, false], TOLERANCES, set, |dialect| {
        let outcomes = ["ACK", "NACK"].map(|command| {
            let mut broker = ServerEnd::connected_with(speaking(dialect), V1_1);
            broker.subscribe("0", "client-individual");
            broker.subscribe("1", "client-individual");
            let delivery = Delivery::builder("/q").message_id("m").body("x").build();
            broker.send(1, &delivery, 1);
            broker.send(0, &delivery, 2);
            broker.feed(format!("{command}\nmessage-id:m\n\n\0"));
            let told = broker.events();
            if told == [format!("{command} #1 [1]")] {
                return true;
            }
            assert!(told[0].ends_with(r#"name: "subscription" }) [1, 2]"#), "{told:?}");
            assert_eq!(broker.written(), [broker.refusal("missing subscription")]);
            false
        });
        assert_eq!(outcomes[0], outcomes[1]);
        outcomes[0]
    });
}

/// requirement A-002
#[test]
fn an_ack_of_1_1_whose_subscription_fits_none() {
    let set = |it: &mut Dialect, value| it.ack_with_wrong_subscription = value;
    row([false, true, false], TOLERANCES, set, |dialect| {
        let mut outcomes = Vec::new();
        for (command, name) in [("ACK", "Ack"), ("NACK", "Nack")] {
            // One that there is, of another message, and one that there never was.
            for subscription in ["1", "none"] {
                let mut broker = ServerEnd::connected_with(speaking(dialect), V1_1);
                broker.subscribe("0", "client");
                broker.subscribe("1", "client");
                let ours = broker.deliver(0, 1);
                let id = ours.header("message-id").unwrap();
                let lines = format!("subscription:{subscription}\nmessage-id:{id}\nreceipt:r\n");
                broker.feed(format!("{command}\n{lines}\n\0"));
                let told = broker.events();
                if told == [format!("{command} #0 [1]")] {
                    broker.confirm();
                    assert_eq!(broker.written(), [receipt("r")]);
                    outcomes.push(true);
                    continue;
                }
                assert_eq!(told, [format!("CLOSED Protocol(WrongSubscription({name})) [1]")]);
                let why = format!(
                    "message-id of {command} is of an open delivery, but not of the subscription \
                     that it names"
                );
                let error = explained("receipt-id:r\n", "unknown ack id", &why);
                assert_eq!(broker.written(), [error]);
                outcomes.push(false);
            }
        }
        assert_eq!(outcomes, [outcomes[0]; 4]);
        outcomes[0]
    });
}

/// requirement A-009: the ACK names a delivery that a transaction holds, not the other one.
#[test]
fn an_ack_of_a_held_delivery_settles_no_namesake() {
    let named = Delivery::builder("/q").message_id("m").build();
    let mut broker = ServerEnd::connected(V1_1);
    broker.subscribe("0", "client-individual");
    broker.subscribe("1", "client-individual");
    broker.send(0, &named, 1);
    broker.send(1, &named, 2);
    let ack = "ACK\nsubscription:0\nmessage-id:m\n";
    broker.feed(format!("BEGIN\ntransaction:t\n\n\0{ack}transaction:t\n\n\0{ack}\n\0"));
    assert_eq!(broker.events(), ["CLOSED Protocol(UnknownDelivery) [1, 2]"]);
}

/// requirement A-009
#[test]
fn a_message_id_alone_names_a_delivery_only_if_no_other_open_one_has_it() {
    for (version, subscription, error) in
        [(V1_1, "subscription:none\nmessage-", "WrongSubscription"), (V1_2, "", "AckByMessageId")]
    {
        let ack = format!("ACK\n{subscription}id:m\n\n\0");
        let named = Delivery::builder("/q").message_id("m").build();
        let mut broker = ServerEnd::connected(version);
        broker.subscribe("0", "client-individual");
        broker.subscribe("1", "client-individual");
        broker.send(0, &named, 1);
        broker.send(1, &named, 2);
        broker.feed(&ack);
        assert_eq!(broker.events(), [format!("CLOSED Protocol({error}(Ack)) [1, 2]")]);

        // One of the two is settled: then it is clear; and once that is settled it is late.
        let mut broker = ServerEnd::connected(version);
        broker.subscribe("0", "client-individual");
        broker.subscribe("1", "client-individual");
        let first = broker.send(0, &named, 1);
        broker.send(1, &named, 2);
        broker.ack(&first);
        assert_eq!(broker.events(), ["ACK #0 [1]"]);
        broker.feed(&ack);
        assert_eq!(broker.events(), ["ACK #1 [2]"]);
        broker.feed(ack.replace("\n\n\0", "\nreceipt:late\n\n\0"));
        assert_eq!((broker.events(), broker.written()), (vec![], vec![receipt("late")]));
        broker.feed(ack.replace("id:m", "id:never"));
        assert!(broker.events()[0].starts_with("CLOSED Protocol(UnknownDelivery)"));
    }
}

/// requirement A-003, as clients do for which one broker writes one value into both
#[test]
fn an_ack_of_1_2_by_the_message_id() {
    let set = |it: &mut Dialect, value| it.ack_by_message_id = value;
    row([false, true, false], TOLERANCES, set, |dialect| {
        let outcomes = [("ACK", "Ack"), ("NACK", "Nack")].map(|(command, name)| {
            let mut broker = ServerEnd::connected_with(speaking(dialect), V1_2);
            broker.subscribe("0", "client");
            broker.deliver(0, 1);
            let message = broker.deliver(0, 2);
            let id = message.header("message-id").unwrap();
            broker.feed(format!(
                "{command}\nid:{id}\nmessage-id:{id}\nsubscription:0\nreceipt:k\n\n\0"
            ));
            let told = broker.events();
            if told == [format!("{command} #0 [1, 2]")] {
                broker.confirm();
                assert_eq!(broker.written(), [receipt("k")]);
                return true;
            }
            assert_eq!(told, [format!("CLOSED Protocol(AckByMessageId({name})) [1, 2]")]);
            let why = format!(
                "id of {command} is the message-id of an open delivery, but has to be what the \
                 ack header of its MESSAGE says"
            );
            let error = explained("receipt-id:k\n", "unknown ack id", &why);
            assert_eq!(broker.written(), [error]);
            false
        });
        assert_eq!(outcomes[0], outcomes[1]);
        outcomes[0]
    });
}

/// requirement U-003
#[test]
fn unsubscribe_of_what_has_ended() {
    let set = |it: &mut Dialect, value| it.unsubscribe_of_ended = value;
    row([false, true, false], TOLERANCES, set, |dialect| {
        let outcomes = [
            (V1_0, "id:a\n", "id:b\n"),
            (V1_0, "destination:/q\n", "destination:/r\n"),
            (V1_1, "id:a\n", "id:b\n"),
            (V1_2, "id:a\n", "id:b\n"),
        ]
        .map(|(version, line, never)| {
            let mut broker = ServerEnd::connected_with(speaking(dialect), version);
            broker.subscribe("a", "auto");
            broker.feed(format!("UNSUBSCRIBE\n{line}\n\0"));
            assert_eq!(broker.events(), ["UNSUBSCRIBE #0"]);
            broker.confirm();
            broker.feed(format!("UNSUBSCRIBE\n{line}receipt:u\n\n\0"));
            let told = broker.events();
            if told == NOTHING {
                assert_eq!(broker.written(), [receipt("u")], "its RECEIPT, and no event");
                // Used again, it ends what it is of now.
                broker
                    .feed(format!("SUBSCRIBE\nid:a\ndestination:/q\n\n\0UNSUBSCRIBE\n{line}\n\0"));
                assert_eq!(broker.events(), ["SUBSCRIBE #1 /q auto", "UNSUBSCRIBE #1"]);
                broker.feed(format!("UNSUBSCRIBE\n{never}receipt:n\n\n\0"));
                assert_eq!(broker.events(), ["CLOSED Protocol(UnknownSubscription) []"]);
                assert_eq!(broker.written(), [broker.refusal_for("n", "no such subscription")]);
                return true;
            }
            assert_eq!(told, ["CLOSED Protocol(UnknownSubscription) []"]);
            assert_eq!(broker.written(), [broker.refusal_for("u", "no such subscription")]);
            false
        });
        assert_eq!(outcomes, [outcomes[0]; 4]);
        outcomes[0]
    });
}

/// requirement A-009
#[test]
fn an_ack_of_what_is_settled() {
    row(
        [false, true, false],
        TOLERANCES,
        |it, value| it.ack_of_settled = value,
        |dialect| {
            let mut broker = ServerEnd::connected_with(speaking(dialect), V1_2);
            broker.subscribe("0", "client");
            let message = broker.deliver(0, 1);
            broker.ack(&message);
            assert_eq!(broker.events(), ["ACK #0 [1]"]);
            broker.settle("NACK", &message, "receipt:r\n");
            let (told, written) = (broker.events(), broker.written());
            if told == NOTHING {
                assert_eq!(written, [receipt("r")]);
                broker.feed("ACK\nid:never\n\n\0");
                assert_eq!(broker.events(), ["CLOSED Protocol(UnknownDelivery) []"]);
                return true;
            }
            assert_eq!(told, ["CLOSED Protocol(UnknownDelivery) []"]);
            assert_refusal(&written, &broker, "receipt-id:r\n", "unknown ack id");
            false
        },
    );
}

/// requirements H-013, KQ-17
#[test]
fn a_header_that_the_version_cannot_carry() {
    let set = |it: &mut Dialect, value| it.unrepresentable_header = value;
    row([false, true, true], TOLERANCES, set, |dialect| {
        let delivery = Delivery::builder("/q").header("k", "a\rb").header("l", "v").build();
        let mut broker = ServerEnd::connected_with(speaking(dialect), V1_2);
        broker.subscribe("0", "auto");
        assert_eq!(broker.send(0, &delivery, 1).header("k"), Some("a\\rb"));
        let mut broker = ServerEnd::connected_with(speaking(dialect), V1_1);
        broker.subscribe("0", "auto");
        match broker.try_deliver(0, &delivery, 1) {
            Ok(delivered) => {
                assert_eq!(delivered.dropped_headers, 1);
                let dropped = "MESSAGE\nsubscription:0\nmessage-id:1\ndestination:/q\nl:v\n\n\0";
                assert_eq!(broker.written(), [dropped]);
                true
            }
            no => {
                assert_eq!(refused(no, 1), UsageError::HeadersNotCarried(1).into());
                assert_eq!(broker.written(), NOTHING);
                assert!(broker.wants_read(), "the session goes on");
                false
            }
        }
    });
}
