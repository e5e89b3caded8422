//! The load generator that `benches/broker/run` uses for every broker.
//!
//! ```text
//! load PORT idle CONNECTIONS
//! load PORT pairs PAIRS BODY_BYTES ACK_MODE yes|no SENDS_PER_WRITE WINDOW SECONDS
//! ```
//!
//! It prints `ready` when all clients are connected, and waits for a line of input. Then each pair of a
//! sender and a consumer uses its own queue, with or without receipts. At the end it prints the number of
//! messages, the elapsed seconds, and how many messages overtook an earlier one. It fails unless each message
//! arrives complete and once. It uses the codec without a session, to leave more CPU time to the broker.

use core::cell::Cell;
use core::error::Error;
use core::time::Duration;
use std::collections::HashSet;
use std::io::{Write, stdin, stdout};
use std::time::Instant;

use futures_util::{StreamExt, TryStreamExt, stream};
use stomp_proto::codec::{Decoder, DecoderConfig, Item};
use stomp_proto::{Command, Frame, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Semaphore;
use tokio::try_join;

type Result<T> = core::result::Result<T, Box<dyn Error>>;

/// The maximum number of messages in flight for all pairs together.
const MAX_IN_FLIGHT: usize = 10_000;
const CONCURRENT_LOGINS: usize = 40;

struct Job<'a> {
    body_len: usize,
    mode: &'a str,
    has_receipts: bool,
    /// The number of SENDs in one write.
    batch: u32,
    /// The maximum number of messages in flight for one pair.
    window: usize,
    until: Instant,
    /// The number of messages that have arrived before an earlier one.
    reordered: Cell<u64>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [port, "idle", count] => {
            let all = stream::iter(0..count.parse::<usize>()?).map(|_| connect(port));
            let _open: Vec<_> = all.buffer_unordered(CONCURRENT_LOGINS).try_collect().await?;
            ready()
        }
        [port, "pairs", count, body_len, mode, receipts, batch, window, seconds] => {
            let batch = batch.parse::<u32>()?.clamp(1, 1000);
            let count = count.parse::<usize>()?.clamp(1, MAX_IN_FLIGHT / batch as usize);
            let pairs = stream::iter(0..count).map(|number| Pair::open(port, number, mode));
            let pairs: Vec<_> = pairs.buffer_unordered(CONCURRENT_LOGINS).try_collect().await?;
            ready()?;
            let start = Instant::now();
            let job = Job {
                body_len: body_len.parse::<usize>()?.max(size_of::<u64>()),
                mode,
                has_receipts: receipts == "yes",
                batch,
                window: window.parse::<usize>()?.clamp(batch as usize, MAX_IN_FLIGHT / count),
                until: start + Duration::try_from_secs_f64(seconds.parse()?)?,
                reordered: Cell::new(0),
            };
            let runs = stream::iter(pairs).map(|pair| pair.run(&job)).buffer_unordered(count);
            let messages: u64 = runs.try_collect::<Vec<_>>().await?.iter().sum();
            let seconds = start.elapsed().as_secs_f64();
            Ok(writeln!(stdout(), "{messages} {seconds} {}", job.reordered.get())?)
        }
        _ => Err("benches/broker/run starts this program".into()),
    }
}

fn ready() -> Result<()> {
    writeln!(stdout(), "ready")?;
    stdin().read_line(&mut String::new())?;
    Ok(())
}

async fn connect(port: &str) -> Result<(Reader, OwnedWriteHalf)> {
    let stream = TcpStream::connect(format!("127.0.0.1:{port}")).await?;
    stream.set_nodelay(true)?;
    let (socket, mut writer) = stream.into_split();
    let mut reader = Reader { socket, decoder: Decoder::new(DecoderConfig::default()) };
    writer
        .write_all(b"CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\0")
        .await?;
    reader.next(Command::Connected).await?;
    // 1.0 has no escapes, so an `ack` header can be copied into an ACK unchanged.
    reader.decoder.set_version(Version::V1_0);
    Ok((reader, writer))
}

struct Reader {
    socket: OwnedReadHalf,
    decoder: Decoder,
}

impl Reader {
    /// Returns the next frame if it is already buffered.
    fn buffered(&mut self, expected: Command) -> Result<Option<Frame>> {
        while let Some(item) = self.decoder.next_item()? {
            let Item::Frame(frame) = item else { continue };
            if frame.command() != expected {
                return Err(format!("expected {expected}, got {frame:?}").into());
            }
            return Ok(Some(frame));
        }
        Ok(None)
    }

    async fn next(&mut self, expected: Command) -> Result<Frame> {
        loop {
            if let Some(frame) = self.buffered(expected)? {
                return Ok(frame);
            }
            let buffer = self.decoder.buffer();
            buffer.reserve(64 << 10);
            if self.socket.read_buf(buffer).await? == 0 {
                return Err("the broker closed the connection".into());
            }
        }
    }
}

struct Pair {
    queue: String,
    sender: (Reader, OwnedWriteHalf),
    consumer: (Reader, OwnedWriteHalf),
}

impl Pair {
    async fn open(port: &str, number: usize, mode: &str) -> Result<Self> {
        let queue = format!("/queue/bench-{number}");
        let (mut reader, mut writer) = connect(port).await?;
        let subscribe =
            format!("SUBSCRIBE\nid:0\ndestination:{queue}\nack:{mode}\nreceipt:s\n\n\0");
        writer.write_all(subscribe.as_bytes()).await?;
        reader.next(Command::Receipt).await?;
        Ok(Self { queue, sender: connect(port).await?, consumer: (reader, writer) })
    }

    /// Returns the number of messages, when the broker has seen the last acknowledgement.
    async fn run(self, job: &Job<'_>) -> Result<u64> {
        let Self { queue, sender: (mut receipts, mut sends), mut consumer } = self;
        let window = Semaphore::new(job.window);
        // The sender sets this before it writes its last batch, so the other tasks know when to stop.
        let total = Cell::new(u64::MAX);
        let send = async {
            let head = format!("SEND\ndestination:{queue}\ncontent-length:{}\n", job.body_len);
            let mut sent = 0_u64;
            let mut bytes = Vec::new();
            while sent < total.get() {
                window.acquire_many(job.batch).await?.forget();
                bytes.clear();
                for _ in 0..job.batch {
                    bytes.extend(head.as_bytes());
                    if job.has_receipts {
                        writeln!(bytes, "receipt:{sent}")?;
                    }
                    bytes.push(b'\n');
                    bytes.extend(sent.to_le_bytes());
                    bytes.resize(bytes.len() + job.body_len - size_of::<u64>(), b'x');
                    bytes.push(0);
                    sent += 1;
                }
                if Instant::now() >= job.until {
                    total.set(sent);
                }
                sends.write_all(&bytes).await?;
            }
            Ok(())
        };
        let confirm = async {
            let mut confirmed = 0;
            while job.has_receipts && confirmed < total.get() {
                receipts.next(Command::Receipt).await?;
                confirmed += 1;
            }
            Ok(())
        };
        try_join!(send, confirm, consume(&mut consumer, job, &window, &total))?;
        Ok(total.get())
    }
}

/// Acknowledges each message in `client-individual` mode, and the last of each read in `client` mode.
async fn consume(
    (reader, writer): &mut (Reader, OwnedWriteHalf),
    job: &Job<'_>,
    window: &Semaphore,
    total: &Cell<u64>,
) -> Result<()> {
    let mut received = 0_u64;
    // The messages that have arrived before the one with the number `received`.
    let mut early = HashSet::new();
    let mut acks = Vec::new();
    while received < total.get() {
        let mut next = Some(reader.next(Command::Message).await?);
        let mut count = 0;
        while let Some(message) = next {
            let body = message.body();
            let number = u64::from_le_bytes(*body.first_chunk().ok_or("a body is too short")?);
            if body.len() != job.body_len || number < received || early.contains(&number) {
                return Err(format!("expected message {received}, got {message:?}").into());
            }
            if number > received {
                early.insert(number);
                job.reordered.set(job.reordered.get() + 1);
            } else {
                received += 1;
                while !early.is_empty() && early.remove(&received) {
                    received += 1;
                }
            }
            count += 1;
            next = reader.buffered(Command::Message)?;
            if job.mode == "client-individual" || (job.mode == "client" && next.is_none()) {
                write!(
                    acks,
                    "ACK\nid:{}\n\n\0",
                    message.header("ack").ok_or("MESSAGE without ack")?
                )?;
            }
        }
        writer.write_all(&acks).await?;
        acks.clear();
        window.add_permits(count);
    }
    writer.write_all(b"DISCONNECT\nreceipt:d\n\n\0").await?;
    reader.next(Command::Receipt).await.map(drop)
}
