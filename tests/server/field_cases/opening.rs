//! Faults of real STOMP software in CONNECT and heart-beats.

use stomp_proto::server::ConnectResponse;
use stomp_proto::{HeartBeat, ServerConfig, VersionSet};
use stomp_test::server_end::{ServerEnd, UNSUPPORTED_VERSION};
use stomp_test::{NOTHING, V1_1, V1_2, explained, ms};

fn opened(connect: &str) -> ServerEnd {
    let mut broker = ServerEnd::new(ServerConfig::default());
    broker.feed(connect);
    broker
}

/// Answered with that `heart-beat`; CONNECTED, which is written at 0.
fn beating(connect: &str, ours: HeartBeat) -> (ServerEnd, String) {
    let mut broker = opened(connect);
    assert_eq!(broker.events().len(), 1);
    broker.accept(&ConnectResponse::new("s").heart_beat(ours));
    assert_eq!(broker.events(), NOTHING);
    let connected = broker.written().remove(0);
    (broker, connected)
}

/// The case: CONNECT without accept-version
#[test]
fn a_plain_1_0_client_is_let_in() {
    let mut broker = opened("CONNECT\nlogin:guest\npasscode:guest\n\n\0");
    assert_eq!(broker.events(), ["CONNECT 1.0"]);
    broker.accept(
        &ConnectResponse::new("s").heart_beat(HeartBeat { outgoing: 1000, incoming: 1000 }),
    );
    assert_eq!(broker.written(), ["CONNECTED\nversion:1.0\nsession:s\n\n\0"]);
    assert_eq!((broker.events(), broker.deadline()), (vec![], None), "no heart-beats");
    broker.feed("SEND\ndestination:/q\\n\n\nx\0");
    assert_eq!(broker.events(), ["SEND /q\\n \"x\""], "no escapes");

    let config = ServerConfig::new().versions(VersionSet::of(&[V1_1, V1_2]));
    let mut broker = ServerEnd::new(config);
    broker.feed("CONNECT\nlogin:guest\npasscode:guest\n\n\0");
    assert_eq!(
        broker.events(),
        [
            "CLOSED Protocol(NoCommonVersion { offered: {V1_0}, available: {V1_1, V1_2}, subprotocol: None }) []"
        ]
    );
    assert!(broker.written()[0].starts_with("ERROR\nversion:1.1,1.2\nmessage:"));
    assert!(broker.has_closed_write());
}

/// The case: no common version
#[test]
fn the_error_lists_the_versions_and_the_connection_ends() {
    let mut broker = opened("CONNECT\naccept-version:2.0,2.1\nhost:/\n\n\0");
    assert_eq!(
        broker.events(),
        [
            "CLOSED Protocol(NoCommonVersion { offered: {}, available: {V1_0, V1_1, V1_2}, subprotocol: None }) []"
        ]
    );
    assert_eq!(broker.written(), [UNSUPPORTED_VERSION]);
    assert!(broker.has_closed_write());
}

/// The case: misspelt negotiation header
#[test]
fn what_is_not_accept_version_asks_for_nothing() {
    for header in ["accepted-version", "version", "Accept-Version"] {
        let mut broker = opened(&format!("CONNECT\n{header}:1.2\nhost:/\n\n\0"));
        assert_eq!(broker.events(), ["CONNECT 1.0"]);
        broker.accept(&ConnectResponse::new("s"));
        assert_eq!(broker.written(), ["CONNECTED\nversion:1.0\nsession:s\n\n\0"]);
    }
}

/// The case: STOMP command as alias of CONNECT
#[test]
fn stomp_is_handled_as_connect_is() {
    let head = "accept-version:1.1,1.2\nhost:/\npasscode:a\\tb\n\n\0";
    let answers = ["CONNECT", "STOMP"].map(|command| {
        let mut broker = opened(&format!("{command}\n{head}"));
        assert_eq!(broker.events(), [format!("{command} 1.2")], "no escape in it is undefined");
        broker.accept(&ConnectResponse::new("s"));
        broker.written()
    });
    assert_eq!(answers[0], answers[1]);
    assert_eq!(answers[0], ["CONNECTED\nversion:1.2\nsession:s\nheart-beat:0,0\n\n\0"]);
}

/// The case: frame before CONNECT, or a second CONNECT
#[test]
fn connect_comes_first_and_once() {
    for (frame, command) in [
        ("SEND\ndestination:/queue/foo\n\nhello\0", "Send"),
        ("DISCONNECT\n\n\0", "Disconnect"),
        ("MESSAGE\ndestination:/q\nmessage-id:1\n\nx\0", "Message"),
    ] {
        let mut broker = opened(frame);
        assert_eq!(broker.events(), [format!("CLOSED Protocol(NotConnected({command})) []")]);
        assert_eq!(broker.written(), [broker.refusal("not connected")]);
        assert!(broker.has_closed_write());
    }
    let connect = "CONNECT\naccept-version:1.2\nhost:/\n\n\0";
    let mut broker = opened(&connect.repeat(2));
    assert_eq!(broker.events(), ["CONNECT 1.2"], "one login");
    broker.accept(&ConnectResponse::new("s"));
    assert_eq!(broker.events(), ["CLOSED Protocol(AlreadyConnected(Connect)) []"]);
    assert_eq!(broker.written()[1..], [broker.refusal("already connected")]);
    let mut broker = opened(&format!("{connect}SEND\ndestination:/q\n\nx\0"));
    assert_eq!(broker.events(), ["CONNECT 1.2"]);
    broker.accept(&ConnectResponse::new("s"));
    assert_eq!(broker.events(), ["SEND /q \"x\""], "pipelined frames are fine");
}

/// The case: EOL before CONNECTED
#[test]
fn the_first_byte_of_the_server_is_that_of_connected() {
    let connect = "CONNECT\naccept-version:1.2\nhost:/\nheart-beat:10,10\n\n\0";
    let mut broker = opened(connect);
    assert_eq!(broker.events(), ["CONNECT 1.2"]);
    broker.at(5000);
    assert_eq!(broker.written(), NOTHING);
    broker.accept(&ConnectResponse::new("s").heart_beat(HeartBeat { outgoing: 10, incoming: 0 }));
    broker.at(9000);
    broker.at(9999);
    assert_eq!(broker.take(1), "C");
}

/// The case: session and server are optional; ours always sends `session`, `server` only on request
#[test]
fn the_name_of_the_server_can_be_hidden() {
    let mut broker = opened("CONNECT\naccept-version:1.1\nhost:/\n\n\0");
    assert_eq!(broker.events(), ["CONNECT 1.1"]);
    broker.accept(&ConnectResponse::new("s"));
    assert_eq!(broker.written(), ["CONNECTED\nversion:1.1\nsession:s\nheart-beat:0,0\n\n\0"]);
}

/// The case: silent or slow peer before CONNECT
#[test]
fn the_time_for_connect_is_that_of_the_whole_frame() {
    let connect = "CONNECT\naccept-version:1.2\nhost:/\n\n\0";
    let mut silent = opened("");
    silent.at(10_000);
    assert_eq!(silent.events(), ["CLOSED TimedOut []"]);
    let error = explained("", "connect timeout", "no whole CONNECT within 10000 ms");
    assert_eq!(silent.written(), [error]);

    let mut slow = opened("");
    for (number, byte) in connect.as_bytes().iter().enumerate().take(10) {
        slow.at(1000 * number as u64);
        slow.feed([*byte]);
        assert_eq!(slow.events(), NOTHING);
        assert_eq!(slow.deadline(), Some(10_000), "not put off");
    }
    slow.at(10_000);
    assert_eq!(slow.events(), ["CLOSED TimedOut []"]);

    let mut busy = opened(connect);
    busy.at(20_000);
    assert_eq!(busy.events(), ["CONNECT 1.2"], "it came in time, it is we who were late");
    busy.at(90_000);
    assert_eq!((busy.events(), busy.deadline()), (vec![], None));
}

/// The case: missing header means 0,0
#[test]
fn no_heart_beat_header_no_heart_beats() {
    let ours = HeartBeat { outgoing: 1000, incoming: 1000 };
    let (mut broker, connected) = beating("CONNECT\naccept-version:1.2\nhost:/\n\n\0", ours);
    assert_eq!(connected, "CONNECTED\nversion:1.2\nsession:s\nheart-beat:1000,1000\n\n\0");
    let agreement = broker.server.heart_beat();
    assert_eq!((agreement.outgoing, agreement.incoming), (None, None));
    broker.at(1_000_000);
    assert_eq!((broker.events(), broker.written(), broker.deadline()), (vec![], vec![], None));
}

/// The case: directions mixed up, or no maximum taken
#[test]
fn each_direction_has_its_own_numbers() {
    let connect = "CONNECT\naccept-version:1.2\nhost:/\nheart-beat:1000,5000\n\n\0";
    for (wants, incoming) in [(0, None), (3000, Some(ms(3000)))] {
        let (broker, connected) = beating(connect, HeartBeat { outgoing: 10_000, incoming: wants });
        assert!(connected.contains(&format!("\nheart-beat:10000,{wants}\n")), "{connected}");
        let agreement = broker.server.heart_beat();
        assert_eq!((agreement.outgoing, agreement.incoming), (Some(ms(10_000)), incoming));
    }
}

/// The case: receiver without an error margin; sender too late
#[test]
fn a_late_beat_is_forgiven_and_ours_are_early() {
    let connect = "CONNECT\naccept-version:1.2\nhost:/\nheart-beat:1000,1000\n\n\0";
    let (mut broker, _) = beating(connect, HeartBeat { outgoing: 1000, incoming: 1000 });
    for at in [1005, 2010, 4000, 6490] {
        broker.at(at);
        broker.feed("\n");
        assert_eq!(broker.events(), NOTHING, "{at}");
        broker.written();
    }
    let (mut broker, _) = beating(connect, HeartBeat { outgoing: 1000, incoming: 0 });
    let deadline = broker.deadline().unwrap();
    broker.at(u64::try_from(deadline).unwrap());
    assert_eq!((broker.now, broker.written()), (ms(750), vec!["\n".to_owned()]));
}

/// The case: what counts as activity
#[test]
fn half_a_frame_is_activity_and_the_clocks_are_two() {
    let connect = "CONNECT\naccept-version:1.2\nhost:/\nheart-beat:1000,1000\n\n\0";
    let (mut broker, _) = beating(connect, HeartBeat { outgoing: 1000, incoming: 1000 });
    broker.feed("SEND\ndestination:/q\ncontent-length:100000\n\n");
    let mut beats = 0;
    for turn in 1..=20 {
        broker.feed("x");
        broker.at(600 * turn);
        assert_eq!(broker.events(), NOTHING);
        beats += broker.written().len();
    }
    assert!(beats >= 8, "{beats} in 12 s: what comes in puts off nothing that goes out");
    broker.at(14_499);
    assert_eq!(broker.events(), NOTHING);
    broker.at(14_500);
    let told = broker.events();
    assert_eq!(told, ["CLOSED PeerSilent []"], "12,000 + 2,500: what goes out is no answer");
}

/// The case: server rounds or clamps the interval
#[test]
fn the_server_reckons_with_the_numbers_it_announced() {
    let connect = "CONNECT\naccept-version:1.2\nhost:/\nheart-beat:1999,1500\n\n\0";
    let (mut broker, connected) = beating(connect, HeartBeat { outgoing: 1000, incoming: 1000 });
    assert_eq!(connected, "CONNECTED\nversion:1.2\nsession:s\nheart-beat:1000,1000\n\n\0");
    let agreement = broker.server.heart_beat();
    assert_eq!((agreement.outgoing, agreement.incoming), (Some(ms(1500)), Some(ms(1999))));
    assert_eq!(broker.deadline(), Some(1125), "1500 less a quarter");
}
