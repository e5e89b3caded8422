//! The client over WebSocket, against a scripted broker.

use std::assert_matches;
use std::io::Write;
use std::net::{Shutdown, TcpStream};
use std::thread;

use stomp_proto::CloseReason;
use tungstenite::handshake::server::{ErrorResponse, Request, Response};
use tungstenite::http::HeaderValue;
use tungstenite::{Message, WebSocket, accept_hdr};

use crate::launch;
use crate::limits::close_kinds;
use crate::login::{NO_SESSION, can_discard_input};
use stomp_test::peer::{CloseKind, assert_ended, close_as};
use stomp_test::process::{End, Program};

const CONNECTED: &str = "CONNECTED\nversion:1.2\nheart-beat:1000,1000\n\n\0";
const NEWS: &str = "MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/topic/news\n\nnews\0";

const EOF: &str = "peer closed the connection";
const LOST: &str = "connection was lost";

/// The stage of the session at which the broker stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SessionStage {
    Accepted,
    Upgraded,
    ConnectRead,
    Connected,
    SubscribeRead,
    MidFrame,
}

const SESSION_STAGES: [SessionStage; 6] = [
    SessionStage::Accepted,
    SessionStage::Upgraded,
    SessionStage::ConnectRead,
    SessionStage::Connected,
    SessionStage::SubscribeRead,
    SessionStage::MidFrame,
];

#[test]
fn websocket_client_answers_a_close_frame() {
    let (program, mut broker) = upgrade(Some("v12.stomp"));
    play(&mut broker, SessionStage::SubscribeRead);
    broker.send(Message::text(NEWS)).unwrap();
    broker.send(Message::binary(NEWS.as_bytes())).unwrap();
    broker.close(None).unwrap();
    // Heart-beats may come before the answer.
    while !matches!(broker.read(), Ok(Message::Close(_))) {}
    // The program must exit although the broker keeps its socket open.
    let end = program.end();
    assert_eq!(end.stdout, [r#"b"news""#, r#"b"news""#, EOF]);
    assert_eq!((end.status, end.stderr.as_str()), (Some(0), ""));
    assert_ended(broker.get_mut());
}

#[test]
fn websocket_client_closes_after_an_error() {
    let (program, mut broker) = upgrade(Some("v12.stomp"));
    play(&mut broker, SessionStage::ConnectRead);
    broker.send(Message::text("ERROR\nmessage:no\n\n\0")).unwrap();
    assert_matches!(broker.read(), Ok(Message::Close(_)));
    let _ = broker.flush();
    drop(broker);
    assert_prints(&program.end(), false, &[r#"broker reported "no""#], "an ERROR");
}

#[test]
fn websocket_client_reports_a_version_that_differs_from_the_subprotocol() {
    let (program, mut broker) = upgrade(Some("v11.stomp"));
    play(&mut broker, SessionStage::ConnectRead);
    broker.send(Message::text("CONNECTED\nversion:1.2\n\n\0")).unwrap();
    // If the broker stays silent, as in the full run, the program waits for its close timeout.
    if stomp_test::quick_or_full(true, false) {
        assert_matches!(broker.read(), Ok(Message::Close(_)));
        let _ = broker.flush();
        broker.get_mut().shutdown(Shutdown::Write).unwrap();
    }
    let end = program.end();
    assert_eq!((end.status, end.stdout.len()), (Some(1), 1), "{end:?}");
    assert!(
        end.stdout[0].starts_with("protocol error: ") && end.stdout[0].contains("1.2"),
        "{end:?}"
    );
    assert_ended(broker.get_mut());
}

/// RFC 6455, 4.1: a subprotocol that was not offered fails the connection. The library also refuses an
/// answer without a subprotocol.
#[test]
fn websocket_client_refuses_a_wrong_subprotocol() {
    for (answer, stderr) in [
        (Some("v13.stomp"), "InvalidSubProtocol"),
        (Some("mqtt"), "InvalidSubProtocol"),
        (None, "NoSubProtocol"),
    ] {
        let (program, mut broker) = upgrade(answer);
        let end = program.end();
        assert_eq!((end.status, end.stdout.len()), (Some(1), 0), "{answer:?}: {end:?}");
        assert!(end.stderr.contains(stderr), "{answer:?}: {end:?}");
        assert_ended(broker.get_mut());
    }
}

#[test]
fn websocket_client_exits_however_the_broker_closes() {
    let _files = crate::limits::reserve_files();
    for how in close_kinds() {
        thread::scope(|scope| {
            for stage in SESSION_STAGES {
                scope.spawn(move || run(stage, how));
            }
        });
    }
    thread::scope(|scope| {
        for stage in SESSION_STAGES
            .into_iter()
            .filter(|stage| (SessionStage::Upgraded..SessionStage::MidFrame).contains(stage))
        {
            scope.spawn(move || run_close_frame(stage));
        }
    });
}

fn run(stage: SessionStage, how: CloseKind) {
    let case = format!("{stage:?}, {how:?}");
    let (program, socket) = if stage == SessionStage::Accepted {
        start()
    } else {
        let (program, mut broker) = upgrade(Some("v12.stomp"));
        play(&mut broker, stage);
        (program, broker.get_mut().try_clone().unwrap())
    };
    let open_socket = close_as(socket, how).unwrap();
    let end = program.end();
    let had_session = if stage == SessionStage::Connected && can_discard_input(how) {
        end.is_success()
    } else {
        stage >= SessionStage::Connected
    };
    let has_missed_upgrade =
        stage == SessionStage::Upgraded && can_discard_input(how) && end.stdout.is_empty();
    match how {
        _ if stage == SessionStage::Accepted || has_missed_upgrade => {
            assert_eq!((end.status, end.stdout.len()), (Some(1), 0), "{case}: {end:?}");
            assert!(!end.stderr.is_empty(), "{case}");
        }
        CloseKind::Silence if stage < SessionStage::Connected => {
            assert_prints(&end, had_session, &[&CloseReason::TimedOut.to_string()], &case);
        }
        CloseKind::Silence => {
            assert_prints(&end, had_session, &[&CloseReason::PeerSilent.to_string()], &case);
        }
        // A WebSocket that ends without a Close frame counts as lost.
        CloseKind::Close | CloseKind::Reset | CloseKind::HalfClose => {
            assert_prints(&end, had_session, &[LOST], &case);
        }
    }
    if let Some(mut socket) = open_socket {
        assert_ended(&mut socket);
    }
}

/// The broker sends a Close frame, and then neither reads nor closes its socket.
fn run_close_frame(stage: SessionStage) {
    let (program, mut broker) = upgrade(Some("v12.stomp"));
    play(&mut broker, stage);
    broker.close(None).unwrap();
    // If the Close arrives before CONNECT or SUBSCRIBE is written, that write fails.
    let has_output = matches!(stage, SessionStage::Upgraded | SessionStage::Connected);
    let reasons: &[&str] = if has_output { &[EOF, LOST] } else { &[EOF] };
    let had_session = stage >= SessionStage::Connected;
    assert_prints(&program.end(), had_session, reasons, &format!("{stage:?}, a Close frame"));
    assert_ended(broker.get_mut());
}

/// Acts as the broker until the session reaches `stage`.
fn play(broker: &mut WebSocket<TcpStream>, stage: SessionStage) {
    if stage >= SessionStage::ConnectRead {
        let connect = read_frame(broker);
        assert!(connect.starts_with("CONNECT\n"), "{connect:?}");
        assert!(connect.contains("\nhost:/\n"), "{connect:?}");
    }
    if stage >= SessionStage::Connected {
        broker.send(Message::text(CONNECTED)).unwrap();
    }
    if stage >= SessionStage::SubscribeRead {
        assert!(read_frame(broker).starts_with("SUBSCRIBE\n"));
    }
    if stage >= SessionStage::MidFrame {
        // The first 7 bytes of a text message of 100 bytes.
        broker.get_mut().write_all(b"\x81\x64MESSAGE").unwrap();
    }
}

/// Returns the next message that is not a heart-beat.
fn read_frame(broker: &mut WebSocket<TcpStream>) -> String {
    loop {
        let frame = broker.read().unwrap().into_text().unwrap();
        if frame.as_str() != "\n" {
            return frame.as_str().to_owned();
        }
    }
}

/// Asserts that the program printed one of these reasons and nothing else, and that it failed only
/// if it had no session.
fn assert_prints(end: &End, had_session: bool, reasons: &[&str], case: &str) {
    let expected = if had_session { (Some(0), "") } else { (Some(1), NO_SESSION) };
    assert_eq!((end.status, end.stderr.as_str()), expected, "{case}");
    let [reason] = &end.stdout[..] else { panic!("{case}: {:?}", end.stdout) };
    assert!(reasons.contains(&reason.as_str()), "{case}: {reason}");
}

/// Starts the program, and accepts its WebSocket handshake with this subprotocol.
fn upgrade(subprotocol: Option<&'static str>) -> (Program, WebSocket<TcpStream>) {
    let answer = |request: &Request, mut response: Response| -> Result<_, ErrorResponse> {
        assert_eq!(request.headers()["Sec-WebSocket-Protocol"], "v12.stomp, v11.stomp, v10.stomp");
        if let Some(name) = subprotocol {
            let name = HeaderValue::from_static(name);
            response.headers_mut().insert("Sec-WebSocket-Protocol", name);
        }
        Ok(response)
    };
    let (program, socket) = start();
    (program, accept_hdr(socket, answer).expect("an upgrade"))
}

/// Starts the program and accepts its connection.
fn start() -> (Program, TcpStream) {
    let (listener, address) = launch::listen();
    let program = Program::start(env!("CARGO_BIN_EXE_websocket"), &format!("ws://{address}/ws"));
    (program, launch::accept(&listener))
}
