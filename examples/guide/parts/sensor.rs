// A STOMP client for a sensor, using only `core` and `alloc`.

use core::ops::Add;
use core::time::Duration;

use stomp_proto::bytes::Buf;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::codec::Limits;
use stomp_proto::{
    Client, ClientConfig, CloseReason, HeartBeat, Io, UsageError,
};

/// The clock of the board: milliseconds since it was switched on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Millis(u64);

impl Add<Duration> for Millis {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(millis))
    }
}

/// A non-blocking network interface.
trait Wire {
    /// Returns the number of bytes read, or `None` at the end of the stream.
    fn read(&mut self, bytes: &mut [u8]) -> Option<usize>;
    /// Returns the number of bytes written.
    fn write(&mut self, bytes: &[u8]) -> usize;
    /// Closes the sending direction.
    fn close_write(&mut self);
}

/// Sends measured values and counts those that were confirmed.
struct Sensor {
    client: Client<Millis>,
    /// The measured value, until it is sent.
    value: Option<u32>,
    confirmed: u32,
    end: Option<CloseReason>,
}

impl Sensor {
    // If this is inlined, its copies of the client stay on the caller's stack.
    #[inline(never)]
    fn new(now: Millis) -> Result<Self, UsageError> {
        let config = ClientConfig::new("hub")
            .heart_beat(HeartBeat { outgoing: 30_000, incoming: 30_000 })
            .limits(limits());
        let client = Client::new(config, now)?;
        Ok(Self { client, value: None, confirmed: 0, end: None })
    }

    fn measure(&mut self, value: u32) {
        self.value = Some(value);
    }

    /// Handles events, reads and writes, without blocking. Returns the latest time for the next
    /// call, or `None` if the session is finished.
    fn turn(&mut self, now: Millis, wire: &mut impl Wire) -> Option<Millis> {
        loop {
            while let Some(event) = self.client.poll_event(now) {
                match event {
                    Event::Receipt(_) => self.confirmed += 1,
                    Event::Closed(reason) => self.end = Some(reason),
                    Event::Connected(_)
                    | Event::Message(_)
                    | Event::ReceiptOverdue(_)
                    | Event::UnknownReceipt(_) => {}
                }
            }
            self.send();
            match self.client.poll_io(now) {
                Io::Wait { read, write, deadline } => {
                    let has_read = read && self.read(wire);
                    let has_written = write && self.write(wire);
                    let is_due = deadline.is_some_and(|deadline| deadline <= now);
                    if !has_written && !has_read && !is_due {
                        // There is no deadline if the broker has declined heart-beats.
                        return Some(deadline.unwrap_or(Millis(u64::MAX)));
                    }
                }
                Io::CloseWrite => wire.close_write(),
                Io::Finished => return None,
            }
        }
    }

    /// Sends the value, or keeps it if the session is not connected or its outbox is full.
    fn send(&mut self) {
        let Some(value) = self.value else { return };
        if self.client.version().is_none() {
            return;
        }
        // A receipt id is valid for one session, so a value that waits must not keep one.
        let receipt = self.client.next_receipt();
        let body = value.to_be_bytes().to_vec();
        let request = SendRequest::new("/queue/values").body(body).receipt(receipt);
        if self.client.send(&request).is_ok() {
            self.value = None;
        }
    }

    fn read(&mut self, wire: &mut impl Wire) -> bool {
        let mut bytes = [0; 64];
        let read = wire.read(&mut bytes);
        match read {
            Some(read) => self.client.receive(bytes.get(..read).unwrap_or_default()),
            None => self.client.handle_eof(),
        }
        read != Some(0)
    }

    fn write(&mut self, wire: &mut impl Wire) -> bool {
        let written = wire.write(self.client.outbox().chunk());
        self.client.outbox().advance(written);
        written > 0
    }
}

/// Bounds the memory that the broker can make the sensor use.
fn limits() -> Limits {
    let mut limits = Limits::CLIENT;
    limits.max_head_len = 512;
    limits.max_connect_head_len = 512;
    limits.max_headers = 16;
    limits.max_body_len = 1024;
    limits.max_inbox_len = 512;
    limits.max_outbox_len = 512;
    limits.max_subscriptions = 4;
    limits.max_pending_receipts = 8;
    limits
}
