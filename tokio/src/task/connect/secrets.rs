//! Recognizes the tokens of a WebSocket request in a server's text, to keep them out of errors.

use core::iter::successors;
use std::collections::BTreeSet;

use data_encoding::BASE64;
use percent_encoding::{percent_decode, percent_decode_str};
use stomp_proto::Version;

use super::query;

/// Stands in an error for a text that repeats a token.
pub(super) const REDACTED: &str = "<redacted>";

/// A part of the request that has at least this many bytes can be a token.
const MIN_TOKEN_LEN: usize = 8;

/// A value of at most this many bytes, such as `en`, is also a part of many ordinary words.
const MAX_SHORT_LEN: usize = 3;

/// In a text that repeats a token, this many bytes of any value count as a fragment of it.
const FRAGMENT_LEN: usize = 4;

/// How many layers of percent-encoding are removed. Each URL that is nested in another adds one.
const MAX_DECODINGS: usize = 4;

/// What may be secret in one connection attempt.
#[derive(Default)]
pub(super) struct Secrets {
    /// The URL's query, and the start of each long word in it or in a header.
    words: Vec<String>,
    /// The start of each value in the query or in a header that [looks like a token](token_start).
    tokens: Vec<String>,
    /// The values that count as tokens however short they are, [normalized](normalize).
    values: Vec<Vec<u8>>,
    /// Like `values`, for those that count only where no letter or digit touches them.
    short_values: Vec<Vec<u8>>,
    /// Every value in the query or in a header, and what else may be secret there or in the path, in
    /// its [compact] form.
    all_values: Vec<Vec<u8>>,
}

impl Secrets {
    pub(super) fn new(
        url: &str,
        headers: &[(String, String)],
        parameters: &[(String, String)],
    ) -> Self {
        let mut secrets = Self::default();
        if let Some((_, query)) = url.split_once('?').filter(|(_, query)| !query.is_empty()) {
            secrets.words.push(query.to_owned());
            secrets.add_words(query);
            secrets.add_tokens(query);
            secrets.add_tokens(&percent_decode_str(query).decode_utf8_lossy());
            secrets.all_values.extend(query.split('&').map(without_name).map(compact));
        }
        let [_, path] = around_host(url.split_once('?').map_or(url, |(start, _)| start));
        let keys = path.split('/').filter(|segment| token_start(segment).is_some());
        secrets.all_values.extend(keys.map(compact));
        for (name, value) in headers {
            secrets.add_words(value);
            if name.eq_ignore_ascii_case("sec-websocket-protocol") {
                secrets.add_subprotocols(value);
            } else {
                secrets.add_tokens(value);
            }
        }
        secrets.add_header_values(headers);
        for (_, value) in parameters {
            secrets.add_value(value);
        }
        secrets
    }

    /// Adds values that are replaced only next to a token, or in a body without a type.
    pub(super) fn add_header_values(&mut self, headers: &[(String, String)]) {
        for (name, value) in headers {
            self.all_values.extend(values_of_header(name, value).into_iter().map(compact));
            self.all_values.extend(basic_secrets(value).iter().map(|secret| compact(secret)));
        }
    }

    fn add_words(&mut self, text: &str) {
        // The start of a word is enough, because the server's text may have been cut.
        let words = text.split([' ', ',', ';', '&', '=']);
        let starts = words.filter_map(|word| word.get(..MIN_TOKEN_LEN));
        self.words.extend(starts.map(str::to_owned));
    }

    fn add_tokens(&mut self, text: &str) {
        let values = text.split([' ', ',', ';', '&']).map(without_name);
        self.tokens.extend(values.filter_map(token_start).map(str::to_owned));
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
        let is_short = value.len() <= MAX_SHORT_LEN;
        let values = if is_short { &mut self.short_values } else { &mut self.values };
        // An error shows one trimmed line of the server's text.
        for line in value.lines().map(str::trim).filter(|line| !line.is_empty()) {
            values.push(normalize(line.bytes()));
            values.push(normalize(query::encode(line).bytes()));
        }
    }

    /// Replaces each word of `text` that `repeats` a secret, or the whole text if that is not enough.
    pub(super) fn redact(&self, text: &str, repeats: fn(&Self, &str) -> bool) -> String {
        if !repeats(self, text) {
            return text.to_owned();
        }
        self.redact_all_values(text, repeats)
    }

    /// Like [`redact`](Self::redact), but replaces the fragments of values even if `text` repeats no secret.
    pub(super) fn redact_all_values(&self, text: &str, repeats: fn(&Self, &str) -> bool) -> String {
        // Each word comes with the whitespace character that ends it.
        let words: Vec<_> = text.split_inclusive(char::is_whitespace).collect();
        let is_secret = |word: &&str| repeats(self, word.trim_end());
        // A value can contain whitespace, so it can be spread over the words that are left.
        if words.split(is_secret).any(|rest| repeats(self, &rest.concat())) {
            return REDACTED.to_owned();
        }
        let with_fragment = self.find_fragments(&words);
        let mut shown = String::new();
        for (index, word) in words.iter().enumerate() {
            if is_secret(word) || with_fragment.contains(&index) {
                shown.push_str(REDACTED);
                shown.extend(word.matches(char::is_whitespace));
            } else {
                shown.push_str(word);
            }
        }
        shown
    }

    /// Returns the indices of the words that overlap a fragment of a value, or have all of a shorter one.
    ///
    /// A token is often recognized only by its start. Its rest can be in other words, if the server has
    /// wrapped it, left out its middle, or decoded `+` as a space. And a server that repeats one value
    /// may also repeat others, which can be secret without looking like a token.
    fn find_fragments(&self, words: &[&str]) -> BTreeSet<usize> {
        let mut text = Vec::new();
        let mut word_of_byte = Vec::new();
        for (index, word) in words.iter().enumerate() {
            text.extend(compact(word));
            word_of_byte.resize(text.len(), index);
        }
        let mut found = BTreeSet::new();
        for (part, indices) in text.windows(FRAGMENT_LEN).zip(word_of_byte.windows(FRAGMENT_LEN)) {
            if self.all_values.iter().any(|value| contains(value, part)) {
                found.extend(indices);
            }
        }
        for (index, word) in words.iter().enumerate() {
            // Escapes can leave too few bytes in a row to recognize a value.
            let may_hide_value = has_escape(word) && !self.all_values.is_empty();
            if may_hide_value || self.has_short_value(word) {
                found.insert(index);
            }
        }
        found
    }

    /// Returns whether a word has all of a value that is shorter than a fragment.
    fn has_short_value(&self, word: &str) -> bool {
        let mut forms = decodings(word);
        forms.push(compact(word));
        let mut short =
            self.all_values.iter().filter(|value| (1..FRAGMENT_LEN).contains(&value.len()));
        short.any(|value| forms.iter().any(|form| stands_alone(form, value)))
    }

    /// Returns whether `text` repeats the URL's query, a long word of the request, or a token.
    pub(super) fn repeats_request(&self, text: &str) -> bool {
        self.words.iter().any(|word| text.contains(word)) || self.repeats_token(text)
    }

    /// Returns whether `text` repeats a token. Names and ordinary words of the request do not count.
    pub(super) fn repeats_token(&self, text: &str) -> bool {
        // JSON may write `/` as `\/`.
        let unescaped = text.replace("\\/", "/");
        self.tokens.iter().any(|token| text.contains(token) || unescaped.contains(token))
            || self.repeats_value(text)
    }

    /// Returns whether the target of a redirect repeats a token. For its host, only the values count,
    /// because it often resembles `Origin`.
    pub(super) fn is_in_target(&self, target: &str) -> bool {
        let has_token = |part: &str| {
            self.repeats_token(part)
                || self.repeats_token(&percent_decode_str(part).decode_utf8_lossy())
        };
        self.repeats_value(target) || around_host(target).into_iter().any(has_token)
    }

    /// Returns whether `text` repeats a value or a part of a long one, encoded or decoded.
    fn repeats_value(&self, text: &str) -> bool {
        // The server may have encoded other characters than we did.
        decodings(text).iter().any(|text| {
            let has_part_of = |value: &Vec<u8>| {
                value.windows(value.len().min(MIN_TOKEN_LEN)).any(|part| contains(text, part))
            };
            self.values.iter().any(has_part_of)
                || self.short_values.iter().any(|value| stands_alone(text, value))
        })
    }
}

/// Returns the value of `name=value`, or all of an item that has no name.
fn without_name(item: &str) -> &str {
    // A trailing `=` is the padding of Base64, and does not follow a name.
    let item = item.trim_end_matches('=');
    item.split_once('=').map_or(item, |(_, value)| value)
}

/// Leaves out what is known not to be secret: the names of cookies, and a scheme such as `Bearer`.
fn values_of_header<'a>(name: &str, value: &'a str) -> Vec<&'a str> {
    if name.eq_ignore_ascii_case("cookie") {
        value.split(';').map(without_name).collect()
    } else if name.eq_ignore_ascii_case("authorization") {
        vec![value.split_once(' ').map_or(value, |(_, credentials)| credentials)]
    } else {
        vec![value]
    }
}

/// Returns the password in a header value of HTTP's `Basic` scheme, and the user if it may be an API key.
fn basic_secrets(value: &str) -> Vec<String> {
    let decoded = match value.split_once(' ') {
        Some((scheme, encoded)) if scheme.eq_ignore_ascii_case("basic") => {
            BASE64.decode(encoded.trim().as_bytes()).unwrap_or_default()
        }
        _ => return Vec::new(),
    };
    let decoded = String::from_utf8_lossy(&decoded);
    let (user, password) = decoded.split_once(':').unwrap_or((&decoded, ""));
    let mut secrets = vec![password.to_owned()];
    if password.is_empty() || token_start(user).is_some() {
        secrets.push(user.to_owned());
    }
    secrets
}

/// Returns the user information and the path of a URL that has no query, and may be relative.
fn around_host(url: &str) -> [&str; 2] {
    match url.split_once("//") {
        Some((scheme, rest)) if scheme.is_empty() || is_web_scheme(scheme) => {
            let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            [authority.rsplit_once('@').map_or("", |(user, _)| user), path]
        }
        _ => ["", url],
    }
}

fn is_web_scheme(text: &str) -> bool {
    ["http:", "https:", "ws:", "wss:"].iter().any(|scheme| text.eq_ignore_ascii_case(scheme))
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

/// Returns `text` as it is, and after removing each layer of percent-encoding, all [normalized](normalize).
fn decodings(text: &str) -> Vec<Vec<u8>> {
    let decode = |layer: &Vec<u8>| {
        let decoded: Vec<_> = percent_decode(layer).collect();
        (decoded != *layer).then_some(decoded)
    };
    let layers = successors(Some(text.as_bytes().to_vec()), decode).take(1 + MAX_DECODINGS);
    layers.map(|layer| normalize(layer.into_iter())).collect()
}

/// Returns the last of the [decodings] of `text`, without whitespace and JSON's backslashes.
fn compact(text: &str) -> Vec<u8> {
    let mut bytes = decodings(text).pop().unwrap_or_default();
    bytes.retain(|byte| !byte.is_ascii_whitespace() && *byte != b'\\');
    bytes
}

/// Returns whether a word has a backslash, or what can be an HTML entity.
fn has_escape(word: &str) -> bool {
    word.contains('\\') || word.split_once('&').is_some_and(|(_, rest)| rest.contains(';'))
}

fn contains(text: &[u8], part: &[u8]) -> bool {
    text.windows(part.len()).any(|seen| seen == part)
}

/// Returns whether a normalized text has `value` at a place where no letter or digit touches it.
fn stands_alone(text: &[u8], value: &[u8]) -> bool {
    text.windows(value.len()).enumerate().any(|(start, seen)| {
        seen == value
            && !text.get(..start).is_some_and(ends_with_letter_or_digit)
            && !text.get(start + value.len()).is_some_and(u8::is_ascii_alphanumeric)
    })
}

/// The end of an escape sequence such as `\n` does not count, because it stands for another character.
fn ends_with_letter_or_digit(text: &[u8]) -> bool {
    match text {
        [] | [.., b'\\', _] | [.., b'\\', b'x', _, _] | [.., b'\\', b'u', _, _, _, _] => false,
        [.., last] => last.is_ascii_alphanumeric(),
    }
}
