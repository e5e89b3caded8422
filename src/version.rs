//! Protocol versions and version negotiation.

use core::iter::Flatten;
use core::str::FromStr;
use core::{array, fmt};

/// A version of the STOMP protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Version {
    /// STOMP 1.0, which has no header escapes, heart-beats or NACK.
    V1_0,
    /// STOMP 1.1, which adds header escapes, heart-beats, NACK and mandatory subscription ids.
    V1_1,
    /// STOMP 1.2, which adds CRLF line endings, an escape for CR, and the `ack` header in MESSAGE.
    V1_2,
}

impl Version {
    /// All supported versions, oldest first.
    pub const ALL: [Self; 3] = [Self::V1_0, Self::V1_1, Self::V1_2];

    /// Returns the version as written in the `version` and `accept-version` headers.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::V1_0 => "1.0",
            Self::V1_1 => "1.1",
            Self::V1_2 => "1.2",
        }
    }

    /// Parses exactly `1.0`, `1.1` or `1.2`. Returns `None` for anything else, including
    /// surrounding whitespace and leading zeros.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|version| version.as_str() == text)
    }

    const fn bit(self) -> u8 {
        match self {
            Self::V1_0 => 1,
            Self::V1_1 => 2,
            Self::V1_2 => 4,
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The error returned when parsing a [`Version`] from anything but `1.0`, `1.1` or `1.2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParseVersionError;

impl fmt::Display for ParseVersionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not a STOMP version: expected 1.0, 1.1 or 1.2")
    }
}

impl core::error::Error for ParseVersionError {}

/// Parses the same strings as [`Version::parse`].
impl FromStr for Version {
    type Err = ParseVersionError;

    fn from_str(text: &str) -> Result<Self, ParseVersionError> {
        Self::parse(text).ok_or(ParseVersionError)
    }
}

/// A set of protocol versions, such as those a client offers or a server supports.
///
/// `Display` formats the set as an `accept-version` value: ascending and comma-separated, without
/// whitespace (STOMP 1.2, "Protocol Negotiation").
///
/// ```
/// use stomp_proto::{Version, VersionSet};
/// let ours = VersionSet::ALL;
/// let theirs = VersionSet::of(&[Version::V1_1, Version::V1_0]);
/// assert_eq!(ours.intersection(theirs).highest(), Some(Version::V1_1));
/// assert_eq!(theirs.to_string(), "1.0,1.1");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct VersionSet {
    bits: u8,
}

impl VersionSet {
    /// The set that contains no version.
    pub const EMPTY: Self = Self { bits: 0 };
    /// The set of STOMP 1.0, 1.1 and 1.2.
    pub const ALL: Self = Self::of(&Version::ALL);

    /// Creates a set from versions in any order.
    #[must_use]
    pub const fn of(versions: &[Version]) -> Self {
        let mut bits = 0;
        let mut rest = versions;
        while let [first, tail @ ..] = rest {
            bits |= first.bit();
            rest = tail;
        }
        Self { bits }
    }

    /// Parses the `accept-version` header of a CONNECT into the versions that the client supports.
    ///
    /// Pass `None` if the header is absent, which means 1.0 only (STOMP 1.2, "Protocol
    /// Negotiation"). Order, whitespace around items and unknown versions are ignored. `empty`
    /// determines the result for a header without any items.
    #[must_use]
    pub fn accepted(accept_version: Option<&str>, empty: EmptyAcceptVersion) -> Self {
        let Some(list) = accept_version else {
            return Self::of(&[Version::V1_0]);
        };
        if list.split(',').all(|item| item.trim_matches(WHITESPACE).is_empty()) {
            return match empty {
                EmptyAcceptVersion::NoVersion => Self::EMPTY,
                EmptyAcceptVersion::Means1_0 => Self::of(&[Version::V1_0]),
            };
        }
        list.split(',').filter_map(|item| Version::parse(item.trim_matches(WHITESPACE))).collect()
    }

    /// Returns `true` if the set contains `version`.
    #[must_use]
    pub const fn contains(self, version: Version) -> bool {
        self.bits & version.bit() != 0
    }

    /// Returns `true` if the set contains no version.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.bits == 0
    }

    /// Returns the versions that are in both sets.
    #[must_use]
    pub const fn intersection(self, other: Self) -> Self {
        Self { bits: self.bits & other.bits }
    }

    /// Returns the highest version in the set, or `None` if the set is empty.
    #[must_use]
    pub fn highest(self) -> Option<Version> {
        self.iter().next_back()
    }

    /// Iterates over the versions in the set, oldest first.
    pub fn iter(self) -> impl DoubleEndedIterator<Item = Version> + use<> {
        Version::ALL.into_iter().filter(move |version| self.contains(*version))
    }
}

/// Yields the versions oldest first, like [`VersionSet::iter`].
impl IntoIterator for VersionSet {
    type Item = Version;
    type IntoIter = Flatten<array::IntoIter<Option<Version>, 3>>;

    fn into_iter(self) -> Self::IntoIter {
        Version::ALL.map(|version| self.contains(version).then_some(version)).into_iter().flatten()
    }
}

impl FromIterator<Version> for VersionSet {
    fn from_iter<I: IntoIterator<Item = Version>>(versions: I) -> Self {
        Self { bits: versions.into_iter().fold(0, |bits, version| bits | version.bit()) }
    }
}

impl From<Version> for VersionSet {
    fn from(version: Version) -> Self {
        Self::of(&[version])
    }
}

impl fmt::Display for VersionSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, version) in self.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            write!(f, "{comma}{version}")?;
        }
        Ok(())
    }
}

impl fmt::Debug for VersionSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

/// The meaning of an `accept-version` header that is present but lists nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmptyAcceptVersion {
    /// Treat an empty `accept-version` as offering no version, so that negotiation fails.
    NoVersion,
    /// Treat an empty `accept-version` as absent, which means STOMP 1.0.
    Means1_0,
}

/// The whitespace that is trimmed around list items and numbers in header values.
pub(crate) const WHITESPACE: [char; 2] = [' ', '\t'];

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    fn accepted(value: &str) -> Option<Version> {
        VersionSet::accepted(Some(value), EmptyAcceptVersion::NoVersion).highest()
    }

    /// Tests requirements C-019 to C-024 in `tests/data/clauses.tsv`.
    #[test]
    fn only_exact_version_strings_parse() {
        for version in Version::ALL {
            assert_eq!(version.as_str().parse(), Ok(version));
        }
        for text in ["", "1", "1.3", " 1.2", "1.2 ", "01.2"] {
            assert_eq!(text.parse::<Version>(), Err(ParseVersionError), "{text:?}");
        }
        let error = alloc::format!("{ParseVersionError}");
        assert_eq!(error, "not a STOMP version: expected 1.0, 1.1 or 1.2");
    }

    #[test]
    fn versions_are_read_in_any_order_and_spacing() {
        assert_eq!(accepted("1.0,1.1,2.0"), Some(Version::V1_1));
        assert_eq!(accepted("1.1, 1.2"), Some(Version::V1_2));
        assert_eq!(accepted("1.2,1.1,1.0"), Some(Version::V1_2));
        assert_eq!(accepted(" 1.0\t,1.0"), Some(Version::V1_0));
        assert_eq!(accepted("9.9,1.0"), Some(Version::V1_0));
        assert_eq!(accepted("10.0,1.10"), None, "compared as versions, not by prefix");
        assert_eq!(accepted("2.1"), None);
        assert_eq!(accepted("1.2;1.1"), None);
    }

    #[test]
    fn no_header_means_1_0_and_an_empty_one_is_configured() {
        for empty in [EmptyAcceptVersion::NoVersion, EmptyAcceptVersion::Means1_0] {
            assert_eq!(VersionSet::accepted(None, empty), Version::V1_0.into());
            assert_eq!(VersionSet::accepted(Some("2.0"), empty), VersionSet::EMPTY);
        }
        for value in ["", " ", "\t ", ",", " , "] {
            assert_eq!(accepted(value), None);
            assert_eq!(
                VersionSet::accepted(Some(value), EmptyAcceptVersion::Means1_0),
                Version::V1_0.into()
            );
        }
    }

    #[test]
    fn every_set_iterates_oldest_first() {
        assert!(VersionSet::ALL.into_iter().eq(Version::ALL));
        for bits in 0..=VersionSet::ALL.bits {
            let set = VersionSet { bits };
            assert!(set.into_iter().eq(set.iter()), "{set:?}");
            assert_eq!(set.into_iter().next_back(), set.highest());
            assert_eq!(VersionSet::from_iter(set), set);
        }
    }

    #[test]
    fn a_set_is_displayed_ascending_without_whitespace() {
        assert_eq!(VersionSet::ALL.to_string(), "1.0,1.1,1.2");
        assert_eq!(VersionSet::of(&[Version::V1_2, Version::V1_0]).to_string(), "1.0,1.2");
        assert_eq!(VersionSet::EMPTY.to_string(), "");
    }
}
