//! Measures the memory of the broker's process while its sessions send faster than RabbitMQ confirms.

use futures_util::future::join_all;
use stomp_test::process::Program;

use crate::amqp::uri;
use crate::support::{Wire, delete_queues, spawn_broker};

/// The figure in the manual.
const MAX_KIB_PER_SESSION: usize = 3 << 10;
const SESSIONS: usize = 5;

fn peak_kib(broker: &Program) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", broker.id())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    peak.trim_end_matches("kB").trim().parse().unwrap()
}

async fn send(mut sender: Wire, body_len: usize, count: usize) {
    let frame = format!("SEND\ndestination:/queue/a\n\n{}\0", "x".repeat(body_len));
    sender.request(&format!("{}DISCONNECT\nreceipt:r\n\n\0", frame.repeat(count))).await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn busy_session_takes_less_memory_than_the_manual_states() {
    // The broker copies the smaller body, and keeps the larger one in its read buffer.
    for body_len in [16 << 10, 100 << 10] {
        let uri = uri();
        let broker = spawn_broker(&["--tcp", "127.0.0.1:0", "--amqp", &uri, "--allow-anonymous"]);
        let address = broker.address("tcp");
        let connect = async || {
            let mut wire = Wire::open(address).await;
            wire.send("CONNECT\naccept-version:1.2\nhost:/\n\n\0").await;
            assert!(wire.receive().await.starts_with("CONNECTED\n"));
            wire
        };
        // The first session also loads the program's code.
        delete_queues(&uri).await;
        send(connect().await, body_len, 1).await;
        let before = peak_kib(&broker);

        let count = (4 << 20) / body_len;
        join_all((0..SESSIONS).map(|_| async { send(connect().await, body_len, count).await }))
            .await;
        let each = (peak_kib(&broker) - before) / SESSIONS;
        println!("{each} KiB for each session with bodies of {body_len} bytes");
        assert!(each < MAX_KIB_PER_SESSION, "{each} KiB with bodies of {body_len} bytes");
    }
}
