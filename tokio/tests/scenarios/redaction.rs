//! Which words of a server's text an error shows, if the text repeats a part of the WebSocket request.

use core::ops::RangeInclusive;

use fastrand::Rng;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use stomp_test::quick_or_full;
use stomp_tokio::Config;

use crate::upgrade::{error_after, error_after_close, unauthorized, with_query};
use crate::websocket::plain;

/// The most bytes that the reason of a Close message can have.
const MAX_REASON_LEN: usize = 123;

fn with_url(url: &str) -> Config {
    Config::new(url.parse().unwrap())
}

/// Asserts what is shown of `text`, both as an HTTP refusal and as the reason of a Close message.
async fn assert_shown(config: Config, text: &str, shown: &str) {
    let refused = error_after(config.clone(), &unauthorized(text)).await;
    let closed = error_after_close(config, text).await.to_string();
    for error in [refused, closed] {
        assert!(error.ends_with(&format!(" {shown:?}")), "{text}: {error}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_word_with_the_token_is_replaced() {
    for (config, text, shown) in [
        (
            with_url("ws://a?client=worker-01"),
            "client worker-01 is already connected",
            "client <redacted> is already connected",
        ),
        (
            plain().websocket_header("Origin", "http://localhost:3000"),
            "origin http://localhost:3000 is not allowed",
            "origin <redacted> is not allowed",
        ),
        (
            plain().websocket_header("Authorization", "Bearer eyJhbGciOi"),
            "Bearer\t(eyJhbGciOi),\u{a0}is  old",
            "Bearer\t<redacted>\u{a0}is  old",
        ),
        // The replacement itself is not mistaken for the value.
        (with_query("ws://a", &[("t", "acted")]), "bad acted here", "bad <redacted> here"),
    ] {
        assert_shown(config, text, shown).await;
    }
}

#[tokio::test(start_paused = true)]
async fn other_words_are_replaced_if_they_have_the_rest_of_a_token_or_another_value() {
    let config = with_url("ws://a?t=Ab12Cd34+Ef56Gh78+z&key=lowercase");
    let config = config.websocket_header("Cookie", "id=Session99; pin=4711");
    for (text, shown) in [
        ("bad Ab12Cd34 Ef56Gh78 z here", "bad <redacted> <redacted> <redacted> here"),
        ("bad Ab12Cd34 ... Gh78 here", "bad <redacted> ... <redacted> here"),
        ("Session99 has pin 4711", "<redacted> has pin <redacted>"),
        ("Session99 has key lowercase", "<redacted> has key <redacted>"),
        ("no pin 4711", "no pin 4711"),
    ] {
        assert_shown(config.clone(), text, shown).await;
    }
}

#[tokio::test(start_paused = true)]
async fn other_secrets_of_the_request_are_replaced_next_to_a_token() {
    let config = with_url("ws://a/sockets/a8F3kQ9z?pin=427&t=Ab12Cd34");
    // The credentials are `alice:hunter2pw`.
    let config = config.websocket_header("Authorization", "Basic YWxpY2U6aHVudGVyMnB3");
    for (text, shown) in [
        ("Ab12Cd34 has pin (427), not 4270", "<redacted> has pin <redacted> not 4270"),
        ("Ab12Cd34 has no a8F3kQ9z in sockets", "<redacted> has no <redacted> in sockets"),
        ("YWxpY2U6aHVudGVyMnB3 is alice with hunter2pw", "<redacted> is alice with <redacted>"),
        ("Ab12Cd34 has pin+427, not pin427", "<redacted> has <redacted> not pin427"),
        ("error 427", "error 427"),
    ] {
        assert_shown(config.clone(), text, shown).await;
    }
}

#[tokio::test(start_paused = true)]
async fn api_key_as_the_user_of_basic_authentication_is_replaced_next_to_a_token() {
    // The credentials are `mykey:` and `Key12345:x`.
    for (encoded, key) in [("bXlrZXk6", "mykey"), ("S2V5MTIzNDU6eA==", "Key12345")] {
        let config = with_url("ws://a?t=Ab12Cd34");
        let config = config.websocket_header("Authorization", format!("Basic {encoded}"));
        assert_shown(config, &format!("Ab12Cd34 has {key}"), "<redacted> has <redacted>").await;
    }
}

#[tokio::test(start_paused = true)]
async fn word_with_escapes_is_replaced_next_to_a_token() {
    let config = with_query("ws://a", &[("user", "alice"), ("pw", "k9&Xz2<Qp7>w")]);
    for (text, shown) in [
        (r"alice has k9\u0026Xz2\u003cQp7\u003ew", "<redacted> has <redacted>"),
        ("alice has k9&amp;Xz2&lt;Qp7&gt;w", "<redacted> has <redacted>"),
        ("alice is in R&D", "<redacted> is in R&D"),
        (r"no file C:\logs", r"no file C:\logs"),
    ] {
        assert_shown(config.clone(), text, shown).await;
    }
}

#[tokio::test(start_paused = true)]
async fn fixed_token_is_recognized_with_the_escaped_slash_of_json() {
    let config = plain().websocket_header("Authorization", "Bearer q7/Zk+9xPw3L");
    assert_shown(config, r#"bad {"t":"q7\/Zk+9xPw3L"} here"#, "bad <redacted> here").await;
}

#[tokio::test(start_paused = true)]
async fn secrets_of_connect_are_replaced_next_to_a_token_in_a_close_message() {
    let config = with_url("ws://bob:S3cretPass@a?client=worker-01");
    let config = config.header("Authorization", "Bearer eyJhbGciOi");
    let text = "worker-01 is bob with S3cretPass and Bearer eyJhbGciOi";
    let error = error_after_close(config, text).await.to_string();
    let shown = "<redacted> is <redacted> with <redacted> and Bearer <redacted>";
    assert!(error.ends_with(&format!(" {shown:?}")), "{error}");
}

#[tokio::test(start_paused = true)]
async fn body_without_a_type_shows_no_value_even_if_it_lacks_the_start_of_a_token() {
    let config = with_url("ws://a?key=s3cr3t");
    let config = config.websocket_header("Authorization", "Bearer q7/Zk+9xPw3Lr8TuVb2NcA==");
    let config = config.websocket_header("Cookie", r#"sid="a8F3kQ9zLm2X""#);
    let spring = r#"Can "Upgrade" only to "WebSocket"."#;
    for (text, shown) in [
        (r"bad q7\/Zk+9xPw3Lr8TuVb2NcA==", "bad <redacted>"),
        ("bad t=q7%2FZk%2B9xPw3Lr8TuVb2NcA%3D%3D", "bad <redacted>"),
        ("bad q7/Zk 9xPw3Lr8TuVb2NcA==", "bad <redacted> <redacted>"),
        ("bad Lr8TuVb2NcA", "bad <redacted>"),
        ("bad a8f3kq9zlm2x", "bad <redacted>"),
        ("bad s3cr3t", "bad <redacted>"),
        (spring, spring),
    ] {
        let error = error_after(config.clone(), &format!("HTTP/1.1 400 No\r\n\r\n{text}\n")).await;
        assert!(error.contains(&format!("Request: {shown:?}; ")), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn short_value_counts_only_if_no_letter_or_digit_touches_it() {
    for (value, word, is_hidden) in [
        ("en", "token", false),
        ("en", "entry", false),
        ("en", "en1", false),
        ("en", "%20token", false),
        ("ken", "token", false),
        ("oken", "tokens", true),
        ("en", "en", true),
        ("en", "token:EN.", true),
        ("en", r#"{"lang":"en"}"#, true),
        // These letters and digits belong to escape sequences.
        ("en", "lang%3Den%26", true),
        ("en", "lang%253Den", true),
        ("en", "lang%2525253Den", true),
        ("en", r"lang:\nen", true),
        ("en", r"\x22en\x22", true),
        ("en", r"\u0022en\u0022", true),
    ] {
        let text = format!("{word} expired");
        let shown = if is_hidden { "<redacted> expired" } else { &text };
        assert_shown(with_query("ws://a", &[("lang", value)]), &text, shown).await;
    }
}

#[tokio::test(start_paused = true)]
async fn redirect_is_hidden_if_it_has_a_fixed_token_outside_its_host() {
    for (location, is_shown) in [
        ("http://localhost:3000/login", true),
        ("//worker-01.test/login", true),
        ("https://worker-01.test", true),
        ("https://app.test/login/worker-01", false),
        ("https://app.test/login/ab%2Fcd%2F0123", false),
        ("https://worker-01@app.test/", false),
        ("//app.test/worker-01", false),
        ("worker-01", false),
        ("/worker-01/https://app.test/", false),
    ] {
        let config = with_url("ws://a?client=worker-01")
            .websocket_header("Origin", "http://localhost:3000")
            .websocket_header("X-Key", "ab/cd/0123");
        let response = format!("HTTP/1.1 302 Found\r\nLocation: {location}\r\n\r\n");
        let error = error_after(config, &response).await;
        let shown = if is_shown { location } else { "<redacted>" };
        assert!(error.ends_with(&format!("redirects to {shown:?}")), "{error}");
    }
}

/// The letters of generated tokens. Nothing else in a generated text or its error has
/// one of them, even when it is encoded, so a single one in an error is a leak.
const MARKS: &str = "JQZjqz";

fn generate(rng: &mut Rng, alphabet: &str, len: RangeInclusive<usize>) -> String {
    (0..rng.usize(len))
        .map(|_| char::from(rng.choice(alphabet.as_bytes()).copied().unwrap()))
        .collect()
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// Returns a request with a token, the token, and how many of its first bytes identify it.
fn request_with_token(rng: &mut Rng) -> (Config, String, usize) {
    let mut token = generate(rng, MARKS, 1..=1);
    if rng.bool() {
        token += &generate(rng, "JQZjqz+/=- ", 0..=30);
        token += &generate(rng, MARKS, 0..=1);
        let token = token.trim().to_owned();
        return (with_query("ws://a", &[("t", &token)]), token.clone(), token.len());
    }
    // A fixed value must look like a token, and only its start is recognized.
    token += "Q";
    token += &generate(rng, MARKS, 6..=6);
    token += &generate(rng, "JQZjqz+/-_.", 0..=24);
    token += &generate(rng, "=", 0..=2);
    let config = match rng.u8(..6) {
        0 => with_url(&format!("ws://a?a=b&t={token}")),
        1 => with_url(&format!("ws://a?t={}", encode(&token))),
        2 => plain().websocket_header("Authorization", format!("Bearer {token}")),
        3 => plain().websocket_header("Cookie", format!("a=b; t={token}")),
        4 => plain().websocket_header("Sec-WebSocket-Protocol", format!("v12.stomp, {token}")),
        _ => plain().websocket_header("X-Key", &token),
    };
    (config, token, 8)
}

/// Returns a token as a server might repeat it. Its first `start_len` bytes stay recognizable.
fn repeat(rng: &mut Rng, token: &str, start_len: usize) -> String {
    let (start, rest) = token.split_at(start_len);
    let (middle, end) = rest.split_at(rng.usize(..=rest.len()));
    match rng.u8(..9) {
        0 => encode(token),
        1 => encode(&encode(token)),
        2 => token.replace('+', " "),
        3 => encode(token).replace("%20", "+").replace("%2F", "%2f"),
        4 => format!("{start}{}", rest.replace('/', "\\/").replace('+', "\\u002B")),
        5 => format!("{start}{middle} {end}"),
        6 => format!("{start}{middle}\t{}", encode(end)),
        7 => format!("{start}{middle}...{end}"),
        _ => token.to_owned(),
    }
}

#[tokio::test(start_paused = true)]
async fn no_byte_of_a_generated_token_is_shown() {
    let surroundings = [
        ("", ""),
        ("(", "),"),
        ("'", "'."),
        ("<", ">"),
        ("/ws?t=", "&a=b"),
        ("%2Fws%3Ft%3D", "%26a"),
        ("t%253D", "%2526a"),
        (r#"{"t":""#, r#""}"#),
        (r#"{"t": ["\u0022"#, r#"\u0022"]}"#),
        (r"t:\n", r"\n"),
        ("«", "»"),
    ];
    let cases = quick_or_full(500, 5000);
    let mut explained = 0;
    for seed in 0..cases {
        let rng = &mut Rng::with_seed(seed);
        let (config, token, start_len) = request_with_token(rng);
        let (before, after) = rng.choice(surroundings).unwrap();
        let text = format!("bad {before}{}{after} here", repeat(rng, &token, start_len));

        let mut errors = vec![error_after(config.clone(), &unauthorized(&text)).await];
        if text.len() <= MAX_REASON_LEN {
            let error = error_after_close(config, &text).await;
            errors.push(format!("{error} {error:?}"));
        }
        for error in &errors {
            let shown = error.replace("Unauthorized", "");
            assert!(
                !shown.contains(|c| MARKS.contains(c)),
                "seed {seed}: {token:?} in {text:?}: {error}"
            );
        }
        explained += u64::from(errors.iter().all(|error| error.contains("\"bad ")));
    }
    assert!(explained > cases / 2, "only {explained} texts kept their first word");
}
