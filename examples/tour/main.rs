//! A client and a server session in one process, on STOMP 1.0, 1.1 and 1.2, with both wires shown.
//!
//! ```text
//! cargo run --example tour
//! ```
//!
//! This file is the driver: it embeds both ends, carries bytes from outbox to inbox, hands events
//! to an application at each end (`waiter`, `broker`), and moves the clock.

mod broker;
mod journal;
#[path = "../client/visible.rs"]
#[expect(dead_code, reason = "it prints no JSON")]
mod visible;
mod waiter;

use core::error::Error;
use core::time::Duration;
use std::io::{self, Write};
use std::process::ExitCode;

use stomp_proto::frame::Role;
use stomp_proto::server::{Dialect, ServerConfig};
use stomp_proto::{Client, ClientConfig, HeartBeat, Io, Server, Session, Version, VersionSet};

use broker::Broker;
use journal::Journal;
use waiter::Waiter;

/// The simulated network latency.
const LATENCY: Duration = Duration::from_millis(5);

/// Both sides offer and request one heart-beat per second.
const HEART_BEAT: HeartBeat = HeartBeat { outgoing: 1000, incoming: 1000 };

fn main() -> ExitCode {
    match run(&mut io::stdout().lock()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(trouble) => {
            // A failure to write to standard error cannot be reported.
            let _ = writeln!(io::stderr(), "tour: {trouble}");
            ExitCode::FAILURE
        }
    }
}

/// Runs one connection per version, then prints the differences.
pub(crate) fn run(out: &mut dyn Write) -> Result<(), Box<dyn Error>> {
    let mut summaries = Vec::new();
    for version in Version::ALL {
        let mut connection = Connection::open(version, out)?;
        connection.run()?;
        summaries.push(connection.journal.finish()?);
    }
    journal::write_summaries(&summaries, out)?;
    Ok(())
}

/// Both sessions, their applications and the virtual clock.
struct Connection<'a> {
    client: Client<Duration>,
    waiter: Waiter,
    server: Server<Duration, String>,
    broker: Broker,
    now: Duration,
    journal: Journal<'a>,
}

/// The state of one side after its pending I/O is done.
struct Next {
    /// Whether anything was transferred to the other side.
    has_carried: bool,
    is_finished: bool,
    deadline: Option<Duration>,
}

impl<'a> Connection<'a> {
    /// The client offers versions up to `version`. The server supports all.
    fn open(version: Version, out: &'a mut dyn Write) -> Result<Self, Box<dyn Error>> {
        let versions: VersionSet =
            Version::ALL.into_iter().filter(|offered| *offered <= version).collect();
        let client = ClientConfig::new("cafe").versions(versions).heart_beat(HEART_BEAT);
        let mut server = ServerConfig::default();
        // The strict dialect makes the differences between versions visible.
        server = server.dialect(Dialect::SPEC);
        // The default prefix is random. A fixed one gives the same output in every run.
        server = server.message_id_prefix(format!("v{version}-"));
        let now = Duration::ZERO;
        Ok(Self {
            client: Client::new(client, now)?,
            waiter: Waiter::default(),
            server: Server::new(server, now),
            broker: Broker::default(),
            now,
            journal: Journal::new(version, out)?,
        })
    }

    fn run(&mut self) -> Result<(), Box<dyn Error>> {
        loop {
            let client = self.turn_of_client()?;
            let server = self.turn_of_server()?;
            if client.is_finished && server.is_finished {
                return Ok(());
            }
            if client.has_carried || server.has_carried {
                continue;
            }
            // Advance the clock to the next deadline of a session or the waiter.
            let deadlines = [client.deadline, server.deadline, self.waiter.deadline()];
            let next = deadlines.into_iter().flatten().min();
            self.now = self.now.max(next.ok_or("each end waits for the other")?);
            self.waiter.advance_clock(&mut self.client, self.now)?;
        }
    }

    fn turn_of_client(&mut self) -> Result<Next, Box<dyn Error>> {
        while let Some(event) = self.client.poll_event(self.now) {
            self.waiter.handle(event, &mut self.client, self.now, &mut self.journal)?;
        }
        let from = &mut self.client;
        let to = &mut self.server;
        let next = carry(Role::Client, from, to, self.now, &mut self.journal)?;
        if next.has_carried {
            self.now += LATENCY;
        }
        Ok(next)
    }

    fn turn_of_server(&mut self) -> Result<Next, Box<dyn Error>> {
        while let Some(event) = self.server.poll_event(self.now) {
            self.broker.handle(event, &mut self.server, self.now, &mut self.journal)?;
        }
        let from = &mut self.server;
        let to = &mut self.client;
        let next = carry(Role::Server, from, to, self.now, &mut self.journal)?;
        if next.has_carried {
            self.now += LATENCY;
        }
        Ok(next)
    }
}

/// Performs a session's I/O: moves its output to the other side, and closes its stream on request.
fn carry(
    role: Role,
    from: &mut impl Session<Instant = Duration>,
    to: &mut impl Session,
    now: Duration,
    journal: &mut Journal<'_>,
) -> io::Result<Next> {
    let mut next = Next { has_carried: false, is_finished: false, deadline: None };
    loop {
        match from.poll_io(now) {
            Io::Wait { write: true, .. } => {
                while let Some(frame) = from.outbox().next_frame() {
                    journal.frame(now, role, &frame.bytes)?;
                    to.receive(&frame.bytes);
                }
            }
            Io::CloseWrite => {
                journal.end(now, role)?;
                to.handle_eof();
            }
            Io::Wait { deadline, .. } => {
                next.deadline = deadline;
                return Ok(next);
            }
            Io::Finished => {
                next.is_finished = true;
                return Ok(next);
            }
        }
        next.has_carried = true;
    }
}
