//! The version and the limits of a decoder, as an input chooses them.

use stomp_proto::Version;
use stomp_proto::codec::{Limits, MalformedHeader};
use stomp_test::choices::Choices;
use stomp_test::decoding::Setup;

pub fn choose(choices: &mut Choices<'_>) -> Setup {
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
