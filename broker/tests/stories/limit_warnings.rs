//! When a limit ends a session or refuses a login, one warning in the log names its option.

#![cfg(unix)]

use core::net::SocketAddr;

use stomp_test::process::Program;
use tokio::task::spawn_blocking;

use crate::amqp::{rabbitmqctl, uri};
use crate::amqp_connection::{Network, Proxy};
use crate::close_codes::{FIN, TEXT, frame};
use crate::support::{Wire, header, spawn_broker};
use crate::websocket_client::Socket;

const CONNECT: &str = "CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\0";
/// The head of a masked WebSocket frame of 4 GiB.
const LARGE_FRAME: &[u8] = b"\x81\xff\0\0\0\x01\0\0\0\0\0\0\0\0";

/// Starts the binary, and returns it with its TCP address.
async fn start(options: &str) -> (Program, SocketAddr) {
    let mut arguments = vec!["--tcp", "127.0.0.1:0"];
    arguments.extend(options.split_whitespace());
    let program = spawn_broker(&arguments);
    // The startup check may go through a proxy on this thread.
    let started = spawn_blocking(|| {
        let address = program.address("tcp");
        (program, address)
    });
    started.await.unwrap()
}

/// Stops the broker, and returns the warnings that refer to an option.
fn warnings(program: Program) -> Vec<String> {
    let log = program.terminate();
    let lines = log.lines().filter(|line| line.contains(" WARN ") && line.contains("; see --"));
    lines.map(str::to_owned).collect()
}

/// Returns the options that each warning names.
fn named_options(warnings: &[String]) -> Vec<Vec<&str>> {
    let mut named = Vec::new();
    for warning in warnings {
        named.push(warning.split(' ').filter(|word| word.starts_with("--")).collect());
    }
    named
}

fn send(destination: &str, body_len: usize) -> String {
    format!("SEND\ndestination:{destination}\n\n{}\0", "x".repeat(body_len))
}

async fn start_login(address: SocketAddr) -> Wire {
    let mut wire = Wire::open(address).await;
    wire.send(CONNECT).await;
    wire
}

async fn expect_error(mut wire: Wire, message: &str) {
    let frames = wire.receive_to_end().await;
    assert_eq!(header(frames.last().unwrap(), "message"), Some(message), "{frames:?}");
}

/// Sends frames that end the session with the ERROR `message`, and returns the warnings.
async fn warnings_after(options: &str, frames: &str, message: &str) -> Vec<String> {
    let (program, address) = start(options).await;
    let mut wire = start_login(address).await;
    let connected = wire.receive().await;
    wire.send(frames).await;
    expect_error(wire, message).await;
    let warnings = warnings(program);
    for warning in &warnings {
        assert!(warning.contains(header(&connected, "session").unwrap()), "{warning}");
    }
    warnings
}

/// Returns requests that use three queues: with SEND, with SUBSCRIBE, and in a transaction.
fn uses_of_three_queues() -> [String; 3] {
    let names = ["a", "b", "c"];
    let sends = names.map(|name| send(&format!("/queue/{name}"), 0)).concat();
    let subscribe = |name| format!("SUBSCRIBE\nid:{name}\ndestination:/queue/{name}\n\n\0");
    let transaction = format!("BEGIN\n\n\0{sends}COMMIT\n\n\0");
    [sends, names.map(subscribe).concat(), transaction.replace("\n\n", "\ntransaction:t\n\n")]
}

#[tokio::test]
async fn too_many_queues_name_the_limit_that_was_reached() {
    for frames in uses_of_three_queues() {
        let warnings = warnings_after("--max-queues 1", &frames, "resource_error").await;
        assert_eq!(named_options(&warnings), [["--max-queues"]], "{frames}");
    }
}

#[tokio::test]
async fn sender_that_times_out_names_what_it_waited_for() {
    for (option, mebibytes) in [("--max-queue-size", 1), ("--memory", 3)] {
        let options = format!("--request-timeout 1 {option} {mebibytes}");
        let frames = send("/queue/a", 600_000).repeat(3);
        let warnings = warnings_after(&options, &frames, "queue is full").await;
        assert_eq!(named_options(&warnings), [[option, "--request-timeout"]]);
    }
}

#[tokio::test]
async fn message_that_never_fits_names_memory_and_its_escaped_queue() {
    let frames = send("/queue/a\\nb\u{202e}", 1) + &send("/queue/a\\nb\u{202e}", 600_000);
    let warnings = warnings_after("--memory 1", &frames, "resource_error").await;
    assert_eq!(named_options(&warnings), [["--memory"]]);
    assert!(warnings[0].ends_with(r#"queue="a\nb\u{202e}""#), "{warnings:?}");
}

#[tokio::test]
async fn other_refusals_name_no_option() {
    let text = "queue is full (--memory); see --max-queues";
    let ask = |number| format!("SEND\ndestination:/topic/a\nreply-to:/temp-queue/{number}\n\n\0");
    for (frames, message) in [
        (send(&format!("/topic/a/{text}"), 0), "Invalid destination"),
        (send(&format!("/exchange/{text}"), 0), "not_found"),
        (send(&format!("/queue/{}", text.repeat(100)), 0), "Processing error"),
        // The limit on reply queues has no option.
        ((0..65).map(ask).collect(), "Limit exceeded"),
    ] {
        let warnings = warnings_after("", &frames, message).await;
        assert!(warnings.is_empty(), "{warnings:?}");
    }
}

#[tokio::test]
async fn only_a_large_websocket_message_after_connect_names_max_message_size() {
    let unmasked: &[u8] = b"\x81\0";
    for (logs_in, bytes, message, expected) in [
        (true, LARGE_FRAME, "WebSocket message too large", vec![["--max-message-size"]]),
        (false, LARGE_FRAME, "WebSocket message too large", vec![]),
        (true, unmasked, "WebSocket protocol error", vec![]),
    ] {
        let program = spawn_broker(&["--ws", "127.0.0.1:0"]);
        let mut socket = Socket::open(program.address("ws"), &[]).await;
        if logs_in {
            socket.send(CONNECT).await;
            socket.text().await;
        }
        socket.raw(bytes).await;
        assert_eq!(header(&socket.text().await, "message"), Some(message));
        drop(socket);
        assert_eq!(named_options(&warnings(program)), expected, "{message}");
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn large_websocket_message_during_the_login_names_max_message_size() {
    let proxy = Proxy::start().await;
    let (program, _) = start(&format!("--amqp {} --ws 127.0.0.1:0", proxy.uri)).await;
    let mut socket = Socket::open(program.address("ws"), &[]).await;
    proxy.network.send_replace(Network::Silent);
    // The broker would read a second write only after the login.
    socket.raw(&[&frame(FIN | TEXT, CONNECT.as_bytes()), LARGE_FRAME].concat()).await;
    assert_eq!(header(&socket.text().await, "message"), Some("WebSocket message too large"));
    drop(socket);
    // Otherwise the shutdown would wait for the login.
    proxy.network.send_replace(Network::Down);
    let warnings = spawn_blocking(|| warnings(program)).await.unwrap();
    assert_eq!(named_options(&warnings), [["--max-message-size"]]);
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn timeout_during_an_alarm_names_request_timeout() {
    // The timeout also applies to the login, which can take seconds on a busy machine.
    let (program, address) = start(&format!("--amqp {} --request-timeout 8", uri())).await;
    let mut wire = start_login(address).await;
    wire.receive().await;
    rabbitmqctl("set_vm_memory_high_watermark 0").await;
    wire.send(&send("/topic/a", 1)).await;
    let error = wire.receive().await;
    rabbitmqctl("set_vm_memory_high_watermark 0.6").await;
    assert_eq!(header(&error, "message"), Some("broker is blocked"));
    drop(wire);
    assert_eq!(named_options(&warnings(program)), [["--request-timeout"]]);
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn only_a_login_that_has_waited_names_max_pending_logins() {
    let proxy = Proxy::start().await;
    let options = format!("--amqp {} --request-timeout 8 --max-pending-logins 1", proxy.uri);
    let (program, address) = start(&options).await;
    // One of these waits too, but logs in. Its later timeout has another cause.
    let mut senders = [start_login(address).await, start_login(address).await];
    for sender in &mut senders {
        assert!(sender.receive().await.starts_with("CONNECTED\n"));
    }
    proxy.network.send_replace(Network::Silent);
    for sender in &mut senders {
        sender.send(&send("/topic/a", 1)).await;
    }
    let logins = [start_login(address).await, start_login(address).await];
    for wire in senders.into_iter().chain(logins) {
        expect_error(wire, "broker does not answer").await;
    }

    let warnings = warnings(program);
    let mut named = named_options(&warnings);
    named.sort();
    assert_eq!(named[0], ["--max-pending-logins", "--request-timeout"]);
    assert_eq!(named[1..], [["--request-timeout"]; 3]);
}
