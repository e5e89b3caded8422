//! The `raw-error-*` captures each send one bad frame. Checks the server's response, and which of these
//! frames the client refuses to send.

use super::broker::{self, Outcome};
use super::prelude::*;
use super::user;

/// The expected response to a probe: each frame's command, receipt id, message and body.
///
/// An ERROR ends the session. Otherwise it continues, and confirms the SEND with the receipt `alive`
/// that follows some probes.
fn answer(probe: &str, version: &str) -> String {
    let error = |message: &str, body: &str| format!("ERROR e1: {message} [{body}]");
    let second = |message: &str, body: &str| format!("RECEIPT e1, ERROR e2: {message} [{body}]");
    let command = probe.split('_').next().unwrap_or_default();
    let missing = |name| error(&format!("missing {name}"), &format!("{command} without {name}"));
    let numbered =
        |message, fault| error(message, &format!("{command} (frame 2 of the connection): {fault}"));
    let malformed = |body: &str| error("malformed frame", body);
    let line = |fault| malformed(&format!("header line {fault}"));
    match (probe, version) {
        ("ACK_no_headers", "12") => missing("id"),
        ("ACK_no_headers", _) => missing("message-id"),
        ("BEGIN_no_transaction", _) => missing("transaction"),
        ("SEND_no_destination" | "SUBSCRIBE_no_destination", _) => missing("destination"),
        ("SUBSCRIBE_no_id", "11") => error("invalid subscription", "id header required"),
        // 1.0 does not know NACK, but the dialect lets it pass.
        ("ACK_unknown" | "NACK_unknown", _) => numbered(
            "unknown ack id",
            "ids do not survive a reconnect, and in this session the message was never delivered, is \
             already acknowledged, or was sent in auto mode",
        ),
        ("COMMIT_unknown" | "SEND_unknown_transaction", _) => {
            numbered("no such transaction", "the transaction was never begun or has already ended")
        }
        ("UNSUBSCRIBE_unknown_id", _) => {
            error("no such subscription", "UNSUBSCRIBE refers to an unknown subscription")
        }
        ("BEGIN_twice", _) => {
            second("transaction was begun already", "BEGIN reuses the id of an open transaction")
        }
        ("SUBSCRIBE_same_id_twice", _) => {
            second("subscription id is in use", "SUBSCRIBE reuses the id of an active subscription")
        }
        ("SUBSCRIBE_bad_ack_mode", _) => error(
            "invalid ack",
            "header line 3 (ack) of SUBSCRIBE is none of auto, client and client-individual",
        ),
        ("BOGUS_command", _) => error("unknown command", "unknown command at byte 2 of its line"),
        ("lower_case_command", _) => {
            error("unknown command", "unknown command at byte 1 of its line")
        }
        ("server_command_MESSAGE", _) => {
            error("unexpected MESSAGE", "MESSAGE can only be sent by a server")
        }
        ("CONNECT_again", _) => {
            "ERROR: already connected [CONNECT was sent in a session that is already connected]"
                .into()
        }
        ("NUL_in_header", _) => {
            line("2 has a NUL at byte 4, before the end of the head").replace(" e1", "")
        }
        ("CR_in_the_middle_of_a_header_value", "12") => {
            line("2 has a carriage return at byte 4 that ends no line")
        }
        ("cr_escape", "11") | ("trailing_lone_backslash" | "undefined_escape", "11" | "12") => {
            line("2 has an undefined escape at byte 4")
        }
        ("empty_header_name", _) => line("2 has no name before its colon"),
        ("header_without_colon", _) => line("2 has no colon"),
        ("invalid_UTF-8_header", _) => line("2 is not UTF-8 at byte 3"),
        ("content-length__3" | "content-length_negative" | "content-length_not_a_number", _)
        | ("content-length_with_spaces", "11" | "12") => {
            line("2 (content-length) is not a plain decimal number")
        }
        ("two_content-lengths", _) => {
            line("3 (content-length) conflicts with an earlier content-length")
        }
        ("content-length_too_short", _) => {
            malformed("no NUL after the 2 bytes of body that content-length counts")
        }
        ("body_on_SUBSCRIBE", "11" | "12") => malformed("body on a frame that must not have one"),
        ("DISCONNECT_without_receipt", _) => String::new(),
        ("receipt_with_escapes", _) => r"RECEIPT a\cb\nc\\d".into(),
        _ => "RECEIPT e1".into(),
    }
}

#[test]
fn invalid_frames_get_the_expected_response_in_every_version() {
    let recordings = recording::starting_with("raw-error-");
    assert_eq!(recordings.len(), 2 * 3 * 35, "both brokers, three versions");
    for recording in &recordings {
        let outcome = broker::replay(recording);
        let answers = expected_response(recording);
        assert_eq!(actual_response(&outcome), answers, "{}", recording.name());
        match outcome.closed.expect("a close reason") {
            CloseReason::Protocol(_) => assert!(answers.contains("ERROR"), "{}", recording.name()),
            CloseReason::Disconnected => assert_eq!(answers, "", "{}", recording.name()),
            CloseReason::Lost => assert!(answers.starts_with("RECEIPT"), "{}", recording.name()),
            reason => panic!("{reason}: {}", recording.name()),
        }
    }
}

#[test]
fn client_refuses_to_send_detectably_invalid_frames() {
    for recording in &recording::starting_with("raw-error-") {
        let errors = user::replay(recording).refused.into_iter().map(|(_, error)| error);
        // After an ERROR the client refuses everything.
        let errors = errors.filter(|error| *error != RequestError::Ended);
        let errors: Vec<_> = errors.map(|error| error.to_string()).collect();
        // The client leaves other mistakes for the broker to find.
        let expected = match recording.connection.split_once("/1").expect("a version") {
            ("CR_in_the_middle_of_a_header_value", "0") => {
                "header \"x\" of SEND cannot be written on STOMP 1.0: it must not contain a line \
                 ending or NUL, a colon in its name, or whitespace at the start of its value"
            }
            ("CR_in_the_middle_of_a_header_value", "1") => {
                "header \"x\" of SEND cannot be written on STOMP 1.1: it must not contain a \
                 carriage return or NUL"
            }
            ("SUBSCRIBE_no_destination", _) => "request has no destination",
            ("SUBSCRIBE_same_id_twice", _) => {
                "duplicate subscription: its id is in use, or a reconnect has already restored it"
            }
            // 1.0 trims only leading whitespace, so the space after the number is part of the value.
            ("content-length_with_spaces", "0") => {
                "content-length does not match the 3 bytes of the body"
            }
            ("server_command_MESSAGE", _) => "MESSAGE cannot be sent with send_frame",
            _ => "",
        };
        assert_eq!(errors.join(", "), expected, "{}", recording.name());
    }
}

/// The complete expected response to a recording.
fn expected_response(recording: &Recording) -> String {
    let (probe, version) = recording.connection.split_once('/').expect("a version");
    let answer = answer(probe, version);
    let mut frames = recording.frames(Role::Client);
    let has_final_send = frames.any(|frame| frame.header("receipt").as_deref() == Some("alive"));
    let is_confirmed = has_final_send && !answer.contains("ERROR");
    format!("{answer}{}", if is_confirmed { ", RECEIPT alive" } else { "" })
}

/// Describes the frames that the server wrote, except CONNECTED and MESSAGE.
fn actual_response(outcome: &Outcome) -> String {
    let frames = outcome.record.written.iter().map(|(_, bytes)| core::str::from_utf8(bytes));
    let answers = frames.map(|frame| describe(frame.expect("text")));
    let skipped = [Command::Connected, Command::Message].map(Command::as_str);
    let answers =
        answers.filter(|answer| !skipped.iter().any(|skipped| answer.starts_with(skipped)));
    answers.collect::<Vec<_>>().join(", ")
}

/// Describes a frame in the format of [`answer`], with its values still escaped.
fn describe(frame: &str) -> String {
    let (head, body) = frame.split_once("\n\n").expect("a head");
    let value = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
    let command = head.lines().next().unwrap_or_default();
    let receipt = value("receipt-id:").map_or_else(String::new, |receipt| format!(" {receipt}"));
    let message = value("message:").map_or_else(String::new, |message| format!(": {message}"));
    let summary = format!("{command}{receipt}{message}");
    match body.trim_end_matches('\0') {
        "" => summary,
        // Omit the stream offset, which depends on the handshake.
        body => format!("{summary} [{}]", body.split(" (stream offset").next().unwrap_or_default()),
    }
}
