//! The blocking driver's `reconnect` and `reconnect_with_stream`, against a scripted broker.

use core::assert_matches;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::Instant;

use stomp_proto::blocking::{Driver, Socket, Waker};
use stomp_proto::client::{Event, SendRequest, SubscribeRequest, Unconfirmed};
use stomp_proto::driver::Next;
use stomp_proto::{Client, ClientConfig, CloseReason, Limits, RequestError, UsageError};
use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::{CloseKind, assert_ended, close_as, read_frame, sockets};

use crate::{Outcome, with_timeout};

/// How the driver uses its socket.
#[derive(Clone, Copy)]
enum Kind {
    Plain,
    Stream,
}

const KINDS: [Kind; 2] = [Kind::Plain, Kind::Stream];

/// Stands in for TLS: a peer can read these bytes only through the same mask.
struct Masked<T> {
    inner: T,
    mask: u8,
}

impl<T> Masked<T> {
    fn new(inner: T, kind: Kind) -> Self {
        let mask = match kind {
            Kind::Plain => 0,
            Kind::Stream => 0x80,
        };
        Self { inner, mask }
    }
}

impl<T: Read> Read for Masked<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.inner.read(buffer)?;
        for byte in &mut buffer[..len] {
            *byte ^= self.mask;
        }
        Ok(len)
    }
}

impl<T: Write> Write for Masked<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.inner.write(&Vec::from_iter(bytes.iter().map(|byte| byte ^ self.mask)))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// The broker's end of a connection.
type Broker = Masked<TcpStream>;

fn config() -> ClientConfig {
    let limits = Limits { connect_timeout: HANG_TIMEOUT, ..Limits::CLIENT };
    ClientConfig::new("/").login("guest").passcode("secret").limits(limits)
}

#[expect(clippy::unnecessary_wraps, reason = "the driver expects this signature")]
fn open(socket: Socket) -> io::Result<Masked<Socket>> {
    Ok(Masked::new(socket, Kind::Stream))
}

fn connect(kind: Kind) -> Outcome<(Driver<Client>, Broker)> {
    let (near, far) = sockets();
    let client = Client::new(config(), Instant::now())?;
    let mut driver = match kind {
        Kind::Plain => Driver::new(client, near)?,
        Kind::Stream => Driver::with_stream(client, near, open, |_| {})?,
    };
    let broker = accept(&mut driver, far, kind)?;
    Ok((driver, broker))
}

fn reconnect(driver: &mut Driver<Client>, kind: Kind) -> Outcome<(Vec<Unconfirmed>, Broker)> {
    let (near, far) = sockets();
    let unconfirmed = match kind {
        Kind::Plain => driver.reconnect(config(), near)?,
        Kind::Stream => driver.reconnect_with_stream(config(), near, open, |_| {})?,
    };
    Ok((unconfirmed, accept(driver, far, kind)?))
}

/// Completes the handshake. The broker declines heart-beats, so that no timer ends a later wait.
fn accept(driver: &mut Driver<Client>, socket: TcpStream, kind: Kind) -> Outcome<Broker> {
    let mut broker = Masked::new(socket, kind);
    driver.flush()?;
    assert!(read_frame(&mut broker)?.starts_with("CONNECT\n"));
    broker.write_all(b"CONNECTED\nversion:1.2\n\n\0")?;
    assert_matches!(driver.next_event(), Some(Event::Connected(_)));
    Ok(broker)
}

/// Ends the connection from the broker's side, and runs the driver until it has finished.
fn close(driver: &mut Driver<Client>, broker: &Broker) -> Outcome<()> {
    broker.inner.shutdown(Shutdown::Write)?;
    assert_eq!(driver.next_event(), Some(Event::Closed(CloseReason::Eof)));
    assert_eq!(driver.next_event(), None);
    Ok(())
}

/// Queues work in another thread only after the driver has found none, so that it needs the waker.
fn assert_wakes(waker: &Waker, driver: &mut Driver<Client>) {
    let (idle_tx, idle_rx) = mpsc::channel();
    let (work_tx, work_rx) = mpsc::channel();
    let next = thread::scope(|scope| {
        scope.spawn(move || {
            idle_rx.recv().unwrap();
            work_tx.send("work").unwrap();
            waker.wake();
        });
        driver.next_event_or(|| {
            let work = work_rx.try_recv().ok();
            let _ = idle_tx.send(());
            work
        })
    });
    assert_eq!(next, Some(Next::Work("work")));
}

/// Checks that the driver refuses a new socket and writes nothing to it, and that the session then
/// continues on its old connection. Returns the error.
fn refusal(
    driver: &mut Driver<Client>,
    broker: &mut Broker,
    call: impl FnOnce(&mut Driver<Client>, TcpStream) -> io::Result<Vec<Unconfirmed>>,
) -> Outcome<io::Error> {
    let waker = driver.waker();
    let receipt = driver.session().next_receipt();
    driver.session().send(&SendRequest::new("/queue/a").receipt(receipt))?;

    let (near, mut far) = sockets();
    let error = call(driver, near).expect_err("the call must be refused");
    driver.flush()?;
    assert_eq!(far.read(&mut [0])?, 0, "the new socket must be closed, and unused");

    assert!(read_frame(broker)?.starts_with("SEND\n"));
    broker.write_all(stomp_test::receipt(&receipt.to_string()).as_bytes())?;
    assert_eq!(driver.next_event(), Some(Event::Receipt(receipt)));
    assert_wakes(&waker, driver);
    Ok(error)
}

#[test]
fn waker_outlives_each_reconnect() -> Outcome<()> {
    with_timeout(|| {
        for kind in KINDS {
            let (mut driver, mut broker) = connect(kind)?;
            let waker = driver.waker();
            for _ in 0..3 {
                close(&mut driver, &broker)?;
                (_, broker) = reconnect(&mut driver, kind)?;
                assert_wakes(&waker, &mut driver);
            }
        }
        Ok(())
    })
}

#[test]
fn wake_up_during_the_outage_is_kept() -> Outcome<()> {
    with_timeout(|| {
        for kind in KINDS {
            let (mut driver, broker) = connect(kind)?;
            close(&mut driver, &broker)?;
            driver.waker().wake();
            let _silent_broker = reconnect(&mut driver, kind)?;
            assert!(driver.complete_io());
        }
        Ok(())
    })
}

#[test]
fn reconnect_closes_an_open_connection_and_restores_its_subscriptions() -> Outcome<()> {
    with_timeout(|| {
        for kind in KINDS {
            let (mut driver, mut old) = connect(kind)?;
            let receipt = driver.session().next_receipt();
            driver.session().subscribe(&SubscribeRequest::queue("/queue/a"))?;
            driver.session().send(&SendRequest::new("/queue/b").receipt(receipt))?;
            driver.flush()?;

            let (unconfirmed, mut new) = reconnect(&mut driver, kind)?;
            assert_matches!(&unconfirmed[..], [request] if request.receipt == receipt);
            assert_ended(&mut old.inner);
            driver.flush()?;
            assert!(read_frame(&mut new)?.starts_with("SUBSCRIBE\n"));
        }
        Ok(())
    })
}

#[test]
fn error_of_the_old_connection_does_not_reach_the_new_one() -> Outcome<()> {
    with_timeout(|| {
        for is_noticed in [false, true] {
            let (mut driver, broker) = connect(Kind::Plain)?;
            // This starts the helper thread's wait, which can take the reset from the socket.
            assert_wakes(&driver.waker(), &mut driver);
            close_as(broker.inner, CloseKind::Reset)?;
            while is_noticed && driver.next_event().is_some() {}

            let (_, broker) = reconnect(&mut driver, Kind::Plain)?;
            close(&mut driver, &broker)?;
            assert_matches!(driver.error(), None);
        }
        Ok(())
    })
}

#[test]
fn plain_socket_cannot_replace_a_stream() -> Outcome<()> {
    with_timeout(|| {
        // A driver can have its stream from the start, or get it at a reconnect.
        for first in KINDS {
            let (mut driver, mut broker) = connect(first)?;
            if matches!(first, Kind::Plain) {
                (_, broker) = reconnect(&mut driver, Kind::Stream)?;
            }
            let error =
                refusal(&mut driver, &mut broker, |driver, near| driver.reconnect(config(), near))?;
            assert_eq!(error.kind(), ErrorKind::InvalidInput);
            assert!(error.to_string().contains("`reconnect_with_stream`"), "{error}");
        }
        Ok(())
    })
}

#[test]
fn refused_configuration_changes_nothing() -> Outcome<()> {
    with_timeout(|| {
        for kind in KINDS {
            let (mut driver, mut broker) = connect(kind)?;
            let invalid = config().header("host", "other");
            let error = refusal(&mut driver, &mut broker, |driver, near| match kind {
                Kind::Plain => driver.reconnect(invalid, near),
                Kind::Stream => driver.reconnect_with_stream(invalid, near, open, |_| {}),
            })?;
            assert_eq!(error.kind(), ErrorKind::InvalidInput);
            let cause = error.downcast::<RequestError>()?;
            assert_eq!(cause, UsageError::OwnedHeader("host".into()).into());
        }
        Ok(())
    })
}

#[test]
fn stream_that_fails_to_open_changes_nothing() -> Outcome<()> {
    with_timeout(|| {
        for kind in KINDS {
            let (mut driver, mut broker) = connect(kind)?;
            let fail = |_| Err::<Socket, _>(io::Error::other("bad certificate"));
            let error = refusal(&mut driver, &mut broker, |driver, near| {
                driver.reconnect_with_stream(config(), near, fail, |_| {})
            })?;
            assert_eq!(error.to_string(), "bad certificate");
            // In particular, a plain driver is still plain.
            reconnect(&mut driver, kind)?;
        }
        Ok(())
    })
}
