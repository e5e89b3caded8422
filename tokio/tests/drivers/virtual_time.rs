//! Timing and batching rules that all drivers share, tested on a scripted transport.

use std::assert_matches;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::BytesMut;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::driver::{Driver, Link, Next, Received, Step, Transport};
use stomp_proto::server::{self, ConnectResponse, Server, ServerConfig};
use stomp_proto::{Client, ClientConfig, CloseReason, HeartBeat, Outbox};

const MESSAGE: &str = "MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/q\n\n\0";

#[derive(Default)]
struct ScriptedTransport {
    reads: VecDeque<io::Result<Received>>,
    /// The results of the next writes. Later ones accept everything.
    write_results: VecDeque<io::Result<usize>>,
    writes: Vec<Vec<u8>>,
    blocks_flush: bool,
    close_error: Option<ErrorKind>,
    is_closed: bool,
}

impl Transport for ScriptedTransport {
    fn poll_read(&mut self, _: &mut Context<'_>, _: &mut BytesMut) -> Poll<io::Result<Received>> {
        self.reads.pop_front().map_or(Poll::Pending, Poll::Ready)
    }

    fn poll_write(&mut self, _: &mut Context<'_>, outbox: &mut Outbox) -> Poll<io::Result<()>> {
        outbox.poll_write_with(|slices| {
            Poll::Ready(self.write_results.pop_front().unwrap_or_else(|| {
                self.writes.push(slices.iter().flat_map(|slice| slice.to_vec()).collect());
                Ok(self.writes.last().unwrap().len())
            }))
        })
    }

    fn poll_flush(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.blocks_flush { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    fn poll_close(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_closed = true;
        Poll::Ready(self.close_error.map_or(Ok(()), |kind| Err(kind.into())))
    }
}

type TestDriver = Driver<Client<Duration>, ScriptedTransport>;

fn cx() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

fn poll(driver: &mut TestDriver, ms: u64) -> Poll<Option<Event>> {
    driver.poll_event(&mut cx(), Duration::from_millis(ms))
}

fn closed(reason: CloseReason) -> Poll<Option<Event>> {
    Poll::Ready(Some(Event::Closed(reason)))
}

fn connected(server_heart_beat: &str) -> TestDriver {
    let config = ClientConfig::new("/").heart_beat(HeartBeat::every(Duration::from_secs(1)));
    let mut driver =
        Driver::new(Client::new(config, Duration::ZERO).unwrap(), ScriptedTransport::default());
    let frame = format!("CONNECTED\nversion:1.2\nheart-beat:{server_heart_beat}\n\n\0");
    driver.session().receive(frame.as_bytes());
    assert_matches!(poll(&mut driver, 0), Poll::Ready(Some(Event::Connected(_))));
    driver.transport().writes.clear();
    driver
}

#[test]
fn heart_beats_are_sent_during_a_backlog() {
    let mut driver = connected("0,1000");
    driver.session().receive(MESSAGE.repeat(10).as_bytes());
    (1..=10).for_each(|job| assert!(poll(&mut driver, job * 800).is_ready()));
    assert_eq!(driver.transport().writes, [b"\n"; 10]);
}

#[test]
fn quick_handlers_share_one_vectored_write() {
    let mut driver = connected("0,0");
    driver.session().receive(MESSAGE.repeat(10).as_bytes());
    while poll(&mut driver, 0).is_ready() {
        driver.session().send(&SendRequest::new("/q").body(vec![1; 1100])).unwrap();
    }
    assert_matches!(&driver.transport().writes[..], [all] if all.len() > 11_000);
}

#[test]
fn large_replies_to_small_messages_do_not_fill_the_outbox() {
    let mut driver = connected("0,0");
    let reply = SendRequest::new("/q").body(vec![1; 100_000]);
    driver.session().receive(MESSAGE.repeat(5).as_bytes());
    while poll(&mut driver, 0).is_ready() {
        driver.session().send(&reply).unwrap();
    }
    assert!(driver.session().stats().max_outbox_len < 101_000);
}

#[test]
fn partial_message_restarts_the_heart_beat_timeout_but_a_ping_does_not() {
    for (received, timeout) in [(Received::Partial, 5500), (Received::Data, 3500)] {
        let mut driver = connected("1000,0");
        driver.transport().reads.push_back(Ok(received));
        assert!(poll(&mut driver, 2000).is_pending());
        assert_eq!(driver.deadline(), Some(Duration::from_millis(timeout)));
        assert_eq!(poll(&mut driver, timeout), closed(CloseReason::PeerSilent));
    }
}

#[test]
fn last_flush_is_awaited_until_the_close_timeout() {
    for (completes, ms) in [(true, 1000), (false, 5000)] {
        let mut driver = connected("0,0");
        driver.transport().blocks_flush = true;
        driver.transport().reads.push_back(Ok(Received::Eof));
        driver.session().send(&SendRequest::new("/q")).unwrap();
        assert_eq!(poll(&mut driver, 0), closed(CloseReason::Eof));
        assert!(poll(&mut driver, 0).is_pending());
        assert_eq!(driver.deadline(), Some(Duration::from_secs(5)));
        driver.transport().blocks_flush = !completes;
        assert_eq!(poll(&mut driver, ms), Poll::Ready(None));
        assert_eq!(driver.transport().is_closed, completes);
    }
}

#[test]
fn failed_close_is_an_error_unless_the_peer_closed_first() {
    for (peer_closes_first, expected) in [(false, Some(ErrorKind::NotConnected)), (true, None)] {
        let mut driver = connected("0,0");
        driver.transport().close_error = Some(ErrorKind::NotConnected);
        driver.session().receive(b"ERROR\n\n\0");
        assert_matches!(poll(&mut driver, 0), Poll::Ready(Some(Event::Closed(_))));
        driver.transport().reads.extend(peer_closes_first.then_some(Ok(Received::Eof)));
        assert_eq!(poll(&mut driver, 0), Poll::Ready(None));
        assert!(driver.transport().is_closed);
        assert_eq!(driver.error().map(io::Error::kind), expected);
    }
}

#[test]
fn flush_fails_if_the_session_discarded_frames() {
    for (sends, expected) in [(false, Ok(())), (true, Err(ErrorKind::BrokenPipe))] {
        let mut driver = connected("0,0");
        if sends {
            driver.session().send(&SendRequest::new("/q")).unwrap();
        }
        driver.session().receive(b"ERROR\n\n\0");
        assert_matches!(driver.session().poll_event(Duration::ZERO), Some(Event::Closed(_)));
        let result = driver.poll_flush(&mut cx(), Duration::ZERO);
        assert_eq!(result.map_err(|error| error.kind()), Poll::Ready(expected));
        assert_eq!(driver.transport().writes.len(), 0);
    }
}

#[test]
fn flush_fails_when_the_peer_times_out() {
    let mut driver = connected("1000,0");
    driver.transport().blocks_flush = true;
    driver.session().send(&SendRequest::new("/q")).unwrap();
    assert!(driver.poll_flush(&mut cx(), Duration::ZERO).is_pending());
    let result = driver.poll_flush(&mut cx(), Duration::from_millis(3500));
    assert_eq!(result.map_err(|error| error.kind()), Poll::Ready(Err(ErrorKind::TimedOut)));
}

#[test]
fn interruptions_are_retried_and_the_most_specific_error_is_kept() {
    let mut driver = connected("0,0");
    driver.transport().reads.push_back(Err(ErrorKind::Interrupted.into()));
    driver.transport().write_results = [Err(ErrorKind::Interrupted.into()), Ok(0)].into();
    driver.session().send(&SendRequest::new("/q")).unwrap();
    assert!(poll(&mut driver, 0).is_pending());
    assert_eq!(driver.error().unwrap().kind(), ErrorKind::WriteZero);
    driver.transport().reads.push_back(Err(io::Error::new(ErrorKind::InvalidData, "TLS alert")));
    assert_eq!(poll(&mut driver, 0), closed(CloseReason::Lost));
    assert_eq!(driver.error().unwrap().to_string(), "TLS alert");
}

#[test]
fn endless_pings_do_not_block_the_task() {
    let mut driver = connected("0,0");
    driver.transport().reads.extend((0..10_000).map(|_| Ok(Received::Data)));
    assert!(poll(&mut driver, 0).is_pending());
    assert!(!driver.transport().reads.is_empty());
}

#[test]
fn link_counts_bytes_only_when_they_are_flushed() {
    let mut client = Client::new(ClientConfig::new("/"), Duration::ZERO).unwrap();
    let mut link =
        Link::new(ScriptedTransport { blocks_flush: true, ..ScriptedTransport::default() });
    assert_eq!(link.step(&mut cx(), &mut client, Duration::ZERO), Step::Progress);
    assert_eq!(link.flushed(), 0);
    link.transport_mut().blocks_flush = false;
    assert_eq!(link.step(&mut cx(), &mut client, Duration::ZERO), Step::Progress);
    assert_eq!(link.flushed(), link.transport().writes[0].len() as u64);
}

#[test]
fn link_reports_the_end_while_events_are_paused() {
    let cases = [
        ("open", None, 1000, false),
        ("EOF", Some(Ok(Received::Eof)), 1000, true),
        ("reset", Some(Err(ErrorKind::ConnectionReset.into())), 1000, true),
        ("silence", None, 3500, true),
    ];
    for (name, read, ms, is_ending) in cases {
        let config = ClientConfig::new("/").heart_beat(HeartBeat::every(Duration::from_secs(1)));
        let mut client = Client::new(config, Duration::ZERO).unwrap();
        let mut link = Link::new(ScriptedTransport::default());
        client.receive(b"CONNECTED\nversion:1.2\nheart-beat:1000,0\n\n\0");
        assert_matches!(client.poll_event(Duration::ZERO), Some(Event::Connected(_)));
        client.receive(MESSAGE.as_bytes());
        while link.step(&mut cx(), &mut client, Duration::ZERO) == Step::Progress {}

        let now = Duration::from_millis(ms);
        link.transport_mut().reads.extend(read);
        while link.step(&mut cx(), &mut client, now) == Step::Progress {}
        assert_eq!(link.is_ending(), is_ending, "{name}");
        assert_matches!(client.poll_event(now), Some(Event::Message(_)), "{name}");
    }
}

#[test]
fn backlog_postpones_reading_only_until_a_deadline() {
    let mut driver = connected("1000,0");
    driver.session().receive(MESSAGE.repeat(10).as_bytes());
    assert!(poll(&mut driver, 10).is_ready());
    driver.transport().reads.push_back(Ok(Received::Partial));
    for (ms, unread) in [(1000, 1), (2000, 1), (3510, 0)] {
        assert_matches!(poll(&mut driver, ms), Poll::Ready(Some(Event::Message(_))));
        assert_eq!(driver.transport().reads.len(), unread, "at {ms} ms");
    }
}

#[test]
fn work_can_confirm_a_request_after_the_client_has_half_closed() {
    let now = Duration::ZERO;
    let script =
        ScriptedTransport { reads: [Ok(Received::Eof)].into(), ..ScriptedTransport::default() };
    let mut driver = Driver::new(Server::<_, ()>::new(ServerConfig::new(), now), script);
    driver.session().receive(b"CONNECT\n\n\0SEND\ndestination:/q\nreceipt:1\n\n\0");
    let mut stored = None;
    while let Poll::Ready(Some(next)) =
        driver.poll_event_or(&mut cx(), now, |_| stored.take().map_or(Poll::Pending, Poll::Ready))
    {
        match next {
            Next::Event(server::Event::Connect { responder, .. }) => {
                driver.session().accept(responder, &ConnectResponse::new("s")).unwrap();
            }
            Next::Event(server::Event::Send { responder, .. }) => stored = Some(responder),
            Next::Work(responder) => driver.session().confirm(responder),
            Next::Event(_) => {}
        }
    }
    assert!(driver.transport().writes.concat().ends_with(b"RECEIPT\nreceipt-id:1\n\n\0"));
    assert!(driver.transport().is_closed);
}

#[test]
fn backlog_after_a_failed_write_does_not_use_up_the_close_timeout() {
    let mut driver = connected("0,0");
    driver.session().receive(MESSAGE.repeat(30).as_bytes());
    driver.session().handle_write_failed();
    (1..=30).for_each(|job| assert!(poll(&mut driver, job * 1000).is_ready()));
    assert!(poll(&mut driver, 31_000).is_pending(), "the driver still reads");
    assert_eq!(driver.deadline(), Some(Duration::from_secs(36)));
    assert_eq!(poll(&mut driver, 36_000), closed(CloseReason::Lost));
}

#[tokio::test(start_paused = true)]
async fn heart_beat_is_read_when_the_cooperative_budget_is_exhausted() {
    use futures_util::FutureExt;
    use tokio::io::AsyncWriteExt;

    let (near, mut far) = tokio::io::duplex(1024);
    let config = ClientConfig::new("/").heart_beat(HeartBeat::every(Duration::from_secs(1)));
    let client = Client::new(config, tokio::time::Instant::now()).unwrap();
    let mut driver = stomp_tokio::Driver::new(client, near);
    far.write_all(b"CONNECTED\nversion:1.2\nheart-beat:1000,0\n\n\0").await.unwrap();
    assert_matches!(driver.next_event().await, Some(Event::Connected(_)));
    assert_eq!(driver.next_event().now_or_never(), None);

    far.write_all(b"\n").await.unwrap();
    tokio::time::sleep(Duration::from_millis(3500)).await;
    while tokio::task::consume_budget().now_or_never().is_some() {}
    assert_eq!(driver.next_event().now_or_never(), None);
}
