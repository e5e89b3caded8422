//! The guide's broker loses no message and keeps no subscriber, however a client's connection ends.

use stomp_proto::Limits;

include!("../../../examples/programs/src/guide/queues.rs");

const CONNECT: &str = "CONNECT\naccept-version:1.2\nhost:h\npasscode:hush\n\n\0";
const SEND: &str = "SEND\ndestination:/queue/a\n\nhi\0";
const SUBSCRIBE: &str = "SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client\n\n\0";
const DISCONNECT: &str = "DISCONNECT\nreceipt:d\n\n\0";
const BACKLOG: usize = 200;

/// What the client sends before its connection ends, and how many messages must be queued afterwards.
const CASES: [(&[&str], usize); 8] = [
    (&[], 0),
    (&["CONNECT\nacc"], 0),
    (&["CONNECT\naccept-version:1.2\nhost:h\npasscode:?\n\n\0"], 0),
    (&[CONNECT], 0),
    (&[CONNECT, SEND], 1),
    (&[CONNECT, SEND, SUBSCRIBE], 1),
    (&[CONNECT, SEND, SUBSCRIBE, "SEND\ndestination:/queue/a\n\nhal"], 1),
    (&[CONNECT, SEND, SUBSCRIBE, DISCONNECT], 1),
];

#[test]
fn queues_lose_nothing_when_a_client_ends_its_stream() {
    for (sent, waiting) in CASES {
        let mut broker = after_receiving(sent);
        broker.sessions[0].handle_eof();
        assert_eq!(finish(&mut broker), Duration::ZERO, "{sent:?}");
        assert_waiting(&broker, waiting, sent);
    }
}

#[test]
fn queues_lose_nothing_when_a_connection_is_lost() {
    for (sent, waiting) in CASES {
        let mut broker = after_receiving(sent);
        broker.sessions[0].handle_lost();
        assert_eq!(finish(&mut broker), Duration::ZERO, "{sent:?}");
        assert_waiting(&broker, waiting, sent);
    }
}

#[test]
fn queues_lose_nothing_when_eof_arrives_with_the_last_frame() {
    for (sent, waiting) in CASES {
        let Some((last, before)) = sent.split_last() else { continue };
        for lose in [Server::handle_eof, Server::handle_lost] {
            let mut broker = after_receiving(before);
            broker.sessions[0].receive(last.as_bytes());
            lose(&mut broker.sessions[0]);
            assert_eq!(finish(&mut broker), Duration::ZERO, "{sent:?}");
            assert_waiting(&broker, waiting, sent);
        }
    }
}

/// A closed session must not wait forever for its client.
#[test]
fn session_finishes_when_its_client_neither_reads_nor_closes() {
    let malformed = "BOGUS\n\n\0";
    for sent in
        [&[][..], CASES[2].0, CASES[7].0, &[malformed], &[CONNECT, SEND, SUBSCRIBE, malformed]]
    {
        for reads in [true, false] {
            let mut broker = new();
            for bytes in sent {
                broker.sessions[0].receive(bytes.as_bytes());
                act(&mut broker, Duration::ZERO, reads);
            }
            let mut now = Duration::ZERO;
            let is_over = (0..100).any(|_| {
                act(&mut broker, now, reads);
                match broker.sessions[0].poll_io(now) {
                    Io::Wait { deadline, .. } => {
                        now = deadline.expect("a deadline").max(now);
                        false
                    }
                    Io::CloseWrite => false,
                    Io::Finished => true,
                }
            });
            assert!(is_over, "{sent:?}");
            assert!(broker.queues.values().all(|queue| queue.consumers.is_empty()), "{sent:?}");
        }
    }
}

/// Messages that a stalled consumer cannot take go to another one.
#[test]
fn messages_wait_when_their_consumer_never_reads() {
    const COUNT: usize = 100;
    let now = Duration::ZERO;
    let config = ServerConfig::new().limits(Limits { max_outbox_len: 1000, ..Limits::SERVER });
    let mut broker = Broker::default();
    broker.open(config, now);
    broker.open(ServerConfig::default(), now);
    broker.sessions[0].receive([CONNECT, SUBSCRIBE].concat().as_bytes());
    act(&mut broker, now, false);
    broker.turn(1, now, CONNECT);
    for number in 0..COUNT {
        broker.turn(1, now, &format!("SEND\ndestination:/queue/a\n\n{number}\0"));
    }
    let waiting = broker.queues["/queue/a"].waiting.len();
    assert!((1..COUNT).contains(&waiting), "{waiting}");

    broker.sessions[0].handle_lost();
    assert_eq!(finish(&mut broker), now);
    assert_waiting(&broker, COUNT, &[]);
    let written = broker.turn(1, now, SUBSCRIBE);
    let bodies: Vec<_> =
        written.split_terminator('\0').map(|frame| frame.rsplit('\n').next()).collect();
    let numbers: Vec<_> = (0..COUNT).map(|number| number.to_string()).collect();
    assert_eq!(bodies, numbers.iter().map(|number| Some(&**number)).collect::<Vec<_>>());
}

/// Both the consumer's own turns and those of a producer refill its outbox.
#[test]
fn request_is_answered_while_a_backlog_refills_the_outbox() {
    for request in ["UNSUBSCRIBE\nid:0\nreceipt:d\n\n\0", DISCONNECT] {
        let now = Duration::ZERO;
        let mut broker = with_backlog(Limits { max_outbox_len: 1000, ..Limits::SERVER });
        let mut written = broker.turn(0, now, "SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0");
        for bytes in [request, ""] {
            broker.turn(1, now, SEND);
            written += &broker.turn(0, now, bytes);
        }
        assert!(written.ends_with("RECEIPT\nreceipt-id:d\n\n\0"), "{request:?} is starved");
        let delivered = written.matches("MESSAGE\n").count();
        assert!(delivered < BACKLOG / 2, "{delivered}");
        assert_waiting(&broker, BACKLOG + 2 - delivered, &[request]);
    }
}

/// Each of these requests makes a message available, which must not refill the outbox before the next
/// request is handled.
#[test]
fn disconnect_is_answered_after_requests_that_add_to_a_backlog() {
    let requests: [fn(&str) -> String; 5] = [
        |id| format!("NACK\nid:{id}\n\n\0"),
        |_| SEND.to_owned(),
        |id| format!("SUBSCRIBE\nid:{id}\ndestination:/queue/a\nack:client\n\n\0"),
        |id| {
            let send = format!("SEND\ndestination:/queue/a\ntransaction:{id}\n\nhi\0");
            format!("BEGIN\ntransaction:{id}\n\n\0{send}COMMIT\ntransaction:{id}\n\n\0")
        },
        |id| format!("ACK\nid:{id}\n\n\0"),
    ];
    for request in requests {
        let now = Duration::ZERO;
        let mut broker = with_backlog(Limits { max_outbox_len: 1000, ..Limits::SERVER });
        let subscribe = "SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client-individual\n\n\0";
        let first = broker.turn(0, now, subscribe);
        let ids: Vec<_> = first.lines().filter_map(|line| line.strip_prefix("ack:")).collect();
        assert!(ids.len() > 2, "{first}");
        let mut input: String = ids.iter().map(|id| request(id)).collect();
        input += DISCONNECT;

        // The first turn writes the messages that were queued before the requests arrived.
        broker.turn(0, now, &input);
        assert_eq!(broker.turn(0, now, ""), "RECEIPT\nreceipt-id:d\n\n\0", "{input}");
    }
}

#[test]
fn backlog_of_one_queue_does_not_hold_up_another() {
    // The backlog's queue is `/queue/a`, and these names come before and after it.
    for other in ["/queue/A", "/queue/b"] {
        let now = Duration::ZERO;
        let mut broker = with_backlog(Limits { max_outbox_len: 1000, ..Limits::SERVER });
        broker.turn(1, now, &format!("SEND\ndestination:{other}\n\nother\0"));
        let subscribe = format!("{SUBSCRIBE}SUBSCRIBE\nid:1\ndestination:{other}\n\n\0");
        let written = broker.turn(0, now, &subscribe);
        assert!(written.contains("\n\nother\0") && written.contains("\n\nhi\0"), "{written}");
    }
}

#[test]
fn backlog_is_delivered_after_writes_and_acks_free_capacity() {
    for limits in [
        Limits { max_outbox_len: 1000, ..Limits::SERVER },
        Limits { max_unacknowledged: 10, ..Limits::SERVER },
    ] {
        let mut broker = with_backlog(limits);
        let mut requests = SUBSCRIBE.to_owned();
        let mut delivered = 0;
        for _ in 0..BACKLOG {
            let written = broker.turn(0, Duration::ZERO, &requests);
            let ids = written.lines().filter_map(|line| line.strip_prefix("ack:"));
            let acks: Vec<_> = ids.map(|id| format!("ACK\nid:{id}\n\n\0")).collect();
            delivered += acks.len();
            requests = acks.concat();
        }
        assert_eq!((delivered, broker.sessions[0].unacknowledged()), (BACKLOG, 0));
    }
}

/// Connects a consumer with these limits, and a producer that has filled the queue.
fn with_backlog(limits: Limits) -> Broker {
    let now = Duration::ZERO;
    let mut broker = Broker::default();
    broker.open(ServerConfig::new().limits(limits), now);
    broker.open(ServerConfig::new(), now);
    broker.turn(0, now, CONNECT);
    broker.turn(1, now, CONNECT);
    broker.turn(1, now, &SEND.repeat(BACKLOG));
    broker
}

#[test]
fn ack_of_an_earlier_session_settles_no_message() {
    let now = Duration::ZERO;
    let mut broker = after_receiving(&[CONNECT, SEND]);
    let message = broker.turn(0, now, SUBSCRIBE);
    let old = message.lines().find_map(|line| line.strip_prefix("ack:")).unwrap();
    broker.sessions[0].handle_lost();
    finish(&mut broker);

    // The second broker stands for a restart.
    for (mut broker, who) in [(broker, 1), (Broker::default(), 0)] {
        broker.open(ServerConfig::default(), now);
        broker.turn(who, now, &[CONNECT, SEND, SUBSCRIBE].concat());
        let unacknowledged = broker.sessions[who].unacknowledged();
        let written = broker.turn(who, now, &format!("ACK\nid:{old}\nreceipt:r\n\n\0"));
        assert_eq!(written, "RECEIPT\nreceipt-id:r\n\n\0");
        assert_eq!(broker.sessions[who].unacknowledged(), unacknowledged);
    }
}

fn after_receiving(sent: &[&str]) -> Broker {
    let mut broker = new();
    for bytes in sent {
        broker.turn(0, Duration::ZERO, bytes);
    }
    broker
}

fn new() -> Broker {
    let mut broker = Broker::default();
    broker.open(ServerConfig::default(), Duration::ZERO);
    broker
}

/// Handles the first session's events. Its output is drained only if the client `reads`.
fn act(broker: &mut Broker, now: Duration, reads: bool) {
    if reads {
        broker.turn(0, now, "");
        return;
    }
    broker.poll(0, now);
}

/// Drives the first session until it is finished, and returns the time.
fn finish(broker: &mut Broker) -> Duration {
    let mut now = Duration::ZERO;
    for _ in 0..100 {
        broker.turn(0, now, "");
        match broker.sessions[0].poll_io(now) {
            Io::Wait { deadline, .. } => now = deadline.expect("a deadline").max(now),
            Io::CloseWrite => {}
            Io::Finished => {
                assert_eq!(broker.sessions[0].poll_io(now), Io::Finished);
                return now;
            }
        }
    }
    panic!("the session does not end");
}

/// Asserts that no subscriber remains, and how many messages are queued.
fn assert_waiting(broker: &Broker, waiting: usize, sent: &[&str]) {
    assert!(broker.queues.values().all(|queue| queue.consumers.is_empty()), "{sent:?}");
    let found: usize = broker.queues.values().map(|queue| queue.waiting.len()).sum();
    assert_eq!(found, waiting, "{sent:?}");
}
