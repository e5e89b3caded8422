//! The program of the guide page, on a real socket against a `Server`.

use std::net::TcpListener;
use std::time::Instant;

use stomp_proto::blocking::Driver;
use stomp_proto::server::{ConnectResponse, Delivery, Event, TransactionOperation};
use stomp_proto::{CloseReason, Server, ServerConfig, Version};
use stomp_test::process::Program;

#[test]
fn program_prints_the_output_in_the_guide_in_every_version() {
    for version in Version::ALL {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let program = Program::start(env!("CARGO_BIN_EXE_library"), &address);
        let server = std::thread::spawn(move || serve(&listener, version));
        let end = program.end();
        assert_eq!((end.status, end.stderr.as_str()), (Some(0), ""));
        let page = include_str!("../../../../../src/guide/library.md");
        assert!(page.contains(&format!("\n```text\n{}\n```\n", end.stdout.join("\n"))), "{end:?}");
        server.join().unwrap();
    }
}

/// Returns committed messages to the subscriber, and checks that it acknowledges them and
/// unsubscribes.
fn serve(listener: &TcpListener, version: Version) {
    let socket = listener.accept().unwrap().0;
    let server = Server::new(ServerConfig::new().versions(version), Instant::now());
    let mut driver = Driver::new(server, socket).unwrap();
    let mut subscription = None;
    while let Some(event) = driver.next_event() {
        let server = driver.session();
        match event {
            Event::Connect { responder, .. } => {
                server.accept(responder, &ConnectResponse::new("s")).unwrap();
            }
            Event::Subscribe { frame, responder } => {
                for name in ["prefetch-count", "activemq.prefetchSize"] {
                    assert_eq!(frame.as_frame().header(name).as_deref(), Some("1"), "{name}");
                }
                subscription = Some(frame.subscription());
                server.confirm(responder);
            }
            Event::Commit { operations, responder, .. } => {
                let [TransactionOperation::Send(frame)] = &operations[..] else { panic!() };
                server.deliver(subscription.unwrap(), &Delivery::relay(frame).build(), ()).unwrap();
                server.confirm(responder);
            }
            Event::Ack { responder, .. } => server.confirm(responder),
            Event::Unsubscribe { frame, responder } => {
                assert_eq!(subscription.take(), Some(frame.subscription()));
                assert_eq!(server.unacknowledged(), 0);
                server.confirm(responder);
            }
            Event::Disconnect { responder, .. } => {
                assert_eq!(subscription, None);
                server.confirm(responder);
            }
            Event::Closed { reason, open } => {
                assert_eq!((reason, open.len()), (CloseReason::Disconnected, 0));
            }
            event => panic!("{event:?}"),
        }
    }
}
