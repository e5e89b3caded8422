//! Runs a check on each available server, and compares the verdict with the recorded one.

use core::time::Duration;
use std::thread;

use futures_util::future::LocalBoxFuture;

use crate::fixture::{Fixture, Verdict};
use crate::server::{Endpoint, Server, Transport};

use stomp_test::HANG_TIMEOUT;

/// The longest time for which a check idles on purpose.
const LONGEST_IDLE: Duration = Duration::from_secs(70);
/// How long to wait for a message that the server is known to lose. A passing check waits this
/// long, and a message that is merely late gives the expected verdict too.
const LOSS_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether a server gives a guarantee.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Support {
    Yes,
    /// The check must find the guarantee broken over WebSocket, and must pass on other transports.
    NotOverWebSocket,
    /// The check must pass, except over WebSocket, where the verdict depends on timing.
    RacyOverWebSocket,
    /// The check must find the guarantee broken.
    No,
    /// The server breaks the guarantee depending on timing, so either verdict is accepted.
    Racy,
    /// The check does not apply, and is not run.
    Skip,
}

/// A check as a trait object, so that the runner is compiled once and not for each check.
trait Check: Sync {
    fn start<'a>(&'a self, fixture: &'a Fixture) -> LocalBoxFuture<'a, Verdict>;
}

impl<F: AsyncFn(&Fixture) -> Verdict + Sync> Check for F {
    fn start<'a>(&'a self, fixture: &'a Fixture) -> LocalBoxFuture<'a, Verdict> {
        Box::pin(self(fixture))
    }
}

/// Runs a check on every transport of each server.
pub(crate) fn run(
    support: impl Fn(Server) -> Support,
    check: impl AsyncFn(&Fixture) -> Verdict + Sync,
) {
    let support = |server, transport| match support(server) {
        Support::NotOverWebSocket if transport == Transport::WebSocket => Support::No,
        Support::RacyOverWebSocket if transport == Transport::WebSocket => Support::Racy,
        Support::NotOverWebSocket | Support::RacyOverWebSocket => Support::Yes,
        support => support,
    };
    run_on_endpoints(&support, &check);
}

/// Runs a check that is not a guarantee, and that must pass on these servers.
pub(crate) fn run_only(servers: &[Server], check: impl AsyncFn(&Fixture) -> Verdict + Sync) {
    run(|server| if servers.contains(&server) { Support::Yes } else { Support::Skip }, check);
}

/// Like [`run_only`], without TLS and WebSocket, for a check that opens its own stream.
pub(crate) fn run_over_tcp(servers: &[Server], check: impl AsyncFn(&Fixture) -> Verdict + Sync) {
    let support = |server, transport| match transport {
        Transport::Memory | Transport::Tcp if servers.contains(&server) => Support::Yes,
        _ => Support::Skip,
    };
    run_on_endpoints(&support, &check);
}

/// Like [`run_only`], for a check of one server's WebSocket.
pub(crate) fn run_over_websocket(only: Server, check: impl AsyncFn(&Fixture) -> Verdict + Sync) {
    let support = |server, transport| match transport {
        Transport::WebSocket if server == only => Support::Yes,
        _ => Support::Skip,
    };
    run_on_endpoints(&support, &check);
}

fn run_on_endpoints(support: &dyn Fn(Server, Transport) -> Support, check: &dyn Check) {
    stomp_test::open_files::raise_limit();
    let mut failures = Vec::new();
    thread::scope(|scope| {
        let mut runs = Vec::new();
        for server in Server::ALL {
            for endpoint in server.endpoints() {
                let support = support(server, endpoint.transport());
                if matches!(support, Support::Skip) {
                    continue;
                }
                let name = format!("{} at {}", server.title(), endpoint.name());
                let thread = thread::Builder::new().name(name.clone());
                let run =
                    thread.spawn_scoped(scope, move || run_on(server, endpoint, support, check));
                runs.push((name, support, run.unwrap()));
            }
        }
        assert!(!runs.is_empty(), "the environment names no server for this test");
        for (name, support, run) in runs {
            match (support, run.join()) {
                (_, Err(_)) => failures.push(format!("{name}: the check panicked")),
                (Support::Yes, Ok(Err(reason))) => {
                    failures.push(format!("{name}: {reason}"));
                }
                (Support::No, Ok(Ok(()))) => {
                    failures
                        .push(format!("{name}: the guarantee holds, but is recorded as broken"));
                }
                (_, Ok(verdict)) => println!("checked {name}: {verdict:?}"),
            }
        }
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn run_on(server: Server, endpoint: Endpoint, support: Support, check: &dyn Check) -> Verdict {
    let timeout =
        if matches!(support, Support::No | Support::Racy) { LOSS_TIMEOUT } else { HANG_TIMEOUT };
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().start_paused(server == Server::Testing).build().unwrap().block_on(async {
        let fixture = Fixture::new(server, endpoint, timeout).await;
        tokio::time::timeout(LONGEST_IDLE + HANG_TIMEOUT, check.start(&fixture))
            .await
            .expect("the check timed out")
    })
}
