//! Runs one job for a fixed number of frames, for callgrind to count: `instructions JOB FRAMES`.
//!
//! Without arguments, it lists the jobs. `benches/callgrind.py` runs them all.

#![expect(
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "a bench may panic and print"
)]

#[path = "../corpus/mod.rs"]
mod corpus;
#[path = "../jobs/decode.rs"]
mod decode;
#[path = "../jobs/encode.rs"]
mod encode;
#[path = "../jobs/runner.rs"]
mod runner;
#[path = "../jobs/session.rs"]
mod session;
#[path = "../sessions/mod.rs"]
mod sessions;

enum Mode<'a> {
    List,
    Run { job: &'a str, total: usize },
}

impl runner::Runner for Mode<'_> {
    // Each job gets its own function, so that adding a job does not change how others are compiled.
    #[inline(never)]
    fn job<F: FnMut()>(&mut self, name: &str, frames: usize, set_up: impl Fn() -> F) {
        match *self {
            Self::List => println!("{name}"),
            Self::Run { job, total } if job == name => {
                assert_eq!(total % frames, 0, "{name} runs in batches of {frames} frames");
                let mut run = set_up();
                (0..total / frames).for_each(|_| run());
            }
            Self::Run { .. } => {}
        }
    }
}

fn main() {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    // `cargo bench` passes `--bench`, and other arguments that are meant for criterion.
    if arguments.iter().any(|argument| argument.starts_with('-')) {
        return;
    }
    let mut mode = match arguments.as_slice() {
        [job, total] => Mode::Run { job, total: total.parse().expect("a number of frames") },
        _ => Mode::List,
    };
    decode::jobs(&mut mode);
    encode::jobs(&mut mode);
    session::jobs(&mut mode);
}
