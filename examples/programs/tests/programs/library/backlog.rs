//! Consumers that leave a backlog early, more often than a quorum queue lets a message come back.
//! Only the messages that they have acknowledged may be gone. `tests/interop/run` provides RabbitMQ.

use std::io::{self, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::{SinkExt, StreamExt};
use stomp_programs::library::{Ack, Command, Connection, Options, Reply};
use stomp_test::peer::{LIMIT, read_frame};
use stomp_test::process::Program;
use stomp_tokio::{Address, Client};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// A quorum queue deletes a message after 20 deliveries.
const RUNS: usize = 25;
const BACKLOG: usize = 100;

#[tokio::test]
async fn program_keeps_the_backlog_of_the_store() {
    let store = Program::start(env!("CARGO_BIN_EXE_store"), "127.0.0.1:0");
    let url = store.line().replace("listening on ", "stomp://");
    check_program(&url, "/queue/library").await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn program_keeps_the_backlog_of_a_quorum_queue() {
    check_program(&rabbitmq(), &declare_quorum_queue("program").await).await;
}

async fn check_program(url: &str, queue: &str) {
    let client = Client::connect(url).await.unwrap();
    fill(&client, queue).await;
    for _ in 0..RUNS {
        let address = rename_queue(host_and_port(url), queue.to_owned());
        let program = Program::start(env!("CARGO_BIN_EXE_library"), &address);
        let end = spawn_blocking(|| program.end()).await.unwrap();
        assert!(end.is_success(), "{end:?}");
    }
    // Each run sends one message, and acknowledges one.
    assert_eq!(count(&client, queue).await, BACKLOG);
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn advice_on_closing_keeps_the_backlog_of_a_quorum_queue() {
    let client = Client::connect(rabbitmq().as_str()).await.unwrap();
    let broker = host_and_port(&rabbitmq());
    let mut command = process::Command::new(env!("CARGO_BIN_EXE_gateway"));
    let gateway = Program::run(command.args(["127.0.0.1:0", &broker]));
    for address in [broker, gateway.line().replace("listening on ", "")] {
        for messages in [1, 3] {
            let queue = declare_quorum_queue("advice").await;
            fill(&client, &queue).await;
            for _ in 0..RUNS {
                timeout(LIMIT, consume(&address, &queue, messages)).await.unwrap();
            }
            let expected = BACKLOG - RUNS * messages;
            assert_eq!(count(&client, &queue).await, expected, "{address}, {messages} in each run");
        }
    }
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

/// Returns the address of a proxy for one connection, which replaces the program's queue.
fn rename_queue(broker: String, queue: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        let (program, _) = listener.accept().unwrap();
        let broker = TcpStream::connect(broker).unwrap();
        thread::scope(|scope| {
            scope.spawn(|| {
                let _ = io::copy(&mut &broker, &mut &program);
                let _ = program.shutdown(Shutdown::Write);
            });
            while let Ok(frame) = read_frame(&mut &program) {
                let frame = frame.replace("/queue/library", &queue) + "\0";
                (&broker).write_all(frame.as_bytes()).unwrap();
            }
            let _ = broker.shutdown(Shutdown::Write);
        });
    });
    address
}

/// Returns a destination that does not declare the queue again.
async fn declare_quorum_queue(name: &str) -> String {
    let client = Client::connect(rabbitmq().as_str()).await.unwrap();
    let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos();
    let name = format!("backlog-{name}-{time}");
    let subscribe = client.subscribe(format!("/queue/{name}")).header("x-queue-type", "quorum");
    subscribe.await.unwrap().unsubscribe().await.unwrap();
    format!("/amq/queue/{name}")
}

async fn fill(client: &Client, queue: &str) {
    for _ in 0..BACKLOG {
        client.send(queue).body("job").await.unwrap();
    }
}

/// Consumes a queue. A marker shows where it ends, and a pause lets late requeues arrive.
async fn count(client: &Client, queue: &str) -> usize {
    client.send(queue).body("end").await.unwrap();
    let mut messages = client.subscribe(queue).await.unwrap();
    let mut count = 0;
    while timeout(LIMIT, messages.next()).await.unwrap().unwrap().body() != "end" {
        count += 1;
    }
    while let Ok(Some(_)) = timeout(Duration::from_millis(500), messages.next()).await {
        count += 1;
    }
    count
}

fn rabbitmq() -> String {
    std::env::var("STOMP_RABBITMQ").expect("STOMP_RABBITMQ")
}

fn host_and_port(url: &str) -> String {
    url.parse::<Address>().unwrap().to_string()
}
