//! A client on smol.
//!
//! Needs smol 2.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use smol::{Timer, net::TcpStream, prelude::*};
use stomp_proto::bytes::BytesMut;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::driver::{Driver, Received, Transport};
use stomp_proto::{Client, ClientConfig, CloseReason, HeartBeat, Outbox, RequestError};

struct Smol(TcpStream);

impl Transport for Smol {
    fn poll_read(&mut self, cx: &mut Context, inbox: &mut BytesMut) -> Poll<io::Result<Received>> {
        let mut buffer = [0; 16 << 10];
        let len = ready!(Pin::new(&mut self.0).poll_read(cx, &mut buffer))?;
        inbox.extend_from_slice(&buffer[..len]);
        Poll::Ready(Ok(if len == 0 { Received::Eof } else { Received::Data }))
    }

    fn poll_write(&mut self, cx: &mut Context, outbox: &mut Outbox) -> Poll<io::Result<()>> {
        outbox.poll_write_with(|slices| Pin::new(&mut self.0).poll_write_vectored(cx, slices))
    }

    fn poll_flush(&mut self, cx: &mut Context) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_close(&mut self, cx: &mut Context) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_close(cx)
    }
}

async fn next_event(driver: &mut Driver<Client, Smol>) -> Option<Event> {
    let mut timer = Timer::never();
    let next = poll_fn(|cx| {
        loop {
            if let Poll::Ready(event) = driver.poll_event(cx, Instant::now()) {
                return Poll::Ready(event);
            }
            timer = driver.deadline().map_or_else(Timer::never, Timer::at);
            ready!(timer.poll(cx));
        }
    });
    next.await
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let config = ClientConfig::new("/").heart_beat(HeartBeat::every(Duration::from_secs(5)));
    smol::block_on(async {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let mut driver = Driver::new(Client::new(config, Instant::now())?, Smol(socket));
        while let Some(event) = next_event(&mut driver).await {
            if let (Event::Closed(CloseReason::Lost), Some(error)) = (&event, driver.error()) {
                eprintln!("I/O error: {error}");
            }
            handle(driver.session(), event)?;
        }
        // A session has a version once CONNECTED has arrived.
        if driver.session().version().is_none() {
            return Err("the broker did not accept the connection".into());
        }
        Ok(())
    })
}

fn handle(client: &mut Client, event: Event) -> Result<(), RequestError> {
    let result = match event {
        Event::Connected(_) => {
            let receipt = client.next_receipt();
            client.send(&SendRequest::new("/queue/a").body("hello").receipt(receipt))
        }
        Event::Receipt(_) => client.disconnect(Instant::now()),
        Event::Closed(reason) => {
            println!("{reason}");
            Ok(())
        }
        _ => Ok(()),
    };
    // After `Ended`, the `Closed` event follows with the cause.
    if result == Err(RequestError::Ended) { Ok(()) } else { result }
}
