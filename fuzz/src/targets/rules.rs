//! Settings, encoding rules and checks of errors that several targets share.

use core::error::Error;

use stomp_proto::codec::{Limits, MalformedHeader};
use stomp_proto::{Command, HeartBeatPolicy, HeartBeatTiming, RequestError, Version};
use stomp_test::choices::Choices;
use stomp_test::decoding::Setup;
use stomp_test::ms;

/// Returns the version and the limits of a decoder.
pub(super) fn choose_setup(choices: &mut Choices<'_>) -> Setup {
    let versions = [None, Some(Version::V1_0), Some(Version::V1_1), Some(Version::V1_2)];
    let mut setup = Setup { version: choices.pick(&versions), ..Setup::default() };
    setup.config.malformed_header = choices.pick(&[MalformedHeader::Reject, MalformedHeader::Keep]);
    if choices.below(2) == 1 {
        let mut limits = Limits::SERVER;
        limits.max_head_len = 1 + choices.below(100);
        limits.max_connect_head_len = 1 + choices.below(100);
        limits.max_body_len = choices.below(20);
        limits.max_headers = choices.below(5);
        limits.max_idle_eols = choices.below(5);
        setup.config.limits = limits;
    }
    setup
}

/// Returns the lowest bits of a byte, each of which switches a setting on.
pub(super) fn bits<const N: usize>(byte: u8) -> [bool; N] {
    core::array::from_fn(|bit| byte & (1 << bit) != 0)
}

/// Returns a timing with any policy, whose margin and grace period can be zero.
pub(super) fn choose_timing(choices: &mut Choices<'_>) -> HeartBeatTiming {
    HeartBeatTiming {
        send_margin_divisor: choices.pick(&[0, 2, 4]),
        timeout_intervals: choices.pick(&[1, 2, 3]),
        timeout_grace: ms(choices.pick(&[0, 500])),
        policy: choices.pick(&[HeartBeatPolicy::WhenIdle, HeartBeatPolicy::Always]),
        ..HeartBeatTiming::default()
    }
}

/// Returns the text of an error, and checks that a peer cannot start a line in a log through it.
pub(super) fn log_line(error: &dyn Error) -> String {
    let text = error.to_string();
    assert!(!text.is_empty() && !text.contains(char::is_control), "{text:?}");
    text
}

/// Checks that a refusal is transient exactly if its text names a limit.
pub(super) fn check_refusal(error: &RequestError) {
    let text = log_line(error);
    let names_limit = text.rsplit_once('(').is_some_and(|(_, end)| end.starts_with("Limits::max_"));
    assert_eq!(error.is_transient(), names_limit, "{text}");
}

/// Applies the rules that `encode` documents for header names and values.
pub(super) fn is_representable(
    command: Command,
    version: Version,
    name: &str,
    value: &str,
) -> bool {
    let is_handshake = matches!(command, Command::Connect | Command::Stomp | Command::Connected);
    let has_escapes = version != Version::V1_0 && !is_handshake;
    let can_write = |character| match character {
        '\0' => false,
        '\n' => has_escapes,
        '\r' => has_escapes && version == Version::V1_2,
        _ => true,
    };
    !name.is_empty()
        && name.chars().chain(value.chars()).all(can_write)
        && (has_escapes || !name.contains(':'))
        && !(version == Version::V1_0 && value.starts_with([' ', '\t']))
}
