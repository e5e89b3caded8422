//! All three crates read the input of a socket that was reset before they set its options.
//!
//! Linux accepts options on such a socket. This program replaces the C library's `setsockopt` with one
//! that refuses them, as macOS and FreeBSD do.

#![cfg(test)]
#![cfg(all(target_os = "linux", target_env = "gnu"))]

use core::cell::Cell;
use core::ffi::{c_char, c_int, c_short, c_ulong, c_void};
use core::future::pending;
use core::net::SocketAddr;
use core::time::Duration;
use std::io::{self, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsRawFd, RawFd};
use std::time::Instant;

use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Address, Broker, Protocol};
use stomp_proto::client::Event;
use stomp_proto::{Client, ClientConfig, blocking};
use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::{CloseKind, SessionStage, close_as, play, sockets};
use stomp_tokio::{Config, Driver};
use tokio::time::timeout;

const EPERM: c_int = 1;
const EINVAL: c_int = 22;
const ECONNRESET: c_int = 104;
/// The errors of macOS and FreeBSD.
const REFUSALS: [c_int; 2] = [EINVAL, ECONNRESET];

const ERROR: &str = "ERROR\nmessage:too many connections\n\n\0";
const REASON: &str = r#"broker reported "too many connections""#;

#[test]
fn blocking_driver_reports_the_last_error() {
    for refusal in REFUSALS {
        for driver in blocking_drivers(refusal) {
            let mut driver = driver.unwrap();
            assert_has_reason(driver.next_event());
            assert!(driver.next_event().is_none());
        }
    }
}

#[tokio::test]
async fn tokio_driver_reports_the_last_error() {
    for refusal in REFUSALS {
        let client = Client::new(ClientConfig::new("/"), tokio::time::Instant::now()).unwrap();
        let socket = register(reset_socket(refusal));
        socket.readable().await.unwrap();
        let mut driver = Driver::tcp(client, socket).unwrap();
        assert_has_reason(driver.next_event().await);
        assert!(driver.next_event().await.is_none());
    }
}

#[tokio::test]
async fn connect_reports_the_last_error() {
    for refusal in REFUSALS {
        let error = connect_error(refusal).await;
        assert!(error.contains("too many connections"), "{error}");
    }
}

#[tokio::test]
async fn wait_for_broker_tries_again() {
    for refusal in REFUSALS {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let config = Config::recommended(address_of(listener.local_addr().unwrap()));
        before_next_option(refusal, move || {
            reset(listener.accept().unwrap().0, "");
            std::thread::spawn(move || {
                let (mut socket, _) = listener.accept().unwrap();
                play(&mut socket, SessionStage::Connected).unwrap();
                io::copy(&mut socket, &mut io::sink())
            });
        });
        timeout(HANG_TIMEOUT, config.connect()).await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn broker_stores_the_last_message() {
    let addresses = [Address { protocol: Protocol::Tcp, address: "127.0.0.1:0".into() }];
    let backend = Memory::new(MemoryLimits::default());
    let broker = Broker::bind(stomp_broker::Config::default(), backend, &addresses).await.unwrap();
    let broker = broker.tcp_keepalive(Duration::from_secs(60)).unwrap();
    let (_, address) = broker.addresses().next().unwrap();
    tokio::spawn(broker.run(pending()));
    let reader =
        Config::new(address_of(address)).connect_timeout(HANG_TIMEOUT).connect().await.unwrap();
    let mut messages = reader.subscribe("/queue/a").ack_on_take().await.unwrap();
    for refusal in REFUSALS {
        let sender = TcpStream::connect(address).unwrap();
        let frames = "CONNECT\n\n\0SEND\ndestination:/queue/a\n\nlast\0";
        before_next_option(refusal, || reset(sender, frames));
        let message = timeout(HANG_TIMEOUT, messages.recv()).await.unwrap().unwrap();
        assert_eq!(message.body(), "last");
        message.ack().await.unwrap();
    }
}

#[tokio::test]
async fn other_errors_are_returned() {
    for driver in blocking_drivers(EPERM) {
        assert_eq!(driver.unwrap_err().raw_os_error(), Some(EPERM));
    }
    let result = stomp_tokio::transport::configure_tcp(&register(reset_socket(EPERM)));
    assert_eq!(result.unwrap_err().raw_os_error(), Some(EPERM));
    let error = connect_error(EPERM).await;
    assert!(error.contains("PermissionDenied"), "{error}");
}

/// Calls each constructor with a socket that was reset.
fn blocking_drivers(refusal: c_int) -> [io::Result<blocking::Driver<Client>>; 2] {
    let client = || Client::new(ClientConfig::new("/"), Instant::now()).unwrap();
    [
        blocking::Driver::new(client(), reset_socket(refusal)),
        blocking::Driver::with_stream(client(), reset_socket(refusal), Ok, |_| {}),
    ]
}

/// Connects to a broker that sends an ERROR and resets the connection.
async fn connect_error(refusal: c_int) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let config = Config::new(address_of(listener.local_addr().unwrap()));
    before_next_option(refusal, move || reset(listener.accept().unwrap().0, ERROR));
    let error = config.connect_timeout(HANG_TIMEOUT).connect().await.unwrap_err();
    format!("{error}: {error:?}")
}

#[track_caller]
fn assert_has_reason(event: Option<Event>) {
    let Some(Event::Closed(reason)) = event else { panic!("{event:?}") };
    assert_eq!(reason.to_string(), REASON);
}

fn address_of(broker: SocketAddr) -> stomp_tokio::Address {
    format!("stomp://{broker}").parse().unwrap()
}

fn register(socket: TcpStream) -> tokio::net::TcpStream {
    socket.set_nonblocking(true).unwrap();
    tokio::net::TcpStream::from_std(socket).unwrap()
}

/// Returns a socket that has received an ERROR and a reset.
fn reset_socket(refusal: c_int) -> TcpStream {
    REFUSAL.set(refusal);
    let (near, far) = sockets();
    reset(far, ERROR);
    assert!(wait_for_reset(near.as_raw_fd(), HANG_TIMEOUT));
    near
}

fn reset(mut socket: TcpStream, last_frames: &str) {
    socket.write_all(last_frames.as_bytes()).unwrap();
    close_as(socket, CloseKind::Reset).unwrap();
}

/// Makes this thread's next `setsockopt` run `peer` and wait for its reset. A peer on another thread
/// could reset too late, or so early that `connect` fails.
fn before_next_option(refusal: c_int, peer: impl FnOnce() + 'static) {
    REFUSAL.set(refusal);
    PEER.set(Some(Box::new(peer)));
}

// Each test has its own thread, which also runs its tasks.
thread_local! {
    static REFUSAL: Cell<c_int> = const { Cell::new(EINVAL) };
    static PEER: Cell<Option<Box<dyn FnOnce()>>> = const { Cell::new(None) };
}

#[repr(C)]
struct PollFd {
    fd: RawFd,
    events: c_short,
    revents: c_short,
}

type SetOption = unsafe extern "C" fn(RawFd, c_int, c_int, *const c_void, u32) -> c_int;

unsafe extern "C" {
    fn poll(fds: *mut PollFd, count: c_ulong, milliseconds: c_int) -> c_int;
    fn dlsym(handle: isize, name: *const c_char) -> Option<SetOption>;
    fn __errno_location() -> *mut c_int;
}

/// Returns whether the socket has been reset. Unlike a read, this leaves its input and its error.
fn wait_for_reset(fd: RawFd, limit: Duration) -> bool {
    const POLLERR: c_short = 8;
    let mut state = PollFd { fd, events: 0, revents: 0 };
    // SAFETY: the pointer is valid for one element.
    unsafe { poll(&raw mut state, 1, limit.as_millis().try_into().unwrap()) };
    state.revents & POLLERR != 0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn setsockopt(
    fd: RawFd,
    level: c_int,
    name: c_int,
    value: *const c_void,
    len: u32,
) -> c_int {
    const RTLD_NEXT: isize = -1;
    if let Some(peer) = PEER.take() {
        peer();
        assert!(wait_for_reset(fd, HANG_TIMEOUT));
    }
    if wait_for_reset(fd, Duration::ZERO) {
        // SAFETY: the address of this thread's `errno` is always valid.
        unsafe { *__errno_location() = REFUSAL.get() };
        return -1;
    }
    // SAFETY: the C library's function has this signature, and gets the caller's arguments.
    unsafe { dlsym(RTLD_NEXT, c"setsockopt".as_ptr()).unwrap()(fd, level, name, value, len) }
}
