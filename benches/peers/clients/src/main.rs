//! Measures the everyday loops of three async clients against a minimal broker on loopback.

mod broker;
mod loops;

use std::time::{Duration, Instant};

use cpu_time::ProcessTime;
use lexopt::prelude::*;
use loops::{Client, JOBS, Loop, Style};
use tokio::runtime::{Builder, Runtime};

const USAGE: &str = "\
Usage: stomp-tokio-peers [--cpu] [--rounds N] [--count N] [FILTER...]

Prints messages per second as a Markdown table: the median of the rounds.

  --cpu       divide by the client's CPU time instead of the elapsed time
  --rounds N  rounds per job (default: 5)
  --count N   messages per round (default: 100000, or 10000 for one-by-one)
  FILTER      run the jobs whose name contains it, for example current-thread/ack/

A job is named RUNTIME/LOOP/CLIENT:
  RUNTIME     current-thread, multi-thread
  LOOP        next, ack, ack-unbatched, no-receipt, no-receipt-unbatched, confirmed,
              confirmed-results, confirmed-driver, start, one-by-one
  CLIENT      stomp-tokio, async-stomp, iridium-stomp";

/// A round that takes longer has stalled or lost messages.
const TIMEOUT: Duration = Duration::from_secs(120);

struct Options {
    cpu: bool,
    rounds: usize,
    count: Option<usize>,
    filters: Vec<String>,
}

fn options() -> Result<Options, lexopt::Error> {
    let mut options = Options { cpu: false, rounds: 5, count: None, filters: Vec::new() };
    let mut parser = lexopt::Parser::from_env();
    let positive = |text: &str| text.parse().map(std::num::NonZeroUsize::get);
    while let Some(argument) = parser.next()? {
        match argument {
            Long("cpu") => options.cpu = true,
            Long("rounds") => options.rounds = parser.value()?.parse_with(positive)?,
            Long("count") => options.count = Some(parser.value()?.parse_with(positive)?),
            Value(filter) => options.filters.push(filter.string()?),
            Short('h') | Long("help") => {
                println!("{USAGE}");
                std::process::exit(0);
            }
            _ => return Err(argument.unexpected()),
        }
    }
    Ok(options)
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let options = options()?;
    println!("| runtime | loop | stomp-tokio | async-stomp | iridium-stomp | ours ÷ async-stomp |");
    println!("|---|---|--:|--:|--:|--:|");
    let mut rows = 0;
    for (runtime, mut builder) in [
        ("current-thread", Builder::new_current_thread()),
        ("multi-thread", Builder::new_multi_thread()),
    ] {
        for (name, kind, style) in JOBS {
            let mut rates = Client::ALL.map(|_| Vec::new());
            // The clients take turns, so that a slow phase of the machine affects all of them.
            for _ in 0..options.rounds {
                for ((client_name, client), rates) in Client::ALL.into_iter().zip(&mut rates) {
                    let job = format!("{runtime}/{name}/{client_name}");
                    let filters = &options.filters;
                    if filters.is_empty() || filters.iter().any(|filter| job.contains(filter)) {
                        let runtime = builder.enable_all().build()?;
                        let rate = measure(runtime, client, kind, style, &options);
                        rates.push(rate.ok_or(format!("{job} did not finish"))?);
                    }
                }
            }
            if rates.iter().any(|rates| !rates.is_empty()) {
                print_row(runtime, name, rates.map(median));
                rows += 1;
            }
        }
    }
    if rows == 0 { Err("no job matches the filters; see --help".into()) } else { Ok(()) }
}

/// Runs one round on a new connection, and returns messages per second.
///
/// The round ends when the loop has returned and the broker has received every frame.
fn measure(
    runtime: Runtime,
    client: Client,
    kind: Loop,
    style: Style,
    options: &Options,
) -> Option<f64> {
    let count = options.count.unwrap_or(if kind == Loop::OneByOne { 10_000 } else { 100_000 });
    let (address, broker_done) = broker::start(kind, count);
    let round = async {
        let (start, cpu_start) = (Instant::now(), ProcessTime::now());
        let _connection = client.run(&address, kind, style, count).await;
        let broker_cpu = broker_done.await.ok()?;
        let time = if options.cpu { cpu_start.elapsed() - broker_cpu } else { start.elapsed() };
        Some(count as f64 / time.as_secs_f64())
    };
    // `#[tokio::main]` runs its body in the same way.
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, round).await.ok()? })
}

fn median(mut rates: Vec<f64>) -> Option<f64> {
    rates.sort_by(f64::total_cmp);
    rates.get(rates.len() / 2).copied()
}

fn print_row(runtime: &str, name: &str, rates: [Option<f64>; 3]) {
    let cells = rates.map(|rate| rate.map_or("—".into(), |rate| format!("{:.0} k", rate / 1e3)));
    let ratio = match rates {
        [Some(ours), Some(async_stomp), _] => format!("{:.2}", ours / async_stomp),
        _ => "—".into(),
    };
    println!("| {runtime} | `{name}` | {} | {ratio} |", cells.join(" | "));
}
