//! The sensor of the guide, driven from C.

include!("../../../../examples/programs/src/guide/sensor.rs");

/// A C callback that transfers up to `len` bytes and returns the count. A larger result means end of stream.
type Transfer = extern "C" fn(bytes: *mut u8, len: usize) -> usize;

struct Callbacks {
    read: Transfer,
    write: Transfer,
    close_write: extern "C" fn(),
}

impl Wire for Callbacks {
    fn read(&mut self, bytes: &mut [u8]) -> Option<usize> {
        let read = (self.read)(bytes.as_mut_ptr(), bytes.len());
        Some(read).filter(|read| *read <= bytes.len())
    }

    fn write(&mut self, bytes: &[u8]) -> usize {
        (self.write)(bytes.as_ptr().cast_mut(), bytes.len()).min(bytes.len())
    }

    fn close_write(&mut self) {
        (self.close_write)();
    }
}

/// Sends one value, and returns whether the broker confirmed it.
#[unsafe(no_mangle)]
pub extern "C" fn send_value(
    clock: extern "C" fn() -> u64,
    read: Transfer,
    write: Transfer,
    close_write: extern "C" fn(),
) -> bool {
    let Ok(mut sensor) = Sensor::new(Millis(clock())) else { return false };
    sensor.measure(42);
    let mut callbacks = Callbacks { read, write, close_write };
    while sensor.turn(Millis(clock()), &mut callbacks).is_some() && sensor.confirmed == 0 {}
    sensor.confirmed > 0
}
