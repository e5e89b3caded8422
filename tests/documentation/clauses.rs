//! Checks the references between `tests/data/clauses.tsv` and the tests, in both directions.
//! `tests/README.md` documents the format.

use std::collections::HashMap;
use std::path::Path;

use crate::{files, read, root};

/// The tests of each clause, by its id.
fn table() -> HashMap<String, Vec<String>> {
    let mut table = HashMap::new();
    for (line, number) in read("tests/data/clauses.tsv").lines().zip(1..).skip(1) {
        let place = format!("tests/data/clauses.tsv:{number}");
        let [id, versions, _, _, _, _, tests] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{place}: not seven columns with tabs between them");
        };
        assert!(parts(id).is_some(), "{place}: {id:?} is not an id like HB-007");
        let tests = tests.split(", ").map(str::to_owned).collect();
        let known = |version: &str| matches!(version, "1.0" | "1.1" | "1.2");
        assert!(versions == "all" || versions.split(", ").all(known), "{place}: {versions}");
        assert!(table.insert(id.to_owned(), tests).is_none(), "{place}: {id} is there twice");
    }
    assert!(table.len() > 250, "{}", table.len());
    table
}

/// Splits an id such as `HB-007` into its group and number.
fn parts(id: &str) -> Option<(&str, u32)> {
    let (group, number) = id.split_once('-')?;
    let is_group =
        (1..=2).contains(&group.len()) && group.bytes().all(|byte| byte.is_ascii_uppercase());
    if !is_group || number.len() != 3 {
        return None;
    }
    Some((group, number.parse().ok()?))
}

/// Extracts the clause ids from text such as `M-001 to M-003, SU-010`, expanding ranges.
fn clauses(text: &str) -> Vec<String> {
    let words = text.split(|c: char| c != '-' && !c.is_ascii_alphanumeric());
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    let mut clauses = Vec::new();
    for (at, id) in words.iter().enumerate() {
        let Some((group, first)) = parts(id) else { continue };
        let last = match words.get(at + 1..at + 3) {
            Some(["to", last]) => parts(last).map_or(first, |(_, last)| last),
            _ => first,
        };
        clauses.extend((first..=last).map(|number| format!("{group}-{number:03}")));
    }
    clauses
}

#[test]
fn every_test_listed_for_a_clause_exists() {
    let vectors = read("tests/data/codec-vectors.jsonl");
    for (id, tests) in table() {
        for test in tests {
            if test == "vectors" {
                assert!(vectors.contains(&format!("\"id\": \"{id}")), "{id} has no vector");
                continue;
            }
            let (file, name) = test.split_once("::").unwrap_or_else(|| panic!("{id}: {test:?}"));
            let directory = if file.starts_with("src/") { "" } else { "tests" };
            let source = read(Path::new(directory).join(file).with_extension("rs"));
            let mut functions =
                source.split("#[test]").skip(1).filter_map(|test| test.split_once("fn "));
            assert!(
                functions.any(|(_, signature)| signature.split('(').next() == Some(name)),
                "{id}: there is no test {test}"
            );
        }
    }
}

#[test]
fn every_clause_cited_by_a_test_exists() {
    let table = table();
    let directories = ["src", "tests", "examples", "broker"].map(|name| root().join(name));
    let mut named = 0;
    for file in directories.iter().flat_map(|directory| files(directory, "rs")) {
        for line in read(&file).lines().map(str::trim) {
            let Some((_, rest)) =
                line.strip_prefix("/// ").and_then(|comment| comment.split_once("requirement"))
            else {
                continue;
            };
            for id in clauses(rest) {
                assert!(table.contains_key(&id), "{}: {id}", file.display());
                named += 1;
            }
        }
    }
    assert!(named > 300, "{named}");
}
