//! Any short stream: whole, cut in two at every byte, and byte by byte it is the same frames and the same
//! error. A longer one comes in reads of one size.

#![no_main]

mod rules;

use libfuzzer_sys::fuzz_target;
use stomp_test::choices::Choices;

/// Splitting everywhere takes a time that grows with the square of this.
const MOST: usize = 400;

fuzz_target!(|input: &[u8]| {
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
});
