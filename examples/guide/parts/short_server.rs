use core::time::Duration;

use stomp_proto::server::{ConnectResponse, Delivery, ErrorResponse, Event};
use stomp_proto::{RequestError, Server, ServerConfig};

fn handle(server: &mut Server<Duration, ()>, event: Event<()>) {
    match event {
        Event::Connect { responder, .. } => {
            server.accept(responder, &ConnectResponse::new("s1")).expect("a valid name");
        }
        Event::Subscribe { frame, responder } => {
            server.confirm(responder);
            let greeting = Delivery::builder(frame.destination()).body("hello").build();
            let result = server.deliver(frame.subscription(), &greeting, ());
            match result.map_err(|refused| refused.error) {
                // The client is leaving. `fail` would discard its requests in the inbox.
                Ok(_) | Err(RequestError::Ended) => {}
                Err(_) => server.fail(None, &ErrorResponse::new("cannot deliver")),
            }
        }
        Event::Ack { responder, .. }
        | Event::Unsubscribe { responder, .. }
        | Event::Disconnect { responder, .. } => server.confirm(responder),
        // A server with queues must requeue the deliveries that NACK, COMMIT and `Closed` return.
        Event::Send { responder, .. }
        | Event::Nack { responder, .. }
        | Event::Commit { responder, .. } => {
            server.fail(responder, &ErrorResponse::new("not supported"));
        }
        Event::Releasable { .. } | Event::Closed { .. } => {}
    }
}
