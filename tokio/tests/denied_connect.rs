//! EPERM from `connect` is an outage, unlike other errors of the kind `PermissionDenied`.
//!
//! A filter that causes EPERM needs privileges, so this program replaces the C library's `connect`.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test may panic where it sets things up")]

#[expect(dead_code, reason = "the suite `readme` runs `main`")]
#[path = "../examples/refused_login.rs"]
mod refused_login;

use core::cell::Cell;
use core::error::Error;
use core::ffi::{c_char, c_int, c_void};
use std::io::{self, ErrorKind};
use std::os::fd::RawFd;

use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::ClosedPort;
use stomp_tokio::{Client, Config, ConnectError, Failure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

const EPERM: c_int = 1;
const EACCES: c_int = 13;

#[tokio::test]
async fn only_eperm_changes_its_kind_and_the_cause_stays() {
    let port = ClosedPort::reserve();
    for scheme in ["stomp", "stomps", "ws", "wss"] {
        for (code, kind) in
            [(EPERM, ErrorKind::HostUnreachable), (EACCES, ErrorKind::PermissionDenied)]
        {
            NEXT_ERROR.set(Some(code));
            let config = Config::new(format!("{scheme}://{}", port.address()).parse().unwrap());
            let error = io_error(config.connect()).await;
            assert_eq!(error.kind(), kind, "{scheme}");
            let text = io::Error::from_raw_os_error(code).to_string();
            assert!(error.to_string().ends_with(&text), "{error}");
            assert!(error.source().is_none(), "{error}");
        }
    }
}

#[tokio::test]
async fn wait_for_broker_retries_after_eperm_but_not_after_eacces() {
    let (listener, config) = listen().await;
    NEXT_ERROR.set(Some(EPERM));
    let (client, _socket) = tokio::join!(config.clone().connect(), accept_session(&listener));
    client.unwrap();
    assert_eq!(NEXT_ERROR.get(), None);

    NEXT_ERROR.set(Some(EACCES));
    assert_eq!(io_error(config.connect()).await.kind(), ErrorKind::PermissionDenied);
}

#[tokio::test]
async fn recipe_does_not_take_eperm_for_a_refused_login() {
    for (code, is_refused) in [(EPERM, false), (EACCES, true)] {
        let (listener, config) = listen().await;
        let (client, socket) = tokio::join!(config.connect(), accept_session(&listener));
        let client = client.unwrap();
        NEXT_ERROR.set(Some(code));
        drop(socket);
        let mut states = client.watch();
        let failed =
            states.wait_for(|state| matches!(state.last_error, Some(Failure::Connect { .. })));
        let state = timeout(HANG_TIMEOUT, failed).await.unwrap().unwrap();
        assert_eq!(refused_login::login_is_refused(&state), is_refused, "{state:?}");
    }
}

#[tokio::test]
async fn eperm_from_the_callers_connector_is_permanent() {
    let (listener, config) = listen().await;
    let address = listener.local_addr().unwrap();
    NEXT_ERROR.set(Some(EPERM));
    let error = io_error(config.connect_with(move |_| TcpStream::connect(address))).await;
    assert_eq!(error.kind(), ErrorKind::PermissionDenied);
}

/// Returns a listener, and the configuration of a client that waits for it.
async fn listen() -> (TcpListener, Config) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("stomp://{}", listener.local_addr().unwrap()).parse().unwrap();
    (listener, Config::recommended(address).connect_timeout(HANG_TIMEOUT))
}

async fn accept_session(listener: &TcpListener) -> TcpStream {
    let (mut socket, _) = timeout(HANG_TIMEOUT, listener.accept()).await.unwrap().unwrap();
    BufReader::new(&mut socket).read_until(0, &mut Vec::new()).await.unwrap();
    socket.write_all(b"CONNECTED\nversion:1.2\n\n\0").await.unwrap();
    socket
}

async fn io_error(connecting: impl Future<Output = Result<Client, ConnectError>>) -> io::Error {
    match timeout(HANG_TIMEOUT, connecting).await.unwrap() {
        Err(ConnectError::Io(error)) => error,
        other => panic!("{other:?}"),
    }
}

// Each test has its own thread, which also runs its tasks.
thread_local! {
    static NEXT_ERROR: Cell<Option<c_int>> = const { Cell::new(None) };
}

type Connect = unsafe extern "C" fn(RawFd, *const c_void, u32) -> c_int;

unsafe extern "C" {
    fn dlsym(handle: isize, name: *const c_char) -> Option<Connect>;
    fn __errno_location() -> *mut c_int;
}

#[unsafe(no_mangle)]
unsafe extern "C" fn connect(fd: RawFd, address: *const c_void, len: u32) -> c_int {
    const RTLD_NEXT: isize = -1;
    if let Some(code) = NEXT_ERROR.take() {
        // SAFETY: the address of this thread's `errno` is always valid.
        unsafe { *__errno_location() = code };
        return -1;
    }
    // SAFETY: the C library's function has this signature, and gets the caller's arguments.
    unsafe { dlsym(RTLD_NEXT, c"connect".as_ptr()).unwrap()(fd, address, len) }
}
