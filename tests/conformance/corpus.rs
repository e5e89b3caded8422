//! Replays the inputs in `fuzz/inputs` through the checks of the fuzz targets, without a fuzzer.

#[expect(clippy::missing_panics_doc, reason = "a target reports a fault by panicking")]
#[path = "../../fuzz/src/targets/mod.rs"]
pub mod targets;

use std::fs;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

fn fuzz_folder(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz").join(name)
}

fn replay(target: &str, run: fn(&[u8])) {
    let inputs = fs::read_to_string(fuzz_folder("inputs").join(format!("{target}.txt"))).unwrap();
    assert!(!inputs.is_empty(), "{target} has no inputs");
    for (number, line) in (1..).zip(inputs.lines()) {
        let input = unescape(line);
        assert!(catch_unwind(|| run(&input)).is_ok(), "fuzz/inputs/{target}.txt:{number} fails");
    }
}

/// Decodes a line in which `\xNN` is the only escape.
fn unescape(line: &str) -> Vec<u8> {
    let mut parts = line.split("\\x");
    let mut bytes = Vec::from(parts.next().unwrap());
    for part in parts {
        let (digits, plain) = part.split_at(2);
        bytes.push(u8::from_str_radix(digits, 16).unwrap());
        bytes.extend_from_slice(plain.as_bytes());
    }
    bytes
}

macro_rules! replay {
    ($($target:ident),*) => {
        const TARGETS: &[&str] = &[$(stringify!($target)),*];
        $(
            #[test]
            fn $target() {
                replay(stringify!($target), targets::$target::run);
            }
        )*
    };
}

replay!(
    builder,
    client,
    decode,
    destination,
    forward,
    pair,
    relay,
    round_trip,
    server,
    splits,
    timeouts,
    websocket
);

#[test]
fn every_target_is_replayed() {
    for path in stomp_test::folder::entries(fuzz_folder("fuzz_targets")) {
        assert!(TARGETS.contains(&path.file_stem().unwrap().to_str().unwrap()), "{path:?}");
    }
}
