//! The TLS listeners: handshakes that never end, damaged records, and output that is never read.

use alloc::sync::Arc;
use core::time::Duration;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::LazyLock;

use rcgen::{CertifiedKey, KeyPair, generate_simple_self_signed};
use stomp_test::HANG_TIMEOUT;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::attack::{Attack, Target};
use crate::peer::{Flood, PASSCODE, Peer, connect};

pub(crate) const ATTACKS: &[Attack] = &[
    Attack {
        name: "tls-plain-text",
        action: "CONNECT in plain text on the TLS port, with a `passcode` that does not end",
        expected: "ERROR this port requires TLS",
        logged: "this port requires TLS, and the client sent plain text",
        run: |target| {
            let mut peer = Peer::open(target.tls);
            peer.send(format!("CONNECT\npasscode:{PASSCODE}"));
            let ending = peer.read_to_end();
            assert_eq!(peer.flood(PASSCODE.repeat(4 << 20).as_bytes()), Flood::Closed);
            ending
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "tls-endless-handshake",
        action: "announces a ClientHello of 16 MiB, and sends endless records",
        expected: "cut off",
        logged: "TLS handshake failed",
        run: |target| {
            let mut peer = Peer::open(target.tls);
            peer.send(handshake_record(&[1, 0xff, 0xff, 0xff]));
            assert_eq!(peer.flood(&handshake_record(&[0; 16 << 10]).repeat(4096)), Flood::Closed);
            "cut off".into()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "tls-empty-records",
        action: "sends endless empty handshake records",
        expected: "cut off",
        logged: "TLS handshake failed",
        run: |target| {
            let mut peer = Peer::open(target.wss);
            assert_eq!(peer.flood(&handshake_record(&[]).repeat(10 << 20)), Flood::Closed);
            "cut off".into()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "tls-forged-record",
        action: "logs in, and then sends a SEND that is not encrypted",
        expected: "received fatal alert: BadRecordMac",
        logged: "connection was lost",
        run: |target| {
            let mut stream = log_in(target);
            let frame = format!("SEND\ndestination:/queue/bystander-{}\n\nforged\0", target.pid);
            stream.sock.write_all(&record(23, frame.as_bytes())).unwrap();
            stream.read_to_end(&mut Vec::new()).unwrap_err().to_string()
        },
        ..Attack::DEFAULT
    },
    Attack {
        name: "tls-unread-receipts",
        action: "logs in, keeps requesting large RECEIPTs, and reads nothing",
        expected: "stalled",
        logged: "connection was lost",
        ceiling_mib: 64,
        wait_secs: 5,
        run: |target| {
            let mut stream = log_in(target);
            stream.sock.set_write_timeout(Some(Duration::from_secs(5))).unwrap();
            let frame = format!("SEND\ndestination:/topic/a\nreceipt:{}\n\n\0", "r".repeat(4000));
            // 200 MB, far above the ceiling.
            let written = (0..50_000).try_for_each(|_| {
                stream.conn.writer().write_all(frame.as_bytes())?;
                while stream.conn.wants_write() {
                    stream.conn.write_tls(&mut stream.sock)?;
                }
                Ok::<_, std::io::Error>(())
            });
            match written.map_err(|error| error.kind()) {
                Err(ErrorKind::WouldBlock | ErrorKind::TimedOut) => "stalled".into(),
                other => format!("{other:?}"),
            }
        },
        ..Attack::DEFAULT
    },
];

/// The certificate and key of every broker.
pub(crate) static IDENTITY: LazyLock<CertifiedKey<KeyPair>> =
    LazyLock::new(|| generate_simple_self_signed(["localhost".to_owned()]).unwrap());

/// Encodes a TLS record (RFC 8446, 5.1).
fn record(kind: u8, content: &[u8]) -> Vec<u8> {
    let len = u16::try_from(content.len()).unwrap().to_be_bytes();
    [&[kind, 3, 3][..], &len, content].concat()
}

pub(crate) fn handshake_record(content: &[u8]) -> Vec<u8> {
    record(22, content)
}

fn log_in(target: &Target) -> StreamOwned<ClientConnection, TcpStream> {
    let mut roots = RootCertStore::empty();
    roots.add(IDENTITY.cert.der().clone()).unwrap();
    #[expect(deprecated, reason = "the broker uses ring too")]
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connection = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap());
    let socket = TcpStream::connect(target.tls).unwrap();
    socket.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
    let mut stream = StreamOwned::new(connection.unwrap(), socket);
    stream.write_all(connect("1.2").as_bytes()).unwrap();
    let mut connected = Vec::new();
    BufReader::new(&mut stream).read_until(0, &mut connected).unwrap();
    assert!(connected.starts_with(b"CONNECTED\n"), "{}", connected.escape_ascii());
    stream
}
