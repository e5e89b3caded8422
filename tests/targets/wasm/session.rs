//! A client and a server inside WebAssembly, with a time from JavaScript. `.ci/wasm` runs it.

use core::time::Duration;

use stomp_proto::server::ConnectResponse;
use stomp_proto::testing::{Pair, PairEvent};
use stomp_proto::{ClientConfig, CloseReason, HeartBeat, ServerConfig, client, server};

/// Sends a message, stalls the connection, and returns the milliseconds until the client notices.
#[unsafe(no_mangle)]
pub extern "C" fn time_to_notice_silence(now_ms: f64) -> u32 {
    let start = Duration::from_secs_f64(now_ms / 1000.0);
    let heart_beat = HeartBeat::every(Duration::from_secs(1));
    let config = ClientConfig::new("/").heart_beat(heart_beat);
    let mut pair = Pair::<_>::new(config, ServerConfig::new(), start).unwrap();
    loop {
        match pair.next_event(start + Duration::from_secs(60)).unwrap() {
            PairEvent::Server(server::Event::Connect { responder, .. }) => {
                let response = ConnectResponse::new("s").heart_beat(heart_beat);
                pair.server.accept(responder, &response).unwrap();
            }
            PairEvent::Client(client::Event::Connected(_)) => {
                pair.client.send(&client::SendRequest::new("/q").body("hello")).unwrap();
            }
            PairEvent::Server(server::Event::Send { frame, .. }) => {
                assert_eq!(frame.body(), "hello");
                pair.is_stalled = true;
            }
            // A server waits one interval less than a client.
            PairEvent::Server(server::Event::Closed {
                reason: CloseReason::PeerSilent, ..
            }) => {}
            PairEvent::Client(client::Event::Closed(CloseReason::PeerSilent)) => {
                return (pair.now - start).as_millis().try_into().unwrap();
            }
            other => panic!("{other:?}"),
        }
    }
}
