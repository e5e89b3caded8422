//! A frame or an outbox keeps little more memory alive than its own bytes, whatever came before it.

use core::cmp::Reverse;
use core::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use stomp_proto::client::{self, SendRequest};
use stomp_proto::server::{ConnectResponse, Delivery, Event, SubscriptionId};
use stomp_proto::{Client, Command, Frame, Server, ServerConfig, Session};
use stomp_test::quick_or_full;

use super::counting::held_by;
use super::sessions::connected_client;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;
const NOW: Duration = Duration::from_secs(3);

/// The reference count of a shared allocation.
const COUNTER_LEN: usize = 64;

/// A session that receives frames with a body.
trait Receiver: Session<Instant = Duration> {
    const HEAD: &str;

    fn connected() -> Self;
    fn next_frame(&mut self) -> Option<Frame>;

    fn frame(padding: usize, body_len: usize) -> Vec<u8> {
        let padding = "p".repeat(padding);
        let head = format!("{}pad:{padding}\ncontent-length:{body_len}\n\n", Self::HEAD);
        [head.as_bytes(), &vec![b'x'; body_len], b"\0"].concat()
    }
}

impl Receiver for Server<Duration, ()> {
    const HEAD: &str = "SEND\ndestination:/q\n";

    fn connected() -> Self {
        server("1.2")
    }

    fn next_frame(&mut self) -> Option<Frame> {
        let Event::Send { frame, responder } = self.poll_event(NOW)? else { panic!("no SEND") };
        self.confirm(responder);
        Some(frame.as_frame().clone())
    }
}

impl Receiver for Client<Duration> {
    const HEAD: &str = "MESSAGE\ndestination:/q\nsubscription:1\nmessage-id:1\n";

    fn connected() -> Self {
        connected_client()
    }

    fn next_frame(&mut self) -> Option<Frame> {
        let client::Event::Message(message) = self.poll_event(NOW)? else { panic!("no MESSAGE") };
        Some(message.as_frame().clone())
    }
}

/// The bound also depends on how `bytes` grows a buffer, so a new version of it can fail this test.
#[test]
fn frame_keeps_at_most_8_times_its_body_or_512_kib() {
    for seed in 0..quick_or_full(40, 400) {
        for fills_buffer in [false, true] {
            check_random_stream::<Server<Duration, ()>>(seed, fills_buffer);
            check_random_stream::<Client<Duration>>(seed, fills_buffer);
        }
    }
}

fn check_random_stream<S: Receiver>(seed: u64, fills_buffer: bool) {
    let mut rng = Rng::with_seed(seed);
    let stream = random_stream::<S>(&mut rng);
    let max_read_len = 4 * KIB + size_up_to(4 * MIB, &mut rng);
    let keeps_one_in = rng.u64(1..=4);
    let mut session = S::connected();
    let mut kept = Vec::new();
    let mut rest = &stream[..];
    while !rest.is_empty() {
        let is_full_read = rng.u64(..4) > 0;
        let len = if is_full_read { max_read_len } else { size_up_to(max_read_len, &mut rng) };
        let (read, after) = rest.split_at(len.min(rest.len()));
        rest = after;
        if fills_buffer {
            let (inbox, _) = session.buffers();
            inbox.reserve(max_read_len);
            inbox.extend_from_slice(read);
        } else {
            session.receive(read);
        }
        while let Some(frame) = session.next_frame() {
            if rng.u64(..keeps_one_in) == 0 {
                kept.push(frame);
            }
            match rng.u64(..16) {
                // The next read comes before the remaining events.
                0 if !rest.is_empty() => break,
                // A driver reserves capacity for a read that finds nothing.
                1 if fills_buffer => session.buffers().0.reserve(size_up_to(4 * MIB, &mut rng)),
                _ => {}
            }
        }
    }
    drop(session);

    // An allocation is freed with its last frame. In this order, that has the lowest bound.
    kept.sort_by_key(|frame| Reverse(frame.body().len()));
    for frame in kept {
        let body_len = frame.body().len();
        let held = held_by(frame);
        assert!(
            held <= (8 * body_len).max(512 * KIB) + COUNTER_LEN,
            "seed {seed}, {fills_buffer}, {:?}: a body of {body_len} bytes keeps {held}",
            S::HEAD
        );
    }
}

fn random_stream<S: Receiver>(rng: &mut Rng) -> Vec<u8> {
    let mut stream = Vec::new();
    for _ in 0..30 {
        let padding = if rng.u64(..4) == 0 { size_up_to(60 * KIB, rng) } else { 0 };
        stream.extend_from_slice(&S::frame(padding, size_up_to(4 * MIB, rng)));
        stream.resize(stream.len() + size_up_to(64, rng), b'\n');
    }
    stream
}

/// Returns a size in which each order of magnitude is equally likely.
fn size_up_to(max: usize, rng: &mut Rng) -> usize {
    let limit = max >> rng.u32(..max.ilog2());
    rng.usize(..limit)
}

/// Receives `stream` in reads of 64 KiB, and returns for each frame whether it was copied.
fn copied_frames<S: Receiver>(stream: &[u8]) -> Vec<bool> {
    let mut session = S::connected();
    let mut copied = Vec::new();
    for read in stream.chunks(64 * KIB) {
        session.receive(read);
        let buffer = session.buffers().0.as_ptr_range();
        while let Some(frame) = session.next_frame() {
            copied.push(!buffer.contains(&frame.body().as_ptr()));
        }
    }
    copied
}

#[test]
fn uniform_stream_is_not_copied() {
    for body_len in [64, 4 * KIB, 40 * KIB, 100 * KIB, 300 * KIB, 2 * MIB] {
        let frame = Client::frame(0, body_len);
        let stream = frame.repeat((16 * MIB / frame.len()).min(10_000));
        let mut copied = copied_frames::<Client<Duration>>(&stream);
        // The last read is short, so its frames can be a small part of the buffer.
        copied.truncate(copied.len() - (64 * KIB).div_ceil(frame.len()));
        assert_eq!(copied.iter().position(|is_copied| *is_copied), None, "{body_len} bytes");
    }
}

#[test]
fn small_frames_share_a_buffer_again_after_an_upload() {
    let small = Server::frame(0, 1000);
    let stream = [Server::frame(0, 3 * MIB), small.repeat(4000)].concat();
    let copied = copied_frames::<Server<Duration, ()>>(&stream);
    assert_eq!((copied[0], copied[1]), (false, true));
    assert!(!copied[2000..3900].contains(&true));
}

#[test]
fn client_copies_a_relayed_body_of_up_to_64_kib() {
    let send_methods: [fn(&mut Client<Duration>, &Frame); 2] = [
        |client, frame| client.send(&SendRequest::relay(frame)).unwrap(),
        |client, frame| client.send_frame(frame).unwrap(),
    ];
    for send in send_methods {
        for (body_len, is_copied) in
            [(1, true), (KIB, true), (64 * KIB, true), (64 * KIB + 1, false)]
        {
            let body = Bytes::from(vec![b'x'; MIB]).slice(..body_len);
            let frame = Frame::builder(Command::Send).header("destination", "/q").body(body);
            let mut client = connected_client();
            send(&mut client, &frame.build());
            let held = held_by(client);
            assert_eq!(held < MIB, is_copied, "a body of {body_len} bytes keeps {held}");
        }
    }
}

#[test]
fn outbox_does_not_keep_omitted_or_replaced_headers() {
    // STOMP 1.0 cannot represent this value.
    let trace = format!("first\n{}", "x".repeat(60_000));
    for (version, is_replaced) in [("1.0", false), ("1.2", false), ("1.2", true)] {
        // The outbox shares a body of 1 KiB, and also a head of 1 KiB.
        for (note_len, body_len) in [(0, KIB), (KIB, 0), (0, 14 * KIB), (0, 60 * KIB)] {
            let (mut subscriber, id) = subscriber(version);
            for _ in 0..50 {
                let mut delivery = Delivery::builder_with_body("/q", &vec![b'x'; body_len])
                    .header("trace", &trace)
                    .header("note", "x".repeat(note_len))
                    .build();
                if is_replaced {
                    delivery = delivery.with_header("trace", "short");
                }
                subscriber.deliver(id, &delivery, ()).unwrap();
            }
            let counted = subscriber.outbox().len();
            let held = held_by(subscriber);
            assert!(held <= 4 * counted, "{version}, {note_len}, {body_len}: {held} for {counted}");
        }
    }
}

#[test]
fn long_head_stays_shared_if_little_is_omitted() {
    let delivery = Delivery::builder("/q").header("long", "x".repeat(30_000));
    let delivery = delivery.header("omitted", "a\nb").build();
    let (mut subscriber, id) = subscriber("1.0");
    subscriber.deliver(id, &delivery, ()).unwrap();
    assert!(held_by(subscriber) < 10_000);
}

fn server(version: &str) -> Server<Duration, ()> {
    let mut server = Server::new(ServerConfig::new(), NOW);
    server.receive(format!("CONNECT\naccept-version:{version}\nhost:h\n\n\0").as_bytes());
    let Some(Event::Connect { responder, .. }) = server.poll_event(NOW) else {
        panic!("no CONNECT")
    };
    server.accept(responder, &ConnectResponse::new("s")).unwrap();
    server
}

fn subscriber(version: &str) -> (Server<Duration, ()>, SubscriptionId) {
    let mut server = server(version);
    server.receive(b"SUBSCRIBE\nid:0\ndestination:/q\n\n\0");
    let Some(Event::Subscribe { frame, responder }) = server.poll_event(NOW) else {
        panic!("no SUBSCRIBE")
    };
    server.confirm(responder);
    (server, frame.subscription())
}
