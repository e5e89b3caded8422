//! The default dialect: the subprotocols that Krossbow negotiates, and the headers of a body.

use stomp_proto::Version;

use crate::support::{header, start};
use crate::websocket::{handshake, response_head};
use crate::websocket_client::Socket;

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
        (&["mqtt, v12.stomp"], Some("v12.stomp"), "1.2"),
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

/// RFC 6455, 4.1: a client fails the connection if the server selects a subprotocol that it did not offer.
#[tokio::test]
async fn unknown_subprotocol_is_not_selected() {
    let broker = start().await;
    for offered in ["stomp", "mqtt", "V12.STOMP", "v13.stomp"] {
        let offer = format!("Sec-WebSocket-Protocol: {offered}\r\n");
        let answer = response_head(&mut handshake(&broker, &offer).await).await;
        assert!(answer.starts_with("http/1.1 101 "), "{answer}");
        assert!(!answer.contains("sec-websocket-protocol"), "{answer}");
    }
}

/// STOMP 1.2, "Standard Headers".
#[tokio::test]
async fn message_has_content_length_and_content_type() {
    let broker = start().await;
    for version in Version::ALL {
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
