//! The sensor of the guide finishes whatever its broker does.

use alloc::collections::VecDeque;

use stomp_proto::ProtocolError;
use stomp_proto::codec::{DecodeError, DecodeErrorKind};

include!("../../../examples/guide/parts/sensor.rs");

const CONNECTED: &str = "CONNECTED\nversion:1.2\nheart-beat:30000,30000\n\n\0";

/// What the broker sends before the connection ends.
const SENT: [&[&str]; 5] = [
    &[],
    &["CONNECTED\nver"],
    &[CONNECTED],
    &[CONNECTED, "RECEIPT\nreceipt-id:1\n\n\0"],
    &[CONNECTED, "RECEIPT\nrec"],
];

/// What the broker does with what the sensor writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reads {
    All,
    Nothing,
}

struct Network {
    incoming: VecDeque<u8>,
    has_ended: bool,
    reads: Reads,
    closed_write: usize,
}

impl Wire for Network {
    fn read(&mut self, bytes: &mut [u8]) -> Option<usize> {
        if self.has_ended && self.incoming.is_empty() {
            return None;
        }
        let len = bytes.len().min(self.incoming.len());
        for (to, from) in bytes.iter_mut().zip(self.incoming.drain(..len)) {
            *to = from;
        }
        Some(len)
    }

    fn write(&mut self, bytes: &[u8]) -> usize {
        match self.reads {
            Reads::All => bytes.len(),
            Reads::Nothing => 0,
        }
    }

    fn close_write(&mut self) {
        self.closed_write += 1;
    }
}

#[test]
fn sensor_ends_when_the_broker_ends_its_stream() {
    for sent in SENT {
        let (mut sensor, mut network) = after_receiving(sent, Reads::All);
        network.has_ended = true;
        assert_eq!(finish(&mut sensor, &mut network), Millis(0), "{sent:?}");
        assert_eof(sensor.end, sent);
        assert_eq!(network.closed_write, 1, "{sent:?}");
    }
}

#[test]
fn sensor_ends_when_eof_arrives_with_the_last_frame() {
    for sent in SENT {
        let (mut sensor, mut network) = after_receiving(&[], Reads::All);
        network.incoming.extend(sent.concat().bytes());
        network.has_ended = true;
        assert_eq!(finish(&mut sensor, &mut network), Millis(0), "{sent:?}");
        assert_eof(sensor.end, sent);
    }
}

#[test]
fn sensor_ends_when_the_broker_never_answers_nor_reads() {
    for sent in SENT {
        for reads in [Reads::All, Reads::Nothing] {
            let (mut sensor, mut network) = after_receiving(sent, reads);
            finish(&mut sensor, &mut network);
            let end = if sent.concat().starts_with(CONNECTED) {
                CloseReason::PeerSilent
            } else {
                CloseReason::TimedOut
            };
            assert_eq!(sensor.end, Some(end), "{sent:?}, {reads:?}");
            assert!(network.closed_write <= 1, "{sent:?}, {reads:?}");
        }
    }
}

/// A broker that ends its stream, and does not read what is left to be written.
#[test]
fn sensor_ends_when_a_half_closed_broker_never_reads() {
    for sent in SENT {
        let (mut sensor, mut network) = after_receiving(sent, Reads::Nothing);
        network.has_ended = true;
        finish(&mut sensor, &mut network);
        assert_eof(sensor.end, sent);
    }
}

#[test]
fn sensor_continues_when_the_broker_declines_heart_beats() {
    let (mut sensor, mut network) = after_receiving(&["CONNECTED\nversion:1.2\n\n\0"], Reads::All);
    assert!(sensor.turn(Millis(100_000), &mut network).is_some());
}

#[test]
fn sensor_sends_a_waiting_value_after_a_reconnect() {
    // The value is measured before a failed handshake, or after the end of a session.
    for sent in [&[][..], &[CONNECTED]] {
        let (mut sensor, mut network) = after_receiving(sent, Reads::All);
        network.has_ended = true;
        let now = finish(&mut sensor, &mut network);
        if !sent.is_empty() {
            sensor.measure(21);
            assert_eq!(sensor.turn(now, &mut network), None);
        }

        sensor.client.reconnect(ClientConfig::new("hub").limits(limits()), now).unwrap();
        network.has_ended = false;
        network.incoming.extend(CONNECTED.bytes());
        sensor.turn(now, &mut network);
        let requests: Vec<_> = sensor.client.unconfirmed().map(|request| request.sent).collect();
        assert_eq!(requests, [stomp_proto::client::Sent::Written], "{sent:?}");
    }
}

/// A sensor with a value to send, whose broker has sent this.
fn after_receiving(sent: &[&str], reads: Reads) -> (Sensor, Network) {
    let mut sensor = Sensor::new(Millis(0)).unwrap();
    let mut network =
        Network { incoming: VecDeque::new(), has_ended: false, reads, closed_write: 0 };
    sensor.measure(20);
    for bytes in sent {
        network.incoming.extend(bytes.bytes());
        assert!(sensor.turn(Millis(0), &mut network).is_some(), "{sent:?}");
    }
    let is_confirmed = reads == Reads::All && sent.concat().contains("receipt-id:1\n\n\0");
    assert_eq!(sensor.confirmed, u32::from(is_confirmed), "{sent:?}");
    (sensor, network)
}

/// Asserts the close reason for an EOF, which is an error only inside a frame.
fn assert_eof(end: Option<CloseReason>, sent: &[&str]) {
    let is_cut_off = sent.last().is_some_and(|last| !last.ends_with('\0'));
    match end {
        Some(CloseReason::Protocol(ProtocolError::Decode(DecodeError { kind, .. }))) => {
            assert!(is_cut_off && kind == DecodeErrorKind::Truncated, "{sent:?}: {kind:?}");
        }
        end => assert!(!is_cut_off && end == Some(CloseReason::Eof), "{sent:?}: {end:?}"),
    }
}

/// Drives the session until it is finished, and returns the time.
fn finish(sensor: &mut Sensor, network: &mut Network) -> Millis {
    let mut now = Millis(0);
    for _ in 0..1000 {
        let Some(due) = sensor.turn(now, network) else {
            // A finished session stays finished.
            for later in [now, now + Duration::from_secs(1), now + Duration::from_secs(3600)] {
                assert_eq!(sensor.turn(later, network), None);
            }
            return now;
        };
        now = due.max(now);
    }
    panic!("the session does not end");
}
