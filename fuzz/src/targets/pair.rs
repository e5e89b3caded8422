//! Runs any operations on a client and a server, and checks the properties of `tests/pair`. The
//! network delays and truncates data and loses the connection, and the clocks jump.

#[expect(dead_code, reason = "the tests use more of it")]
#[path = "../../../tests/pair/model/mod.rs"]
mod model;

use model::chaos::{self, STEPS};
use model::operations::{MODES, NAMES, Operation, prologue};
use model::play;
use stomp_proto::server::Dialect;
use stomp_proto::{Version, VersionSet};
use stomp_test::broker_app::Answers;
use stomp_test::choices::{Choices, weighted};
use stomp_test::pair::Setup;
use stomp_test::pipe::Chunking;
use stomp_test::{beats, ms};

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let mut choices = Choices::all(input);
    if choices.flip() {
        let dialect = choices.pick(&[Dialect::LENIENT, Dialect::SPEC, Dialect::KUBEMQ]);
        let mut setup = setup(&mut choices).dialect(dialect);
        setup.latencies = [ms(choices.below(60) as u64), ms(choices.below(60) as u64)];
        let answers = if choices.flip() { Answers::Later } else { Answers::AtOnce };
        let mut operations = prologue().to_vec();
        while let Some(kind) = choices.next() {
            operations.push(operation(&mut choices, kind));
        }
        play(((setup, answers), operations));
    } else {
        let setup = setup(&mut choices).buffers(50 + choices.below(5000), 50 + choices.below(5000));
        let names = weighted(STEPS);
        let mut steps = Vec::new();
        while choices.next().is_some() {
            let name = choices.pick(&names);
            let mut number = choices.below(3000);
            // A read of one byte costs a whole turn, so long bodies would take most of a run's time.
            if setup.chunking == Chunking::Bytes && matches!(name, "publish" | "send") {
                number %= 24;
            }
            steps.push((name, number));
        }
        chaos::run(setup, &steps);
    }
}

fn setup(choices: &mut Choices<'_>) -> Setup {
    let version = choices.pick(&Version::ALL);
    let random = Chunking::Random(choices.below(256) as u64);
    let chunking = choices.pick(&[Chunking::Whole, Chunking::Bytes, random]);
    let mut setup = Setup::new(version, chunking);
    // Each end may have other versions too, as long as `version` is the highest common one.
    let mut offered = vec![version];
    let mut supported = vec![version];
    for other in Version::ALL {
        match choices.below(4) {
            1 => offered.push(other),
            2 => supported.push(other),
            3 if other < version => {
                offered.push(other);
                supported.push(other);
            }
            _ => {}
        }
    }
    setup.client = setup.client.versions(VersionSet::of(&offered));
    setup.server = setup.server.versions(VersionSet::of(&supported));
    let mut interval = || choices.pick(&[0, 0, 300, 700, 1000, 3000]);
    setup.heart_beats(beats(interval(), interval()), beats(interval(), interval()))
}

fn operation(choices: &mut Choices<'_>, kind: usize) -> Operation {
    match kind % 26 {
        0 => Operation::Subscribe {
            name: choices.option(NAMES.len()),
            mode: choices.below(MODES.len()),
            receipt: choices.flip(),
            unchecked: choices.one_in(32),
        },
        1..=5 => Operation::Settle {
            nack: choices.flip(),
            token: choices.below(100),
            transaction: choices.option(100),
            receipt: choices.flip(),
            unchecked: choices.one_in(32),
        },
        6 => Operation::Unsubscribe { index: choices.below(100), receipt: choices.flip() },
        7 => Operation::Resubscribe(choices.below(100)),
        8 => Operation::Send { transaction: choices.option(100), receipt: choices.flip() },
        9 => Operation::Begin,
        10 => Operation::End {
            commit: choices.flip(),
            index: choices.below(100),
            receipt: choices.flip(),
        },
        11..=15 => Operation::Deliver {
            to: choices.below(100),
            message_id: choices.option(100),
            ack_id: choices.option(100),
            unchecked: choices.one_in(32),
        },
        16 | 17 => Operation::Confirm(choices.below(100)),
        18 => Operation::Release(choices.below(100)),
        19 => Operation::Turn,
        20..=22 => Operation::Drive,
        23 => Operation::Wait(1 + choices.below(2000) as u64),
        24 => Operation::SendUntracked { transaction: choices.option(100) },
        _ => match choices.below(16) {
            0 => Operation::Disconnect,
            1 => Operation::Fail,
            2 => Operation::Lose,
            3 => Operation::CutUp,
            4 => Operation::CutDown,
            _ => Operation::Drive,
        },
    }
}
