//! Any bytes, cut in two where the input says: they are the frames and the error that the reference decoder
//! finds in the whole.

use stomp_test::choices::Choices;
use stomp_test::naive;

use super::rules;

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((mut choices, bytes)) = Choices::and_data(input) else { return };
    let setup = rules::choose(&mut choices);
    let (start, end) = bytes.split_at(choices.below(bytes.len() + 1));
    let reads = [start, end];
    let outcome = if choices.flip() { setup.scan(reads) } else { setup.decode(reads) };
    assert_eq!(outcome, naive::decode(bytes, &setup));
}
