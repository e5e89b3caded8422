//! The sensor of the guide: how little memory it takes, whatever its broker does.

use super::counting::{held, peak};

include!("../../examples/programs/src/guide/sensor.rs");

/// What the guide says of its peak, and of what it has when nothing happens.
const PEAK: isize = 4 << 10;
const IDLE: usize = 2 << 10;

/// A broker that says one thing over and over, and reads as much as it likes.
struct Broker<'a> {
    bytes: core::iter::Cycle<core::slice::Iter<'a, u8>>,
    says: usize,
    reads: usize,
}

impl Wire for Broker<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> Option<usize> {
        let len = bytes.len().min(self.says);
        self.says -= len;
        for (to, from) in bytes.iter_mut().zip(&mut self.bytes).take(len) {
            *to = *from;
        }
        Some(len)
    }

    fn write(&mut self, bytes: &[u8]) -> usize {
        bytes.len().min(self.reads)
    }

    fn close_write(&mut self) {}
}

const CONNECTED: &[u8] = b"CONNECTED\nversion:1.2\nheart-beat:30000,30000\n\n\0";

fn connected() -> Sensor {
    let mut sensor = Sensor::new(Millis(0)).unwrap();
    let bytes = CONNECTED.iter().cycle();
    let mut wire = Broker { bytes, says: CONNECTED.len(), reads: usize::MAX };
    let due = sensor.turn(Millis(0), &mut wire);
    assert!(due == Some(Millis(25_000)), "connected, with a beat to come");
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
    let says: [&[u8]; 6] = [
        b"\n",
        b"RECEIPT\nreceipt-id:x\n\n\0",
        &[&head[..], b"\n\0"].concat(),
        &[&head[..], &lines].concat(),
        &long,
        &endless,
    ];
    for bytes in says {
        for reads in [0, 7, usize::MAX] {
            let peak = peak(|| {
                let mut sensor = connected();
                for turn in 0..2000_u32 {
                    sensor.measure(turn);
                    let says = 3 * bytes.len();
                    let mut wire = Broker { bytes: bytes.iter().cycle(), says, reads };
                    sensor.turn(Millis(1), &mut wire);
                }
            });
            assert!(peak < PEAK, "{peak} bytes for {}", bytes.escape_ascii());
        }
    }
}

#[test]
fn idle_sensor_stays_within_its_memory_budget() {
    let (on_the_heap, sensor) = held(|| {
        let mut sensor = connected();
        let mut silence = Broker { bytes: [].iter().cycle(), says: 0, reads: usize::MAX };
        for seconds in 1..4 {
            sensor.turn(Millis(1000 * seconds), &mut silence);
        }
        sensor
    });
    let held = usize::try_from(on_the_heap).unwrap() + size_of_val(&sensor);
    assert!(held < IDLE, "{held} bytes");
}
