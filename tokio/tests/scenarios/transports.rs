//! TLS and WebSocket on top of a stream that the caller supplies.

use std::sync::Arc;

use futures_util::{SinkExt, StreamExt};
use stomp_tokio::rustls::pki_types::PrivatePkcs8KeyDer;
use stomp_tokio::rustls::server::WebPkiClientVerifier;
use stomp_tokio::rustls::{ClientConfig, RootCertStore, ServerConfig};
use stomp_tokio::testing::Broker;
use stomp_tokio::{Address, Config};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy_bidirectional};
use tokio_rustls::TlsAcceptor;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::{Request, Response};

use crate::peer::{Peer, header, within_a_second};

/// Returns a client configuration and a server for the name `broker.test`.
#[expect(deprecated, reason = "ring lacks post-quantum algorithms, but compiles quickly")]
pub(crate) fn tls(wants_client_certificate: bool) -> (Arc<ClientConfig>, TlsAcceptor) {
    // With the feature `tls`, rustls has two providers and selects neither.
    drop(tokio_rustls::rustls::crypto::ring::default_provider().install_default());
    let identity = rcgen::generate_simple_self_signed(["broker.test".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
    let mut roots = RootCertStore::empty();
    roots.add(identity.cert.der().clone()).unwrap();
    let verifier = if wants_client_certificate {
        WebPkiClientVerifier::builder(roots.clone().into()).build().unwrap()
    } else {
        WebPkiClientVerifier::no_client_auth()
    };
    let server = ServerConfig::builder().with_client_cert_verifier(verifier);
    let server = server.with_single_cert(vec![identity.cert.der().clone()], key.into()).unwrap();
    let client = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    (client.into(), Arc::new(server).into())
}

/// Answers the handshake and CONNECT. Returns the socket, the HTTP request and CONNECT.
pub(crate) async fn accept_websocket<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    subprotocol: Option<&str>,
) -> Option<(WebSocketStream<S>, Request, String)> {
    let mut seen = None;
    let answer = |request: &Request, mut response: Response| {
        seen = Some(request.clone());
        if let Some(name) = subprotocol {
            response.headers_mut().insert("sec-websocket-protocol", name.parse().unwrap());
        }
        Ok(response)
    };
    let mut socket = tokio_tungstenite::accept_hdr_async(stream, answer).await.unwrap();
    let connect = socket.next().await?.ok()?.to_string();
    socket.send("CONNECTED\nver".into()).await.unwrap();
    socket.send(Message::binary("sion:1.1\n\n\0")).await.unwrap();
    Some((socket, seen?, connect))
}

#[tokio::test(start_paused = true)]
async fn tls_verifies_the_configured_name_and_ends_with_close_notify() {
    let (trust, acceptor) = tls(false);
    let address = "stomps://tunnel.test".parse::<Address>().unwrap().with_tls_name("broker.test");
    let (config, mut peer) = Peer::attach(Config::new(address).tls(trust));
    let serve = tokio::spawn(async move {
        let mut stream = acceptor.accept(peer.stream().await).await.unwrap();
        drop(copy_bidirectional(&mut stream, &mut Broker::new().open()).await);
        // Without close_notify this is an error.
        stream.read(&mut [0]).await
    });
    let client = config.connect().await.unwrap();
    within_a_second(client.send("/a").body(vec![b'x'; 200_000])).await.unwrap();
    client.disconnect().await;
    assert_eq!(serve.await.unwrap().unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_missing_client_certificate_is_reported_as_a_tls_alert() {
    let (trust, acceptor) = tls(true);
    let (config, mut peer) =
        Peer::attach(Config::recommended("stomps://broker.test".parse().unwrap()).tls(trust));
    let serve = async { drop(acceptor.accept(peer.stream().await).await) };
    let error = tokio::join!(within_a_second(config.connect()), serve).0.unwrap_err();
    assert!(error.to_string().contains("CertificateRequired"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_handshake_that_fails_names_its_cause() {
    let endless = format!("HTTP/1.1 101 OK\r\nx: {}", "x".repeat(100_000));
    let wrong_key = "HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: x\r\n\r\n";
    for (url, answer, cause) in [
        ("stomps://a", "ERROR\n\n\0", "a:61614: no TLS at this port"),
        ("stomps://a", "", "no TLS at this port"),
        ("ws://a", "ERROR\n\n\0", "a:80: no WebSocket at this port"),
        ("ws://a", "", "no WebSocket at this port"),
        ("ws://a/?token=hush", "HTTP/1.1 401 No\r\n\r\n", "HTTP 401 Unauthorized"),
        ("ws://a", "HTTP/1.1 200 OK\r\n\r\n", "append /websocket"),
        ("ws://a", "HTTP/1.1 400 Bad Request\r\n\r\n", "append /websocket"),
        ("ws://a", "HTTP/1.1 302 Found\r\nLocation: /login?token=hush\r\n\r\n", "HTTP 302 Found"),
        ("stomp+ssl://a", "ERROR\n\n\0", "a:61614: no TLS at this port"),
        ("ws://a", wrong_key, "does not fit"),
        ("ws://a", &endless, "max_connect_head_len"),
    ] {
        let (config, mut peer) = Peer::attach(Config::new(url.parse().unwrap()).tls(tls(false).0));
        let (result, _) = tokio::join!(within_a_second(config.connect()), async {
            let mut stream = peer.stream().await;
            stream.read_u8().await?;
            stream.write_all(answer.as_bytes()).await
        });
        let error = result.unwrap_err().to_string();
        assert!(error.contains(cause) && !error.contains("hush"), "{error}");
    }
    let config = Config::new("ws://a".parse().unwrap()).websocket_header("Cookie", "hush\r\nx: y");
    let (config, _peer) = Peer::attach(config);
    let error = within_a_second(config.connect()).await.unwrap_err().to_string();
    assert!(error.contains("Cookie") && !error.contains("hush"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn the_subprotocol_decides_which_versions_connect_offers() {
    for (subprotocol, offered, is_connected) in [
        (Some("v11.stomp"), Some("1.1"), true),
        (Some("v12.stomp"), Some("1.2"), false),
        (None, Some("1.0,1.1,1.2"), true),
        // ActiveMQ can answer this, although it was not offered.
        (Some("stomp"), Some("1.0,1.1,1.2"), true),
        (Some("mqtt"), None, false),
    ] {
        let (config, mut peer) = Peer::attach(Config::new("ws://a".parse().unwrap()));
        let serve = async { accept_websocket(peer.stream().await, subprotocol).await };
        let (client, served) = tokio::join!(within_a_second(config.connect()), serve);
        assert_eq!(
            served.as_ref().and_then(|(_, _, connect)| header(connect, "accept-version")),
            offered
        );
        assert_eq!(client.is_ok(), is_connected, "{subprotocol:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn over_wss_each_frame_is_one_message_and_the_client_closes_cleanly() {
    let (trust, acceptor) = tls(false);
    let address: Address = "wss://al:hush@broker.test:15673/ws?a=b".parse().unwrap();
    let config = Config::new(address.with_virtual_host("prod")).tls(trust);
    let (config, mut peer) = Peer::attach(config.websocket_header("Cookie", "k=v"));
    let client = config.connect_in_background();
    let stream = acceptor.accept(peer.stream().await).await.unwrap();
    let (mut socket, request, connect) = accept_websocket(stream, None).await.unwrap();
    assert_eq!(request.uri(), "/ws?a=b");
    let values = ["host", "cookie", "sec-websocket-protocol"].map(|name| &request.headers()[name]);
    assert_eq!(values, ["broker.test:15673", "k=v", "v12.stomp, v11.stomp, v10.stomp"]);
    assert_eq!((header(&connect, "host"), header(&connect, "login")), (Some("prod"), Some("al")));

    let send = |body: Vec<u8>| within_a_second(client.send("/a").body(body).no_receipt());
    tokio::try_join!(send(Vec::new()), send(vec![0xFF; 300_000])).unwrap();
    assert_eq!(
        socket.next().await.unwrap().unwrap(),
        "SEND\ndestination:/a\npersistent:true\n\n\0".into()
    );
    let binary = within_a_second(socket.next()).await.unwrap().unwrap();
    assert!(binary.is_binary() && binary.into_data().ends_with(b"\xFF\0"));
    socket.send(Message::Ping("a".into())).await.unwrap();
    assert_eq!(within_a_second(socket.next()).await.unwrap().unwrap(), Message::Pong("a".into()));

    drop(client);
    assert_eq!(socket.next().await.unwrap().unwrap(), "DISCONNECT\nreceipt:1\n\n\0".into());
    socket.send("RECEIPT\nreceipt-id:1\n\n\0".into()).await.unwrap();
    assert!(socket.next().await.unwrap().unwrap().is_close());
}
