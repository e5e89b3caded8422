//! A short stream gives the same frames and the same error whether it is read whole, split at any
//! byte, or byte by byte. A longer stream is read whole, and in reads of one size.

use stomp_test::choices::Choices;

use super::rules;

/// The longest stream that is split at every byte, which takes quadratic time.
const MAX_SPLIT_LEN: usize = 400;

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((mut choices, bytes)) = Choices::and_data(input) else { return };
    let setup = rules::choose_setup(&mut choices);
    if bytes.len() <= MAX_SPLIT_LEN {
        // This tries every split, and panics if the results differ.
        setup.outcome(bytes);
    } else {
        let (whole, size) = (setup.decode([bytes]), 1 + choices.below(100));
        assert_eq!(setup.decode(bytes.chunks(size)), whole);
        assert_eq!(setup.scan(bytes.chunks(size)), whole);
    }
}
