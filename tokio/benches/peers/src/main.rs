//! Confirmed messages a second of three clients, which take turns.
//!
//! `taskset -c 0 cargo run --release --manifest-path tokio/benches/peers/Cargo.toml`
//!
//! The clients run on one thread. The broker is a second thread on loopback that only confirms, so that the
//! clients are what is measured.

use std::io::{BufRead, BufReader, BufWriter, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use async_stomp::{FromServer, ToServer};
use futures_util::{FutureExt, SinkExt, StreamExt, stream};

const BODY: [u8; 100] = [b'x'; 100];
const QUEUE: &str = "/queue/a";
const ROUNDS: usize = 5;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for socket in listener.incoming() {
            std::thread::spawn(|| confirm(&socket?));
        }
    });
    println!("messages a second: median (lowest to highest) of {ROUNDS} rounds");
    for (window, count) in [(1, 10_000), (1000, 100_000)] {
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            rounds.push([
                ours(&address, window, count).await,
                iridium(&address, window, count).await,
                async_stomp(&address, window, count).await,
            ]);
        }
        for (index, name) in ["stomp-tokio", "iridium-stomp", "async-stomp"].iter().enumerate() {
            rounds.sort_by_key(|times| times[index]);
            let [median, low, high] = [ROUNDS / 2, ROUNDS - 1, 0]
                .map(|at| count as f64 / rounds[at][index].as_secs_f64());
            println!("{window:4} in flight  {name:14} {median:8.0} ({low:.0} to {high:.0})");
        }
    }
}

fn confirm(socket: &TcpStream) -> std::io::Result<()> {
    socket.set_nodelay(true)?;
    let (mut input, mut output) =
        (BufReader::with_capacity(64 << 10, socket), BufWriter::new(socket));
    let mut frame = Vec::new();
    input.read_until(0, &mut frame)?;
    output.write_all(b"CONNECTED\nversion:1.2\nheart-beat:0,0\n\n\0")?;
    loop {
        if !input.buffer().contains(&0) {
            output.flush()?;
        }
        frame.clear();
        if input.read_until(0, &mut frame)? == 0 {
            return Ok(());
        }
        if let Some(id) =
            String::from_utf8_lossy(&frame).lines().find_map(|it| it.strip_prefix("receipt:"))
        {
            write!(output, "RECEIPT\nreceipt-id:{id}\n\n\0")?;
        }
    }
}

async fn ours(address: &str, window: usize, count: usize) -> Duration {
    let client = stomp_tokio::Client::connect(&format!("stomp://{address}")).await.unwrap();
    let start = Instant::now();
    let send = async |_| client.send(QUEUE).body(BODY.to_vec()).await.unwrap();
    stream::iter(0..count).for_each_concurrent(window, send).await;
    start.elapsed()
}

async fn iridium(address: &str, window: usize, count: usize) -> Duration {
    let client =
        iridium_stomp::Connection::connect(address, "guest", "guest", "0,0").await.unwrap();
    let start = Instant::now();
    let send = async |_| {
        let frame = iridium_stomp::Frame::new("SEND").header("destination", QUEUE).set_body(BODY);
        client.send_frame_confirmed(frame, Duration::from_secs(60)).await.unwrap();
    };
    stream::iter(0..count).for_each_concurrent(window, send).await;
    start.elapsed()
}

/// It is a stream of frames without a task. So this loop batches the writes, and only counts the receipts.
async fn async_stomp(address: &str, window: usize, count: usize) -> Duration {
    let connector = async_stomp::client::Connector::builder().server(address).virtualhost("/");
    let mut client = connector.connect().await.unwrap();
    let (start, mut sent, mut confirmed) = (Instant::now(), 0, 0);
    while confirmed < count {
        while sent < count.min(confirmed + window) {
            let headers = Some(vec![("receipt".to_owned(), sent.to_string())]);
            let (destination, body) = (QUEUE.to_owned(), Some(BODY.to_vec()));
            client
                .feed(ToServer::Send { destination, transaction: None, headers, body }.into())
                .await
                .unwrap();
            sent += 1;
        }
        client.flush().await.unwrap();
        let mut next = Some(client.next().await);
        while let Some(frame) = next {
            assert!(matches!(frame.unwrap().unwrap().content, FromServer::Receipt { .. }));
            confirmed += 1;
            next = client.next().now_or_never();
        }
    }
    start.elapsed()
}
