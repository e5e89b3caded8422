//! Recognizes the tokens of a WebSocket request in a server's text, to keep them out of errors.

use percent_encoding::percent_decode_str;
use stomp_proto::Version;

use super::query;

/// Stands in an error for a text that repeats a token.
pub(super) const REDACTED: &str = "<redacted>";

/// A part of the request that has at least this many bytes can be a token.
const MIN_TOKEN_LEN: usize = 8;

/// What may be secret in one connection attempt.
pub(super) struct Secrets {
    /// The URL's query, and the start of each long word in it or in a header.
    words: Vec<String>,
    /// The start of each value in the query or in a header that [looks like a token](token_start).
    tokens: Vec<String>,
    /// The values that count as tokens however short they are, [normalized](normalize).
    values: Vec<Vec<u8>>,
}

impl Secrets {
    pub(super) fn new(
        url: &str,
        headers: &[(String, String)],
        parameters: &[(String, String)],
    ) -> Self {
        let mut secrets = Self { words: Vec::new(), tokens: Vec::new(), values: Vec::new() };
        if let Some((_, query)) = url.split_once('?').filter(|(_, query)| !query.is_empty()) {
            secrets.words.push(query.to_owned());
            secrets.add_words(query);
            secrets.add_tokens(query);
            secrets.add_tokens(&percent_decode_str(query).decode_utf8_lossy());
        }
        for (name, value) in headers {
            secrets.add_words(value);
            if name.eq_ignore_ascii_case("sec-websocket-protocol") {
                secrets.add_subprotocols(value);
            } else {
                secrets.add_tokens(value);
            }
        }
        for (_, value) in parameters {
            secrets.add_value(value);
        }
        secrets
    }

    fn add_words(&mut self, text: &str) {
        // The start of a word is enough, because the server's text may have been cut.
        let words = text.split([' ', ',', ';', '&', '=']);
        let starts = words.filter_map(|word| word.get(..MIN_TOKEN_LEN));
        self.words.extend(starts.map(str::to_owned));
    }

    fn add_tokens(&mut self, text: &str) {
        for item in text.split([' ', ',', ';', '&']) {
            // A trailing `=` is the padding of Base64, and does not follow a name.
            let item = item.trim_end_matches('=');
            let value = item.split_once('=').map_or(item, |(_, value)| value);
            self.tokens.extend(token_start(value).map(str::to_owned));
        }
    }

    /// Browsers cannot set headers, so some servers take a token as a subprotocol.
    fn add_subprotocols(&mut self, offer: &str) {
        for name in offer.split(',').map(str::trim) {
            if token_start(name).is_some() && Version::from_subprotocol(name).is_none() {
                self.add_value(name);
            }
        }
    }

    fn add_value(&mut self, value: &str) {
        // An error shows one trimmed line of the server's text.
        for line in value.lines().map(str::trim).filter(|line| !line.is_empty()) {
            self.values.push(normalize(line.bytes()));
            self.values.push(normalize(query::encode(line).bytes()));
        }
    }

    /// Returns whether `text` repeats the URL's query, a long word of the request, or a token.
    pub(super) fn repeats_request(&self, text: &str) -> bool {
        self.words.iter().any(|word| text.contains(word)) || self.repeats_token(text)
    }

    /// Returns whether `text` repeats a token. Names and ordinary words of the request do not count.
    pub(super) fn repeats_token(&self, text: &str) -> bool {
        self.tokens.iter().any(|token| text.contains(token)) || self.repeats_value(text)
    }

    /// Returns whether `text` repeats a short value or a part of a long one, encoded or decoded.
    pub(super) fn repeats_value(&self, text: &str) -> bool {
        // The server may have encoded other characters than we did.
        let texts = [normalize(text.bytes()), normalize(percent_decode_str(text))];
        let is_repeated = |part: &[u8]| {
            texts.iter().any(|text| text.windows(part.len()).any(|seen| seen == part))
        };
        self.values
            .iter()
            .any(|value| value.windows(value.len().min(MIN_TOKEN_LEN)).any(is_repeated))
    }
}

/// Returns the shortest start of `value` that is long enough for a token and is not an ordinary
/// word: it has a digit or a capital letter after its first character.
fn token_start(value: &str) -> Option<&str> {
    let is_unusual = |byte: &u8| byte.is_ascii_digit() || byte.is_ascii_uppercase();
    let len = value.as_bytes().get(1..)?.iter().position(is_unusual)? + 2;
    value.get(..len.max(MIN_TOKEN_LEN))
}

/// Removes the differences between encoders: the case of hexadecimal digits, and `+` for a space.
fn normalize(bytes: impl Iterator<Item = u8>) -> Vec<u8> {
    bytes.map(|byte| if byte == b'+' { b' ' } else { byte.to_ascii_lowercase() }).collect()
}
