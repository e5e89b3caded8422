//! The axum chat server. `tests/interop/browser/chat.py` tests its page.

use std::io::Write;
use std::net::TcpStream;
use std::process::Command;
use std::thread;
use std::time::Duration;

use stomp_test::process::Program;
use tungstenite::{ClientRequestBuilder, Message, WebSocket};

use crate::launch;

struct User(WebSocket<TcpStream>);

impl User {
    fn open(address: &str) -> Self {
        let request = ClientRequestBuilder::new(format!("ws://{address}/ws").parse().unwrap());
        let request = request.with_sub_protocol("v10.stomp").with_sub_protocol("v12.stomp");
        Self(tungstenite::client(request, launch::connect(address)).unwrap().0)
    }

    fn join(address: &str, name: &str, topic: &str) -> Self {
        let mut user = Self::open(address);
        assert!(user.log_in(name, "hush").starts_with("CONNECTED\nversion:1.2\n"));
        let reply =
            user.exchange(&format!("SUBSCRIBE\nid:0\ndestination:{topic}\nreceipt:1\n\n\0"));
        assert!(reply.starts_with("RECEIPT\n"));
        user
    }

    fn log_in(&mut self, name: &str, passcode: &str) -> String {
        self.exchange(&format!(
            "CONNECT\naccept-version:1.2\nhost:h\nlogin:{name}\npasscode:{passcode}\n\n\0"
        ))
    }

    fn exchange(&mut self, frame: &str) -> String {
        self.0.send(frame.into()).unwrap();
        self.read()
    }

    fn read(&mut self) -> String {
        let Message::Text(text) = self.0.read().unwrap() else { panic!("not a text message") };
        text.to_string()
    }
}

fn start() -> (Program, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_chat"));
    // With one thread, the result does not depend on which thread the system suspends.
    command.env("TOKIO_WORKER_THREADS", "1");
    let program = Program::run(command.arg("127.0.0.1:0").env("CHAT_PASSCODE", "hush"));
    let address = program.line().replace("listening on http://", "");
    (program, address)
}

#[test]
fn posts_reach_their_topic_with_the_login_name() {
    let (_program, address) = start();
    let [mut ann, mut bob, mut eve] = [("ann", "/tea"), ("bob", "/tea"), ("eve", "/coffee")]
        .map(|(name, topic)| User::join(&address, name, topic));
    for post in [ann.exchange("SEND\ndestination:/tea\nuser:admin\n\nhi\0"), bob.read()] {
        assert!(post.contains("\nuser:ann\n") && post.ends_with("\n\nhi\0"), "{post}");
        assert!(!post.contains("admin"), "{post}");
    }
    assert!(eve.exchange("SEND\ndestination:/coffee\n\nalone\0").ends_with("\n\nalone\0"));

    assert!(bob.exchange("UNSUBSCRIBE\nid:0\nreceipt:2\n\n\0").starts_with("RECEIPT\n"));
    ann.exchange("SEND\ndestination:/tea\n\nbye\0");
    assert!(bob.exchange("DISCONNECT\nreceipt:3\n\n\0").starts_with("RECEIPT\n"));
    assert!(bob.0.read().unwrap().is_close());
}

#[test]
fn ping_payload_is_not_stomp_input() {
    let (_program, address) = start();
    let mut user = User::open(&address);
    user.0.send(Message::Ping("ping".into())).unwrap();
    assert!(user.0.read().unwrap().is_pong());
    assert!(user.log_in("ann", "hush").starts_with("CONNECTED\n"));
}

#[test]
fn user_who_reads_no_pongs_cannot_send_endless_pings() {
    let (_program, address) = start();
    let mut user = User::join(&address, "ann", "/tea");
    let socket = user.0.get_mut();
    socket.set_write_timeout(Some(Duration::from_secs(1))).unwrap();
    // 131 MB of masked pings of 125 bytes are far more than the sockets hold.
    let pings = [&[0x89, 0xfd][..], &[0; 4 + 125]].concat().repeat(1000);
    assert!((0..1000).any(|_| socket.write_all(&pings).is_err()));
}

#[test]
fn wrong_login_gets_an_error_and_a_close() {
    let (_program, address) = start();
    for (name, passcode) in [("ann", "guess"), ("", "hush")] {
        let mut user = User::open(&address);
        assert!(user.log_in(name, passcode).starts_with("ERROR\nmessage:wrong name or passcode\n"));
        assert!(user.0.read().unwrap().is_close());
    }
}

/// Ann posts a burst while Bob is not reading. Returns the number of messages that Bob then reads
/// on his `subscriptions`, and the ERROR that followed them, if any.
fn burst(count: usize, body_len: usize, subscriptions: usize) -> (usize, Option<String>) {
    let (program, address) = start();
    let mut ann = User::join(&address, "ann", "/coffee");
    let mut bob = User::join(&address, "bob", "/tea");
    for id in 1..subscriptions {
        let subscribe = format!("SUBSCRIBE\nid:extra-{id}\ndestination:/tea\nreceipt:1\n\n\0");
        assert!(bob.exchange(&subscribe).starts_with("RECEIPT\n"));
    }
    let post = format!("SEND\ndestination:/tea\n\n{}\0", "x".repeat(body_len));
    thread::scope(|scope| {
        scope.spawn(|| {
            for _ in 0..count {
                ann.0.write(post.as_str().into()).unwrap();
            }
            assert!(ann.exchange("DISCONNECT\nreceipt:1\n\n\0").starts_with("RECEIPT\n"));
        });
        // Wait until Ann has finished or the server has ended Bob's session. On a busy machine the
        // latter can come first, and Bob then has only `close_timeout` to start reading.
        let line = program.line();
        assert!(line.contains(" left: "), "{line}");
        for received in 0..count * subscriptions {
            let frame = bob.read();
            if !frame.starts_with("MESSAGE\n") {
                return (received, Some(frame));
            }
        }
        (count * subscriptions, None)
    })
}

#[test]
fn burst_within_the_backlog_reaches_a_slow_user() {
    for (count, body_len) in [(3000, 1000), (10_000, 10), (200, 60_000)] {
        assert_eq!(burst(count, body_len, 1), (count, None), "{count} posts of {body_len} bytes");
    }
}

#[test]
fn burst_beyond_the_backlog_waits_in_the_channel() {
    assert_eq!(burst(600, 60_000, 1), (600, None));
    assert_eq!(burst(60, 60_000, 10), (600, None));
}

#[test]
fn burst_beyond_the_backlog_and_the_channel_closes_a_slow_user() {
    let (received, error) = burst(5000, 8000, 1);
    assert!(received * 8000 > 15 << 20, "{received}");
    assert!(error.unwrap().starts_with("ERROR\nmessage:too far behind\n"));
}

#[test]
fn post_that_overflows_the_outbox_closes_a_slow_user() {
    // Each post makes 60 MB of deliveries.
    let (received, error) = burst(1, 60_000, 1000);
    assert!(received * 60_000 > 16 << 20, "{received}");
    assert!(error.unwrap().starts_with("ERROR\nmessage:cannot deliver a post\n"));
}
