//! Decodes the captures, and compares the result with that of the reference decoder.

use stomp_proto::codec::{DecoderConfig, MalformedHeader};
use stomp_proto::{Limits, Role};
use stomp_test::decoding::{Item, Outcome, Setup};
use stomp_test::naive;

use super::recording::{self, Recording};

#[test]
fn streams_decode_as_recorded_byte_by_byte_and_whole() {
    let mut frame_count = 0;
    for (recording, from) in streams() {
        let name = format!("{} from the {from:?}", recording.name());
        let expected = decode(recording, from, naive::decode);
        let whole = decode(recording, from, |bytes, setup| setup.decode([bytes]));
        assert_eq!(whole, expected, "{name}");
        let byte_by_byte = decode(recording, from, |bytes, setup| setup.decode(bytes.chunks(1)));
        assert_eq!(byte_by_byte, expected, "{name}");

        let frames: Vec<_> = expected.items.into_iter().filter(|item| *item != Item::Eol).collect();
        let as_recorded = recording.frames(from).map(|frame| Item::from(frame.as_frame_ref()));
        assert_eq!(as_recorded.collect::<Vec<_>>(), frames, "{name}");
        frame_count += frames.len();
    }
    assert_eq!(frame_count, 3056);
}

/// Two brokers relay a probe, and one client leaves a blank line out.
#[test]
fn only_four_non_probe_streams_fail_to_decode() {
    let mut failed = Vec::new();
    let mut failed_probes = 0;
    for (recording, from) in streams() {
        let Err(error) = decode(recording, from, naive::decode).finish else { continue };
        if from == Role::Client && recording.capture.starts_with("raw-") {
            failed_probes += 1;
        } else {
            failed.push(format!("{} {from:?} {:?}", recording.name(), error.kind));
        }
    }
    let expected = [
        "raw-error-activemq body_on_SUBSCRIBE/10 Server NulInHead",
        "raw-error-rabbitmq body_on_SUBSCRIBE/10 Server NulInHead",
        "stomper-1.1-activemq 1 Client NulInHead",
        "stomper-1.1-rabbitmq 1 Client NulInHead",
    ];
    assert_eq!(failed, expected);
    assert_eq!(failed_probes, 90);
}

/// Both directions of every connection.
fn streams() -> impl Iterator<Item = (&'static Recording, Role)> {
    recording::all().flat_map(|recording| [(recording, Role::Client), (recording, Role::Server)])
}

/// Decodes what one end sent: its first frame without a version, and the rest with the agreed one.
fn decode(recording: &Recording, from: Role, decoder: fn(&[u8], &Setup) -> Outcome) -> Outcome {
    let (limits, malformed_header) = match from {
        Role::Client => (Limits::SERVER, MalformedHeader::Reject),
        Role::Server => (Limits::CLIENT, MalformedHeader::Keep),
    };
    let mut setup = Setup { version: None, config: DecoderConfig { limits, malformed_header } };
    let bytes = recording.bytes(from);
    if recording.version.is_none() {
        return decoder(&bytes, &setup);
    }
    let nul = bytes.iter().position(|byte| *byte == 0).expect("a handshake");
    let (handshake, rest) = bytes.split_at(nul + 1);
    let first = decoder(handshake, &setup);
    assert_eq!(first.finish, Ok(()), "{}", recording.name());
    setup.version = recording.version;
    let mut outcome = decoder(rest, &setup);
    outcome.items.splice(..0, first.items);
    outcome
}
