//! The `user-id` of a message names the user who sent it.

use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Config, Users};

use crate::support::{TestBroker, Wire, header, start, start_with_backend};

async fn log_in(broker: &TestBroker, login: &str) -> Wire {
    let mut wire = broker.wire().await;
    wire.send(&format!("CONNECT\naccept-version:1.2\nlogin:{login}\npasscode:guest\n\n\0")).await;
    assert!(wire.receive().await.starts_with("CONNECTED\n"));
    wire
}

fn send(user: &str) -> String {
    format!("SEND\ndestination:/queue/a\nuser-id:{user}\nreceipt:r\n\n\0")
}

#[tokio::test]
async fn name_of_another_user_is_refused() {
    let broker = start().await;
    let error = log_in(&broker, "guest").await.refused(&send("admin")).await;
    assert_eq!(header(&error, "message"), Some("precondition_failed"), "{error}");
    let mut wire = log_in(&broker, "guest").await;
    wire.request(&send("guest")).await;
    wire.send("SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0").await;
    assert_eq!(header(&wire.receive().await, "user-id"), Some("guest"));
}

#[tokio::test]
async fn neither_a_repeated_header_nor_an_escaped_login_names_another_user() {
    let mut users = Users::default();
    users.add_lines("a\\\\b:guest\na\\b:other").unwrap();
    let memory = Memory::new(MemoryLimits::default()).users(users);
    let broker = start_with_backend(Config::default(), memory).await;
    // Unlike CONNECT, SEND escapes each backslash.
    let (own, other) = (r"a\\\\b", r"a\\b");
    log_in(&broker, r"a\\b").await.request(&send(own)).await;
    for claim in [other.to_owned(), format!("{own}\nuser-id:{other}")] {
        log_in(&broker, r"a\\b").await.refused(&send(&claim)).await;
    }
}
