//! The page of sentences: each is shown by tests that are there, and each that a test cites is on the page.

use alloc::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The tests of each sentence, by its id.
type Page = BTreeMap<String, Vec<String>>;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn text(path: &str) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn is_id(text: &str) -> bool {
    let digits = ["K-", "R-", "X-"].iter().find_map(|group| text.strip_prefix(group));
    digits.is_some_and(|digits| digits.len() == 2 && digits.bytes().all(|it| it.is_ascii_digit()))
}

fn page() -> Page {
    let mut page = Page::new();
    for line in text("docs/seeds.md").lines() {
        let columns: Vec<_> = line.trim_matches('|').split(" | ").map(str::trim).collect();
        let [id, .., tests] = &columns[..] else { continue };
        if !is_id(id) {
            continue;
        }
        let tests = tests.split('`').skip(1).step_by(2).map(ToOwned::to_owned).collect();
        assert!(page.insert((*id).to_owned(), tests).is_none(), "{id} is there twice");
    }
    page
}

/// The tests of a file, each with the lines of its documentation.
fn tests(source: &str) -> BTreeMap<&str, String> {
    let (mut tests, mut cited, mut is_test) = (BTreeMap::new(), String::new(), false);
    for line in source.lines().map(str::trim) {
        if let Some(comment) = line.strip_prefix("/// ") {
            cited += comment;
        } else if line == "#[test]" || line == "#[tokio::test]" {
            is_test = true;
        } else if let Some(rest) = line.trim_start_matches("async ").strip_prefix("fn ") {
            if is_test {
                tests.insert(rest.split('(').next().unwrap_or_default(), cited.clone());
            }
            cited.clear();
            is_test = false;
        } else if !line.starts_with("#[") {
            cited.clear();
        }
    }
    tests
}

/// `stories/seeds/kubemq::a` is a test of the broker, `client/connecting::a` one of the crate.
fn file(test: &str) -> String {
    match test {
        story if story.starts_with("stories/") => format!("broker/tests/{story}.rs"),
        unit if unit.starts_with("src/") => format!("{unit}.rs"),
        other => format!("tests/{other}.rs"),
    }
}

#[test]
fn each_sentence_is_shown_by_tests_that_are_there() {
    let page = page();
    let count = |group| page.keys().filter(|id| id.starts_with(group)).count();
    let counts = (count("K"), count("R"), count("X"));
    assert!(counts.0 >= 32 && counts.1 >= 13 && counts.2 >= 17, "{counts:?}");
    for (id, named) in &page {
        assert!(!named.is_empty(), "{id}: no test");
        for test in named {
            let (path, name) = test.split_once("::").unwrap_or_else(|| panic!("{id}: {test}"));
            let source = text(&file(path));
            let tests = tests(&source);
            let cited = tests.get(name).unwrap_or_else(|| panic!("{id}: there is no test {test}"));
            if path.starts_with("stories/seeds/") {
                assert!(cited.contains(id), "{test} does not cite {id}");
            }
        }
    }
}

#[test]
fn each_sentence_that_a_test_cites_names_that_test() {
    let page = page();
    for path in ["kubemq", "rabbitmq", "krossbow"] {
        let source = text(&format!("broker/tests/stories/seeds/{path}.rs"));
        for (name, cited) in tests(&source) {
            let words = cited.split(|it: char| it != '-' && !it.is_ascii_alphanumeric());
            let ids: Vec<_> = words.filter(|word| is_id(word)).collect();
            assert!(!ids.is_empty(), "{name} cites nothing");
            for id in ids {
                let test = format!("stories/seeds/{path}::{name}");
                assert!(page.get(id).is_some_and(|tests| tests.contains(&test)), "{id}: {test}");
            }
        }
    }
}
