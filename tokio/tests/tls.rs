//! Connecting on real sockets: `stomps://`, certificate verification, and unreachable hosts.

#![expect(clippy::unwrap_used, reason = "a test may panic where it sets things up")]
#![expect(deprecated, reason = "ring lacks post-quantum algorithms, but compiles quickly")]

#[expect(dead_code, reason = "other tests use more of it")]
mod support;

use std::sync::Arc;

use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Address, Protocol, Tls};
use stomp_tokio::rustls::crypto::ring;
use stomp_tokio::rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use stomp_tokio::rustls::{ClientConfig, RootCertStore, ServerConfig};
use stomp_tokio::{Config, ConnectError};
use support::{Broker, Peer, in_time};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

/// Starts a TLS proxy for the broker. Returns its port and a configuration that trusts it.
async fn encrypted(broker: &Broker) -> (u16, Arc<ClientConfig>) {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let certificate = made.cert.der().clone();
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let server = ServerConfig::builder_with_provider(ring::default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.clone()], key.into())
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (port, broker) = (listener.local_addr().unwrap().port(), broker.address());
    let acceptor = TlsAcceptor::from(Arc::new(server));
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            // The handshake fails if the client does not trust the certificate.
            let Ok(mut socket) = acceptor.accept(socket).await else { continue };
            let mut broker = TcpStream::connect(broker).await.unwrap();
            tokio::spawn(async move { drop(copy_bidirectional(&mut socket, &mut broker).await) });
        }
    });
    (port, trusting(certificate))
}

fn trusting(certificate: CertificateDer<'static>) -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(certificate).unwrap();
    let client = ClientConfig::builder_with_provider(ring::default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    Arc::new(client)
}

#[tokio::test]
async fn backlog_passes_between_the_tls_listeners_of_stomp_broker() {
    in_time(async {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let key = made.signing_key.serialize_pem();
        let tls = Tls::from_pem(made.cert.pem().as_bytes(), key.as_bytes()).unwrap();
        let backend = Memory::new(MemoryLimits::default());
        let broker = stomp_broker::Broker::bind(stomp_broker::Config::default(), backend, &[]);
        let mut broker = broker.await.unwrap();
        for protocol in [Protocol::Tcp, Protocol::WebSocket] {
            let address = Address { protocol, address: "127.0.0.1:0".into() };
            broker = broker.listen_tls(&address, &tls).await.unwrap();
        }
        let ports: Vec<_> = broker.tls_addresses().map(|(_, address)| address.port()).collect();
        tokio::spawn(broker.run(core::future::pending()));

        let mut clients = Vec::new();
        for (scheme, port) in ["stomps", "wss"].into_iter().zip(ports) {
            let config = Config::new(format!("{scheme}://localhost:{port}").parse().unwrap());
            clients.push(config.tls(trusting(made.cert.der().clone())).connect().await.unwrap());
        }
        let sizes = [100, 100_000, 2_000_000, 100];
        let bodies: Vec<_> = (0..).zip(sizes).map(|(byte, size)| vec![byte; size]).collect();
        for (number, (sender, receiver)) in clients.iter().zip(clients.iter().rev()).enumerate() {
            let queue = format!("/queue/{number}");
            for body in &bodies {
                sender.send(&queue).body(body.clone()).await.unwrap();
            }
            let mut subscription = receiver.subscribe(&queue).await.unwrap();
            for body in &bodies {
                assert!(subscription.next().await.unwrap().body() == &body[..]);
            }
        }
    })
    .await;
}

#[tokio::test]
async fn messages_pass_over_tls() {
    in_time(async {
        let broker = Broker::start().await;
        let (port, tls) = encrypted(&broker).await;
        let url = format!("stomps://guest:guest@localhost:{port}/%2F");
        let client = Config::new(url.parse().unwrap()).tls(tls).connect().await.unwrap();
        let mut subscription = client.subscribe("/queue/a").await.unwrap();
        let body = vec![b'x'; 1 << 20];
        client.send("/queue/a").body(body.clone()).await.unwrap();
        assert!(subscription.next().await.unwrap().body() == &body[..]);
        client.disconnect().await;
    })
    .await;
}

#[tokio::test]
async fn untrusted_or_mismatched_certificates_are_refused() {
    in_time(async {
        let broker = Broker::start().await;
        let (port, tls) = encrypted(&broker).await;
        // With the `tls` feature, this also tests the provider that the crate brings.
        #[cfg(not(feature = "tls"))]
        drop(ring::default_provider().install_default());
        let url = format!("stomps://localhost:{port}");
        let error = Config::new(url.parse().unwrap()).connect().await.unwrap_err();
        assert!(matches!(&error, ConnectError::Io(_)), "{error}");
        assert!(error.to_string().contains("certificate"), "{error}");
        let url = format!("stomps://127.0.0.1:{port}");
        let error = Config::new(url.parse().unwrap()).tls(tls).connect().await.unwrap_err();
        assert!(error.to_string().contains("certificate"), "{error}");
    })
    .await;
}

#[tokio::test]
async fn a_port_without_tls_is_an_error() {
    in_time(async {
        let broker = Broker::start().await;
        let (_, tls) = encrypted(&broker).await;
        let url = format!("stomps://localhost:{}", broker.address().port());
        let config = Config::new(url.parse().unwrap()).tls(tls);
        assert!(config.connect().await.is_err());
    })
    .await;
}

#[tokio::test]
async fn closed_port_or_unknown_host_is_an_io_error() {
    in_time(async {
        let closed = Peer::bind().await.url();
        // A label this long is invalid, so the lookup fails without asking a name server.
        let unknown = format!("stomp://{}.invalid", "a".repeat(70));
        for url in [closed, unknown] {
            let error = Config::new(url.parse().unwrap()).connect().await.unwrap_err();
            assert!(matches!(error, ConnectError::Io(_)), "{error}");
        }
    })
    .await;
}
