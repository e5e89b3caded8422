//! The bytes of a fuzz input as choices.

/// How many bytes of an input are choices if the rest is data.
const SCRIPT_LEN: usize = 32;

/// The name of something that happens, and a number that decides its details.
pub type Step = (&'static str, usize);

/// A list in which each name stands as often as its weight says.
pub fn weighted(weights: &[(usize, &[&'static str])]) -> Vec<&'static str> {
    weights.iter().flat_map(|(weight, names)| names.repeat(*weight)).collect()
}

/// Choices that a fuzzer makes.
#[derive(Clone, Debug)]
pub struct Choices<'a> {
    bytes: &'a [u8],
    taken: usize,
}

impl<'a> Choices<'a> {
    /// All of an input. When it is used up, [`next`](Self::next) is `None`.
    pub fn all(bytes: &'a [u8]) -> Self {
        Self { bytes, taken: 0 }
    }

    /// The start of an input, and the rest of it as data. `None`: the input is too short.
    pub fn and_data(input: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let (bytes, data) = input.split_at_checked(SCRIPT_LEN)?;
        Some((Self { bytes, taken: 0 }, data))
    }

    /// The next byte; `None` if all are used up.
    #[expect(clippy::should_implement_trait, reason = "an iterator would have a second way to end")]
    pub fn next(&mut self) -> Option<usize> {
        let byte = self.bytes.get(self.taken)?;
        self.taken += 1;
        Some(usize::from(*byte))
    }

    /// A number below `count`. Bytes that are used up are used again, each changed by one.
    pub fn below(&mut self, count: usize) -> usize {
        let mut choice = self.again();
        if count > 256 {
            choice = choice << 8 | self.again();
        }
        choice % count
    }

    pub fn flip(&mut self) -> bool {
        self.below(2) == 1
    }

    /// True in one case of `count`.
    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == count - 1
    }

    pub fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }

    /// A number below `count`, or none.
    pub fn option(&mut self, count: usize) -> Option<usize> {
        self.flip().then(|| self.below(count))
    }

    fn again(&mut self) -> usize {
        let (len, taken) = (self.bytes.len().max(1), self.taken);
        self.taken += 1;
        let byte = self.bytes.get(taken % len).copied().unwrap_or(0);
        usize::from(byte) + taken / len
    }
}
