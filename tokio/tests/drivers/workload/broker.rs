//! The broker's side: it delivers a queue of jobs, and accepts whatever the client sends.

use std::ops::ControlFlow;
use std::sync::Arc;

use stomp_proto::driver::Next;
use stomp_proto::server::{ConnectResponse, Delivery, Event, SubscriptionId};
use stomp_proto::{CloseReason, Role, Server, ServerConfig};

use super::driving::{Application, Clock};
use super::network::Socket;
use super::plan::{Api, End};
use super::run::{NEVER, Run, WINDOW};

struct Broker {
    run: Arc<Run>,
    drops_halfway: bool,
    subscription: Option<SubscriptionId>,
    next_number: usize,
}

pub(super) async fn serve(run: Arc<Run>, socket: Socket) {
    if run.plan.api == Api::BlockingDriver {
        serve_with::<std::time::Instant>(run, socket).await;
    } else {
        serve_with::<tokio::time::Instant>(run, socket).await;
    }
}

async fn serve_with<I: Clock>(run: Arc<Run>, socket: Socket) {
    let config = ServerConfig::new().limits(run.limits()).write_timeout(NEVER);
    let drops_halfway = run.plan.end == End::Cut && run.record().connections == 1;
    let next_number = run.record().acknowledged;
    let mut broker =
        Broker { run: Arc::clone(&run), drops_halfway, subscription: None, next_number };
    let server = Server::<I, usize>::new(config, I::read());
    let server = I::drive(run.plan, Role::Server, socket, server, &mut broker).await;
    run.check_buffers(&server.stats());
}

impl<I: Clock> Application<Server<I, usize>> for Broker {
    fn has_work(&self) -> bool {
        // Keeping the last message for the second session makes the client wait for it.
        let count = self.run.plan.count() - usize::from(self.drops_halfway);
        let window_end = self.run.record().acknowledged + usize::from(WINDOW);
        self.subscription.is_some() && self.next_number < count.min(window_end)
    }

    #[expect(clippy::unused_async_trait_impl, reason = "`ready` would wrap each of three returns")]
    async fn handle(
        &mut self,
        server: &mut Server<I, usize>,
        next: Next<Event<usize>, ()>,
    ) -> ControlFlow<()> {
        let Next::Event(event) = next else {
            let number = self.next_number;
            let message = Delivery::builder("/queue/jobs").header("number", number.to_string());
            let message = message.body(self.run.body(number)).build();
            server.deliver(self.subscription.unwrap(), &message, number).unwrap();
            self.run.record().to_client.record_sent(number);
            self.next_number += 1;
            return ControlFlow::Continue(());
        };
        match event {
            Event::Connect { responder, .. } => {
                server.accept(responder, &ConnectResponse::new("1")).unwrap();
            }
            Event::Subscribe { frame, responder } => {
                self.subscription = Some(frame.subscription());
                server.confirm(responder);
            }
            Event::Send { frame, responder } => {
                let number = self
                    .run
                    .record_arrival(frame.headers(), frame.body(), |record| &mut record.to_broker);
                if self.drops_halfway && number == self.run.plan.count() / 2 {
                    return ControlFlow::Break(());
                }
                server.confirm(responder);
            }
            Event::Ack { deliveries, responder, .. } => {
                let mut record = self.run.record();
                let numbers: Vec<_> = deliveries.iter().map(|delivery| delivery.value).collect();
                assert_eq!(numbers, [record.acknowledged], "an ACK was lost or repeated");
                record.acknowledged += 1;
                server.confirm(responder);
            }
            Event::Disconnect { responder, .. } => server.confirm(responder),
            Event::Closed { reason, .. } => assert_eq!(reason, CloseReason::Disconnected),
            other => panic!("{other:?}"),
        }
        ControlFlow::Continue(())
    }
}
