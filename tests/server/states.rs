//! The table of server states: every frame, call and end of the stream in every state.

use stomp_proto::server::{ConnectResponder, ConnectResponse, Delivery, ErrorResponse, Responder};
use stomp_proto::{Command, RequestError};
use stomp_test::server_end::{ServerEnd, error, error_for, limited, refused};
use stomp_test::{NOTHING, V1_2, explained, ms, receipt};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    AwaitConnect,
    Answering,
    Connected,
    /// After DISCONNECT, before it was confirmed.
    Closing,
    /// After an ERROR that is still to be written; the event was handed out.
    Closed,
}

const STATES: [State; 5] =
    [State::AwaitConnect, State::Answering, State::Connected, State::Closing, State::Closed];

const CONNECT: &str = "CONNECT\naccept-version:1.2\nhost:h\n\n\0";

impl State {
    /// A session in that state. From `Connected` on it has the subscription `#0`, delivery 7 of it
    /// open, and the transaction `t`.
    fn broker(self) -> ServerEnd {
        if self == Self::AwaitConnect {
            return ServerEnd::new(stomp_proto::ServerConfig::default());
        }
        if self == Self::Answering {
            let mut broker = Self::AwaitConnect.broker();
            broker.feed(CONNECT);
            assert_eq!(broker.events(), ["CONNECT 1.2"]);
            return broker;
        }
        let mut broker = ServerEnd::connected(V1_2);
        let subscription = broker.subscribe("0", "client-individual");
        let delivery = Delivery::builder("/q").message_id("m").ack_id("a").body("x").build();
        broker.send(subscription, &delivery, 7);
        broker.feed("BEGIN\ntransaction:t\n\n\0");
        assert_eq!(broker.events(), NOTHING);
        if self == Self::Closing {
            broker.feed("DISCONNECT\nreceipt:bye\n\n\0");
            assert_eq!(broker.events(), ["DISCONNECT"]);
        }
        if self == Self::Closed {
            broker.server.fail(None::<Responder>, &ErrorResponse::new("enough"));
            assert_eq!(broker.events(), ["CLOSED Failed: enough [7]"]);
        }
        broker
    }

    /// What is still to be written in that state.
    fn unwritten(self) -> Vec<String> {
        if self == Self::Closed { vec![error("enough")] } else { vec![] }
    }
}

/// A frame of every command that is sound by itself.
fn frame(command: Command) -> String {
    let headers = match command {
        Command::Connect | Command::Stomp => "accept-version:1.2\nhost:h\n",
        Command::Connected => "version:1.2\n",
        Command::Send => "destination:/q\nreceipt:r\n",
        Command::Subscribe => "id:1\ndestination:/q\nreceipt:r\n",
        Command::Unsubscribe => "id:0\nreceipt:r\n",
        Command::Ack | Command::Nack => "id:a\nreceipt:r\n",
        Command::Begin => "transaction:new\nreceipt:r\n",
        Command::Commit | Command::Abort => "transaction:t\nreceipt:r\n",
        Command::Disconnect => "receipt:r\n",
        Command::Message => "subscription:0\nmessage-id:1\ndestination:/q\n",
        Command::Receipt => "receipt-id:r\n",
        Command::Error => "message:m\n",
    };
    format!("{command}\n{headers}\n\0")
}

/// The event of a frame on a connected session; what is written; whether it is over.
fn when_connected(command: Command) -> (String, Option<String>, bool) {
    let event = match command {
        Command::Send => "SEND /q \"\"",
        Command::Subscribe => "SUBSCRIBE #1 /q auto",
        Command::Unsubscribe => "UNSUBSCRIBE #0",
        Command::Ack => "ACK #0 [7]",
        Command::Nack => "NACK #0 [7]",
        Command::Commit => "COMMIT t: ",
        Command::Disconnect => "DISCONNECT",
        // The session answers these by itself.
        Command::Begin | Command::Abort => return (String::new(), Some(receipt("r")), false),
        Command::Connect | Command::Stomp => {
            let told = format!("CLOSED Protocol(AlreadyConnected({command:?})) [7]");
            let why = format!("{command} in a session that is connected already");
            return (told, Some(explained("", "already connected", &why)), true);
        }
        Command::Connected | Command::Message | Command::Receipt | Command::Error => {
            let told = format!("CLOSED Protocol(ServerCommand({command:?})) [7]");
            let (what, why) =
                (format!("unexpected {command}"), format!("{command} is a command of servers"));
            return (told, Some(explained("", &what, &why)), true);
        }
    };
    (event.to_owned(), None, false)
}

#[test]
fn nothing_but_connect_or_stomp_opens_a_session() {
    for command in Command::ALL {
        let mut broker = State::AwaitConnect.broker();
        broker.feed(frame(command));
        if matches!(command, Command::Connect | Command::Stomp) {
            assert_eq!(broker.events(), [format!("{command} 1.2")]);
            assert_eq!(broker.written(), NOTHING);
            assert!(!broker.wants_read(), "it waits for the answer");
        } else {
            let closed = format!("CLOSED Protocol(NotConnected({command:?})) []");
            assert_eq!(broker.events(), [closed]);
            let written = if frame(command).contains("\nreceipt:r\n") {
                broker.refusal_for("r", "not connected")
            } else {
                broker.refusal("not connected")
            };
            assert_eq!(broker.written(), [written]);
            assert!(broker.has_closed_write());
        }
    }
}

#[test]
fn whatever_follows_connect_waits_for_its_answer() {
    for command in Command::ALL {
        let mut broker = State::Answering.broker();
        broker.feed(frame(command));
        assert_eq!(broker.events(), NOTHING, "{command}");
        assert_eq!(broker.written(), NOTHING);
        assert!(!broker.wants_read());
        broker.accept(&ConnectResponse::new("s1"));
        assert!(broker.wants_read());
        // Only now is it judged, as on any connected session.
        let (told, is_unknown) = match command {
            Command::Unsubscribe => ("CLOSED Protocol(UnknownSubscription) []".to_owned(), true),
            Command::Ack | Command::Nack => {
                ("CLOSED Protocol(UnknownDelivery) []".to_owned(), true)
            }
            Command::Commit | Command::Abort => {
                ("CLOSED Protocol(UnknownTransaction) []".to_owned(), true)
            }
            Command::Subscribe => ("SUBSCRIBE #0 /q auto".to_owned(), false),
            _ => {
                let (told, _, is_over) = when_connected(command);
                (told.replace("[7]", "[]"), is_over)
            }
        };
        let all: Vec<_> = Some(told).filter(|told| !told.is_empty()).into_iter().collect();
        assert_eq!(broker.events(), all, "{command}");
        assert_eq!(broker.written().len(), 1 + usize::from(is_unknown || is_receipted(command)));
    }
}

fn is_receipted(command: Command) -> bool {
    command == Command::Begin
}

#[test]
fn a_connected_session_does_what_each_frame_asks_for() {
    for command in Command::ALL {
        let mut broker = State::Connected.broker();
        broker.feed(frame(command));
        let (told, written, is_over) = when_connected(command);
        let all: Vec<_> = Some(told).filter(|told| !told.is_empty()).into_iter().collect();
        assert_eq!(broker.events(), all, "{command}");
        assert_eq!(broker.written(), written.into_iter().collect::<Vec<_>>(), "{command}");
        assert_eq!(broker.has_closed_write(), is_over);
        if !is_over && !matches!(command, Command::Begin | Command::Abort) {
            broker.confirm();
            assert_eq!(broker.written(), [receipt("r")], "{command}");
        }
    }
}

#[test]
fn what_follows_disconnect_or_the_end_is_not_read() {
    for state in [State::Closing, State::Closed] {
        for command in Command::ALL {
            let mut broker = state.broker();
            broker.feed(frame(command));
            broker.feed("no frame at all");
            assert_eq!(broker.events(), NOTHING, "{state:?} {command}");
            assert_eq!(broker.written(), state.unwritten(), "{state:?} {command}");
        }
    }
}

#[test]
fn the_end_of_the_stream_ends_every_state() {
    for state in STATES {
        let mut broker = state.broker();
        broker.server.handle_eof();
        if matches!(state, State::Answering | State::Closing) {
            assert_eq!(broker.events(), NOTHING, "{state:?}: the client waits for an answer");
            broker.at(5000);
        }
        let told = broker.events();
        match state {
            State::AwaitConnect | State::Answering => assert_eq!(told, ["CLOSED Eof []"]),
            State::Connected => assert_eq!(told, ["CLOSED Eof [7]"]),
            State::Closing => assert_eq!(told, ["CLOSED Disconnected [7]"]),
            State::Closed => assert_eq!(told, NOTHING),
        }
        assert_eq!(broker.written(), state.unwritten(), "{state:?}");
        assert!(broker.is_finished(), "{state:?}");
        assert_eq!(broker.deadline(), None);
    }
}

#[test]
fn buffered_frames_come_before_the_end_of_the_stream() {
    for lost in [false, true] {
        let mut broker = State::Connected.broker();
        broker.feed("SEND\ndestination:/a\n\n1\0SEND\ndestination:/b\n\n2\0");
        if lost {
            broker.server.handle_lost();
        } else {
            broker.server.handle_eof();
        }
        assert!(!broker.wants_read());
        assert_eq!(broker.next_event().as_deref(), Some("SEND /a \"1\""));
        assert_eq!(broker.next_event().as_deref(), Some("SEND /b \"2\""));
        let closed = if lost { "CLOSED Lost [7]" } else { "CLOSED Eof [7]" };
        assert_eq!(broker.events(), [closed]);
    }
}

#[test]
fn a_dead_transport_ends_every_state_and_drops_what_was_to_be_written() {
    for state in STATES {
        let mut broker = state.broker();
        broker.server.handle_lost();
        assert_eq!(broker.written(), NOTHING, "{state:?}");
        match state {
            State::AwaitConnect | State::Answering => {
                assert_eq!(broker.events(), ["CLOSED Lost []"]);
            }
            State::Connected | State::Closing => assert_eq!(broker.events(), ["CLOSED Lost [7]"]),
            State::Closed => assert_eq!(broker.events(), NOTHING),
        }
        assert!(broker.is_finished() && !broker.has_closed_write(), "{state:?}");
    }
}

#[test]
fn only_a_session_that_waits_for_connect_or_for_the_end_has_a_deadline() {
    for (state, deadline, told) in [
        (State::AwaitConnect, Some(10_000), Some("CLOSED TimedOut []")),
        (State::Answering, None, None),
        (State::Connected, None, None),
        (State::Closing, None, None),
        (State::Closed, Some(5_000), None),
    ] {
        let mut broker = state.broker();
        assert_eq!(broker.deadline(), deadline, "{state:?}");
        broker.at(3_600_000);
        // A driver that woke late looks at its socket first.
        broker.at(3_600_100);
        assert_eq!(broker.events(), told.into_iter().collect::<Vec<_>>(), "{state:?}");
        let written = match state {
            State::AwaitConnect => {
                vec![explained("", "connect timeout", "no whole CONNECT within 10000 ms")]
            }
            _ => Vec::new(),
        };
        assert_eq!(broker.written(), written, "{state:?}: the close timeout has passed");
    }
}

#[test]
fn lingering_has_its_own_deadline() {
    let mut broker = ServerEnd::new(limited(|limits| limits.connect_timeout = ms(300)));
    broker.at(299);
    assert_eq!((broker.events(), broker.deadline()), (vec![], Some(300)));
    broker.at(300);
    assert_eq!(broker.events(), ["CLOSED TimedOut []"]);
    assert_eq!(broker.deadline(), Some(5_300));
    let error = explained("", "connect timeout", "no whole CONNECT within 300 ms");
    assert_eq!(broker.written(), [error]);
    assert!(broker.has_closed_write() && !broker.is_finished());
    broker.at(5_300);
    assert!(broker.is_finished());
    assert_eq!(broker.deadline(), None);
}

/// Replies of other sessions, so that each call can be made in each state. The states where there can be
/// a reply of its own see the difference, for as long as the other sessions are there.
fn strange_replies() -> (ConnectResponder, Responder, [ServerEnd; 2]) {
    let (mut answering, mut other) = (State::Answering.broker(), State::Connected.broker());
    other.feed("SEND\ndestination:/q\nreceipt:r\n\n\0");
    assert_eq!(other.events(), ["SEND /q \"\""]);
    let connect = answering.connect.take().unwrap();
    (connect, other.responders.remove(0), [answering, other])
}

#[test]
fn each_call_is_answered_by_the_state() {
    for state in STATES {
        let delivery = Delivery::builder("/q").body("x").build();
        let (connect, responder, _others) = strange_replies();
        let mut broker = state.broker();
        assert_eq!(broker.server.accept(connect, &ConnectResponse::new("s")), Ok(()));
        assert_eq!(broker.written(), state.unwritten(), "accept, {state:?}");

        let mut broker = state.broker();
        broker.server.confirm(responder);
        assert_eq!(broker.written(), state.unwritten(), "confirm, {state:?}");

        let mut broker = state.broker();
        let other = State::Connected.broker();
        let known = broker.subscriptions.first().copied().unwrap_or(other.subscriptions[0]);
        let delivered = broker.server.deliver(known, &delivery, 8);
        match state {
            State::Connected => assert!(delivered.is_ok()),
            State::AwaitConnect | State::Answering => {
                assert_eq!(refused(delivered, 8), RequestError::NotConnected, "{state:?}");
            }
            State::Closing | State::Closed => {
                assert_eq!(refused(delivered, 8), RequestError::Ended, "{state:?}");
            }
        }

        let mut broker = state.broker();
        let known = broker.subscriptions.first().copied().unwrap_or(known);
        let taken: Vec<_> = broker.server.release(known).iter().map(|open| open.value).collect();
        let expected =
            if matches!(state, State::Connected | State::Closing) { vec![7] } else { vec![] };
        assert_eq!(taken, expected, "release, {state:?}");
    }
}

#[test]
fn fail_ends_every_state_but_the_last() {
    for state in STATES {
        let mut broker = state.broker();
        if state == State::Connected {
            broker.feed("SEND\ndestination:/q\nreceipt:r\n\n\0");
            assert_eq!(broker.events(), ["SEND /q \"\""]);
        }
        let responder = match broker.connect.take() {
            Some(responder) => responder.into(),
            None => broker.responders.pop(),
        };
        broker.server.fail(responder, &ErrorResponse::new("no"));
        let (written, told) = match state {
            State::Closed => (state.unwritten(), vec![]),
            State::AwaitConnect | State::Answering => {
                (vec![error("no")], vec!["CLOSED Failed: no []"])
            }
            State::Connected => (vec![error_for("r", "no")], vec!["CLOSED Failed: no [7]"]),
            State::Closing => (vec![error_for("bye", "no")], vec!["CLOSED Failed: no [7]"]),
        };
        assert_eq!(broker.events(), told, "{state:?}");
        assert_eq!(broker.written(), written, "{state:?}");
        assert!(broker.has_closed_write());
    }
}
