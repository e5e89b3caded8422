//! Back-pressure: large bodies, small sockets, and ends that read slowly or not at all.

use crate::prelude::*;

/// Pseudo-random bytes, so that a lost or repeated byte is noticed.
fn noise(len: u32, seed: u32) -> Bytes {
    (0..len).map(|at| at.wrapping_mul(2_654_435_761).wrapping_add(seed).to_be_bytes()[1]).collect()
}

/// The inbox limit of both ends, and the size of the socket buffers.
const INBOX: usize = 5000;

/// Limits both outboxes to `max_len` bytes.
fn with_outboxes(setup: Setup, max_len: usize) -> Setup {
    Setup { capacity: INBOX, ..setup.buffers(INBOX, max_len) }
}

/// Neither end may report a heart-beat timeout meanwhile.
#[test]
fn server_waits_for_a_client_that_stops_reading() {
    for (setup, interval) in Setup::all().flat_map(|setup| [(setup.clone(), 0), (setup, 1000)]) {
        let beats = beats(interval, interval);
        let mut pair = subscribed(with_outboxes(setup.heart_beats(beats, beats), 10_000));
        pair.app.events_per_turn = Some(0);
        pair.broker.publish_all("/down", [&*"x".repeat(1000); 50]);
        pair.run_for(ms(quick_or_full(180_000, 3_600_000)));
        assert_bounded(&mut pair, 10_000);
        assert!(!pair.client_driver.wants_read());
        assert!((1..50).contains(&pair.broker.waiting("/down").len()));

        pair.app.events_per_turn = None;
        pair.run_for(ms(60_000));
        assert_eq!(pair.app.events(), ["MESSAGE #0 1000 bytes"; 50]);
        assert_eq!((pair.broker.log.acked.len(), pair.broker.events()), (50, vec![]));
    }
}

/// Returns a connected pair whose client has subscribed to `/down`.
fn subscribed(setup: Setup) -> Pair {
    let mut pair = setup.connected();
    pair.subscribe("/down", AckMode::Auto);
    pair.drive();
    assert_eq!(pair.broker.events(), ["SUBSCRIBE #0 /down auto"]);
    pair
}

/// Asserts that no inbox or outbox exceeds its limit by more than one read or one frame.
fn assert_bounded(pair: &mut Pair, outbox: usize) {
    let max_len = outbox + 2000;
    for (inbox, waiting) in [
        (pair.client.buffers().0.len(), pair.client.outbox().remaining()),
        (pair.server.buffers().0.len(), pair.server.outbox().remaining()),
    ] {
        assert!(inbox <= 2 * INBOX, "{inbox} bytes in the inbox");
        assert!(waiting <= max_len, "{waiting} bytes in the outbox");
    }
}

#[test]
fn large_messages_cross_in_both_directions_through_small_sockets() {
    let [up, down] = [1, 2].map(|seed| noise(quick_or_full(128 << 10, 1 << 20), seed));
    for mut setup in CHUNKINGS.map(|chunking| Setup::new(V1_2, chunking)) {
        setup.capacity = 5000;
        let mut pair = subscribed(setup);
        let delivery = Delivery::builder("/down").body(down.clone());
        pair.broker.publish("/down", delivery.build());
        pair.client.send(&SendRequest::new("/up").body(up.clone())).unwrap();
        pair.turn();
        assert!(pair.up.waiting() == 5000 && pair.down.waiting() == 5000, "both sockets are full");
        pair.drive();
        assert_eq!(pair.broker.events(), [format!("SEND /up {} bytes", up.len())]);
        assert_eq!(pair.app.events(), [format!("MESSAGE #0 {} bytes", down.len())]);
        assert!(pair.app.messages[0].body() == &down);
        assert!(pair.up.record().ends_with(&[&up[..], b"\0"].concat()));
    }
}

#[test]
fn full_outboxes_at_both_ends_do_not_deadlock() {
    // Each body is larger than a socket and an inbox together.
    let len = quick_or_full(15_000, 50_000);
    for setup in Setup::all() {
        let mut pair = subscribed(with_outboxes(setup, 1000));
        for number in 1..=3 {
            let delivery = Delivery::builder("/down").body(noise(len, number));
            pair.broker.publish("/down", delivery.build());
        }
        let request = SendRequest::new("/up").body(noise(len, 0));
        for _ in 0..3 {
            pair.client.send(&request).unwrap();
            pair.drive();
        }
        assert_eq!(pair.broker.events(), [&*format!("SEND /up {len} bytes"); 3]);
        assert_eq!(pair.app.events(), [&*format!("MESSAGE #0 {len} bytes"); 3]);
    }
}

#[test]
fn slow_consumer_gets_all_messages_in_order_with_bounded_memory() {
    for setup in Setup::all() {
        let mut pair = subscribed(with_outboxes(setup, 10_000));
        pair.app.events_per_turn = Some(1);
        let bodies: Vec<_> =
            (0..quick_or_full(60, 300)).map(|number| noise(1000, number)).collect();
        for body in &bodies {
            let delivery = Delivery::builder("/down").body(body.clone());
            pair.broker.publish("/down", delivery.build());
        }
        while pair.app.messages.len() < bodies.len() {
            assert_bounded(&mut pair, 10_000);
            if !pair.turn() {
                pair.run_for(ms(10));
            }
        }
        assert_eq!(pair.app.bodies(), bodies.iter().map(|body| &body[..]).collect::<Vec<_>>());
    }
}

#[test]
fn client_reports_a_full_outbox_when_the_server_stops_reading() {
    for setup in Setup::all() {
        let mut pair = with_outboxes(setup, 10_000).connected();
        pair.broker.is_paused = true;
        let body = Bytes::from("x".repeat(1000));
        let mut sent = 0;
        let full = loop {
            match pair.client.send(&SendRequest::new("/up").body(body.clone())) {
                Ok(()) => sent += 1,
                Err(error) => break error,
            }
            pair.drive();
        };
        let limit = LimitExceeded { kind: LimitKind::OutboxBytes, max: 10_000 };
        assert_eq!(full, RequestError::Full(limit));
        assert!(!pair.server_driver.wants_read());
        assert_bounded(&mut pair, 10_000);
        let transaction = pair.client.begin().unwrap_err();
        assert_eq!(transaction, RequestError::Full(limit));
        pair.client.disconnect(pair.now).expect("DISCONNECT ignores the outbox limit");
        pair.broker.is_paused = false;
        pair.drive();
        let events = pair.broker.events();
        assert_eq!(events[..sent], vec!["SEND /up 1000 bytes"; sent]);
        assert_eq!(events[sent..], ["DISCONNECT", "CLOSED Disconnected []"]);
        assert_eq!(pair.app.events(), ["CLOSED Disconnected"]);
    }
}
