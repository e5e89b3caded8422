//! A transaction keeps only the bytes of its frames. COMMIT must report each frame as it arrived.

use core::assert_matches;

use proptest::prelude::*;
use stomp_test::decoding::Setup;

use crate::prelude::*;

const BEGIN: &str = "BEGIN\ntransaction:t\n\n\0";

/// Commits the transaction, and returns its frames.
fn commit(broker: &mut ServerEnd) -> Vec<Frame> {
    broker.feed("COMMIT\ntransaction:t\n\n\0");
    let Some(Event::Commit { operations, .. }) = broker.event() else { panic!("no COMMIT") };
    let into_frame = |operation| match operation {
        TransactionOperation::Send(frame) => frame.into_frame(),
        TransactionOperation::Ack { frame, .. } | TransactionOperation::Nack { frame, .. } => {
            frame.into_frame()
        }
    };
    operations.into_iter().map(into_frame).collect()
}

/// Returns the names and values as they were received. Equality of frames ignores that spelling.
fn raw_headers(frame: &Frame) -> Vec<(&[u8], &[u8])> {
    frame.headers().iter().map(|header| (header.raw_name(), header.raw_value())).collect()
}

/// A version, and a SEND that is valid in it.
fn any_send() -> impl Strategy<Value = (Version, String)> {
    let line = |special: &str| format!(r"[kK]{{1,2}}:([ \t:aé]|{special}){{0,6}}\r?\n");
    let versions = [(V1_0, r"\\|\r"), (V1_1, r"\\[nc\\]|\r"), (V1_2, r"\\[ncr\\]")];
    prop::sample::select(versions.to_vec()).prop_flat_map(move |(version, special)| {
        let start = r"SEND\r?\ndestination:/q\r?\ntransaction:t\r?\n";
        let head = prop::string::string_regex(&format!("{start}({}){{0,16}}", line(special)));
        let parts = (head.unwrap(), 0..3_usize, "\r?\n", "[\0\r\n:x]{0,6}");
        parts.prop_map(move |(head, lengths, empty_line, body)| {
            let body = if lengths == 0 { body.replace('\0', "") } else { body };
            let padding = if version == V1_0 { " " } else { "" };
            let lengths = format!("content-length:{padding}{}\n", body.len()).repeat(lengths);
            (version, format!("{head}{lengths}{empty_line}{body}\0"))
        })
    })
}

proptest! {
    #[test]
    fn committed_send_equals_the_received_one(
        (version, send) in any_send(),
        dialect in prop::sample::select(PRESETS.to_vec()),
        read_len in 1..200_usize,
    ) {
        let mut broker = ServerEnd::connected_with(with_dialect(dialect), version);
        broker.feed(BEGIN);
        for read in send.repeat(2).as_bytes().chunks(read_len) {
            prop_assert_eq!(broker.receive(read), NOTHING);
        }
        let received = Setup::of(version).frame(&send);
        let committed = commit(&mut broker);
        prop_assert_eq!(committed.len(), 2);
        for frame in &committed {
            prop_assert_eq!(frame, &received);
            prop_assert_eq!(raw_headers(frame), raw_headers(&received));
        }
    }
}

#[test]
fn committed_ack_has_no_body_whatever_it_arrived_with() {
    for (version, lines, body) in [
        (V1_0, "", "ignored"),
        (V1_0, "content-length:7\n", "ignored"),
        (V1_1, "", "\r\n"),
        (V1_2, "content-length:1\n", "\n"),
        // Some clients copy the headers of the MESSAGE.
        (V1_2, "content-length:5\n", ""),
    ] {
        for command in ["ACK", "NACK"] {
            let dialect = Dialect { blank_body: Tolerance::Accept, ..LENIENT };
            let mut broker = ServerEnd::subscribed(dialect, version, &["client"]);
            let ack = broker.deliver(0, 1).settle(command, &format!("transaction:t\n{lines}"));
            broker.feed(BEGIN);
            broker.feed(ack.replace('\0', &format!("{body}\0")));
            assert_eq!(commit(&mut broker), [Setup::of(version).frame(&ack)], "{ack:?}");
        }
    }
}

#[test]
fn frame_at_raised_limits_is_committed() {
    let lines = format!("k:{}\n", "v".repeat(500)).repeat(198);
    let head = format!("SEND\ndestination:/q\ntransaction:t\n{lines}\n");
    let body = "x".repeat(Limits::SERVER.max_body_len + 1);
    let config = limited(|limits| {
        limits.max_headers = 200;
        limits.max_head_len = head.len();
        limits.max_body_len = body.len();
        limits.max_transaction_len = "t".len() + head.len() + body.len();
    });
    let mut broker = ServerEnd::connected_with(config, V1_2);
    broker.feed(format!("{BEGIN}{head}{body}\0"));
    assert_matches!(
        &commit(&mut broker)[..],
        [send] if send.headers().len() == 200 && send.body().len() == body.len()
    );
}

/// A server has no setting that keeps such a line, so the second decoding never sees one.
#[test]
fn malformed_line_is_refused_before_commit() {
    for line in ["no colon", ":no name", "k:\\t", "k:a\rb", "k:a\0b"] {
        let mut broker = ServerEnd::connected(V1_2);
        broker.feed(format!("{BEGIN}SEND\ndestination:/q\ntransaction:t\n{line}\n\n\0"));
        assert_matches!(broker.event(), Some(Event::Closed { .. }), "{line:?}");
    }
}
