//! The cases that every driver must pass. Both ends use the same kind of driver, each on a thread.

use std::assert_matches;
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};
use std::sync::{Barrier, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use socket2::SockRef;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::driver::{Activity, Next};
use stomp_proto::server::{self, ConnectResponse, Delivery, ErrorResponse, SubscriptionId};
use stomp_proto::{
    Client, ClientConfig, CloseReason, HeartBeat, Limits, Role, Server, ServerConfig,
};
use stomp_test::HANG_TIMEOUT;

use crate::faults::{Fault, INJECTED};
use crate::kinds::{AnyDriver, End, Kind};

const SHORT: Duration = Duration::from_millis(5);
const NEVER: Duration = Duration::from_secs(3600);

/// No timeout expires, so a missed wake-up or half-close makes the test hang and fail.
pub(crate) const LIMITS: Limits = Limits {
    connect_timeout: NEVER,
    disconnect_timeout: NEVER,
    close_timeout: NEVER,
    max_outbox_len: 128 << 10,
    ..Limits::SERVER
};

type ClientDriver<'a, K> = dyn AnyDriver<Client<<K as Kind>::Instant>> + 'a;
type ServerDriver<'a, K> = dyn AnyDriver<Server<<K as Kind>::Instant, ()>> + 'a;
/// The close reason of a session, and its driver's I/O error.
type Ending = (CloseReason, Option<ErrorKind>);

pub(crate) fn session_works_on_buffering_and_one_byte_streams<K: Kind>() {
    for fault in [Fault::None, Fault::Buffering, Fault::OneByte] {
        let endings =
            run_with::<K, _>([(fault, LIMITS), (fault, LIMITS)], send_one::<K>, serve::<K>);
        assert_eq!(endings, [const { (CloseReason::Disconnected, None) }; 2], "{fault:?}");
    }
}

/// Each end sends far more than the sockets and its outbox hold. No request may fail with `Full`.
pub(crate) fn both_ends_send_more_than_the_buffers_hold<K: Kind>() {
    const COUNT: u8 = 60;
    let body = |number: u8| vec![number * 4; 50_000];
    run::<K>(
        |driver| {
            let (mut sent, mut received) = (0, 0);
            while (sent, received) != (COUNT, COUNT) {
                match driver.next(sent < COUNT).unwrap() {
                    Next::Work(()) => {
                        driver.session().send(&SendRequest::new("/q").body(body(sent))).unwrap();
                        sent += 1;
                    }
                    Next::Event(Event::Message(message)) => {
                        assert!(*message.body() == body(received));
                        received += 1;
                    }
                    Next::Event(event) => {
                        assert_matches!(event, Event::Connected(_));
                    }
                }
            }
            assert_eq!(disconnect::<K>(driver), CloseReason::Disconnected);
        },
        |driver| {
            let (subscription, mut sent, mut received) = (accept::<K>(driver), 0, 0);
            while (sent, received) != (COUNT, COUNT) {
                match driver.next(sent < COUNT).unwrap() {
                    Next::Work(()) => {
                        let delivery = Delivery::builder("/q").body(body(sent)).build();
                        driver.session().deliver(subscription, &delivery, ()).unwrap();
                        sent += 1;
                    }
                    Next::Event(server::Event::Send { frame, .. }) => {
                        assert!(*frame.body() == body(received));
                        received += 1;
                    }
                    Next::Event(event) => panic!("{event:?}"),
                }
            }
            serve::<K>(driver);
        },
    );
}

pub(crate) fn slow_handler_does_not_delay_output<K: Kind>() {
    with_backlog::<K>(10, |driver| {
        for job in 0..10 {
            assert_matches!(driver.event(), Some(Event::Message(_)));
            assert!(driver.session().outbox().is_empty(), "output waits during job {job}");
            thread::sleep(SHORT);
            driver.session().send(&request()).unwrap();
        }
    });
}

pub(crate) fn backlog_does_not_starve_work<K: Kind>() {
    with_backlog::<K>(100, |driver| {
        let (mut events, mut in_a_row) = (0, 0);
        while events < 100 {
            match driver.next(true).unwrap() {
                Next::Event(_) => {
                    events += 1;
                    in_a_row += 1;
                }
                Next::Work(()) => in_a_row = 0,
            }
            assert!(in_a_row <= 16);
        }
    });
}

/// The client stays paused while it sends more than the sockets hold, and until the server closes.
pub(crate) fn paused_events_survive_the_end_of_the_connection<K: Kind>() {
    const COUNT: usize = 20;
    run::<K>(
        |driver| {
            assert_matches!(driver.event(), Some(Event::Connected(_)));
            for _ in 0..COUNT {
                assert_eq!(driver.next_paused(true), Some(Activity::Work(())));
                driver.session().send(&request().body(vec![0; 100_000])).unwrap();
            }
            assert_eq!(driver.next_paused(false), Some(Activity::Ending(CloseReason::Eof)));
            for _ in 0..COUNT {
                assert_matches!(driver.event(), Some(Event::Message(_)));
            }
            assert_matches!(driver.event(), Some(Event::Closed(CloseReason::Error { .. })));
        },
        |driver| {
            let subscription = accept::<K>(driver);
            deliver::<K>(driver, subscription, COUNT);
            for _ in 0..COUNT {
                assert_matches!(driver.event(), Some(server::Event::Send { .. }));
            }
            driver.session().fail(None, &ErrorResponse::new("shutting down"));
            serve::<K>(driver);
        },
    );
}

pub(crate) fn eof_and_errors_end_the_session_at_any_point<K: Kind>() {
    // Stream offsets inside and between the three frames that each end sends.
    let (requests, replies) = ([20, 44, 70, 98, 110], [20, 49, 60, 72, 85]);
    // A server that cannot write its last RECEIPT still ends cleanly. Another case tests that.
    for (faulty, reads, writes) in [(0, replies, &requests[..]), (1, requests, &replies[..3])] {
        let reads = reads.iter().flat_map(|&at| [Fault::Eof(at), Fault::ReadError(at)]);
        let writes = writes.iter().flat_map(|&at| [Fault::WriteError(at), Fault::FlushError(at)]);
        for fault in reads.chain(writes) {
            let mut ends = [const { (Fault::None, LIMITS) }; 2];
            ends[faulty] = (fault, Limits { close_timeout: SHORT, ..LIMITS });
            let (reason, error) = &run_with::<K, _>(ends, send_one::<K>, serve::<K>)[faulty];
            let is_expected = match (fault, reason) {
                (Fault::Eof(_), CloseReason::Eof | CloseReason::Protocol(_)) => true,
                // A WebSocket that ends without a Close message.
                (Fault::Eof(_), CloseReason::Lost) => *error == Some(ErrorKind::ConnectionReset),
                // The bytes were sent although the flush failed, so the peer can still disconnect.
                (Fault::FlushError(_), CloseReason::Disconnected) => error.is_none(),
                (_, CloseReason::Lost) => *error == Some(INJECTED),
                _ => false,
            };
            assert!(is_expected, "{fault:?} at end {faulty}: {reason:?}, {error:?}");
        }
    }
}

/// The outbox frees its buffers after 128 KiB or 1,024 frames, which must not count as a loss.
pub(crate) fn flush_succeeds_after_a_burst<K: Kind>() {
    for (count, header_len) in [(100, 1000), (200, 1000), (1000, 1), (1100, 1)] {
        let padding = "x".repeat(header_len);
        run_with::<K, _>(
            [(Fault::None, Limits { max_outbox_len: 1 << 20, ..LIMITS }), (Fault::None, LIMITS)],
            |driver| {
                assert_matches!(driver.event(), Some(Event::Connected(_)));
                let request = SendRequest::new("/q").header("padding", &padding).body("hello");
                for _ in 0..count {
                    driver.session().send(&request).unwrap();
                }
                driver.flush().unwrap();
                assert_eq!(disconnect::<K>(driver), CloseReason::Disconnected);
            },
            |driver| assert_eq!(serve::<K>(driver), (CloseReason::Disconnected, None)),
        );
    }
}

pub(crate) fn error_frame_is_read_after_a_failed_write<K: Kind>() {
    let has_failed = Barrier::new(2);
    run_with::<K, _>(
        [(Fault::WriteError(200), LIMITS), (Fault::None, LIMITS)],
        |driver| {
            assert_matches!(driver.event(), Some(Event::Connected(_)));
            driver.session().send(&request().body(vec![0; 500])).unwrap();
            assert_eq!(driver.flush().unwrap_err().kind(), ErrorKind::BrokenPipe);
            has_failed.wait();
            assert_matches!(driver.event(), Some(Event::Closed(CloseReason::Error { .. })));
            assert_eq!(driver.error().unwrap().kind(), INJECTED);
        },
        |driver| {
            accept::<K>(driver);
            driver.flush().unwrap();
            has_failed.wait();
            driver.session().fail(None, &ErrorResponse::new("too large"));
            serve::<K>(driver);
        },
    );
}

pub(crate) fn failed_write_is_not_an_error_after_a_clean_disconnect<K: Kind>() {
    run_with::<K, _>(
        // CONNECTED is written, but the RECEIPT of DISCONNECT is not.
        [(Fault::None, LIMITS), (Fault::WriteError(60), LIMITS)],
        |driver| {
            assert_matches!(driver.event(), Some(Event::Connected(_)));
            driver.session().disconnect(Instant::now().into()).unwrap();
            driver.flush().unwrap();
        },
        |driver| assert_eq!(serve::<K>(driver), (CloseReason::Disconnected, None)),
    );
}

pub(crate) fn unread_eof_does_not_confirm_disconnect<K: Kind>() {
    // The EOF may follow more messages than one read returns.
    for backlog in [0, 300] {
        let (is_connected, is_closed) = (Barrier::new(2), Barrier::new(2));
        let [near, far] = connect([Fault::None; 2]);
        thread::scope(|scope| {
            scope.spawn(|| {
                let mut driver = K::open(server::<K>(LIMITS), far);
                let subscription = accept::<K>(&mut driver);
                driver.flush().unwrap();
                is_connected.wait();
                deliver::<K>(&mut driver, subscription, backlog);
                driver.flush().unwrap();
                drop(driver);
                is_closed.wait();
            });
            let mut driver = K::open(client::<K>(LIMITS), near);
            assert_matches!(driver.event(), Some(Event::Connected(_)));
            is_connected.wait();
            is_closed.wait();
            thread::sleep(10 * SHORT);
            let reason = disconnect::<K>(&mut driver);
            assert_matches!(reason, CloseReason::Eof | CloseReason::Lost, "{backlog}");
        });
    }
}

pub(crate) fn unread_input_is_processed_before_a_timeout<K: Kind>() {
    // Long enough that the timeout expires during the sleep, and not already before the flush.
    const TIMEOUT: Duration = Duration::from_millis(500);
    let (disconnect_written, receipt_written) = (Barrier::new(2), Barrier::new(2));
    run_with::<K, _>(
        [(Fault::None, Limits { disconnect_timeout: TIMEOUT, ..LIMITS }), (Fault::None, LIMITS)],
        |driver| {
            assert_matches!(driver.event(), Some(Event::Connected(_)));
            driver.session().disconnect(Instant::now().into()).unwrap();
            // The second call lets the session see the write, which restarts the timeout.
            (0..2).for_each(|_| driver.flush().unwrap());
            disconnect_written.wait();
            receipt_written.wait();
            thread::sleep(TIMEOUT + 2 * SHORT);
            assert_eq!(driver.event(), Some(Event::Closed(CloseReason::Disconnected)));
        },
        |driver| {
            accept::<K>(driver);
            let Some(server::Event::Disconnect { responder, .. }) = driver.event() else {
                panic!()
            };
            disconnect_written.wait();
            driver.session().confirm(responder);
            driver.flush().unwrap();
            receipt_written.wait();
        },
    );
}

/// The client sends three frames, and then neither reads nor writes.
pub(crate) fn frames_survive_a_heart_beat_timeout_with_a_full_outbox<K: Kind>() {
    let beats = HeartBeat::every(Duration::from_millis(400));
    let [near, far] = connect([Fault::None; 2]);
    let (is_full, has_sent, has_closed) = (Barrier::new(2), Barrier::new(2), Barrier::new(2));
    let events = thread::scope(|scope| {
        scope.spawn(|| {
            let config = ClientConfig::new("/").heart_beat(beats);
            let mut driver = K::open(Client::new(config, Instant::now().into()).unwrap(), near);
            assert_matches!(driver.event(), Some(Event::Connected(_)));
            is_full.wait();
            for _ in 0..3 {
                driver.session().send(&request()).unwrap();
            }
            driver.flush().unwrap();
            has_sent.wait();
            has_closed.wait();
        });
        let mut driver = K::open(server::<K>(Limits { max_outbox_len: 4 << 20, ..LIMITS }), far);
        let Some(server::Event::Connect { responder, .. }) = driver.event() else { panic!() };
        driver.session().accept(responder, &ConnectResponse::new("s").heart_beat(beats)).unwrap();
        driver.flush().unwrap();
        let subscription = driver.session().open_subscription("a").unwrap();
        // A WebSocket takes the whole first message. The second keeps the outbox full.
        for len in [3 << 20, 5 << 20] {
            let delivery = Delivery::builder("/q").body(vec![b'x'; len]).build();
            driver.session().deliver(subscription, &delivery, ()).unwrap();
        }
        is_full.wait();
        // The server cannot time out while it is not polled, however late the client is.
        has_sent.wait();
        let mut events = Vec::new();
        while !matches!(events.last(), Some(server::Event::Closed { .. })) {
            events.push(driver.event().unwrap());
        }
        has_closed.wait();
        // Windows accepts a write of any size, so there the socket can take both messages.
        if !cfg!(windows) {
            assert!(driver.session().outbox().len() > 4 << 20);
        }
        events
    });
    let [sends @ .., server::Event::Closed { reason, .. }] = &events[..] else { panic!() };
    assert!(sends.iter().all(|event| matches!(event, server::Event::Send { .. })), "{events:?}");
    assert_eq!((sends.len(), reason), (3, &CloseReason::PeerSilent));
}

pub(crate) fn silent_peer_times_out<K: Kind>() {
    let [_silent, far] = connect([Fault::None; 2]);
    let limits = Limits { connect_timeout: SHORT, close_timeout: SHORT, ..LIMITS };
    assert_eq!(serve::<K>(&mut K::open(server::<K>(limits), far)).0, CloseReason::TimedOut);
}

pub(crate) fn with_time_limit(case: fn()) {
    stomp_test::open_files::raise_limit();
    let (done, is_done) = mpsc::channel();
    thread::spawn(move || {
        case();
        done.send(())
    });
    is_done.recv_timeout(HANG_TIMEOUT).expect("the case failed or timed out");
}

fn run<K: Kind>(
    client_side: impl FnOnce(&mut ClientDriver<'_, K>),
    server_side: impl FnOnce(&mut ServerDriver<'_, K>) + Send,
) {
    run_with::<K, ()>([const { (Fault::None, LIMITS) }; 2], client_side, server_side);
}

fn run_with<K: Kind, R: Send>(
    [(client_fault, client_limits), (server_fault, server_limits)]: [(Fault, Limits); 2],
    client_side: impl FnOnce(&mut ClientDriver<'_, K>) -> R,
    server_side: impl FnOnce(&mut ServerDriver<'_, K>) -> R + Send,
) -> [R; 2] {
    let [near, far] = connect([client_fault, server_fault]);
    thread::scope(|scope| {
        let server = scope.spawn(|| server_side(&mut K::open(server::<K>(server_limits), far)));
        let client = client_side(&mut K::open(client::<K>(client_limits), near));
        [client, server.join().unwrap()]
    })
}

/// Runs a client that received `count` messages together with CONNECTED.
fn with_backlog<K: Kind>(count: usize, client_side: fn(&mut ClientDriver<'_, K>)) {
    run::<K>(
        |driver| {
            assert_matches!(driver.event(), Some(Event::Connected(_)));
            client_side(driver);
            assert_eq!(disconnect::<K>(driver), CloseReason::Disconnected);
        },
        |driver| {
            let subscription = accept::<K>(driver);
            deliver::<K>(driver, subscription, count);
            serve::<K>(driver);
        },
    );
}

pub(crate) fn connect([client, server]: [Fault; 2]) -> [End; 2] {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let far = listener.accept().unwrap().0;
    [(near, Role::Client, client), (far, Role::Server, server)].map(|(socket, role, fault)| {
        socket.set_nodelay(true).unwrap();
        // Small buffers fill up quickly.
        SockRef::from(&socket).set_send_buffer_size(128 << 10).unwrap();
        SockRef::from(&socket).set_recv_buffer_size(128 << 10).unwrap();
        End { socket, role, fault }
    })
}

fn client<K: Kind>(limits: Limits) -> Client<K::Instant> {
    Client::new(ClientConfig::new("/").limits(limits), Instant::now().into()).unwrap()
}

fn server<K: Kind>(limits: Limits) -> Server<K::Instant, ()> {
    Server::new(ServerConfig::new().limits(limits).write_timeout(NEVER), Instant::now().into())
}

fn request() -> SendRequest<'static> {
    SendRequest::new("/q").body("hello")
}

/// Sends one confirmed message and disconnects, as far as the connection allows.
fn send_one<K: Kind>(driver: &mut ClientDriver<'_, K>) -> Ending {
    loop {
        let (event, client) = (driver.event().unwrap(), driver.session());
        match event {
            Event::Connected(_) => {
                let receipt = client.next_receipt();
                drop(client.send(&request().receipt(receipt)));
            }
            Event::Receipt(_) => drop(client.disconnect(Instant::now().into())),
            Event::Closed(reason) => {
                assert_eq!(driver.event(), None);
                return (reason, driver.error().map(std::io::Error::kind));
            }
            other => panic!("{other:?}"),
        }
    }
}

fn disconnect<K: Kind>(driver: &mut ClientDriver<'_, K>) -> CloseReason {
    driver.session().disconnect(Instant::now().into()).unwrap();
    let Some(Event::Closed(reason)) = std::iter::from_fn(|| driver.event()).last() else {
        panic!()
    };
    reason
}

/// Confirms every request until the connection is finished.
fn serve<K: Kind>(driver: &mut ServerDriver<'_, K>) -> Ending {
    loop {
        match driver.event().unwrap() {
            server::Event::Connect { responder, .. } => {
                driver.session().accept(responder, &ConnectResponse::new("s")).unwrap();
            }
            server::Event::Send { frame, responder } => {
                assert_eq!(frame.body(), "hello");
                driver.session().confirm(responder);
            }
            server::Event::Disconnect { responder, .. } => driver.session().confirm(responder),
            server::Event::Closed { reason, .. } => {
                assert!(driver.event().is_none());
                return (reason, driver.error().map(std::io::Error::kind));
            }
            other => panic!("{other:?}"),
        }
    }
}

fn accept<K: Kind>(driver: &mut ServerDriver<'_, K>) -> SubscriptionId {
    let Some(server::Event::Connect { responder, .. }) = driver.event() else { panic!() };
    driver.session().accept(responder, &ConnectResponse::new("s")).unwrap();
    driver.session().open_subscription("a").unwrap()
}

fn deliver<K: Kind>(driver: &mut ServerDriver<'_, K>, subscription: SubscriptionId, count: usize) {
    let delivery = Delivery::builder("/q").body("job").build();
    for _ in 0..count {
        driver.session().deliver(subscription, &delivery, ()).unwrap();
    }
}
