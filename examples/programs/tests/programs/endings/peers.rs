//! The scripted sender in front of a program, and the scripted broker behind it.

use std::future::pending;
use std::time::Duration;

use futures_util::stream::{self, BoxStream, SplitSink};
use futures_util::{FutureExt, SinkExt, StreamExt};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::io::{BufReader, DuplexStream, WriteHalf, split};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_tungstenite::WebSocketStream;
use tungstenite::Message;

use super::{Broker, Ending, Outcome, Row, Sender};
use crate::gateway::{Behaviour, header, peer};

pub(super) const SUBSCRIBE: &str = "SUBSCRIBE\nid:0\ndestination:/q\nreceipt:subscribed\n\n\0";

/// The sending direction of a connection. It ignores errors, because a row is judged by its outcome.
pub(crate) trait Output {
    async fn write_frame(&mut self, frame: &str);
    async fn half_close(&mut self);
}

impl<T: AsyncWrite> Output for WriteHalf<T> {
    async fn write_frame(&mut self, frame: &str) {
        let _ = self.write_all(frame.as_bytes()).await;
    }

    async fn half_close(&mut self) {
        let _ = self.shutdown().await;
    }
}

impl Output for SplitSink<WebSocketStream<DuplexStream>, Message> {
    async fn write_frame(&mut self, frame: &str) {
        let _ = self.send(frame.into()).await;
    }

    async fn half_close(&mut self) {
        let _ = self.send(Message::Close(None)).await;
    }
}

/// A client's connection to a program.
pub(crate) struct Connection<O> {
    pub(crate) frames: BoxStream<'static, String>,
    pub(crate) output: O,
}

impl<T: AsyncRead + AsyncWrite + Send + 'static> Connection<WriteHalf<T>> {
    pub(crate) fn bytes(socket: T) -> Self {
        let (input, output) = split(socket);
        let frames = stream::unfold(BufReader::new(input), async |mut input| {
            let mut frame = Vec::new();
            input.read_until(0, &mut frame).await.ok()?;
            let frame = std::str::from_utf8(&frame).unwrap().strip_suffix('\0')?;
            Some((frame.trim_start().to_owned(), input))
        });
        Self { frames: frames.boxed(), output }
    }
}

impl Connection<SplitSink<WebSocketStream<DuplexStream>, Message>> {
    pub(super) async fn websocket(socket: DuplexStream) -> Self {
        let (socket, _) = tokio_tungstenite::client_async("ws://chat/ws", socket).await.unwrap();
        let (output, input) = socket.split();
        let frames = input.filter_map(async |message| match message {
            Ok(Message::Text(frame)) => Some(frame.to_string()),
            _ => None,
        });
        Self { frames: frames.boxed(), output }
    }
}

impl<O: Output> Connection<O> {
    /// Writes a frame and returns the reply.
    pub(crate) async fn exchange(&mut self, frame: &str) -> String {
        self.output.write_frame(frame).await;
        self.frames.next().await.unwrap()
    }

    /// Promises a heart-beat every `interval` milliseconds, and never sends one.
    pub(crate) async fn log_in(&mut self, interval: u32) {
        let head = "CONNECT\naccept-version:1.2\nhost:h\nlogin:ann\npasscode:hush";
        let reply = self.exchange(&format!("{head}\nheart-beat:{interval},0\n\n\0")).await;
        assert!(reply.starts_with("CONNECTED\n"), "{reply}");
    }

    /// Plays the row's sender. `arrived` waits for the end of the session, and returns the SENDs that
    /// have arrived.
    pub(super) async fn play(
        mut self,
        row: Row,
        arrived: impl Future<Output = Vec<usize>>,
    ) -> Outcome {
        let mut outcome = Outcome::default();
        self.log_in(if row.ending == Ending::Silence { 5000 } else { 0 }).await;
        if matches!(row.sender, Sender::Subscribed | Sender::FarBehind) {
            outcome.note(&self.exchange(SUBSCRIBE).await);
        }
        let write = write_requests(row, &mut self.output);
        let read = async {
            while let Some(frame) = self.frames.next().await {
                outcome.note(&frame);
            }
        };
        interleave(row.sender, write, read, row.ending != Ending::DisconnectAndClose).await;
        if row.ending == Ending::DisconnectAndClose {
            drop(self);
        }
        Outcome { arrived: arrived.await, ..outcome }
    }
}

/// Writes and reads as `sender` does. Unless it `waits`, reading stops when writing is done.
async fn interleave(
    sender: Sender,
    write: impl Future<Output = ()>,
    read: impl Future<Output = ()>,
    waits: bool,
) {
    match sender {
        Sender::NeverReads | Sender::FarBehind => write.await,
        Sender::ReadsAfterBatch => {
            write.await;
            read.await;
        }
        Sender::ReadsAsItGoes | Sender::Subscribed if waits => {
            tokio::join!(write, read);
        }
        Sender::ReadsAsItGoes | Sender::Subscribed => tokio::select! {
            () = write => {}
            () = read.then(|()| pending()) => {}
        },
    }
}

async fn write_requests(row: Row, output: &mut impl Output) {
    for number in 0..row.count() {
        let head = format!("SEND\ndestination:/q\nreceipt:{}", row.receipt_id(number));
        output.write_frame(&format!("{head}\n\n{}\0", body(number))).await;
    }
    if row.sends_disconnect() {
        output.write_frame("DISCONNECT\nreceipt:last\n\n\0").await;
    }
    if matches!(row.ending, Ending::DisconnectAndClose | Ending::HalfClose) {
        output.half_close().await;
    }
}

impl Outcome {
    fn note(&mut self, frame: &str) {
        if frame.starts_with("ERROR\n") {
            self.has_error = true;
        } else if let Some(id) = header(frame, "receipt-id") {
            self.note_receipt(id);
        }
    }

    fn note_receipt(&mut self, id: &str) {
        match id.parse() {
            Ok(number) if !self.is_disconnect_confirmed => self.confirmed.push(number),
            _ => self.is_disconnect_confirmed |= id == "last",
        }
    }
}

pub(crate) fn body(number: usize) -> String {
    format!("<{number}>{}", "x".repeat(1000))
}

/// Returns the number of the [`body`] that `text` contains.
pub(crate) fn number_in(text: &str) -> Option<usize> {
    let (_, rest) = text.split_once('<')?;
    rest.split_once('>')?.0.parse().ok()
}

/// Plays the row's broker until its connection ends. Returns the SENDs that it has read.
pub(super) async fn broker(row: Row, socket: DuplexStream) -> Vec<usize> {
    let behaviour =
        if row.broker == Broker::GoesSilent { Behaviour::Vanishes } else { Behaviour::Fast };
    let mut subscription = None;
    let mut pending_receipts = JoinSet::new();
    let connected = "CONNECTED\nversion:1.2\nheart-beat:5000,5000\n\n\0";
    let frames = peer(socket, behaviour, connected, |frame, output| {
        let number = number_in(frame);
        if frame.starts_with("SUBSCRIBE\n") {
            subscription = header(frame, "id").map(str::to_owned);
        } else if frame.starts_with("DISCONNECT\n") {
            pending_receipts.abort_all();
        } else if let (Some(id), Some(number)) = (&subscription, number) {
            let head = format!("MESSAGE\nsubscription:{id}\nmessage-id:{number}\ndestination:/q");
            output.send(format!("{head}\n\n{}\0", body(number))).unwrap();
        }
        let Some(id) = header(frame, "receipt") else { return };
        let receipt = format!("RECEIPT\nreceipt-id:{id}\n\n\0");
        match (row.broker, number) {
            (Broker::SendsNoReceipts, Some(_)) => {}
            (Broker::ConfirmsDisconnectFirst, Some(number)) => {
                let output = output.clone();
                pending_receipts.spawn(async move {
                    sleep(Duration::from_millis(100) * u32::try_from(number + 1).unwrap()).await;
                    let _ = output.send(receipt);
                });
            }
            _ => output.send(receipt).unwrap(),
        }
    });
    frames.await.iter().filter_map(|frame| number_in(frame)).collect()
}
