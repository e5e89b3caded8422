//! Replays the recorded brokers' output through a `Client`.

use super::prelude::*;
use super::user::{self, Outcome, Received};

#[test]
fn relayed_nul_header_does_not_end_the_session() {
    for broker in ["activemq", "rabbitmq"] {
        let name = format!("raw-error-{broker} body_on_SUBSCRIBE/10");
        let [recording] = recording::starting_with(&name)[..] else { panic!("{name}") };
        let outcome = user::replay(recording);
        let bytes = recording.bytes(Role::Server);
        let sent = bytes.windows(8).filter(|window| window == b"MESSAGE\n").count();
        assert_eq!(outcome.received.len(), sent, "{name}");
        let mut kept = outcome.frames.iter().flat_map(Frame::malformed_headers);
        assert!(kept.any(|line| line == b"x:a\0b"), "{name}");
        assert!(closed_without_error(outcome.closed.as_ref()), "{name}: {:?}", outcome.closed);
    }
}

#[test]
fn only_a_relayed_nul_header_is_a_protocol_error_for_a_stricter_client() {
    let mut broken = Vec::new();
    for_all_refusing_nul(|recording, outcome| match &outcome.closed {
        Some(CloseReason::Protocol(error)) => {
            broken.push(format!("{}: {error}", recording.name()));
        }
        Some(CloseReason::Error { .. }) => {}
        closed => {
            assert!(closed_without_error(closed.as_ref()), "{}: {closed:?}", recording.name());
        }
    });
    assert_eq!(
        broken,
        [
            // The NUL in `x:a\0b`, which `NUL_in_header` sent.
            "raw-error-activemq body_on_SUBSCRIBE/10: \
             header line 5 has a NUL at byte 4, before the end of the head (stream offset 3475)",
            "raw-error-rabbitmq body_on_SUBSCRIBE/10: \
             header line 6 has a NUL at byte 4, before the end of the head (stream offset 2484)",
        ]
    );
}

/// requirement C-025
#[test]
fn stomp_broker_js_chooses_a_version_that_was_not_offered() {
    let mut unoffered = Vec::new();
    for recording in recording::all() {
        let config = user::config_of(recording).version_mismatch(VersionMismatch::Fatal);
        let outcome = user::replay_with(recording, config, usize::MAX);
        let Some(CloseReason::Protocol(error)) = outcome.closed else { continue };
        if let ProtocolError::VersionNotOffered(version) = error {
            assert_eq!((&*version, outcome.frames.len()), ("1.1", 0));
            unoffered.push(recording.name());
        }
    }
    assert_eq!(
        unoffered,
        [
            "raw-ws-heartbeat-1.2-stompbrokerjs 1",
            "raw-ws-session-1.2-stompbrokerjs 1",
            "raw-ws-stompbrokerjs 1",
            "raw-ws-stompbrokerjs 2",
            "raw-ws-stompbrokerjs 3",
            "raw-ws-stompbrokerjs 5",
            "raw-ws-stompbrokerjs 6",
        ]
    );
}

/// requirement ER-008
#[test]
fn first_error_frame_ends_the_session() {
    let mut count = 0;
    for_all(|recording, outcome| {
        let error = event_frames(recording).find(|frame| frame.command() == Command::Error);
        let reported = match &outcome.closed {
            Some(CloseReason::Error { frame, .. }) => Some(&**frame),
            _ => None,
        };
        assert_eq!(reported, error, "{}", recording.name());
        count += usize::from(error.is_some());
    });
    assert_eq!(count, 99, "all but three, which answer an UNSUBSCRIBE");
}

#[test]
fn broker_frames_become_events() {
    for_all_refusing_nul(|recording, outcome| {
        assert_eq!(outcome.frames, events_of(recording, outcome), "{}", recording.name());
    });
}

#[test]
fn messages_are_routed_to_their_subscription() {
    let mut count = 0;
    for_all(|recording, outcome| {
        for Received { message, subscription } in &outcome.received {
            let subscription = subscription.as_ref().expect("a subscription");
            match message.headers().get(name::SUBSCRIPTION) {
                Some(id) => assert_eq!(subscription.id.as_deref(), Some(&*id)),
                None => assert_eq!(subscription.destination, message.destination()),
            }
            let needs_ack = subscription.mode != AckMode::Auto;
            assert_eq!(message.token().is_some(), needs_ack, "{}", recording.name());
            count += 1;
        }
    });
    assert_eq!(count, 400, "all but one, which follows an ERROR");
}

#[test]
fn ack_headers_match_the_recorded_client() {
    let (mut count, mut added) = (0, Vec::new());
    let acknowledges = |frame: &&Frame| matches!(frame.command(), Command::Ack | Command::Nack);
    for_all(|recording, outcome| {
        let bytes: Vec<u8> =
            outcome.record.written.iter().flat_map(|write| write.1.to_vec()).collect();
        let written = recording::decode(Role::Client, recording.version, &bytes);
        let recorded = recording.frames(Role::Client).filter(acknowledges);
        for (written, recorded) in written.iter().filter(acknowledges).zip(recorded) {
            assert_eq!(written.command(), recorded.command(), "{}", recording.name());
            for header in written.headers().iter() {
                match recorded.header(&header.name()) {
                    Some(value) => assert_eq!(header.value(), value, "{}", recording.name()),
                    None => added.push(format!("{}: {}", recording.name(), header.name())),
                }
            }
            count += 1;
        }
    });
    assert_eq!(count, 272, "all but two, which follow an ERROR");
    // Net::Stomp leaves it out (`Dialect::ack_without_subscription`).
    let left_out = ["perl-net-stomp-1.1-activemq 1", "perl-net-stomp-1.1-rabbitmq 1"];
    assert_eq!(added, left_out.map(|name| format!("{name}: subscription")));
}

#[test]
fn requests_are_refused_only_after_disconnect_or_close() {
    let mut refused = Vec::new();
    for recording in
        recording::all().filter(|recording| !recording.capture.starts_with("raw-error-"))
    {
        for run in user::replay(recording).refused.chunk_by(|a, b| a.1 == b.1) {
            let commands: Vec<_> = run.iter().map(|refusal| refusal.0.as_str()).collect();
            refused.push(format!("{}, {:?}: {}", recording.name(), run[0].1, commands.join(" ")));
        }
    }
    let expected = [
        "perl-net-stomp-1.1-activemq 1, Ended: BEGIN SEND ABORT ACK UNSUBSCRIBE",
        "raw-disconnect-no-wait-1.2-activemq 1, NotConnected: SEND",
        "raw-disconnect-no-wait-1.2-rabbitmq 1, NotConnected: SEND",
        "raw-ws-session-1.2-activemq 1, Ended: SEND SEND SEND SEND",
        "stomp.py-1.1-coilmq 1, Ended: BEGIN SEND COMMIT ACK UNSUBSCRIBE DISCONNECT",
        "stompest-1.1-coilmq 1, Ended: BEGIN COMMIT UNSUBSCRIBE DISCONNECT",
    ];
    assert_eq!(refused, expected);
}

#[test]
fn events_do_not_depend_on_how_bytes_arrive() {
    for_all(|recording, whole| {
        let split = user::replay_with(recording, user::config_of(recording), 1);
        assert_eq!(split.record.events, whole.record.events, "{}", recording.name());
        assert_eq!(split.record.written, whole.record.written, "{}", recording.name());
    });
}

fn for_all(mut check: impl FnMut(&Recording, &Outcome)) {
    for recording in recording::all() {
        check(recording, &user::replay(recording));
    }
}

/// Replays with a client that stops at a NUL in a header, like the decoder that reads the recordings.
fn for_all_refusing_nul(mut check: impl FnMut(&Recording, &Outcome)) {
    let leniency = Leniency { nul_in_value: Tolerance::Refuse, ..Leniency::LENIENT };
    for recording in recording::all() {
        let config = user::config_of(recording).leniency(leniency);
        check(recording, &user::replay_with(recording, config, usize::MAX));
    }
}

/// The frames that must become events: all up to the first ERROR.
fn events_of(recording: &Recording, outcome: &Outcome) -> Vec<Frame> {
    let frames = recording::through(Command::Error, event_frames(recording)).into_iter();
    // The session's DISCONNECT asks for receipt 1. A recorded RECEIPT that happens to have this id
    // closes the session instead of producing an event.
    let frames = frames.filter(|frame| {
        outcome.closed != Some(CloseReason::Disconnected)
            || frame.header(name::RECEIPT_ID).as_deref() != Some("1")
    });
    frames.map(strip_receipt).collect()
}

/// Strips a RECEIPT of the extra headers that some brokers add.
fn strip_receipt(frame: &Frame) -> Frame {
    match frame.header(name::RECEIPT_ID) {
        Some(receipt_id) if frame.command() == Command::Receipt => {
            Frame::builder(Command::Receipt).header(name::RECEIPT_ID, &receipt_id).build()
        }
        _ => frame.clone(),
    }
}

/// The broker's frames, except RabbitMQ's non-fatal ERROR for an unknown subscription.
fn event_frames(recording: &Recording) -> impl Iterator<Item = &Frame> {
    let frames = recording.frames(Role::Server);
    frames.filter(|frame| frame.header(name::MESSAGE).as_deref() != Some("No subscription found"))
}
