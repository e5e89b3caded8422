//! Puts a server into each state, and lists its calls.

use core::time::Duration;

use stomp_proto::server::{
    ConnectResponder, ConnectResponse, Delivery, ErrorResponse, Event, Responder, SubscriptionId,
};
use stomp_proto::{Limits, Server, ServerConfig};

use super::{Call, Machine, START, Setup};

/// A server with an argument for every call. An argument that cannot exist in the state comes from
/// another session.
struct Scene {
    server: Server<Duration>,
    connect: ConnectResponder,
    responder: Responder,
    subscription: SubscriptionId,
}

impl Scene {
    /// Returns whether `call` queues a frame.
    fn queues(mut self, call: fn(&mut Server<Duration>, ConnectResponder, Responder)) -> bool {
        let before = self.server.stats().frames_queued;
        call(&mut self.server, self.connect, self.responder);
        self.server.stats().frames_queued > before
    }
}

fn new_server(setup: Setup) -> Server<Duration> {
    let config = ServerConfig::new().limits(setup.limits(&Limits::SERVER));
    // The default write timeout has the same timer, but starts it only when both buffers are full.
    Server::new(config.strict_write_timeout(setup.timeout("write_timeout")), START)
}

fn next_event(server: &mut Server<Duration>, input: &str) -> Event<()> {
    server.receive(input.as_bytes());
    server.poll_event(START).unwrap()
}

fn authenticating(setup: Setup) -> (Server<Duration>, ConnectResponder) {
    let mut server = new_server(setup);
    let connect = "CONNECT\naccept-version:1.2\nhost:/\nheart-beat:1,1\n\n\0";
    let Event::Connect { responder, .. } = next_event(&mut server, connect) else { panic!() };
    (server, responder)
}

fn scene(setup: Setup) -> Scene {
    let (mut server, connect) = authenticating(setup);
    server.accept(connect, &ConnectResponse::new("s").heart_beat(setup.heart_beat())).unwrap();
    let subscribe = next_event(&mut server, "SUBSCRIBE\nid:s\ndestination:/q\nack:client\n\n\0");
    let Event::Subscribe { frame, responder } = subscribe else { panic!() };
    server.confirm(responder);
    let subscription = frame.subscription();
    server.deliver(subscription, &Delivery::builder("/q").build(), ()).unwrap();
    let send = next_event(&mut server, "SEND\ndestination:/q\nreceipt:r\n\n\0");
    let Event::Send { responder, .. } = send else { panic!() };

    let (unanswered, connect) = authenticating(setup);
    match setup.state {
        "Connecting" => server = new_server(setup),
        "Authenticating" => server = unanswered,
        "Connected" => {}
        "Disconnecting" => {
            let event = next_event(&mut server, "DISCONNECT\n\n\0");
            assert!(matches!(event, Event::Disconnect { .. }));
        }
        _ => assert!(matches!(next_event(&mut server, "INVALID\n\n\0"), Event::Closed { .. })),
    }
    Scene { server, connect, responder, subscription }
}

const CALLS: &[Call<Scene>] = &[
    ("accept", |scene| {
        scene.queues(|server, connect, _| {
            server.accept(connect, &ConnectResponse::new("s")).unwrap();
        })
    }),
    ("confirm", |scene| scene.queues(|server, _, responder| server.confirm(responder))),
    ("confirm_with", |scene| {
        scene.queues(|server, _, responder| server.confirm_with(responder, &[("k", "v")]).unwrap())
    }),
    ("fail", |scene| scene.queues(|server, _, _| server.fail(None, &ErrorResponse::new("no")))),
    ("deliver", |mut scene| {
        scene.server.deliver(scene.subscription, &Delivery::builder("/q").build(), ()).is_ok()
    }),
    ("open_subscription", |mut scene| scene.server.open_subscription("other").is_ok()),
    ("release", |mut scene| !scene.server.release(scene.subscription).is_empty()),
];

#[test]
fn the_state_table_matches_the_server() {
    let machine = Machine {
        module: "server",
        states: &["Connecting", "Authenticating", "Connected", "Disconnecting", "Closed"],
        calls: CALLS,
        own_timer: "write_timeout",
        scene,
        session: |scene| scene.server,
    };
    machine.assert_documented();
}
