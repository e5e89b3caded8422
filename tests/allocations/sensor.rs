//! The guide's sensor stays within its memory budget, whatever the broker sends.

use stomp_test::quick_or_full;

use super::counting::{peak, retained};

include!("../../examples/guide/parts/sensor.rs");

/// The peak and idle memory that the guide promises.
const PEAK: isize = 4 << 10;
const IDLE: usize = 2 << 10;

/// A broker that sends `bytes` in a loop, up to `to_send` bytes, and accepts `max_read` bytes per write.
struct Broker<'a> {
    bytes: core::iter::Cycle<core::slice::Iter<'a, u8>>,
    to_send: usize,
    max_read: usize,
}

impl Wire for Broker<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> Option<usize> {
        let len = bytes.len().min(self.to_send);
        self.to_send -= len;
        for (to, from) in bytes.iter_mut().zip(&mut self.bytes).take(len) {
            *to = *from;
        }
        Some(len)
    }

    fn write(&mut self, bytes: &[u8]) -> usize {
        bytes.len().min(self.max_read)
    }

    fn close_write(&mut self) {}
}

const CONNECTED: &[u8] = b"CONNECTED\nversion:1.2\nheart-beat:30000,30000\n\n\0";

fn connected() -> Sensor {
    let mut sensor = Sensor::new(Millis(0)).unwrap();
    let bytes = CONNECTED.iter().cycle();
    let mut wire = Broker { bytes, to_send: CONNECTED.len(), max_read: usize::MAX };
    let due = sensor.turn(Millis(0), &mut wire);
    assert!(due == Some(Millis(25_000)), "the first heart-beat must be scheduled");
    sensor
}

#[test]
fn sensor_memory_is_bounded_for_any_broker_input() {
    let head = b"MESSAGE\ndestination:/a\nmessage-id:1\nsubscription:1\n";
    let lines = b"name:value\n".repeat(16);
    let mut long =
        b"MESSAGE\ndestination:/a\nmessage-id:1\nsubscription:1\ncontent-length:1024\n\n".to_vec();
    long.extend([b'x'; 1024]);
    long.push(0);
    let mut endless = [&head[..], b"\n"].concat();
    endless.extend([b'x'; 2000]);
    let inputs: [&[u8]; 6] = [
        b"\n",
        b"RECEIPT\nreceipt-id:x\n\n\0",
        &[&head[..], b"\n\0"].concat(),
        &[&head[..], &lines].concat(),
        &long,
        &endless,
    ];
    for bytes in inputs {
        for max_read in [0, 7, usize::MAX] {
            let peak = peak(|| {
                let mut sensor = connected();
                for turn in 0..quick_or_full(200, 2000_u32) {
                    sensor.measure(turn);
                    let to_send = 3 * bytes.len();
                    let mut wire = Broker { bytes: bytes.iter().cycle(), to_send, max_read };
                    sensor.turn(Millis(1), &mut wire);
                }
            });
            assert!(peak < PEAK, "{peak} bytes for {}", bytes.escape_ascii());
        }
    }
}

#[test]
fn idle_sensor_stays_within_its_memory_budget() {
    let (on_the_heap, sensor) = retained(|| {
        let mut sensor = connected();
        let mut silence = Broker { bytes: [].iter().cycle(), to_send: 0, max_read: usize::MAX };
        for seconds in 1..4 {
            sensor.turn(Millis(1000 * seconds), &mut silence);
        }
        sensor
    });
    let held = usize::try_from(on_the_heap).unwrap() + size_of_val(&sensor);
    assert!(held < IDLE, "{held} bytes");
}
