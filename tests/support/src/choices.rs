//! Turns the bytes of a fuzz input into choices.

/// How many bytes of an input are choices if the rest is data.
const SCRIPT_LEN: usize = 32;

/// The name of an operation, and a number from which it derives its parameters.
pub type Step = (&'static str, usize);

/// Returns a list that repeats each name according to its weight.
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
    /// Uses the whole input for choices. After its last byte, [`next`](Self::next) returns `None`.
    pub fn all(bytes: &'a [u8]) -> Self {
        Self { bytes, taken: 0 }
    }

    /// Uses the start of an input for choices, and returns the rest as data. `None` if the input is too short.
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

    /// Returns a number below `count`. An exhausted input is reused, with each byte incremented per pass.
    pub fn below(&mut self, count: usize) -> usize {
        let mut choice = self.next_cyclic();
        if count > 256 {
            choice = choice << 8 | self.next_cyclic();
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

    fn next_cyclic(&mut self) -> usize {
        let (len, taken) = (self.bytes.len().max(1), self.taken);
        self.taken += 1;
        let byte = self.bytes.get(taken % len).copied().unwrap_or(0);
        usize::from(byte) + taken / len
    }
}
