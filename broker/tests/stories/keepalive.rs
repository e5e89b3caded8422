//! `--tcp-keepalive`, as the kernel reports it for the broker's sockets.

#![cfg(target_os = "linux")]

use core::net::SocketAddr;
use std::fs;

use stomp_test::HANG_TIMEOUT;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::support::{BROKER_TURN, Folder, QUIET, spawn_broker, start, within};
use crate::tls::Identity;

/// Returns the seconds until the next probe of a connection, or `None` if it has no keepalive timer.
async fn next_probe(broker: SocketAddr, client: SocketAddr) -> Option<u64> {
    let loopback = u32::from_ne_bytes([127, 0, 0, 1]);
    let ends = format!("{loopback:08X}:{:04X} {loopback:08X}:{:04X}", broker.port(), client.port());
    // The table can skip a row while other tests open and close sockets.
    loop {
        // They also leave thousands of rows, which take too long to parse on a busy machine.
        let table = fs::read_to_string("/proc/net/tcp").unwrap();
        if let Some((_, fields)) = table.split_once(&ends) {
            // The kind of timer, and its remaining time in hundredths of a second.
            let remaining = fields.split_whitespace().nth(2).unwrap().strip_prefix("02:")?;
            return Some(u64::from_str_radix(remaining, 16).unwrap() / 100);
        }
        sleep(BROKER_TURN).await;
    }
}

#[tokio::test]
async fn option_applies_to_every_stomp_listener() {
    let folder = Folder::new();
    let identity = Identity::new();
    let certificate = folder.file("both.pem", identity.chain() + &identity.key);
    let listeners = ["--tcp", "0", "--ws", "0", "--tls", "0", "--wss", "0"];
    let options = ["--tls-cert", &certificate, "--tcp-keepalive", "32767"];
    let program = spawn_broker(&[&listeners[..], &options].concat());
    for scheme in ["tcp", "ws", "tls", "wss"] {
        let address = program.address(scheme);
        let client = TcpStream::connect(address).await.unwrap();
        // The broker enables keepalive before it sets the time, so the system's default can appear.
        let mut seconds = None;
        let configured = async {
            while !matches!(seconds, Some(32_700..=32_767)) {
                sleep(BROKER_TURN).await;
                // Keep the last time for the message, even if the broker closes the idle connection.
                seconds = next_probe(address, client.local_addr().unwrap()).await.or(seconds);
            }
        };
        assert!(timeout(HANG_TIMEOUT, configured).await.is_ok(), "{scheme}: {seconds:?}");
    }
    program.terminate();
}

#[tokio::test]
async fn binary_and_library_probe_after_a_minute_by_default() {
    let program = spawn_broker(&["--tcp", "0"]);
    let embedded = start().await;
    for address in [program.address("tcp"), embedded.tcp] {
        let client = TcpStream::connect(address).await.unwrap();
        within(async {
            while !matches!(next_probe(address, client.local_addr().unwrap()).await, Some(40..=60))
            {
                sleep(BROKER_TURN).await;
            }
        })
        .await;
    }
    program.terminate();
}

#[tokio::test]
async fn zero_turns_keepalive_off() {
    let program = spawn_broker(&["--tcp", "0", "--log", "debug", "--tcp-keepalive", "0"]);
    let address = program.address("tcp");
    let client = TcpStream::connect(address).await.unwrap();
    assert!(program.wait_for_stderr("accepted"));
    // The broker sets the socket's options right after that log line.
    sleep(QUIET).await;
    assert_eq!(within(next_probe(address, client.local_addr().unwrap())).await, None);
    drop(client);
    program.terminate();
}

#[test]
fn invalid_time_is_refused_at_startup_by_name() {
    for seconds in ["32768", "4294967295", "4294967296", "1.5", "60s"] {
        let ended = spawn_broker(&["--tcp", "0", "--tcp-keepalive", seconds]).end();
        assert!(!ended.is_success() && ended.stdout.is_empty(), "{seconds}");
        let error = ended.stderr;
        assert!(error.contains("--tcp-keepalive") && error.contains(seconds), "{error}");
    }
}
