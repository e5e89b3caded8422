//! Times the jobs of `jobs/encode.rs` with criterion: `cargo bench --bench encode`.

#![expect(clippy::expect_used, clippy::panic, reason = "a bench may panic")]

#[expect(dead_code, reason = "shared by the benches, each of which uses a part")]
mod corpus;
#[path = "jobs/encode.rs"]
mod encode;
#[path = "jobs/runner.rs"]
mod runner;
#[path = "jobs/timed.rs"]
mod timed;

fn main() {
    timed::run(encode::jobs);
}
