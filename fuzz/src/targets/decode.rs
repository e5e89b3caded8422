//! Any bytes, split into two reads, give the same frames and the same error as the reference decoder
//! finds in the unsplit input.

use stomp_test::choices::Choices;
use stomp_test::naive;

use super::rules;

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((mut choices, bytes)) = Choices::and_data(input) else { return };
    let setup = rules::choose_setup(&mut choices);
    let (start, end) = bytes.split_at(choices.below(bytes.len() + 1));
    let reads = [start, end];
    let outcome = if choices.flip() { setup.scan(reads) } else { setup.decode(reads) };
    assert_eq!(outcome, naive::decode(bytes, &setup));
    if let Err(error) = outcome.finish {
        assert!(rules::log_line(&error).contains(&format!("(stream offset {})", error.offset)));
    }
}
