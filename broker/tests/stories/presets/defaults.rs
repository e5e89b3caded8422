//! The default dialect: WebSocket subprotocols, and what differs between the versions.

use stomp_broker::{Config, Subprotocol};
use stomp_proto::Version;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::{header, start, start_with_config, within};
use crate::websocket::{handshake, response_head};
use crate::websocket_client::Socket;

const ALL: [Version; 3] = Version::ALL;

#[tokio::test]
async fn highest_offered_subprotocol_is_chosen() {
    let broker = start().await;
    for (offered, chosen, version) in [
        (&["v12.stomp"][..], Some("v12.stomp"), "1.2"),
        (&["v11.stomp"], Some("v11.stomp"), "1.1"),
        (&["v10.stomp"], Some("v10.stomp"), "1.0"),
        (&["v10.stomp, v11.stomp, v12.stomp"], Some("v12.stomp"), "1.2"),
        (&["v12.stomp, v11.stomp, v10.stomp"], Some("v12.stomp"), "1.2"),
        (&["v10.stomp, v11.stomp"], Some("v11.stomp"), "1.1"),
        // A client may offer none.
        (&[], None, "1.2"),
    ] {
        let mut socket = Socket::open(broker.ws, offered).await;
        assert_eq!(socket.chosen.as_deref(), chosen, "{offered:?}");
        socket.send("CONNECT\naccept-version:1.0,1.1,1.2\nhost:h\n\n\0").await;
        let connected = socket.text().await;
        assert_eq!(header(&connected, "version"), Some(version), "{connected}");
    }
}

#[tokio::test]
async fn subprotocol_header_can_be_optional_or_required() {
    const OFFER: &str = "Sec-WebSocket-Protocol: v12.stomp\r\n";
    for (subprotocol, offer, status) in [
        (Subprotocol::Required, "", "http/1.1 400 "),
        (Subprotocol::Required, OFFER, "http/1.1 101 "),
        (Subprotocol::Optional, "", "http/1.1 101 "),
        (Subprotocol::default(), "", "http/1.1 101 "),
    ] {
        let broker = start_with_config(Config { subprotocol, ..Config::default() }).await;
        let answer = response_head(&mut handshake(&broker, offer).await).await;
        assert!(answer.starts_with(status), "{subprotocol:?}, {offer:?}: {answer}");
    }
}

/// RFC 6455, 4.1: a client fails the connection if the server selects a subprotocol that it did not offer.
#[tokio::test]
async fn unknown_subprotocol_is_not_selected() {
    let broker = start().await;
    for offered in ["stomp", "mqtt", "V12.STOMP", "v13.stomp"] {
        let mut stream = TcpStream::connect(broker.ws).await.unwrap();
        let request = format!(
            "GET / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\
             Sec-WebSocket-Protocol: {offered}\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n\r\n") {
            assert_ne!(within(stream.read_buf(&mut answer)).await.unwrap(), 0);
        }
        let answer = String::from_utf8(answer).unwrap().to_lowercase();
        assert!(answer.starts_with("http/1.1 101 "), "{answer}");
        assert!(!answer.contains("sec-websocket-protocol"), "{answer}");
    }
}

#[tokio::test]
async fn features_of_1_1_work_in_1_1_and_1_2() {
    let broker = start().await;
    for version in [Version::V1_1, Version::V1_2] {
        let mut wire = broker.wire().await;
        // Negotiation, heart-beats and a virtual host.
        wire.send(&format!(
            "CONNECT\naccept-version:{version},9.9\nhost:h\nheart-beat:5000,5000\n\n\0"
        ))
        .await;
        let connected = wire.receive().await;
        assert_eq!(header(&connected, "version"), Some(version.as_str()));
        assert_eq!(header(&connected, "heart-beat"), Some("5000,5000"));
        wire.request("SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client\nreceipt:r\n\n\0").await;
        wire.send("SEND\ndestination:/queue/a\n\nx\0").await;
        let message = wire.receive().await;
        let id = |name| header(&message, name).unwrap_or_default();
        let lines = match version {
            Version::V1_1 => format!("subscription:0\nmessage-id:{}\n", id("message-id")),
            Version::V1_0 | Version::V1_2 => format!("id:{}\n", id("ack")),
        };
        wire.send(&format!("NACK\n{lines}requeue:false\nreceipt:r\n\n\0")).await;
        assert_eq!(header(&wire.receive().await, "receipt-id"), Some("r"));
    }
}

/// The broker accepts CR LF in the other versions too.
#[tokio::test]
async fn version_1_2_accepts_crlf_and_acknowledges_by_id() {
    let broker = start().await;
    let mut wire = broker.wire().await.connected(Version::V1_2).await;
    wire.request("SUBSCRIBE\r\nid:0\r\ndestination:/queue/a\r\nack:client\r\nreceipt:r\r\n\r\n\0")
        .await;
    wire.send("SEND\r\ndestination:/queue/a\r\n\r\nx\0").await;
    let message = wire.receive().await;
    let ack = header(&message, "ack").unwrap();
    assert!(wire.request(&format!("ACK\r\nid:{ack}\r\nreceipt:r\r\n\r\n\0")).await.is_empty());
    wire.send("ACK\nmessage-id:1\nsubscription:0\n\n\0").await;
    assert!(
        wire.receive().await.starts_with("ERROR\n"),
        "an ACK in the form of 1.1 must be refused"
    );
}

#[tokio::test]
async fn message_has_content_length_and_content_type() {
    let broker = start().await;
    for version in ALL {
        let mut wire = broker.wire().await.connected(version).await;
        wire.request("SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:r\n\n\0").await;
        let send = "SEND\ndestination:/topic/a\ncontent-type:text/x\ncontent-length:3\n\nabc\0";
        wire.send(send).await;
        let message = wire.receive().await;
        assert_eq!(header(&message, "content-length"), Some("3"));
        assert_eq!(header(&message, "content-type"), Some("text/x"));
        assert!(message.ends_with("\n\nabc"), "{message}");
    }
}

#[tokio::test]
async fn stomp_command_opens_a_session_in_every_version() {
    let broker = start().await;
    for version in ALL {
        let mut wire = broker.wire().await;
        wire.send(&format!("STOMP\naccept-version:{version}\nhost:h\n\n\0")).await;
        let connected = wire.receive().await;
        assert_eq!(header(&connected, "version"), Some(version.as_str()), "{connected}");
    }
}

/// STOMP 1.2, "Connection Lingering".
#[tokio::test]
async fn output_is_flushed_before_the_stream_ends() {
    let broker = start().await;
    for version in ALL {
        let mut wire = broker.wire().await.connected(version).await;
        wire.send("DISCONNECT\nreceipt:bye\n\n\0").await;
        assert_eq!(header(&wire.receive().await, "receipt-id"), Some("bye"));
        wire.expect_end().await;
        let mut wire = broker.wire().await.connected(version).await;
        wire.send("NONSENSE\n\n\0").await;
        assert!(wire.receive().await.starts_with("ERROR\n"));
        wire.expect_end().await;
    }
}

#[tokio::test]
async fn subscription_and_transaction_ids_are_unique_per_connection() {
    let broker = start().await;
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/topic/a\nreceipt:r\n\n\0";
    let begin = "BEGIN\ntransaction:t\nreceipt:r\n\n\0";
    for (frame, end) in [(subscribe, "UNSUBSCRIBE\nid:0"), (begin, "ABORT\ntransaction:t")] {
        let mut wire = broker.wire().await.connected(Version::V1_2).await;
        let mut other = broker.wire().await.connected(Version::V1_2).await;
        wire.request(frame).await;
        other.request(frame).await;
        wire.send(frame).await;
        assert!(wire.receive().await.starts_with("ERROR\n"), "a duplicate id must be refused");
        // The other connection is unaffected, and can reuse the id after releasing it.
        other.request(&format!("{end}\n\n\0{frame}")).await;
    }
}

/// STOMP 1.2, "RECEIPT".
#[tokio::test]
async fn receipt_implies_that_earlier_frames_took_effect() {
    let broker = start().await;
    for version in ALL {
        let mut receiver = broker.wire().await.connected(version).await;
        let mut wire = broker.wire().await.connected(version).await;
        let sends = "SEND\ndestination:/queue/a\n\nx\0".repeat(5);
        let last = "SEND\ndestination:/queue/a\nreceipt:r\n\nlast\0";
        assert!(wire.request(&format!("{sends}{last}")).await.is_empty());
        // All six messages are already in the queue.
        receiver.send("SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0").await;
        for _ in 0..5 {
            assert!(receiver.receive().await.ends_with("\n\nx"));
        }
        assert!(receiver.receive().await.ends_with("\n\nlast"));
        receiver.send("DISCONNECT\n\n\0").await;
        receiver.expect_end().await;
    }
}

/// 1.0 defines neither. The default dialect supports both.
#[tokio::test]
async fn heart_beats_and_nack_are_tolerated_on_1_0() {
    let broker = start().await;
    let mut wire = broker.wire().await;
    wire.send("CONNECT\naccept-version:1.0\nheart-beat:5000,5000\n\n\0").await;
    let connected = wire.receive().await;
    assert_eq!(header(&connected, "version"), Some("1.0"));
    assert_eq!(header(&connected, "heart-beat"), Some("5000,5000"));
    wire.request("SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client\nreceipt:r\n\n\0").await;
    wire.send("SEND\ndestination:/queue/a\n\nx\0").await;
    let message = wire.receive().await;
    let id = header(&message, "message-id").unwrap();
    wire.send(&format!("NACK\nmessage-id:{id}\nrequeue:false\nreceipt:r\n\n\0")).await;
    assert_eq!(header(&wire.receive().await, "receipt-id"), Some("r"));
}

#[tokio::test]
async fn broker_never_writes_crlf() {
    let broker = start().await;
    for version in ALL {
        let mut wire = broker.wire().await;
        wire.send(&format!("CONNECT\r\naccept-version:{version}\r\nhost:h\r\n\r\n\0")).await;
        assert!(!wire.receive().await.contains('\r'));
        wire.request("SUBSCRIBE\r\nid:0\r\ndestination:/topic/a\r\nreceipt:r\r\n\r\n\0").await;
        wire.send("SEND\r\ndestination:/topic/a\r\nk:v\r\n\r\nx\0").await;
        assert!(!wire.receive().await.contains('\r'), "{version}");
    }
}

#[tokio::test]
async fn host_is_optional_on_1_0() {
    let broker = start().await;
    for connect in ["CONNECT\n\n\0", "CONNECT\naccept-version:1.0\n\n\0"] {
        let mut wire = broker.wire().await;
        wire.send(connect).await;
        assert_eq!(header(&wire.receive().await, "version"), Some("1.0"));
    }
}
