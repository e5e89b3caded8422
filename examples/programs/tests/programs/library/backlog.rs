//! Consumers that leave a backlog early, more often than a quorum queue lets a message come back.
//! Only the messages that they have acknowledged may be gone. `tests/interop/run` provides RabbitMQ.

use std::iter::repeat_n;
use std::process;
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use stomp_programs::library::{Ack, Command, Connection, Options, Reply};
use stomp_test::peer::LIMIT;
use stomp_test::process::Program;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::broker::{Broker, Kind};

/// A quorum queue deletes a message after 20 deliveries.
const RUNS: usize = 25;
const BACKLOG: usize = 100;

#[tokio::test]
async fn program_keeps_the_backlog_of_the_store() {
    let store = Program::start(env!("CARGO_BIN_EXE_store"), "127.0.0.1:0");
    let url = store.line().replace("listening on ", "stomp://");
    check_program(&Broker::at(Kind::Memory, &url).await).await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn program_keeps_the_backlog_of_a_quorum_queue() {
    check_program(&Broker::connect(Kind::Quorum).await).await;
}

async fn check_program(broker: &Broker) {
    let queue = queue_with_backlog(broker).await;
    for _ in 0..RUNS {
        let address = broker.rename_queue("/queue/library", &queue);
        let program = Program::start(env!("CARGO_BIN_EXE_library"), &address);
        let end = spawn_blocking(|| program.end()).await.unwrap();
        assert!(end.is_success(), "{end:?}");
    }
    // Each run sends one message, and acknowledges one.
    assert_eq!(broker.drain(&queue).await.len(), BACKLOG);
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn advice_on_closing_keeps_the_backlog_of_a_quorum_queue() {
    let broker = Broker::connect(Kind::Quorum).await;
    let mut command = process::Command::new(env!("CARGO_BIN_EXE_gateway"));
    let gateway = Program::run(command.args(["127.0.0.1:0", &broker.host_and_port()]));
    for address in [broker.host_and_port(), gateway.line().replace("listening on ", "")] {
        for messages in [1, 3] {
            let queue = queue_with_backlog(&broker).await;
            for _ in 0..RUNS {
                timeout(LIMIT, consume(&address, &queue, messages)).await.unwrap();
            }
            let kept = broker.drain(&queue).await.len();
            assert_eq!(kept, BACKLOG - RUNS * messages, "{address}, {messages} in each run");
        }
    }
}

async fn queue_with_backlog(broker: &Broker) -> String {
    let queue = broker.queue().await;
    broker.fill(&queue, repeat_n("job".to_owned(), BACKLOG)).await;
    queue
}

/// Acknowledges `messages`, with the prefetch and the order of closing that `Connection` advises.
async fn consume(address: &str, queue: &str, messages: usize) {
    let socket = tokio::net::TcpStream::connect(address).await.unwrap();
    let options =
        Options { host: "/", login: Some(("guest", "guest")), heart_beat: Duration::ZERO };
    let mut connection = Connection::open(socket, options).await.unwrap();
    let subscribe = Command::SubscribeWith {
        id: "0".into(),
        destination: queue.into(),
        ack: Ack::Individual,
        headers: vec![("prefetch-count".into(), messages.to_string())],
    };
    connection.send(subscribe.into()).await.unwrap();
    let mut acknowledged = 0;
    let mut confirmed = 0;
    while confirmed < messages {
        match connection.next().await.unwrap().unwrap() {
            Reply::Message(message) if acknowledged < messages => {
                let ack = Command::Ack { message: message.ack_id.unwrap(), transaction: None };
                connection.send(ack.with_receipt("ack")).await.unwrap();
                acknowledged += 1;
            }
            Reply::Message(_) => {}
            Reply::Receipt(_) => confirmed += 1,
        }
    }
    connection.feed(Command::Unsubscribe { id: "0".into() }.into()).await.unwrap();
    connection.close().await.unwrap();
}
