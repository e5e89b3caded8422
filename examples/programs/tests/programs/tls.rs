//! The blocking TLS client, against a scripted broker.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use rustls::{ServerConfig, ServerConnection, StreamOwned};
use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::read_frame;
use stomp_test::process::Program;
use tempfile::tempdir;

use crate::login::{assert_refused, refuse};

#[test]
fn session_ends_with_close_notify() {
    let (program, mut stream) = start("127.0.0.1");
    for (request, reply) in [
        ("CONNECT\n", "CONNECTED\nversion:1.2"),
        ("SEND\n", "RECEIPT\nreceipt-id:1"),
        ("DISCONNECT\n", "RECEIPT\nreceipt-id:2"),
    ] {
        assert!(read_frame(&mut stream).unwrap().starts_with(request));
        write!(stream, "{reply}\n\n\0").unwrap();
    }
    // Without the alert, rustls would return an error.
    assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    drop(stream);
    let end = program.end();
    assert_eq!((end.status, end.stdout), (Some(0), vec!["disconnected".into()]));
}

#[test]
fn refused_login_is_reported() {
    let (program, stream) = start("127.0.0.1");
    refuse(stream);
    assert_refused(program, "tls");
}

#[test]
fn wrong_certificate_name_is_reported() {
    let (program, mut stream) = start("other.example");
    read_frame(&mut stream).unwrap_err();
    let end = program.end();
    assert!(end.status == Some(1) && end.stderr.contains("not valid for name"), "{end:?}");
}

/// Starts the program against a broker whose certificate is trusted and has this name.
#[expect(deprecated, reason = "ring lacks post-quantum algorithms, but compiles quickly")]
fn start(name: &str) -> (Program, StreamOwned<ServerConnection, TcpStream>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let identity = rcgen::generate_simple_self_signed([name.into()]).unwrap();
    // The program reads the file before it connects.
    let folder = tempdir().unwrap();
    let ca_file = folder.path().join("ca.pem");
    std::fs::write(&ca_file, identity.cert.pem()).unwrap();
    let key = identity.signing_key.serialize_der().try_into().unwrap();
    let config =
        ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![identity.cert.der().clone()], key)
            .unwrap();

    let mut command = Command::new(env!("CARGO_BIN_EXE_tls"));
    let program = Program::run(command.args(["127.0.0.1", &port]).arg(ca_file));
    let socket = listener.accept().unwrap().0;
    socket.set_read_timeout(Some(HANG_TIMEOUT)).unwrap();
    (program, StreamOwned::new(ServerConnection::new(config.into()).unwrap(), socket))
}
