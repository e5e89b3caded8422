//! The client with an async task, against a scripted broker.

use std::io::{self, Write};

use stomp_test::peer::read_frame;

use crate::launch;

#[test]
fn task_wakes_an_idle_driver_until_an_error_ends_the_session() {
    let (program, mut socket) = launch::client(env!("CARGO_BIN_EXE_tasks"));
    assert!(read_frame(&mut socket).unwrap().starts_with("CONNECT\n"));
    socket.write_all(b"CONNECTED\nversion:1.2\n\n\0").unwrap();

    // The broker is silent, so only the waker can make the driver send the later messages.
    for _ in 0..5 {
        let frame = read_frame(&mut socket).unwrap();
        assert_eq!(frame, "SEND\ndestination:/topic/clock\ncontent-length:4\n\ntick");
    }

    socket.write_all(b"ERROR\nmessage:enough\n\n\0").unwrap();
    // Unread input would turn the close into a reset.
    io::copy(&mut socket, &mut io::sink()).unwrap();
    drop(socket);
    let end = program.end();
    assert_eq!((end.status, end.stderr.as_str()), (Some(0), ""));
    assert_eq!(end.stdout, [r#"broker reported "enough""#]);
}
