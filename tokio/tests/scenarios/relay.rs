//! A network to the test broker that delays frames and drops connections.

use core::future::pending;
use core::time::Duration;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use stomp_tokio::testing::Broker;
use stomp_tokio::{Address, Config};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt, BufReader, DuplexStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::peer::header;

/// A SEND to this destination ends its connection without an ERROR. The broker still gets the frames
/// that were written with it, but the receipts in flight are lost.
pub(crate) const POISON: &str = "/queue/poison";
/// Connecting to this address neither succeeds nor fails.
pub(crate) const DEAD_ADDRESS: &str = "stomp://dead.test";

#[derive(Clone)]
pub(crate) struct Relay {
    pub(crate) broker: Broker,
    round_trip: Duration,
    cuts: Arc<Mutex<VecDeque<usize>>>,
}

impl Relay {
    pub(crate) fn new(round_trip: Duration) -> Self {
        Self { broker: Broker::new(), round_trip, cuts: Arc::default() }
    }

    /// Returns the recommended configuration for a client that connects through this relay.
    pub(crate) fn config(&self) -> Config {
        let relay = self.clone();
        let dead: Address = DEAD_ADDRESS.parse().unwrap();
        Config::recommended("stomp://broker.test".parse().unwrap()).connector(move |address| {
            let relay = relay.clone();
            let is_dead = address.host() == dead.host();
            async move {
                if is_dead {
                    pending::<()>().await;
                }
                let (client_end, relay_end) = tokio::io::duplex(1 << 20);
                tokio::spawn(relay.run(relay_end));
                io::Result::Ok(client_end)
            }
        })
    }

    /// Cuts one session for each number, after it has passed on that many receipts.
    pub(crate) fn cut_after(&self, receipts: &[usize]) {
        self.cuts().extend(receipts);
    }

    pub(crate) fn cuts(&self) -> MutexGuard<'_, VecDeque<usize>> {
        self.cuts.lock().unwrap()
    }

    /// Counts a receipt, and returns whether the connection ends instead.
    fn is_cut_due(&self) -> bool {
        let mut cuts = self.cuts();
        match cuts.pop_front() {
            Some(0) => return true,
            Some(receipts) => cuts.push_front(receipts - 1),
            None => {}
        }
        false
    }

    async fn run(self, client: DuplexStream) {
        let (from_client, mut to_client) = tokio::io::split(client);
        let (from_broker, mut to_broker) = tokio::io::split(self.broker.open());
        // `None` stands for the end of the connection.
        let (replies, mut in_flight) = mpsc::unbounded_channel();
        let is_poisoned = Mutex::new(false);
        let forward_requests = async {
            let mut from_client = BufReader::new(from_client);
            while let Some(frame) = read_frame(&mut from_client).await {
                if header(&frame, "destination") == Some(POISON) {
                    *is_poisoned.lock().unwrap() = true;
                    replies.send((Instant::now(), None)).unwrap();
                } else if to_broker.write_all(frame.as_bytes()).await.is_err() {
                    pending::<()>().await;
                }
            }
        };
        let read_replies = async {
            let mut from_broker = BufReader::new(from_broker);
            loop {
                let frame = read_frame(&mut from_broker).await;
                let has_ended = frame.is_none();
                replies.send((Instant::now(), frame)).unwrap();
                if has_ended {
                    pending::<()>().await;
                }
            }
        };
        let forward_replies = async {
            while let Some((time, frame)) = in_flight.recv().await {
                sleep_until(time + self.round_trip).await;
                let Some(frame) = frame else { return };
                if *is_poisoned.lock().unwrap() {
                    continue;
                }
                let is_cut = frame.starts_with("RECEIPT") && self.is_cut_due();
                if is_cut || to_client.write_all(frame.as_bytes()).await.is_err() {
                    return;
                }
            }
        };
        tokio::select! {
            () = forward_requests => {}
            () = read_replies => {}
            () = forward_replies => {}
        }
    }
}

/// Reads a frame or a heart-beat. Returns `None` at the end of the stream.
async fn read_frame(stream: &mut BufReader<impl AsyncRead + Unpin>) -> Option<String> {
    let first = *stream.fill_buf().await.ok()?.first()?;
    let end = if first == b'\n' { b'\n' } else { 0 };
    let mut frame = Vec::new();
    stream.read_until(end, &mut frame).await.ok()?;
    Some(String::from_utf8(frame).unwrap())
}
