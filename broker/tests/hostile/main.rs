//! Tests the broker against peers that flood, stall or send malformed input.
//!
//! Each case has its own broker process on loopback, and a well-behaved client that must not be harmed.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test may panic where it sets things up"
)]

extern crate alloc;

mod amqp;
mod attack;
mod before_login;
mod broker;
mod bystander;
mod credentials;
mod crowds;
mod endings;
mod framing;
mod peer;
mod queues;
mod requests;
mod senders;
mod smuggling;
mod tls;
mod unread;
mod websocket;

use core::cmp::Reverse;
use std::env;
use std::io::{Write, stdout};
use std::process::ExitCode;

use attack::{Attack, Measured, Queues};
use libtest_mimic::{Arguments, Failed, Trial};

/// The default number of concurrent cases. Most of them only wait for a timeout of the broker.
const THREADS: usize = 32;

fn main() -> ExitCode {
    let all = [
        before_login::ATTACKS,
        framing::ATTACKS,
        smuggling::ATTACKS,
        credentials::ATTACKS,
        requests::ATTACKS,
        queues::ATTACKS,
        unread::ATTACKS,
        endings::ATTACKS,
        websocket::ATTACKS,
        tls::ATTACKS,
    ];
    let mut arguments = Arguments::from_args();
    arguments.test_threads = arguments
        .test_threads
        .or_else(|| env::var("RUST_TEST_THREADS").ok()?.parse().ok())
        .or(Some(THREADS));
    let mut in_memory: Vec<_> = all.into_iter().flatten().collect();
    // Start the longest waits first, so that they overlap with the other cases.
    in_memory.sort_by_key(|attack| Reverse(attack.wait_secs));
    // The minimums are for Linux's socket buffers. With larger ones, the broker can read a whole
    // flood without waiting for its socket.
    let timed = in_memory
        .iter()
        .filter(|attack| cfg!(target_os = "linux") && attack.min_round_trips > 0)
        .map(|attack| timed_trial(attack, arguments.nocapture));
    let in_memory =
        in_memory.iter().map(|attack| trial(attack, Queues::InMemory, 0, arguments.nocapture));
    let crowds = [(crowds::ATTACKS, crowds::SIZE), (senders::ATTACKS, senders::SIZE)];
    let crowds = crowds.into_iter().flat_map(|(attacks, size)| {
        attacks.iter().map(move |attack| trial(attack, Queues::InMemory, size, arguments.nocapture))
    });
    let in_rabbitmq = amqp::ATTACKS.iter().map(|attack| {
        trial(attack, Queues::InRabbitMq, 0, arguments.nocapture)
            .with_ignored_flag(env::var_os("STOMP_BROKER_AMQP").is_none())
    });
    let trials = crowds.chain(in_memory).chain(in_rabbitmq).chain(timed);
    libtest_mimic::run(&arguments, trials.collect()).exit_code()
}

fn trial(attack: &'static Attack, queues: Queues, connections: usize, is_verbose: bool) -> Trial {
    Trial::test(attack.name, move || report(attack, attack.run(queues, connections), is_verbose))
}

/// This trial measures time, so it is ignored and runs alone.
fn timed_trial(attack: &'static Attack, is_verbose: bool) -> Trial {
    let run = move || report(attack, attack.run_timed(), is_verbose);
    Trial::test(format!("timed_{}", attack.name), run).with_ignored_flag(true)
}

fn report(
    attack: &Attack,
    result: Result<Measured, String>,
    is_verbose: bool,
) -> Result<(), Failed> {
    let Attack { name, action, ceiling_mib, .. } = attack;
    let Measured { peak, round_trips, slowest } =
        result.map_err(|error| format!("{action}: {error}"))?;
    if is_verbose {
        let peak = peak.map_or("?".into(), |peak| peak.to_string());
        writeln!(
            stdout(),
            "{name}: {peak} of {ceiling_mib} MiB; {round_trips} round trips, slowest {slowest:.0?}"
        )?;
    }
    Ok(())
}
