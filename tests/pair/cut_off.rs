//! Cuts a long session at every byte of either direction. Checks that confirmed requests took effect,
//! that the others are reported as unconfirmed, and that each message is settled exactly once after a
//! reconnect.
//!
//! The model follows the bytes that arrive, and predicts each end's events and the client's unconfirmed
//! requests.

use crate::prelude::*;

use crate::model::closing::{Answer, Queued};
use crate::model::operations::Operation;
use crate::model::player::{Player, Stage};

/// A script that uses every command. It is played in full, even after the session has ended.
fn script() -> Vec<Operation> {
    use Operation::{Begin, Disconnect, Drive, Turn, Wait};
    let receipt = true;
    let unchecked = false;
    let subscribe = |mode, receipt| Operation::Subscribe { name: None, mode, receipt, unchecked };
    let send = |transaction, receipt| Operation::Send { transaction, receipt };
    let deliver = |to| Operation::Deliver { to, message_id: None, ack_id: None, unchecked };
    let settle = |nack, token, transaction| {
        let receipt = token % 2 == 1;
        Operation::Settle { nack, token, transaction, receipt, unchecked }
    };
    let confirm = || Operation::Confirm(0);
    let end = |commit, index| Operation::End { commit, index, receipt };
    let mut all = vec![subscribe(0, receipt), subscribe(1, receipt), subscribe(2, false), Drive];
    all.extend([confirm(), confirm(), confirm(), Drive]);
    all.extend([send(None, receipt), send(None, receipt), send(None, false), Drive]);
    // Messages 4 to 7 are in `client` mode, 8 to 11 in `client-individual` mode, and 12 in `auto` mode.
    all.extend([0, 0, 0, 0, 1, 1, 1, 1, 2].map(deliver));
    all.extend([
        Drive,
        settle(false, 1, None),
        Turn,
        settle(false, 3, None),
        settle(true, 2, None),
    ]);
    all.extend([confirm(), confirm(), confirm(), Drive, confirm(), confirm(), confirm(), Drive]);
    // Idle until both ends send heart-beats.
    all.extend([Wait(1600), Begin, send(Some(0), receipt), settle(false, 1, Some(0)), Drive]);
    all.extend([Begin, send(Some(1), false), settle(true, 1, Some(1)), Turn]);
    all.extend([end(true, 0), end(false, 0), Drive, confirm(), Drive]);
    all.extend([deliver(1), deliver(0), deliver(0), Drive]);
    all.extend([Operation::Unsubscribe { index: 0, receipt }, Drive, confirm(), Drive]);
    // A late ACK for the ended subscription, and a transaction that is left open.
    all.extend([settle(false, 3, None), Begin, settle(false, 0, Some(0)), send(Some(0), receipt)]);
    all.extend([deliver(0), Turn, Disconnect, Drive, confirm(), confirm(), Drive]);
    all
}

/// How the connection fails: in the direction that is cut, and in the other one.
#[derive(Clone, Copy, Debug)]
struct Fault {
    cut: Cut,
    other: OtherDirection,
}

/// One direction reaches EOF, and the other keeps working.
const HALF_CLOSE: Fault = Fault { cut: Cut::End, other: OtherDirection::StaysOpen };
/// Both directions reach EOF at the same time.
const BOTH_EOF: Fault = Fault { cut: Cut::End, other: OtherDirection::Cut(Cut::End, ms(0)) };
const RESET: Fault = Fault { cut: Cut::Reset, other: OtherDirection::Cut(Cut::Reset, ms(0)) };
const RESET_LATER: Fault =
    Fault { cut: Cut::Reset, other: OtherDirection::Cut(Cut::Reset, ms(700)) };
/// Both directions stop without notice, so only heart-beats reveal it.
const SILENT: Fault = Fault { cut: Cut::Silence, other: OtherDirection::Cut(Cut::Silence, ms(0)) };
const EOF_AND_SILENT: Fault =
    Fault { cut: Cut::End, other: OtherDirection::Cut(Cut::Silence, ms(0)) };

fn setup(version: Version, chunking: Chunking) -> Setup {
    Setup::new(version, chunking).heart_beats(beats(1000, 1000), beats(1000, 1000))
}

/// The byte offsets at which the client's and the server's output are cut.
type Cuts = [Option<usize>; 2];

/// Plays the script with a fault.
fn play_with_fault(setup: &Setup, answers: Answers, cuts: Cuts, fault: Fault) -> Player {
    let setup = Setup { other: fault.other, ..setup.clone() };
    let mut player = Player::new((setup, answers));
    let Pair { up, down, .. } = &mut player.pair;
    for (pipe, cut) in [up, down].into_iter().zip(cuts) {
        pipe.cut = cut;
        pipe.cut_kind = fault.cut;
    }
    for operation in script() {
        player.play(&operation);
    }
    player.play(&Operation::Wait(30_000));
    player
}

/// Asserts that both ends finished, that each confirmed request took effect, and that no unwritten one did.
fn check(player: &mut Player) {
    let cuts = format!("cut at {:?} and {:?}", player.pair.up.cut, player.pair.down.cut);
    assert!(player.has_client_closed && player.server == Stage::Closed, "{cuts}");
    let Pair { client, client_driver, server_driver, broker, up, .. } = &mut player.pair;
    assert!(client_driver.is_finished() && server_driver.is_finished(), "{cuts}");
    assert_eq!(client.send(&SendRequest::new("/q")), Err(RequestError::Ended), "{cuts}");
    for request in player.requests.iter().filter(|request| request.kind.transaction().is_none()) {
        let is_done = is_done(request, &player.requests, broker);
        let was_written = up.record().len() > request.start;
        assert!(is_done != Some(false) || request.answer != Answer::Receipt, "{cuts}: {request:?}");
        assert!(is_done != Some(true) || was_written, "{cuts}: {request:?}");
    }
}

/// Returns whether the request took effect, or `None` if the broker's log does not show that.
fn is_done(request: &Queued, all: &[Queued], broker: &BrokerApp) -> Option<bool> {
    Some(match &request.kind {
        Request::Send { body, .. } => broker.log.sent.iter().any(|sent| sent == body),
        Request::Settle { nack, .. } => {
            let done = if *nack { &broker.log.nacked } else { &broker.log.acked };
            done.contains(&request.settles?)
        }
        Request::Commit(number) => {
            let is_part = |part: &&Queued| part.kind.transaction() == Some(*number);
            let parts = all.iter().filter(is_part).map(|part| is_done(part, all, broker));
            let parts: Vec<_> = parts.flatten().collect();
            assert!(
                parts.iter().all(|part| *part == parts[0]),
                "{request:?} took effect only in part"
            );
            parts[0]
        }
        _ => return None,
    })
}

/// Reconnects, resends the unconfirmed messages, and consumes everything. Asserts that nothing was lost.
fn reconnect_and_drain(player: &mut Player) {
    let (mut resent, mut exactly_once) = (Vec::new(), Vec::new());
    for request in player.requests.iter().filter(|request| request.receipt.is_some()) {
        let Request::Send { body, transaction: None } = &request.kind else { continue };
        let is_unconfirmed = request.answer == Answer::None;
        let was_written = request.start < player.pair.up.record().len();
        resent.extend(is_unconfirmed.then_some(body.clone()));
        exactly_once.extend((!is_unconfirmed || !was_written).then_some(body.clone()));
    }
    let pair = &mut player.pair;
    pair.setup.other = OtherDirection::StaysOpen;
    pair.broker.answers = Answers::AtOnce;
    let old = pair.app.messages.len();
    pair.reconnect(pair.setup.client.clone());
    pair.drive();
    for body in &resent {
        let receipt = pair.client.next_receipt();
        pair.client.send(&SendRequest::new("/sent").body(body.clone()).receipt(receipt)).unwrap();
    }
    for destination in ["/nowhere", "/sent"] {
        pair.subscribe(destination, AckMode::ClientIndividual);
    }
    pair.drive();
    for message in &pair.app.messages[old..] {
        let (token, receipt) = (message.token().unwrap(), pair.client.next_receipt());
        pair.client.ack(AckRequest::new(&token).receipt(receipt)).unwrap();
    }
    pair.drive();
    assert_eq!((pair.client.unconfirmed().count(), pair.server.unacknowledged()), (0, 0));
    pair.client.disconnect(pair.now).unwrap();
    pair.drive();
    assert_eq!(pair.app.closed, Some(CloseReason::Disconnected));
    let broker = &pair.broker;
    let mut settled = [&broker.log.acked[..], &broker.log.nacked].concat();
    settled.sort_unstable();
    assert!(settled.into_iter().eq(1..=broker.message_count()), "each message is settled once");
    let count = |body: &String| broker.log.sent.iter().filter(|sent| *sent == body).count();
    assert!(resent.iter().all(|body| matches!(count(body), 1 | 2)), "a resent message was lost");
    assert!(exactly_once.iter().all(|body| count(body) == 1), "a message was lost or duplicated");
}

/// Cuts the handshake. Asserts that both ends close cleanly, and that the next session connects.
fn check_cut_handshake(setup: &Setup, cuts: Cuts, fault: Fault) {
    let setup = Setup { other: fault.other, ..setup.clone() };
    let mut pair = setup.start();
    for (pipe, cut) in [&mut pair.up, &mut pair.down].into_iter().zip(cuts) {
        pipe.cut = cut;
        pipe.cut_kind = fault.cut;
    }
    pair.run_for(ms(30_000));
    let (client_events, broker_events) = (pair.app.events(), pair.broker.events());
    let cuts = format!("cut at {cuts:?} by {fault:?}: {client_events:?}, {broker_events:?}");
    for events in [&client_events, &broker_events] {
        let closed = events.iter().filter(|event| event.starts_with("CLOSED")).count();
        assert!(closed == 1 && events.len() <= 2, "{cuts}");
    }
    assert!(
        client_events.len() < 2 || broker_events.len() == 2,
        "{cuts}: the client connected without the server"
    );
    assert!(broker_events.last().unwrap().ends_with("[]"), "{cuts}");
    assert!(pair.client_driver.is_finished() && pair.server_driver.is_finished(), "{cuts}");
    assert_eq!(pair.client.unconfirmed().count(), 0);
    pair.setup.other = OtherDirection::StaysOpen;
    pair.reconnect(pair.setup.client.clone());
    pair.drive();
    assert_eq!(pair.app.events(), [format!("CONNECTED {}", pair.setup.version)]);
}

/// Checks the script without a fault. Returns how many bytes each end writes in the handshake, and in total.
fn lengths(setup: &Setup, answers: Answers) -> [[usize; 2]; 2] {
    let connected = setup.clone().connected();
    let mut player = play_with_fault(setup, answers, [None; 2], HALF_CLOSE);
    check(&mut player);
    let Pair { broker, up, down, .. } = &player.pair;
    assert_eq!(broker.log.acked, [12, 4, 5, 9, 6, 7, 15]);
    assert_eq!(broker.log.nacked, [8]);
    // 10 was acknowledged in the transaction that was left open, and 16 belongs to the ended subscription.
    assert_eq!(broker.log.returned, [10, 11, 14, 16, 17]);
    assert_eq!(broker.log.sent.len(), 4);
    let output = [up, down].map(|pipe| String::from_utf8_lossy(pipe.record()).into_owned());
    for (output, commands) in output.iter().zip(COMMANDS) {
        for command in commands {
            assert!(output.contains(&format!("\0{command}\n")), "{command}");
        }
        assert!(output.contains("\0\n"), "a heart-beat");
    }
    assert_eq!(player.pair.client.unconfirmed().count(), 0);
    let lengths = [&connected, &player.pair]
        .map(|pair| [&pair.up, &pair.down].map(|pipe| pipe.record().len()));
    reconnect_and_drain(&mut player);
    lengths
}

/// The commands that the client and the server must write after the handshake.
const COMMANDS: [&[&str]; 2] = [
    &["SUBSCRIBE", "SEND", "ACK", "NACK", "BEGIN", "COMMIT", "ABORT", "UNSUBSCRIBE", "DISCONNECT"],
    &["RECEIPT", "MESSAGE"],
];

/// Cuts each direction at every `stride`th byte from `first` on. The quick form skips most of them.
fn cut_at([first, stride]: [usize; 2], setup: &Setup, answers: Answers, fault: Fault) {
    let [connected, whole] = lengths(setup, answers);
    let step = stride * quick_or_full(23, 1);
    for direction in [0, 1] {
        for cut in (first..=whole[direction]).step_by(step) {
            let mut cuts = [None; 2];
            cuts[direction] = Some(cut);
            if cut <= connected[direction] {
                check_cut_handshake(setup, cuts, fault);
                continue;
            }
            let mut player = play_with_fault(setup, answers, cuts, fault);
            check(&mut player);
            reconnect_and_drain(&mut player);
        }
    }
}

/// Cuts at every byte, and rotates through the versions.
fn cut_at_each_byte(answers: Answers, fault: Fault) {
    for (first, version) in Version::ALL.into_iter().enumerate() {
        cut_at([first, 3], &setup(version, Chunking::Whole), answers, fault);
    }
}

#[test]
fn one_direction_ends_at_any_byte_in_any_version() {
    for version in Version::ALL {
        cut_at([0, 1], &setup(version, Chunking::Whole), Answers::AtOnce, HALF_CLOSE);
    }
}

#[test]
fn one_direction_ends_at_any_byte_while_the_broker_answers_late() {
    cut_at_each_byte(Answers::Later, HALF_CLOSE);
}

#[test]
fn both_directions_end_at_any_byte() {
    cut_at_each_byte(Answers::AtOnce, BOTH_EOF);
}

#[test]
fn the_connection_is_reset_at_any_byte() {
    cut_at_each_byte(Answers::AtOnce, RESET);
}

#[test]
fn the_connection_is_reset_at_any_byte_and_one_end_finds_out_later() {
    cut_at_each_byte(Answers::AtOnce, RESET_LATER);
}

#[test]
fn both_directions_go_silent_at_any_byte() {
    cut_at_each_byte(Answers::AtOnce, SILENT);
}

#[test]
fn one_direction_ends_at_any_byte_and_the_other_goes_silent() {
    cut_at_each_byte(Answers::AtOnce, EOF_AND_SILENT);
}

#[test]
fn one_direction_ends_and_bytes_are_read_one_by_one() {
    for (first, version) in Version::ALL.into_iter().enumerate() {
        cut_at([5 * first, 15], &setup(version, Chunking::Bytes), Answers::AtOnce, HALF_CLOSE);
    }
}

#[test]
fn both_directions_end_at_random_bytes_with_random_read_sizes() {
    let mut rng = Rng::with_seed(2012);
    for version in Version::ALL {
        let setup = setup(version, Chunking::Random(7));
        let [connected, whole] = lengths(&setup, Answers::AtOnce);
        for _ in 0..quick_or_full(6, 60) {
            let cuts = [0, 1].map(|at| Some(rng.usize(connected[at] + 1..=whole[at])));
            let mut player = play_with_fault(&setup, Answers::AtOnce, cuts, HALF_CLOSE);
            check(&mut player);
            reconnect_and_drain(&mut player);
        }
    }
}
