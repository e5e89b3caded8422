//! Plays operations on both ends, and compares them with a model. The fuzzer builds this folder too.

mod broker_calls;
pub(crate) mod chaos;
mod client_calls;
pub(crate) mod closing;
pub(crate) mod operations;
pub(crate) mod player;

use operations::Operation;
use player::Player;
use stomp_test::broker_app::Answers;
use stomp_test::pair::Setup;

/// A configuration and the operations to play on it.
pub(crate) type Case = ((Setup, Answers), Vec<Operation>);

/// Compares both ends with the model.
pub(crate) fn play((setup, operations): Case) {
    let mut player = Player::new(setup);
    for operation in &operations {
        player.play(operation);
    }
    player.finish();
}
