//! A broker with queues, transactions and a prefetch, with a thread for each connection.
//!
//! ```sh
//! cargo run --example broker -- 127.0.0.1:61613
//! ```
//!
//! Every destination is a queue. The queues are in memory, and have no size limit. Clients must send the
//! passcode in `BROKER_PASSCODE`. Without that variable the broker accepts any login, and therefore
//! listens only on a loopback address.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program reports to its user")]

pub(crate) mod connection;
pub(crate) mod queues;

use core::error::Error;
use core::time::Duration;
use std::net::{TcpListener, TcpStream};
use std::{env, io, thread};

use stomp_proto::ServerConfig;

use self::connection::Connection;
use self::queues::Queues;

fn main() -> Result<(), Box<dyn Error>> {
    let address = env::args().nth(1).unwrap_or("127.0.0.1:61613".into());
    let passcode = env::var("BROKER_PASSCODE").ok().filter(|passcode| !passcode.is_empty());
    let listener = TcpListener::bind(address)?;
    let address = listener.local_addr()?;
    if passcode.is_none() && !address.ip().is_loopback() {
        return Err(format!("set BROKER_PASSCODE to listen on {address}").into());
    }
    println!("listening on {address}");

    let queues = &Queues::default();
    let passcode = passcode.as_deref();
    thread::scope(|scope| {
        for socket in listener.incoming() {
            let started = socket.and_then(|socket| {
                thread::Builder::new().spawn_scoped(scope, move || {
                    if let Err(error) = serve(socket, queues, passcode) {
                        eprintln!("cannot serve a client: {error}");
                    }
                })
            });
            // Usually the process is out of file descriptors or threads, until a connection ends.
            if let Err(error) = started {
                eprintln!("cannot accept: {error}");
                thread::sleep(Duration::from_millis(100));
            }
        }
    });
    Ok(())
}

pub(crate) fn serve(socket: TcpStream, queues: &Queues, passcode: Option<&str>) -> io::Result<()> {
    set_keepalive(&socket)?;
    // The timeout closes a client that does not read. A worker may not read during a job.
    let config = ServerConfig::new().strict_write_timeout(Duration::from_secs(300));
    let mut connection = Connection::new(socket, config, queues, passcode)?;
    while connection.step() {}
    Ok(())
}

/// Ends the connection about a minute after the client's machine has vanished. Some clients, such as
/// stomp.py, offer no heart-beats by default, and would otherwise hold their messages for ever.
fn set_keepalive(socket: &TcpStream) -> io::Result<()> {
    let socket = socket2::SockRef::from(socket);
    // Keepalive probes only an idle connection. This limits the retransmission of a message too.
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(Duration::from_secs(60)))?;
    let keepalive = socket2::TcpKeepalive::new()
        .with_time(Duration::from_secs(30))
        .with_interval(Duration::from_secs(10))
        .with_retries(3);
    socket.set_tcp_keepalive(&keepalive)
}
