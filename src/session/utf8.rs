//! The check that tells text bodies from binary ones.

/// Returns `true` if `bytes` is UTF-8. It stops reading soon after the first invalid byte.
#[cfg(feature = "std")]
pub(crate) fn is_utf8(bytes: &[u8]) -> bool {
    /// simdutf8 checks blocks of this length, and gains nothing on shorter input.
    const BLOCK_LEN: usize = 64;

    if bytes.len() < BLOCK_LEN {
        return core::str::from_utf8(bytes).is_ok();
    }
    // Most binary data is invalid within a few bytes, and finding that out costs less than a block.
    if has_invalid_start(bytes) {
        return false;
    }
    // `compat` stops at the first invalid block, whereas `basic` would read to the end.
    simdutf8::compat::from_utf8(bytes).is_ok()
}

/// Returns `true` if `bytes` is UTF-8. simdutf8 needs `std` to detect the CPU's instructions.
#[cfg(not(feature = "std"))]
pub(crate) fn is_utf8(bytes: &[u8]) -> bool {
    core::str::from_utf8(bytes).is_ok()
}

/// Returns `true` if the first eight bytes cannot be the start of UTF-8.
#[cfg(feature = "std")]
fn has_invalid_start(bytes: &[u8]) -> bool {
    let Some(start) = bytes.first_chunk::<8>() else { return false };
    // An error without a length is a character that continues after `start`.
    !start.is_ascii() && core::str::from_utf8(start).is_err_and(|error| error.error_len().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lengths around those at which the check changes its method, or starts another block.
    const LENGTHS: [usize; 13] = [0, 1, 4, 7, 8, 9, 63, 64, 65, 127, 128, 129, 200];

    const SEQUENCES: [&[u8]; 16] = [
        // The first and the last character of each length.
        b"\0",
        b"\x7f",
        b"\xc2\x80",
        b"\xdf\xbf",
        b"\xe0\xa0\x80",
        b"\xef\xbf\xbf",
        b"\xf0\x90\x80\x80",
        b"\xf4\x8f\xbf\xbf",
        // Bytes that start no character.
        b"\x80",
        b"\xff",
        // Incomplete characters.
        b"\xc2",
        b"\xf0\x90\x80",
        // Overlong encodings.
        b"\xc1\xbf",
        b"\xe0\x9f\xbf",
        // A surrogate, and a code point above the last one.
        b"\xed\xa0\x80",
        b"\xf4\x90\x80\x80",
    ];

    #[test]
    fn check_agrees_with_std_for_each_sequence_at_each_position() {
        for filler in ["a", "я", "€", "🦀"] {
            for len in LENGTHS {
                for count in 0..=len / filler.len() {
                    let before = filler.repeat(count);
                    for sequence in SEQUENCES {
                        let mut bytes = [before.as_bytes(), sequence].concat();
                        // Near the end, this cuts the sequence short.
                        bytes.resize(len, b' ');
                        let expected = core::str::from_utf8(&bytes).is_ok();
                        assert_eq!(is_utf8(&bytes), expected, "{}", bytes.escape_ascii());
                    }
                }
            }
        }
    }

    #[test]
    fn one_invalid_byte_anywhere_makes_a_long_body_binary() {
        let text = "Grüße, мир! ".repeat(1000).into_bytes();
        assert!(is_utf8(&text));
        for position in [0, text.len() / 2, text.len() - 1] {
            let mut bytes = text.clone();
            bytes[position] = 0xff;
            assert!(!is_utf8(&bytes), "{position}");
        }
    }
}
