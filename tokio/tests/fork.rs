//! A daemon that forks after it has used a client outside tokio.
//!
//! This is a program of its own, because a child inherits the locks that other tests hold. macOS does
//! not support a fork of a process with threads.

#![cfg(test)]
#![cfg(target_os = "linux")]

use std::io::{BufReader, Write};
use std::net::TcpListener;
use std::panic::catch_unwind;
use std::thread;

use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::read_frame;
use stomp_tokio::Config;

unsafe extern "C" {
    fn fork() -> i32;
    fn waitpid(process: i32, status: &mut i32, options: i32) -> i32;
    safe fn alarm(seconds: u32) -> u32;
    safe fn _exit(status: i32) -> !;
}

/// Connects, and then forks a child that does the same, until `generations` have done so.
fn connect_and_fork(config: &Config, generations: u32) {
    futures_executor::block_on(async {
        config.clone().connect().await.unwrap().disconnect().await;
    });
    if generations == 1 {
        return;
    }
    // SAFETY: The other threads are idle, and the child never returns to the test harness.
    let child = unsafe { fork() };
    assert!(child >= 0);
    if child == 0 {
        alarm(HANG_TIMEOUT.as_secs().try_into().unwrap());
        let config = std::panic::AssertUnwindSafe(config);
        _exit(catch_unwind(move || connect_and_fork(&config, generations - 1)).is_err().into());
    }
    let mut status = 0;
    // SAFETY: It only writes to `status`.
    assert_eq!(unsafe { waitpid(child, &mut status, 0) }, child);
    assert_eq!(status, 0);
}

#[test]
fn child_and_grandchild_connect() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("stomp://{}", listener.local_addr().unwrap());
    let server = thread::spawn(move || {
        for socket in listener.incoming().take(4) {
            let mut socket = BufReader::new(socket.unwrap());
            read_frame(&mut socket).unwrap();
            socket.get_mut().write_all(b"CONNECTED\nversion:1.2\n\n\0").unwrap();
            read_frame(&mut socket).unwrap();
        }
    });
    let config = Config::new(url.parse().unwrap()).connect_timeout(HANG_TIMEOUT);
    connect_and_fork(&config, 3);
    // The parent's runtime still works.
    connect_and_fork(&config, 1);
    server.join().unwrap();
}
