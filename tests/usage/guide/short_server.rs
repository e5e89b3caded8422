//! The guide's short server keeps the last requests of a client that is leaving.

use core::assert_matches;

include!("../../../examples/guide/parts/short_server.rs");

#[test]
fn request_after_a_refused_delivery_still_arrives() {
    let now = Duration::ZERO;
    let mut server = Server::new(ServerConfig::new(), now);
    server.receive(b"CONNECT\n\n\0SUBSCRIBE\ndestination:/a\n\n\0SEND\ndestination:/a\n\n\0");
    let connect = server.poll_event(now).unwrap();
    handle(&mut server, connect);

    let subscribe = server.poll_event(now).unwrap();
    server.handle_write_failed();
    handle(&mut server, subscribe);
    assert_matches!(server.poll_event(now), Some(Event::Send { .. }));
}
