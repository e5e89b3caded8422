//! Properties of both ends together, under any operations in any order, against a model.

mod answering;
mod asking;
pub(crate) mod chaos;
pub(crate) mod endings;
pub(crate) mod operations;
pub(crate) mod player;
mod silence;
mod texts;

use proptest::prelude::*;

use operations::{Operation, operations, setups};
use player::Player;
use stomp_test::broker_app::Answers;
use stomp_test::pair::Setup;

fn cases(cases: u32) -> ProptestConfig {
    ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() }
}

/// A pair, and what happens to it.
pub(crate) type Case = ((Setup, Answers), Vec<Operation>);

fn any_case() -> impl Strategy<Value = Case> {
    (setups(), operations())
}

/// Compares both ends with the model.
pub(crate) fn play((setup, operations): Case) {
    let mut player = Player::new(setup);
    for operation in &operations {
        player.play(operation);
    }
    player.finish();
}

proptest! {
    #![proptest_config(cases(600))]

    /// Each request does what the model says: which messages it settles and in which
    /// order, what a transaction holds, carries out or gives back, what is left open at the end; and
    /// what is against the rules, for which there is no other ERROR and no other end.
    #[test]
    fn both_ends_do_what_the_model_says(case in any_case()) {
        play(case);
    }
}
