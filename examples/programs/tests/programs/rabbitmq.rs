//! Runs each client once against a real broker, which `tests/interop/run` provides.

use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

use stomp_test::HANG_TIMEOUT;
use stomp_test::process::Program;
use stomp_tokio::{Address, Backoff, Client, Config, Resend, SendError};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::launch;

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn tcp_clients_finish_their_sessions() {
    for path in [
        env!("CARGO_BIN_EXE_by_hand"),
        env!("CARGO_BIN_EXE_client"),
        env!("CARGO_BIN_EXE_embassy"),
        env!("CARGO_BIN_EXE_smol"),
    ] {
        let program = Program::start(path, &address("STOMP_RABBITMQ").to_string());
        assert_finishes(program, "disconnected", path);
    }
}

#[test]
#[ignore = "needs STOMP_RABBITMQ_TLS and SSL_CERT_FILE"]
fn tls_client_finishes_its_session() {
    let address = address("STOMP_RABBITMQ_TLS");
    let mut command = Command::new(env!("CARGO_BIN_EXE_tls"));
    command.args([address.host(), &address.port().to_string(), &variable("SSL_CERT_FILE")]);
    assert_finishes(Program::run(&mut command), "disconnected", "tls");
}

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn threads_client_sends_its_input() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_threads"));
    command.arg(address("STOMP_RABBITMQ").to_string()).stdin(Stdio::piped());
    let mut program = Program::run(&mut command);
    program.input().write_all(b"tea\ncake\n").unwrap();
    assert_finishes(program, "2 sent, 2 confirmed", "threads");
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn tasks_client_publishes_ticks() {
    let client = Client::connect(&variable("STOMP_RABBITMQ")).await.unwrap();
    let mut ticks = client.subscribe("/topic/clock").await.unwrap();
    let address = address("STOMP_RABBITMQ").to_string();
    let _program = Program::start(env!("CARGO_BIN_EXE_tasks"), &address);
    assert_eq!(timeout(HANG_TIMEOUT, ticks.recv()).await.unwrap().unwrap().body(), "tick");
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_RABBITMQ_WS"]
async fn websocket_client_prints_news() {
    let client = Client::connect(&variable("STOMP_RABBITMQ")).await.unwrap();
    let url = format!("ws://{}/ws", address("STOMP_RABBITMQ_WS"));
    let program = Program::start(env!("CARGO_BIN_EXE_websocket"), &url);
    let line = spawn_blocking(move || program.line());
    // The program does not show when it has subscribed, and a topic drops what is sent earlier.
    while !line.is_finished() {
        client.send("/topic/news").body("news").await.unwrap();
        sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(line.await.unwrap(), r#"b"news""#);
}

/// RabbitMQ closes the connection at a frame above 4 MiB, without an ERROR.
#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn sender_behind_the_gateway_gives_up_only_on_the_message_that_is_too_large() {
    let (_gateway, address) = launch::gateway(&address("STOMP_RABBITMQ").to_string());
    let url = format!("stomp://guest:guest@{address}");
    let backoff = Backoff { longest: Duration::from_millis(100), ..Backoff::default() };
    let config = Config::new(url.parse().unwrap()).resend(Resend::AtLeastOnce).backoff(backoff);
    let client = config.connect().await.unwrap();
    let large = client.send("/topic/sizes").body(vec![b'x'; 5 << 20]).start().await;
    let smaller = client.send("/topic/sizes").body(vec![b'x'; 3 << 20]).start().await;
    assert_eq!(
        timeout(HANG_TIMEOUT, large).await.unwrap(),
        Err(SendError::Unknown { received: false })
    );
    assert_eq!(timeout(HANG_TIMEOUT, smaller).await.unwrap(), Ok(()));
}

fn assert_finishes(program: Program, last_line: &str, name: &str) {
    let end = program.end();
    assert!(end.is_success() && end.stderr.is_empty(), "{name}: {end:?}");
    assert_eq!(end.stdout.last().unwrap(), last_line, "{name}");
}

/// Returns the host and port of the URL in a variable. This package has no feature for `stomps://`.
fn address(name: &str) -> Address {
    variable(name).replace("stomps://", "stomp://").parse().unwrap()
}

fn variable(name: &str) -> String {
    std::env::var(name).expect(name)
}
