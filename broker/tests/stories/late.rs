//! What a client says when its session has ended: it is read, and nothing comes of it.

use core::net::SocketAddr;

use stomp_proto::client::SubscribeRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;

use crate::socket::Socket;
use crate::support::{TestBroker, start, within};

const CONNECT: &str = "CONNECT\naccept-version:1.2\nhost:h\n\n\0";
const LATE: &str = "SEND\ndestination:/queue/a\nreceipt:late\n\nlate\0\
    SUBSCRIBE\nid:late\ndestination:/queue/a\nreceipt:late\n\n\0";

/// Reads until the broker ends its stream, which stays open to be written to.
async fn answers(address: SocketAddr, frames: &str) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(frames.as_bytes()).await.unwrap();
    let mut answers = String::new();
    within(stream.read_to_string(&mut answers)).await.unwrap();
    (stream, answers)
}

/// What is stored in the queue is what was sent behind all that, and nothing else; nor has anybody else
/// taken something out of it.
async fn check_queue(broker: &TestBroker) {
    let mut peer = broker.client().await;
    peer.send("/queue/a", "behind").await;
    peer.subscribe(SubscribeRequest::new("/queue/a")).await;
    assert_eq!(peer.bodies(1).await, ["behind"]);
    peer.expect_silence().await;
}

#[tokio::test]
async fn send_after_the_disconnect_receipt_is_ignored() {
    let broker = start().await;
    let frames = format!("{CONNECT}DISCONNECT\nreceipt:bye\n\n\0");
    let (mut stream, answer) = answers(broker.tcp, &frames).await;
    assert!(answer.ends_with("RECEIPT\nreceipt-id:bye\n\n\0\n"), "{answer}");
    // Several times: the first write to a socket that is closed would go well, too.
    for _ in 0..3 {
        stream.write_all(LATE.as_bytes()).await.unwrap();
        check_queue(&broker).await;
    }
    let mut rest = Vec::new();
    stream.read_to_end(&mut rest).await.unwrap();
    assert_eq!(rest, b"");
}

#[tokio::test]
async fn send_pipelined_after_disconnect_is_ignored() {
    let broker = start().await;
    let frames = format!("{CONNECT}DISCONNECT\nreceipt:bye\n\n\0{LATE}");
    let (_stream, answer) = answers(broker.tcp, &frames).await;
    assert!(answer.ends_with("RECEIPT\nreceipt-id:bye\n\n\0\n"), "{answer}");
    check_queue(&broker).await;
}

#[tokio::test]
async fn send_after_an_error_is_ignored() {
    let broker = start().await;
    let frames = format!("{CONNECT}SEND\ndestination:/nowhere/a\nreceipt:r\n\n\0{LATE}");
    let (mut stream, answer) = answers(broker.tcp, &frames).await;
    assert!(answer.contains("ERROR\nreceipt-id:r\n") && !answer.contains("late"), "{answer}");
    for _ in 0..3 {
        stream.write_all(LATE.as_bytes()).await.unwrap();
        check_queue(&broker).await;
    }
}

/// The client is gone before the broker has read much, so writing the receipts fails.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn what_a_client_sent_before_a_write_failed_is_stored() {
    let broker = start().await;
    let mut wire = broker.wire().await.connected(stomp_proto::Version::V1_2).await;
    let send = format!("SEND\ndestination:/queue/a\nreceipt:r\n\n{}\0", "x".repeat(1000));
    wire.send(&send.repeat(55)).await;
    drop(wire);
    let mut peer = broker.client().await;
    peer.subscribe(SubscribeRequest::new("/queue/a")).await;
    assert_eq!(peer.bodies(55).await, vec!["x".repeat(1000); 55]);
}

/// RFC 6455, 5.5.1: nothing may be sent behind a Close; until it has come, something may.
#[tokio::test]
async fn websocket_send_after_the_disconnect_receipt_is_ignored() {
    let broker = start().await;
    let mut socket = Socket::open(broker.ws, &["v12.stomp"]).await;
    socket.send(CONNECT).await;
    socket.text().await;
    socket.send("DISCONNECT\nreceipt:bye\n\n\0").await;
    assert!(socket.text().await.starts_with("RECEIPT\nreceipt-id:bye\n"));
    // The Close is on its way, and has not been read here.
    for _ in 0..3 {
        socket.send(LATE).await;
        check_queue(&broker).await;
    }
    assert!(matches!(socket.next().await, Some(Message::Close(_))));
    assert_eq!(socket.next().await, None);
}

/// The messages come back to it while their receipts are still owed.
#[tokio::test]
async fn a_subscriber_that_ends_its_stream_still_gets_its_receipts() {
    let broker = start().await;
    let sends = "SEND\ndestination:/queue/a\nreceipt:r\n\nx\0".repeat(20);
    let frames = format!("{CONNECT}SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0{sends}");
    let mut stream = TcpStream::connect(broker.tcp).await.unwrap();
    stream.write_all(frames.as_bytes()).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut answers = String::new();
    within(stream.read_to_string(&mut answers)).await.unwrap();
    assert_eq!(answers.matches("RECEIPT\n").count(), 20, "{answers}");
}
