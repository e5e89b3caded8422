//! Runs one job at one size a fixed number of times: `growth JOB SIZE COUNT [ROUNDS]`.
//!
//! It prints the units of work in one round, and the nanoseconds of the fastest round.
//! `benches/growth.py` runs it for all sizes. Without arguments every job runs once at a small size.

#![expect(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::print_stdout,
    reason = "a bench may panic and print"
)]

#[expect(dead_code, reason = "shared by the benches, each of which uses a part")]
mod corpus;
#[path = "../tests/allocations/counting.rs"]
#[expect(dead_code, reason = "shared with the tests of allocations, which use all of it")]
mod counting;
#[expect(dead_code, reason = "shared by the benches, each of which uses a part")]
mod sessions;

extern crate alloc;

use alloc::collections::VecDeque;
use core::assert_matches;
use core::hint::black_box;
use core::time::Duration;
use std::time::Instant;

use bytes::Buf;
use counting::{counted, retained};
use sessions::{
    Broker, confirm, connected, deliver, relay, send_with_receipt, settle_batch, subscribed,
    subscribed_in,
};
use stomp_proto::codec::{Decoder, DecoderConfig, Item};
use stomp_proto::frame::AckMode;
use stomp_proto::server::Event;
use stomp_proto::{HeartBeat, Io, Version};

/// Runs the given number of operations, and returns the units of work that they covered.
type Round = Box<dyn FnMut(usize) -> usize>;

/// Prepares a job of the given size.
type SetUp = fn(usize) -> Round;

const JOBS: [(&str, SetUp); 14] = [
    ("read/small", |read| reading(&corpus::SMALL.repeat(FRAMES_PER_STREAM), read)),
    ("read/large-counted", |read| reading(&corpus::large_counted(), read)),
    ("read/large-to-nul", |read| reading(&corpus::large_to_nul(), read)),
    ("ack/1.2", |unacknowledged| acknowledging(Version::V1_2, unacknowledged)),
    ("ack/1.1", |unacknowledged| acknowledging(Version::V1_1, unacknowledged)),
    ("ack/1.0", |unacknowledged| acknowledging(Version::V1_0, unacknowledged)),
    ("settle", settling),
    ("receipts/in-order", |pending| confirming(pending, Order::Issued)),
    ("receipts/used-scattered", |pending| confirming(pending, Order::UsedScattered)),
    ("receipts/confirmed-scattered", |pending| confirming(pending, Order::ConfirmedScattered)),
    ("receipts/one-missing", |pending| confirming(pending, Order::OneMissing)),
    ("idle", idling),
    ("relay", relaying),
    ("copy", copying),
];

/// The number of small frames in a stream. Together they are longer than the longest read.
const FRAMES_PER_STREAM: usize = 3328;

/// A prime, so that stepping by it visits every slot.
const STRIDE: usize = 611_953;

fn main() {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    // `cargo bench` passes `--bench`, and other arguments that are meant for criterion.
    if arguments.iter().any(|argument| argument.starts_with('-')) {
        return;
    }
    let name = arguments.first();
    let number = |at: usize, default: usize| match arguments.get(at) {
        Some(number) => number.parse().expect("a number"),
        None => default,
    };
    let (size, count, rounds) = (number(1, 1000), number(2, 1), number(3, 1));
    for (job, set_up) in JOBS {
        if name.is_none_or(|name| name == job) {
            run(job, set_up, size, count, rounds);
        }
    }
}

fn run(job: &str, set_up: SetUp, size: usize, count: usize, rounds: usize) {
    let (held, mut round) = retained(|| set_up(size));
    let (mut units, mut allocations, mut nanoseconds) = (0, 0, u128::MAX);
    for _ in 0..rounds {
        let start = Instant::now();
        allocations = counted(|| units = round(count)).allocations;
        nanoseconds = nanoseconds.min(start.elapsed().as_nanos());
    }
    println!(
        "{{\"job\": \"{job}\", \"size\": {size}, \"units\": {units}, \"held\": {held}, \
         \"allocations\": {allocations}, \"nanoseconds\": {nanoseconds}}}"
    );
}

/// Decodes a stream into owned frames, in reads of `read` bytes. Units: bytes.
fn reading(stream: &[u8], read: usize) -> Round {
    let stream = stream.to_vec();
    let mut decoder = Decoder::new(DecoderConfig::default());
    decoder.set_version(Version::V1_2);
    Box::new(move |count| {
        for _ in 0..count {
            let mut frames = 0;
            for bytes in stream.chunks(read) {
                decoder.push(bytes);
                while let Some(item) = decoder.next_item().expect("valid input") {
                    frames += usize::from(matches!(black_box(&item), Item::Frame(_)));
                }
            }
            assert!(frames == 1 || frames == FRAMES_PER_STREAM, "{frames} frames");
        }
        count * stream.len()
    })
}

/// Acknowledges messages in scattered order, and delivers a new one for each. Units: ACKs.
fn acknowledging(version: Version, unacknowledged: usize) -> Round {
    let (mut server, subscription) = subscribed_in(version, AckMode::ClientIndividual);
    deliver(&mut server, subscription, unacknowledged as u64);
    // The tag of the delivery in each of the server's slots.
    let mut tags: Vec<_> = (1..=unacknowledged).collect();
    let mut last = unacknowledged;
    let mut slot = 0;
    Box::new(move |count| {
        for _ in 0..count {
            slot = (slot + STRIDE) % unacknowledged;
            let tag = tags[slot];
            let id = match version {
                Version::V1_2 => format!("id:0123456789ab-a{tag}-{slot}"),
                _ => format!("subscription:0\nmessage-id:0123456789ab-{tag}-{slot}"),
            };
            server.receive(format!("ACK\n{id}\n\n\0").as_bytes());
            match server.poll_event(Duration::ZERO) {
                Some(Event::Ack { deliveries, .. }) => assert_eq!(deliveries.len(), 1),
                other => panic!("no ACK of {tag}: {other:?}"),
            }
            deliver(&mut server, subscription, 1);
            last += 1;
            tags[slot] = last;
        }
        assert_eq!(server.unacknowledged(), unacknowledged);
        count
    })
}

/// Delivers a batch of messages, and settles them with one cumulative ACK. Units: deliveries.
fn settling(unacknowledged: usize) -> Round {
    let (mut server, subscription) = subscribed(AckMode::Client);
    Box::new(move |count| {
        for _ in 0..count {
            settle_batch(&mut server, subscription, unacknowledged);
        }
        assert_eq!(server.unacknowledged(), 0);
        count * unacknowledged
    })
}

/// The order in which receipt ids are used and confirmed.
#[derive(Clone, Copy, PartialEq)]
enum Order {
    Issued,
    UsedScattered,
    ConfirmedScattered,
    /// In the order of issue, after a request that is never confirmed.
    OneMissing,
}

/// Sends `pending` messages with receipts, and then confirms them. Units: messages.
fn confirming(pending: usize, order: Order) -> Round {
    let mut client = connected(HeartBeat::NONE);
    if order == Order::OneMissing {
        let receipt = client.next_receipt();
        send_with_receipt(&mut client, receipt);
    }
    let send_stride = if order == Order::UsedScattered { STRIDE } else { 1 };
    let confirm_stride = if order == Order::ConfirmedScattered { STRIDE } else { send_stride };
    let mut buffer = Vec::new();
    let mut round = move |count| {
        for _ in 0..count {
            let receipts: Vec<_> = (0..pending).map(|_| client.next_receipt()).collect();
            for step in 0..pending {
                send_with_receipt(&mut client, receipts[step * send_stride % pending]);
            }
            for step in 0..pending {
                confirm(&mut client, receipts[step * confirm_stride % pending], &mut buffer);
            }
        }
        count * pending
    };
    // Memory is measured after the set-up, and must not depend on the number of earlier rounds.
    round(2);
    Box::new(round)
}

/// Runs idle sessions in one loop. In each turn, the session with the earliest deadline sends one
/// heart-beat and receives one. Units: turns.
fn idling(connections: usize) -> Round {
    let mut sessions: Vec<Broker> =
        (0..connections).map(|_| subscribed(AckMode::Client).0).collect();
    // All sessions have the same interval, so a FIFO queue stays sorted by deadline.
    let mut queue: VecDeque<_> = (0..connections).map(|id| (id, Duration::ZERO)).collect();
    let mut turns = move |count| {
        let mut beats = 0;
        for _ in 0..count {
            let (id, now) = queue.pop_front().expect("a session");
            let session = &mut sessions[id];
            let Io::Wait { deadline: Some(due), .. } = session.poll_io(now) else {
                panic!("heart-beats were negotiated")
            };
            assert_matches!(session.poll_io(due), Io::Wait { write: true, .. });
            assert!(session.poll_event(due).is_none());
            let outbox = session.outbox();
            let len = outbox.remaining();
            outbox.advance(len);
            beats += len;
            // The peer's heart-beats are not synchronized with the session's own.
            let later = due + Duration::from_secs(1);
            session.receive(b"\n");
            assert!(session.poll_event(later).is_none());
            queue.push_back((id, later));
        }
        assert_eq!(beats, count, "each turn sends one heart-beat");
        count
    };
    // Lets the sessions free the buffers of the handshake.
    turns(3 * connections);
    Box::new(turns)
}

/// Receives a SEND with `body` bytes on one session, and writes it as a MESSAGE from another.
/// Units: frames.
fn relaying(body: usize) -> Round {
    let send = send(body);
    let (mut from, _) = subscribed(AckMode::Auto);
    let (mut to, subscription) = subscribed(AckMode::Auto);
    let mut out = Vec::new();
    Box::new(move |count| {
        for _ in 0..count {
            relay(&mut from, &mut to, subscription, &send, &mut out);
            assert!(black_box(&out).len() > body);
        }
        count
    })
}

/// Copies the same bytes in and out, as a baseline for `relaying`. Units: frames.
fn copying(body: usize) -> Round {
    let send = send(body);
    let (mut inbox, mut out) = (Vec::new(), Vec::new());
    Box::new(move |count| {
        for _ in 0..count {
            inbox.clear();
            inbox.extend_from_slice(black_box(&send));
            out.clear();
            out.extend_from_slice(black_box(&inbox));
            black_box(&out);
        }
        count
    })
}

fn send(body: usize) -> Vec<u8> {
    let head = corpus::SEND.split(|&byte| byte == b'{').next().unwrap_or_default();
    [head, &b"x".repeat(body), b"\0"].concat()
}
