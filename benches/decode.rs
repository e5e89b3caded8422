//! Times the jobs of `jobs/decode.rs` with criterion: `cargo bench --bench decode`.

#![expect(clippy::expect_used, reason = "a bench may panic")]

#[expect(dead_code, reason = "shared by the benches, each of which uses a part")]
mod corpus;
#[path = "jobs/decode.rs"]
mod decode;
#[path = "jobs/runner.rs"]
mod runner;
#[path = "jobs/timed.rs"]
mod timed;

fn main() {
    timed::run(decode::jobs);
}
