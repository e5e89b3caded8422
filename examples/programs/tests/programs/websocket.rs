//! The client over WebSocket, against a scripted broker.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::thread;

use stomp_proto::CloseReason;
use tungstenite::handshake::server::{ErrorResponse, Request, Response};
use tungstenite::http::HeaderValue;
use tungstenite::{Message, WebSocket, accept_hdr};

use crate::limits::ways_to_leave;
use stomp_test::peer::{CloseKind, LIMIT, assert_ended, close_as};
use stomp_test::process::{End, Program};

const CONNECTED: &str = "CONNECTED\nversion:1.2\nheart-beat:1000,1000\n\n\0";
const NEWS: &str = "MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/topic/news\n\nnews\0";

const EOF: &str = "peer closed the connection";
const LOST: &str = "connection was lost";

/// How far the broker goes.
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
fn websocket_client_answers_the_close_of_its_broker() {
    let (program, mut broker) = upgrade(Some("v12.stomp"));
    play(&mut broker, SessionStage::SubscribeRead);
    broker.send(Message::text(NEWS)).unwrap();
    broker.send(Message::binary(NEWS.as_bytes())).unwrap();
    broker.close(None).unwrap();
    // Heart-beats may come before the answer.
    while !matches!(broker.read(), Ok(Message::Close(_))) {}
    // The broker keeps its socket: the program does not wait for it.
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
    assert!(matches!(broker.read(), Ok(Message::Close(_))));
    let _ = broker.flush();
    drop(broker);
    assert_prints(&program.end(), &[r#"broker reported "no""#], "an ERROR");
}

#[test]
fn websocket_client_reports_a_contradicting_version() {
    let (program, mut broker) = upgrade(Some("v11.stomp"));
    play(&mut broker, SessionStage::ConnectRead);
    broker.send(Message::text("CONNECTED\nversion:1.2\n\n\0")).unwrap();
    let end = program.end();
    assert_eq!((end.status, end.stdout.len()), (Some(0), 1), "{end:?}");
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
fn websocket_client_ends_whatever_its_broker_does() {
    let _files = crate::limits::reserve_files();
    for how in ways_to_leave() {
        thread::scope(|scope| {
            for point in SESSION_STAGES {
                scope.spawn(move || run(point, how));
            }
        });
    }
    thread::scope(|scope| {
        for point in SESSION_STAGES
            .into_iter()
            .filter(|point| (SessionStage::Upgraded..SessionStage::MidFrame).contains(point))
        {
            scope.spawn(move || run_close_frame(point));
        }
    });
}

fn run(point: SessionStage, how: CloseKind) {
    let case = format!("{point:?}, {how:?}");
    let (program, socket) = if point == SessionStage::Accepted {
        start()
    } else {
        let (program, mut broker) = upgrade(Some("v12.stomp"));
        play(&mut broker, point);
        (program, broker.get_mut().try_clone().unwrap())
    };
    let held = close_as(socket, how).unwrap();
    let end = program.end();
    match how {
        _ if point == SessionStage::Accepted => {
            assert_eq!((end.status, end.stdout.len()), (Some(1), 0), "{case}: {end:?}");
            assert!(!end.stderr.is_empty(), "{case}");
        }
        CloseKind::Silence if point < SessionStage::Connected => {
            assert_prints(&end, &[&CloseReason::TimedOut.to_string()], &case);
        }
        CloseKind::Silence => assert_prints(&end, &[&CloseReason::PeerSilent.to_string()], &case),
        // A WebSocket that ends without Close was not ended by the broker.
        CloseKind::Close | CloseKind::Reset | CloseKind::HalfClose => {
            assert_prints(&end, &[LOST], &case);
        }
    }
    if let Some(mut socket) = held {
        assert_ended(&mut socket);
    }
}

/// A Close frame, and then the broker neither reads nor closes its socket.
fn run_close_frame(point: SessionStage) {
    let (program, mut broker) = upgrade(Some("v12.stomp"));
    play(&mut broker, point);
    broker.close(None).unwrap();
    // If the Close arrives before CONNECT or SUBSCRIBE is written, that write fails.
    let has_output = matches!(point, SessionStage::Upgraded | SessionStage::Connected);
    let reasons: &[&str] = if has_output { &[EOF, LOST] } else { &[EOF] };
    assert_prints(&program.end(), reasons, &format!("{point:?}, a Close frame"));
    assert_ended(broker.get_mut());
}

/// Plays the broker up to `point`.
fn play(broker: &mut WebSocket<TcpStream>, point: SessionStage) {
    if point >= SessionStage::ConnectRead {
        let connect = read_frame(broker);
        assert!(connect.starts_with("CONNECT\n"), "{connect:?}");
    }
    if point >= SessionStage::Connected {
        broker.send(Message::text(CONNECTED)).unwrap();
    }
    if point >= SessionStage::SubscribeRead {
        assert!(read_frame(broker).starts_with("SUBSCRIBE\n"));
    }
    if point >= SessionStage::MidFrame {
        // A text message of 100 bytes, of which there are 7.
        broker.get_mut().write_all(b"\x81\x64MESSAGE").unwrap();
    }
}

/// The next message that is not a heart-beat.
fn read_frame(broker: &mut WebSocket<TcpStream>) -> String {
    loop {
        let frame = broker.read().unwrap().into_text().unwrap();
        if frame.as_str() != "\n" {
            return frame.as_str().to_owned();
        }
    }
}

/// The program printed one of these reasons and nothing else.
fn assert_prints(end: &End, reasons: &[&str], case: &str) {
    assert_eq!((end.status, end.stderr.as_str()), (Some(0), ""), "{case}");
    let [reason] = &end.stdout[..] else { panic!("{case}: {:?}", end.stdout) };
    assert!(reasons.contains(&reason.as_str()), "{case}: {reason}");
}

/// The program, and its WebSocket with this answer to its offer.
fn upgrade(subprotocol: Option<&'static str>) -> (Program, WebSocket<TcpStream>) {
    #[expect(clippy::result_large_err, reason = "tungstenite's signature")]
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

/// The program, and the socket that it has opened.
fn start() -> (Program, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("ws://{}/ws", listener.local_addr().unwrap());
    let program = Program::start(env!("CARGO_BIN_EXE_websocket"), &url);
    let (socket, _) = listener.accept().unwrap();
    socket.set_read_timeout(Some(LIMIT)).unwrap();
    (program, socket)
}
