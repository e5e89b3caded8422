//! Decides which web pages may use the broker. A browser lets any page open a WebSocket to any
//! address, and identifies the page in the `Origin` header (RFC 6455, 10.2).

use core::error::Error;
use core::fmt;
use core::net::IpAddr;
use core::str::FromStr;

use hyper::Uri;
use hyper::header::{HOST, HeaderMap, HeaderValue, ORIGIN};

/// A web origin whose pages may open a WebSocket.
///
/// Parse it from a string such as `https://shop.example` or `http://localhost:3000`. `null` stands
/// for local files and the sandboxed frames of any site, and `*` for all pages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin(String);

impl FromStr for Origin {
    type Err = OriginError;

    fn from_str(text: &str) -> Result<Self, OriginError> {
        let text = text.trim().to_ascii_lowercase();
        if matches!(&*text, "*" | "null" | "file://") {
            return Ok(Self(text));
        }
        let uri: Uri = text.parse().map_err(|_| OriginError)?;
        let (Some(scheme), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
            return Err(OriginError);
        };
        let authority = authority.as_str();
        if uri.path() != "/" || uri.query().is_some() || authority.contains(['*', '@', ',']) {
            return Err(OriginError);
        }
        // RFC 6454, 6.2: browsers leave out the default port.
        let short = match scheme {
            "http" => authority.strip_suffix(":80"),
            "https" => authority.strip_suffix(":443"),
            _ => None,
        };
        Ok(Self(format!("{scheme}://{}", short.unwrap_or(authority))))
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// The error returned when a string is not a valid [`Origin`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OriginError;

impl fmt::Display for OriginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("expected SCHEME://HOST[:PORT] without a path, such as http://localhost:3000, or * alone")
    }
}

impl Error for OriginError {}

/// Whether the origin of a handshake that arrived at the address `local` is allowed.
pub(crate) fn is_allowed(headers: &HeaderMap, local: IpAddr, listed: &[Origin]) -> bool {
    // Browsers always send `Origin`, and other clients could forge it anyway.
    let Some(origin) = headers.get(ORIGIN) else { return true };
    if listed.iter().any(|Origin(listed)| listed == "*") {
        return true;
    }
    let Ok(Ok(origin)) = origin.to_str().map(Origin::from_str) else { return false };
    if listed.contains(&origin) {
        return true;
    }
    // A site can point its own name at loopback, and then has the same origin (DNS rebinding).
    if local.to_canonical().is_loopback() && !is_local(headers.get(HOST)) {
        return false;
    }
    let Some(Ok(host)) = headers.get(HOST).map(HeaderValue::to_str) else { return false };
    // Use the origin's scheme, because a proxy may have terminated TLS.
    let Some((scheme, _)) = origin.0.split_once("://") else { return false };
    format!("{scheme}://{host}").parse() == Ok(origin)
}

/// Whether `Host` is safe from DNS rebinding: `localhost`, an IP address, or absent (browsers
/// always send it).
pub(crate) fn is_local(host: Option<&HeaderValue>) -> bool {
    let Some(host) = host else { return true };
    let Ok(host) = host.to_str() else { return false };
    let is_port = |port: &str| port.bytes().all(|digit| digit.is_ascii_digit());
    let host = match host.rsplit_once(':') {
        Some((host, port)) if is_port(port) => host,
        _ => host,
    };
    let address = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    host.eq_ignore_ascii_case("localhost") || address.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_or_listed_origin_is_allowed() {
        let near = "127.0.0.1";
        let far = "192.0.2.1";
        for (local, host, origin, listed, expected) in [
            (near, "localhost:1", "http://localhost:1", "", true),
            (near, "[::1]:1", "http://[::1]:1", "", true),
            (near, "localhost:1", "http://localhost:2", "", false),
            (near, "localhost:1", "null", "", false),
            (near, "localhost:1", "*", "", false),
            (near, "localhost:1", "", "", false),
            (near, "a.example:1", "http://a.example:1", "", false),
            ("::ffff:127.0.0.1", "a.example:1", "http://a.example:1", "", false),
            (far, "a.example:1", "http://a.example:1", "", true),
            (far, "A.example:443", "https://a.example", "", true),
            (far, "a.example", "https://a.example.b.example", "https://a.example", false),
            (near, "h", "https://a.example", "null HTTPS://A.example:443/", true),
            (near, "h", "http://a.example", "https://a.example", false),
            (near, "h", "null", "null", true),
            (near, "h", "anything", "*", true),
        ] {
            let headers = [(HOST, host), (ORIGIN, origin)];
            let headers = HeaderMap::from_iter(
                headers.map(|(name, value)| (name, HeaderValue::from_static(value))),
            );
            let listed: Vec<_> =
                listed.split_whitespace().map(|origin| origin.parse().unwrap()).collect();
            assert_eq!(
                is_allowed(&headers, local.parse().unwrap(), &listed),
                expected,
                "{host} {origin}"
            );
        }
    }

    #[test]
    fn random_origin_matches_only_its_scheme_host_and_port() {
        let random = |rng: &mut fastrand::Rng| {
            let (scheme, default) = rng.choice([("http", 80), ("https", 443)]).unwrap();
            let host = rng.choice(["a.example", "a.example.b", "aa.example", "[::1]"]).unwrap();
            let port = rng.choice([80, 443, 8080]).unwrap();
            let suffix =
                if port == default && rng.bool() { String::new() } else { format!(":{port}") };
            ((scheme, host, port), format!("{scheme}://{host}{suffix}"))
        };
        let mut allowed = 0;
        for seed in 0..3000 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let (listed, typed) = random(&mut rng);
            let (page, sent) = random(&mut rng);
            let typed = if rng.bool() { typed } else { format!(" {}/", typed.to_uppercase()) };
            let headers = [(HOST, "broker.example"), (ORIGIN, &*sent)];
            let headers =
                HeaderMap::from_iter(headers.map(|(name, value)| (name, value.parse().unwrap())));
            let result = is_allowed(&headers, [192, 0, 2, 1].into(), &[typed.parse().unwrap()]);
            assert_eq!(result, listed == page, "{typed} {sent}");
            allowed += usize::from(result);
        }
        assert!(allowed > 50, "{allowed}");
    }

    #[test]
    fn random_text_is_rejected_or_has_a_form_that_browsers_send() {
        const PIECES: &[&str] = &[
            "a", "A", ".", ":", "80", "443", "0", "/", "*", "@", "?", "#", ",", " ", "[::1]",
            "\u{e9}",
        ];
        let mut accepted = 0;
        for seed in 0..5000 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let rest: String = (0..rng.usize(..6)).map(|_| *rng.choice(PIECES).unwrap()).collect();
            let text = format!("{}{rest}", rng.choice(["http://", "https://", ""]).unwrap());
            let Ok(origin) = text.parse::<Origin>() else { continue };
            accepted += 1;
            assert_eq!(origin.0 == "*", text.trim() == "*", "{text}");
            if let Some((_, authority)) = origin.0.split_once("://") {
                let is_foreign =
                    |character: char| "/*@?#, ".contains(character) || character.is_uppercase();
                assert!(!authority.contains(is_foreign), "{text}");
            }
        }
        assert!(accepted > 100, "{accepted}");
    }

    #[test]
    fn malformed_origin_is_rejected() {
        for text in ["", "a.example", "localhost:3000", "http://a.example/app", "https://*.example"]
        {
            assert_eq!(text.parse::<Origin>(), Err(OriginError), "{text}");
        }
    }
}
