//! Runs an application on the driver that the plan selects.

use std::future::poll_fn;
use std::ops::ControlFlow;
use std::task::Poll;
use std::time::Instant;

use stomp_proto::driver::{self, Next};
use stomp_proto::{Role, Session};

use super::network::Socket;
use super::plan::{Api, Plan};
use crate::faults::Fault;
use crate::kinds::{AnyDriver, Blocking, BlockingTls, End, Kind};

/// The clock of a session. The blocking driver uses that of `std`, and the others tokio's.
pub(super) trait Clock: stomp_proto::Instant + From<Instant> + Send + Sync {
    fn read() -> Self {
        tokio::time::Instant::now().into_std().into()
    }

    /// Runs a session until its connection is finished or the application drops it.
    fn drive<S: Session<Instant = Self, Event: Send> + Send>(
        plan: Plan,
        role: Role,
        socket: Socket,
        session: S,
        application: &mut impl Application<S>,
    ) -> impl Future<Output = S> + Send;
}

pub(super) trait Application<S: Session>: Send {
    fn has_work(&self) -> bool;

    /// Handles an event, or queues one frame. `Break` drops the connection.
    fn handle(
        &mut self,
        session: &mut S,
        next: Next<S::Event, ()>,
    ) -> impl Future<Output = ControlFlow<()>> + Send;
}

impl Clock for tokio::time::Instant {
    async fn drive<S: Session<Instant = Self, Event: Send> + Send>(
        plan: Plan,
        role: Role,
        socket: Socket,
        session: S,
        application: &mut impl Application<S>,
    ) -> S {
        let transport = socket.into_transport(plan.layers, role).await;
        let work = |has_work| if has_work { Poll::Ready(()) } else { Poll::Pending };
        if plan.api == Api::PollDriver {
            // This loop has no timer at all.
            let mut driver = driver::Driver::new(session, transport);
            loop {
                let has_work = application.has_work();
                let next = poll_fn(|cx| driver.poll_event_or(cx, Self::now(), |_| work(has_work)));
                let Some(next) = next.await else { break };
                if application.handle(driver.session(), next).await.is_break() {
                    break;
                }
            }
            return driver.into_session();
        }
        let mut driver = stomp_tokio::Driver::with_transport(session, transport);
        loop {
            let has_work = application.has_work();
            let Some(next) = driver.next_event_or(poll_fn(|_| work(has_work))).await else { break };
            if application.handle(driver.session(), next).await.is_break() {
                break;
            }
        }
        driver.into_session()
    }
}

impl Clock for Instant {
    /// Blocks its thread, which has no other task.
    fn drive<S: Session<Instant = Self, Event: Send> + Send>(
        plan: Plan,
        role: Role,
        socket: Socket,
        session: S,
        application: &mut impl Application<S>,
    ) -> impl Future<Output = S> + Send {
        let Socket::Tcp(socket) = socket else { panic!("the blocking driver needs TCP") };
        let end = End { socket, role, fault: Fault::None };
        std::future::ready(if plan.layers.has_tls() {
            drive_blocking(BlockingTls::open(session, end), application)
        } else {
            drive_blocking(Blocking::open(session, end), application)
        })
    }
}

fn drive_blocking<S: Session>(
    mut driver: impl AnyDriver<S>,
    application: &mut impl Application<S>,
) -> S {
    use futures_util::FutureExt;

    while let Some(next) = driver.next(application.has_work()) {
        let handled = application.handle(driver.session(), next).now_or_never();
        if handled.expect("a blocking program does not await").is_break() {
            break;
        }
    }
    driver.into_session()
}
