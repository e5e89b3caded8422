//! Runs the programs of the README and of the guide's recipes.
//!
//! The ignored tests need the servers that `tests/interop/run` starts. Cargo builds the examples for a plain
//! `cargo test`; with `--test readme`, run `cargo build --workspace --examples` first.

#![expect(clippy::unwrap_used, reason = "a test may panic where it sets things up")]

#[path = "readme/backlog.rs"]
mod backlog;
#[path = "readme/connecting.rs"]
mod connecting;
#[path = "readme/durable.rs"]
mod durable;
#[expect(dead_code, reason = "`main` runs as a process")]
#[path = "../examples/last_job.rs"]
mod last_job;
#[path = "readme/outages.rs"]
mod outages;
#[expect(dead_code, reason = "`main` runs as a process")]
#[path = "../examples/rabbitmq_stream.rs"]
mod rabbitmq_stream;
#[expect(dead_code, reason = "`main` runs as a process")]
#[path = "../examples/refused_login.rs"]
mod refused_login;
#[path = "readme/replaying.rs"]
mod replaying;
#[path = "readme/stopping.rs"]
mod stopping;
#[expect(dead_code, reason = "`main` runs as a process")]
#[path = "../examples/worker.rs"]
mod worker;

use core::time::Duration;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag, TextMergeStream};
use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Address, Protocol};
use stomp_proto::Limits;
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{
    Backoff, Client, Config, ConnectionEvent, Message, Profile, SendError, Subscription,
    WorkerError, testing,
};
use tokio::io::{
    AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional, duplex,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::sleep;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Fails a test that hangs.
async fn with_timeout<T>(test: impl Future<Output = T>) -> T {
    tokio::time::timeout(HANG_TIMEOUT, test).await.unwrap()
}

/// Returns a configuration whose timeouts of CONNECT and DISCONNECT a busy machine cannot exceed.
fn config_for(url: &str) -> Config {
    let limits = Limits { disconnect_timeout: HANG_TIMEOUT, ..Limits::CLIENT };
    Config::new(url.parse().unwrap()).connect_timeout(HANG_TIMEOUT).limits(limits)
}

async fn connect(url: &str) -> Client {
    config_for(url).connect().await.unwrap()
}

/// Receives a message and acknowledges it.
async fn take(subscription: &mut Subscription) -> Message {
    let message = with_timeout(subscription.recv()).await.unwrap();
    message.ack().await.unwrap();
    message
}

/// Starts stomp-broker in this process, and returns its address.
async fn start_broker() -> SocketAddr {
    let addresses = [Address { protocol: Protocol::Tcp, address: "127.0.0.1:0".to_owned() }];
    let backend = Memory::new(MemoryLimits::default());
    let broker = stomp_broker::Broker::bind(stomp_broker::Config::default(), backend, &addresses);
    let broker = broker.await.unwrap();
    let (_, address) = broker.addresses().next().unwrap();
    tokio::spawn(broker.run(core::future::pending()));
    address
}

fn local_url(address: SocketAddr) -> String {
    format!("stomp://guest:guest@{address}")
}

/// Forwards connections to `broker`. Aborting it closes them and the port, as a crash would.
async fn proxy(listener: TcpListener, broker: SocketAddr) {
    let mut connections = JoinSet::new();
    while let Ok((mut client, _)) = listener.accept().await {
        connections.spawn(async move {
            let mut broker = TcpStream::connect(broker).await.unwrap();
            // macOS refuses this if the client has already reset its connection.
            let _ = client.set_nodelay(true);
            broker.set_nodelay(true).unwrap();
            drop(copy_bidirectional(&mut client, &mut broker).await);
        });
    }
}

/// Waits until a port is free. A dropped listener stays open while another test starts a process.
async fn listen_again(address: SocketAddr) -> TcpListener {
    loop {
        match TcpListener::bind(address).await {
            Ok(listener) => return listener,
            Err(error) => assert_eq!(error.kind(), ErrorKind::AddrInUse),
        }
        sleep(Duration::from_millis(10)).await;
    }
}

/// Reads a frame that starts with `command`, and writes `reply`.
async fn answer(socket: &mut TcpStream, command: &str, reply: &str) {
    let mut frame = Vec::new();
    while let byte @ 1.. = socket.read_u8().await.unwrap() {
        frame.push(byte);
    }
    assert!(frame.trim_ascii_start().starts_with(command.as_bytes()), "{}", frame.escape_ascii());
    socket.write_all(reply.as_bytes()).await.unwrap();
}

const PAGES: [&str; 2] = [include_str!("../README.md"), include_str!("../src/guide/guide.md")];

fn example_files() -> impl Iterator<Item = PathBuf> {
    stomp_test::folder::entries(Path::new(env!("CARGO_MANIFEST_DIR")).join("examples"))
}

#[test]
fn the_pages_show_the_examples_verbatim() {
    let mut examples = Vec::<String>::new();
    for file in example_files() {
        // The pages omit lint attributes.
        let source = std::fs::read_to_string(file).unwrap();
        examples
            .push(source.split_inclusive('\n').filter(|line| !line.starts_with("#![")).collect());
    }
    let mut shown = 0;
    let mut events = TextMergeStream::new(PAGES.into_iter().flat_map(Parser::new));
    while let Some(event) = events.next() {
        // The other blocks run as doc tests.
        let is_copy = matches!(event, Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(info)))
            if info.starts_with("rust,"));
        if is_copy {
            let Some(Event::Text(code)) = events.next() else { panic!("a program is empty") };
            assert!(examples.iter().any(|example| example.contains(&*code)), "{code}");
            shown += 1;
        }
    }
    assert_eq!(shown, 2);
}

#[test]
fn the_pages_name_every_example() {
    for file in example_files() {
        let name = file.file_name().unwrap().to_str().unwrap();
        let spellings = [format!("`{name}`"), format!("examples/{name}")];
        let is_named = PAGES.iter().any(|page| spellings.iter().any(|text| page.contains(text)));
        assert!(is_named, "{name}");
    }
}

fn example(name: &str, url: &str) -> Command {
    stomp_test::open_files::raise_limit();
    let test = std::env::current_exe().unwrap();
    let mut folders = test.ancestors().map(|folder| folder.join("examples"));
    let mut command = Command::new(folders.find(|folder| folder.is_dir()).unwrap().join(name));
    // The log would go to the standard output, which the tests read.
    command.arg(url).env("RUST_LOG", "off").kill_on_drop(true);
    command
}

async fn assert_prints(name: &str, url: &str, bodies: &[&str]) {
    let output = with_timeout(example(name, url).output()).await.unwrap();
    assert!(output.status.success(), "{output:?}");
    let expected: Vec<_> = bodies.iter().map(|body| format!("b{body:?}")).collect();
    assert_eq!(String::from_utf8(output.stdout).unwrap().lines().collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn the_first_program_receives_its_greeting() {
    let url = local_url(start_broker().await);
    assert_prints("greet", &url, &["hello"]).await;
    let client = connect(&url).await;
    assert_eq!(remaining_jobs(&client, "/queue/greetings").await, [""; 0]);
}

#[tokio::test]
async fn the_recipe_for_a_refused_login_prints_each_message() {
    let url = local_url(start_broker().await);
    let client = connect(&url).await;
    send_jobs(&client, "/queue/news", &["one", "two"]).await;
    let mut program = example("refused_login", &url).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(program.stdout.take().unwrap()).lines();
    for expected in [r#"b"one""#, r#"b"two""#] {
        assert_eq!(with_timeout(lines.next_line()).await.unwrap().as_deref(), Some(expected));
    }
}

#[tokio::test]
async fn the_recipe_stops_at_a_refused_login_but_not_at_an_outage() {
    // The texts of RabbitMQ, stomp-broker, ActiveMQ and Artemis.
    tokio::join!(
        assert_recipe_stops_at("Bad CONNECT", "Access refused for user 'guest'"),
        assert_recipe_stops_at("Bad CONNECT", "access refused\n"),
        assert_recipe_stops_at("User name [guest] or password is invalid.", ""),
        assert_recipe_stops_at(
            "Security Error occurred: User name [guest] or password is invalid",
            ""
        ),
    );
}

async fn assert_recipe_stops_at(refusal: &str, explanation: &str) {
    with_timeout(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("stomp://{}/v", listener.local_addr().unwrap());
        let mut program = example("refused_login", &url);
        let (output, ()) = tokio::join!(program.output(), async {
            let (mut socket, _) = listener.accept().await.unwrap();
            answer(&mut socket, "CONNECT", "CONNECTED\nversion:1.2\n\n\0").await;
            answer(&mut socket, "SUBSCRIBE", "RECEIPT\nreceipt-id:1\n\n\0").await;
            drop(socket);
            for (text, body) in [
                ("Processing error", ""),
                ("broker is unavailable", ""),
                // RabbitMQ and stomp-broker at a connection limit.
                ("Bad CONNECT", "Virtual host 'v' access denied"),
                ("Bad CONNECT", "connection limit of RabbitMQ is reached\n"),
                (refusal, explanation),
            ] {
                let (mut socket, _) = listener.accept().await.unwrap();
                answer(&mut socket, "CONNECT", &format!("ERROR\nmessage:{text}\n\n{body}\0")).await;
            }
        });
        let output = output.unwrap();
        assert_eq!(output.status.code(), Some(1));
        assert!(String::from_utf8(output.stderr).unwrap().contains(refusal));
    })
    .await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY"]
async fn rabbitmq_refusal_of_a_login_is_recognized() {
    assert_refused_login_is_recognized("RABBITMQ").await;
    assert_refused_login_is_recognized("GATEWAY").await;
}

#[tokio::test]
#[ignore = "needs STOMP_ARTEMIS"]
async fn artemis_refusal_of_a_login_is_recognized() {
    assert_refused_login_is_recognized("ARTEMIS").await;
}

async fn assert_refused_login_is_recognized(server: &str) {
    let url = url(server).replace(":guest@", ":revoked@");
    let client = config_for(&url).connect_in_background();
    with_timeout(client.watch().wait_for(refused_login::login_is_refused)).await.unwrap();
}

#[tokio::test]
async fn the_worker_survives_broker_restarts() {
    with_timeout(async {
        let broker = start_broker().await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut running = tokio::spawn(proxy(listener, broker));
        let mut worker = example("worker", &local_url(address)).spawn().unwrap();
        let backoff = Backoff { first: Duration::from_millis(5), ..Backoff::default() };
        let config = config_for(&local_url(address)).backoff(backoff);
        let client: Client = config.connect().await.unwrap();
        let mut results = client.subscribe("/queue/results").await.unwrap();
        let mut events = client.events();
        for job in ["one", "two", "three"] {
            client.send("/queue/jobs").body(job).await.unwrap();
            // A job whose ACK was lost is redelivered, so its result can arrive twice.
            while take(&mut results).await.body() != &job.to_ascii_uppercase() {}
            running.abort();
            running.await.unwrap_err();
            let is_lost = |event| matches!(event, ConnectionEvent::Disconnected { .. });
            while !is_lost(events.recv().await.unwrap()) {}
            running = tokio::spawn(proxy(listen_again(address).await, broker));
        }
        assert_eq!(worker.try_wait().unwrap(), None, "the worker has exited");
        worker.kill().await.unwrap();
    })
    .await;
}

/// Runs the README's worker until it fails.
async fn run_worker(config: Config) -> Result<(), BoxError> {
    worker::work(config, "/queue/jobs", core::future::pending::<()>()).await
}

#[tokio::test(start_paused = true)]
async fn the_worker_finishes_all_jobs_after_a_long_outage() {
    for fault in [testing::Broker::stop, testing::Broker::pause] {
        let broker = testing::Broker::new();
        (0..100).for_each(|_| broker.put("/queue/jobs", "job"));
        tokio::spawn(run_worker(broker.config().receipt_timeout(Duration::from_secs(30))));
        sleep(Duration::from_millis(250)).await;
        fault(&broker);
        sleep(Duration::from_mins(20)).await;
        broker.start();
        sleep(Duration::from_secs(60)).await;
        assert_eq!(broker.waiting("/queue/jobs") + broker.unacknowledged("/queue/jobs"), 0);
        assert!(broker.waiting("/queue/results") >= 100);
        assert_eq!(broker.waiting("/queue/jobs.failed"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_worker_moves_a_job_with_a_rejected_result_or_exits_without_losing_it() {
    // Behind Spring's relay it waits for the receipt too.
    for config in [|config| config, |config: Config| config.profile(Profile::Spring)] {
        let broker = testing::Broker::new();
        broker.refuse("/queue/results");
        broker.put("/queue/jobs", "first");
        let worker = tokio::spawn(run_worker(config(broker.config())));
        sleep(Duration::from_secs(60)).await;
        assert_eq!([broker.waiting("/queue/jobs.failed"), broker.waiting("/queue/jobs")], [1, 0]);
        let client = broker.config().connect().await.unwrap();
        assert_eq!(client.request("/queue/jobs", "a").await.unwrap().body(), "A");

        broker.refuse("/queue/jobs.failed");
        broker.put("/queue/jobs", "second");
        assert!(with_timeout(worker).await.unwrap().is_err());
        sleep(Duration::from_secs(1)).await;
        assert_eq!([broker.waiting("/queue/jobs.failed"), broker.waiting("/queue/jobs")], [1, 1]);
    }
}

fn url(server: &str) -> String {
    std::env::var(format!("STOMP_{server}")).unwrap()
}

#[tokio::test]
#[ignore = "needs STOMP_SPRING"]
async fn spring_recipe() {
    assert_prints("spring", &url("SPRING"), &["hello Rust"]).await;
}

#[tokio::test]
#[ignore = "needs STOMP_ARTEMIS"]
async fn artemis_recipe() {
    assert_prints("queue", &url("ARTEMIS"), &["order 1"]).await;
    backlog::assert_keeps_a_backlog("queue", &url("ARTEMIS"), "/queue/orders", "order 1").await;
}

#[tokio::test]
#[ignore = "needs STOMP_ACTIVEMQ"]
async fn activemq_recipe() {
    let client = connect(&url("ACTIVEMQ")).await;
    for _ in 0..2 {
        assert_prints("activemq", &url("ACTIVEMQ"), &["headline"]).await;
        // The second run would print this if the subscription still existed.
        client.send("/topic/news").header("persistent", "true").body("late").await.unwrap();
    }
    backlog::assert_durable_recipe_resumes(&url("ACTIVEMQ")).await;
}

#[tokio::test]
#[ignore = "needs STOMP_ACTIVEMQ"]
async fn activemq_worker_survives_a_requester_that_has_left() {
    with_timeout(async {
        let client = connect(&url("ACTIVEMQ")).await;
        let deleted = "/remote-temp-queue/ID:gone:1";
        client.send("/queue/jobs").header("reply-to", deleted).body("old").await.unwrap();
        let _worker = example("worker", &url("ACTIVEMQ")).spawn().unwrap();
        let reply = client.request("/queue/jobs", "new").timeout(HANG_TIMEOUT).await.unwrap();
        assert_eq!(reply.body(), "NEW");
        assert_eq!(remaining_jobs(&client, "/queue/jobs.failed").await, [""; 0]);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn rabbitmq_recipes() {
    assert_prints("queue", &url("RABBITMQ"), &["order 1"]).await;
    assert_prints("rabbitmq_stream", &url("RABBITMQ"), &["one", "two"]).await;
}

/// Connects through a relay that drops the connection whenever `cut` is notified.
async fn connect_with_cuts(url: &str, cut: Arc<Notify>) -> Client {
    let connect = config_for(url).connect_with(move |address| {
        let cut = Arc::clone(&cut);
        async move {
            let mut socket = TcpStream::connect((address.host(), address.port())).await?;
            let (mut relay, stream) = duplex(4096);
            tokio::spawn(async move {
                tokio::select! {
                    _ = copy_bidirectional(&mut socket, &mut relay) => {}
                    () = cut.notified() => {}
                }
            });
            Ok(stream)
        }
    });
    connect.await.unwrap()
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ"]
async fn rabbitmq_stream_resumes_without_gaps_or_duplicates() {
    with_timeout(async {
        let (queue, cut) = (format!("/queue/log-{}", fastrand::u64(..)), Arc::new(Notify::new()));
        let client = connect_with_cuts(&url("RABBITMQ"), Arc::clone(&cut)).await;
        let sent: Vec<_> = (0..1000).map(|number| number.to_string()).collect();
        for body in sent.clone() {
            drop(client.send(&queue).header("x-queue-type", "stream").body(body).start().await);
        }
        client.send(&queue).body("end").await.unwrap();
        let mut received = Vec::new();
        let process = |message: &Message| {
            received.push(message.body().clone());
            if received.len() % 200 == 1 {
                cut.notify_waiters();
            }
        };
        rabbitmq_stream::read(&client, &format!("/amq{queue}"), process).await.unwrap();
        assert_eq!(received, sent);
        assert!(client.state().sessions > 3);
    })
    .await;
}

async fn send_jobs(client: &Client, queue: &str, jobs: &[&'static str]) {
    for job in jobs {
        client.send(queue).body(*job).await.unwrap();
    }
}

/// Consumes a queue up to a marker, and returns the bodies before it.
async fn remaining_jobs(client: &Client, queue: &str) -> Vec<bytes::Bytes> {
    let mut jobs = client.subscribe(queue).await.unwrap();
    send_jobs(client, queue, &["marker"]).await;
    let mut bodies = Vec::new();
    loop {
        let job = take(&mut jobs).await;
        if job.body() == "marker" {
            jobs.unsubscribe().await.unwrap();
            return bodies;
        }
        bodies.push(job.body().clone());
    }
}

#[tokio::test]
async fn stopping_after_a_job_strands_none_in_memory() {
    assert_stopping_strands_no_job(&local_url(start_broker().await), "classic").await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY"]
async fn stopping_after_a_job_strands_none_in_rabbitmq() {
    for server in ["RABBITMQ", "GATEWAY"] {
        for kind in ["classic", "quorum"] {
            assert_stopping_strands_no_job(&url(server), kind).await;
        }
    }
}

/// Two workers stay connected, and subscribe anew for each job.
async fn assert_stopping_strands_no_job(url: &str, kind: &str) {
    const JOBS: [&str; 8] = ["0", "1", "2", "3", "4", "5", "6", "7"];
    assert_prints("last_job", url, &["task 1"]).await;
    with_timeout(async {
        let name = format!("/queue/last-job-{}", fastrand::u64(..));
        let queue = format!("/amq{name}");
        let client = connect(url).await;
        let declare = client.subscribe(name).header("x-queue-type", kind);
        declare.await.unwrap().unsubscribe().await.unwrap();
        send_jobs(&client, &queue, &JOBS).await;

        let workers = [connect(url).await, connect(url).await];
        for round in JOBS.chunks(2) {
            let mut busy = Vec::new();
            for (worker, expected) in workers.iter().zip(round) {
                let mut jobs = last_job::subscribe(worker, &queue).await.unwrap();
                let job = jobs.recv().await.unwrap();
                assert_eq!(job.body(), expected, "{url} {kind}");
                // A job that was returned once would be stranded the next time.
                assert_ne!(job.header("redelivered").as_deref(), Some("true"), "{url} {kind}");
                busy.push((worker, jobs, job));
            }
            for (worker, jobs, job) in busy {
                last_job::stop_after(worker, jobs, &job).await.unwrap();
            }
        }
        for worker in workers {
            assert_eq!(worker.state().sessions, 1);
            worker.disconnect().await;
        }
        assert_eq!(remaining_jobs(&client, &queue).await, [""; 0], "{url} {kind}");
    })
    .await;
}

#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY, and the queues of tests/interop"]
async fn stopping_after_a_job_lets_the_standby_continue_in_order() {
    for server in ["RABBITMQ", "GATEWAY"] {
        for kind in ["classic", "quorum"] {
            // stomp-broker treats a quorum queue differently once it has seen a redelivery.
            for redelivers in [false, true] {
                let queue = format!("/amq/queue/single-active-{kind}");
                with_timeout(assert_standby_continues(&url(server), &queue, redelivers)).await;
            }
        }
    }
}

async fn assert_standby_continues(url: &str, queue: &str, redelivers: bool) {
    let active = connect(url).await;
    let standby = connect(url).await;
    let mut jobs = last_job::subscribe(&active, queue).await.unwrap();
    send_jobs(&active, queue, &["0"]).await;
    let mut job = jobs.recv().await.unwrap();
    if redelivers {
        job.nack().await.unwrap();
        job = jobs.recv().await.unwrap();
    }
    send_jobs(&active, queue, &["1", "2", "3"]).await;
    let mut later = standby.subscribe(queue).await.unwrap();

    last_job::stop_after(&active, jobs, &job).await.unwrap();
    active.disconnect().await;
    for expected in ["1", "2", "3"] {
        assert_eq!(take(&mut later).await.body(), expected, "{url} {queue}");
    }
    later.unsubscribe().await.unwrap();
    assert_eq!(remaining_jobs(&standby, queue).await, [""; 0], "{url} {queue}");
    standby.disconnect().await;
}

/// In the virtual host `full-queues`, both of the worker's output queues hold one message.
#[tokio::test]
#[ignore = "needs STOMP_RABBITMQ and STOMP_GATEWAY, and the policies of tests/interop"]
async fn the_worker_loses_no_job_when_its_output_queues_are_full() {
    assert_worker_waits_for_free_space(&url("RABBITMQ").replace("%2F", "full-queues")).await;
    // Each job fails for good: RabbitMQ's because it is not UTF-8, and the others because stomp-broker
    // refuses their results with an ERROR. Only one dead letter fits.
    for (server, jobs) in [("RABBITMQ", [b"\xffa", b"\xffb"]), ("GATEWAY", [b"ja", b"jb"])] {
        let url = url(server).replace("%2F", "full-queues");
        let client = connect(&url).await;
        send_jobs(&client, "/queue/results", &["earlier"]).await;
        for job in jobs {
            client.send("/queue/jobs").body(&job[..]).await.unwrap();
        }
        let error = with_timeout(run_worker(config_for(&url))).await.unwrap_err();
        match (server, error.downcast_ref::<WorkerError<BoxError>>()) {
            (
                "RABBITMQ",
                Some(WorkerError::DeadLetter { forward: SendError::Unknown { .. }, .. }),
            )
            | (
                "GATEWAY",
                Some(WorkerError::DeadLetter { forward: SendError::Rejected { .. }, .. }),
            ) => {}
            _ => panic!("{server}: {error}"),
        }
        let mut bodies = Vec::new();
        for queue in ["results", "jobs.failed", "jobs"] {
            let mut messages = client.subscribe(format!("/queue/{queue}")).await.unwrap();
            bodies.push(take(&mut messages).await.body().clone());
            messages.unsubscribe().await.unwrap();
        }
        bodies.sort();
        assert_eq!(bodies, [&b"earlier"[..], jobs[0], jobs[1]], "{server}");
        client.disconnect().await;
    }
}

/// RabbitMQ refuses a result for a full queue without an ERROR, so the worker retries its job.
async fn assert_worker_waits_for_free_space(url: &str) {
    let client = connect(url).await;
    send_jobs(&client, "/queue/results", &["earlier"]).await;
    send_jobs(&client, "/queue/jobs", &["one"]).await;
    let free_space = async {
        // Five attempts would have ended by now.
        sleep(Duration::from_secs(5)).await;
        let mut results = client.subscribe("/queue/results").await.unwrap();
        for expected in ["earlier", "ONE"] {
            assert_eq!(take(&mut results).await.body(), expected);
        }
        results.unsubscribe().await.unwrap();
    };
    worker::work(config_for(url), "/queue/jobs", free_space).await.unwrap();
    assert_eq!(remaining_jobs(&client, "/queue/jobs").await, [""; 0]);
    client.disconnect().await;
}
