//! A long dialogue, cut off at every byte of either direction: what was confirmed was done, what was
//! open is listed, nothing is settled twice, and who connects again settles each message once.
//!
//! The model follows the dialogue as far as its bytes arrive: it says what each end is
//! told, to the last event, and what the client knows of its requests.

use crate::prelude::*;

use crate::model::endings::{Answer, Asked};
use crate::model::operations::Operation;
use crate::model::player::{Player, Stage};

/// All that a client and a broker have to say to each other, whatever becomes of the session in the
/// meantime.
fn dialogue() -> Vec<Operation> {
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
    let end = |commit, place| Operation::End { commit, place, receipt };
    let mut all = vec![subscribe(0, receipt), subscribe(1, receipt), subscribe(2, false), Drive];
    all.extend([confirm(), confirm(), confirm(), Drive]);
    all.extend([send(None, receipt), send(None, receipt), send(None, false), Drive]);
    // Of the mode client 4 to 7, client-individual 8 to 11, auto 12.
    all.extend([0, 0, 0, 0, 1, 1, 1, 1, 2].map(deliver));
    all.extend([
        Drive,
        settle(false, 1, None),
        Turn,
        settle(false, 3, None),
        settle(true, 2, None),
    ]);
    all.extend([confirm(), confirm(), confirm(), Drive, confirm(), confirm(), confirm(), Drive]);
    // Both ends beat.
    all.extend([Wait(1600), Begin, send(Some(0), receipt), settle(false, 1, Some(0)), Drive]);
    all.extend([Begin, send(Some(1), false), settle(true, 1, Some(1)), Turn]);
    all.extend([end(true, 0), end(false, 0), Drive, confirm(), Drive]);
    all.extend([deliver(1), deliver(0), deliver(0), Drive]);
    all.extend([Operation::Unsubscribe { place: 0, receipt }, Drive, confirm(), Drive]);
    // Late, of the subscription that has ended; and a transaction that is left open.
    all.extend([settle(false, 3, None), Begin, settle(false, 0, Some(0)), send(Some(0), receipt)]);
    all.extend([deliver(0), Turn, Disconnect, Drive, confirm(), confirm(), Drive]);
    all
}

/// What cuts it off.
#[derive(Clone, Copy, Debug)]
struct Fault {
    cut: Cut,
    other: OtherDirection,
}

/// One direction ends, and what the other end has to say to it arrives.
const HALF: Fault = Fault { cut: Cut::End, other: OtherDirection::StaysOpen };
/// Both ends find out at once, or one of them later.
const ENDED: Fault = Fault { cut: Cut::End, other: OtherDirection::Cut(Cut::End, ms(0)) };
const RESET: Fault = Fault { cut: Cut::Reset, other: OtherDirection::Cut(Cut::Reset, ms(0)) };
const RESET_LATER: Fault =
    Fault { cut: Cut::Reset, other: OtherDirection::Cut(Cut::Reset, ms(700)) };
/// One end, or neither, finds out but by the silence.
const SILENT: Fault = Fault { cut: Cut::Silence, other: OtherDirection::Cut(Cut::Silence, ms(0)) };
const ENDED_AND_SILENT: Fault =
    Fault { cut: Cut::End, other: OtherDirection::Cut(Cut::Silence, ms(0)) };

fn setup(version: Version, chunking: Chunking) -> Setup {
    Setup::new(version, chunking).heart_beats(beats(1000, 1000), beats(1000, 1000))
}

/// Where a session is cut off: behind how many bytes of the client's, and of the server's.
type Cuts = [Option<usize>; 2];

/// Holds the dialogue with a fault in it.
fn hold(setup: &Setup, answers: Answers, cuts: Cuts, fault: Fault) -> Player {
    let setup = Setup { other: fault.other, ..setup.clone() };
    let mut player = Player::new((setup, answers));
    let Pair { up, down, .. } = &mut player.pair;
    for (wire, cut) in [up, down].into_iter().zip(cuts) {
        (wire.cut, wire.cut_kind) = (cut, fault.cut);
    }
    for operation in dialogue() {
        player.play(&operation);
    }
    player.play(&Operation::Wait(30_000));
    player
}

/// What was confirmed was done, what was not is known, and each message is settled once.
fn check(player: &mut Player) {
    let cuts = format!("cut at {:?} and {:?}", player.pair.up.cut, player.pair.down.cut);
    assert!(player.has_client_closed && player.server == Stage::Closed, "{cuts}");
    let Pair { client, client_driver, server_driver, broker, up, .. } = &mut player.pair;
    assert!(client_driver.is_finished() && server_driver.is_finished(), "{cuts}");
    assert_eq!(client.send(&SendRequest::new("/q")), Err(RequestError::Ended), "{cuts}");
    for asked in player.asked.iter().filter(|it| it.what.transaction().is_none()) {
        let is_done = is_done(asked, &player.asked, broker);
        let has_left = up.record().len() > asked.start;
        assert!(is_done != Some(false) || asked.answer != Answer::Receipt, "{cuts}: {asked:?}");
        assert!(is_done != Some(true) || has_left, "{cuts}: {asked:?}");
    }
}

/// Whether what was asked for has happened, if that can be told by what the broker has.
fn is_done(asked: &Asked, all: &[Asked], broker: &BrokerApp) -> Option<bool> {
    Some(match &asked.what {
        Request::Send { body, .. } => broker.log.sent.iter().any(|sent| sent == body),
        Request::Settle { nack, .. } => {
            let done = if *nack { &broker.log.nacked } else { &broker.log.acked };
            done.contains(&asked.settles?)
        }
        Request::Commit(number) => {
            let is_part = |it: &&Asked| it.what.transaction() == Some(*number);
            let parts = all.iter().filter(is_part).map(|it| is_done(it, all, broker));
            let parts: Vec<_> = parts.flatten().collect();
            assert!(parts.iter().all(|part| *part == parts[0]), "{asked:?} is done in part");
            parts[0]
        }
        _ => return None,
    })
}

/// The client connects again, says again what it does not know to have been heard, and consumes all
/// that there is.
fn go_on(player: &mut Player) {
    let (mut owed, mut once) = (Vec::new(), Vec::new());
    for asked in player.asked.iter().filter(|it| it.receipt.is_some()) {
        let Request::Send { body, transaction: None } = &asked.what else { continue };
        let (is_owed, has_left) =
            (asked.answer == Answer::Nothing, asked.start < player.pair.up.record().len());
        owed.extend(is_owed.then_some(body.clone()));
        once.extend((!is_owed || !has_left).then_some(body.clone()));
    }
    let pair = &mut player.pair;
    (pair.setup.other, pair.broker.answers) = (OtherDirection::StaysOpen, Answers::AtOnce);
    let old = pair.app.messages.len();
    pair.reconnect(pair.setup.client.clone());
    pair.drive();
    for body in &owed {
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
    assert!(settled.into_iter().eq(1..=broker.message_count()), "each once, and none is left");
    let count = |body: &String| broker.log.sent.iter().filter(|sent| *sent == body).count();
    assert!(owed.iter().all(|body| matches!(count(body), 1 | 2)), "none is lost");
    assert!(once.iter().all(|body| count(body) == 1), "none is lost, none is there twice");
}

/// A session that is cut off before it is one: nothing comes of it, and the next is like any other.
fn hold_handshake(setup: &Setup, cuts: Cuts, fault: Fault) {
    let setup = Setup { other: fault.other, ..setup.clone() };
    let mut pair = setup.start();
    for (wire, cut) in [&mut pair.up, &mut pair.down].into_iter().zip(cuts) {
        (wire.cut, wire.cut_kind) = (cut, fault.cut);
    }
    pair.run_for(ms(30_000));
    let (told, broker_told) = (pair.app.events(), pair.broker.events());
    let cuts = format!("cut at {cuts:?} by {fault:?}: {told:?}, {broker_told:?}");
    for told in [&told, &broker_told] {
        let closed = told.iter().filter(|it| it.starts_with("CLOSED")).count();
        assert!(closed == 1 && told.len() <= 2, "{cuts}");
    }
    assert!(told.len() < 2 || broker_told.len() == 2, "{cuts}: it is accepted or not connected");
    assert!(broker_told.last().unwrap().ends_with("[]"), "{cuts}");
    assert!(pair.client_driver.is_finished() && pair.server_driver.is_finished(), "{cuts}");
    assert_eq!(pair.client.unconfirmed().count(), 0);
    pair.setup.other = OtherDirection::StaysOpen;
    pair.reconnect(pair.setup.client.clone());
    pair.drive();
    assert_eq!(pair.app.events(), [format!("CONNECTED {}", pair.setup.version)]);
}

/// How many bytes each end says until the client is connected, and in all.
fn lengths(setup: &Setup, answers: Answers) -> [[usize; 2]; 2] {
    let connected = setup.clone().connected();
    let mut player = hold(setup, answers, [None; 2], HALF);
    check(&mut player);
    let Pair { broker, up, down, .. } = &player.pair;
    assert_eq!(broker.log.acked, [12, 4, 5, 9, 6, 7, 15]);
    assert_eq!(broker.log.nacked, [8]);
    // 10 was acknowledged in the transaction that was left open, 16 is of the subscription that ended.
    assert_eq!(broker.log.returned, [10, 11, 14, 16, 17]);
    assert_eq!(broker.log.sent.len(), 4);
    let said = [up, down].map(|wire| String::from_utf8_lossy(wire.record()).into_owned());
    for (said, commands) in said.iter().zip(COMMANDS) {
        for command in commands {
            assert!(said.contains(&format!("\0{command}\n")), "{command}");
        }
        assert!(said.contains("\0\n"), "a beat");
    }
    assert_eq!(player.pair.client.unconfirmed().count(), 0);
    let lengths =
        [&connected, &player.pair].map(|it| [&it.up, &it.down].map(|it| it.record().len()));
    go_on(&mut player);
    lengths
}

/// What either end has to say beside CONNECT and CONNECTED.
const COMMANDS: [&[&str]; 2] = [
    &["SUBSCRIBE", "SEND", "ACK", "NACK", "BEGIN", "COMMIT", "ABORT", "UNSUBSCRIBE", "DISCONNECT"],
    &["RECEIPT", "MESSAGE"],
];

/// Cuts one direction off at one byte in so many, from the first on.
fn cut_at(bytes: [usize; 2], setup: &Setup, answers: Answers, fault: Fault) {
    let [connected, whole] = lengths(setup, answers);
    let step = bytes[1] * quick_or_full(23, 1);
    for direction in [0, 1] {
        for cut in (bytes[0]..=whole[direction]).step_by(step) {
            let mut cuts = [None; 2];
            cuts[direction] = Some(cut);
            if cut <= connected[direction] {
                hold_handshake(setup, cuts, fault);
                continue;
            }
            let mut player = hold(setup, answers, cuts, fault);
            check(&mut player);
            go_on(&mut player);
        }
    }
}

/// Cuts at every byte, each in one version.
fn in_one_version_or_another(answers: Answers, fault: Fault) {
    for (first, version) in Version::ALL.into_iter().enumerate() {
        cut_at([first, 3], &setup(version, Chunking::Whole), answers, fault);
    }
}

#[test]
fn one_direction_ends_at_any_byte_in_any_version() {
    for version in Version::ALL {
        cut_at([0, 1], &setup(version, Chunking::Whole), Answers::AtOnce, HALF);
    }
}

#[test]
fn one_direction_ends_at_any_byte_and_a_broker_takes_its_time() {
    in_one_version_or_another(Answers::Later, HALF);
}

#[test]
fn both_directions_end_at_any_byte() {
    in_one_version_or_another(Answers::AtOnce, ENDED);
}

#[test]
fn the_connection_is_reset_at_any_byte() {
    in_one_version_or_another(Answers::AtOnce, RESET);
}

#[test]
fn the_connection_is_reset_at_any_byte_and_one_end_finds_out_later() {
    in_one_version_or_another(Answers::AtOnce, RESET_LATER);
}

#[test]
fn both_directions_fall_silent_at_any_byte() {
    in_one_version_or_another(Answers::AtOnce, SILENT);
}

#[test]
fn one_direction_ends_at_any_byte_and_the_other_falls_silent() {
    in_one_version_or_another(Answers::AtOnce, ENDED_AND_SILENT);
}

#[test]
fn one_direction_ends_and_bytes_are_read_one_by_one() {
    for (first, version) in Version::ALL.into_iter().enumerate() {
        cut_at([5 * first, 15], &setup(version, Chunking::Bytes), Answers::AtOnce, HALF);
    }
}

#[test]
fn each_direction_ends_somewhere_in_reads_of_any_length() {
    let mut rng = Rng::new(2012);
    for version in Version::ALL {
        let setup = setup(version, Chunking::Random(7));
        let [connected, whole] = lengths(&setup, Answers::AtOnce);
        for _ in 0..60 {
            let cuts = [0, 1].map(|at| {
                let most = (whole[at] - connected[at] - 1) as u64;
                Some(connected[at] + 1 + usize::try_from(rng.below(most + 1)).unwrap())
            });
            let mut player = hold(&setup, Answers::AtOnce, cuts, HALF);
            check(&mut player);
            go_on(&mut player);
        }
    }
}
