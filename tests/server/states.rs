//! The server's state table: every frame, call and connection loss in every state.

use crate::prelude::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    AwaitConnect,
    Answering,
    Connected,
    /// After DISCONNECT, before it was confirmed.
    Closing,
    /// `Closed` was returned, and an ERROR is still in the outbox.
    Closed,
}

const STATES: [State; 5] =
    [State::AwaitConnect, State::Answering, State::Connected, State::Closing, State::Closed];

impl State {
    /// Builds a session in this state. From `Connected` on, it has subscription `#0` with the
    /// unacknowledged delivery 7, and the transaction `t`.
    fn broker(self) -> ServerEnd {
        if self == Self::AwaitConnect {
            return ServerEnd::default();
        }
        if self == Self::Answering {
            return ServerEnd::awaiting_accept(without_prefix(), V1_2, "");
        }
        let mut broker = ServerEnd::connected(V1_2);
        let subscription = broker.subscribe("0", "client-individual");
        let delivery = with_message_id("m").with_ack_id("a");
        broker.send(subscription, &delivery, 7);
        assert_eq!(broker.receive("BEGIN\ntransaction:t\n\n\0"), NOTHING);
        if self == Self::Closing {
            assert_eq!(broker.receive("DISCONNECT\nreceipt:bye\n\n\0"), ["DISCONNECT"]);
        }
        if self == Self::Closed {
            broker.server.fail(None::<Responder>, &ErrorResponse::new("enough"));
            assert_eq!(broker.events(), ["CLOSED Failed: enough [7]"]);
        }
        broker
    }

    /// The contents of the outbox in this state.
    fn unwritten(self) -> Vec<String> {
        if self == Self::Closed { vec![error("enough")] } else { vec![] }
    }
}

/// Returns a well-formed frame with this command.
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

#[test]
fn nothing_but_connect_or_stomp_opens_a_session() {
    for command in Command::ALL {
        let mut broker = State::AwaitConnect.broker();
        if matches!(command, Command::Connect | Command::Stomp) {
            assert_eq!(broker.receive(frame(command)), [format!("{command} 1.2")]);
            assert_eq!((broker.written(), broker.wants_read()), (vec![], false));
        } else {
            broker.refuses(frame(command), &format!("NotConnected({command:?})"), "not connected");
        }
    }
}

#[test]
fn frames_after_connect_wait_until_it_is_answered() {
    for frame in Command::ALL.map(frame) {
        let mut broker = State::Answering.broker();
        assert_eq!((broker.receive(&frame), broker.written()), (vec![], vec![]), "{frame}");
        assert!(!broker.wants_read());
        broker.accept(&ConnectResponse::new("s1"));
        assert!(broker.wants_read());
        // Only now is the frame processed, as in any connected session.
        let mut connected = ServerEnd::connected(V1_2);
        assert_eq!(broker.events(), connected.receive(frame));
        assert_eq!(broker.written()[1..], connected.written());
    }
}

#[test]
fn a_connected_session_does_what_each_frame_asks_for() {
    for command in Command::ALL {
        let mut broker = State::Connected.broker();
        let expected = match command {
            Command::Send => "SEND /q \"\"",
            Command::Subscribe => "SUBSCRIBE #1 /q auto",
            Command::Unsubscribe => "UNSUBSCRIBE #0",
            Command::Ack => "ACK #0 [7]",
            Command::Nack => "NACK #0 [7]",
            Command::Commit => "COMMIT t: ",
            Command::Disconnect => "DISCONNECT",
            // The session answers these by itself.
            Command::Begin | Command::Abort => "",
            Command::Connect => "CLOSED Protocol(AlreadyConnected(Connect)) [7]",
            Command::Stomp => "CLOSED Protocol(AlreadyConnected(Stomp)) [7]",
            _ => &format!("CLOSED Protocol(ServerCommand({command:?})) [7]"),
        };
        assert_eq!(broker.receive(frame(command)).concat(), expected);
        let written = broker.written();
        assert_eq!(broker.has_closed_write(), expected.starts_with("CLOSED"));
        match expected {
            "" => assert_eq!(written, [receipt("r")]),
            _ if expected.starts_with("CLOSED") => assert!(written[0].starts_with("ERROR\n")),
            _ => assert_eq!((written, broker.confirm_and_write()), (vec![], vec![receipt("r")])),
        }
    }
}

#[test]
fn input_after_disconnect_or_close_is_ignored() {
    for state in [State::Closing, State::Closed] {
        for command in Command::ALL {
            let mut broker = state.broker();
            broker.feed(frame(command));
            assert_eq!(broker.receive("no frame at all"), NOTHING, "{state:?} {command}");
            assert_eq!(broker.written(), state.unwritten(), "{state:?} {command}");
        }
    }
}

/// Only a lost connection discards the outbox.
#[test]
fn eof_and_connection_loss_close_every_state() {
    for (state, after_eof, after_loss) in [
        (State::AwaitConnect, "CLOSED Eof []", "CLOSED Lost []"),
        (State::Answering, "CLOSED Eof []", "CLOSED Lost []"),
        (State::Connected, "CLOSED Eof [7]", "CLOSED Lost [7]"),
        (State::Closing, "CLOSED Disconnected [7]", "CLOSED Lost [7]"),
        (State::Closed, "", ""),
    ] {
        let [mut ended, mut lost] = [state; 2].map(State::broker);
        ended.server.handle_eof();
        lost.server.handle_lost();
        assert!(!ended.wants_read() && !lost.wants_read());
        if matches!(state, State::Answering | State::Closing) {
            assert_eq!(ended.events(), NOTHING, "{state:?}: the client waits for an answer");
            ended.advance_to(5000);
        }
        assert_eq!((ended.written(), lost.written()), (state.unwritten(), vec![]));
        assert_eq!([ended.events().concat(), lost.events().concat()], [after_eof, after_loss]);
        assert!(ended.is_finished() && lost.is_finished() && !lost.has_closed_write());
    }
}

#[test]
fn only_the_connect_and_close_timeouts_set_a_deadline() {
    for (state, deadline) in STATES.into_iter().zip([Some(10_000), None, None, None, Some(5000)]) {
        let mut broker = state.broker();
        assert_eq!(broker.deadline(), deadline, "{state:?}");
        // A driver that wakes late gets 100 ms to read its socket before the timeout applies.
        broker.advance_to(3_600_000);
        let expected =
            Vec::from_iter((state == State::AwaitConnect).then_some("CLOSED TimedOut []"));
        assert_eq!(broker.events_at(3_600_100), expected);
        assert_eq!(
            broker.written().len(),
            expected.len(),
            "{state:?}: only a timeout writes an ERROR"
        );
        assert_eq!(broker.is_finished(), state == State::Closed);
    }
}

#[test]
fn result_of_each_call_depends_on_the_state() {
    for (state, error, released) in [
        (State::AwaitConnect, Some(RequestError::NotConnected), &[][..]),
        (State::Answering, Some(RequestError::NotConnected), &[]),
        (State::Connected, None, &[7, 8]),
        (State::Closing, Some(RequestError::Ended), &[7]),
        (State::Closed, Some(RequestError::Ended), &[]),
    ] {
        // Not every state has responders and a subscription, so borrow them from other sessions.
        let [mut broker, mut early, mut late] =
            [state, State::Answering, State::Closing].map(State::broker);
        broker.connect = early.connect.take();
        broker.responders = late.responders.split_off(0);
        broker.subscriptions.push(late.subscriptions[0]);
        broker.accept(&ConnectResponse::new("s"));
        assert_eq!(
            (broker.confirm_and_write(), broker.events()),
            (state.unwritten(), vec![]),
            "{state:?}"
        );
        assert_eq!(broker.try_deliver(0, &plain(), 8).err().map(|refused| refused.error), error);
        assert_eq!(broker.release(0), released, "{state:?}");
    }
}

#[test]
fn fail_closes_the_session_unless_already_closed() {
    for state in STATES {
        let mut broker = state.broker();
        if state == State::Connected {
            assert_eq!(broker.receive("SEND\ndestination:/q\nreceipt:r\n\n\0"), ["SEND /q \"\""]);
        }
        let responder = match broker.connect.take() {
            Some(responder) => responder.into(),
            None => broker.responders.pop(),
        };
        broker.server.fail(responder, &ErrorResponse::new("no"));
        let (written, expected) = match state {
            State::Closed => (state.unwritten(), vec![]),
            State::AwaitConnect | State::Answering => {
                (vec![error("no")], vec!["CLOSED Failed: no []"])
            }
            State::Connected => (vec![error_for("r", "no")], vec!["CLOSED Failed: no [7]"]),
            State::Closing => (vec![error_for("bye", "no")], vec!["CLOSED Failed: no [7]"]),
        };
        assert_eq!(broker.events(), expected, "{state:?}");
        assert_eq!(broker.written(), written, "{state:?}");
        assert!(broker.has_closed_write());
    }
}
