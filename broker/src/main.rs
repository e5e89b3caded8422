//! The `stomp-broker` binary, which runs until SIGINT, SIGTERM or SIGHUP.

#![deny(unsafe_code)]

#[cfg(all(target_os = "linux", any(target_env = "gnu", feature = "jemalloc")))]
mod allocator;
mod files;
mod log;
mod options;
#[cfg(feature = "amqp")]
mod rabbitmq;
mod signals;

use core::error::Error;
use core::mem::ManuallyDrop;
use std::collections::HashMap;
use std::io::{self, Write};
use std::process::ExitCode;

use clap::Parser;
use stomp_broker::backend::{Backend, Memory, Queues};
use stomp_broker::{Broker, Origin, Tls, Users};
use tokio::runtime::Runtime;
use tracing::{info, warn};

use options::Options;

fn main() -> ExitCode {
    let options = Options::parse();
    log::start(options.log);
    #[cfg(all(target_os = "linux", any(target_env = "gnu", feature = "jemalloc")))]
    if let Err(error) = allocator::configure() {
        warn!(%error, "freed memory may not be returned to the system");
    }
    match run(&options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn run(options: &Options) -> Result<(), Box<dyn Error>> {
    // Dropping the runtime would wait for a pending name lookup, and would panic a thread of lapin
    // that is still connecting.
    let runtime = ManuallyDrop::new(Runtime::new()?);
    runtime.block_on(start(options))
}

async fn start(options: &Options) -> Result<(), Box<dyn Error>> {
    let users = options.users()?;
    let tls = options.tls()?;
    options.warn_about_ignored();
    #[cfg(unix)]
    raise_file_limit(options.open_files());
    #[cfg(feature = "amqp")]
    if let Some(amqp) = options.rabbitmq.backend(options.allow_anonymous)? {
        let amqp = amqp.request_timeout(options.request_timeout());
        #[cfg(all(feature = "jemalloc", target_os = "linux"))]
        let amqp = amqp.on_thread_start(allocator::disable_thread_cache);
        amqp.check().await?;
        return serve(options, tls, amqp).await;
    }
    serve(options, tls, memory(options, users)).await
}

/// Creates the in-memory backend and logs who may log in.
fn memory(options: &Options, users: Option<Users>) -> Memory {
    let memory = Memory::new(options.memory());
    let Some(users) = users else {
        let from = if options.allow_anonymous { "any address" } else { "loopback" };
        warn!("no --user and no --users: any login is accepted from {from}");
        return memory.allow_anonymous(options.allow_anonymous);
    };
    info!("only the users of --user and --users may log in");
    memory.users(users)
}

async fn serve(
    options: &Options,
    tls: Option<Tls>,
    backend: impl Backend,
) -> Result<(), Box<dyn Error>> {
    let shutdown = signals::shutdown()?;
    let mut broker = Broker::bind(options.config(), backend.clone(), &options.addresses()).await?;
    broker = broker.max_message_size(options.max_message_size.get());
    broker = broker.max_session_queues(options.max_session_queues.get());
    broker = broker
        .max_transaction_frames(options.max_transaction_frames)
        .map_err(|error| format!("--max-transaction-frames: {error}"))?;
    broker = broker
        .tcp_keepalive(options.tcp_keepalive())
        .map_err(|error| format!("--tcp-keepalive: {error}"))?;
    if let Some(tls) = &tls {
        for address in options.tls_addresses() {
            broker = broker.listen_tls(&address, tls).await?;
        }
    }
    if options.has_websocket() {
        log_origins(&options.allow_origin);
        broker = broker.allow_origins(options.allow_origin.clone());
    }
    if let Some(address) = options.admin() {
        broker = broker.admin(&address).await?;
    }
    for (protocol, address) in broker.addresses() {
        writeln!(io::stdout(), "listening on {protocol}://{address}")?;
    }
    for (protocol, address) in broker.tls_addresses() {
        writeln!(io::stdout(), "listening on {}://{address}", protocol.tls_name())?;
    }
    if let Some(address) = broker.admin_address() {
        if !address.ip().is_loopback() {
            warn!(%address, "--admin exposes users and queues without authentication");
        }
        writeln!(io::stdout(), "listening on http://{address}")?;
    }
    let mut at_signal = None;
    let shutdown = async {
        shutdown.await;
        at_signal = backend.queues(0, usize::MAX);
    };
    broker.run(shutdown).await;
    if let (Some(at_signal), Some(at_exit)) = (at_signal, backend.queues(0, usize::MAX)) {
        log_discarded(at_signal, at_exit);
    }
    Ok(())
}

/// Logs how many messages are lost. Queues that ended with their sessions are only in `at_signal`.
fn log_discarded(at_signal: Queues, at_exit: Queues) {
    let mut lengths = HashMap::new();
    for queue in at_signal.queues.into_iter().chain(at_exit.queues) {
        lengths.insert(queue.name, queue.ready + queue.unacknowledged);
    }
    match lengths.values().sum::<usize>() {
        0 => info!("discarded 0 messages: all queues were empty"),
        count => warn!("discarded {count} message(s) that were still queued in memory"),
    }
}

fn log_origins(origins: &[Origin]) {
    let listed: Vec<_> = origins.iter().map(Origin::to_string).collect();
    if listed.iter().any(|origin| origin == "*") {
        warn!("every web page may open a WebSocket");
    } else {
        info!(?listed, "web pages of another origin are refused unless --allow-origin lists them");
    }
}

/// Raises the soft limit of open files to `needed`, and warns if the hard limit is lower.
#[cfg(unix)]
fn raise_file_limit(needed: usize) {
    let needed = needed as u64;
    match rlimit::increase_nofile_limit(needed) {
        Ok(limit) if limit >= needed => {}
        Ok(limit) => warn!(
            "the limit of open files is {limit}, and the broker can need {needed}; \
             raise it (ulimit -n, or LimitNOFILE in systemd), or lower --max-connections"
        ),
        Err(error) => warn!(%error, "cannot raise the limit of open files to {needed}"),
    }
}
