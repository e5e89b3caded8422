//! The gateway between a scripted client and a scripted broker, on pipes and a paused clock.

mod outages;

use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

use stomp_test::peer::{ClosedPort, read_frame};
use stomp_tokio::transport::ByteStream;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex, split};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep, sleep_until, timeout};

#[expect(dead_code, reason = "the tests replace `main`")]
#[path = "../../../guide/gateway.rs"]
mod program;

pub(crate) const GATEWAY: &str = env!("CARGO_BIN_EXE_gateway");

/// With 10 kB each, the messages exceed what the gateway buffers for a peer that is reading.
const COUNT: usize = 300;
const BODY_LEN: usize = 10_000;
/// A peer misbehaves after it has read this many frames.
const MISBEHAVES_AT: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Behaviour {
    Fast,
    /// Reads 100 kB/s.
    Slow,
    /// Reads nothing for this many seconds, but keeps writing and sending heart-beats.
    Stalls(u64),
    /// Drops its connection.
    Closes,
    /// Keeps its connection, but neither reads nor writes.
    Vanishes,
}

use Behaviour::{Closes, Fast, Slow, Stalls, Vanishes};

use crate::launch;

const FOREVER: u64 = 3600;
const BEHAVIOURS: [Behaviour; 6] = [Fast, Slow, Stalls(20), Stalls(FOREVER), Closes, Vanishes];

/// Runs the gateway between two pipes. Returns whether the session ended without an error.
pub(crate) async fn serve(client: DuplexStream, broker: DuplexStream) -> bool {
    program::serve(ByteStream::new(client), async { Ok(ByteStream::new(broker)) }).await.is_ok()
}

/// Starts a gateway. Returns the client's and the broker's connection to it.
pub(crate) fn spawn() -> (DuplexStream, DuplexStream) {
    let (client, near) = duplex(16 << 10);
    let (far, broker) = duplex(16 << 10);
    tokio::spawn(serve(near, far));
    (client, broker)
}

pub(crate) fn header<'a>(frame: &'a str, name: &str) -> Option<&'a str> {
    frame.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

/// Runs a peer that answers frames with `respond`. Returns the frames that it read.
pub(crate) async fn peer(
    stream: DuplexStream,
    behaviour: Behaviour,
    greeting: &str,
    mut respond: impl FnMut(&str, &UnboundedSender<String>),
) -> Vec<String> {
    let (input, mut output) = split(stream);
    let (sender, mut outgoing) = unbounded_channel::<String>();
    output.write_all(greeting.as_bytes()).await.unwrap();
    let write = async {
        loop {
            let next = timeout(Duration::from_secs(4), outgoing.recv()).await;
            let bytes = next.map_or("\n".into(), Option::unwrap);
            if output.write_all(bytes.as_bytes()).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    };
    let (mut input, mut frames) = (BufReader::new(input), Vec::new());
    let read = async {
        loop {
            let mut frame = Vec::new();
            input.read_until(0, &mut frame).await.unwrap();
            if frame.pop() != Some(0) {
                return;
            }
            let frame = String::from_utf8(frame).unwrap().trim_start().to_owned();
            respond(&frame, &sender);
            let delay = Duration::from_micros(10) * frame.len().try_into().unwrap();
            frames.push(frame);
            match behaviour {
                Slow => sleep(delay).await,
                _ if frames.len() != MISBEHAVES_AT => {}
                Stalls(seconds) => sleep(Duration::from_secs(seconds)).await,
                Closes | Vanishes => return,
                Fast => {}
            }
        }
    };
    tokio::select! {
        () = read => {}
        () = write => {}
    }
    if behaviour == Vanishes {
        sleep(Duration::from_secs(FOREVER)).await;
    }
    frames
}

/// Sends `COUNT` messages with receipts, acknowledges as many, and disconnects.
async fn client(stream: DuplexStream, behaviour: Behaviour) -> Vec<String> {
    let (body, mut replies) = ("x".repeat(BODY_LEN), 0);
    let connect = "CONNECT\naccept-version:1.2\nhost:h\nheart-beat:5000,5000\n\n\0";
    peer(stream, behaviour, connect, |frame, sender| {
        let send = |frame| sender.send(frame).unwrap();
        if frame.starts_with("CONNECTED") {
            send("SUBSCRIBE\nid:0\ndestination:/q\nack:client-individual\n\n\0".into());
            for number in 0..COUNT {
                send(format!(
                    "SEND\ndestination:/q\nnumber:{number}\nreceipt:{number}\n\n{body}\0"
                ));
            }
            return;
        }
        if let Some(id) = header(frame, "ack") {
            send(format!("ACK\nid:{id}\n\n\0"));
        }
        replies += 1;
        if replies == 2 * COUNT {
            send("DISCONNECT\nreceipt:last\n\n\0".into());
        }
    })
    .await
}

/// Delivers `COUNT` messages at once, and sends every receipt.
pub(crate) async fn broker(stream: DuplexStream, behaviour: Behaviour) -> Vec<String> {
    let body = "x".repeat(BODY_LEN);
    peer(
        stream,
        behaviour,
        "CONNECTED\nversion:1.2\nheart-beat:5000,5000\n\n\0",
        |frame, sender| {
            if frame.starts_with("SUBSCRIBE") {
                let id = header(frame, "id").unwrap();
                for number in 0..COUNT {
                    let ids = format!("subscription:{id}\nmessage-id:{number}\nack:{number}");
                    let head = format!("MESSAGE\n{ids}\ndestination:/q\nnumber:{number}");
                    sender.send(format!("{head}\n\n{body}\0")).unwrap();
                }
            }
            if let Some(id) = header(frame, "receipt") {
                sender.send(format!("RECEIPT\nreceipt-id:{id}\n\n\0")).unwrap();
            }
        },
    )
    .await
}

/// Returns the numbers in the header `name` of the frames with `command`.
pub(crate) fn numbers(frames: &[String], command: &str, name: &str) -> Vec<usize> {
    let frames = frames.iter().filter(|frame| frame.starts_with(command));
    frames.filter_map(|frame| header(frame, name)?.parse().ok()).collect()
}

#[tokio::test(start_paused = true)]
async fn confirmed_messages_reach_the_broker_whatever_both_sides_do() {
    for client_behaviour in BEHAVIOURS {
        for broker_behaviour in BEHAVIOURS {
            // The quick form has every behaviour against a fast peer, and against itself.
            let is_basic =
                [Fast, broker_behaviour].contains(&client_behaviour) || broker_behaviour == Fast;
            if stomp_test::quick_or_full(is_basic, true) {
                check(client_behaviour, broker_behaviour).await;
            }
        }
    }
}

async fn check(client_behaviour: Behaviour, broker_behaviour: Behaviour) {
    let case = format!("client {client_behaviour:?}, broker {broker_behaviour:?}");
    let ((client_end, near), (far, broker_end)) = (duplex(16 << 10), duplex(16 << 10));
    let start = Instant::now();
    let gateway = async {
        let is_ok = serve(near, far).await;
        (is_ok, start.elapsed().as_secs())
    };
    let all = async {
        tokio::join!(
            gateway,
            client(client_end, client_behaviour),
            broker(broker_end, broker_behaviour)
        )
    };
    let ((is_ok, seconds), from_gateway, to_broker) =
        timeout(Duration::from_secs(3 * FOREVER), all).await.expect(&case);

    let arrived = numbers(&to_broker, "SEND", "number");
    let confirmed = numbers(&from_gateway, "RECEIPT", "receipt-id");
    let delivered = numbers(&from_gateway, "MESSAGE", "number");
    let acknowledged = numbers(&to_broker, "ACK", "id");
    for sequence in [&arrived, &confirmed, &delivered, &acknowledged] {
        assert!(sequence.iter().copied().eq(0..sequence.len()), "{case}: {sequence:?}");
    }
    assert!(confirmed.len() <= arrived.len() && acknowledged.len() <= delivered.len(), "{case}");

    let is_complete = from_gateway.iter().any(|frame| header(frame, "receipt-id") == Some("last"));
    let is_healthy = |behaviour| matches!(behaviour, Fast | Slow | Stalls(20));
    // The gateway waits for a broker that is alive, but not for a client that does not read.
    let waits = is_healthy(client_behaviour) && broker_behaviour == Stalls(FOREVER);
    assert_eq!(
        is_complete,
        waits || (is_healthy(client_behaviour) && is_healthy(broker_behaviour)),
        "{case}"
    );
    assert!(waits || seconds < 120, "{case}: the gateway ended after {seconds} s");
    if broker_behaviour == Fast && matches!(client_behaviour, Stalls(FOREVER) | Closes | Vanishes) {
        assert!(to_broker.last().unwrap().starts_with("DISCONNECT\n"), "{case}");
        assert!(
            client_behaviour != Stalls(FOREVER) || (30..40).contains(&seconds),
            "{case}: {seconds} s"
        );
    }
    if is_complete {
        let counts = BTreeSet::from(
            [arrived, confirmed, delivered, acknowledged].map(|numbers| numbers.len()),
        );
        assert_eq!((is_ok, counts), (true, [COUNT].into()), "{case}");
    } else if client_behaviour == Fast {
        let has_error = from_gateway.last().unwrap().starts_with("ERROR\nmessage:broker");
        assert_eq!((is_ok, has_error), (false, broker_behaviour != Closes), "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_broker_holds_the_client_back_and_gets_everything_after_its_eof() {
    let (mut client, broker_end) = spawn();
    let broker = tokio::spawn(broker(broker_end, Slow));
    let start = Instant::now();
    client.write_all(b"CONNECT\naccept-version:1.2\nhost:h\n\n\0").await.unwrap();
    for number in 0..COUNT {
        let frame = format!("SEND\ndestination:/q\nnumber:{number}\n\n{}\0", "x".repeat(BODY_LEN));
        client.write_all(frame.as_bytes()).await.unwrap();
    }
    client.shutdown().await.unwrap();
    // The broker needs 30 s to read everything, and the gateway buffers less than 300 kB.
    assert!(start.elapsed() > Duration::from_secs(27), "{:?}", start.elapsed());
    sleep_until(start + Duration::from_secs(31)).await;
    assert!(numbers(&broker.await.unwrap(), "SEND", "number").into_iter().eq(0..COUNT));
}

#[tokio::test(start_paused = true)]
async fn message_with_more_headers_than_a_server_accepts_is_relayed() {
    let (mut client, broker_end) = spawn();
    tokio::spawn(peer(broker_end, Fast, "CONNECTED\nversion:1.2\n\n\0", |frame, sender| {
        if let Some(id) = header(frame, "id") {
            let head = format!("MESSAGE\nsubscription:{id}\nmessage-id:1\ndestination:/q\n");
            sender.send(format!("{head}{}\nbody\0", "name:value\n".repeat(200))).unwrap();
        }
    }));
    client.write_all(b"CONNECT\naccept-version:1.2\nhost:h\n\n\0").await.unwrap();
    let (mut client, mut frame) = (BufReader::new(client), Vec::new());
    client.read_until(0, &mut Vec::new()).await.unwrap();
    client.write_all(b"SUBSCRIBE\nid:0\ndestination:/q\n\n\0").await.unwrap();
    client.read_until(0, &mut frame).await.unwrap();
    let frame = String::from_utf8(frame).unwrap();
    assert!(frame.starts_with("MESSAGE\n") && frame.ends_with("body\0"), "{frame}");
}

#[test]
fn program_passes_on_credentials_and_a_refusal() {
    let (listener, broker_address) = launch::listen();
    let (_program, address) = launch::gateway(&broker_address);
    for (answer, expected) in [("CONNECTED\nversion:1.2", "CONNECTED\n"), ("ERROR", "ERROR\n")] {
        let mut client = launch::connect(&address);
        client.write_all(b"CONNECT\nlogin:ann\npasscode:hush\n\n\0").unwrap();
        let mut broker = launch::accept(&listener);
        assert_eq!(header(&read_frame(&mut broker).unwrap(), "passcode"), Some("hush"));
        write!(broker, "{answer}\n\n\0").unwrap();
        assert!(read_frame(&mut client).unwrap().starts_with(expected));
    }
}

#[test]
fn program_sends_an_error_while_the_broker_is_down() {
    let closed_port = ClosedPort::reserve();
    let (_program, address) = launch::gateway(&closed_port.address().to_string());
    let mut client = launch::connect(&address);
    client.write_all(b"CONNECT\n\n\0").unwrap();
    let reply = read_frame(&mut client).unwrap();
    assert!(reply.starts_with("ERROR\nmessage:broker is unavailable\n"), "{reply}");
}
