//! UNSUBSCRIBE through the gateway. Most tests play both the client and the broker, frame by frame.

use std::io::Write;
use std::time::Duration;

use futures_util::StreamExt;
use stomp_test::peer::read_frame;
use tokio::io::{DuplexStream, WriteHalf};
use tokio::time::{sleep, timeout};

use crate::endings::peers::{Connection, Output};
use crate::gateway::{header, spawn};
use crate::{launch, service};

pub(crate) type Peer = Connection<WriteHalf<DuplexStream>>;

const UNSUBSCRIBE: &str = "UNSUBSCRIBE\nid:a\n\n\0";
const DISCONNECT: &str = "DISCONNECT\nreceipt:last\n\n\0";
const SEND: &str = "SEND\ndestination:/q\nreceipt:sent\n\n\0";
/// Shorter than the time for which the gateway holds DISCONNECT.
const PAUSE: Duration = Duration::from_millis(500);

#[test]
fn guide_service_ends_with_a_confirmed_disconnect() {
    let (listener, broker_address) = launch::listen();
    let (_gateway, address) = launch::gateway(&broker_address);
    let socket = launch::connect(&address);
    let service = std::thread::spawn(|| service::run(socket, "/orders", "/results", 10, 1));

    let mut broker = launch::accept(&listener);
    for command in ["CONNECT", "SUBSCRIBE", "SEND", "SEND", "ACK", "UNSUBSCRIBE", "DISCONNECT"] {
        let frame = read_frame(&mut broker).unwrap();
        assert_eq!(frame.lines().next(), Some(command));
        let reply = match command {
            "CONNECT" => "CONNECTED\nversion:1.2\n\n\0".to_owned(),
            "SUBSCRIBE" => message(header(&frame, "id").unwrap(), "first"),
            "UNSUBSCRIBE" => message(header(&frame, "id").unwrap(), "late"),
            "ACK" => String::new(),
            _ => receipt_for(&frame),
        };
        broker.write_all(reply.as_bytes()).unwrap();
    }
    service.join().unwrap();
}

#[tokio::test(start_paused = true)]
async fn unsubscribe_keeps_its_headers_and_is_confirmed_only_after_the_broker() {
    let (mut client, mut broker) = start().await;
    let id = subscribe(&mut client, &mut broker, "a", "client-individual").await;
    let frame = "UNSUBSCRIBE\nid:a\nx-vendor:kept\ncontent-length:0\nreceipt:gone\n\n\0";
    client.output.write_frame(frame).await;
    let relayed = expect(&mut broker, "UNSUBSCRIBE").await;
    assert_eq!(header(&relayed, "id"), Some(id.as_str()));
    assert_eq!(header(&relayed, "x-vendor"), Some("kept"));
    assert_eq!(next(&mut client).await, None);
    broker.output.write_frame(&receipt_for(&relayed)).await;
    expect(&mut client, "RECEIPT\nreceipt-id:gone\n").await;
}

#[tokio::test(start_paused = true)]
async fn durable_subscription_needs_a_queue_name() {
    let head = "SUBSCRIBE\nid:a\ndestination:/topic/t\ndurable:true\n";
    let (mut client, mut broker) = start().await;
    client.output.write_frame(&format!("{head}x-queue-name:mine\n\n\0")).await;
    assert_eq!(header(&expect(&mut broker, "SUBSCRIBE").await, "x-queue-name"), Some("mine"));

    let (mut client, mut broker) = start().await;
    client.output.write_frame(&format!("{head}\n\0")).await;
    expect(&mut client, "ERROR\nmessage:a durable subscription needs an x-queue-name header\n")
        .await;
    expect(&mut broker, "DISCONNECT").await;
}

#[tokio::test(start_paused = true)]
async fn durable_unsubscribe_is_refused() {
    for headers in ["durable", "persistent", "x-queue-name:q\ndurable"] {
        let (mut client, mut broker) = start().await;
        subscribe(&mut client, &mut broker, "a", "client-individual").await;
        client.output.write_frame(&format!("UNSUBSCRIBE\nid:a\n{headers}:true\n\n\0")).await;
        expect(&mut client, "ERROR\nmessage:a durable UNSUBSCRIBE is not supported\n").await;
        expect(&mut broker, "DISCONNECT").await;
    }
}

#[tokio::test(start_paused = true)]
async fn late_message_reaches_neither_another_subscription_nor_one_with_the_same_id() {
    for mode in ["auto", "client-individual"] {
        let (mut client, mut broker) = start().await;
        let ended = subscribe(&mut client, &mut broker, "a", mode).await;
        let other = subscribe(&mut client, &mut broker, "b", mode).await;
        client.output.write_frame("UNSUBSCRIBE\nid:a\nreceipt:pending\n\n\0").await;
        expect(&mut broker, "UNSUBSCRIBE").await;
        let reused = subscribe(&mut client, &mut broker, "a", mode).await;

        let messages = [message(&ended, "late"), message(&other, "b"), message(&reused, "a")];
        broker.output.write_frame(&messages.concat()).await;
        for id in ["b", "a"] {
            let frame = expect(&mut client, "MESSAGE").await;
            assert_eq!(header(&frame, "subscription"), Some(id), "{mode}");
            assert_eq!(header(&frame, "name"), Some(id), "{mode}");
        }
        // An ACK would consume the late message.
        assert_eq!(next(&mut broker).await, None, "{mode}");
    }
}

#[tokio::test(start_paused = true)]
async fn message_is_dropped_while_unsubscribe_waits_for_a_broker_that_does_not_read() {
    let (mut client, mut broker) = start().await;
    let id = subscribe(&mut client, &mut broker, "a", "client-individual").await;
    let large = format!("SEND\ndestination:/q\n\n{}\0", "x".repeat(2 << 20));
    client.output.write_frame(&(large + UNSUBSCRIBE)).await;
    sleep(PAUSE).await;
    broker.output.write_frame(&message(&id, "late")).await;
    assert_eq!(next(&mut client).await, None);
    expect(&mut broker, "SEND").await;
    expect(&mut broker, "UNSUBSCRIBE").await;
}

#[tokio::test(start_paused = true)]
async fn message_for_a_subscription_that_never_existed_is_an_error() {
    let (mut client, mut broker) = start().await;
    subscribe(&mut client, &mut broker, "a", "auto").await;
    client.output.write_frame(UNSUBSCRIBE).await;
    expect(&mut broker, "UNSUBSCRIBE").await;
    broker.output.write_frame(&message("/temp-queue/replies", "reply")).await;
    expect(&mut client, "ERROR\nmessage:unknown subscription\n").await;
}

#[tokio::test(start_paused = true)]
async fn ack_after_unsubscribe_is_confirmed_only_if_the_broker_confirms_it() {
    for is_confirmed in [true, false] {
        let (mut client, mut broker) = start().await;
        let id = subscribe(&mut client, &mut broker, "a", "client-individual").await;
        broker.output.write_frame(&message(&id, "held")).await;
        let held = expect(&mut client, "MESSAGE").await;
        client.output.write_frame(UNSUBSCRIBE).await;
        expect(&mut broker, "UNSUBSCRIBE").await;

        let ack = format!("ACK\nid:{}\nreceipt:ack\n\n\0", header(&held, "ack").unwrap());
        client.output.write_frame(&(ack + DISCONNECT)).await;
        let relayed = expect(&mut broker, "ACK\nid:held\n").await;
        if is_confirmed {
            broker.output.write_frame(&receipt_for(&relayed)).await;
            expect(&mut client, "RECEIPT\nreceipt-id:ack\n").await;
        } else {
            sleep(Duration::from_secs(3)).await;
        }
        let disconnect = expect(&mut broker, "DISCONNECT").await;
        broker.output.write_frame(&receipt_for(&disconnect)).await;
        let last = if is_confirmed { "RECEIPT\nreceipt-id:last\n" } else { "ERROR" };
        expect(&mut client, last).await;
    }
}

#[tokio::test(start_paused = true)]
async fn disconnect_waits_for_receipts_once_the_last_auto_subscription_has_ended() {
    for (other_mode, is_held) in [("client-individual", true), ("auto", false)] {
        let (mut client, mut broker) = start().await;
        subscribe(&mut client, &mut broker, "a", "auto").await;
        subscribe(&mut client, &mut broker, "b", other_mode).await;
        client.output.write_frame(&[SEND, UNSUBSCRIBE, DISCONNECT].concat()).await;
        let send = expect(&mut broker, "SEND").await;
        expect(&mut broker, "UNSUBSCRIBE").await;
        if is_held {
            assert_eq!(next(&mut broker).await, None);
            broker.output.write_frame(&receipt_for(&send)).await;
        }
        expect(&mut broker, "DISCONNECT").await;
    }
}

/// Starts a gateway. Returns its client and its broker, both connected.
pub(crate) async fn start() -> (Peer, Peer) {
    let (client, broker) = spawn();
    let mut client = Connection::bytes(client);
    let mut broker = Connection::bytes(broker);
    client.output.write_frame("CONNECT\naccept-version:1.2\nhost:h\n\n\0").await;
    expect(&mut broker, "CONNECT").await;
    broker.output.write_frame("CONNECTED\nversion:1.2\n\n\0").await;
    expect(&mut client, "CONNECTED").await;
    (client, broker)
}

/// Returns the id that the subscription has at the broker.
pub(crate) async fn subscribe(
    client: &mut Peer,
    broker: &mut Peer,
    id: &str,
    mode: &str,
) -> String {
    let frame = format!("SUBSCRIBE\nid:{id}\ndestination:/q\nack:{mode}\n\n\0");
    client.output.write_frame(&frame).await;
    header(&expect(broker, "SUBSCRIBE").await, "id").unwrap().to_owned()
}

async fn next(peer: &mut Peer) -> Option<String> {
    timeout(PAUSE, peer.frames.next()).await.ok().map(|frame| frame.expect("the gateway closed"))
}

pub(crate) async fn expect(peer: &mut Peer, start: &str) -> String {
    let frame = next(peer).await.expect(start);
    assert!(frame.starts_with(start), "expected {start:?}, got {frame:?}");
    frame
}

pub(crate) fn message(subscription: &str, name: &str) -> String {
    let ids = format!("subscription:{subscription}\nmessage-id:{name}\nack:{name}");
    format!("MESSAGE\n{ids}\ndestination:/q\nname:{name}\n\n\0")
}

pub(crate) fn receipt_for(frame: &str) -> String {
    format!("RECEIPT\nreceipt-id:{}\n\n\0", header(frame, "receipt").expect(frame))
}
