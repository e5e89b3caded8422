//! What the binary finishes before it exits with `--amqp`, and what it does not wait for.

#![cfg(target_os = "linux")]

use stomp_test::process::Program;
use tokio::net::TcpSocket;

use crate::support::{Wire, delete_queues, header, spawn_broker};

#[tokio::test]
async fn exit_while_connecting_to_rabbitmq_prints_no_panic() {
    // Linux ignores further handshakes while the backlog is full, as a firewall would.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = socket.listen(1).unwrap();
    let address = listener.local_addr().unwrap();
    let _backlog = [(); 2].map(|()| std::net::TcpStream::connect(address).unwrap());

    // The panic would race with the exit, so several brokers try at once.
    let uri = format!("amqp://{address}");
    let arguments = ["--tcp", "127.0.0.1:0", "--amqp", &uri];
    let brokers = [(); 8].map(|()| spawn_broker(&arguments));
    for broker in brokers {
        let ended = broker.end();
        assert!(!ended.is_success() && ended.stderr.contains("timed out"), "{}", ended.stderr);
        assert!(!ended.stderr.contains("panicked"), "{}", ended.stderr);
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn sends_and_acks_that_were_read_before_sigterm_arrive() {
    const COUNT: usize = 200;
    let uri = crate::amqp::uri();
    delete_queues(&uri).await;
    let arguments = ["--tcp", "127.0.0.1:0", "--amqp", &uri];
    let sends = |queue| format!("SEND\ndestination:/queue/{queue}\n\njob\0").repeat(COUNT);

    let broker = spawn_broker(&arguments);
    let mut wire = log_in(&broker).await;
    wire.send("SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client-individual\n\n\0").await;
    wire.send(&sends("a")).await;
    let mut frames = sends("b");
    for _ in 0..COUNT {
        let job = wire.receive().await;
        frames.extend(["ACK\nid:", header(&job, "ack").unwrap(), "\n\n\0"]);
    }
    // The broker confirms BEGIN by itself, so this shows only that it has read the other frames.
    wire.request(&(frames + "BEGIN\ntransaction:t\nreceipt:r\n\n\0")).await;
    broker.signal("TERM");
    wire.close().await;
    assert!(broker.end().is_success());

    let broker = spawn_broker(&arguments);
    let mut wire = log_in(&broker).await;
    for (queue, count) in [("a", 0), ("b", COUNT)] {
        wire.send(&format!("SEND\ndestination:/queue/{queue}\n\nmarker\0")).await;
        wire.send(&format!("SUBSCRIBE\nid:{queue}\ndestination:/queue/{queue}\n\n\0")).await;
        let mut found = 0;
        while !wire.receive().await.contains("marker") {
            found += 1;
        }
        assert_eq!(found, count, "in the queue {queue}");
    }
    wire.close().await;
    broker.terminate();
}

async fn log_in(broker: &Program) -> Wire {
    let mut wire = Wire::open(broker.address("tcp")).await;
    wire.send("CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\0").await;
    assert!(wire.receive().await.starts_with("CONNECTED"));
    wire
}
