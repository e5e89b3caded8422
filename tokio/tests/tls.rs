//! Connecting on real sockets: `stomps://`, certificate verification, and unreachable hosts.

#![expect(clippy::unwrap_used, reason = "a test may panic where it sets things up")]
#![expect(deprecated, reason = "ring lacks post-quantum algorithms, but compiles quickly")]

use core::assert_matches;
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::{env, fs, io};

use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Address, Protocol, Tls};
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::rustls::crypto::ring;
use stomp_tokio::rustls::pki_types::CertificateDer;
use stomp_tokio::rustls::{ClientConfig, RootCertStore};
use stomp_tokio::{Config, ConnectError, ConnectionEvent};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

/// A running stomp-broker with a self-signed certificate for `localhost`.
struct Broker {
    plain_port: u16,
    ws_port: u16,
    stomps_port: u16,
    secure_port: u16,
    certificate: CertificateDer<'static>,
    certificate_pem: String,
}

impl Broker {
    async fn start() -> Self {
        let identity = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let key = identity.signing_key.serialize_pem();
        let tls = Tls::from_pem(identity.cert.pem().as_bytes(), key.as_bytes()).unwrap();
        let address = |protocol| Address { protocol, address: "127.0.0.1:0".into() };
        let backend = Memory::new(MemoryLimits::default());
        let plain = [address(Protocol::Tcp), address(Protocol::WebSocket)];
        let broker = stomp_broker::Broker::bind(stomp_broker::Config::default(), backend, &plain);
        let mut broker = broker.await.unwrap();
        for protocol in [Protocol::Tcp, Protocol::WebSocket] {
            broker = broker.listen_tls(&address(protocol), &tls).await.unwrap();
        }
        let ports: Vec<_> = broker.addresses().map(|(_, address)| address.port()).collect();
        let [plain_port, ws_port] = ports.try_into().unwrap();
        let ports: Vec<_> = broker.tls_addresses().map(|(_, address)| address.port()).collect();
        let [stomps_port, secure_port] = ports.try_into().unwrap();
        tokio::spawn(broker.run(core::future::pending()));
        let certificate = identity.cert.der().clone();
        Self {
            plain_port,
            ws_port,
            stomps_port,
            secure_port,
            certificate,
            certificate_pem: identity.cert.pem(),
        }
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
        config_for(url).tls(Arc::new(tls))
    }
}

/// Returns a configuration whose connect timeout a busy machine cannot exceed.
fn config_for(url: &str) -> Config {
    Config::new(url.parse().unwrap()).connect_timeout(HANG_TIMEOUT)
}

/// Fails a test that hangs.
async fn with_timeout(test: impl Future<Output = ()>) {
    tokio::time::timeout(HANG_TIMEOUT, test).await.unwrap();
}

#[tokio::test]
async fn backlog_passes_between_the_tls_listeners_of_stomp_broker() {
    with_timeout(async {
        let broker = Broker::start().await;
        let mut clients = Vec::new();
        for (scheme, port) in [("stomps", broker.stomps_port), ("wss", broker.secure_port)] {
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
            let mut subscription = receiver.subscribe(&queue).ack_on_take().await.unwrap();
            for body in &bodies {
                let message = subscription.recv().await.unwrap();
                assert!(message.body() == &body[..]);
                message.ack().await.unwrap();
            }
        }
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
        let error = config_for(&url).connect().await.unwrap_err();
        assert_matches!(&error, ConnectError::Io(_));
        assert!(error.to_string().contains("certificate"), "{error}");
        let url = format!("stomps://127.0.0.1:{port}");
        let error = broker.config(&url).connect().await.unwrap_err();
        assert!(error.to_string().contains("certificate"), "{error}");
    })
    .await;
}

const NO_ROOTS: &str = "the system has no root certificates";

/// Runs `test` in a new process, on a platform without root certificates. `name` is the calling
/// test, and `test` gets the empty file from which the platform's certificates are read.
///
/// A process keeps the certificates once it has found some, and only `unsafe` code can change its
/// own environment.
async fn without_platform_roots(name: &str, test: impl AsyncFnOnce(&Path)) {
    with_empty_roots_in("SSL_CERT_FILE", name, test).await;
}

/// Like [`without_platform_roots`], with `variable` naming either the file or its folder.
async fn with_empty_roots_in(variable: &str, name: &str, test: impl AsyncFnOnce(&Path)) {
    const CHILD_FILE: &str = "STOMP_TEST_ROOTS";
    if let Some(file) = env::var_os(CHILD_FILE) {
        ring::default_provider().install_default().unwrap();
        return with_timeout(test(Path::new(&file))).await;
    }
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("roots.pem");
    fs::write(&file, "").unwrap();
    let mut command = Command::new(env::current_exe().unwrap());
    command.args([name, "--exact"]).env(CHILD_FILE, &file);
    command.env_remove("SSL_CERT_FILE").env_remove("SSL_CERT_DIR");
    command.env(variable, if variable == "SSL_CERT_DIR" { folder.path() } else { &file });
    let output = command.output().unwrap();
    let log = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && log.contains("1 passed"), "{log}");
}

#[tokio::test]
async fn error_names_ssl_cert_file_and_its_format() {
    without_platform_roots("error_names_ssl_cert_file_and_its_format", async |roots| {
        let broker = Broker::start().await;
        let url = format!("stomps://localhost:{}", broker.stomps_port);
        let config = config_for(&url);
        let marked = format!("\u{feff}{}", broker.certificate_pem);
        let utf_16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for contents in [broker.certificate.to_vec(), marked.into_bytes(), utf_16] {
            fs::write(roots, contents).unwrap();
            let error = config.clone().connect().await.unwrap_err();
            let ConnectError::Io(error) = error else { panic!("{error}") };
            assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{error}");
            for words in [NO_ROOTS, "`SSL_CERT_FILE`", "PEM without a byte order mark"] {
                assert!(error.to_string().contains(words), "{error}");
            }
        }
        fs::write(roots, &broker.certificate_pem).unwrap();
        config.connect().await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn error_omits_ssl_cert_file_if_it_is_not_set() {
    with_empty_roots_in("SSL_CERT_DIR", "error_omits_ssl_cert_file_if_it_is_not_set", async |_| {
        let url = format!("stomps://localhost:{}", Broker::start().await.stomps_port);
        let error = config_for(&url).connect().await.unwrap_err().to_string();
        assert!(error.contains(NO_ROOTS) && error.contains("install them"), "{error}");
        assert!(!error.contains("SSL_CERT_FILE"), "{error}");
    })
    .await;
}

#[tokio::test]
async fn error_names_missing_root_certificates_only_if_there_are_none() {
    let name = "error_names_missing_root_certificates_only_if_there_are_none";
    without_platform_roots(name, async |roots| {
        let broker = Broker::start().await;
        let mut other = rcgen::CertificateParams::default();
        other.distinguished_name.push(rcgen::DnType::CommonName, "another CA");
        let other = other.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem();
        let urls = [
            format!("stomps://localhost:{}", broker.stomps_port),
            format!("wss://localhost:{}", broker.secure_port),
        ];
        for (pem, has_roots) in [("", false), (&other, true)] {
            fs::write(roots, pem).unwrap();
            for url in &urls {
                // Waiting does not help with a refused certificate, so this returns.
                let config = config_for(url).wait_for_broker(true);
                let error = config.connect().await.unwrap_err();
                let ConnectError::Io(error) = error else { panic!("{error}") };
                assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{error}");
                assert!(error.to_string().contains("UnknownIssuer"), "{error}");
                assert_eq!(error.to_string().contains(NO_ROOTS), !has_roots, "{error}");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn client_retries_until_root_certificates_are_installed() {
    let name = "client_retries_until_root_certificates_are_installed";
    without_platform_roots(name, async |roots| {
        let broker = Broker::start().await;
        let url = format!("stomps://localhost:{}", broker.stomps_port);
        let client = config_for(&url).connect_in_background();
        let mut events = client.events();
        for _ in 0..2 {
            let event = events.recv().await.unwrap();
            let ConnectionEvent::ConnectFailed { error, .. } = event else { panic!("{event:?}") };
            assert!(error.to_string().contains(NO_ROOTS), "{error}");
        }
        fs::write(roots, &broker.certificate_pem).unwrap();
        while !matches!(events.recv().await.unwrap(), ConnectionEvent::Connected { .. }) {}
        client.send("/queue/a").await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn outage_is_waited_for_although_root_certificates_are_missing() {
    let name = "outage_is_waited_for_although_root_certificates_are_missing";
    without_platform_roots(name, async |_| {
        let port = Broker::start().await.stomps_port;
        let attempts = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&attempts);
        // Like a proxy whose broker is not up yet, this ends the first two connections at once.
        let open = move |_| {
            let is_up = counter.fetch_add(1, Relaxed) >= 2;
            async move {
                let (input, output) = TcpStream::connect(("127.0.0.1", port)).await?.into_split();
                Ok(tokio::io::join(input.take(if is_up { u64::MAX } else { 0 }), output))
            }
        };
        let config = config_for("stomps://localhost").wait_for_broker(true);
        let error = config.connect_with(open).await.unwrap_err();
        assert_eq!(attempts.load(Relaxed), 3, "{error}");
        assert!(error.to_string().contains(NO_ROOTS), "{error}");
    })
    .await;
}

#[tokio::test]
async fn plain_connection_or_own_roots_need_no_platform_roots() {
    let name = "plain_connection_or_own_roots_need_no_platform_roots";
    without_platform_roots(name, async |_| {
        let broker = Broker::start().await;
        for (scheme, port) in [("stomp", broker.plain_port), ("ws", broker.ws_port)] {
            let url = format!("{scheme}://localhost:{port}");
            config_for(&url).connect().await.unwrap();
        }
        let url = format!("stomps://localhost:{}", broker.stomps_port);
        broker.config(&url).connect().await.unwrap();
        let tls = ClientConfig::builder().with_root_certificates(RootCertStore::empty());
        let config = config_for(&url).tls(tls.with_no_client_auth().into());
        let error = config.connect().await.unwrap_err().to_string();
        assert!(error.contains("UnknownIssuer") && !error.contains(NO_ROOTS), "{error}");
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
            let error = config_for(&url).connect().await.unwrap_err();
            assert_matches!(error, ConnectError::Io(_));
        }
    })
    .await;
}
