//! The network between client and broker. It can delay, stall, go half-open and be cut.

use core::ops::Range;
use core::time::Duration;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use fastrand::Rng;
use stomp_tokio::testing::Broker;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, ReadHalf, WriteHalf};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, sleep_until};

const EXPECTED_ERRORS: [&str; 3] = ["access_refused", "shutting down", "timeout"];

#[derive(Clone)]
pub(crate) struct Network {
    broker: Broker,
    state: Arc<Mutex<State>>,
}

pub(crate) struct State {
    rng: Rng,
    /// As with RabbitMQ, no ERROR has a `receipt-id`.
    hides_receipt_ids: bool,
    /// A connection buffers 2 to the power of one of these numbers of bytes.
    pub(crate) buffer_bits: Range<u8>,
    pub(crate) is_down: bool,
    /// Each connection is cut after CONNECTED.
    pub(crate) is_flapping: bool,
    pub(crate) stalled_until: Instant,
    /// Whether the current connection discards bytes towards the client, and towards the broker.
    pub(crate) drops_bytes: [bool; 2],
    pub(crate) connections: u32,
    /// The number of transactions that are open on the current connection.
    pub(crate) open_transactions: i32,
    /// The first ERROR that the simulation did not cause, such as one for a repeated ACK.
    pub(crate) protocol_error: Option<String>,
    task: Option<AbortHandle>,
}

impl Network {
    pub(crate) fn new(broker: Broker, mut rng: Rng) -> Self {
        let state = State {
            hides_receipt_ids: rng.bool(),
            rng,
            buffer_bits: 5..24,
            is_down: false,
            is_flapping: false,
            stalled_until: Instant::now(),
            drops_bytes: [false; 2],
            connections: 0,
            open_transactions: 0,
            protocol_error: None,
            task: None,
        };
        Self { broker, state: Arc::new(Mutex::new(state)) }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn cut(&self) {
        if let Some(task) = self.state().task.take() {
            task.abort();
        }
    }

    pub(crate) fn open(&self) -> io::Result<DuplexStream> {
        // No client can keep the order if bytes of an old connection overtake those of a new one.
        self.cut();
        let mut state = self.state();
        if state.is_down {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        state.connections += 1;
        state.drops_bytes = [false; 2];
        state.open_transactions = 0;
        let bits = state.buffer_bits.clone();
        let (client_end, relay_end) = tokio::io::duplex(1 << state.rng.u8(bits));
        let (from_client, to_client) = tokio::io::split(relay_end);
        let (from_broker, to_broker) = tokio::io::split(self.broker.open());
        let network = self.clone();
        let task = tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = network.forward(0, from_broker, to_client) => {}
                _ = network.forward(1, from_client, to_broker) => {}
            }
        });
        state.task = Some(task.abort_handle());
        Ok(client_end)
    }

    async fn forward(
        &self,
        direction: usize,
        from: ReadHalf<DuplexStream>,
        mut to: WriteHalf<DuplexStream>,
    ) -> io::Result<()> {
        let mut from = BufReader::with_capacity(512, from);
        while let Some(&first) = from.fill_buf().await?.first() {
            let mut frame = Vec::new();
            from.read_until(if first == b'\n' { first } else { 0 }, &mut frame).await?;
            let (split, delay, stalled_until) = {
                let mut state = self.state();
                if state.drops_bytes[direction] {
                    continue;
                }
                state.inspect(&mut frame);
                let delay = (state.rng.u8(..16) == 0).then(|| state.rng.u64(..20));
                (state.rng.usize(..frame.len()), delay, state.stalled_until)
            };
            to.write_all(&frame[..split]).await?;
            if let Some(delay) = delay {
                sleep(Duration::from_millis(delay)).await;
            }
            if stalled_until > Instant::now() {
                sleep_until(stalled_until).await;
            }
            to.write_all(&frame[split..]).await?;
            if frame.starts_with(b"CONNECTED") && self.state().is_flapping {
                return Ok(());
            }
        }
        // A half-open connection does not deliver the EOF either.
        if self.state().drops_bytes[direction] {
            core::future::pending::<()>().await;
        }
        Ok(())
    }
}

impl State {
    fn inspect(&mut self, frame: &mut [u8]) {
        if frame.starts_with(b"ERROR") {
            let error = String::from_utf8_lossy(frame);
            if !EXPECTED_ERRORS.iter().any(|text| error.contains(text)) {
                self.protocol_error.get_or_insert(error.into_owned());
            }
        }
        if frame.starts_with(b"BEGIN") {
            self.open_transactions += 1;
        } else if frame.starts_with(b"COMMIT") || frame.starts_with(b"ABORT") {
            self.open_transactions -= 1;
        } else if frame.starts_with(b"ERROR\nreceipt-id") && self.hides_receipt_ids {
            frame["ERROR\n".len()] = b'x';
        }
    }
}
