//! Tests when a client requests the acknowledgement, with real sockets and a virtual clock.

use core::cell::{Cell, RefCell};
use core::time::Duration;
use std::io::{self, Read};
use std::sync::mpsc;

use stomp_test::HANG_TIMEOUT;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::advance;

use crate::{Client, Config, Profile};

const ACTIVEMQ: &str = "ActiveMQ/5.17.2";
const TICK: Duration = Duration::from_millis(1);
const ACKNOWLEDGED: [&str; 3] = ["get", "set", "clear"];
const NO_CALLS: [&str; 0] = [];

thread_local! {
    static CALLS: RefCell<Vec<&'static str>> = const { RefCell::new(Vec::new()) };
    /// The value of `TCP_QUICKACK`, or `None` on a system that lacks it.
    static OPTION: Cell<Option<bool>> = const { Cell::new(Some(false)) };
}

/// Records the system calls. The kernel changes the real option by its own clock.
pub(super) struct MockSockRef(Option<bool>);

impl MockSockRef {
    pub(super) fn from(_: &TcpStream) -> Self {
        Self(OPTION.get())
    }

    pub(super) fn tcp_quickack(&self) -> io::Result<bool> {
        self.record("get")
    }

    pub(super) fn set_tcp_quickack(&self, value: bool) -> io::Result<()> {
        self.record(if value { "set" } else { "clear" }).map(drop)
    }

    fn record(&self, call: &'static str) -> io::Result<bool> {
        CALLS.with_borrow_mut(|calls| calls.push(call));
        self.0.ok_or(io::ErrorKind::Unsupported.into())
    }
}

/// Keeps the paused clock between two ticks until the result is dropped. Without a blocking task,
/// tokio would advance it whenever the test waits for a socket.
async fn hold_clock() -> mpsc::Sender<()> {
    let (guard, dropped) = mpsc::channel();
    spawn_blocking(move || dropped.recv_timeout(HANG_TIMEOUT));
    advance(TICK / 4).await;
    guard
}

async fn run_client() {
    for _ in 0..10 {
        yield_now().await;
    }
}

/// Advances the clock, and returns the system calls since the previous check.
async fn calls_after(time: Duration) -> Vec<&'static str> {
    run_client().await;
    advance(time).await;
    run_client().await;
    CALLS.take()
}

async fn listen() -> (TcpListener, Config) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("stomp://{}", listener.local_addr().unwrap());
    // A test that advances the clock in a loop must not outrun a real socket's handshake.
    (listener, Config::new(url.parse().unwrap()).connect_timeout(Duration::from_hours(24)))
}

async fn read_frame(socket: &mut TcpStream) -> String {
    let mut frame = String::new();
    while !frame.ends_with('\0') {
        frame.push(socket.read_u8().await.unwrap().into());
    }
    frame
}

/// Accepts a connection, and writes all of CONNECTED except its NUL.
async fn accept(listener: &TcpListener, server: &str) -> TcpStream {
    let (mut socket, _) = listener.accept().await.unwrap();
    socket.set_nodelay(true).unwrap();
    read_frame(&mut socket).await;
    let head = format!("CONNECTED\nversion:1.2\nserver:{server}\n\n");
    socket.write_all(head.as_bytes()).await.unwrap();
    socket
}

async fn connect(listener: &TcpListener, config: Config, server: &str) -> (Client, TcpStream) {
    let (client, socket) = tokio::join!(config.connect(), async {
        let mut socket = accept(listener, server).await;
        socket.write_u8(0).await.unwrap();
        socket
    });
    (client.unwrap(), socket)
}

/// Makes the client read a RECEIPT.
async fn confirmed_send(client: &Client, socket: &mut TcpStream) {
    let receipt = client.send("/queue/a").start().await;
    let frame = read_frame(socket).await;
    assert!(frame.starts_with("SEND\n"), "the client wrote other bytes: {frame:?}");
    let id = frame.lines().find_map(|line| line.strip_prefix("receipt:")).unwrap();
    socket.write_all(format!("RECEIPT\nreceipt-id:{id}\n\n\0").as_bytes()).await.unwrap();
    receipt.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn reads_share_one_acknowledgement_at_the_next_tick() {
    let _guard = hold_clock().await;
    let (listener, config) = listen().await;
    let (client, mut socket) = connect(&listener, config, ACTIVEMQ).await;
    for reads in [1, 5, 1] {
        for _ in 0..reads {
            confirmed_send(&client, &mut socket).await;
        }
        assert_eq!(calls_after(TICK / 2).await, NO_CALLS);
        assert_eq!(calls_after(TICK / 2).await, ACKNOWLEDGED);
        assert_eq!(calls_after(TICK * 1000).await, NO_CALLS, "the connection is idle");
    }
}

#[tokio::test(start_paused = true)]
async fn option_is_changed_only_while_the_kernel_delays_acknowledgements() {
    let _guard = hold_clock().await;
    let (listener, config) = listen().await;
    let (client, mut socket) = connect(&listener, config, ACTIVEMQ).await;
    for (option, calls) in
        [(Some(true), &["get"][..]), (None, &["get"]), (Some(false), &ACKNOWLEDGED)]
    {
        OPTION.set(option);
        confirmed_send(&client, &mut socket).await;
        assert_eq!(calls_after(TICK).await, calls, "{option:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn other_endpoints_and_the_applications_sockets_get_no_system_call() {
    let _guard = hold_clock().await;
    let (listener, config) = listen().await;
    let address = listener.local_addr().unwrap();
    for (config, server) in [
        (config.clone(), "RabbitMQ/4.2.5"),
        (config.clone(), "ActiveMQ-Artemis/2.44.0"),
        (config.clone(), "unknown"),
        (config.clone().profile(Profile::Spring).receipts(true), ACTIVEMQ),
        (config.connector(move |_| TcpStream::connect(address)), ACTIVEMQ),
    ] {
        let (client, mut socket) = connect(&listener, config, server).await;
        confirmed_send(&client, &mut socket).await;
        assert_eq!(calls_after(TICK).await, NO_CALLS, "{server}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_connection_waits_for_its_own_connected_frame() {
    let _guard = hold_clock().await;
    let (listener, config) = listen().await;
    let (client, mut socket) = connect(&listener, config, ACTIVEMQ).await;
    for (server, calls) in
        [(ACTIVEMQ, &ACKNOWLEDGED[..]), ("RabbitMQ/4.2.5", &[]), (ACTIVEMQ, &ACKNOWLEDGED)]
    {
        drop(socket);
        // The clock has to pass the delay of the reconnect.
        let pass_time = async {
            loop {
                advance(TICK).await;
            }
        };
        socket = tokio::select! {
            socket = accept(&listener, server) => socket,
            never = pass_time => never,
        };
        assert_eq!(calls_after(TICK).await, NO_CALLS, "CONNECTED is incomplete");
        socket.write_u8(0).await.unwrap();
        confirmed_send(&client, &mut socket).await;
        assert_eq!(calls_after(TICK).await, calls, "{server}");
    }
}

/// The last step of the connection task reads before it writes, so a panic would lose the SENDs.
#[test]
fn burst_is_written_when_the_runtime_shuts_down_before_the_tick() {
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    let (_client, mut socket) = runtime.block_on(async {
        let _guard = hold_clock().await;
        let (listener, config) = listen().await;
        let (client, mut socket) = connect(&listener, config, ACTIVEMQ).await;
        confirmed_send(&client, &mut socket).await;
        for _ in 0..40 {
            client.send("/queue/a").no_receipt().await.unwrap();
        }
        (client, socket.into_std().unwrap())
    });
    drop(runtime);
    socket.set_nonblocking(false).unwrap();
    let mut written = String::new();
    socket.read_to_string(&mut written).unwrap();
    assert_eq!(written.matches("SEND\n").count(), 40);
}
