//! A blocking client over rustls.
//!
//! Needs rustls 0.23 with the features `ring`, `std` and `tls12`. With its default features, call
//! `aws_lc_rs::default_provider()` instead, and remove the `expect` attribute.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use rustls::pki_types::{CertificateDer, pem::PemObject};
use rustls::{ClientConnection, RootCertStore, StreamOwned};
use stomp_proto::blocking::Driver;
use stomp_proto::client::{Event, SendRequest};
use stomp_proto::{Client, ClientConfig, CloseReason, HeartBeat, RequestError};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, host, port, ca_file] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: tls HOST PORT CA_FILE".into());
    };
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_file_iter(ca_file)? {
        roots.add(certificate?)?;
    }
    #[expect(deprecated, reason = "ring lacks post-quantum algorithms, but compiles quickly")]
    let provider = rustls::crypto::ring::default_provider();
    let tls = rustls::ClientConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let mut tls = ClientConnection::new(tls.into(), host.clone().try_into()?)?;

    // Completing the handshake here reports a bad certificate directly.
    let mut socket = TcpStream::connect((host.as_str(), port.parse()?))?;
    socket.set_read_timeout(Some(Duration::from_secs(10)))?;
    tls.complete_io(&mut socket).map_err(|error| format!("TLS handshake failed: {error}"))?;

    let config = ClientConfig::new("/").heart_beat(HeartBeat::every(Duration::from_secs(5)));
    let mut driver = Driver::with_stream(
        Client::new(config, Instant::now())?,
        socket,
        |socket| Ok(StreamOwned::new(tls, socket)),
        |stream| stream.conn.send_close_notify(),
    )?;
    while let Some(event) = driver.next_event() {
        if let (Event::Closed(CloseReason::Lost), Some(error)) = (&event, driver.error()) {
            eprintln!("I/O error: {error}");
        }
        handle(driver.session(), event)?;
    }
    // A session has a version once CONNECTED has arrived.
    if driver.session().version().is_none() {
        return Err("the broker did not accept the connection".into());
    }
    Ok(())
}

fn handle(client: &mut Client, event: Event) -> Result<(), RequestError> {
    let result = match event {
        Event::Connected(_) => {
            let receipt = client.next_receipt();
            client.send(&SendRequest::new("/queue/a").body("hello").receipt(receipt))
        }
        Event::Receipt(_) => client.disconnect(Instant::now()),
        Event::Closed(reason) => {
            println!("{reason}");
            Ok(())
        }
        _ => Ok(()),
    };
    // After `Ended`, the `Closed` event follows with the cause.
    if result == Err(RequestError::Ended) { Ok(()) } else { result }
}
