//! What only the blocking driver does. `tokio/tests/drivers` has the cases that all drivers share.

use core::assert_matches;
use core::time::Duration;
use std::io::{self, Read, Write};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Instant;

use stomp_proto::blocking::Driver;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::driver::Activity;
use stomp_proto::{Client, ClientConfig, CloseReason, Server, ServerConfig};
use stomp_test::broker_app::BrokerApp;
use stomp_test::describe;
use stomp_test::peer::sockets;

use crate::broker::{self, generous_limits};
use crate::{Outcome, Thread, join, with_timeout};

const QUEUE: &str = "/queue/a";

/// Only the driver's own retries can resume a blocked write, because no input wakes it.
#[test]
fn blocked_write_resumes_although_the_peer_sends_nothing() -> Outcome<()> {
    /// More than the socket buffers hold.
    const LEN: usize = 48 << 20;
    with_timeout(|| {
        let (near, mut far) = sockets();
        let mut driver = Driver::new(client()?, near)?;
        driver.flush()?;
        far.write_all(b"CONNECTED\nversion:1.2\n\n\0")?;
        assert_matches!(driver.next_event(), Some(Event::Connected(_)));
        driver.session().send(&SendRequest::new(QUEUE).body(vec![b'x'; LEN]))?;
        // Fill the socket before the peer reads.
        assert_eq!(driver.next_event_timeout(Duration::ZERO), Err(RecvTimeoutError::Timeout));
        let reader = thread::spawn(move || {
            thread::sleep(Duration::from_millis(100));
            Ok(io::copy(&mut far, &mut io::sink())?)
        });
        driver.flush()?;
        let written = driver.into_session().stats().bytes_written;
        assert!(written > LEN as u64);
        assert_eq!(join(reader)?, written);
        Ok(())
    })
}

/// The session has no deadline and the broker sends nothing, so only the waker can end the wait.
#[test]
fn another_thread_wakes_the_loop_for_each_message() -> Outcome<()> {
    with_timeout(|| {
        let (mut driver, broker) = connected()?;
        let ((to_loop, jobs), (sent_tx, sent_rx)) = (mpsc::channel(), mpsc::channel());
        let waker = driver.waker();
        thread::spawn(move || -> Option<()> {
            loop {
                to_loop.send("job").ok()?;
                waker.wake();
                sent_rx.recv().ok()?;
            }
        });
        for _ in 0..100 {
            assert!(driver.complete_io());
            driver.session().send(&SendRequest::new(QUEUE).body(jobs.try_recv()?))?;
            while !driver.session().outbox().is_empty() {
                assert!(driver.complete_io());
            }
            sent_tx.send(())?;
        }
        // The broker must see EOF although the driver's reader is blocked in a read.
        assert_eq!(driver.into_session().stats().frames_queued, 101);
        let server = join(broker)?;
        assert_eq!((server.log.sent.len(), server.closed), (100, Some(CloseReason::Eof)));
        Ok(())
    })
}

/// A paused loop normally resumes through its work source. That stops with the connection, so the waker
/// must do it.
#[test]
fn paused_loop_is_woken_after_the_connection_has_failed() -> Outcome<()> {
    with_timeout(|| {
        let (near, mut far) = sockets();
        let client = Client::new(ClientConfig::new("/").limits(generous_limits()), Instant::now())?;
        let mut driver = Driver::new(client, near)?;
        driver.flush()?;
        far.write_all(b"CONNECTED\nversion:1.2\n\n\0RECEIPT\nreceipt-id:last\n\n\0")?;
        assert_matches!(driver.next_event(), Some(Event::Connected(_)));
        driver.session().handle_lost();
        let ending = Some(Activity::Ending(CloseReason::Lost));
        assert_eq!(driver.next_activity(true, || Some(())), ending);

        let waker = driver.waker();
        thread::spawn(move || waker.wake());
        assert_eq!(driver.next_activity(true, || Some(())), ending);
        assert_matches!(driver.next_event(), Some(Event::UnknownReceipt(_)));
        assert_eq!(driver.next_event(), Some(Event::Closed(CloseReason::Lost)));
        Ok(())
    })
}

/// A server stops processing frames while its outbox is full.
#[test]
fn server_resumes_after_a_full_outbox() -> Outcome<()> {
    with_timeout(|| {
        let (mut near, far) = sockets();
        let broker = thread::spawn(move || {
            let config = ServerConfig::new()
                .limits(stomp_proto::Limits { max_outbox_len: 0, ..generous_limits() });
            let mut driver = Driver::new(Server::new(config, Instant::now()), far)?;
            let mut broker = broker::empty();
            while let Some(event) = driver.next_event() {
                broker::handle(&mut broker, event, driver.session());
            }
            Ok(broker)
        });
        near.write_all(
            b"CONNECT\naccept-version:1.2\nhost:h\n\n\0\
            SUBSCRIBE\nid:0\ndestination:/queue/a\nreceipt:1\n\n\0\
            SEND\ndestination:/queue/a\nreceipt:2\n\nhi\0\
            DISCONNECT\nreceipt:3\n\n\0",
        )?;
        let mut answer = String::new();
        near.read_to_string(&mut answer)?;
        drop(near);
        let commands: Vec<_> =
            answer.split_terminator('\0').filter_map(|frame| frame.lines().next()).collect();
        assert_eq!(commands, ["CONNECTED", "RECEIPT", "MESSAGE", "RECEIPT", "RECEIPT"]);
        assert_eq!(join(broker)?.closed, Some(CloseReason::Disconnected));
        Ok(())
    })
}

#[test]
fn reset_is_reported_as_lost() -> Outcome<()> {
    with_timeout(|| {
        let (near, far) = sockets();
        let mut driver = Driver::new(client()?, near)?;
        let broker = thread::spawn(move || Ok(far.peek(&mut [0])?));
        let events = remaining_events(&mut driver);
        // The broker closed with CONNECT unread, which resets the connection.
        assert_eq!(join(broker)?, 1);
        assert_eq!(events, ["CLOSED Lost"]);
        assert!(driver.error().is_some());
        Ok(())
    })
}

/// Other systems may discard unread input when the connection is reset.
#[cfg(target_os = "linux")]
#[test]
fn error_frame_is_read_after_a_reset() -> Outcome<()> {
    use std::io::{BufRead, BufReader};

    with_timeout(|| {
        let (near, mut far) = sockets();
        // The reset would discard bytes that Nagle's algorithm has delayed.
        far.set_nodelay(true)?;
        let mut driver = Driver::new(client()?, near)?;
        let receipt = driver.session().next_receipt();
        let (proceed_tx, proceed_rx) = mpsc::channel();
        let broker = thread::spawn(move || {
            BufReader::new(&far).read_until(0, &mut Vec::new())?;
            far.write_all(b"CONNECTED\nversion:1.2\n\n\0")?;
            far.peek(&mut [0])?;
            far.write_all(b"RECEIPT\nreceipt-id:1\n\n\0")?;
            proceed_rx.recv()?;
            far.write_all(b"ERROR\nmessage:enough\n\n\0")?;
            // Closing with unread input resets the connection.
            drop(far);
            Ok(())
        });
        assert_matches!(driver.next_event(), Some(Event::Connected(_)));
        driver.session().send(&SendRequest::new(QUEUE).receipt(receipt))?;
        assert_eq!(driver.next_event(), Some(Event::Receipt(receipt)));
        proceed_tx.send(())?;
        join(broker)?;
        driver.session().send(&SendRequest::new(QUEUE).body("to nobody"))?;
        assert_eq!(remaining_events(&mut driver), ["CLOSED by ERROR: enough"]);
        assert!(driver.error().is_some(), "the reset is kept as the I/O error");
        Ok(())
    })
}

fn client() -> Outcome<Client<Instant>> {
    let config = ClientConfig::new("localhost").limits(generous_limits());
    Ok(Client::new(config, Instant::now())?)
}

/// Returns a client that has received CONNECTED from a broker in another thread.
fn connected() -> Outcome<(Driver<Client>, Thread<BrokerApp>)> {
    let (near, far) = sockets();
    let broker = thread::spawn(move || broker::serve(broker::empty(), far));
    let mut driver = Driver::new(client()?, near)?;
    assert_matches!(driver.next_event(), Some(Event::Connected(_)));
    Ok((driver, broker))
}

fn remaining_events(driver: &mut Driver<Client>) -> Vec<String> {
    let describe = |event| describe::client_event(&event, |message| format!("{message:?}"));
    core::iter::from_fn(|| driver.next_event()).map(describe).collect()
}
