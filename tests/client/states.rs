//! The table of client states: every frame, call, end and deadline in every state.

use stomp_proto::client::{
    AckMode, AckToken, SendRequest, SubscribeRequest, SubscriptionHandle, Transaction,
};
use stomp_proto::{CloseReason, Command, Frame, ProtocolError, RequestError};
use stomp_test::client_end::{ClientEnd, config, message};
use stomp_test::{NOTHING, V1_2, receipt};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Connecting,
    Connected,
    Disconnecting,
    Closed,
}

const STATES: [State; 4] =
    [State::Connecting, State::Connected, State::Disconnecting, State::Closed];

/// The receipt of DISCONNECT in `State::Disconnecting`; receipt 1 is pending from `Connected` on.
const LAST: &str = "2";

/// A session in a state, with the tokens that it has there.
struct Scene {
    app: ClientEnd,
    subscription: SubscriptionHandle,
    token: AckToken,
    transaction: Transaction,
}

impl State {
    fn app(self) -> ClientEnd {
        if self == Self::Connecting {
            return ClientEnd::new(config());
        }
        self.scene().app
    }

    /// From `Connected` on there is a subscription with a message to acknowledge, a transaction and
    /// a pending receipt.
    fn scene(self) -> Scene {
        let mut app = ClientEnd::connected(V1_2);
        let subscription = app.subscribe("0", AckMode::Client);
        let token = app.token(message("0", "m"));
        let transaction = app.client.begin().unwrap();
        let receipt = app.client.next_receipt();
        app.client.send(&SendRequest::new("/q").receipt(receipt)).unwrap();
        app.written();
        match self {
            Self::Connecting => {
                // The tokens are of another session, but they are not checked in this state.
                app = ClientEnd::new(config());
            }
            Self::Connected => {}
            Self::Disconnecting => assert_eq!(app.disconnect(), LAST),
            Self::Closed => {
                assert_eq!(app.hears("ERROR\nmessage:x\n\n\0"), ["CLOSED by ERROR: x"]);
            }
        }
        Scene { app, subscription, token, transaction }
    }

    /// The reason with which an unexpected frame of that command ends the session in that state.
    fn unexpected(self, command: Command) -> Vec<String> {
        match self {
            Self::Closed => vec![],
            _ => vec![format!("CLOSED Protocol(UnexpectedFrame({command:?}))")],
        }
    }
}

#[test]
fn connected_answers_connect_and_nothing_else() {
    for state in STATES {
        let expected = match state {
            State::Connecting => vec!["CONNECTED 1.2".to_owned()],
            _ => state.unexpected(Command::Connected),
        };
        assert_eq!(state.app().hears("CONNECTED\nversion:1.2\n\n\0"), expected, "{state:?}");
    }
}

#[test]
fn messages_are_accepted_until_the_last_receipt() {
    for state in STATES {
        let expected = match state {
            State::Connecting => state.unexpected(Command::Message),
            State::Connected | State::Disconnecting => vec!["MESSAGE m".to_owned()],
            State::Closed => vec![],
        };
        assert_eq!(state.app().hears(message("0", "m")), expected, "{state:?}");
    }
}

#[test]
fn receipts_are_accepted_after_connected_and_the_last_ends() {
    for state in STATES {
        for (id, words) in
            [("1", "RECEIPT 1"), ("x", "RECEIPT x, unknown"), (LAST, "RECEIPT 2, unknown")]
        {
            let expected = match state {
                State::Connecting => state.unexpected(Command::Receipt),
                State::Disconnecting if id == LAST => vec!["CLOSED Disconnected".to_owned()],
                State::Connected | State::Disconnecting => vec![words.to_owned()],
                State::Closed => vec![],
            };
            assert_eq!(state.app().hears(receipt(id)), expected, "{state:?}, {id}");
        }
    }
}

#[test]
fn an_error_ends_the_session_in_every_state() {
    for state in STATES {
        let expected: &[&str] = match state {
            State::Closed => &[],
            _ => &["CLOSED by ERROR: x"],
        };
        assert_eq!(state.app().hears("ERROR\nmessage:x\n\n\0"), expected, "{state:?}");
    }
}

#[test]
fn a_client_command_from_the_broker_ends_the_session() {
    let commands = Command::ALL.into_iter().filter(|it| it.sender() == stomp_proto::Role::Client);
    for command in commands {
        for state in STATES {
            let bytes = format!("{command}\ndestination:/q\n\n\0");
            let mut app = state.app();
            assert_eq!(app.hears(&bytes), state.unexpected(command), "{state:?}");
            if state == State::Connected {
                let reason = State::Connected.app().ends(&bytes);
                let error = ProtocolError::UnexpectedFrame(command);
                assert_eq!(reason, CloseReason::Protocol(error));
            }
        }
    }
}

#[test]
fn bytes_that_are_no_frame_end_the_session() {
    for state in STATES {
        let told = state.app().hears("BOGUS\n\n\0");
        let ended = told.iter().any(|it| it.contains("{ kind: UnknownCommand, "));
        assert_eq!(ended, state != State::Closed, "{told:?}");
        assert_eq!(told.len(), usize::from(ended));
    }
}

#[test]
fn eof_ends_the_session_gracefully_after_disconnect() {
    for state in STATES {
        let mut app = state.app();
        app.client.handle_eof();
        let expected: &[&str] = match state {
            State::Connecting | State::Connected => &["CLOSED Eof"],
            State::Disconnecting => &["CLOSED Disconnected"],
            State::Closed => &[],
        };
        assert_eq!(app.events(), expected, "{state:?}");
        assert!(app.is_finished());
    }
}

#[test]
fn frames_before_eof_are_delivered_and_half_a_frame_fails() {
    for state in [State::Connected, State::Disconnecting] {
        let mut app = state.app();
        app.feed(message("0", "1") + "MESSA");
        app.client.handle_eof();
        let told = app.events();
        assert_eq!(told.len(), 2);
        assert_eq!(told[0], "MESSAGE 1");
        assert!(told[1].contains("{ kind: Truncated, "));
    }
}

#[test]
fn a_transport_that_died_ends_the_session() {
    for state in STATES {
        let mut app = state.app();
        app.client.handle_lost();
        let expected: &[&str] = match state {
            State::Closed => &[],
            _ => &["CLOSED Lost"],
        };
        assert_eq!(app.events(), expected, "{state:?}");
        assert!(app.is_finished() && !app.has_closed_write());
    }
}

#[test]
fn each_state_has_its_deadline() {
    for state in STATES {
        let mut app = state.app();
        let (deadline, told): (Option<u64>, &[&str]) = match state {
            State::Connecting => (Some(10_000), &["CLOSED TimedOut"]),
            // There are no heart-beats.
            State::Connected => (None, &[]),
            State::Disconnecting => (Some(5000), &["CLOSED TimedOut"]),
            // The broker has time to end its stream.
            State::Closed => (Some(5000), &[]),
        };
        assert_eq!(app.deadline(), deadline.map(u128::from), "{state:?}");
        app.at(deadline.map_or(0, |deadline| deadline - 1));
        assert_eq!(app.events(), NOTHING);
        assert!(!app.is_finished());
        app.at(deadline.unwrap_or(20_000));
        assert_eq!(app.events(), told, "{state:?}");
        assert_eq!(app.is_finished(), state == State::Closed);
    }
}

#[test]
fn requests_are_accepted_only_when_connected() {
    for state in STATES {
        let Scene { mut app, subscription, token, transaction } = state.scene();
        let expected = match state {
            State::Connecting | State::Disconnecting => RequestError::NotConnected,
            State::Closed => RequestError::Ended,
            State::Connected => continue,
        };
        let refused = Some(expected);
        let client = &mut app.client;
        assert_eq!(client.send(&SendRequest::new("/q")).err(), refused);
        assert_eq!(client.subscribe(&SubscribeRequest::new("/q")).err(), refused);
        assert_eq!(client.unsubscribe(subscription).err(), refused);
        assert_eq!(client.ack(&token).err(), refused);
        assert_eq!(client.nack(&token).err(), refused);
        assert_eq!(client.begin().err(), refused);
        let error = client.commit(transaction).unwrap_err();
        assert_eq!(Some(error.error), refused);
        let error = client.abort(error.value).unwrap_err();
        assert_eq!(Some(error.error), refused);
        assert_eq!(client.send_frame(&Frame::builder(Command::Send).build()).err(), refused);
        assert_eq!(client.disconnect(app.now).err(), refused);
        assert_eq!(app.written(), NOTHING, "{state:?}");
    }
    let Scene { mut app, subscription, token, transaction } = State::Connected.scene();
    app.client.send(&SendRequest::new("/q")).unwrap();
    app.client.subscribe(&SubscribeRequest::new("/q")).unwrap();
    app.client.unsubscribe(subscription).unwrap();
    app.client.ack(&token).unwrap();
    app.client.nack(&token).unwrap();
    let second = app.client.begin().unwrap();
    app.client.commit(transaction).unwrap();
    app.client.abort(second).unwrap();
    app.client.send_frame(&Frame::builder(Command::Send).build()).unwrap();
    app.client.disconnect(app.now).unwrap();
    let commands: Vec<_> =
        app.written().iter().map(|it| it.lines().next().unwrap().to_owned()).collect();
    assert_eq!(
        commands,
        [
            "SEND",
            "SUBSCRIBE",
            "UNSUBSCRIBE",
            "ACK",
            "NACK",
            "BEGIN",
            "COMMIT",
            "ABORT",
            "SEND",
            "DISCONNECT"
        ]
    );
}
