
/// A network driver that transfers eight bytes at a time.
#[derive(Default)]
struct Trickle {
    incoming: std::collections::VecDeque<u8>,
    written: Vec<u8>,
    is_closed: bool,
}

impl Wire for Trickle {
    fn read(&mut self, bytes: &mut [u8]) -> Option<usize> {
        let len = bytes.len().min(8).min(self.incoming.len());
        for (to, from) in bytes.iter_mut().zip(self.incoming.drain(..len)) {
            *to = from;
        }
        Some(len)
    }

    fn write(&mut self, bytes: &[u8]) -> usize {
        let len = bytes.len().min(8);
        self.written.extend_from_slice(&bytes[..len]);
        len
    }

    fn close_write(&mut self) {
        self.is_closed = true;
    }
}

fn main() -> Result<(), stomp_proto::RequestError> {
    let mut wire = Trickle::default();
    let mut sensor = Sensor::new(Millis(0))?;

    // The value is measured before the broker has answered, so it waits.
    sensor.measure(20);
    assert_eq!(sensor.turn(Millis(5), &mut wire), Some(Millis(10_000)));
    assert!(wire.written.starts_with(b"CONNECT\n") && wire.written.ends_with(b"\n\n\0"));
    wire.written.clear();

    wire.incoming.extend(b"CONNECTED\nversion:1.2\nheart-beat:30000,30000\n\n\0");
    sensor.turn(Millis(40), &mut wire);
    let sent = b"SEND\ndestination:/queue/values\nreceipt:1\ncontent-length:4\n\n\0\0\0\x14\0";
    assert_eq!(wire.written, sent);
    wire.written.clear();

    // The value is confirmed. The next heart-beat goes out 5 s before the interval ends.
    wire.incoming.extend(b"RECEIPT\nreceipt-id:1\n\n\0");
    assert_eq!(sensor.turn(Millis(90), &mut wire), Some(Millis(25_040)));
    assert_eq!(sensor.confirmed, 1);
    sensor.turn(Millis(25_040), &mut wire);
    assert_eq!(wire.written, b"\n");

    // A body that is announced as too large ends the session before it arrives. The broker has 5 s to
    // close its direction.
    wire.incoming.extend(b"MESSAGE\ncontent-length:1000000\n");
    wire.incoming.extend(b"destination:/a\nmessage-id:1\nsubscription:1\n\n");
    assert_eq!(sensor.turn(Millis(25_060), &mut wire), Some(Millis(30_060)));
    let end = sensor.end.as_ref().map(|reason| reason.to_string());
    let why = "body exceeds 1024 bytes according to header line 1 (content-length) \
        (stream offset 93); the limit is max_body_len, \
        or max_connect_head_len before the handshake (set_version)";
    assert_eq!(end, Some(format!("protocol error: {why}")));
    assert!(wire.is_closed);
    assert_eq!(sensor.turn(Millis(30_060), &mut wire), None);
    Ok(())
}
