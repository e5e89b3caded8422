//! Puts the application's parameters into the query of a WebSocket URL.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// All but the unreserved characters of RFC 3986. A space becomes `%20`, because only some servers
/// decode `+`.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Returns `url` with `parameters` in place of those of the same names. The URL has no fragment.
pub(super) fn with_parameters(url: &str, parameters: &[(String, String)]) -> String {
    if parameters.is_empty() {
        return url.to_owned();
    }
    let (base, query) = url.split_once('?').unwrap_or((url, ""));
    let mut pairs = Vec::new();
    for pair in query.split_terminator('&') {
        if !parameters.iter().any(|(name, _)| has_name(pair, name)) {
            pairs.push(pair.to_owned());
        }
    }
    for (name, value) in parameters {
        pairs.push(format!("{}={}", encode(name), encode(value)));
    }
    format!("{base}?{}", pairs.join("&"))
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Returns whether a server may decode the name of `pair` as `name`, reading `+` as itself or a space.
fn has_name(pair: &str, name: &str) -> bool {
    let encoded = pair.split_once('=').map_or(pair, |(name, _)| name);
    let matches = |encoded: &str| percent_decode_str(encoded).eq(name.bytes());
    matches(encoded) || matches(&encoded.replace('+', " "))
}
