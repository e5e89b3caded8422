//! Checks that each field of stomp-tokio's `Quirks` names its test on a real server, or the lack of
//! one. That file documents the format.

use crate::{read, root};

const QUIRKS: &str = "tokio/src/profile/quirks.rs";
const TEST: &str = "/// Test: `";
const NO_TEST: &str = "/// No test on a real server";

#[test]
fn every_quirk_names_an_existing_test_or_the_lack_of_one() {
    let source = read(QUIRKS);
    let (_, rest) = source.split_once("struct Quirks {").unwrap();
    let (fields, _) = rest.split_once("\n}").unwrap();
    let mut evidence = Vec::new();
    let mut count = 0;
    for line in fields.lines().map(str::trim) {
        if line.starts_with(TEST) || line.starts_with(NO_TEST) {
            evidence.push(line);
        }
        if line.is_empty() || line.starts_with(['/', '#']) {
            continue;
        }
        assert_eq!(evidence.len(), 1, "`{line}` needs one line with {TEST:?} or {NO_TEST:?}");
        if let Some(rest) = evidence.remove(0).strip_prefix(TEST) {
            let (test, _) = rest.split_once('`').unwrap();
            assert!(is_contract_test(test), "`{line}`: the contract suite has no test {test}");
        }
        count += 1;
    }
    assert!(count > 30, "{count}");
}

#[test]
fn helper_or_part_of_a_name_is_no_contract_test() {
    assert!(is_contract_test("guarantees::order_is_kept"));
    assert!(is_contract_test("quiet::idle_sessions_stay_up"));
    for name in ["guarantees::order_is", "quiet::idle_sessions", "quiet::idle_then_send", "no::no"]
    {
        assert!(!is_contract_test(name), "{name}");
    }
}

/// Returns whether cargo lists a test of this name, such as `vendors::profile_is_detected`.
fn is_contract_test(test: &str) -> bool {
    let Some((module, name)) = test.split_once("::") else { return false };
    let path = root().join(format!("tokio/tests/contract/{module}.rs"));
    if !path.exists() {
        return false;
    }
    let source = read(path);
    if module == "guarantees" {
        // A macro makes a test of each row.
        return source.contains(&format!("::{name};")) || source.contains(&format!("::{name}:"));
    }
    let source = source.replace("#[tokio::test", "#[test");
    let mut functions = source.split("#[test").skip(1).filter_map(|test| test.split_once("fn "));
    functions.any(|(_, signature)| signature.split('(').next() == Some(name))
}
