//! Compares the peak heap of a server's transactions with their rows of "Worst case" in `SECURITY.md`.

use core::assert_matches;

use stomp_proto::Limits;
use stomp_proto::server::Event;
use stomp_test::end::End;
use stomp_test::server_end::{ServerEnd, without_prefix};
use stomp_test::{NOTHING, V1_2};

use super::counting::peak;

const KIB: usize = 1 << 10;

/// Each transaction has one frame more than a power of two, so half of its list is spare capacity.
/// The shortest frames reach all three limits together.
const MANY: Limits = Limits {
    max_transactions: 1024,
    max_transaction_frames: 33,
    max_transaction_len: 1024 * (4 + 33 * 37),
    ..Limits::SERVER
};

pub(crate) fn open_bound(limits: &Limits) -> usize {
    let each = KIB + 64 * limits.max_transaction_frames;
    limits.max_transaction_len + limits.max_transactions * each
}

pub(crate) fn acks_bound(limits: &Limits) -> usize {
    let frames = limits.max_transactions * limits.max_transaction_frames;
    384 * frames.min(limits.max_unacknowledged) + KIB * limits.max_subscriptions
}

pub(crate) fn commit_bound(limits: &Limits) -> usize {
    limits.max_transaction_frames * (24 * limits.max_headers + KIB)
}

#[track_caller]
fn assert_peak(name: &str, bound: usize, run: impl FnOnce()) {
    let peak = peak(run).unsigned_abs();
    println!("{name}: {} of {} KiB", peak / KIB, bound / KIB);
    // The lower end shows that the session was driven to the limit.
    assert!((bound / 4..=bound).contains(&peak), "{name}: {peak} of {bound}");
}

fn server(limits: Limits) -> ServerEnd {
    ServerEnd::connected_with(without_prefix().limits(limits), V1_2)
}

/// Receives a frame that causes no event.
fn buffer(broker: &mut ServerEnd, frame: &str) {
    assert_eq!(broker.receive(frame), NOTHING);
}

/// Opens as many transactions as `limits` allows, and fills them with SENDs that have these `lines`.
fn fill(broker: &mut ServerEnd, limits: &Limits, lines: &str) {
    for number in 0..limits.max_transactions {
        buffer(broker, &format!("BEGIN\ntransaction:{number:04}\n\n\0"));
        let send = format!("SEND\ndestination:a\ntransaction:{number:04}\n{lines}\n\0");
        for _ in 0..limits.max_transaction_frames {
            buffer(broker, &send);
        }
    }
}

/// Receives the COMMITs of all transactions in one read, and drops each event before the next.
fn commit_all(broker: &mut ServerEnd, limits: &Limits) {
    for number in 0..limits.max_transactions {
        broker.feed(format!("COMMIT\ntransaction:{number:04}\n\n\0"));
    }
    for _ in 0..limits.max_transactions {
        let Some(Event::Commit { operations, .. }) = broker.event() else { panic!("no COMMIT") };
        assert_eq!(operations.len(), limits.max_transaction_frames);
    }
}

fn disconnect(broker: &mut ServerEnd) {
    broker.feed("DISCONNECT\n\n\0");
    assert_matches!(broker.event(), Some(Event::Disconnect { .. }));
}

#[test]
fn shortest_frames_stay_within_the_worst_case_through_disconnect() {
    let mut broker = server(MANY);
    assert_peak("SENDs and DISCONNECT", open_bound(&MANY), || {
        fill(&mut broker, &MANY, "");
        disconnect(&mut broker);
    });
}

#[test]
fn shortest_frames_stay_within_the_worst_case_through_all_commits() {
    let mut broker = server(MANY);
    assert_peak("SENDs and COMMITs", open_bound(&MANY) + commit_bound(&MANY), || {
        fill(&mut broker, &MANY, "");
        commit_all(&mut broker, &MANY);
    });
}

#[test]
fn commit_of_many_headers_stays_within_the_worst_case() {
    // A frame's list of headers also grows to a power of two.
    let limits = Limits { max_transactions: 1, max_headers: 129, ..Limits::SERVER };
    let mut broker = server(limits.clone());
    fill(&mut broker, &limits, &"a:\n".repeat(limits.max_headers - 2));
    assert_peak("a COMMIT", commit_bound(&limits), || commit_all(&mut broker, &limits));
}

#[test]
fn acks_stay_within_the_worst_case_through_disconnect() {
    const ACKS: usize = 1025;
    // Each subscription with an ACK in a transaction has a table of its own.
    for subscriptions in [1, ACKS] {
        let limits = Limits {
            max_subscriptions: subscriptions,
            max_transactions: 1,
            max_transaction_frames: ACKS,
            max_transaction_len: 40 * ACKS,
            ..Limits::SERVER
        };
        let mut broker = server(limits.clone());
        for id in 0..subscriptions {
            broker.subscribe(&id.to_string(), "client-individual");
        }
        let acks: Vec<_> = (0..ACKS)
            .map(|number| broker.deliver(number % subscriptions, 0))
            .map(|message| message.settle("ACK", "transaction:t\n"))
            .collect();
        assert_peak("ACKs and DISCONNECT", open_bound(&limits) + acks_bound(&limits), || {
            buffer(&mut broker, "BEGIN\ntransaction:t\n\n\0");
            for ack in &acks {
                buffer(&mut broker, ack);
            }
            disconnect(&mut broker);
        });
    }
}
