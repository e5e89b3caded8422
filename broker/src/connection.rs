//! The loop that drives the session of one connection.

use core::future;
use core::ops::Range;
use core::time::Duration;

use futures_util::FutureExt;
use stomp_proto::codec::Limits;
use stomp_proto::server::{ErrorResponse, ServerConfig};
use stomp_proto::{Io, Server};
use tokio::io::AsyncWriteExt;
use tokio::task::{consume_budget, yield_now};
use tokio::time::{Instant, sleep_until, timeout};
use tokio::{join, select};

use crate::backend::{Channel, Notice, Wanted};
use crate::gateway::Gateway;
use crate::transport::{Broken, Closing, Reading, SHUTTING_DOWN, Stream, Transport};

/// How long pending backend requests may take at shutdown.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);
/// The number of loop iterations after which a busy connection yields to the others.
const TURNS: u32 = 4;
/// The number of messages that one iteration queues before it writes and reads the socket.
const BATCH: usize = 128;

/// Drives a session until its connection closes.
///
/// Each iteration takes a bounded batch from the backend, handles the events of a bounded inbox,
/// and then writes and reads the socket before it checks a deadline. So none of them can starve
/// another.
///
/// Every branch of the `select!` is cancel-safe: it waits first and then acts without waiting.
pub(crate) async fn serve<C: Channel>(
    mut transport: impl Transport,
    config: ServerConfig,
    mut gateway: Gateway<C>,
    shutdown: impl Future<Output = ()>,
) {
    let mut server = Server::new(config, Instant::now());
    let mut shutdown = core::pin::pin!(shutdown);
    // The deadline for pending requests, once shutdown has begun.
    let mut grace_deadline = None;
    let mut turns = 0..TURNS;
    loop {
        yield_periodically(&mut turns).await;
        let mut frames = gather(&mut gateway, &mut server);
        let now = Instant::now();
        // Not polling applies back-pressure: the inbox fills and the session stops reading.
        while gateway.is_ready() {
            let Some(event) = server.poll_event(now) else { break };
            gateway.handle(&mut server, event);
            frames += 1;
        }
        if frames >= BATCH {
            // Yield to the other connections after a full batch.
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
    // Requeue unacknowledged messages without waiting for the client to close. The futures are
    // boxed so that an open connection does not reserve space for a second gateway and session.
    join!(Box::pin(gateway.close()), Box::pin(finish(transport, server, closing)));
}

/// Handles the notices that are ready, so that their frames share one write. Returns the number of
/// messages. Results need no limit here, because each belongs to an earlier request.
fn gather<C: Channel>(gateway: &mut Gateway<C>, server: &mut Server<Instant, C::Token>) -> usize {
    let mut messages = 0;
    while messages < BATCH && gateway.is_open() {
        let wanted = gateway.wanted(server);
        // The backend treats `Wanted::NoMessage` as a sign of a slow client, so try to write the
        // outbox first.
        if wanted == Wanted::NoMessage && messages > 0 {
            break;
        }
        let Some(notice) = gateway.next_notice(wanted).now_or_never() else { break };
        messages += usize::from(matches!(notice, Notice::Message { .. }));
        gateway.act_on(server, notice);
    }
    messages
}

/// Writes the remaining output and waits, up to the close timeout, for the client to close.
async fn finish<T: Send>(
    mut transport: impl Transport,
    mut server: Server<Instant, T>,
    closing: Closing,
) {
    let mut turns = 0..TURNS;
    loop {
        yield_periodically(&mut turns).await;
        // No events are left, but polling makes the session process its input.
        while server.poll_event(Instant::now()).is_some() {}
        let (reading, deadline) = match server.poll_io(Instant::now()) {
            Io::Wait { read, deadline, .. } => (Reading::when(read), deadline),
            Io::CloseWrite => {
                transport.close_write(&closing);
                continue;
            }
            Io::Finished => break,
        };
        select! {
            biased;
            progress = transport.progress(&mut server, reading) => match progress {
                // The session has ended, so a fault can no longer be reported.
                Ok(()) | Err(Broken::Fault(_)) => {}
                Err(Broken::Write) => server.handle_write_failed(),
                Err(Broken::Lost) => server.handle_lost(),
            },
            () = sleep(deadline) => {}
        }
    }
    if let Some(mut stream @ Stream::Tls(_)) = transport.into_stream() {
        // TLS may still hold the last frames, and `close_notify` follows them.
        let _ = timeout(Limits::SERVER.close_timeout, stream.shutdown()).await;
    }
}

/// Yields to other tasks every few iterations.
///
/// Tokio's cooperative budget counts operations, and one iteration can handle thousands of frames.
/// Relying on it alone would delay other connections for too long.
async fn yield_periodically(turns: &mut Range<u32>) {
    if turns.next().is_some() {
        return consume_budget().await;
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
