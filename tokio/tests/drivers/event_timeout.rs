//! The blocking driver's `next_event_timeout`. A call that ignores its timeout hangs the test.

use std::assert_matches;
use std::io::{self, Read, Write};
use std::sync::mpsc::RecvTimeoutError::{Disconnected, Timeout};
use std::thread;
use std::time::{Duration, Instant};

use stomp_proto::blocking::{Driver, Socket};
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::server::{self, ConnectResponse};
use stomp_proto::{Client, ClientConfig, CloseReason, HeartBeat, Server, ServerConfig, Session};
use stomp_test::peer::{read_frame, sockets};

use crate::cases::{LIMITS, connect, with_time_limit};
use crate::faults::Fault;
use crate::kinds::BlockingTls;

const CONNECTED: &[u8] = b"CONNECTED\nversion:1.2\n\n\0";

#[test]
fn both_ends_time_out_in_every_state_and_lose_nothing() {
    with_time_limit(|| {
        let [near, far] = connect([Fault::None; 2]);
        let client = Driver::new(client(), near.socket).unwrap();
        run_session(client, Driver::new(server(), far.socket).unwrap());
    });
}

#[test]
fn both_ends_time_out_over_tls() {
    with_time_limit(|| {
        let [near, far] = connect([Fault::None; 2]);
        let mut server = BlockingTls::driver(server(), far);
        assert_times_out(&mut server);
        let handshake = thread::spawn(|| BlockingTls::driver(client(), near));
        while !handshake.is_finished() {
            assert_times_out(&mut server);
        }
        run_session(handshake.join().unwrap(), server);
    });
}

/// Both ends are on one thread, so each stalls while the other waits.
fn run_session(mut client: Driver<Client>, mut server: Driver<Server<Instant, ()>>) {
    assert_times_out(&mut server);
    assert_times_out(&mut client);
    let server::Event::Connect { responder, .. } = poll(&mut server, &mut client) else { panic!() };
    assert_times_out(&mut server);
    server.session().accept(responder, &ConnectResponse::new("s")).unwrap();
    assert_matches!(poll(&mut client, &mut server), Event::Connected(_));
    assert_times_out(&mut client);

    // This exceeds the sockets' buffers, so timeouts interrupt both its write and its read.
    let body = "0123456789".repeat(300_000);
    client.session().send(&SendRequest::new("/q").body(body.clone())).unwrap();
    assert_times_out(&mut client);
    let server::Event::Send { frame, responder } = poll(&mut server, &mut client) else { panic!() };
    assert!(*frame.body() == body);
    server.session().confirm(responder);

    client.session().disconnect(Instant::now()).unwrap();
    assert_times_out(&mut client);
    let event = server.next_event_timeout(Duration::MAX);
    let Ok(server::Event::Disconnect { responder, .. }) = event else { panic!() };
    server.session().confirm(responder);
    assert_matches!(server.next_event_timeout(Duration::ZERO), Ok(server::Event::Closed { .. }));
    // The server waits for the client to close the connection.
    assert_times_out(&mut server);
    let closed = Event::Closed(CloseReason::Disconnected);
    assert_eq!(client.next_event_timeout(Duration::MAX), Ok(closed));
    assert_eq!(client.next_event_timeout(Duration::MAX), Err(Disconnected));
    assert_eq!(client.next_event_timeout(Duration::ZERO), Err(Disconnected));
    drop(client);
    assert_eq!(server.next_event_timeout(Duration::MAX).err(), Some(Disconnected));
}

#[test]
fn heart_beats_and_deadlines_continue_during_long_and_short_waits() {
    with_time_limit(|| {
        for timeout in [Duration::ZERO, Duration::from_secs(3600), Duration::MAX] {
            let (near, mut far) = sockets();
            let heart_beat = HeartBeat { outgoing: 10, incoming: 500 };
            let config = ClientConfig::new("/").heart_beat(heart_beat);
            let client = Client::new(config, Instant::now()).unwrap();
            let mut client = Driver::new(client, near).unwrap();
            far.write_all(b"CONNECTED\nversion:1.2\nheart-beat:500,10\n\n\0").unwrap();
            assert_matches!(client.next_event(), Some(Event::Connected(_)));
            let mut result = client.next_event_timeout(timeout);
            while timeout.is_zero() && result == Err(Timeout) {
                thread::sleep(Duration::from_millis(1));
                result = client.next_event_timeout(timeout);
            }
            assert_matches!(result, Ok(Event::Closed(CloseReason::PeerSilent)));
            read_frame(&mut far).unwrap();
            let mut beat = [0];
            far.read_exact(&mut beat).unwrap();
            assert_eq!(&beat, b"\n");
        }
    });
}

#[test]
fn endless_input_without_an_event_does_not_prevent_the_timeout() {
    with_time_limit(|| {
        for filler in [b'\n', PADDING] {
            let (near, mut far) = sockets();
            let open = |socket| Ok(Padded(socket));
            let mut client = match filler {
                PADDING => Driver::with_stream(client(), near, open, |_| {}).unwrap(),
                _ => Driver::new(client(), near).unwrap(),
            };
            far.write_all(CONNECTED).unwrap();
            assert_matches!(client.next_event(), Some(Event::Connected(_)));
            let flood = vec![filler; 1 << 20];
            far.write_all(&flood[..16 << 10]).unwrap();
            thread::spawn(move || while far.write_all(&flood).is_ok() {});
            assert_times_out(&mut client);
        }
    });
}

/// Each read takes a millisecond, so the count of bytes shows how long the call continues.
#[test]
fn zero_timeout_stops_between_two_reads_of_a_flood() {
    let (near, mut far) = sockets();
    let open = |socket| Ok(Padded(socket));
    let mut client = Driver::with_stream(client(), near, open, |_| {}).unwrap();
    far.write_all(CONNECTED).unwrap();
    assert_matches!(client.next_event(), Some(Event::Connected(_)));
    far.write_all(&vec![b'\n'; 48 << 10]).unwrap();
    assert_eq!(client.next_event_timeout(Duration::ZERO), Err(Timeout));
    assert!(client.session().stats().bytes_received < 32 << 10);
}

#[test]
fn frame_after_megabytes_without_data_arrives_with_and_without_a_timeout() {
    with_time_limit(|| {
        for is_timed in [true, false] {
            let (near, mut far) = sockets();
            let open = |socket| Ok(Padded(socket));
            let mut client = Driver::with_stream(client(), near, open, |_| {}).unwrap();
            assert_times_out(&mut client);
            thread::scope(|scope| {
                scope.spawn(|| far.write_all(&[&vec![PADDING; 3 << 20], CONNECTED].concat()));
                let event = if is_timed {
                    client.next_event_timeout(Duration::MAX).ok()
                } else {
                    client.next_event()
                };
                assert_matches!(event, Some(Event::Connected(_)));
            });
        }
    });
}

const PADDING: u8 = 0xff;

/// A stream that skips [`PADDING`] until it has data, as a TLS library skips session tickets.
struct Padded(Socket);

impl Read for Padded {
    fn read(&mut self, mut buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            // The pause lets the peer keep the socket full.
            thread::sleep(Duration::from_millis(1));
            let mut record = [0; 8192];
            let len = self.0.read(&mut record)?;
            let data: Vec<_> =
                record.into_iter().take(len).filter(|byte| *byte != PADDING).collect();
            if len == 0 || !data.is_empty() {
                return buffer.write(&data);
            }
        }
    }
}

impl Write for Padded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

fn client() -> Client {
    Client::new(ClientConfig::new("/").limits(LIMITS), Instant::now()).unwrap()
}

fn server() -> Server<Instant, ()> {
    Server::new(ServerConfig::new().limits(LIMITS), Instant::now())
}

#[track_caller]
fn assert_times_out(driver: &mut Driver<impl Session<Instant = Instant>>) {
    for timeout in [Duration::ZERO, Duration::from_millis(20)] {
        driver.waker().wake();
        let start = Instant::now();
        assert_eq!(driver.next_event_timeout(timeout).err(), Some(Timeout));
        assert!(start.elapsed() >= timeout, "the call returned early");
    }
}

/// Polls both ends without waiting, until the first has an event.
fn poll<S: Session<Instant = Instant>>(
    driver: &mut Driver<S>,
    peer: &mut Driver<impl Session<Instant = Instant>>,
) -> S::Event {
    loop {
        assert_eq!(peer.next_event_timeout(Duration::ZERO).err(), Some(Timeout));
        match driver.next_event_timeout(Duration::ZERO) {
            Ok(event) => return event,
            Err(error) => assert_eq!(error, Timeout),
        }
    }
}
