//! Runs a broker as the command line says, until SIGINT or SIGTERM.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod allocator;
mod log;
mod options;
#[path = "../../examples/client/visible.rs"]
#[expect(dead_code, reason = "it prints no JSON")]
mod visible;

use core::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;

use clap::Parser;
use stomp_broker::backend::{Backend, Memory};
use stomp_broker::{Broker, Users};
use tracing::warn;

use options::Options;

fn main() -> ExitCode {
    let options = Options::parse();
    log::start(options.log());
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if options.amqp().is_some() {
        allocator::fix_thresholds();
    }
    match run(&options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::FAILURE
        }
    }
}

#[tokio::main]
async fn run(options: &Options) -> Result<(), Box<dyn Error>> {
    let users = options.users()?;
    match options.amqp() {
        None => serve(options, memory(options, users)).await,
        Some(amqp) => {
            let amqp = amqp?;
            amqp.check().await?;
            serve(options, amqp).await
        }
    }
}

/// Queues in memory, and who is let in to them.
fn memory(options: &Options, users: Option<Users>) -> Memory {
    let memory = Memory::new(options.memory());
    let Some(users) = users else {
        warn!("no --user and no --users: everybody is let in, whatever login and passcode say");
        return memory;
    };
    memory.users(users)
}

async fn serve(options: &Options, backend: impl Backend) -> Result<(), Box<dyn Error>> {
    let shutdown = signals()?;
    let mut broker = Broker::bind(options.config(), backend, &options.addresses()).await?;
    if let Some(address) = options.admin() {
        broker = broker.admin(&address).await?;
    }
    for (protocol, address) in broker.addresses() {
        writeln!(io::stdout(), "listening on {protocol}://{address}")?;
    }
    if let Some(address) = broker.admin_address() {
        if !address.ip().is_loopback() {
            warn!(%address, "--admin tells everybody who can reach it of users and queues");
        }
        writeln!(io::stdout(), "listening on http://{address}")?;
    }
    broker.run(shutdown).await;
    Ok(())
}

/// The first SIGINT or SIGTERM.
#[cfg(unix)]
fn signals() -> io::Result<impl Future<Output = ()>> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}

#[cfg(not(unix))]
fn signals() -> io::Result<impl Future<Output = ()>> {
    Ok(async {
        // Without a signal handler the system ends the process.
        if tokio::signal::ctrl_c().await.is_err() {
            core::future::pending().await
        }
    })
}
