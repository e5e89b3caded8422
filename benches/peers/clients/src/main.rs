//! Measures the everyday loops of three async clients against a minimal broker on loopback.

mod bodies;
mod broker;
mod driver;
mod loops;
mod tls;

use std::time::{Duration, Instant};

use cpu_time::ProcessTime;
use lexopt::prelude::*;
use loops::{BROKER_JOBS, Client, JOBS, Job, Loop, Style};
use tokio::runtime::{Builder, Runtime};

const USAGE: &str = "\
Usage: stomp-tokio-peers [--cpu] [--each] [--rounds N] [--count N] [FILTER...]
       stomp-tokio-peers --broker HOST:PORT [--cpu] [--rounds N] [--count N] [FILTER...]

Prints messages per second as a Markdown table: the median of the rounds.

  --broker    fill a real broker's /queue/a with the confirmed loop, and empty it with the
              next loop; the login is guest, and the queue must be empty and unused
  --cpu       divide by the client's CPU time instead of the elapsed time
  --each      also print both rates of each round to stderr, to compare two builds
  --rounds N  rounds per job (default: 5)
  --count N   messages per round (default: 100000 but at most about 300 MB, or 10000 for
              one-by-one)
  FILTER      run the jobs whose name contains it, for example current-thread/ack/

A job is named RUNTIME/LOOP/CLIENT:
  RUNTIME     current-thread, multi-thread
  LOOP        next, ack, ack-unbatched, no-receipt, no-receipt-unbatched, confirmed,
              confirmed-results, start, one-by-one: with bodies of 100 bytes
              queue-1, queue-8, queue-1000: recv and ack in the default mode, with that
              prefetch
              worker-1, worker-8, worker-1000: the worker, with that concurrency
              Some also have these suffixes:
              -1kB, -8kB, -30kB, -100kB, -1MB: with larger bodies
              -mix: with log-uniform sizes from 100 bytes to 1 MB
              -spawned: in a spawned task instead of in main
              -two: two subscriptions get the messages in turn
              -idle: beside a subscription that gets nothing
              -tls: over TLS
  CLIENT      stomp-tokio-driver, async-stomp, stomp-tokio-client, iridium-stomp";

/// A round that takes longer has stalled or lost messages.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Lets a real broker notice that the previous subscriber has left, which would lose messages.
const BROKER_PAUSE: Duration = Duration::from_millis(200);

struct Options {
    broker: Option<String>,
    cpu: bool,
    each: bool,
    rounds: usize,
    count: Option<usize>,
    filters: Vec<String>,
}

fn options() -> Result<Options, lexopt::Error> {
    let mut options = Options {
        broker: None,
        cpu: false,
        each: false,
        rounds: 5,
        count: None,
        filters: Vec::new(),
    };
    let mut parser = lexopt::Parser::from_env();
    let positive = |text: &str| text.parse().map(std::num::NonZeroUsize::get);
    while let Some(argument) = parser.next()? {
        match argument {
            Long("broker") => options.broker = Some(parser.value()?.string()?),
            Long("cpu") => options.cpu = true,
            Long("each") => options.each = true,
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

impl Options {
    fn selects(&self, job: &str) -> bool {
        self.filters.is_empty() || self.filters.iter().any(|filter| job.contains(filter))
    }
}

/// The rate of each round, for each of [`Client::ALL`].
type Rates = [Vec<f64>; 4];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let options = options()?;
    println!(
        "| runtime | loop | `Driver` | async-stomp | `Client` | iridium-stomp \
         | `Driver` ÷ async-stomp | `Client` ÷ iridium-stomp | `Client` ÷ async-stomp |"
    );
    println!("|---|---|--:|--:|--:|--:|--:|--:|--:|");
    // The jobs of a group run one after the other in each round.
    let groups = match options.broker {
        Some(_) => vec![BROKER_JOBS.to_vec()],
        None => JOBS.iter().map(|&job| vec![job]).collect(),
    };
    let mut rows = 0;
    for (runtime, mut builder) in [
        ("current-thread", Builder::new_current_thread()),
        ("multi-thread", Builder::new_multi_thread()),
    ] {
        for jobs in &groups {
            let rates = run_group(runtime, builder.enable_all(), jobs, &options)?;
            for ((name, ..), rates) in jobs.iter().zip(rates) {
                if rates.iter().any(|rates| !rates.is_empty()) {
                    print_row(runtime, name, rates.map(median));
                    rows += 1;
                }
            }
        }
    }
    if rows == 0 { Err("no job matches the filters; see --help".into()) } else { Ok(()) }
}

/// Returns the rates of each job. A filter that selects one of them selects all.
fn run_group(
    runtime: &str,
    builder: &mut Builder,
    jobs: &[Job],
    options: &Options,
) -> Result<Vec<Rates>, Box<dyn std::error::Error>> {
    let mut rates = vec![Rates::default(); jobs.len()];
    // The clients take turns, so that a slow phase of the machine affects all of them.
    for _ in 0..options.rounds {
        for (column, (client_name, client)) in Client::ALL.into_iter().enumerate() {
            let full_name = |name| format!("{runtime}/{name}/{client_name}");
            if !jobs.iter().any(|&(name, ..)| options.selects(&full_name(name))) {
                continue;
            }
            for (&(name, kind, style), rates) in jobs.iter().zip(&mut rates) {
                if client.runs(kind, style) {
                    let name = full_name(name);
                    let measured = measure(builder.build()?, client, kind, style, options);
                    let (rate, cpu_rate) = measured.ok_or(format!("{name} did not finish"))?;
                    if options.each {
                        eprintln!("{name} {rate:.0} {cpu_rate:.0}");
                    }
                    rates[column].push(if options.cpu { cpu_rate } else { rate });
                }
            }
        }
    }
    Ok(rates)
}

/// Runs one round on a new connection, and returns messages per second and per CPU second.
///
/// The round ends when the loop has returned and the broker has received every frame.
fn measure(
    runtime: Runtime,
    client: Client,
    kind: Loop,
    style: Style,
    options: &Options,
) -> Option<(f64, f64)> {
    let count = options.count.unwrap_or(kind.default_count());
    let (address, broker_done) = match &options.broker {
        Some(address) => {
            std::thread::sleep(BROKER_PAUSE);
            (address.clone(), None)
        }
        None => {
            let (address, done) = broker::start(kind, style, count);
            (address, Some(done))
        }
    };
    let round = async {
        let (start, cpu_start) = (Instant::now(), ProcessTime::now());
        let _connection = client.run(&address, kind, style, count).await;
        let broker_cpu = match broker_done {
            Some(done) => done.await.ok()?,
            None => Duration::ZERO,
        };
        let rate = |time: Duration| count as f64 / time.as_secs_f64();
        Some((rate(start.elapsed()), rate(cpu_start.elapsed() - broker_cpu)))
    };
    // `#[tokio::main]` runs its body in the same way.
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, round).await.ok()? })
}

fn median(mut rates: Vec<f64>) -> Option<f64> {
    rates.sort_by(f64::total_cmp);
    rates.get(rates.len() / 2).copied()
}

fn print_row(runtime: &str, name: &str, rates: [Option<f64>; 4]) {
    let cells = rates.map(|rate| match rate {
        Some(rate) if rate < 1e5 => format!("{:.2} k", rate / 1e3),
        Some(rate) => format!("{:.0} k", rate / 1e3),
        None => "—".into(),
    });
    let [driver, async_stomp, client, iridium] = rates;
    let pairs = [driver.zip(async_stomp), client.zip(iridium), client.zip(async_stomp)];
    let ratios =
        pairs.map(|pair| pair.map_or("—".into(), |(ours, other)| format!("{:.1}", ours / other)));
    println!("| {runtime} | `{name}` | {} | {} |", cells.join(" | "), ratios.join(" | "));
}
