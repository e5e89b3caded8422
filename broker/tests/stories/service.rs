//! The broker under a service manager: SIGHUP, the limits of connections and files, and warnings.

#![cfg(unix)]

use std::process::Command;

use stomp_proto::ClientConfig;
use stomp_test::process::Program;
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::support::{Peer, QUIET, spawn_broker};

/// Starts the broker from a shell that has run `setup`.
fn start_after(setup: &str, options: &str) -> Program {
    let script = format!(r#"{setup} && exec "$0" --tcp 0 {options}"#);
    let mut shell = Command::new("sh");
    shell.env_remove("STOMP_BROKER_AMQP_URI");
    Program::run(shell.args(["-c", &script, env!("CARGO_BIN_EXE_stomp-broker")]))
}

#[tokio::test]
async fn sighup_shuts_down_like_sigterm() {
    // If the tests run under `nohup`, a child inherits the ignored signal, but not this handler.
    let _handler = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()).unwrap();
    let program = spawn_broker(&["--tcp", "0"]);
    let mut peer = Peer::connect(program.address("tcp"), ClientConfig::new("h")).await;
    peer.send("/queue/a", "x").await;
    program.signal("HUP");
    assert_eq!(peer.error().await.0, "broker is shutting down");
    drop(peer);
    let ended = program.end();
    assert!(ended.is_success() && ended.stderr.contains("discarded 1 message"), "{}", ended.stderr);
}

/// After a hangup the terminal is gone, so every line of the log fails.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn unwritable_log_does_not_prevent_the_shutdown() {
    let program = start_after("exec 2>/dev/full", "");
    let mut peer = Peer::connect(program.address("tcp"), ClientConfig::new("h")).await;
    let stopped = tokio::task::spawn_blocking(|| program.terminate());
    assert_eq!(peer.error().await.0, "broker is shutting down");
    drop(peer);
    stopped.await.unwrap();
}

#[tokio::test]
async fn ignored_sighup_stays_ignored() {
    let program = start_after("trap '' HUP", "");
    let mut peer = Peer::connect(program.address("tcp"), ClientConfig::new("h")).await;
    program.signal("HUP");
    peer.expect_silence().await;
    peer.send("/queue/a", "x").await;
}

#[tokio::test]
async fn reaching_the_connection_limit_is_logged_once() {
    for (limit, expected) in [("1", 1), ("20", 0)] {
        let program = spawn_broker(&["--tcp", "0", "--max-connections", limit]);
        let address = program.address("tcp");
        for _ in 0..3 {
            Peer::connect(address, ClientConfig::new("h")).await.disconnect().await;
        }
        let log = program.terminate();
        assert_eq!(log.matches("further ones wait; see --max-connections").count(), expected);
    }
}

#[tokio::test]
async fn soft_limit_of_open_files_is_raised() {
    let program = start_after("ulimit -Sn 32", "--max-connections 40");
    let address = program.address("tcp");
    let mut others = Vec::new();
    for _ in 0..35 {
        others.push(TcpStream::connect(address).await.unwrap());
    }
    sleep(QUIET).await;
    Peer::connect(address, ClientConfig::new("h")).await.disconnect().await;
    drop(others);
    let log = program.terminate();
    assert!(!log.contains("open files"), "{log}");
}

#[test]
fn low_hard_limit_of_open_files_is_reported() {
    let program = start_after("ulimit -n 100", "--ws 0 --max-connections 50");
    program.address("tcp");
    let log = program.terminate();
    assert!(log.contains("the limit of open files is 100, and the broker can need 164"), "{log}");
}

#[test]
fn session_in_rabbitmq_counts_as_three_more_open_files() {
    // No server listens here. The warning comes before the broker connects.
    let options = "--amqp amqp://127.0.0.1:1 --max-connections 50 --max-sessions 40";
    let log = start_after("ulimit -n 100", options).end().stderr;
    assert!(log.contains("the broker can need 234"), "{log}");
}

#[test]
fn bare_port_is_on_loopback() {
    let program = spawn_broker(&["--tcp", "0", "--ws", "0"]);
    assert!(program.address("tcp").ip().is_loopback() && program.address("ws").ip().is_loopback());
}

#[test]
fn suspicious_options_cause_a_warning() {
    for (options, expected) in [
        (&["--allow-origin", "*"][..], Some("--allow-origin is ignored")),
        (&["--require-subprotocol"], Some("--require-subprotocol is ignored")),
        (&["--user", "b:$5e88", "--memory", "1", "--ws", "0", "--require-subprotocol"], None),
    ] {
        let common = ["--tcp", "0", "--max-connections", "9", "--user", "a:b"];
        let program = spawn_broker(&[&common, options].concat());
        program.address("tcp");
        let log = program.terminate();
        assert_eq!(log.matches("WARN").count(), usize::from(expected.is_some()), "{log}");
        assert!(log.contains(expected.unwrap_or_default()) && !log.contains("5e88"), "{log}");
    }
}
