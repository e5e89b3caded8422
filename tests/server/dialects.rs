//! Tests each field of `Dialect` on its own, on top of each of the three presets.

use crate::prelude::*;

/// Returns the dialects with which to test one field, each with whether the field is `yes` in it.
///
/// They are the three presets, for which `expected` gives that answer, and each preset with the field
/// flipped. This shows that no other field affects the result.
fn variants<V: Copy>(
    expected: [bool; 3],
    [yes, no]: [V; 2],
    field: fn(&mut Dialect) -> &mut V,
) -> Vec<(Dialect, bool)> {
    let mut variants = Vec::new();
    for (mut dialect, expected) in PRESETS.into_iter().zip(expected) {
        variants.push((dialect, expected));
        *field(&mut dialect) = if expected { no } else { yes };
        variants.push((dialect, !expected));
    }
    variants
}

const ACCEPT_OR_REFUSE: [Tolerance; 2] = [Tolerance::Accept, Tolerance::Refuse];

#[test]
fn the_default_is_lenient() {
    assert_eq!(Dialect::default(), LENIENT);
    let config = ServerConfig::new();
    assert_eq!(config.clone().dialect(LENIENT), config);
    assert_eq!(ServerConfig::default(), config);
}

/// requirement C-023
#[test]
fn dialect_controls_empty_accept_version() {
    let values = [EmptyAcceptVersion::Means1_0, EmptyAcceptVersion::NoVersion];
    let none = "NoCommonVersion { offered: {}, available: {V1_0, V1_1, V1_2}, subprotocol: None }";
    for (dialect, is_accepted) in
        variants([false, true, true], values, |dialect| &mut dialect.empty_accept_version)
    {
        for value in ["", " \t"] {
            let connect = format!("CONNECT\naccept-version:{value}\nhost:h\n\n\0");
            let expected =
                if is_accepted { "CONNECT 1.0" } else { &format!("CLOSED Protocol({none}) []") };
            assert_eq!(ServerEnd::new(with_dialect(dialect)).receive(connect), [expected]);
        }
    }
}

/// requirement C-007
#[test]
fn dialect_controls_missing_host() {
    for (dialect, is_accepted) in
        variants([false, true, true], ACCEPT_OR_REFUSE, |dialect| &mut dialect.missing_host)
    {
        for version in Version::ALL {
            let mut broker = ServerEnd::new(with_dialect(dialect));
            let connect = format!("CONNECT\naccept-version:{version}\n\n\0");
            if is_accepted || version == V1_0 {
                assert_eq!(broker.receive(connect), [format!("CONNECT {version}")]);
            } else {
                broker.refuses_missing_header(connect, "host");
            }
        }
    }
}

/// requirement KQ-20
#[test]
fn dialect_controls_empty_subscription_id() {
    for (dialect, is_accepted) in variants([true, true, false], ACCEPT_OR_REFUSE, |dialect| {
        &mut dialect.empty_subscription_id
    }) {
        for version in Version::ALL {
            let mut broker = ServerEnd::connected_with(with_dialect(dialect), version);
            if is_accepted || version == V1_0 {
                broker.subscribe("", "client");
                broker.unsubscribe("");
            } else {
                broker.refuses_missing_header(
                    "SUBSCRIBE\nid:\ndestination:/q\nack:client\n\n\0",
                    "id",
                );
            }
        }
    }
}

fn assert_needs_1_1(mut broker: ServerEnd, frame: &str, what: &str) {
    let error = format!("NotInVersion {{ what: {what:?}, since: V1_1, version: V1_0 }}");
    let body = broker.refuses(frame, &error, &format!("{what} on STOMP 1.0"));
    assert_eq!(body, format!("{what} needs STOMP 1.1; this connection speaks 1.0"));
}

/// requirement SU-005
#[test]
fn dialect_controls_client_individual_on_1_0() {
    for (dialect, is_accepted) in variants([false, true, true], ACCEPT_OR_REFUSE, |dialect| {
        &mut dialect.client_individual_on_1_0
    }) {
        ServerEnd::subscribed(dialect, V1_1, &["client-individual"]);
        let mut broker = ServerEnd::connected_with(with_dialect(dialect), V1_0);
        if is_accepted {
            broker.subscribe("0", "client-individual");
            let [_, second] = [1, 2].map(|value| broker.deliver(0, value));
            assert_eq!(
                broker.receive(second.ack()),
                ["ACK #0 [2]"],
                "only this message is settled"
            );
        } else {
            let frame = "SUBSCRIBE\ndestination:/q\nack:client-individual\nreceipt:r\n\n\0";
            assert_needs_1_1(broker, frame, "ack mode client-individual");
        }
    }
}

/// requirement NK-004
#[test]
fn dialect_controls_nack_on_1_0() {
    for (dialect, is_accepted) in
        variants([false, true, true], ACCEPT_OR_REFUSE, |dialect| &mut dialect.nack_on_1_0)
    {
        let mut broker = ServerEnd::subscribed(dialect, V1_0, &["client"]);
        let nack = broker.deliver(0, 1).settle("NACK", "receipt:r\n");
        if is_accepted {
            assert_eq!(broker.receive(nack), ["NACK #0 [1]"]);
        } else {
            assert_needs_1_1(broker, &nack, "NACK");
        }
    }
}

/// requirement HB-014
#[test]
fn dialect_controls_heart_beats_on_1_0() {
    let values = [HeartBeatOn1_0::Negotiate, HeartBeatOn1_0::Ignore];
    for (dialect, agrees) in
        variants([false, true, false], values, |dialect| &mut dialect.heart_beat_on_1_0)
    {
        let assert_answers = |theirs: &str, ours: &str, intervals: [Option<u64>; 2]| {
            let mut broker = ServerEnd::awaiting_accept(with_dialect(dialect), V1_0, theirs);
            broker.accept(&ConnectResponse::new("s").heart_beat(beats(2000, 500)));
            assert_eq!(
                broker.written(),
                [format!("CONNECTED\nversion:1.0\nsession:s\n{ours}\n\0")]
            );
            let agreed = broker.server.heart_beat();
            assert_eq!([agreed.outgoing, agreed.incoming], intervals.map(|millis| millis.map(ms)));
        };
        let offer = "heart-beat: 1000,3000\n";
        assert_answers("", "", [None; 2]);
        if agrees {
            assert_answers(offer, "heart-beat:2000,500\n", [Some(3000), Some(1000)]);
        } else {
            assert_answers(offer, "", [None; 2]);
            assert_answers("heart-beat:nonsense\n", "", [None; 2]);
        }
    }
}

/// requirement HB-001
#[test]
fn dialect_controls_whitespace_in_heart_beat() {
    for (dialect, is_accepted) in
        variants([false, true, true], ACCEPT_OR_REFUSE, |dialect| &mut dialect.heart_beat_blanks)
    {
        for value in ["1000, 3000", " 1000,3000", "1000 ,\t3000\t"] {
            if is_accepted {
                let agreed = ServerEnd::with_heart_beats(with_dialect(dialect), value, "2000,500")
                    .server
                    .heart_beat();
                assert_eq!((agreed.outgoing, agreed.incoming), (Some(ms(3000)), Some(ms(1000))));
            } else {
                crate::negotiation::assert_invalid_heart_beat(dialect, value);
            }
        }
    }
}

/// requirements SU-016, KQ-21
#[test]
fn dialect_controls_subscription_header_on_1_0() {
    let values = [SubscriptionOn1_0::IfNamed, SubscriptionOn1_0::Never];
    for (dialect, has_header) in
        variants([true, true, false], values, |dialect| &mut dialect.subscription_on_1_0)
    {
        let cases = [(V1_0, "", false), (V1_1, "id:s\n", true), (V1_0, "id: s\n", has_header)];
        for (version, id, has_header) in cases {
            let mut broker = ServerEnd::connected_with(with_dialect(dialect), version);
            broker.receive(format!("SUBSCRIBE\n{id}destination:/q\n\n\0"));
            broker.confirm();
            assert_eq!(broker.deliver(0, 1).header("subscription"), has_header.then_some("s"));
        }
    }
}

/// requirements SU-002, U-001, KQ-19
#[test]
fn dialect_controls_names_of_subscriptions_without_id() {
    let values = [MissingIdOn1_0::Numbered, MissingIdOn1_0::Unnamed];
    for (dialect, is_id) in
        variants([false, false, true], values, |dialect| &mut dialect.missing_id_on_1_0)
    {
        let receive = |frame: &str| {
            let mut broker = ServerEnd::connected_with(with_dialect(dialect), V1_0);
            for (number, name) in ["auto-1", "auto-2"].into_iter().enumerate() {
                broker.receive("SUBSCRIBE\ndestination:/t\n\n\0");
                broker.confirm();
                let handle = broker.subscriptions[number];
                assert_eq!(broker.server.subscription_name(handle).as_deref(), Some(name));
                assert_eq!(broker.deliver(number, 1).header("subscription"), None);
            }
            broker.receive(frame)
        };
        assert_eq!(receive("UNSUBSCRIBE\ndestination:/t\n\n\0"), ["UNSUBSCRIBE #0"], "the oldest");
        let unsubscribe = "UNSUBSCRIBE\nid:auto-2\n\n\0";
        let same_id = format!("SUBSCRIBE\nid:auto-2\ndestination:/u\n\n\0{unsubscribe}");
        if is_id {
            assert_eq!(receive(&same_id), ["CLOSED Protocol(DuplicateSubscription) []"]);
            assert_eq!(receive(unsubscribe), ["UNSUBSCRIBE #1"]);
        } else {
            assert_eq!(receive(&same_id), ["SUBSCRIBE #2 /u auto", "UNSUBSCRIBE #2"]);
            assert_eq!(receive(unsubscribe), ["CLOSED Protocol(UnknownSubscription) []"]);
        }
    }
}

/// requirements A-010, A-013, KQ-22
#[test]
fn dialect_controls_ack_header_in_auto_mode() {
    let values = [AckInAuto::Written, AckInAuto::Omitted];
    for (dialect, in_auto) in
        variants([false, false, true], values, |dialect| &mut dialect.ack_in_auto)
    {
        for version in Version::ALL {
            let mut broker = ServerEnd::subscribed(dialect, version, &["auto", "client"]);
            for (subscription, has_header) in [(0, in_auto), (1, true)] {
                let message = broker.send(subscription, &plain().with_ack_id("t"), 1);
                assert_eq!(message.header("ack"), (has_header && version == V1_2).then_some("t"));
            }
        }
    }
}

/// requirement A-008
#[test]
fn dialect_controls_ack_scope_on_1_0() {
    let values = [AckScope::Cumulative, AckScope::Individual];
    for (mut dialect, is_cumulative) in
        variants([false, true, false], values, |dialect| &mut dialect.ack_on_1_0)
    {
        dialect.nack_on_1_0 = Tolerance::Accept;
        for (version, command) in [(V1_0, "ACK"), (V1_0, "NACK"), (V1_1, "ACK")] {
            let mut broker = ServerEnd::subscribed(dialect, version, &["client"]);
            let [_, second, _] = [1, 2, 3].map(|value| broker.deliver(0, value));
            let all = if is_cumulative || version == V1_1 { "[1, 2]" } else { "[2]" };
            assert_eq!(broker.receive(second.settle(command, "")), [format!("{command} #0 {all}")]);
        }
    }
}

/// requirement A-002, as `Net::Stomp` sends it
#[test]
fn dialect_controls_ack_without_subscription() {
    for (dialect, is_accepted) in variants([false, true, false], ACCEPT_OR_REFUSE, |dialect| {
        &mut dialect.ack_without_subscription
    }) {
        for command in ["ACK", "NACK"] {
            let mut broker = ServerEnd::subscribed(dialect, V1_1, &["client-individual"; 2]);
            broker.send(1, &with_message_id("m"), 1);
            broker.send(0, &with_message_id("m"), 2);
            let frame = format!("{command}\nmessage-id:m\n\n\0");
            if is_accepted {
                assert_eq!(broker.receive(frame), [format!("{command} #1 [1]")]);
            } else {
                broker.refuses_missing_header(frame, "subscription");
            }
        }
    }
}

/// Sends ACK and NACK with `lines`, which misidentify a delivery. `ID` stands for its `message-id`. A
/// dialect that accepts this must settle it, and any other must fail with `error` and the text `why`.
fn assert_misnamed(
    variants: &[(Dialect, bool)],
    version: Version,
    lines: &str,
    error: &str,
    why: &str,
) {
    for &(dialect, is_accepted) in variants {
        for command in [Command::Ack, Command::Nack] {
            for delivery in [plain(), with_message_id("ID:A").with_ack_id("ID:B")] {
                let mut broker = ServerEnd::subscribed(dialect, version, &["client"; 2]);
                broker.deliver(0, 1);
                let message = broker.send(0, &delivery, 2);
                let lines = lines.replace("ID", message.header("message-id").unwrap());
                let frame = format!("{command}\n{lines}receipt:r\n\n\0");
                if is_accepted {
                    assert_eq!(broker.receive(frame), [format!("{command} #0 [1, 2]")]);
                    assert_eq!(broker.confirm_and_write(), [receipt("r")]);
                } else {
                    let error = format!("{error}({command:?})");
                    let body = broker.refuses(frame, &error, "unknown ack id");
                    assert_eq!(body, why.replace("ACK", command.as_str()));
                }
            }
        }
    }
}

/// requirements A-011, A-002
#[test]
fn dialect_controls_ack_with_wrong_subscription() {
    let variants = variants([false, true, false], ACCEPT_OR_REFUSE, |dialect| {
        &mut dialect.ack_with_wrong_subscription
    });
    let why = "ACK refers to a message of a different subscription";
    for lines in ["subscription:1\nmessage-id:ID\n", "subscription:none\nmessage-id:ID\n"] {
        assert_misnamed(&variants, V1_1, lines, "WrongSubscription", why);
    }
}

#[test]
fn repeated_ack_in_a_transaction_needs_its_subscription_unless_the_dialect_accepts_any() {
    for (tolerance, subscription, is_ignored) in [
        (Tolerance::Refuse, "0", true),
        (Tolerance::Refuse, "1", false),
        (Tolerance::Accept, "1", true),
    ] {
        let dialect = Dialect { ack_with_wrong_subscription: tolerance, ..LENIENT };
        let mut broker = ServerEnd::subscribed(dialect, V1_1, &["client"; 2]);
        let ack = broker.deliver(0, 1).settle("ACK", "transaction:t\n");
        broker.feed("BEGIN\ntransaction:t\n\n\0");
        assert_eq!(broker.receive(&ack), NOTHING);

        let repeat = ack.replace("subscription:0", &format!("subscription:{subscription}"));
        if is_ignored {
            assert_eq!(broker.receive(repeat), NOTHING);
        } else {
            broker.refuses_ack(repeat);
        }
    }
}

/// requirement A-003, for clients written against a broker that uses one value for both ids
#[test]
fn dialect_controls_ack_by_message_id() {
    let variants =
        variants([false, true, false], ACCEPT_OR_REFUSE, |dialect| &mut dialect.ack_by_message_id);
    let why = "ACK must use the ack header of the MESSAGE as its id, not the message-id";
    assert_misnamed(
        &variants,
        V1_2,
        "id:ID\nmessage-id:ID\nsubscription:0\n",
        "AckByMessageId",
        why,
    );
}

/// requirement U-003
#[test]
fn dialect_controls_repeated_unsubscribe() {
    for (dialect, is_accepted) in variants([false, true, false], ACCEPT_OR_REFUSE, |dialect| {
        &mut dialect.unsubscribe_of_ended
    }) {
        let cases = [(V1_0, "id:0"), (V1_0, "destination:/q"), (V1_1, "id:0"), (V1_2, "id:0")];
        for (version, line) in cases {
            let mut broker = ServerEnd::subscribed(dialect, version, &["auto"]);
            let mut frame = format!("UNSUBSCRIBE\n{line}\nreceipt:u\n\n\0");
            assert_eq!(broker.receive(&frame), ["UNSUBSCRIBE #0"]);
            assert_eq!(broker.confirm_and_write(), [receipt("u")]);
            if is_accepted {
                assert_eq!(
                    (broker.receive(&frame), broker.written()),
                    (vec![], vec![receipt("u")])
                );
                broker.subscribe("0", "auto");
                assert_eq!(broker.receive(&frame), ["UNSUBSCRIBE #1"], "the name is in use again");
                frame = format!("UNSUBSCRIBE\n{line}-never\nreceipt:n\n\n\0");
            }
            broker.refuses(frame, "UnknownSubscription", "no such subscription");
        }
    }
}

/// requirement A-009
#[test]
fn dialect_controls_repeated_ack() {
    for (dialect, is_accepted) in
        variants([false, true, false], ACCEPT_OR_REFUSE, |dialect| &mut dialect.ack_of_settled)
    {
        // Ignoring a repeated ACK must not depend on the settings for misidentified deliveries.
        let no = Tolerance::Refuse;
        let exact = Dialect { ack_by_message_id: no, ack_with_wrong_subscription: no, ..dialect };
        for (dialect, version) in
            Version::ALL.map(|version| [(dialect, version), (exact, version)]).concat()
        {
            for delivery in [plain(), with_message_id("m").with_ack_id("t")] {
                let mut broker = ServerEnd::subscribed(dialect, version, &["client"]);
                let mut ack = broker.send(0, &delivery, 1).settle("ACK", "receipt:r\n");
                assert_eq!(broker.receive(&ack), ["ACK #0 [1]"]);
                if is_accepted {
                    assert_eq!(
                        (broker.receive(ack), broker.written()),
                        (vec![], vec![receipt("r")])
                    );
                    ack = "ACK\nid:never\nsubscription:0\nmessage-id:never\n\n\0".into();
                }
                broker.refuses_ack(ack);
            }
        }
    }
}

/// requirements H-011, H-013, H-014, KQ-16 to KQ-18
#[test]
fn dialect_controls_unrepresentable_headers() {
    let all = "lf:a\\nb\ncr:a\\rb\npad: x\na\\cb:v\nplain:p\\\\\n";
    let frame = crate::deliveries::send(V1_2, &format!("destination:/q\n{all}"), "");
    let delivery = Delivery::relay(&frame).build();
    let without_cr = all.replace("cr:a\\rb\n", "");
    let cases = [(V1_0, "plain:p\\\n", 4), (V1_1, &without_cr, 1), (V1_2, all, 0)];
    for (dialect, drops) in variants([false, true, true], ACCEPT_OR_REFUSE, |dialect| {
        &mut dialect.unrepresentable_header
    }) {
        for (version, lines, dropped) in cases {
            let mut broker = ServerEnd::subscribed(dialect, version, &["auto", "client"]);
            if drops || dropped == 0 {
                assert_eq!(broker.try_deliver(0, &delivery, 1).unwrap().dropped_headers, dropped);
                assert!(
                    broker.written().concat().ends_with(&format!("destination:/q\n{lines}\n\0"))
                );
            } else {
                let error = UsageError::HeadersNotCarried(dropped);
                assert_eq!(broker.cannot_deliver(1, &delivery), error.into());
                assert_eq!((broker.written(), broker.server.unacknowledged()), (vec![], 0));
                assert!(broker.wants_read(), "the session goes on");
            }
        }
    }
}

#[test]
fn blank_body_mismatch_and_missing_id_are_accepted_by_their_fields() {
    let other_field = Dialect { nack_on_1_0: Tolerance::Refuse, ..LENIENT };
    for (dialect, expected) in
        [(LENIENT, true), (other_field, true), (SPEC, false), (KUBEMQ, false)]
    {
        for frame in ["SUBSCRIBE\nid:0\ndestination:/q\n\n\n\0", "SUBSCRIBE\ndestination:/q\n\n\0"]
        {
            let events = ServerEnd::connected_with(with_dialect(dialect), V1_2).receive(frame);
            assert_eq!(events == ["SUBSCRIBE #0 /q auto"], expected, "{frame:?}");
        }
        let mut broker = ServerEnd::new(with_dialect(dialect).subprotocol(V1_2));
        let events = broker.receive("CONNECT\naccept-version:1.1\nhost:h\n\n\0");
        assert_eq!(events == ["CONNECT 1.1"], expected);
    }
}
