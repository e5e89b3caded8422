
fn main() {
    let now = Duration::ZERO;
    let mut broker = Broker::default();
    let config = ServerConfig::new().strict_write_timeout(Duration::from_secs(30));
    for _ in 0..3 {
        broker.sessions.push(Server::new(config.clone(), now));
    }

    // Two clients log in, with different versions; the third is refused.
    let written = broker.turn(0, now, "CONNECT\naccept-version:1.2\nhost:h\npasscode:hush\n\n\0");
    assert_eq!(written, "CONNECTED\nversion:1.2\nsession:session-0\nheart-beat:0,0\n\n\0");
    let written = broker.turn(1, now, "CONNECT\npasscode:hush\n\n\0");
    assert!(written.starts_with("CONNECTED\nversion:1.0\nsession:session-1\n"));
    let written = broker.turn(2, now, "CONNECT\naccept-version:1.2\nhost:h\npasscode:?\n\n\0");
    assert_eq!(written, "ERROR\nmessage:access refused\n\n\0");
    assert_eq!(broker.sessions[2].poll_io(now), Io::CloseWrite);

    // A message waits until the other client subscribes; the receipt comes before the message.
    let written = broker.turn(0, now, "SEND\ndestination:/queue/a\nreceipt:r\n\nhi\0");
    assert_eq!(written, "RECEIPT\nreceipt-id:r\n\n\0");
    let subscribe = "SUBSCRIBE\ndestination:/queue/a\nack:client\nreceipt:s\n\n\0";
    let written = broker.turn(1, now, subscribe);
    assert!(written.starts_with("RECEIPT\nreceipt-id:s\n\n\0MESSAGE\n"));
    assert!(written.ends_with("destination:/queue/a\ncontent-length:2\n\nhi\0"));
    assert_eq!(broker.sessions[1].unacknowledged(), 1);

    // The connection ends without an acknowledgement: the message returns to its queue.
    broker.sessions[1].handle_lost();
    broker.turn(1, now, "");
    assert_eq!(broker.queues["/queue/a"].waiting.len(), 1);
    let written = broker.turn(0, now, "SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0");
    assert!(written.starts_with("MESSAGE\nsubscription:0\n") && written.ends_with("\n\nhi\0"));
    assert_eq!(broker.queues["/queue/a"].waiting.len(), 0);
}
