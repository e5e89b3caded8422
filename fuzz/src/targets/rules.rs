//! Settings and encoding rules that several targets share.

use stomp_proto::codec::{Limits, MalformedHeader};
use stomp_proto::{Command, HeartBeatPolicy, HeartBeatTiming, Version};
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
