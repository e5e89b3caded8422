//! RabbitMQ can deliver from a stream before it confirms the consumer.

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::TcpStream;

use crate::amqp::{proxy_listener, start, start_at, uri};
use crate::support::{TestBroker, delete_queues, header, within};

/// The class and method ids of `basic.consume-ok`.
const CONSUME_OK: [u8; 4] = [0, 60, 0, 21];
const BODY_FRAME: u8 = 3;

/// Starts a broker for one session, which gets `consume-ok` only after the next delivery. RabbitMQ
/// itself does that too rarely for a test.
async fn start_with_late_consume_ok() -> TestBroker {
    let (listener, uri, address) = proxy_listener().await;
    let (mut from_server, mut to_server) = TcpStream::connect(address).await.unwrap().into_split();
    tokio::spawn(async move {
        let (mut from_broker, mut to_broker) = listener.accept().await.unwrap().0.into_split();
        tokio::spawn(async move { copy(&mut from_broker, &mut to_server).await });
        let mut head = [0; 7];
        let mut delayed = Vec::new();
        while from_server.read_exact(&mut head).await.is_ok() {
            let len = u32::from_be_bytes(head[3..].try_into().unwrap());
            let mut payload = vec![0; len as usize + 1];
            from_server.read_exact(&mut payload).await.unwrap();
            let mut frames = [&head[..], &payload].concat();
            if payload.starts_with(&CONSUME_OK) {
                delayed = frames;
                continue;
            }
            if head[0] == BODY_FRAME {
                frames.append(&mut delayed);
            }
            to_broker.write_all(&frames).await.unwrap();
        }
    });
    start_at(&uri).await
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn delivery_that_precedes_consume_ok_is_not_skipped() {
    let direct = start().await;
    let mut producer = direct.session().await;
    for number in 0..3 {
        let head =
            format!("SEND\ndestination:/queue/a\nx-queue-type:stream\nn:{number}\nreceipt:r");
        producer.request(&format!("{head}\n\nbody\0")).await;
    }
    let broker = start_with_late_consume_ok().await;
    let mut wire = broker.wire().await;
    wire.send("CONNECT\naccept-version:1.2\n\n\0").await;
    wire.receive().await;
    for id in ["first", "second"] {
        let mode = "ack:client\nprefetch-count:10\nx-stream-offset:first";
        wire.send(&format!("SUBSCRIBE\nid:{id}\ndestination:/amq/queue/a\n{mode}\n\n\0")).await;
        for number in ["0", "1", "2"] {
            let message = wire.receive().await;
            assert_eq!(
                ["subscription", "n"].map(|name| header(&message, name)),
                [Some(id), Some(number)]
            );
        }
    }
    wire.request("DISCONNECT\nreceipt:r\n\n\0").await;
    within(delete_queues(&uri())).await;
}
