//! Subscribing and unsubscribing copy no table, although the session idles in between.

use core::time::Duration;

use stomp_proto::client::SubscribeRequest;
use stomp_proto::server::Event;

use super::counting::counted;
use super::sessions::{connected_client, connected_server, rest, subscribe};

/// Asserts that an operation allocates about as many bytes after many others, and beside many
/// subscriptions, as in a session that has few.
fn assert_flat<F: FnMut()>(start: impl Fn(usize) -> F) {
    let bytes_per_operation = |subscriptions, earlier, measured: usize| {
        let mut operation = start(subscriptions);
        (0..earlier).for_each(|_| operation());
        counted(|| (0..measured).for_each(|_| operation())).bytes / measured
    };
    let (few, many) = (bytes_per_operation(10, 0, 10), bytes_per_operation(1000, 1100, 100));
    assert!(many <= few + 1024, "{few} bytes beside few, {many} beside many");
}

#[test]
fn client_replaces_a_subscription_at_a_constant_cost() {
    assert_flat(|subscriptions| {
        let (mut client, request) = (connected_client(), SubscribeRequest::new("/queue/a"));
        for _ in 0..subscriptions {
            client.subscribe(&request).unwrap();
        }
        move || {
            let handle = client.subscribe(&request).unwrap();
            rest(&mut client, 3);
            client.unsubscribe(handle).unwrap();
            rest(&mut client, 3);
        }
    });
}

#[test]
fn server_replaces_a_subscription_at_a_constant_cost() {
    assert_flat(|subscriptions| {
        let mut server = connected_server();
        for id in 0..subscriptions {
            subscribe(&mut server, &format!("id:{id}\ndestination:/queue/a"));
        }
        move || {
            subscribe(&mut server, "id:last\ndestination:/queue/a");
            rest(&mut server, 5);
            server.receive(b"UNSUBSCRIBE\nid:last\n\n\0");
            let event = server.poll_event(Duration::from_secs(5));
            let Some(Event::Unsubscribe { responder, .. }) = event else { panic!("{event:?}") };
            server.confirm(responder);
            rest(&mut server, 5);
        }
    });
}
