//! An async client without `std`, over `embedded-io-async`.
//!
//! Needs embassy-futures 0.1, embassy-time 0.5 and embedded-io-async 0.7. Only `main` uses `std`,
//! tokio and embedded-io-adapters, so that the program runs on your computer. On a board, call
//! `report` from a task with the two halves of embassy-net's `TcpSocket::split`, and close the
//! socket afterwards.
//!
//! One reading is in flight at a time, so the outbox never fills. Input comes first, which suits a
//! sender. If you subscribe, set a prefetch, so that input cannot keep output waiting.

#![no_std]

use core::future::pending;
use core::time::Duration;

use embassy_futures::select::{Either4, select4};
use embassy_time::{Instant, Timer};
use embedded_io_async::{Error, ErrorKind, Read, Write};
use stomp_proto::bytes::{Buf, Bytes};
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, CloseReason, HeartBeat, Io, Limits, RequestError};

const LIMITS: Limits = Limits {
    max_connect_head_len: 512,
    max_head_len: 512,
    max_body_len: 1024,
    max_inbox_len: 512,
    max_outbox_len: 512,
    ..Limits::CLIENT
};

fn now() -> Duration {
    Duration::from_micros(Instant::now().as_micros())
}

/// Sends each reading after the previous one is confirmed, and disconnects after the last.
///
/// Returns the close reason, the first I/O error, and whether CONNECTED arrived. `measure` and the
/// methods of `reader` and `writer` must be cancel safe.
async fn report(
    mut reader: impl Read,
    mut writer: impl Write,
    mut measure: impl AsyncFnMut() -> Option<Bytes>,
) -> Result<(CloseReason, Option<ErrorKind>, bool), RequestError> {
    let heart_beat = HeartBeat::every(Duration::from_secs(5));
    let config = ClientConfig::new("/").heart_beat(heart_beat).limits(LIMITS);
    let mut client = Client::new(config, now())?;
    let mut buffer = [0; 256];
    let mut io_error = None;
    let mut may_send = false;
    let mut needs_flush = false;
    loop {
        while let Some(event) = client.poll_event(now()) {
            match event {
                Event::Connected(_) | Event::Receipt(_) => may_send = true,
                // A client has nothing to write after `Closed`.
                Event::Closed(reason) => return Ok((reason, io_error, client.version().is_some())),
                _ => {}
            }
        }
        let Io::Wait { read, deadline, .. } = client.poll_io(now()) else { continue };
        let input = async { if read { reader.read(&mut buffer).await } else { pending().await } };
        // Returns whether there is something to flush.
        let output = async {
            match client.outbox().chunk() {
                [] if needs_flush => writer.flush().await.map(|()| false),
                [] => pending().await,
                chunk => {
                    let len = writer.write(chunk).await?;
                    client.outbox().advance(len);
                    Ok(true)
                }
            }
        };
        let work = async { if may_send { measure().await } else { pending().await } };
        // `select4` polls in this order, so input wins against a timeout.
        match select4(input, output, sleep_until(deadline), work).await {
            Either4::First(Ok(0)) => client.handle_eof(),
            Either4::First(Ok(len)) => client.receive(&buffer[..len]),
            Either4::First(Err(error)) => {
                io_error.get_or_insert(error.kind());
                client.handle_lost();
            }
            Either4::Second(Ok(has_written)) => needs_flush = has_written,
            Either4::Second(Err(error)) => {
                io_error.get_or_insert(error.kind());
                needs_flush = false;
                client.handle_write_failed();
            }
            Either4::Third(()) => {}
            Either4::Fourth(reading) => {
                may_send = false;
                send(&mut client, reading)?;
            }
        }
    }
}

fn send(client: &mut Client<Duration>, reading: Option<Bytes>) -> Result<(), RequestError> {
    let result = if let Some(body) = reading {
        let receipt = client.next_receipt();
        client.send(&SendRequest::new("/queue/readings").body(body).receipt(receipt))
    } else {
        client.disconnect(now())
    };
    // After `Ended`, the `Closed` event follows with the cause.
    if result == Err(RequestError::Ended) { Ok(()) } else { result }
}

async fn sleep_until(deadline: Option<Duration>) {
    let micros = deadline.and_then(|deadline| deadline.as_micros().try_into().ok());
    match micros {
        Some(micros) => Timer::at(Instant::from_micros(micros)).await,
        None => pending().await,
    }
}

// Everything below stands in for a board, with its executor, socket and sensor.
extern crate std;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), std::boxed::Box<dyn core::error::Error>> {
    use embedded_io_adapters::tokio_1::FromTokio;

    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let mut socket = tokio::net::TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    let (reader, writer) = socket.split();

    let mut ticker = embassy_time::Ticker::every(embassy_time::Duration::from_millis(100));
    let mut readings = ["20.5", "20.7", "21.0"].into_iter();
    let measure = async || {
        ticker.next().await;
        readings.next().map(Bytes::from)
    };
    let (reason, error, was_connected) =
        report(FromTokio::new(reader), FromTokio::new(writer), measure).await?;
    if let (CloseReason::Lost, Some(error)) = (&reason, error) {
        std::eprintln!("I/O error: {error}");
    }
    std::println!("{reason}");
    if was_connected { Ok(()) } else { Err("the broker did not accept the connection".into()) }
}
