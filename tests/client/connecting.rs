//! CONNECT, and which answers to it are accepted.

use std::assert_matches;

use crate::prelude::*;

fn connect(config: ClientConfig) -> String {
    ClientEnd::unwritten(config).written().concat()
}

fn refused(config: ClientConfig) -> UsageError {
    Client::new(config, ms(0)).expect_err("refused")
}

/// requirements C-018, C-008
#[test]
fn connect_has_sorted_versions_and_a_fixed_header_order() {
    let plain = connect(config());
    assert_eq!(plain, "CONNECT\naccept-version:1.0,1.1,1.2\nhost:h\nheart-beat:0,10000\n\n\0");
    let full = config()
        .header("client-id", "c")
        .header("x", "y:z")
        .heart_beat(beats(5000, 10_000))
        .passcode("p")
        .login("u");
    let expected = "CONNECT\naccept-version:1.0,1.1,1.2\nhost:h\nlogin:u\npasscode:p\n\
                    heart-beat:5000,10000\nclient-id:c\nx:y:z\n\n\0";
    assert_eq!(connect(full), expected);
    assert_eq!(connect(offering(&[V1_0])), "CONNECT\naccept-version:1.0\nheart-beat:0,10000\n\n\0");
    let two = offering(&[V1_2, V1_0]);
    assert_eq!(connect(two), "CONNECT\naccept-version:1.0,1.2\nhost:h\nheart-beat:0,10000\n\n\0");
}

/// requirements C-012, C-039
#[test]
fn stomp_command_can_replace_connect_in_any_version() {
    for versions in [&[V1_0][..], &[V1_2]] {
        let bytes = connect(offering(versions).connect_command(ConnectCommand::Stomp));
        assert!(bytes.starts_with("STOMP\naccept-version:"), "{bytes}");
    }
}

#[test]
fn connect_values_are_escaped_only_on_request() {
    for command in [ConnectCommand::Connect, ConnectCommand::Stomp] {
        let config = config().passcode(r"a\b:c").connect_command(command);
        assert!(connect(config.clone()).contains("\npasscode:a\\b:c\n"));
        assert!(connect(config.escape_connect()).contains("\npasscode:a\\\\b\\cc\n"));
    }
}

#[test]
fn a_header_that_connect_cannot_carry_is_refused() {
    let unrepresentable = |name: &str| {
        let (command, version) = (Command::Connect, V1_2);
        UsageError::Encode(EncodeError::Unrepresentable { name: name.into(), command, version })
    };
    let evil = "x\nclient-id:evil";
    assert_eq!(refused(config().passcode(evil)), unrepresentable("passcode"));
    assert_eq!(refused(config().login(evil)), unrepresentable("login"));
    assert_eq!(refused(ClientConfig::new(evil)), unrepresentable("host"));
    assert_eq!(refused(config().header("k", evil)), unrepresentable("k"));
    assert_eq!(refused(config().header("a:b", "x")), unrepresentable("a:b"));
    assert_eq!(refused(config().header("", "x")), UsageError::Encode(EncodeError::EmptyName));
}

/// requirement C-031
#[test]
fn invalid_configuration_is_refused() {
    assert_eq!(refused(offering(&[])), UsageError::NoVersion);
    assert_eq!(refused(offering(&[V1_2]).subprotocol(V1_1)), UsageError::NoVersion);
    assert_eq!(refused(ClientConfig::without_host()), UsageError::MissingHost);
    assert_eq!(
        connect(ClientConfig::without_host().versions(V1_0)),
        "CONNECT\naccept-version:1.0\nheart-beat:0,10000\n\n\0"
    );
    for owned in
        ["accept-version", "host", "login", "passcode", "heart-beat", "receipt", "content-length"]
    {
        assert_eq!(refused(config().header(owned, "1")), UsageError::OwnedHeader(owned.into()));
    }
}

#[test]
fn connected_has_version_session_server_and_heart_beats() {
    let mut app = ClientEnd::new(config().heart_beat(beats(1000, 5000)));
    assert_eq!(
        (app.client.version(), app.client.heart_beat()),
        (None, HeartBeatIntervals::default())
    );
    let connected = app.receive_connected(
        "CONNECTED\nversion:1.1\nsession:s:1\nserver:x/1 y\nheart-beat:10000,3000\n\n\0",
    );
    assert_eq!(connected.version(), V1_1);
    assert_eq!(connected.session().as_deref(), Some("s:1"));
    assert_eq!(connected.server().as_deref(), Some("x/1 y"));
    assert_eq!(connected.headers().len(), 4);
    assert_eq!(connected.as_frame().command(), Command::Connected);
    assert_eq!(connected.not_renewed(), []);
    let agreement = HeartBeatIntervals { outgoing: Some(ms(3000)), incoming: Some(ms(10_000)) };
    assert_eq!(connected.heart_beat(), agreement);
    assert_eq!((app.client.version(), app.client.heart_beat()), (Some(V1_1), agreement));
    assert_eq!(connected.into_frame().header("session").as_deref(), Some("s:1"));
}

/// requirement F-014
#[test]
fn colon_and_backslash_in_connected_are_literal() {
    let mut app = ClientEnd::new(config());
    let connected = app.receive_connected(
        "CONNECTED\nserver:ActiveMQ/6.0.0\nheart-beat:0,0\nsession:ID:host-1-2:3\\c\nversion:1.2\n\n\0",
    );
    assert_eq!(connected.session().as_deref(), Some("ID:host-1-2:3\\c"));
}

/// requirements C-024, C-025
#[test]
fn a_version_that_was_not_offered_ends_the_session() {
    use VersionMismatch::{Allowed, Fatal};
    let receive = |offer: &[Version], mismatch, line: &str| {
        ClientEnd::new(offering(offer).version_mismatch(mismatch))
            .receive(format!("CONNECTED\n{line}\n\n\0"))
    };
    let not_offered = |version| [format!("CLOSED Protocol(VersionNotOffered({version:?}))")];
    for version in ["1.1", "2.0", "", "1.2 ", " 1.2"] {
        assert_eq!(receive(&[V1_2], Fatal, &format!("version:{version}")), not_offered(version));
    }
    assert_eq!(receive(&Version::ALL, Fatal, "session:abc"), ["CONNECTED 1.0"]);
    assert_eq!(receive(&[V1_1, V1_2], Fatal, "session:abc"), not_offered("1.0"));
    assert_eq!(receive(&[V1_2], Allowed, "version:1.1"), ["CONNECTED 1.1"], "stomp-broker-js");
    assert_eq!(receive(&[V1_0], Allowed, "version:1.1"), ["CONNECTED 1.1"]);
    assert_eq!(receive(&[V1_2], Allowed, "version:1.3"), not_offered("1.3"), "an unknown version");
    assert_eq!(ClientEnd::new(offering(&[V1_2])).receive("CONNECTED\n\n\0"), not_offered("1.0"));
}

/// requirements W-005, W-006
#[test]
fn subprotocol_fixes_the_offered_and_the_accepted_version() {
    let narrowed = |mismatch| config().subprotocol(V1_1).version_mismatch(mismatch);
    let (fatal, allowed) = (narrowed(VersionMismatch::Fatal), narrowed(VersionMismatch::Allowed));
    for config in [&fatal, &allowed] {
        assert_eq!(
            connect(config.clone()),
            "CONNECT\naccept-version:1.1\nhost:h\nheart-beat:0,10000\n\n\0"
        );
        assert_eq!(
            ClientEnd::new(config.clone()).receive("CONNECTED\nversion:1.1\n\n\0"),
            ["CONNECTED 1.1"]
        );
    }
    let other = "CONNECTED\nversion:1.2\n\n\0";
    let error = ProtocolError::SubprotocolMismatch { subprotocol: V1_1, version: V1_2 };
    assert_eq!(ClientEnd::new(fatal).close_reason(other), CloseReason::Protocol(error));
    assert_eq!(ClientEnd::new(allowed).receive(other), ["CONNECTED 1.2"]);
    let v1_0 = config().subprotocol(V1_0);
    assert_eq!(
        connect(v1_0),
        "CONNECT\naccept-version:1.0\nheart-beat:0,10000\n\n\0",
        "host is left out"
    );
}

/// requirement H-019
#[test]
fn connected_of_1_0_is_read_by_the_rules_of_1_0() {
    for version in ["", "version:1.0\n", "version: \t1.0\n"] {
        let mut app = ClientEnd::new(config().heart_beat(beats(0, 1000)));
        let bytes = format!("CONNECTED\n{version}session: \ts \nheart-beat: 500,0\n\nignored\0");
        let connected = app.receive_connected(bytes);
        assert_eq!(connected.version(), V1_0);
        assert_eq!(
            connected.session().as_deref(),
            Some("s "),
            "only leading whitespace is trimmed"
        );
        assert_eq!(connected.heart_beat().incoming, Some(ms(1000)));
        assert_eq!(connected.as_frame().body(), "", "the frame has no body");
    }
    let mut app = ClientEnd::new(config());
    let connected = app.receive_connected("CONNECTED\nversion:1.1\nsession: s\n\n\0");
    assert_eq!(connected.session().as_deref(), Some(" s"), "1.1 trims nothing");
}

/// requirement HB-001
#[test]
fn whitespace_around_heart_beat_numbers_is_ignored() {
    for theirs in ["1000,3000", "1000, 3000", " 1000,3000", "\t1000 , 3000 "] {
        for config in [config(), config().strict()] {
            let app = ClientEnd::with_heart_beats(config.heart_beat(beats(2000, 500)), theirs);
            let agreed = app.client.heart_beat();
            assert_eq!(
                (agreed.outgoing, agreed.incoming),
                (Some(ms(3000)), Some(ms(1000))),
                "{theirs:?}"
            );
        }
    }
}

#[test]
fn line_endings_before_connected_are_skipped_and_its_lines_are_checked() {
    let mut app = ClientEnd::new(config());
    assert_eq!(app.receive("\n\r\n"), NOTHING);
    let connected = app.receive_connected("\nCONNECTED\nversion:1.2\n\n\0");
    assert_eq!((connected.session(), connected.server()), (None, None));
    let mut strict = ClientEnd::new(config().malformed_header(MalformedHeader::Reject));
    assert_eq!(strict.decode_error("\nCONNECTED\nno colon\n\n\0"), DecodeErrorKind::MissingColon);
}

/// requirement H-022
#[test]
fn bytes_after_connected_follow_the_agreed_version() {
    for (version, path) in [("1.0", r"a\nb\rc"), ("1.1", "a\nb\\rc"), ("1.2", "a\nb\rc")] {
        let mut app = ClientEnd::new(config());
        app.feed(format!(
            "CONNECTED\nversion:{version}\n\n\0\
             MESSAGE\nsubscription:s\nmessage-id:1\ndestination:/q\npath:a\\nb\\rc\n\n\0"
        ));
        assert_matches!(app.event(), Some(Event::Connected(_)));
        let Some(Event::Message(message)) = app.event() else { panic!("no message") };
        if version == "1.1" {
            // `\r` is not defined there, so the line is malformed and kept separately.
            assert_eq!(message.headers().get("path"), None);
            assert_eq!(message.as_frame().malformed_headers().count(), 1);
        } else {
            assert_eq!(message.headers().get("path").as_deref(), Some(path));
        }
    }
}

/// requirement C-026
#[test]
fn error_before_connected_is_unescaped_as_the_highest_offered_version() {
    let bytes = "ERROR\nversion:1.0,1.1,1.2\nmessage: bad\\c \\x\\r\\\n\ncontent\0";
    for (offer, message) in
        [(V1_0, "bad\\c \\x\\r\\"), (V1_1, " bad: \\x\\r\\"), (V1_2, " bad: \\x\r\\")]
    {
        let reason = ClientEnd::new(offering(&[offer])).close_reason(bytes);
        let CloseReason::Error { frame, receipt, .. } = reason else { panic!("{reason:?}") };
        assert_eq!(frame.header("message").as_deref(), Some(message), "{offer}");
        assert_eq!(frame.headers().iter().nth(1).unwrap().name(), "message");
        let raw = frame.headers().iter().nth(1).unwrap().raw_value();
        assert!(raw.ends_with(br"bad\c \x\r\"), "the raw value is preserved");
        assert_eq!((&frame.body()[..], receipt), (&b"content"[..], None));
    }
}

/// requirement C-035
#[test]
fn slow_input_does_not_extend_the_connect_timeout() {
    let mut app = ClientEnd::new(limited(|limits| limits.connect_timeout = ms(1000)));
    assert_eq!(app.deadline(), Some(1000));
    for (index, byte) in "CONNECTED\nv".bytes().enumerate() {
        app.feed([byte]);
        assert_eq!(app.events_at(index as u64 * 90), NOTHING);
        assert_eq!(app.deadline(), Some(1000));
    }
    assert_eq!(app.events_at(1000), ["CLOSED TimedOut"]);
}

#[test]
fn connected_in_time_counts_when_polled_late() {
    let mut app = ClientEnd::new(limited(|limits| limits.connect_timeout = ms(1000)));
    app.feed("CONNECTED\nversion:1.2\n\n\0");
    assert_eq!(app.events_at(5000), ["CONNECTED 1.2"]);
    assert_eq!(app.events_at(99_000), NOTHING, "the connect timeout no longer applies");
    assert_eq!(app.deadline(), None);
}

/// requirement C-009
#[test]
fn credentials_are_never_shown() {
    let config = config().login("secret-login").passcode("secret-passcode");
    let config = config.header("authorization", "secret-token");
    let mut app = ClientEnd::unwritten(config.clone());
    let mut shown = vec![format!("{config:?} {:?}", app.client)];
    shown.push(format!("{:?}", app.client.outbox()));
    // The broker echoes the credentials, first in half a frame and then in a whole one.
    app.feed("ERROR\nmessage:no\npasscode:secret-passcode\nauthorization:secret-token\n\n");
    shown.push(format!("{:?}", app.event()));
    shown.push(format!("{:?}", app.client));
    app.feed("\0");
    shown.push(format!("{:?}", app.event()));
    shown.push(format!("{:?}", app.client));
    for (name, bad) in [
        ("login", config.clone().login("secret\n")),
        ("passcode", config.clone().passcode("secret\n")),
        ("x-token", config.header("x-token", "secret\n")),
    ] {
        let error = refused(bad);
        assert!(error.to_string().contains(name));
        shown.push(format!("{error} {error:?}"));
    }
    let shown = shown.concat();
    assert!(shown.contains("ERROR"), "{shown}");
    assert!(!shown.contains("secret"), "{shown}");
}

/// `Debug` shows no bytes, because they can contain credentials.
#[test]
fn debug_shows_the_current_state() {
    let shown = |value: &dyn core::fmt::Debug| format!("{value:?}");
    let mut app = ClientEnd::unwritten(config().login("l").passcode("p"));
    let config = shown(&config().login("l").passcode("p").header("x-token", "t"));
    let start = r#"ClientConfig { host: Some("h"), login: Some("…"), passcode: Some("…"), headers: ["x-token"]"#;
    assert_eq!(config.split(", versions").next(), Some(start));
    let client = "Client { state: Connecting, subscriptions: 0, pending_receipts: 0, .. }";
    assert_eq!(shown(&app.client), client);
    assert_eq!(shown(app.client.outbox()), "Outbox { frames: 1, len: 82, written: 0, .. }");
    let connect = app.client.outbox().next_frame().unwrap();
    assert_eq!(shown(&connect), "OutgoingFrame { len: 82, is_text: true, .. }");
    let connected = app.receive_connected("CONNECTED\nversion:1.2\nserver:s\n\n\0");
    let frame = r#"CONNECTED { headers: {"version": "1.2", "server": "s"}, body: b"" }"#;
    assert_eq!(shown(&connected), frame);
    app.subscribe_to("/a", AckMode::Auto);
    app.subscribe_to("/b", AckMode::Auto);
    for _ in 0..3 {
        let receipt = app.client.next_receipt();
        app.client.send(&SendRequest::new("/q").body("secret").receipt(receipt)).unwrap();
    }
    let client = "Client { state: Connected(V1_2), subscriptions: 2, pending_receipts: 3, .. }";
    assert_eq!(shown(&app.client), client);
    let frame = r#"MESSAGE { headers: {"subscription": "1", "message-id": "m", "ack": "ack-m", "destination": "/q"}, body: b"x" }"#;
    assert_eq!(shown(&app.message(message("1", "m"))), frame);
}
