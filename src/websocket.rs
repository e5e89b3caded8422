//! Negotiates the WebSocket subprotocol for STOMP.
//!
//! The names registered with IANA are `v10.stomp`, `v11.stomp` and `v12.stomp`, and are compared
//! case-sensitively. A client calls [`offer`] and [`verify`]; a server calls [`select`]. Pass the
//! result to [`ClientConfig::subprotocol`](crate::ClientConfig::subprotocol) or
//! [`ServerConfig::subprotocol`](crate::ServerConfig::subprotocol). The
//! [guide](crate::guide::protocol#websocket-subprotocols) has an example.
//!
//! Incoming frames may be split across WebSocket messages in any way. Send each outgoing frame as
//! one message, because some peers require that.

use alloc::string::String;

use crate::version::{Version, VersionSet, WHITESPACE};

impl Version {
    /// Returns the WebSocket subprotocol name of this version, such as `v12.stomp`.
    #[must_use]
    pub const fn subprotocol(self) -> &'static str {
        match self {
            Self::V1_0 => "v10.stomp",
            Self::V1_1 => "v11.stomp",
            Self::V1_2 => "v12.stomp",
        }
    }

    /// Returns the version for a WebSocket subprotocol name, or `None` if the name is unknown.
    #[must_use]
    pub fn from_subprotocol(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|version| version.subprotocol() == name)
    }
}

/// Formats a client's `Sec-WebSocket-Protocol` request header, such as `v12.stomp, v11.stomp`.
///
/// The highest version comes first, because some servers pick the first entry.
#[must_use]
pub fn offer(versions: VersionSet) -> String {
    let mut list = String::new();
    for version in versions.iter().rev() {
        if !list.is_empty() {
            list.push_str(", ");
        }
        list.push_str(version.subprotocol());
    }
    list
}

/// Selects the highest STOMP subprotocol that the client offers and the server supports.
///
/// `offered` yields the value of each `Sec-WebSocket-Protocol` request header, a comma-separated
/// list. If the result is `None`, omit the response header and let CONNECT negotiate the version.
/// Browsers close the connection if the response names a subprotocol that they did not offer (RFC
/// 6455, section 4.2.2).
#[must_use]
pub fn select<'a>(
    offered: impl IntoIterator<Item = &'a str>,
    supported: VersionSet,
) -> Option<Version> {
    let offered: VersionSet = offered
        .into_iter()
        .flat_map(|line| line.split(','))
        .filter_map(|name| Version::from_subprotocol(name.trim_matches(WHITESPACE)))
        .collect();
    offered.intersection(supported).highest()
}

/// The server's response to a subprotocol [`offer`], as classified by [`verify`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The server chose this version, which was offered. Offer only this one in CONNECT.
    Negotiated(Version),
    /// The server chose no subprotocol, so CONNECT negotiates the version.
    None,
    /// The server chose a subprotocol although none was offered, as ActiveMQ 5 does. The version is `None`
    /// if the subprotocol is not STOMP.
    Unsolicited(Option<Version>),
    /// The server chose a version that was not offered.
    NotOffered(Version),
    /// The server chose a subprotocol that is not STOMP.
    Unknown,
}

/// Checks the server's `Sec-WebSocket-Protocol` response header against the offer.
///
/// Pass `None` if the header is absent. RFC 6455, section 4.1, requires a client to close the
/// connection unless the result is [`Negotiated`](Answer::Negotiated) or [`None`](Answer::None).
/// Enforcing that is up to the caller.
#[must_use]
pub fn verify(offered: VersionSet, answer: Option<&str>) -> Answer {
    let name = answer.unwrap_or_default().trim_matches(WHITESPACE);
    if name.is_empty() {
        return Answer::None;
    }
    let version = Version::from_subprotocol(name);
    match version {
        Some(version) if offered.contains(version) => Answer::Negotiated(version),
        _ if offered.is_empty() => Answer::Unsolicited(version),
        Some(version) => Answer::NotOffered(version),
        None => Answer::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tests requirements W-001, W-002 in `tests/data/clauses.tsv`.
    #[test]
    fn the_offer_lists_the_newest_version_first() {
        assert_eq!(offer(VersionSet::ALL), "v12.stomp, v11.stomp, v10.stomp");
        assert_eq!(offer(Version::V1_1.into()), "v11.stomp");
        assert_eq!(offer(VersionSet::EMPTY), "");
    }

    /// Tests requirement W-003 in `tests/data/clauses.tsv`.
    #[test]
    fn the_server_chooses_the_highest_common_version_or_none() {
        let all = VersionSet::ALL;
        assert_eq!(select([], all), None);
        assert_eq!(select(["v11.stomp", "mqtt"], all), Some(Version::V1_1));
        assert_eq!(select(["v10.stomp, v11.stomp, v12.stomp"], all), Some(Version::V1_2));
        assert_eq!(select(["v10.stomp,v12.stomp"], Version::V1_0.into()), Some(Version::V1_0));
        assert_eq!(select(["v12.stomp"], Version::V1_1.into()), None);
        assert_eq!(select(["V12.STOMP", "stomp", "v12.stompx", ""], all), None, "exact names");
        assert_eq!(select([" \tv12.stomp\t,,"], all), Some(Version::V1_2));
    }

    /// Tests requirements W-004, W-012 in `tests/data/clauses.tsv`.
    #[test]
    fn the_response_is_checked_against_the_offer() {
        let offered = VersionSet::of(&[Version::V1_1, Version::V1_2]);
        assert_eq!(verify(offered, Some("v12.stomp")), Answer::Negotiated(Version::V1_2));
        assert_eq!(verify(offered, Some(" v11.stomp ")), Answer::Negotiated(Version::V1_1));
        assert_eq!(verify(offered, None), Answer::None);
        assert_eq!(verify(offered, Some("")), Answer::None);
        assert_eq!(verify(offered, Some("v10.stomp")), Answer::NotOffered(Version::V1_0));
        assert_eq!(verify(offered, Some("stomp")), Answer::Unknown);
        assert_eq!(verify(offered, Some("v12.stomp, v11.stomp")), Answer::Unknown);
        let nothing = VersionSet::EMPTY;
        assert_eq!(verify(nothing, None), Answer::None);
        assert_eq!(
            verify(nothing, Some("v11.stomp")),
            Answer::Unsolicited(Some(Version::V1_1)),
            "before not-offered"
        );
        assert_eq!(verify(nothing, Some("stomp")), Answer::Unsolicited(None), "before unknown");
    }
}
