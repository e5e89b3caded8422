//! Property tests that apply random operations to both ends. The fuzz target `pair` plays the same operations.

use proptest::prelude::*;
use stomp_proto::server::Dialect;
use stomp_test::choices::weighted;

use crate::model::chaos::{STEPS, run};
use crate::model::operations::{MODES, NAMES, Operation, prologue};
use crate::model::play;
use crate::model::player::{Player, Stage};
use crate::prelude::*;

pub(crate) fn cases(cases: u32) -> ProptestConfig {
    let cases = quick_or_full(cases.div_ceil(10), cases);
    ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() }
}

fn operations() -> impl Strategy<Value = Vec<Operation>> {
    let index = 0..100_usize;
    let rarely = || prop::option::weighted(0.3, 0..100_usize);
    let unchecked = || prop::bool::weighted(0.03);
    let subscribe = (prop::option::of(0..NAMES.len()), 0..MODES.len(), any::<bool>(), unchecked());
    let settle = (any::<bool>(), index.clone(), rarely(), any::<bool>(), unchecked());
    let deliver = (index.clone(), prop::option::of(0..100_usize), rarely(), unchecked());
    let operation = prop_oneof![
        3 => subscribe.prop_map(|(name, mode, receipt, unchecked)| {
            Operation::Subscribe { name, mode, receipt, unchecked }
        }),
        12 => settle.prop_map(|(nack, token, transaction, receipt, unchecked)| {
            Operation::Settle { nack, token, transaction, receipt, unchecked }
        }),
        1 => (index.clone(), any::<bool>())
            .prop_map(|(index, receipt)| Operation::Unsubscribe { index, receipt }),
        2 => index.clone().prop_map(Operation::Resubscribe),
        3 => (rarely(), any::<bool>())
            .prop_map(|(transaction, receipt)| Operation::Send { transaction, receipt }),
        1 => rarely().prop_map(|transaction| Operation::SendUntracked { transaction }),
        3 => Just(Operation::Begin),
        3 => (any::<bool>(), index.clone(), any::<bool>())
            .prop_map(|(commit, index, receipt)| Operation::End { commit, index, receipt }),
        14 => deliver.prop_map(|(to, message_id, ack_id, unchecked)| {
            Operation::Deliver { to, message_id, ack_id, unchecked }
        }),
        8 => index.clone().prop_map(Operation::Confirm),
        2 => index.prop_map(Operation::Release),
        6 => Just(Operation::Turn),
        12 => Just(Operation::Drive),
        3 => (1..2000_u64).prop_map(Operation::Wait),
    ];
    // Each sequence ends its session once and late. Otherwise most operations would hit a closed session.
    let end = prop_oneof![
        Just(Operation::Disconnect),
        Just(Operation::Fail),
        Just(Operation::Lose),
        Just(Operation::CutUp),
        Just(Operation::CutDown),
    ];
    let tail = prop::collection::vec(operation.clone(), 0..15);
    (prop::collection::vec(operation, 10..100), end, tail).prop_map(|(middle, end, tail)| {
        let mut all = prologue().to_vec();
        all.extend(middle);
        all.push(end);
        all.extend(tail);
        all
    })
}

fn setups() -> impl Strategy<Value = (Setup, Answers)> {
    let version = prop::sample::select(Version::ALL.to_vec());
    let dialects = [Dialect::LENIENT, Dialect::LENIENT, Dialect::SPEC, Dialect::KUBEMQ];
    let dialect = prop::sample::select(dialects.to_vec());
    let chunking = prop_oneof![
        Just(Chunking::Whole),
        Just(Chunking::Bytes),
        any::<u64>().prop_map(Chunking::Random),
    ];
    let latencies = prop::array::uniform2((0..60_u64).prop_map(ms));
    let intervals = prop::array::uniform4(prop_oneof![Just(0), 300..3000_u32]);
    (version, dialect, chunking, latencies, intervals, any::<bool>()).prop_map(
        |(version, dialect, chunking, latencies, [a, b, c, d], is_late)| {
            let setup = Setup::new(version, chunking).dialect(dialect);
            let mut setup = setup.heart_beats(beats(a, b), beats(c, d));
            setup.latencies = latencies;
            (setup, if is_late { Answers::Later } else { Answers::AtOnce })
        },
    )
}

proptest! {
    #![proptest_config(cases(600))]

    /// The model predicts which messages each request settles and in which order, the effect of
    /// transactions, what is unacknowledged at the end, and the ERROR for each violation.
    #[test]
    fn both_ends_match_the_model(case in (setups(), operations())) {
        play(case);
    }

    #[test]
    fn sessions_end_and_return_each_delivery_under_arbitrary_faults(
        version in prop::sample::select(&Version::ALL),
        chunking in prop_oneof![Just(Chunking::Whole), any::<u64>().prop_map(Chunking::Random)],
        [a, b, c, d] in prop::array::uniform4(prop_oneof![Just(0), 1..3000_u32]),
        (inbox, outbox) in (50..5000_usize, 50..5000_usize),
        steps in prop::collection::vec((prop::sample::select(weighted(STEPS)), 0..3000usize), 0..80),
    ) {
        let setup = Setup::new(version, chunking).heart_beats(beats(a, b), beats(c, d));
        run(setup.buffers(inbox, outbox), &steps);
    }
}

/// Random programs rarely reach this sequence, in which the server reports `Releasable`.
#[test]
fn abort_after_release_returns_the_delivery() {
    let (receipt, unchecked) = (true, false);
    let operations = [
        Operation::Deliver { to: 0, message_id: None, ack_id: None, unchecked },
        Operation::Drive,
        Operation::Begin,
        Operation::Settle { nack: false, token: 0, transaction: Some(0), receipt, unchecked },
        Operation::Unsubscribe { index: 0, receipt },
        Operation::Drive,
        Operation::Release(0),
        Operation::End { commit: false, index: 0, receipt },
        Operation::Drive,
        Operation::Release(0),
    ];
    for version in Version::ALL {
        for answers in [Answers::AtOnce, Answers::Later] {
            let mut player = Player::new((Setup::new(version, Chunking::Whole), answers));
            for operation in prologue().iter().chain(&operations) {
                player.play(operation);
            }
            assert_eq!(player.pair.broker.log.returned, [1]);
            assert_eq!(player.server, Stage::Connected);
        }
    }
}
