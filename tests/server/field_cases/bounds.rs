//! Faults of real STOMP software in limits and the end of a session.

use stomp_proto::server::{ConnectResponse, Delivery, ErrorResponse, Event, Responder, Server};
use stomp_proto::{RequestError, ServerConfig};
use stomp_test::server_end::{ServerEnd, refused};
use stomp_test::{NOTHING, V1_2, ms, receipt};

/// The case: header flood
#[test]
fn a_flood_of_headers_ends_before_the_head_does() {
    let mut broker = ServerEnd::new(ServerConfig::default());
    broker.feed("CONNECT\n");
    for number in 1..=128 {
        broker.feed(format!("h{number}:v\n"));
        assert_eq!(broker.events(), NOTHING);
    }
    broker.feed("h129:v\n");
    let told = broker.events();
    assert!(told[0].contains("TooManyHeaders { limit: 128 }"), "{told:?}");
    assert_eq!(broker.written(), [broker.refusal("head too large")]);

    let mut broker = ServerEnd::connected(V1_2);
    broker.feed("SENDS");
    let told = broker.events();
    assert!(told[0].contains("UnknownCommand"), "no LF is waited for: {told:?}");
    assert_eq!(broker.written(), [broker.refusal("unknown command")]);
}

/// The case: smaller budget before login
#[test]
fn a_client_without_login_cannot_fill_the_memory() {
    let padding = "x-pad:aaaaaaaa\n";
    let mut broker = ServerEnd::new(ServerConfig::default());
    broker.feed("CONNECT\naccept-version:1.2\n");
    let mut fed = 0;
    while broker.events().is_empty() {
        broker.feed(padding);
        fed += padding.len();
        assert!(fed <= 16 << 10, "by many small messages as well");
    }
    assert_eq!(broker.written(), [broker.refusal("head too large")]);
    let mut broker = ServerEnd::new(ServerConfig::default());
    broker.feed("CONNECT\naccept-version:1.2\nx-pad:");
    broker.feed("a".repeat(70_000));
    let told = broker.events();
    assert!(told[0].contains("HeadTooLong { limit: 16384 }"), "{told:?}");
}

/// The case: defaults too small for honest peers
#[test]
fn a_token_fits_into_connect_and_megabytes_into_a_send() {
    let token = "a".repeat(12_000);
    let mut server = Server::<_, u64>::new(ServerConfig::default(), ms(0));
    let connect = format!("CONNECT\naccept-version:1.2\nhost:/\npasscode:{token}\n\n\0");
    server.receive(connect.as_bytes());
    let Some(Event::Connect { frame, responder }) = server.poll_event(ms(0)) else { panic!("no") };
    assert_eq!(frame.passcode().as_deref(), Some(&*token));
    server.accept(responder, &ConnectResponse::new("s")).unwrap();
    let selector = "s".repeat(50_000);
    let body = vec![0; 10 << 20];
    let head = format!("SEND\ndestination:/q\nselector:{selector}\ncontent-length:10485760\n\n");
    server.receive(&[head.as_bytes(), &body, b"\0"].concat());
    let Some(Event::Send { frame, .. }) = server.poll_event(ms(0)) else { panic!("no SEND") };
    assert_eq!(frame.body().len(), 10 << 20);
    assert_eq!(frame.headers().get("selector").as_deref(), Some(&*selector));
}

/// The case: ERROR without closing
#[test]
fn error_is_the_last_frame() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.subscribe("0", "auto");
    broker.server.fail(None::<Responder>, &ErrorResponse::new("x"));
    let delivery = Delivery::builder("/q").body("x").build();
    assert_eq!(refused(broker.try_deliver(0, &delivery, 1), 1), RequestError::Ended);
    assert_eq!(broker.events(), ["CLOSED Failed: x []"]);
    assert_eq!(broker.written(), ["ERROR\nmessage:x\n\n\0"]);
    assert!(broker.has_closed_write());
}

/// The case: ERROR lost because the close came first
#[test]
fn output_first_then_the_close() {
    let mut broker = ServerEnd::connected(V1_2);
    broker.server.fail(None::<Responder>, &ErrorResponse::new("not_found"));
    assert_eq!(broker.events(), ["CLOSED Failed: not_found []"]);
    let error = "ERROR\nmessage:not_found\n\n\0";
    for byte in error.chars() {
        assert!(!broker.has_closed_write() && !broker.is_finished());
        assert_eq!(broker.take(1), byte.to_string());
    }
    assert!(broker.has_closed_write(), "now there is nothing left");
    assert!(!broker.is_finished(), "the peer reads it before it closes");
    broker.server.handle_eof();
    assert!(broker.is_finished());
}

/// The case: close without DISCONNECT, and work lost on DISCONNECT
#[test]
fn what_came_before_the_end_is_worked_on() {
    let sends = "SEND\ndestination:/q\n\n1\0SEND\ndestination:/q\n\n2\0";
    let mut broker = ServerEnd::connected(V1_2);
    broker.feed(format!("{sends}DISCONNECT\nreceipt:77\n\n\0"));
    broker.server.handle_eof();
    for told in ["SEND /q \"1\"", "SEND /q \"2\"", "DISCONNECT"] {
        assert_eq!(broker.next_event().as_deref(), Some(told));
        broker.confirm();
    }
    assert_eq!(broker.events(), ["CLOSED Disconnected []"]);
    assert_eq!(broker.written(), [receipt("77")], "although the client has ended its stream");
    assert!(broker.is_finished());

    let mut broker = ServerEnd::connected(V1_2);
    broker.feed(sends);
    broker.server.handle_eof();
    assert_eq!(broker.events(), ["SEND /q \"1\"", "SEND /q \"2\"", "CLOSED Eof []"]);
}

/// The case: ERROR without message header, or with secrets
#[test]
fn an_error_has_a_message_and_no_secrets() {
    for connect in [
        "CONNECT\naccept-version:7\npasscode:hush\nlogin:hush\n\n\0",
        "CONNECT\naccept-version:1.2\npasscode:hush\nlogin:hush\nheart-beat:hush\n\n\0",
        "CONNECT\naccept-version:1.2\npasscode:hush\nlogin\n\n\0",
        "CONNECT\naccept-version:1.2\nhost:h\npasscode:hush\n\nhush\0",
        "CONNECT\npasscode:hush\0",
        "SEND\npasscode:hush\n\nhush\0",
    ] {
        let mut broker = ServerEnd::new(ServerConfig::default());
        broker.feed(connect);
        let told = broker.events();
        assert!(told[0].starts_with("CLOSED Protocol(") && !told[0].contains("hush"), "{told:?}");
        let written = broker.written();
        assert!(written[0].contains("\nmessage:") && !written[0].contains("hush"), "{written:?}");
        assert!(!format!("{:?}", broker.server).contains("hush"));
    }
}
