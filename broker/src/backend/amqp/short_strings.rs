//! Finds the short strings of a delivery, and makes them valid UTF-8 in place.
//!
//! AMQP uses that type for routing keys, header names and most properties. RabbitMQ relays any bytes in
//! them, but lapin accepts only UTF-8. A string that is not valid gets `?` for each non-ASCII byte,
//! which keeps every length.

use core::{mem, str};

/// The deepest nesting of tables and arrays that lapin accepts.
const MAX_DEPTH: usize = 64;

#[derive(Clone, Copy)]
enum Property {
    Text,
    Table,
    Fixed(usize),
}

/// The properties of a message, from `content-type` to `cluster-id`.
const PROPERTIES: [Property; 14] = {
    use Property::{Fixed, Table, Text};
    [
        Text,
        Text,
        Table,
        Fixed(1),
        Fixed(1),
        Text,
        Text,
        Text,
        Text,
        Fixed(8),
        Text,
        Text,
        Text,
        Text,
    ]
};

/// Repairs the arguments of `basic.deliver`. Returns whether that changed them, or `None` if they are
/// malformed.
pub(super) fn repair_deliver(arguments: &mut [u8]) -> Option<bool> {
    let mut fields = Fields(arguments);
    let consumer_tag = fields.short_string()?;
    // The delivery tag, and the flag `redelivered`.
    fields.take(9)?;
    let exchange = fields.short_string()?;
    let routing_key = fields.short_string()?;
    Some(consumer_tag || exchange || routing_key)
}

/// Like [`repair_deliver`], for the payload of a content header.
pub(super) fn repair_content_header(payload: &mut [u8]) -> Option<bool> {
    let mut fields = Fields(payload);
    // The class, the weight and the length of the body.
    fields.take(12)?;
    let flags = u16::from_be_bytes(fields.array()?);
    let mut is_repaired = false;
    for (index, property) in PROPERTIES.into_iter().enumerate() {
        if flags & (0x8000 >> index) == 0 {
            continue;
        }
        is_repaired |= match property {
            Property::Text => fields.short_string()?,
            Property::Table => fields.long_field()?.table(1)?,
            Property::Fixed(len) => fields.take(len).map(|_| false)?,
        };
    }
    Some(is_repaired)
}

/// The fields that are left to read. A method that returns a `bool` reports whether it has repaired a
/// string, and all return `None` for malformed input.
struct Fields<'a>(&'a mut [u8]);

impl<'a> Fields<'a> {
    fn take(&mut self, len: usize) -> Option<&'a mut [u8]> {
        let (taken, rest) = mem::take(&mut self.0).split_at_mut_checked(len)?;
        self.0 = rest;
        Some(taken)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.first_chunk().copied()
    }

    /// Returns the contents of a field that starts with a 32-bit length.
    fn long_field(&mut self) -> Option<Self> {
        let len = u32::from_be_bytes(self.array()?);
        self.take(len as usize).map(Self)
    }

    fn short_string(&mut self) -> Option<bool> {
        let [len] = self.array()?;
        let text = self.take(len.into())?;
        if str::from_utf8(text).is_ok() {
            return Some(false);
        }
        for byte in text.iter_mut().filter(|byte| !byte.is_ascii()) {
            *byte = b'?';
        }
        Some(true)
    }

    /// Reads all fields as the entries of a table. `depth` counts it and the containers around it.
    fn table(mut self, depth: usize) -> Option<bool> {
        let mut is_repaired = false;
        while !self.0.is_empty() {
            is_repaired |= self.short_string()?;
            is_repaired |= self.value(depth)?;
        }
        Some(is_repaired)
    }

    /// Like [`table`](Self::table), for the values of an array.
    fn values(mut self, depth: usize) -> Option<bool> {
        let mut is_repaired = false;
        while !self.0.is_empty() {
            is_repaired |= self.value(depth)?;
        }
        Some(is_repaired)
    }

    /// Reads a value with its type. The types are RabbitMQ's, which differ from the specification's.
    fn value(&mut self, depth: usize) -> Option<bool> {
        let [kind] = self.array()?;
        let len = match kind {
            b'F' | b'A' if depth >= MAX_DEPTH => return None,
            b'F' => return self.long_field()?.table(depth + 1),
            b'A' => return self.long_field()?.values(depth + 1),
            b'S' | b'x' => return self.long_field().map(|_| false),
            b'V' => 0,
            b't' | b'b' | b'B' => 1,
            b's' | b'U' | b'u' => 2,
            b'I' | b'i' | b'f' => 4,
            b'D' => 5,
            b'l' | b'L' | b'd' | b'T' => 8,
            _ => return None,
        };
        self.take(len).map(|_| false)
    }
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;
    use lapin::protocol::basic::{parse_deliver, parse_properties};

    use super::*;

    /// Random input, and what the repair must make of it.
    struct Sample {
        random: Rng,
        input: Vec<u8>,
        expected: Vec<u8>,
    }

    impl Sample {
        fn new(seed: u64) -> Self {
            Self { random: Rng::with_seed(seed), input: Vec::new(), expected: Vec::new() }
        }

        fn deliver(seed: u64) -> Self {
            let mut sample = Self::new(seed);
            sample.short_string();
            sample.binary(9);
            sample.short_string();
            sample.short_string();
            sample
        }

        fn content_header(seed: u64) -> Self {
            let mut sample = Self::new(seed);
            sample.binary(12);
            let flags = sample.random.u16(..) & !3;
            sample.put(&flags.to_be_bytes());
            for index in (0..14).filter(|index| flags & (0x8000 >> index) != 0) {
                match index {
                    2 => sample.container(true, 0),
                    3 | 4 => sample.binary(1),
                    9 => sample.binary(8),
                    _ => sample.short_string(),
                }
            }
            sample
        }

        fn put(&mut self, bytes: &[u8]) {
            self.input.extend(bytes);
            self.expected.extend(bytes);
        }

        fn binary(&mut self, len: usize) {
            let bytes: Vec<_> = (0..len).map(|_| self.random.u8(..)).collect();
            self.put(&bytes);
        }

        fn short_string(&mut self) {
            let cases: [(&[u8], &[u8]); 6] = [
                (b"", b""),
                (b"a\0", b"a\0"),
                ("größe".as_bytes(), "größe".as_bytes()),
                (b"gr\xf6\xdfe", b"gr??e"),
                (b"\xc3\xa9 \xc3", b"?? ?"),
                (&[0xff; 255], &[b'?'; 255]),
            ];
            let (input, expected) = self.random.choice(cases).unwrap();
            self.put(&[input.len().try_into().unwrap()]);
            self.input.extend(input);
            self.expected.extend(expected);
        }

        fn container(&mut self, has_names: bool, depth: usize) {
            self.put(&[0; 4]);
            let start = self.input.len();
            for _ in 0..self.random.usize(..8 - depth) {
                if has_names {
                    self.short_string();
                }
                self.value(depth);
            }
            let len = u32::try_from(self.input.len() - start).unwrap().to_be_bytes();
            self.input[start - 4..start].copy_from_slice(&len);
            self.expected[start - 4..start].copy_from_slice(&len);
        }

        fn value(&mut self, depth: usize) {
            let fixed = [("V", 0), ("tbB", 1), ("sUu", 2), ("Iif", 4), ("D", 5), ("lLdT", 8)];
            let kind = *self.random.choice(b"VtbBsUuIifDlLdTSxFFAA").unwrap();
            self.put(&[kind]);
            if let Some((_, len)) = fixed.iter().find(|(kinds, _)| kinds.contains(char::from(kind)))
            {
                self.binary(*len);
            } else if matches!(kind, b'S' | b'x') {
                let len = self.random.u8(..20);
                self.put(&[0, 0, 0, len]);
                self.binary(len.into());
            } else {
                self.container(kind == b'F', depth + 1);
            }
        }
    }

    /// A kind of frame: its generator, its repair, and whether lapin parses it.
    type Kind = (fn(u64) -> Sample, fn(&mut [u8]) -> Option<bool>, fn(&[u8]) -> bool);

    const KINDS: [Kind; 2] = [
        (Sample::deliver, repair_deliver, |bytes| parse_deliver(bytes).is_ok()),
        (Sample::content_header, repair_content_header, has_readable_properties),
    ];

    fn has_readable_properties(payload: &[u8]) -> bool {
        payload.get(12..).is_some_and(|properties| parse_properties(properties).is_ok())
    }

    #[test]
    fn only_invalid_short_strings_change_and_lapin_parses_the_result() {
        for (generate, repair, is_readable) in KINDS {
            for seed in 0..2000 {
                let Sample { mut input, expected, .. } = generate(seed);
                let needs_repair = input != expected;
                assert_eq!(is_readable(&input), !needs_repair, "seed {seed}");
                assert_eq!(repair(&mut input), Some(needs_repair), "seed {seed}");
                assert_eq!(input, expected, "seed {seed}");
                assert!(is_readable(&input), "seed {seed}");
            }
        }
    }

    #[test]
    fn damaged_input_is_malformed_exactly_if_lapin_cannot_parse_it() {
        for (generate, repair, is_readable) in KINDS {
            for seed in 0..5000 {
                let Sample { mut input, mut random, .. } = generate(seed);
                for _ in 0..random.usize(1..4) {
                    let index = random.usize(..input.len());
                    input[index] = random.u8(..);
                }
                if random.bool() {
                    input.truncate(random.usize(..input.len()));
                }
                let is_well_formed = repair(&mut input).is_some();
                assert_eq!(is_well_formed, is_readable(&input), "seed {seed}");
            }
        }
    }

    #[test]
    fn names_are_repaired_as_deep_as_lapin_parses() {
        for (depth, expected) in [(64, Some(true)), (65, None), (100_000, None)] {
            let mut payload = [&[0; 12][..], &[0x20, 0]].concat();
            for inner in (0..depth).rev() {
                payload.extend(u32::to_be_bytes(7 * inner + 3));
                payload.extend(if inner == 0 { b"\x01\xffV" } else { b"\x01\xffF" });
            }
            assert_eq!(repair_content_header(&mut payload), expected, "{depth}");
            assert_eq!(has_readable_properties(&payload), expected.is_some(), "{depth}");
        }
    }
}
