//! Times jobs with criterion.

use core::time::Duration;

use criterion::{Criterion, Throughput};

use crate::runner::Runner;

pub(crate) fn run(jobs: fn(&mut Criterion)) {
    let mut criterion = Criterion::default()
        .warm_up_time(Duration::from_millis(500))
        .measurement_time(Duration::from_secs(2))
        .sample_size(30)
        .configure_from_args();
    jobs(&mut criterion);
    criterion.final_summary();
}

impl Runner for Criterion {
    fn job<F: FnMut()>(&mut self, name: &str, frames: usize, set_up: impl Fn() -> F) {
        let (group, name) = name.split_once('/').expect("job names start with a group");
        // Criterion reports the time of one call, so the name shows how many frames that is.
        let name = if frames == 1 { name.to_owned() } else { format!("{name} x{frames}") };
        let mut job = None;
        self.benchmark_group(group)
            .throughput(Throughput::Elements(frames as u64))
            .bench_function(name, |bencher| bencher.iter(job.get_or_insert_with(&set_up)));
    }
}
