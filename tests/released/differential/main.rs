//! Drives the newest release of stomp-proto and this tree with the same operations, bytes and times.
//!
//! `.ci/released differential` builds and runs it. Each side writes a trace of its results, events,
//! output and deadlines. The traces must be equal, except as listed in `differences.tsv`.
//! `SEEDS=0..100000` runs a longer search.

mod input;
mod script;

// The same source files are compiled against each library.
#[path = "."]
mod old {
    use released as proto;
    pub(crate) mod client;
    pub(crate) mod codec;
    mod common;
    pub(crate) mod server;
}

#[path = "."]
mod new {
    use stomp_proto as proto;
    pub(crate) mod client;
    pub(crate) mod codec;
    mod common;
    pub(crate) mod server;
}

use std::collections::BTreeSet;
use std::ops::Range;

use script::Script;

const DEFAULT_SEEDS: Range<u64> = 0..2000;
/// The number of unexpected differences that a failure shows.
const SHOWN: usize = 3;

#[test]
fn decoder() {
    compare("decoder", old::codec::decode, new::codec::decode);
}

#[test]
fn encoder() {
    compare("encoder", old::codec::encode, new::codec::encode);
}

#[test]
fn client() {
    compare("client", old::client::run, new::client::run);
}

#[test]
fn server() {
    compare("server", old::server::run, new::server::run);
}

/// A row of `differences.tsv`.
struct Difference {
    test: &'static str,
    /// Text in the trace before the difference.
    cause: &'static str,
    old: &'static str,
    new: &'static str,
    reason: &'static str,
}

fn compare(test: &str, run_old: fn(&mut Script), run_new: fn(&mut Script)) {
    let intended: Vec<_> = differences().filter(|difference| difference.test == test).collect();
    let mut seen = BTreeSet::new();
    let mut cut_short = 0;
    let mut failures = Vec::new();
    for seed in seeds() {
        let old = Script::trace(seed, run_old);
        let new = Script::trace(seed, run_new);
        // After the first difference the two sides are in different states, so the comparison ends.
        let Some(line) = old.iter().zip(&new).position(|(old, new)| old != new) else { continue };
        let (before, old, new) = (old[..line].join("\n"), &old[line], &new[line]);
        let row = intended.iter().position(|row| {
            contains(&before, row.cause) && contains(old, row.old) && contains(new, row.new)
        });
        if let Some(row) = row {
            seen.insert(row);
            cut_short += 1;
            continue;
        }
        let end = seed + 1;
        failures.push(format!("SEEDS={seed}..{end}\n{before}\nreleased:  {old}\nthis tree: {new}"));
    }
    failures.sort_by_key(String::len);
    let shortest = failures[..failures.len().min(SHOWN)].join("\n\n");
    assert!(failures.is_empty(), "{} runs differ. The shortest:\n\n{shortest}", failures.len());

    if seeds() == DEFAULT_SEEDS {
        for (row, difference) in intended.iter().enumerate() {
            assert!(seen.contains(&row), "listed, but not seen: {}", difference.reason);
        }
        assert!(cut_short < seeds().count() / 4, "listed differences cut {cut_short} runs short");
    }
}

/// Searches for a pattern in which `…` stands for any text.
fn contains(text: &str, pattern: &str) -> bool {
    pattern.split('…').try_fold(text, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

fn differences() -> impl Iterator<Item = Difference> {
    let lines = include_str!("differences.tsv").lines();
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(|line| {
        let columns: Vec<_> = line.split('\t').collect();
        let [test, cause, old, new, reason] = columns[..] else {
            panic!("expected 5 columns: {line}")
        };
        assert!(["decoder", "encoder", "client", "server"].contains(&test), "no such test: {line}");
        assert!(reason.starts_with("wrong result: ") || reason.starts_with("wording: "), "{line}");
        Difference { test, cause, old, new, reason }
    })
}

fn seeds() -> Range<u64> {
    let Ok(seeds) = std::env::var("SEEDS") else { return DEFAULT_SEEDS };
    let (start, end) = seeds.split_once("..").expect("SEEDS is a range, such as 0..10");
    start.parse().unwrap()..end.parse().unwrap()
}
