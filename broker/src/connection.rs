//! The loop that drives the session of one connection.

use core::future::{self, poll_fn};
use core::ops::Range;
use core::pin::pin;
use core::task::Poll;
use core::time::Duration;

use futures_util::FutureExt;
use stomp_proto::Server;
use stomp_proto::codec::Limits;
use stomp_proto::driver::{Link, Step};
use stomp_proto::server::{ErrorResponse, ServerConfig};
use tokio::task::{consume_budget, yield_now};
use tokio::time::{Instant, Sleep, sleep_until, timeout};
use tokio::{join, select};

use crate::backend::{Cause, Channel, Departure, Failure, Notice, Wanted};
use crate::gateway::Bridge;
use crate::transport::ClientTransport;

/// How long pending backend requests may take at shutdown.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);
/// The number of loop iterations after which a busy connection yields to the others.
const TURNS: u32 = 4;
/// The number of messages that one iteration queues before it writes and reads the socket.
const BATCH: usize = 128;

/// Drives a session until its connection closes.
///
/// Each iteration takes a bounded batch from the backend, handles the events of a bounded inbox,
/// and then lets the link take one step. So none of them can starve another.
///
/// This uses a [`Link`] instead of a whole driver, because the backend's results are needed in
/// every state of the session, and because its lock makes batches worthwhile.
///
/// Every branch of the `select!` is cancel-safe: it waits first and then acts without waiting.
pub(crate) async fn serve<C: Channel>(
    transport: ClientTransport,
    config: ServerConfig,
    mut bridge: Bridge<C>,
    shutdown: impl Future<Output = ()>,
) {
    let mut server = Server::new(config, Instant::now());
    let mut link = Link::new(transport);
    let mut shutdown = pin!(shutdown);
    let mut departure = None;
    // The deadline for pending requests, once shutdown has begun.
    let mut grace_deadline = None;
    let mut turns = 0..TURNS;
    loop {
        yield_periodically(&mut turns).await;
        let mut frames = gather(&mut bridge, &mut server);
        let now = Instant::now();
        // Not polling applies back-pressure: the inbox fills and the session stops reading.
        while bridge.is_ready() {
            let Some(event) = server.poll_event(now) else { break };
            bridge.handle(&mut server, event);
            frames += 1;
        }
        if frames >= BATCH {
            // Yield to the other connections after a full batch.
            turns = 0..0;
        }
        if bridge.has_ended() {
            break;
        }
        if let Some(websocket) = link.transport_mut().as_websocket() {
            websocket.set_access(bridge.access());
            if let Some(fault) = websocket.take_fault() {
                bridge.report_fault(&mut server, &fault);
                continue;
            }
        }
        // The first sign counts: writes also fail after an orderly close, and reads end after a reset.
        departure = match departure {
            _ if !link.is_ending() => None,
            None if link.transport().has_read_eof() => Some(Departure::Orderly),
            None => Some(Departure::Failed),
            known @ Some(_) => known,
        };
        bridge.watch_connection(&mut server, departure);
        let wanted = bridge.wanted(&mut server);
        bridge.flush(&server);
        select! {
            biased;
            () = &mut shutdown, if grace_deadline.is_none() => {
                grace_deadline = Some(Instant::now() + SHUTDOWN_GRACE);
                let response = ErrorResponse::new("broker is shutting down");
                bridge.fail(&mut server, None, Failure::new(Cause::ShuttingDown, response));
            }
            () = sleep(grace_deadline), if bridge.is_open() => bridge.send_deferred_error(&mut server),
            is_finished = step(&mut link, &mut server) => if is_finished { break },
            notice = bridge.next_notice(wanted), if bridge.is_open() => {
                bridge.act_on(&mut server, notice);
            }
        }
    }
    bridge.flush(&server);
    if let Some(websocket) = link.transport_mut().as_websocket() {
        websocket.set_closing(bridge.closing());
    }
    // Requeue unacknowledged messages without waiting for the client to close. The futures are
    // boxed so that an open connection does not reserve space for a second bridge and session.
    join!(Box::pin(bridge.close()), Box::pin(finish(link, server)));
}

/// Handles the notices that are ready, so that their frames share one write. Returns the number of
/// messages. Results need no limit here, because each belongs to an earlier request.
fn gather<C: Channel>(bridge: &mut Bridge<C>, server: &mut Server<Instant, C::Token>) -> usize {
    let mut messages = 0;
    while messages < BATCH && bridge.is_open() {
        let wanted = bridge.wanted(server);
        // The backend treats `Wanted::NoMessage` as a sign of a slow client, so try to write the
        // outbox first.
        if wanted == Wanted::NoMessage && messages > 0 {
            break;
        }
        let Some(notice) = bridge.next_notice(wanted).now_or_never() else { break };
        messages += usize::from(matches!(notice, Notice::Message { .. }));
        bridge.act_on(server, notice);
    }
    messages
}

/// Writes the remaining output and waits, up to the close timeout, for the client to close.
async fn finish<T>(mut link: Link<ClientTransport>, mut server: Server<Instant, T>) {
    let mut turns = 0..TURNS;
    loop {
        yield_periodically(&mut turns).await;
        // No events are left, but polling makes the session process its input.
        while server.poll_event(Instant::now()).is_some() {}
        if step(&mut link, &mut server).await {
            break;
        }
    }
    let _ = timeout(Limits::SERVER.close_timeout, link.into_transport().shut_down()).await;
}

/// Waits until the link has made progress or the session's deadline has passed. Returns whether the
/// connection is finished. Cancel-safe.
async fn step<T>(link: &mut Link<ClientTransport>, server: &mut Server<Instant, T>) -> bool {
    let mut timer = pin!(None::<Sleep>);
    poll_fn(|context| {
        // At a deadline the events come first, because that is when an idle session frees its buffers.
        if timer.as_ref().as_pin_ref().is_some_and(|timer| timer.is_elapsed()) {
            return Poll::Ready(false);
        }
        let deadline = match link.step(context, server, Instant::now()) {
            Step::Progress => return Poll::Ready(false),
            Step::Finished => return Poll::Ready(true),
            Step::Wait { deadline } => deadline,
        };
        if timer.as_ref().as_pin_ref().map(|timer| timer.deadline()) != deadline {
            timer.set(deadline.map(sleep_until));
        }
        match timer.as_mut().as_pin_mut() {
            Some(timer) => timer.poll(context).map(|()| false),
            None => Poll::Pending,
        }
    })
    .await
}

/// Yields to other tasks every few iterations.
///
/// Tokio's cooperative budget counts operations, and one iteration can handle thousands of frames.
/// Relying on it alone would delay other connections for too long.
async fn yield_periodically(turns: &mut Range<u32>) {
    if turns.next().is_some() {
        consume_budget().await;
        return;
    }
    *turns = 0..TURNS;
    yield_now().await;
}

/// Sleeps until `deadline`, or forever if there is none.
async fn sleep(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => future::pending().await,
    }
}
