//! A small-string type for the ids that a session stores.

use alloc::boxed::Box;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::Deref;

/// An owned, immutable string that stores up to [`SharedStr::INLINE`] bytes without allocating.
///
/// It always holds its own copy of the text, so it never keeps a read buffer alive.
#[derive(Clone)]
pub struct SharedStr(Repr);

/// Invariant: `bytes[..len]` is UTF-8.
#[derive(Clone)]
enum Repr {
    Inline { len: u8, bytes: [u8; SharedStr::INLINE] },
    Heap(Box<str>),
}

impl SharedStr {
    /// The maximum length in bytes of a string that is stored inline. Most ids fit.
    pub const INLINE: usize = 22;

    /// Creates a string by copying `text`.
    #[must_use]
    pub fn new(text: &str) -> Self {
        let mut bytes = [0; Self::INLINE];
        let short = bytes.get_mut(..text.len());
        match (short, u8::try_from(text.len())) {
            (Some(short), Ok(len)) => {
                short.copy_from_slice(text.as_bytes());
                Self(Repr::Inline { len, bytes })
            }
            _ => Self(Repr::Heap(text.into())),
        }
    }

    /// Copies bytes that the codec has already validated as UTF-8.
    #[inline]
    pub(crate) fn from_checked(text: &[u8]) -> Self {
        let mut bytes = [0; Self::INLINE];
        let (Some(short), Ok(len)) = (bytes.get_mut(..text.len()), u8::try_from(text.len())) else {
            return Self::new(core::str::from_utf8(text).unwrap_or_default());
        };
        short.copy_from_slice(text);
        Self(Repr::Inline { len, bytes })
    }

    /// Returns the contents as a string slice.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match &self.0 {
            // The bytes are always valid UTF-8, but skipping the check would need `unsafe`.
            Repr::Inline { .. } => core::str::from_utf8(self.as_bytes()).unwrap_or_default(),
            Repr::Heap(text) => text,
        }
    }

    /// Returns the contents as UTF-8 bytes.
    #[inline]
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Repr::Inline { len, bytes } => bytes.get(..usize::from(*len)).unwrap_or_default(),
            Repr::Heap(text) => text.as_bytes(),
        }
    }
}

impl Deref for SharedStr {
    type Target = str;

    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl From<&str> for SharedStr {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

impl AsRef<str> for SharedStr {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

impl Borrow<str> for SharedStr {
    fn borrow(&self) -> &str {
        self.as_str()
    }
}

impl PartialEq for SharedStr {
    fn eq(&self, other: &Self) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl Eq for SharedStr {}

impl PartialEq<str> for SharedStr {
    fn eq(&self, other: &str) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl PartialEq<&str> for SharedStr {
    fn eq(&self, other: &&str) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl PartialOrd for SharedStr {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for SharedStr {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_bytes().cmp(other.as_bytes())
    }
}

impl Hash for SharedStr {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}

impl fmt::Display for SharedStr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self)
    }
}

impl fmt::Debug for SharedStr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn short_and_long_strings_read_back() {
        for len in [0, 1, 21, 22, 23, 300] {
            let text = "x".repeat(len);
            assert_eq!(SharedStr::new(&text), *text);
            assert_eq!(SharedStr::new(&text).clone(), SharedStr::new(&text));
            let inline = matches!(SharedStr::new(&text).0, Repr::Inline { .. });
            assert_eq!(inline, len <= SharedStr::INLINE, "{len} bytes");
        }
        assert_eq!(size_of::<SharedStr>(), 24);
    }

    /// Records the bytes that are hashed.
    #[derive(Default)]
    struct Hashed(Vec<u8>);

    impl Hasher for Hashed {
        fn write(&mut self, bytes: &[u8]) {
            self.0.extend_from_slice(bytes);
        }

        fn finish(&self) -> u64 {
            0
        }
    }

    #[test]
    fn a_string_equals_and_hashes_like_its_str() {
        for (one, other) in [("a", "b"), ("a", ""), ("a", &*"a".repeat(40))] {
            let text = SharedStr::new(one);
            let str = SharedStr::new(other);
            assert_ne!(text, str);
            assert_ne!(text, *other);
            assert_ne!(text, other);
            assert_eq!((text.as_ref(), str.as_ref()), (one, other));
            let mut hash_of_text = Hashed::default();
            let mut hash_of_str = Hashed::default();
            str.hash(&mut hash_of_text);
            other.hash(&mut hash_of_str);
            assert_eq!(hash_of_text.0, hash_of_str.0);
        }
    }

    #[test]
    fn a_string_compares_and_prints_like_a_str() {
        let euros = "\u{20ac}".repeat(8);
        assert_eq!(SharedStr::new(&euros), *euros, "24 bytes, 8 characters");
        assert!(SharedStr::new("a") < SharedStr::new(&"b".repeat(40)));
        assert_eq!(
            format!("{:?} {:>3}", SharedStr::new("a\n"), SharedStr::new("b")),
            "\"a\\n\"   b"
        );
    }
}
