//! The probes of `raw-error-*`, one bad frame at a time: what a server answers them with, and which
//! of them a client will not send.

use stomp_proto::frame::Role;
use stomp_proto::{CloseReason, Command, RequestError};

use crate::broker::{self, Outcome};
use crate::recording::{self, Recording};
use crate::user;

/// A probe, and what a server answers it with on 1.0, 1.1 and 1.2: command, receipt and message of
/// each frame, and its body if it has one.
///
/// An ERROR is the end. Without one the session goes on, and a SEND with the receipt `alive` that
/// some of the probes end with gets its RECEIPT.
type Probe = (&'static str, [&'static str; 3]);

const PASSES: &str = "RECEIPT e1";
const NO_MESSAGE_ID: &str = "ERROR e1: missing message-id [ACK without message-id]";
const NO_SUBSCRIPTION_ID: &str = "ERROR e1: invalid subscription [id header required]";
const NO_DECIMAL: &str =
    "ERROR e1: malformed frame [header line 2 (content-length) is not a plain decimal number]";
const NO_ESCAPE: &str =
    "ERROR e1: malformed frame [header line 2 has an undefined escape at byte 4]";

const PROBES: [Probe; 35] = [
    ("ACK_no_headers", [NO_MESSAGE_ID, NO_MESSAGE_ID, "ERROR e1: missing id [ACK without id]"]),
    (
        "ACK_unknown",
        ["ERROR e1: unknown ack id [ACK (frame 2 of the connection) acknowledges no open delivery: never made, or settled already]";
            3],
    ),
    ("BEGIN_no_transaction", ["ERROR e1: missing transaction [BEGIN without transaction]"; 3]),
    (
        "BEGIN_twice",
        ["RECEIPT e1, ERROR e2: transaction was begun already [BEGIN of a transaction that is open already]";
            3],
    ),
    ("BOGUS_command", ["ERROR e1: unknown command [unknown command at byte 2 of its line]"; 3]),
    (
        "COMMIT_unknown",
        ["ERROR e1: no such transaction [COMMIT (frame 2 of the connection) names a transaction that is not open]";
            3],
    ),
    (
        "CONNECT_again",
        ["ERROR: already connected [CONNECT in a session that is connected already]"; 3],
    ),
    (
        "CR_in_the_middle_of_a_header_value",
        [
            PASSES,
            PASSES,
            "ERROR e1: malformed frame [header line 2 has a carriage return at byte 4 that ends no line]",
        ],
    ),
    ("DISCONNECT_without_receipt", [""; 3]),
    // 1.0 does not know NACK, but the dialect lets it pass.
    (
        "NACK_unknown",
        ["ERROR e1: unknown ack id [NACK (frame 2 of the connection) acknowledges no open delivery: never made, or settled already]";
            3],
    ),
    (
        "NUL_in_header",
        ["ERROR: malformed frame [header line 2 has a NUL at byte 4, before the end of the head]";
            3],
    ),
    ("SEND_bad_destination", [PASSES; 3]),
    ("SEND_no_destination", ["ERROR e1: missing destination [SEND without destination]"; 3]),
    (
        "SEND_unknown_transaction",
        ["ERROR e1: no such transaction [SEND (frame 2 of the connection) names a transaction that is not open]";
            3],
    ),
    (
        "SUBSCRIBE_bad_ack_mode",
        ["ERROR e1: invalid ack [header line 3 (ack) of SUBSCRIBE is none of auto, client and \
            client-individual]"; 3],
    ),
    (
        "SUBSCRIBE_no_destination",
        ["ERROR e1: missing destination [SUBSCRIBE without destination]"; 3],
    ),
    ("SUBSCRIBE_no_id", [PASSES, NO_SUBSCRIPTION_ID, NO_SUBSCRIPTION_ID]),
    (
        "SUBSCRIBE_same_id_twice",
        ["RECEIPT e1, ERROR e2: subscription id is in use [SUBSCRIBE with the id of a subscription that has not ended]";
            3],
    ),
    (
        "UNSUBSCRIBE_unknown_id",
        ["ERROR e1: no such subscription [UNSUBSCRIBE names no open subscription]"; 3],
    ),
    (
        "body_on_SUBSCRIBE",
        [
            PASSES,
            "ERROR e1: malformed frame [body on a frame that must not have one]",
            "ERROR e1: malformed frame [body on a frame that must not have one]",
        ],
    ),
    ("content-length__3", [NO_DECIMAL; 3]),
    ("content-length_negative", [NO_DECIMAL; 3]),
    ("content-length_not_a_number", [NO_DECIMAL; 3]),
    (
        "content-length_too_short",
        ["ERROR e1: malformed frame [no NUL behind the 2 bytes of body that content-length counts]";
            3],
    ),
    // 1.0 pads its values.
    ("content-length_with_spaces", [PASSES, NO_DECIMAL, NO_DECIMAL]),
    // 1.1 does not know the escape.
    ("cr_escape", [PASSES, NO_ESCAPE, PASSES]),
    (
        "empty_header_name",
        ["ERROR e1: malformed frame [header line 2 has no name before its colon]"; 3],
    ),
    ("header_without_colon", ["ERROR e1: malformed frame [header line 2 has no colon]"; 3]),
    (
        "invalid_UTF-8_header",
        ["ERROR e1: malformed frame [header line 2 is not UTF-8 at byte 3]"; 3],
    ),
    (
        "lower_case_command",
        ["ERROR e1: unknown command [unknown command at byte 1 of its line]"; 3],
    ),
    ("receipt_with_escapes", [r"RECEIPT a\cb\nc\\d"; 3]),
    (
        "server_command_MESSAGE",
        ["ERROR e1: unexpected MESSAGE [MESSAGE is a command of servers]"; 3],
    ),
    ("trailing_lone_backslash", [PASSES, NO_ESCAPE, NO_ESCAPE]),
    (
        "two_content-lengths",
        ["ERROR e1: malformed frame [header line 3 (content-length) is not the same number as one before it]";
            3],
    ),
    ("undefined_escape", [PASSES, NO_ESCAPE, NO_ESCAPE]),
];

const NOT_SO_WRITTEN: [&str; 2] = [
    "header \"x\" of SEND cannot be written on STOMP 1.0",
    "header \"x\" of SEND cannot be written on STOMP 1.1",
];

/// Probes that a client will not send, and why. What else is wrong is for the broker to judge.
const REFUSED: [Probe; 5] = [
    ("CR_in_the_middle_of_a_header_value", [NOT_SO_WRITTEN[0], NOT_SO_WRITTEN[1], ""]),
    ("SUBSCRIBE_no_destination", ["request without a destination"; 3]),
    ("SUBSCRIBE_same_id_twice", ["subscription id is in use"; 3]),
    // The blank behind the number is no padding.
    ("content-length_with_spaces", ["content-length is not the 3 bytes of the body", "", ""]),
    ("server_command_MESSAGE", ["MESSAGE is not sent by this end"; 3]),
];

#[test]
fn every_probe_gets_its_answer_in_every_version() {
    let recordings = recording::starting_with("raw-error-");
    assert_eq!(recordings.len(), 2 * 3 * PROBES.len(), "both brokers, three versions");
    for recording in &recordings {
        let outcome = broker::replay(recording);
        let answers = answers_to(recording);
        assert_eq!(answered(&outcome), answers, "{}", recording.name());
        match outcome.closed.expect("an end") {
            CloseReason::Protocol(_) => assert!(answers.contains("ERROR"), "{}", recording.name()),
            CloseReason::Disconnected => assert_eq!(answers, "", "{}", recording.name()),
            CloseReason::Lost => assert!(answers.starts_with("RECEIPT"), "{}", recording.name()),
            reason => panic!("{reason}: {}", recording.name()),
        }
    }
}

#[test]
fn a_client_will_not_send_what_it_can_tell_is_wrong() {
    for recording in &recording::starting_with("raw-error-") {
        let errors = user::replay(recording).refused.into_iter().map(|(_, error)| error);
        // Behind an ERROR it refuses everything.
        let errors = errors.filter(|error| *error != RequestError::Ended);
        let errors: Vec<_> = errors.map(|error| error.to_string()).collect();
        assert_eq!(errors.join(", "), look_up(&REFUSED, recording), "{}", recording.name());
    }
}

/// What a table says of a recording.
fn look_up(table: &[Probe], recording: &Recording) -> &'static str {
    let (name, version) = recording.connection.split_once('/').expect("a probe and a version");
    let probe = table.iter().find(|probe| probe.0 == name);
    let [v1_0, v1_1, v1_2] = probe.map(|probe| probe.1).unwrap_or_default();
    match version {
        "10" => v1_0,
        "11" => v1_1,
        "12" => v1_2,
        version => panic!("version {version}"),
    }
}

/// All that a server answers a recording with.
fn answers_to(recording: &Recording) -> String {
    let answer = look_up(&PROBES, recording);
    let mut frames = recording.frames(Role::Client);
    let asks = frames.any(|frame| frame.header("receipt").as_deref() == Some("alive"));
    let goes_on = asks && !answer.contains("ERROR");
    format!("{answer}{}", if goes_on { ", RECEIPT alive" } else { "" })
}

/// What was written behind CONNECTED, the messages left out.
fn answered(outcome: &Outcome) -> String {
    let frames = outcome.record.written.iter().map(|(_, bytes)| core::str::from_utf8(bytes));
    let answers = frames.map(|frame| describe(frame.expect("text")));
    let own = [Command::Connected, Command::Message].map(Command::as_str);
    let answers = answers.filter(|answer| !own.iter().any(|own| answer.starts_with(own)));
    answers.collect::<Vec<_>>().join(", ")
}

/// A frame in the words of the table, its values as they are on the wire.
fn describe(frame: &str) -> String {
    let (head, body) = frame.split_once("\n\n").expect("a head");
    let value = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
    let command = head.lines().next().unwrap_or_default();
    let receipt = value("receipt-id:").map(|receipt| format!(" {receipt}")).unwrap_or_default();
    let message = value("message:").map(|message| format!(": {message}")).unwrap_or_default();
    let words = format!("{command}{receipt}{message}");
    match body.trim_end_matches('\0') {
        "" => words,
        // Where in the stream it is depends on what was negotiated.
        body => format!("{words} [{}]", body.split(" (stream offset").next().unwrap_or_default()),
    }
}
