//! Any short stream: whole, cut in two at every byte, and byte by byte it is the same frames and the same
//! error. A longer one comes in reads of one size.

use stomp_test::choices::Choices;

use super::rules;

/// Splitting everywhere takes a time that grows with the square of this.
const MOST: usize = 400;

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((mut choices, bytes)) = Choices::and_data(input) else { return };
    let setup = rules::choose(&mut choices);
    if bytes.len() <= MOST {
        // It compares the splits, and panics if one differs.
        setup.outcome(bytes);
    } else {
        let (whole, size) = (setup.decode([bytes]), 1 + choices.below(100));
        assert_eq!(setup.decode(bytes.chunks(size)), whole);
        assert_eq!(setup.scan(bytes.chunks(size)), whole);
    }
}
