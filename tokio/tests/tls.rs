//! Connecting on real sockets: `stomps://`, certificate verification, and unreachable hosts.

#![expect(clippy::unwrap_used, reason = "a test may panic where it sets things up")]
#![expect(deprecated, reason = "ring lacks post-quantum algorithms, but compiles quickly")]

use core::time::Duration;
use std::sync::Arc;

use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Address, Protocol, Tls};
use stomp_tokio::rustls::crypto::ring;
use stomp_tokio::rustls::pki_types::CertificateDer;
use stomp_tokio::rustls::{ClientConfig, RootCertStore};
use stomp_tokio::{Config, ConnectError};

/// A running stomp-broker with a self-signed certificate for `localhost`.
struct Broker {
    plain_port: u16,
    stomps_port: u16,
    wss_port: u16,
    certificate: CertificateDer<'static>,
}

impl Broker {
    async fn start() -> Self {
        let identity = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let key = identity.signing_key.serialize_pem();
        let tls = Tls::from_pem(identity.cert.pem().as_bytes(), key.as_bytes()).unwrap();
        let address = |protocol| Address { protocol, address: "127.0.0.1:0".into() };
        let backend = Memory::new(MemoryLimits::default());
        let plain = [address(Protocol::Tcp)];
        let broker = stomp_broker::Broker::bind(stomp_broker::Config::default(), backend, &plain);
        let mut broker = broker.await.unwrap();
        for protocol in [Protocol::Tcp, Protocol::WebSocket] {
            broker = broker.listen_tls(&address(protocol), &tls).await.unwrap();
        }
        let plain_port = broker.addresses().next().unwrap().1.port();
        let ports: Vec<_> = broker.tls_addresses().map(|(_, address)| address.port()).collect();
        let [stomps_port, wss_port] = ports.try_into().unwrap();
        tokio::spawn(broker.run(core::future::pending()));
        Self { plain_port, stomps_port, wss_port, certificate: identity.cert.der().clone() }
    }

    /// Returns a configuration for `url` that trusts the broker's certificate.
    fn config(&self, url: &str) -> Config {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone()).unwrap();
        let tls = ClientConfig::builder_with_provider(ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        Config::new(url.parse().unwrap()).tls(Arc::new(tls))
    }
}

/// Fails a test that hangs.
async fn with_timeout(test: impl Future<Output = ()>) {
    tokio::time::timeout(Duration::from_secs(60), test).await.unwrap();
}

#[tokio::test]
async fn backlog_passes_between_the_tls_listeners_of_stomp_broker() {
    with_timeout(async {
        let broker = Broker::start().await;
        let mut clients = Vec::new();
        for (scheme, port) in [("stomps", broker.stomps_port), ("wss", broker.wss_port)] {
            let config = broker.config(&format!("{scheme}://localhost:{port}"));
            clients.push(config.connect().await.unwrap());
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
    with_timeout(async {
        let broker = Broker::start().await;
        let url = format!("stomps://guest:guest@localhost:{}/%2F", broker.stomps_port);
        let client = broker.config(&url).connect().await.unwrap();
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
    with_timeout(async {
        let broker = Broker::start().await;
        let port = broker.stomps_port;
        // With the `tls` feature, this also tests the provider that the crate brings.
        #[cfg(not(feature = "tls"))]
        drop(ring::default_provider().install_default());
        let url = format!("stomps://localhost:{port}");
        let error = Config::new(url.parse().unwrap()).connect().await.unwrap_err();
        assert!(matches!(&error, ConnectError::Io(_)), "{error}");
        assert!(error.to_string().contains("certificate"), "{error}");
        let url = format!("stomps://127.0.0.1:{port}");
        let error = broker.config(&url).connect().await.unwrap_err();
        assert!(error.to_string().contains("certificate"), "{error}");
    })
    .await;
}

#[tokio::test]
async fn a_port_without_tls_is_an_error() {
    with_timeout(async {
        let broker = Broker::start().await;
        let config = broker.config(&format!("stomps://localhost:{}", broker.plain_port));
        assert!(config.connect().await.is_err());
    })
    .await;
}

#[tokio::test]
async fn closed_port_or_unknown_host_is_an_io_error() {
    with_timeout(async {
        let port = stomp_test::peer::ClosedPort::reserve();
        let closed = format!("stomp://{}", port.address());
        // A label this long is invalid, so the lookup fails without asking a name server.
        let unknown = format!("stomp://{}.invalid", "a".repeat(70));
        for url in [closed, unknown] {
            let error = Config::new(url.parse().unwrap()).connect().await.unwrap_err();
            assert!(matches!(error, ConnectError::Io(_)), "{error}");
        }
    })
    .await;
}
