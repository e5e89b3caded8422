//! One connection: the loop that drives its session.

use core::future;
use core::ops::Range;
use core::time::Duration;

use futures_util::FutureExt;
use stomp_proto::server::{ErrorResponse, ServerConfig};
use stomp_proto::{Io, Server};
use tokio::task::{consume_budget, yield_now};
use tokio::time::{Instant, sleep_until};
use tokio::{join, select};

use crate::backend::{Channel, Notice, Wanted};
use crate::gateway::Gateway;
use crate::transport::{Broken, Closing, Reading, SHUTTING_DOWN, Transport};

/// How long what is under way in the backend may take when the broker ends.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);
/// Turns of the loop after which a busy connection leaves the others their turn.
const TURNS: u32 = 4;
/// Messages that one turn gathers before the socket is written and read.
const BATCH: usize = 128;

/// Drives a session until it is over.
///
/// Each turn takes a bounded amount from the backend, and then tries the socket first. So neither keeps
/// the other waiting, and what has come is read before a deadline counts.
///
/// Nothing in here is lost when another branch of the `select!` wins: each waits first, and then acts
/// without waiting.
pub(crate) async fn serve<C: Channel>(
    mut transport: impl Transport,
    config: ServerConfig,
    mut gateway: Gateway<C>,
    shutdown: impl Future<Output = ()>,
) {
    let mut server = Server::new(config, Instant::now());
    let mut shutdown = core::pin::pin!(shutdown);
    // Until when what is under way may take, once the broker ends.
    let mut grace_deadline = None;
    let mut turns = 0..TURNS;
    loop {
        yield_periodically(&mut turns).await;
        let mut frames = gather(&mut gateway, &mut server);
        let now = Instant::now();
        // Not polling is back-pressure: soon the session says not to read.
        while gateway.is_ready() {
            let Some(event) = server.poll_event(now) else { break };
            gateway.handle(&mut server, event);
            frames += 1;
        }
        if frames >= BATCH {
            // That was work enough: the other connections are next.
            turns = 0..0;
        }
        transport.set_access(gateway.access());
        if gateway.has_ended() {
            break;
        }
        let (reading, deadline) = match server.poll_io(Instant::now()) {
            Io::Wait { read, deadline, .. } => (Reading::when(read), deadline),
            Io::CloseWrite => {
                transport.close_write(gateway.closing());
                continue;
            }
            Io::Finished => break,
        };
        let wanted = gateway.wanted(&mut server);
        gateway.flush(&server);
        select! {
            biased;
            () = &mut shutdown, if grace_deadline.is_none() => {
                grace_deadline = Some(Instant::now() + SHUTDOWN_GRACE);
                gateway.fail(&mut server, None, ErrorResponse::new(SHUTTING_DOWN));
            }
            () = sleep(grace_deadline), if gateway.is_open() => gateway.send_deferred_error(&mut server),
            progress = transport.progress(&mut server, reading) => match progress {
                Ok(()) => {}
                Err(Broken::Write) => server.handle_write_failed(),
                Err(Broken::Lost) => server.handle_lost(),
                Err(Broken::Fault(fault)) => gateway.fail(&mut server, None, fault.failure()),
            },
            notice = gateway.next_notice(wanted), if gateway.is_open() => {
                gateway.act_on(&mut server, notice);
            }
            () = sleep(deadline) => {}
        }
    }
    gateway.flush(&server);
    let closing = gateway.closing().clone();
    // What the client left open is not for it to hold back until it closes its end.
    // In boxes, or every open connection would have room for a second gateway and session.
    join!(Box::pin(gateway.close()), Box::pin(finish(transport, server, closing)));
}

/// Acts on the notices that are there already, so that they leave in one write. Returns the number of
/// messages. Answers need no bound here: each belongs to a request of an earlier turn.
fn gather<C: Channel>(gateway: &mut Gateway<C>, server: &mut Server<Instant, C::Token>) -> usize {
    let mut messages = 0;
    while messages < BATCH && gateway.is_open() {
        let wanted = gateway.wanted(server);
        // The backend takes `NoMessage` to mean a slow client, so try the socket before reporting it.
        if wanted == Wanted::NoMessage && messages > 0 {
            break;
        }
        let Some(notice) = gateway.next_notice(wanted).now_or_never() else { break };
        messages += usize::from(matches!(notice, Notice::Message { .. }));
        gateway.act_on(server, notice);
    }
    messages
}

/// Writes what is left, and waits for the client to close its end, for as long as the session does.
async fn finish<T: Send>(
    mut transport: impl Transport,
    mut server: Server<Instant, T>,
    closing: Closing,
) {
    let mut turns = 0..TURNS;
    loop {
        yield_periodically(&mut turns).await;
        // There are no more events, but this is how the session hears of what came.
        while server.poll_event(Instant::now()).is_some() {}
        let (reading, deadline) = match server.poll_io(Instant::now()) {
            Io::Wait { read, deadline, .. } => (Reading::when(read), deadline),
            Io::CloseWrite => {
                transport.close_write(&closing);
                continue;
            }
            Io::Finished => return,
        };
        select! {
            biased;
            progress = transport.progress(&mut server, reading) => match progress {
                // There is no more to be said but what is in the outbox.
                Ok(()) | Err(Broken::Fault(_)) => {}
                Err(Broken::Write) => server.handle_write_failed(),
                Err(Broken::Lost) => server.handle_lost(),
            },
            () = sleep(deadline) => {}
        }
    }
}

/// Leaves the others their turn, once in a while.
///
/// The budget of the runtime is for many more turns than a client can fill with frames. Until it has
/// run out nobody may look whether anything has come for the others.
async fn yield_periodically(turns: &mut Range<u32>) {
    if turns.next().is_some() {
        return consume_budget().await;
    }
    *turns = 0..TURNS;
    yield_now().await;
}

/// Until then; for ever, if there is nothing to wait for.
async fn sleep(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => future::pending().await,
    }
}
