//! Escapes (STOMP 1.1 and 1.2, "Value Encoding"), decimal numbers and whitespace in headers.
//!
//! These functions can work on bytes, because a multi-byte UTF-8 character contains no ASCII byte.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use memchr::memchr;

use super::command::Command;
use super::search::{contains, len_before};
use crate::version::Version;

/// The set of escape sequences that a frame's headers may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EscapeRules {
    /// No escapes: a backslash is an ordinary character.
    None,
    /// The escapes of STOMP 1.1: `\n`, `\c` and `\\`.
    V1_1,
    /// The escapes of STOMP 1.2: `\n`, `\c`, `\\` and `\r`.
    V1_2,
}

impl EscapeRules {
    /// Returns the rules for a version and command. Nothing is escaped until the version is known.
    pub(crate) fn of(version: Option<Version>, command: Command) -> Self {
        let of_version = match version {
            None | Some(Version::V1_0) => Self::None,
            Some(Version::V1_1) => Self::V1_1,
            Some(Version::V1_2) => Self::V1_2,
        };
        if command.escapes_headers() { of_version } else { Self::None }
    }

    /// Returns the byte that a backslash followed by `code` represents.
    #[inline]
    pub(crate) const fn decode(self, code: u8) -> Option<u8> {
        match (self, code) {
            (Self::None, _) => None,
            (_, b'n') => Some(b'\n'),
            (_, b'c') => Some(b':'),
            (_, b'\\') => Some(b'\\'),
            (Self::V1_2, b'r') => Some(b'\r'),
            _ => None,
        }
    }

    /// Returns the set of bytes that may follow a backslash.
    #[inline]
    pub(crate) const fn codes(self) -> Codes {
        const V1_1: Codes = Codes::of(EscapeRules::V1_1);
        const V1_2: Codes = Codes::of(EscapeRules::V1_2);
        match self {
            Self::None => Codes(0),
            Self::V1_1 => V1_1,
            Self::V1_2 => V1_2,
        }
    }

    /// Returns the byte to write after a backslash, if `byte` must be escaped.
    pub(crate) fn encode(self, byte: u8) -> Option<u8> {
        match byte {
            _ if self == Self::None => None,
            b'\n' => Some(b'n'),
            b':' => Some(b'c'),
            b'\\' => Some(b'\\'),
            b'\r' if self == Self::V1_2 => Some(b'r'),
            _ => None,
        }
    }

    /// Returns the position of the first backslash that does not start a defined escape.
    pub(crate) fn first_undefined(self, text: &[u8]) -> Option<usize> {
        if self == Self::None {
            return None;
        }
        let mut from = 0;
        while let Some(found) = memchr(b'\\', text.get(from..)?) {
            let backslash = from + found;
            let code = text.get(backslash + 1).copied();
            if code.and_then(|code| self.decode(code)).is_none() {
                return Some(backslash);
            }
            from = backslash + 2;
        }
        None
    }

    /// Unescapes `text`, allocating only if it contains a backslash. Undefined escapes are kept.
    #[inline]
    pub(crate) fn unescape(self, text: &[u8]) -> Cow<'_, [u8]> {
        if self == Self::None || !contains(text, b'\\') {
            return Cow::Borrowed(text);
        }
        Cow::Owned(self.unescape_to_vec(text))
    }

    fn unescape_to_vec(self, text: &[u8]) -> Vec<u8> {
        let mut plain = text.to_vec();
        let mut input = text;
        let mut output = plain.as_mut_slice();
        loop {
            // The runs between escapes are too short for `memchr` and `memcpy` to pay off. Copy a
            // whole word, and keep the part before its first backslash.
            if let (Some(word), Some(target)) = (input.first_chunk(), output.first_chunk_mut()) {
                *target = *word;
                let run = len_before(*word, b'\\');
                input = input.get(run..).unwrap_or_default();
                output = output.get_mut(run..).unwrap_or_default();
            }
            let ([byte, after @ ..], [target, ..]) = (input, &mut *output) else { break };
            *target = *byte;
            input = after;
            if let (b'\\', [code, after @ ..]) = (byte, input)
                && let Some(decoded) = self.decode(*code)
            {
                *target = decoded;
                input = after;
            }
            output = output.get_mut(1..).unwrap_or_default();
        }
        let len = text.len() - output.len();
        plain.truncate(len);
        plain
    }
}

/// A bit set of the bytes that may follow a backslash. Testing it is faster than
/// [`EscapeRules::decode`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Codes(u32);

impl Codes {
    /// The smallest escape code, which maps to bit 0.
    const LOWEST: u8 = b'\\';

    const fn of(rules: EscapeRules) -> Self {
        let mut codes = 0;
        let mut bit = 0;
        while bit < 32 {
            if rules.decode(Self::LOWEST + bit).is_some() {
                codes |= 1 << bit;
            }
            bit += 1;
        }
        Self(codes)
    }

    #[inline]
    pub(crate) fn contains(self, code: u8) -> bool {
        let bit = u32::from(code.wrapping_sub(Self::LOWEST));
        self.0.checked_shr(bit).is_some_and(|codes| codes & 1 == 1)
    }
}

/// Parses a header value that consists of one or more decimal digits.
///
/// `str::parse` is not used because it accepts a sign. A number above `u64::MAX` becomes
/// `u64::MAX`, which exceeds every limit.
pub(crate) fn decimal(value: &[u8]) -> Option<u64> {
    if value.is_empty() {
        return None;
    }
    value.iter().try_fold(0u64, |number, byte| {
        let digit = byte.wrapping_sub(b'0');
        (digit < 10).then(|| number.saturating_mul(10).saturating_add(u64::from(digit)))
    })
}

/// Writes a number in decimal at the end of `out`, and returns how many bytes stay unused before
/// it.
///
/// `out` must have space for an even number of digits, because an odd number is preceded by a `0`.
#[inline]
pub(crate) fn write_decimal(number: u64, out: &mut [u8]) -> usize {
    // The table halves the number of divisions.
    const PAIRS: &[u8; 200] = b"\
        00010203040506070809101112131415161718192021222324\
        25262728293031323334353637383940414243444546474849\
        50515253545556575859606162636465666768697071727374\
        75767778798081828384858687888990919293949596979899";
    let mut rest = number;
    let mut unused = out;
    while let Some((before, digits)) = unused.split_last_chunk_mut::<2>() {
        let at = 2 * (rest % 100) as usize;
        digits.copy_from_slice(PAIRS.get(at..at + 2).unwrap_or(b"00"));
        if rest < 100 {
            return before.len() + usize::from(rest < 10);
        }
        rest /= 100;
        unused = before;
    }
    0
}

/// Removes leading spaces and tabs.
pub(crate) fn trim_leading_whitespace(value: &[u8]) -> &[u8] {
    let count = value.iter().take_while(|byte| is_whitespace(**byte)).count();
    value.get(count..).unwrap_or_default()
}

/// Removes leading and trailing spaces and tabs.
pub(crate) fn trim_whitespace(value: &[u8]) -> &[u8] {
    let value = trim_leading_whitespace(value);
    let count = value.iter().rev().take_while(|byte| is_whitespace(**byte)).count();
    value.get(..value.len().saturating_sub(count)).unwrap_or_default()
}

pub(crate) fn is_whitespace(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

/// Returns `true` for CR and LF.
pub(crate) fn is_line_ending(byte: u8) -> bool {
    matches!(byte, b'\r' | b'\n')
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use core::assert_matches;

    use proptest::prelude::*;

    use super::*;

    fn unescaped(escapes: EscapeRules, text: &str) -> String {
        String::from_utf8(escapes.unescape(text.as_bytes()).into_owned()).unwrap()
    }

    #[test]
    fn a_text_without_escapes_is_not_copied() {
        for (escapes, text) in [(EscapeRules::None, &br"a\nb"[..]), (EscapeRules::V1_2, b"a:b")] {
            assert_matches!(escapes.unescape(text), Cow::Borrowed(it) if it == text);
        }
    }

    #[test]
    fn code_set_matches_decode() {
        for escapes in [EscapeRules::None, EscapeRules::V1_1, EscapeRules::V1_2] {
            for code in 0..=255 {
                assert_eq!(
                    escapes.codes().contains(code),
                    escapes.decode(code).is_some(),
                    "{code}"
                );
            }
        }
    }

    #[test]
    fn undefined_escapes_are_found_and_stay_literal() {
        let v11 = EscapeRules::V1_1;
        let v12 = EscapeRules::V1_2;
        for (escapes, text, at) in [
            (v12, r"a\tb", 1),
            (v12, r"ab\", 2),
            (v12, r"\\\", 2),
            (v12, r"\n\\x\q", 5),
            (v11, r"a\rb", 1),
            (v12, r"\N", 0),
            (v12, "\\\u{e9}", 0),
        ] {
            assert_eq!(escapes.first_undefined(text.as_bytes()), Some(at), "{text}");
        }
        assert_eq!(unescaped(v12, r"bad \x\c\"), r"bad \x:\");
        assert_eq!(unescaped(v11, r"a\rb"), r"a\rb");
    }

    proptest! {
        #[test]
        fn a_number_is_written_as_display_writes_it(bits in any::<u64>(), shift in 0..64) {
            for number in (0..=101).chain([bits >> shift, u64::MAX]) {
                let mut digits = [0; 20];
                let unused = write_decimal(number, &mut digits);
                prop_assert_eq!(&digits[unused..], alloc::format!("{number}").into_bytes());
            }
        }

        #[test]
        fn unescape_undoes_escape(text in "[\\\\:\r\n\u{e9}a-d]{0,40}", cr in any::<bool>()) {
            let escapes = if cr { EscapeRules::V1_2 } else { EscapeRules::V1_1 };
            let text = if cr { text } else { text.replace('\r', "") };
            let wire: Vec<u8> = text
                .bytes()
                .flat_map(|byte| match escapes.encode(byte) {
                    Some(code) => [Some(b'\\'), Some(code)],
                    None => [Some(byte), None],
                })
                .flatten()
                .collect();
            prop_assert!(!wire.iter().any(|byte| matches!(byte, b'\n' | b':' | b'\r')));
            prop_assert_eq!(escapes.first_undefined(&wire), None);
            prop_assert_eq!(&*escapes.unescape(&wire), text.as_bytes());
        }

        #[test]
        fn unescape_matches_a_reference_implementation(
            wire in "[\\\\ncrt:]{0,24}",
        ) {
            // An independent reference implementation, one byte at a time.
            let mut plain = Vec::new();
            let mut pending = false;
            let mut undefined = false;
            for byte in wire.bytes() {
                match (pending, byte) {
                    (true, b'n') => plain.push(b'\n'),
                    (true, b'c') => plain.push(b':'),
                    (true, b'r') => plain.push(b'\r'),
                    (true, b'\\') => plain.push(b'\\'),
                    (true, _) => undefined = true,
                    (false, b'\\') => { pending = true; continue }
                    (false, byte) => plain.push(byte),
                }
                pending = false;
            }
            undefined |= pending;
            prop_assert_eq!(EscapeRules::V1_2.first_undefined(wire.as_bytes()).is_some(), undefined);
            if !undefined {
                prop_assert_eq!(&*EscapeRules::V1_2.unescape(wire.as_bytes()), &plain[..]);
            }
        }
    }

    /// Tests requirement B-009 in `tests/data/clauses.tsv`.
    #[test]
    fn a_decimal_is_digits_and_nothing_else() {
        assert_eq!(decimal(b"0"), Some(0));
        assert_eq!(decimal(b"005"), Some(5));
        assert_eq!(decimal(b"18446744073709551615"), Some(u64::MAX));
        assert_eq!(decimal(b"18446744073709551616"), Some(u64::MAX), "saturates");
        assert_eq!(decimal(b"99999999999999999999999999"), Some(u64::MAX), "saturates");
        for wrong in
            [&b""[..], b"+5", b"-1", b" 5", b"5 ", b"5a", b"5:", b"5/", b"0x5", b"5.0", b"\xb2"]
        {
            assert_eq!(decimal(wrong), None, "{}", wrong.escape_ascii());
        }
    }

    #[test]
    fn only_spaces_and_tabs_are_trimmed() {
        assert_eq!(trim_leading_whitespace(b" \t a "), b"a ");
        assert_eq!(trim_leading_whitespace(b"  "), b"");
        assert_eq!(trim_whitespace(b" \ta b\t "), b"a b");
        assert_eq!(trim_whitespace(b" \t "), b"");
        assert_eq!(trim_whitespace(b"\x0ba"), b"\x0ba");
    }
}
