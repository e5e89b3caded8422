//! The seeded choices of one run, and its trace.

use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};

pub(crate) struct Script {
    rng: fastrand::Rng,
    trace: Vec<String>,
}

impl Script {
    /// Returns the trace of one run. Its last line is unique, so no trace is a prefix of another.
    pub(crate) fn trace(seed: u64, run: fn(&mut Self)) -> Vec<String> {
        let mut script = Self { rng: fastrand::Rng::with_seed(seed), trace: Vec::new() };
        let result = catch_unwind(AssertUnwindSafe(|| run(&mut script)));
        assert!(
            result.is_ok(),
            "SEEDS={seed}..{} panicked:\n{}",
            seed + 1,
            script.trace.join("\n")
        );
        script.trace.push("end".to_owned());
        script.trace
    }

    pub(crate) fn log(&mut self, what: &str, value: impl Debug) {
        self.trace.push(format!("{what}: {value:?}"));
    }

    pub(crate) fn log_bytes(&mut self, what: &str, bytes: &[u8]) {
        self.trace.push(format!("{what}: {}", bytes.escape_ascii()));
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.rng.usize(..end)
    }

    pub(crate) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub(crate) fn pick<T: Clone>(&mut self, values: &[T]) -> T {
        values[self.below(values.len())].clone()
    }

    /// Returns an index into `values`, unless it is empty.
    pub(crate) fn index<T>(&mut self, values: &[T]) -> Option<usize> {
        (!values.is_empty()).then(|| self.below(values.len()))
    }
}
