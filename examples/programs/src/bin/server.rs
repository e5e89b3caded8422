//! A server on tokio, over TCP.

use std::time::Duration;

use stomp_proto::server::{ConnectResponse, ErrorResponse, Event};
use stomp_proto::{HeartBeat, Io, Server, ServerConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, sleep_until};

#[tokio::main]
async fn main() -> std::io::Result<()> {
    let address = std::env::args().nth(1).unwrap_or("localhost:61613".into());
    let listener = TcpListener::bind(address).await?;
    println!("listening on {}", listener.local_addr()?);
    loop {
        match listener.accept().await {
            Ok((socket, _)) => drop(tokio::spawn(serve(socket))),
            // For example too many open sockets: the next is accepted when one has ended.
            Err(error) => {
                eprintln!("cannot accept: {error}");
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn serve(mut socket: TcpStream) {
    let mut server = Server::<Instant, ()>::new(ServerConfig::new(), Instant::now());
    loop {
        while let Some(event) = server.poll_event(Instant::now()) {
            handle(&mut server, event);
        }
        match server.poll_io(Instant::now()) {
            Io::Wait { read, write, deadline } => {
                let deadline = deadline.unwrap_or(Instant::now() + Duration::from_secs(3600));
                let (mut reader, mut writer) = socket.split();
                let (inbox, outbox) = server.buffers();
                inbox.reserve(16 << 10);
                tokio::select! {
                    // The timer is last, so that what has come is read before the client is judged.
                    biased;
                    result = writer.write_buf(outbox), if write => {
                        if result.is_err() {
                            server.handle_write_failed();
                        }
                    }
                    result = reader.read_buf(inbox), if read => match result {
                        Ok(0) => server.handle_eof(),
                        Ok(_) => {}
                        Err(_) => server.handle_lost(),
                    },
                    () = sleep_until(deadline) => {}
                }
            }
            Io::CloseWrite => {
                if socket.shutdown().await.is_err() {
                    server.handle_lost();
                }
            }
            Io::Finished => return,
        }
    }
}

fn handle(server: &mut Server<Instant, ()>, event: Event<()>) {
    match event {
        Event::Connect { responder, .. } => {
            // Heart-beats detect a client that is gone.
            let heart_beat = HeartBeat { outgoing: 5_000, incoming: 5_000 };
            let response = ConnectResponse::new("session-1").heart_beat(heart_beat);
            server.accept(responder, &response).expect("CONNECTED can carry these values");
        }
        Event::Send { frame, responder } => {
            println!("{}: {:?}", frame.destination(), frame.body());
            server.confirm(responder);
        }
        Event::Subscribe { responder, .. } => {
            server.fail(responder, &ErrorResponse::new("nothing to subscribe to"));
        }
        Event::Disconnect { responder, .. } => server.confirm(responder),
        Event::Closed { reason, .. } => println!("{reason}"),
        other => println!("not served: {other:?}"),
    }
}
