//! Fixed differences from the specification, as `src/guide/protocol.md` lists them.

use std::assert_matches;

use crate::prelude::*;

#[test]
fn header_with_cr_is_not_relayed_from_1_1_to_1_1() {
    let mut broker = ServerEnd::subscribed(LENIENT, V1_1, &["auto"]);
    broker.feed("SEND\ndestination:/q\nk:a\rb\n\n\0");
    let Some(Event::Send { frame, .. }) = broker.event() else { panic!("no SEND") };
    assert_eq!(frame.headers().get("k").as_deref(), Some("a\rb"));
    assert_eq!(broker.send(0, &Delivery::relay(&frame).build(), 1).header("k"), None);
}

#[test]
fn empty_destination_is_fatal_in_every_dialect() {
    for dialect in PRESETS {
        for command in ["SEND", "SUBSCRIBE"] {
            let mut broker = ServerEnd::connected_with(with_dialect(dialect), V1_2);
            broker.feed(format!("{command}\ndestination:\nid:0\n\n\0"));
            let Some(Event::Closed { reason: CloseReason::Protocol(error), .. }) = broker.event()
            else {
                panic!("{command} was accepted")
            };
            assert_matches!(error, ProtocolError::InvalidHeader { name: "destination", .. });
        }
    }
}

#[test]
fn error_names_a_later_receipt_only_if_it_has_arrived() {
    let start = "SEND\nno colon\n";
    for (bytes, is_named) in [(start.to_owned(), false), (format!("{start}receipt:r\n"), true)] {
        let mut broker = ServerEnd::connected(V1_2);
        broker.receive(bytes);
        let error = broker.written().concat();
        assert!(error.starts_with("ERROR\n"), "{error}");
        assert_eq!(error.contains("\nreceipt-id:r\n"), is_named, "{error}");
    }
}
