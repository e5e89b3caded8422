//! The ways in which a broker ends a client's session, on a virtual clock.

use core::fmt::Display;
use core::time::Duration;

use stomp_proto::bytes::Buf;
use stomp_proto::client::Event;
use stomp_proto::{Client, ClientConfig, HeartBeat, Io};

pub(super) const CONNECTED: &str = "CONNECTED\nversion:1.2\nheart-beat:10000,10000\n\n\0";

/// Ends the session while the receipt with this number is pending.
type Ending = fn(&mut Client<Duration>, u32);

pub(super) const ENDINGS: [(&str, Ending); 8] = [
    ("end of stream", |client, _| client.handle_eof()),
    ("lost connection", |client, _| client.handle_lost()),
    ("failed write", |client, _| client.handle_write_failed()),
    ("silence", |_, _| {}),
    ("ERROR", |client, _| client.receive(b"ERROR\nmessage:refused\n\n\0")),
    ("ERROR with a receipt-id", |client, id| {
        // ActiveMQ goes on to confirm the other requests.
        let receipts: String = (1..=3).map(receipt).collect();
        client.receive(format!("ERROR\nreceipt-id:{id}\n\n\0{receipts}").as_bytes());
    }),
    ("truncated receipt", |client, id| {
        client.receive(receipt(id).trim_end_matches('\0').as_bytes());
        client.handle_eof();
    }),
    ("invalid frame", |client, _| client.receive(b"HELLO\n\n\0")),
];

pub(super) fn config() -> ClientConfig {
    ClientConfig::new("/").heart_beat(HeartBeat { outgoing: 10_000, incoming: 10_000 })
}

pub(super) fn receipt(id: impl Display) -> String {
    format!("RECEIPT\nreceipt-id:{id}\n\n\0")
}

/// Takes the bytes of the outbox.
pub(super) fn written(client: &mut Client<Duration>) -> String {
    let outbox = client.outbox();
    String::from_utf8(outbox.copy_to_bytes(outbox.len()).into()).unwrap()
}

/// Drives the session until it is finished. Returns its output without the leading heart-beats.
pub(super) fn run_to_end(
    client: &mut Client<Duration>,
    mut handle: impl FnMut(Event, &mut Client<Duration>, Duration),
) -> String {
    let mut now = Duration::ZERO;
    let mut output = String::new();
    for _ in 0..1000 {
        while let Some(event) = client.poll_event(now) {
            handle(event, client, now);
        }
        output += &written(client);
        match client.poll_io(now) {
            Io::Wait { deadline, .. } => now = deadline.expect("a deadline").max(now),
            Io::CloseWrite => {}
            Io::Finished => return output.trim_start().to_owned(),
        }
    }
    panic!("the session does not end");
}
