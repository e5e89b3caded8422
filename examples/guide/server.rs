//! A server on tokio, over TCP.
//!
//! Needs stomp-tokio, and tokio with the features `macros`, `net`, `rt-multi-thread` and `time`.

use std::time::Duration;

use stomp_proto::server::{ConnectResponse, ErrorResponse, Event};
use stomp_proto::{Server, ServerConfig};
use stomp_tokio::Driver;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

#[tokio::main]
async fn main() -> std::io::Result<()> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let listener = TcpListener::bind(address).await?;
    println!("listening on {}", listener.local_addr()?);
    loop {
        match listener.accept().await {
            Ok((socket, _)) => {
                tokio::spawn(serve(socket));
            }
            // Usually the process is out of file descriptors, until a connection ends.
            Err(error) => {
                eprintln!("cannot accept: {error}");
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn serve(socket: TcpStream) -> std::io::Result<()> {
    // The timeout closes a client that does not read.
    let config = ServerConfig::new().strict_write_timeout(Duration::from_secs(30));
    let mut driver = Driver::tcp(Server::new(config, tokio::time::Instant::now()), socket)?;
    while let Some(event) = driver.next_event().await {
        handle(driver.session(), event);
    }
    Ok(())
}

fn handle(server: &mut Server<tokio::time::Instant, ()>, event: Event<()>) {
    match event {
        Event::Connect { responder, .. } => {
            let response = ConnectResponse::new("session-1");
            server.accept(responder, &response).expect("CONNECTED can carry these values");
        }
        Event::Send { frame, responder } => {
            println!("{}: {:?}", frame.destination(), frame.body());
            server.confirm(responder);
        }
        Event::Subscribe { responder, .. } => {
            server.fail(responder, &ErrorResponse::new("nothing to subscribe to"));
        }
        Event::Unsubscribe { responder, .. }
        | Event::Ack { responder, .. }
        | Event::Nack { responder, .. }
        | Event::Commit { responder, .. } => {
            server.fail(responder, &ErrorResponse::new("not supported"));
        }
        // This server delivers nothing, so it has nothing to release or requeue.
        Event::Releasable { .. } => {}
        Event::Disconnect { responder, .. } => server.confirm(responder),
        Event::Closed { reason, .. } => println!("{reason}"),
    }
}
