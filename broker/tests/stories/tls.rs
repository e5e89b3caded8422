//! TLS listeners, and the files with their certificates and keys.

#![cfg(unix)]

use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;

use futures_util::{SinkExt, StreamExt};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Address, Broker, Config, Protocol, Tls};
use stomp_test::process::Program;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{
    ALL_VERSIONS, ClientConfig, RootCertStore, SupportedProtocolVersion as Version,
};
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

use crate::support::{
    Folder, QUIET, Wire, advance_clock, header, saved_forms, spawn_broker, utf16, within,
};

const CONNECT: &str = "CONNECT\naccept-version:1.2\nhost:h\n\n\0";

/// A certificate for `localhost`, issued by an intermediate CA.
pub(crate) struct Identity {
    root: CertificateDer<'static>,
    pub(crate) root_pem: String,
    intermediate: String,
    leaf: String,
    pub(crate) key: String,
}

impl Identity {
    pub(crate) fn new() -> Self {
        let authority = |name: &str| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params
        };
        let new_key = || KeyPair::generate().unwrap();
        let root = CertifiedIssuer::self_signed(authority("root"), new_key()).unwrap();
        let issuer = CertifiedIssuer::signed_by(authority("issuer"), new_key(), &root).unwrap();
        let key = new_key();
        let leaf = CertificateParams::new(["localhost".to_owned()]).unwrap();
        Self {
            root: root.der().clone(),
            root_pem: root.pem(),
            intermediate: issuer.pem(),
            leaf: leaf.signed_by(&key, &issuer).unwrap().pem(),
            key: key.serialize_pem(),
        }
    }

    pub(crate) fn chain(&self) -> String {
        format!("{}{}", self.leaf, self.intermediate)
    }

    async fn handshake(&self, socket: TcpStream, versions: &[&'static Version]) -> Client {
        let mut roots = RootCertStore::empty();
        roots.add(self.root.clone()).unwrap();
        #[expect(deprecated, reason = "the broker uses ring too")]
        let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_protocol_versions(versions)
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let connector = TlsConnector::from(Arc::new(config));
        let stream = connector.connect("localhost".try_into().unwrap(), socket);
        Client(BufReader::new(within(stream).await.unwrap()))
    }

    /// Performs the TLS handshake on a connected socket.
    #[cfg(target_os = "linux")]
    pub(crate) async fn secure(&self, socket: TcpStream) -> TlsStream<TcpStream> {
        self.handshake(socket, ALL_VERSIONS).await.0.into_inner()
    }

    async fn open(&self, address: SocketAddr) -> Client {
        self.handshake(TcpStream::connect(address).await.unwrap(), ALL_VERSIONS).await
    }

    /// Runs a broker with a TLS listener until the test ends.
    async fn serve(&self, config: Config) -> SocketAddr {
        let tls = Tls::from_pem(self.chain().as_bytes(), self.key.as_bytes()).unwrap();
        let address = Address { protocol: Protocol::Tcp, address: "127.0.0.1:0".into() };
        let broker = Broker::bind(config, Memory::new(MemoryLimits::default()), &[]).await.unwrap();
        let broker = broker.listen_tls(&address, &tls).await.unwrap();
        assert_eq!(broker.addresses().count(), 0);
        let (_, address) = broker.tls_addresses().next().unwrap();
        tokio::spawn(broker.run(core::future::pending()));
        address
    }
}

struct Client(BufReader<TlsStream<TcpStream>>);

impl Client {
    async fn send(&mut self, frames: &str) {
        within(self.0.write_all(frames.as_bytes())).await.unwrap();
        within(self.0.flush()).await.unwrap();
    }

    /// Returns the next frame, or an empty string after `close_notify`.
    async fn frame(&mut self) -> String {
        let mut frame = Vec::new();
        within(self.0.read_until(0, &mut frame)).await.unwrap();
        if !frame.is_empty() {
            assert_eq!(within(self.0.read_u8()).await.unwrap(), b'\n');
        }
        String::from_utf8(frame).unwrap().trim_end_matches('\0').to_owned()
    }

    async fn log_in(mut self) -> Self {
        self.send(CONNECT).await;
        assert!(self.frame().await.starts_with("CONNECTED\n"));
        self
    }
}

fn start(certificates: &[u8], key: &[u8], options: &[&str]) -> (Program, Folder) {
    let folder = Folder::new();
    let (certificates, key) = (folder.file("cert.pem", certificates), folder.file("key.pem", key));
    let files = ["--tls-cert", &certificates, "--tls-key", &key];
    (spawn_broker(&[&files, options].concat()), folder)
}

#[tokio::test]
async fn tls_listeners_replace_the_default_port_and_check_origins() {
    let identity = Identity::new();
    let options =
        ["--tls", "0", "--wss", "0", "--allow-origin", "https://a.example", "--admin", "0"];
    let (program, _folder) = start(identity.chain().as_bytes(), identity.key.as_bytes(), &options);
    let (tls, wss, admin) =
        (program.address("tls"), program.address("wss"), program.address("http"));
    let open = async |origin: &str| {
        let mut request = format!("wss://localhost:{}/", wss.port()).into_client_request().unwrap();
        request.headers_mut().insert("origin", origin.parse().unwrap());
        within(Box::pin(client_async(request, identity.open(wss).await.0))).await
    };
    assert!(open(&format!("https://localhost:{}", wss.port())).await.is_ok());
    assert!(open("https://b.example").await.unwrap_err().to_string().contains("403"));
    let (mut page, _) = open("https://a.example").await.unwrap();
    let subscribe = "SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0";
    page.send(format!("{CONNECT}{subscribe}").into()).await.unwrap();
    within(page.next()).await.unwrap().unwrap();

    let mut sender = identity.open(tls).await.log_in().await;
    sender.send("SEND\ndestination:/queue/a\n\nhello\0").await;
    let message = within(page.next()).await.unwrap().unwrap();
    assert!(message.to_text().unwrap().ends_with("\n\nhello\0"), "{message}");

    let mut http = TcpStream::connect(admin).await.unwrap();
    http.write_all(b"GET /connections HTTP/1.0\r\n\r\n").await.unwrap();
    let mut listed = String::new();
    within(http.read_to_string(&mut listed)).await.unwrap();
    assert!(listed.contains(r#""protocol":"tls""#) && listed.contains(r#""protocol":"wss""#));

    drop(page);
    let log = tokio::task::spawn_blocking(|| program.terminate());
    assert_eq!(header(&sender.frame().await, "message"), Some("broker is shutting down"));
    assert_eq!(sender.frame().await, "");
    drop(sender);
    assert!(log.await.unwrap().contains("a page from https://b.example"));
}

/// TLS buffers output. Without heart-beats, only a flush sends the last bytes.
#[tokio::test]
async fn last_bytes_reach_a_slow_reader() {
    let identity = Identity::new();
    let address = identity.serve(Config::default()).await;
    for version in ALL_VERSIONS {
        for (len, half_closes) in [(100, true), (200_000, true), (1 << 20, false), (1 << 20, true)]
        {
            let socket = TcpSocket::new_v4().unwrap();
            socket.set_recv_buffer_size(32 << 10).unwrap();
            let socket = socket.connect(address).await.unwrap();
            let mut client = identity.handshake(socket, &[version]).await.log_in().await;
            let body = "x".repeat(len);
            let queue = format!("destination:/queue/{}", fastrand::u64(..));
            client.send(&format!("SUBSCRIBE\nid:0\n{queue}\n\n\0SEND\n{queue}\n\n{body}\0")).await;
            within(client.0.fill_buf()).await.unwrap();
            if half_closes {
                client.send("DISCONNECT\nreceipt:bye\n\n\0").await;
                client.0.shutdown().await.unwrap();
            }
            tokio::time::sleep(QUIET).await;
            assert!(client.frame().await.ends_with(&body), "{len}");
            if half_closes {
                assert_eq!(header(&client.frame().await, "receipt-id"), Some("bye"), "{len}");
                assert_eq!(client.frame().await, "");
            }
        }
    }
}

#[tokio::test]
async fn requests_before_a_close_without_notify_take_effect() {
    let identity = Identity::new();
    let address = identity.serve(Config::default()).await;
    let mut sender = identity.open(address).await.log_in().await;
    let frame = format!("SEND\ndestination:/queue/a\n\n{}\0", "x".repeat(1000));
    sender.send(&frame.repeat(100)).await;
    sender.0.get_mut().get_mut().0.shutdown().await.unwrap();
    assert_eq!(sender.frame().await, "");
    let mut receiver = identity.open(address).await.log_in().await;
    receiver.send("SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0").await;
    for _ in 0..100 {
        assert!(receiver.frame().await.starts_with("MESSAGE\n"));
    }
}

#[tokio::test]
async fn handshake_counts_against_the_connection_limit() {
    let identity = Identity::new();
    let address = identity.serve(Config { max_connections: 1, ..Config::default() }).await;
    let silent = TcpStream::connect(address).await.unwrap();
    let mut next = Box::pin(identity.open(address));
    assert!(timeout(QUIET, &mut next).await.is_err());
    drop(silent);
    next.await.log_in().await;
}

#[tokio::test]
async fn handshake_counts_against_the_login_timeout() {
    let identity = Identity::new();
    let address = identity.serve(Config::default()).await;
    let socket = TcpStream::connect(address).await.unwrap();
    // Connections are accepted in order, so the first one's timeout is running after this.
    identity.open(address).await.log_in().await;
    advance_clock(Duration::from_secs(2)).await;
    let mut late = identity.handshake(socket, ALL_VERSIONS).await;
    // Wait until the broker has finished the handshake too, which it confirms with session tickets.
    within(late.0.get_ref().get_ref().0.peek(&mut [0])).await.unwrap();
    advance_clock(Duration::from_secs(8)).await;
    let error = late.frame().await;
    assert_eq!(header(&error, "message"), Some("connect timeout"));
    let (_, allowed) = error.split_once("within ").unwrap();
    assert!(allowed.trim_end_matches(" ms").parse::<u32>().unwrap() <= 8000, "{error}");
}

#[tokio::test]
async fn plain_text_on_a_tls_port_is_explained() {
    let identity = Identity::new();
    let options = ["--tls", "0", "--wss", "0"];
    let (program, _folder) = start(identity.chain().as_bytes(), identity.key.as_bytes(), &options);
    let mut wire = Wire::open(program.address("tls")).await;
    wire.send(CONNECT).await;
    assert_eq!(header(&wire.receive().await, "message"), Some("this port requires TLS"));
    wire.expect_end().await;
    let url = format!("ws://{}/", program.address("wss"));
    let error = within(tokio_tungstenite::connect_async(url)).await.unwrap_err();
    assert!(error.to_string().contains("400"), "{error}");
    // The broker logs this when it sees that the client has closed its socket.
    let is_logged =
        program.wait_for_stderr("this port requires TLS, and the client sent plain text");
    let log = program.terminate();
    assert!(is_logged, "{log}");
}

/// Returns the ordinary forms of a PEM file, which may have text between its sections.
pub(crate) fn pem_forms(pem: &str) -> Vec<Vec<u8>> {
    let mut forms = saved_forms(pem);
    forms.push(pem.replace("-----BEGIN", "Bag Attributes\n    friendlyName: a\n-----BEGIN").into());
    forms.push([b"subject=M\xfcller\n", pem.as_bytes()].concat());
    forms
}

/// Returns files with two sections, of which rustls cannot read the last.
pub(crate) fn damaged_forms(first: &str, last: &str) -> Vec<Vec<u8>> {
    let texts = [
        format!("{first}\u{feff}{last}"),
        format!("{}{last}", first.trim_end()),
        format!("{first} {last}"),
        format!("{first}{}", last.replacen('-', "", 1)),
        format!("{first}{}", last.replace('\n', " ")),
        format!("{first}{}", last.replace('\n', "\\n")),
        format!("{first}{}", last.split_once('\n').unwrap().1),
        format!("{first}{}", last.split_once("-----END").unwrap().0),
    ];
    let mut forms = Vec::from(texts.map(String::into_bytes));
    // PowerShell's `>>` appends UTF-16.
    forms.push([first.as_bytes(), &utf16(last)].concat());
    forms
}

#[test]
fn damaged_section_is_neither_skipped_nor_quoted() {
    let identity = Identity::new();
    let Identity { leaf, intermediate, key, .. } = &identity;
    let refusal = |chain: &[u8], key: &[u8]| {
        let error = Tls::from_pem(chain, key).unwrap_err();
        // The error is short enough to show that it has no part of a section, even as numbers.
        assert!(format!("{error:?}").len() < 40, "{error:?}");
        error.to_string()
    };
    for chain in damaged_forms(leaf, intermediate) {
        let error = refusal(&chain, key.as_bytes());
        assert!(error.starts_with("the certificate file "), "{error}");
    }
    let joined = format!("\u{feff}{leaf}\u{feff}{intermediate}");
    let error = refusal(joined.as_bytes(), key.as_bytes());
    assert!(error.contains("byte order mark"), "{error}");
    for file in damaged_forms(leaf, key) {
        let error = refusal(identity.chain().as_bytes(), &file);
        assert!(error.starts_with("the private key file "), "{error}");
    }
}

#[tokio::test]
async fn pem_files_are_accepted_in_common_editor_formats() {
    let identity = Identity::new();
    let Identity { leaf, intermediate, key, .. } = &identity;
    for (certificates, key) in pem_forms(&identity.chain()).into_iter().zip(pem_forms(key)) {
        let (program, _folder) = start(&certificates, &key, &["--tls", "0"]);
        identity.open(program.address("tls")).await.log_in().await;
    }
    // One file with the key, and the chain in the wrong order.
    let folder = Folder::new();
    let all = folder.file("all.pem", format!("{intermediate}{key}{leaf}"));
    let program = spawn_broker(&["--tls", "0", "--tls-cert", &all]);
    identity.open(program.address("tls")).await.log_in().await;
}

/// A P-256 key without its public key, from `keytool -genkeypair -keyalg EC` and `openssl pkcs12 -nodes`.
const KEYTOOL_KEY: &str = "-----BEGIN PRIVATE KEY-----
MEECAQAwEwYHKoZIzj0CAQYIKoZIzj0DAQcEJzAlAgEBBCDF47zulWAM2fPAZca5
wYGIN4zUWO7sNXe3uno7ShDBIA==
-----END PRIVATE KEY-----";

#[test]
fn unusable_files_name_their_cause() {
    let (identity, other) = (Identity::new(), Identity::new());
    let (chain, key) = (identity.chain(), identity.key.clone());
    let secret = key.lines().nth(2).unwrap();
    let legacy = key.replacen("-----\n", "-----\nProc-Type: 4,ENCRYPTED\n", 1);
    let invalid = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----".to_owned();
    let cases: [(&[u8], String, &str); 11] = [
        (chain.as_bytes(), other.key.clone(), "key does not match the certificate"),
        (key.as_bytes(), chain.clone(), "no certificate in PEM form"),
        (chain.as_bytes(), chain.clone(), "no private key in PEM form"),
        (chain.as_bytes(), key.replace("PRIVATE", "ENCRYPTED PRIVATE"), "key is encrypted"),
        (chain.as_bytes(), legacy, "key is encrypted"),
        (chain.as_bytes(), format!("{key}{}", other.key), "several keys"),
        (chain.as_bytes(), key.replace(secret, "!"), "private key file has a damaged"),
        (chain.as_bytes(), key.replace(secret, ""), "unsupported type"),
        (chain.as_bytes(), KEYTOOL_KEY.into(), "add it with `openssl ec"),
        (invalid.as_bytes(), key.clone(), "a certificate is damaged"),
        (&identity.root, key.clone(), "certificate file is binary"),
    ];
    for (certificates, key, expected) in cases {
        let (program, _folder) = start(certificates, key.as_bytes(), &["--tls", "0"]);
        let ended = program.end();
        assert!(ended.status == Some(1) && ended.stdout.is_empty(), "{expected}");
        assert!(
            ended.stderr.contains(expected) && ended.stderr.contains("key.pem"),
            "{}",
            ended.stderr
        );
        assert!(!ended.stderr.contains(secret), "{}", ended.stderr);
    }
    for (options, expected) in [
        (&["--tls", "0", "--tls-cert", "absent.pem"][..], "--tls-cert: cannot read absent.pem"),
        (&["--wss", "0"], "--tls-cert"),
        // The operator expects TLS, so the default plain port must not open.
        (&["--tls-cert", "absent.pem"], "--tls <ADDR>"),
    ] {
        let ended = spawn_broker(options).end();
        assert!(!ended.is_success() && ended.stderr.contains(expected), "{}", ended.stderr);
    }
}
