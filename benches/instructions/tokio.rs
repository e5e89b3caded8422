//! Receives and acknowledges messages: `client_instructions JOB COUNT`. Without arguments, it
//! lists the jobs.
//!
//! The client batches its writes by the clock, so the count is steady only while that is paused. The
//! broker is a task on the same thread, and the count includes its share.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "a bench may panic and print")]

use core::cell::Cell;
use core::convert::Infallible;
use std::io::Write;

use stomp_tokio::{AckMode, Client, Config, Message};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::sync::Notify;

const LOOP: &str = "tokio/receive-and-ack";
const WORKER: &str = "tokio/worker";
const TRANSACTION: &str = "tokio/ack-in-one-transaction";
const QUEUE: &str = "/queue/a";
const PREFETCH: u16 = 1000;
const BODY: [u8; 100] = [b'x'; 100];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [job, count] = &arguments[..] else {
        println!("{LOOP}\n{WORKER}\n{TRANSACTION}");
        return;
    };
    let count = count.parse().unwrap();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let config = Config::new("stomp://localhost".parse().unwrap());
        let connect = config.connect_with(move |_| async move {
            let (client_end, broker_end) = tokio::io::duplex(1 << 20);
            tokio::spawn(serve(broker_end, count));
            Ok(client_end)
        });
        let client = connect.await.unwrap();
        match job.as_str() {
            WORKER => work(&client, count).await,
            TRANSACTION => transact(&client, count).await,
            _ => receive(&client, count).await,
        }
        client.disconnect().await;
    });
}

async fn receive(client: &Client, count: usize) {
    let mut jobs = client.subscribe(QUEUE).prefetch(PREFETCH).await.unwrap();
    for _ in 0..count {
        jobs.recv().await.unwrap().ack().await.unwrap();
    }
}

/// Each cumulative ACK covers all earlier messages of the transaction, and must not visit them again.
async fn transact(client: &Client, count: usize) {
    let subscribe = client.subscribe(QUEUE).ack_mode(AckMode::Client);
    let mut jobs = subscribe.prefetch(PREFETCH).await.unwrap();
    let transaction = client.begin().await.unwrap();
    for _ in 0..count {
        transaction.ack(&jobs.recv().await.unwrap()).await.unwrap();
    }
    transaction.commit().await.unwrap();
}

async fn work(client: &Client, count: usize) {
    let calls = Cell::new(0);
    let finished = Notify::new();
    let handler = async |_: &Message| {
        calls.set(calls.get() + 1);
        if calls.get() == count {
            finished.notify_one();
        }
        Ok::<(), Infallible>(())
    };
    let worker = client.subscribe(QUEUE).worker().concurrency(PREFETCH);
    worker.until(finished.notified()).run(handler).await.unwrap();
}

/// Delivers `count` messages within the prefetch, and confirms every frame.
async fn serve(stream: DuplexStream, count: usize) -> std::io::Result<()> {
    let mut stream = BufReader::with_capacity(64 << 10, stream);
    let mut frame = Vec::new();
    let mut output = Vec::new();
    let mut credit = 0;
    let mut delivered = 0;
    while stream.read_until(0, &mut frame).await? > 0 {
        if frame.starts_with(b"ACK") {
            credit += 1;
        } else if frame.starts_with(b"CONNECT") {
            output.extend_from_slice(b"CONNECTED\nversion:1.2\n\n\0");
        } else {
            let text = str::from_utf8(&frame).unwrap();
            if let Some(id) = text.lines().find_map(|line| line.strip_prefix("receipt:")) {
                write!(output, "RECEIPT\nreceipt-id:{id}\n\n\0")?;
            }
            if text.starts_with("SUBSCRIBE") {
                credit = PREFETCH.into();
            }
        }
        frame.clear();
        while delivered < count.min(credit) {
            output.extend_from_slice(b"MESSAGE\nsubscription:1\ndestination:/queue/a\n");
            write!(output, "content-length:100\nmessage-id:{delivered}\nack:{delivered}\n\n")?;
            output.extend_from_slice(&BODY);
            output.push(0);
            delivered += 1;
        }
        if stream.buffer().is_empty() {
            stream.write_all(&output).await?;
            output.clear();
        }
    }
    Ok(())
}
