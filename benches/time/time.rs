//! How long each job takes, by criterion.
//!
//! `time` is that of the whole job in the name. `thrpt` is bytes of STOMP a second, or, as `elem/s`,
//! what the group names: messages or deliveries a second.

#![expect(clippy::expect_used, clippy::panic, reason = "a bench may panic")]

#[path = "../corpus/mod.rs"]
mod corpus;
#[path = "../sessions/mod.rs"]
mod sessions;

use core::hint::black_box;
use core::time::Duration;

use bytes::BytesMut;
use criterion::{BatchSize, Criterion, Throughput};
use sessions::{deliver, drain, relay, subscribed, subscriber};
use stomp_proto::client::SendRequest;
use stomp_proto::codec::{ContentLength, Decoder, DecoderConfig, Item, Scanner, Step, encode};
use stomp_proto::frame::AckMode;
use stomp_proto::server::{Delivery, Event};
use stomp_proto::{Frame, Io, Version};

fn main() {
    let mut criterion = Criterion::default()
        .warm_up_time(Duration::from_millis(500))
        .measurement_time(Duration::from_secs(2))
        .sample_size(30)
        .configure_from_args();
    for bench in [borrowed, owned, encoding, client, relaying, settling, heart_beats] {
        bench(&mut criterion);
    }
    criterion.final_summary();
}

fn borrowed(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("decode in place");
    for (name, frame) in [
        ("MESSAGE of 322 bytes", corpus::SMALL.to_vec()),
        ("MESSAGE with escapes", corpus::ESCAPED.to_vec()),
        ("SEND without content-length", corpus::SEND.to_vec()),
        ("1 MiB with content-length (body not read)", corpus::large_counted()),
        ("1 MiB without content-length", corpus::large_to_nul()),
    ] {
        let mut scanner = Scanner::new(DecoderConfig::default());
        scanner.set_version(Version::V1_2);
        group.throughput(Throughput::Bytes(frame.len() as u64));
        group.bench_function(name, |bencher| {
            bencher.iter(|| match scanner.advance(black_box(&frame)) {
                Ok(Step::Frame { consumed, frame }) => (consumed, frame.body().len()),
                other => panic!("{other:?}"),
            });
        });
    }
    let bytes = corpus::large_to_nul();
    group.throughput(Throughput::Bytes(bytes.len() as u64));
    group.bench_function("1 MiB by memchr alone, for comparison", |bencher| {
        bencher.iter(|| memchr::memchr(0, black_box(&bytes)));
    });
}

fn owned(criterion: &mut Criterion) {
    const FRAMES: usize = 64;
    let stream = corpus::SMALL.repeat(FRAMES);
    let mut group = criterion.benchmark_group("decode to owned frames");
    group.throughput(Throughput::Bytes(stream.len() as u64));
    for read in [16, 1448, 16 << 10] {
        let mut decoder = Decoder::new(DecoderConfig::default());
        decoder.set_version(Version::V1_2);
        group.bench_function(format!("64 MESSAGEs in reads of {read} bytes"), |bencher| {
            bencher.iter(|| {
                for bytes in stream.chunks(read) {
                    decoder.push(bytes);
                    while let Some(item) = decoder.next_item().expect("sound bytes") {
                        black_box(&item);
                    }
                }
            });
        });
    }
}

fn encoding(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("encode");
    for (name, frame) in [
        ("SEND of 194 bytes", corpus::send()),
        ("MESSAGE of 322 bytes", decoded(corpus::SMALL)),
        ("MESSAGE with escapes", decoded(corpus::ESCAPED)),
    ] {
        let mut out = BytesMut::new();
        let write = |out: &mut BytesMut| {
            out.clear();
            let frame = black_box(&frame).as_frame_ref();
            encode(frame, Version::V1_2, ContentLength::Automatic, out).expect("a sound frame");
        };
        write(&mut out);
        group.throughput(Throughput::Bytes(out.len() as u64));
        group.bench_function(name, |bencher| bencher.iter(|| write(&mut out)));
    }
    let mut out = BytesMut::new();
    corpus::write_send(&mut out).expect("a sound frame");
    group.throughput(Throughput::Bytes(out.len() as u64));
    group.bench_function("SEND of 194 bytes from its parts", |bencher| {
        bencher.iter(|| {
            out.clear();
            corpus::write_send(black_box(&mut out))
        });
    });
}

fn decoded(bytes: &[u8]) -> Frame {
    let mut decoder = Decoder::new(DecoderConfig::default());
    decoder.set_version(Version::V1_2);
    decoder.push(bytes);
    match decoder.next_item() {
        Ok(Some(Item::Frame(frame))) => frame,
        other => panic!("{other:?}"),
    }
}

fn client(criterion: &mut Criterion) {
    const FRAMES: usize = 64;
    let stream = corpus::SMALL.repeat(FRAMES);
    let mut client = subscriber();
    let mut group = criterion.benchmark_group("messages of a client");
    group.throughput(Throughput::Elements(FRAMES as u64));
    group.bench_function("64 MESSAGEs become events", |bencher| {
        bencher.iter(|| {
            for bytes in stream.chunks(1448) {
                client.receive(bytes);
                while let Some(event) = client.poll_event(Duration::ZERO) {
                    black_box(&event);
                }
            }
        });
    });
    group.throughput(Throughput::Elements(1));
    group.bench_function("one SEND is built and queued", |bencher| {
        bencher.iter(|| {
            let [(_, destination), (name, value), ..] = black_box(corpus::HEADERS);
            let request = SendRequest::new(destination).header(name, value).body(corpus::BODY);
            client.send(&request).expect("a sound request");
            drain(&mut client);
        });
    });
    group.finish();
}

fn relaying(criterion: &mut Criterion) {
    const SESSIONS: u64 = 1000;
    let mut group = criterion.benchmark_group("deliveries of a server");
    group.throughput(Throughput::Elements(1));
    let (mut from, _) = subscribed(AckMode::Auto);
    let (mut to, subscription) = subscribed(AckMode::Auto);
    let mut out = Vec::with_capacity(1 << 12);
    group.bench_function("one SEND in, one MESSAGE out", |bencher| {
        bencher.iter(|| relay(&mut from, &mut to, subscription, corpus::SEND, &mut out));
    });

    let mut receivers: Vec<_> = (0..SESSIONS).map(|_| subscribed(AckMode::Auto)).collect();
    group.throughput(Throughput::Elements(SESSIONS));
    group.bench_function("4 KiB to 1000 sessions", |bencher| {
        bencher.iter(|| {
            let delivery = Delivery::builder("/topic/a").body(vec![b'x'; 4096]).build();
            for (server, subscription) in &mut receivers {
                server.deliver(*subscription, &delivery, 0).expect("room for a delivery");
                drain(server);
            }
        });
    });
    group.finish();
}

fn settling(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("acknowledged deliveries");
    // One of many, and another in its place.
    let (mut server, subscription) = subscribed(AckMode::ClientIndividual);
    deliver(&mut server, subscription, 100_000);
    let mut tag = 50_000;
    group.throughput(Throughput::Elements(1));
    group.bench_function("one of 100000, and a new delivery", |bencher| {
        bencher.iter(|| {
            tag += 1;
            let slot = if tag <= 100_000 { tag - 1 } else { 50_000 + (tag - 100_001) % 50_000 };
            server.receive(format!("ACK\nid:a{tag}-{slot}\n\n\0").as_bytes());
            let Some(Event::Ack { deliveries, .. }) = server.poll_event(Duration::ZERO) else {
                panic!("no ACK of {tag}");
            };
            deliver(&mut server, subscription, 1);
            deliveries.len()
        });
    });
    group.throughput(Throughput::Elements(10_000));
    group.bench_function("10000 by one cumulative ACK", |bencher| {
        let filled = || {
            let (mut server, subscription) = subscribed(AckMode::Client);
            deliver(&mut server, subscription, 10_000);
            server.receive(b"ACK\nid:a10000-9999\n\n\0");
            server
        };
        let settle = |mut server: sessions::Broker| match server.poll_event(Duration::ZERO) {
            Some(Event::Ack { deliveries, .. }) => (deliveries.len(), server),
            other => panic!("{other:?}"),
        };
        bencher.iter_batched(filled, settle, BatchSize::LargeInput);
    });
    group.finish();
}

fn heart_beats(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("idle session");
    group.bench_function("an hour with a heart-beat every 10 s", |bencher| {
        let session = || subscribed(AckMode::Auto).0;
        let idle = |mut server: sessions::Broker| {
            let mut now = Duration::ZERO;
            let mut beats = 0;
            server.poll_event(now);
            while now < Duration::from_secs(3600) {
                let Io::Wait { write, deadline: Some(deadline), .. } = server.poll_io(now) else {
                    panic!("beats were agreed on")
                };
                if write {
                    beats += usize::from(server.outbox().next_frame().is_some());
                }
                now = deadline;
                server.receive(b"\n");
                assert!(server.poll_event(now).is_none());
            }
            beats
        };
        bencher.iter_batched(session, idle, BatchSize::SmallInput);
    });
    group.finish();
}
