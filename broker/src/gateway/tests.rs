//! Tests of the bridge that control the order in which sessions run.

use core::assert_matches;

use bytes::Buf;
use futures_util::FutureExt;
use stomp_proto::ServerConfig;

use super::*;
use crate::backend::{Backend, Memory, MemoryLimits};
use crate::config::Protocol;
use crate::records::Records;

type MemoryChannel = <Memory as Backend>::Channel;

/// A session without a socket, so that a test decides when it runs.
struct Connection {
    bridge: Bridge<MemoryChannel>,
    server: Server<MemoryChannel>,
}

impl Connection {
    fn open(memory: &Memory, frames: &str) -> Self {
        let entry = Records::default().register(([127, 0, 0, 1], 1).into(), Protocol::Tcp);
        let record = entry.record().clone();
        let channel = memory.open(record.peer(), record.session());
        let max_queues = PlannerConfig::default().max_queues;
        let bridge = Bridge::new(record, channel, &Config::default(), &Limits::SERVER, max_queues);
        let server = Server::<MemoryChannel>::new(ServerConfig::new(), Instant::now());
        let mut connection = Self { bridge, server };
        connection.server.receive(format!("CONNECT\n\n\0{frames}").as_bytes());
        connection.turn();
        connection
    }

    /// Handles the notices and events that are ready, and returns the output.
    fn turn(&mut self) -> String {
        let Self { bridge, server } = self;
        while bridge.is_open() {
            let wanted = bridge.wanted(server);
            let Some(notice) = bridge.next_notice(wanted).now_or_never() else { break };
            bridge.act_on(server, notice);
        }
        while bridge.is_ready() {
            let Some(event) = server.poll_event(Instant::now()) else { break };
            bridge.handle(server, event);
        }
        bridge.flush(server);
        let len = server.outbox().remaining();
        String::from_utf8_lossy(&server.outbox().copy_to_bytes(len)).into_owned()
    }
}

#[tokio::test(start_paused = true)]
async fn sends_received_before_a_lost_connection_wait_for_lagging_delivery() {
    const SUBSCRIBE: &str = "SUBSCRIBE\nid:0\ndestination:/topic/a\n\n\0";
    let memory = Memory::new(MemoryLimits::default());
    let mut reader = Connection::open(&memory, SUBSCRIBE);
    let burst = "SEND\ndestination:/topic/a\n\nhi\0".repeat(2000);
    let own = "SUBSCRIBE\nid:0\ndestination:/queue/b\n\n\0SEND\ndestination:/queue/b\n\n\0";
    let mut sender = Connection::open(&memory, &format!("{own}{burst}"));
    reader.turn();
    // The sender's next turn completes its waiting SEND, and then fails to deliver a message to it.
    sender.server.handle_lost();
    for _ in 0..20 {
        sender.turn();
        reader.turn();
    }
    assert!(sender.bridge.has_ended());
    assert_eq!(reader.server.stats().frames_queued, 1 + 2000);
}

#[tokio::test(start_paused = true)]
async fn stalled_subscriber_does_not_end_a_sender_with_a_short_timeout() {
    for max_wait in [100, 1000, 2000, 30_000].map(core::time::Duration::from_millis) {
        let limits = MemoryLimits { max_queue_len: 100, max_wait, ..MemoryLimits::default() };
        let memory = Memory::new(limits);
        let subscribe = "SUBSCRIBE\nid:0\ndestination:/topic/a\nack:client\n\n\0";
        let mut stalled = Connection::open(&memory, subscribe);
        let burst = "SEND\ndestination:/topic/a\n\nhi\0".repeat(2);
        let mut sender = Connection::open(&memory, &burst);
        assert!(stalled.turn().starts_with("MESSAGE"));
        let notice = sender.bridge.next_notice(Wanted::All).await;
        assert_matches!(notice, Notice::Done, "{max_wait:?}");
    }
}

/// The test replaces the delivery in a notice, because no backend produces such a one.
#[tokio::test(start_paused = true)]
async fn message_is_rejected_only_if_its_destination_or_id_cannot_be_written() {
    const SUBSCRIBE: &str = "SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client\n\n\0";
    for (builder, is_delivered) in [
        (Delivery::builder("/queue/a").header("note", "a\nb"), true),
        (Delivery::builder("/queue/a\nb"), false),
        (Delivery::builder(" a"), false),
        (Delivery::builder("/queue/a").message_id("a\0b"), false),
    ] {
        let memory = Memory::new(MemoryLimits::default());
        let mut reader = Connection::open(&memory, SUBSCRIBE);
        let _sender = Connection::open(&memory, "SEND\ndestination:/queue/a\n\n\0");
        let mut notice = reader.bridge.next_notice(Wanted::All).await;
        if let Notice::Message { delivery, .. } = &mut notice {
            *delivery = builder.build();
        }
        reader.bridge.act_on(&mut reader.server, notice);
        assert_eq!(reader.turn().starts_with("MESSAGE"), is_delivered);
        assert!(reader.bridge.is_open());
        let queue = memory.queues(0, 1).unwrap().queues.remove(0);
        assert_eq!((queue.ready, queue.unacknowledged), (0, usize::from(is_delivered)));
    }
}
