//! One whole session of the guide's sensor, with a scripted broker.

include!("../../../../examples/guide/parts/sensor.rs");

use alloc::format;
use core::hint::black_box;

/// A network that has some bytes to read, and checks the bytes that are written.
struct Script<'a> {
    incoming: &'a [u8],
    /// The bytes still to be written, or `None` after a wrong one.
    expected: Option<&'a [u8]>,
}

// `black_box` keeps the compiler from removing the code that this script does not reach.
impl Wire for Script<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> Option<usize> {
        let len = bytes.len().min(self.incoming.len());
        bytes[..len].copy_from_slice(&self.incoming[..len]);
        self.incoming = &self.incoming[len..];
        black_box(bytes);
        black_box(Some(len))
    }

    fn write(&mut self, bytes: &[u8]) -> usize {
        self.expected = self.expected.and_then(|expected| expected.strip_prefix(bytes));
        black_box(bytes.len())
    }

    fn close_write(&mut self) {}
}

/// Gives the sensor a turn in which it reads `incoming` and must write `expected`.
fn exchange(
    sensor: &mut Sensor,
    now: u64,
    incoming: &str,
    expected: &str,
) -> Result<Option<Millis>, &'static str> {
    let mut script = Script { incoming: incoming.as_bytes(), expected: Some(expected.as_bytes()) };
    let deadline = sensor.turn(black_box(Millis(now)), &mut script);
    match script.expected {
        Some([]) => Ok(deadline),
        Some(_) => Err("the sensor wrote too little"),
        None => Err("the sensor wrote wrong bytes"),
    }
}

/// Connects, sends values and a heart-beat, and closes because of an oversized message.
pub(crate) fn run() -> Result<(), &'static str> {
    const VALUES: u8 = 100;

    let Ok(mut sensor) = Sensor::new(black_box(Millis(0))) else {
        return Err("the configuration was refused");
    };
    let connect = "CONNECT\naccept-version:1.0,1.1,1.2\nhost:hub\nheart-beat:30000,30000\n\n\0";
    exchange(&mut sensor, 0, "", connect)?;
    exchange(&mut sensor, 0, "CONNECTED\nversion:1.2\nheart-beat:30000,30000\n\n\0", "")?;

    for value in 1..=VALUES {
        sensor.measure(value.into());
        let send = format!(
            "SEND\ndestination:/queue/values\nreceipt:{value}\ncontent-length:4\n\n\0\0\0{}\0",
            char::from(value),
        );
        exchange(&mut sensor, value.into(), "", &send)?;
        exchange(&mut sensor, value.into(), &format!("RECEIPT\nreceipt-id:{value}\n\n\0"), "")?;
    }
    if sensor.confirmed != u32::from(VALUES) {
        return Err("a value was not confirmed");
    }
    exchange(&mut sensor, 30_000, "\n", "\n")?;

    exchange(&mut sensor, 31_000, "MESSAGE\ncontent-length:1000000\n\n", "")?;
    let deadline = exchange(&mut sensor, 36_000, "", "")?;
    match (&sensor.end, deadline) {
        (Some(CloseReason::Protocol(_)), None) => Ok(()),
        _ => Err("the oversized message did not end the session"),
    }
}
