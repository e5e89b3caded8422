//! Runs every example without a broker, and with one that refuses its login.

use core::time::Duration;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;

use futures_util::future::join_all;
use stomp_test::peer::ClosedPort;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::{TcpListener, TcpSocket};
use tokio::process::Child;
use tokio::time::sleep;

use crate::{answer, example, with_timeout};

/// The examples that do not wait for their broker.
const FAIL_AT_ONCE: [&str; 2] = ["greet", "spring"];

#[tokio::test]
async fn every_example_reports_a_missing_broker() {
    let checks = names().map(|name| async move {
        if FAIL_AT_ONCE.contains(&name.as_str()) {
            let port = ClosedPort::reserve();
            assert_fails(start(&name, port.address()), "ConnectionRefused", &name).await;
        } else {
            assert_waits(&name).await;
        }
    });
    with_timeout(join_all(checks)).await;
}

#[tokio::test]
async fn every_example_reports_a_refused_login() {
    for name in names() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let program = start(&name, listener.local_addr().unwrap());
        with_timeout(refuse(listener)).await;
        with_timeout(assert_fails(program, "Bad CONNECT", &name)).await;
    }
}

/// Asserts that the example names its broker, and connects when that starts later.
async fn assert_waits(name: &str) {
    let socket = unused_port();
    let address = socket.local_addr().unwrap();
    let mut program = start(name, address);
    let mut stderr = BufReader::new(program.stderr.take().unwrap());
    let mut text = String::new();
    stderr.read_line(&mut text).await.unwrap();
    assert_eq!(text, format!("waiting for the broker at {address}\n"), "{name}");

    sleep(Duration::from_millis(500)).await;
    assert_eq!(program.try_wait().unwrap(), None, "{name} has exited");
    refuse(socket.listen(1).unwrap()).await;
    stderr.read_to_string(&mut text).await.unwrap();
    assert!(!text.contains("secret"), "{name}: {text}");
}

/// Asserts that the example fails with this reason, and prints no credential.
async fn assert_fails(program: Child, reason: &str, name: &str) {
    let output = program.wait_with_output().await.unwrap();
    assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0), "{name}: {output:?}");
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(stderr.contains(reason) && !stderr.contains("secret"), "{name}: {stderr}");
}

async fn refuse(listener: TcpListener) {
    let (mut socket, _) = listener.accept().await.unwrap();
    answer(&mut socket, "CONNECT", "ERROR\nmessage:Bad CONNECT\n\nAccess refused\0").await;
}

fn names() -> impl Iterator<Item = String> {
    let files = stomp_test::folder::entries(Path::new(env!("CARGO_MANIFEST_DIR")).join("examples"));
    files.map(|file| file.file_stem().unwrap().to_str().unwrap().to_owned())
}

fn start(name: &str, broker: SocketAddr) -> Child {
    let url = format!("stomp://secret-user:secret-passcode@{broker}/%2F");
    example(name, &url).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Reserves a port on which nothing listens yet.
fn unused_port() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket
}
