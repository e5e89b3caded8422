//! Times the jobs of `jobs/session.rs` with criterion: `cargo bench --bench session`.

#![expect(clippy::expect_used, clippy::panic, reason = "a bench may panic")]

#[expect(dead_code, reason = "shared by the benches, each of which uses a part")]
mod corpus;
#[path = "jobs/runner.rs"]
mod runner;
#[path = "jobs/session.rs"]
mod session;
mod sessions;
#[path = "jobs/timed.rs"]
mod timed;

fn main() {
    timed::run(session::jobs);
}
