//! What one client allocates. The broker has a thread of its own, whose allocations do not count.

use core::future::IntoFuture;
use core::mem::take;
use core::time::Duration;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpListener;

use allocation_counter::measure;
use futures_util::future::try_join_all;
use futures_util::{StreamExt, stream};
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{AckMode, Client, Config};
use tokio::runtime::{Builder, Runtime};

const BURST: u16 = 1000;

/// Confirms every request, and answers SUBSCRIBE with a burst of messages. Its `body-len` header sets their size.
fn serve(listener: &TcpListener) -> io::Result<()> {
    let socket = listener.accept()?.0;
    socket.set_nodelay(true)?;
    let (mut input, mut output) = (BufReader::new(&socket), Vec::new());
    while let Some(frame) = input.by_ref().split(0).next() {
        let frame = String::from_utf8(frame?).unwrap();
        let header = |name| frame.lines().find_map(|line| line.strip_prefix(name));
        if frame.starts_with("CONNECT") {
            write!(output, "CONNECTED\nversion:1.2\n\n\0")?;
        }
        if let Some(id) = header("receipt:") {
            write!(output, "RECEIPT\nreceipt-id:{id}\n\n\0")?;
        }
        if let (true, Some(id)) = (frame.starts_with("SUBSCRIBE"), header("id:")) {
            let body = "x".repeat(header("body-len:").map_or(100, |len| len.parse().unwrap()));
            for number in 0..BURST {
                write!(output, "MESSAGE\nsubscription:{id}\ndestination:/queue/a\n")?;
                write!(output, "message-id:{number}\nack:{number}\n\n{body}\0")?;
            }
        }
        // Receipts that arrive one by one cost more, and the count would depend on the scheduler.
        if input.buffer().is_empty() {
            (&socket).write_all(&take(&mut output))?;
        }
    }
    Ok(())
}

/// Returns a runtime, and the configuration for a broker that accepts one connection.
fn start() -> (Runtime, Config) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("stomp://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || serve(&listener));
    (
        Builder::new_current_thread().enable_all().build().unwrap(),
        Config::new(address.parse().unwrap()).connect_timeout(HANG_TIMEOUT),
    )
}

async fn send(client: &Client) {
    client.send("/queue/a").body(&[b'x'; 100][..]).await.unwrap();
}

/// Lets a minute pass in which nothing happens.
async fn rest() {
    tokio::time::pause();
    tokio::time::sleep(Duration::from_secs(60)).await;
    tokio::time::resume();
}

#[test]
fn a_single_confirmed_send_takes_few_allocations() {
    let (runtime, config) = start();
    let client = runtime.block_on(config.connect()).unwrap();
    let send_many = || {
        for _ in 0..100 {
            runtime.block_on(send(&client));
        }
    };
    send_many();
    let allocations = measure(send_many).count_total / 100;
    assert!(allocations <= 8, "{allocations}");
}

/// Returns the allocations for each message of a long burst, rounded down. One of them is the body.
fn allocations_in_a_burst(has_receipt: bool, body_len: usize) -> u64 {
    const COUNT: u64 = 5000;
    let (runtime, config) = start();
    let client = runtime.block_on(config.connect()).unwrap();
    let send = async |_| {
        client.send("/queue/a").body(vec![b'x'; body_len]).receipt(has_receipt).await.unwrap();
    };
    let burst = async {
        if has_receipt {
            // With a sliding window, a slow broker would give each send a write of its own.
            for _ in 0..COUNT / u64::from(BURST) {
                // This allocates once for each future.
                stream::iter(0..BURST.into()).for_each_concurrent(None, send).await;
            }
        } else {
            // On a busy machine, real time could end the burst.
            tokio::time::pause();
            stream::iter(0..COUNT).for_each(send).await;
        }
    };
    measure(|| runtime.block_on(burst)).count_total / COUNT
}

#[test]
fn a_send_in_a_burst_takes_few_allocations() {
    // A body of more than 512 bytes needs a reference count.
    for (body_len, confirmed, without_receipt) in [(1, 5, 3), (512, 5, 3), (513, 6, 4)] {
        assert_eq!(allocations_in_a_burst(true, body_len), confirmed, "{body_len} bytes");
        assert_eq!(allocations_in_a_burst(false, body_len), without_receipt, "{body_len} bytes");
    }
}

#[test]
fn buffers_are_freed_after_a_burst() {
    let (runtime, config) = start();
    let mut client = None;
    let idle = measure(|| client = runtime.block_on(config.connect()).ok()).bytes_current;
    let client = client.unwrap();
    let after_sending = measure(|| {
        runtime.block_on(async {
            let sends = (0..BURST).map(|_| client.send("/queue/a").body("job").into_future());
            try_join_all(sends).await.unwrap();
            rest().await;
        });
    });
    let mut jobs = None;
    let after_receiving = measure(|| {
        runtime.block_on(async {
            let subscribe = client.subscribe("/queue/a").ack_mode(AckMode::ClientIndividual);
            let jobs = jobs.insert(subscribe.prefetch(BURST).await.unwrap());
            for _ in 0..BURST {
                jobs.recv().await.unwrap().ack().await.unwrap();
            }
            send(&client).await;
            rest().await;
        });
    });
    assert!(idle < 40_000, "{idle}");
    // Tokio's channel keeps a few of its blocks, and the subscription is still there.
    let kept = after_sending.bytes_current + after_receiving.bytes_current;
    assert!(kept < 20_000, "{kept}");
}

#[test]
fn large_messages_reuse_the_read_buffer() {
    for body_len in [30_000, 100_000] {
        let (runtime, config) = start();
        let client = runtime.block_on(config.connect()).unwrap();
        // The task reads ahead of a reader that seems slow, so stop the clock. A blocking task keeps
        // it from advancing by itself.
        let (_running, stopped) = std::sync::mpsc::channel::<()>();
        runtime.spawn_blocking(move || stopped.recv());
        runtime.block_on(async { tokio::time::pause() });
        let subscribe = client.subscribe("/topic/a").header("body-len", body_len.to_string());
        let mut messages = runtime.block_on(subscribe.into_future()).unwrap();
        let mut receive_half = async || {
            for _ in 0..BURST / 2 {
                assert_eq!(messages.recv().await.unwrap().body().len(), body_len);
            }
        };
        // The subscription's buffer can fill up before its reader starts.
        runtime.block_on(receive_half());
        let total = measure(|| runtime.block_on(receive_half())).bytes_total;
        let allocated = total / u64::from(BURST / 2);
        assert!(allocated < body_len as u64 / 4, "{allocated} bytes for a body of {body_len}");
    }
}
