//! The bodies of the messages.

const MIN_LEN: usize = 100;
const MAX_LEN: usize = 1_000_000;

/// The body in every loop that names no other size.
pub(crate) const BODY: [u8; MIN_LEN] = [b'x'; MIN_LEN];
static LONGEST_BODY: [u8; MAX_LEN] = [b'x'; MAX_LEN];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bodies {
    /// Every body has this many bytes.
    Fixed(usize),
    /// The lengths are log-uniform from 100 B to 1 MB, and the same in every round.
    Mix,
}

impl Bodies {
    /// Returns the body of the message with this number.
    pub(crate) fn get(self, number: usize) -> &'static [u8] {
        let len = match self {
            Self::Fixed(len) => len,
            Self::Mix => {
                let fraction = fastrand::Rng::with_seed(number as u64).f64();
                let factor = ((MAX_LEN / MIN_LEN) as f64).powf(fraction);
                (MIN_LEN as f64 * factor) as usize
            }
        };
        &LONGEST_BODY[..len]
    }
}
