//! Checks that the paths in code spans and shell blocks exist, and the tests that a page cites.

use std::path::{Path, PathBuf};

use crate::{files, read, root};

/// A name with one of these extensions is a source file, even without a directory.
const SOURCE_EXTENSIONS: [&str; 3] = ["rs", "py", "tsv"];
/// Directories that a build or a fuzzer creates.
const GENERATED: [&str; 2] = ["target", "artifacts"];
/// A path is checked up to the first component that contains one of these.
const PLACEHOLDERS: [&str; 2] = ["*", "COMMIT"];

#[test]
fn every_quoted_path_exists() {
    let sources = sources();
    let mut missing = Vec::new();
    // The changelogs name files that have moved since.
    for page in files(&root(), "md").iter().filter(|page| !page.ends_with("CHANGELOG.md")) {
        for path in missing_paths(page, &read(page), &sources) {
            missing.push(format!("{}: {path}", page.display()));
        }
    }
    assert_eq!(missing, [""; 0]);
}

#[test]
fn only_missing_repository_paths_are_reported() {
    let text = "`src/lib.rs`, `src/no.rs`, `lib.rs`, `no.rs`, `dumps/*.txt`, `dumps/no/*.txt`, \
                `.ci/no --list`, `text/plain`, `/queue/a`, `target/no` and src/prose.rs\n\
                ```sh\nfuzz/run 60\nfuzz/no 60\n```\n```rust\nsrc/code\n```\n";
    let missing = missing_paths(&root().join("tests/data/README.md"), text, &sources());
    assert_eq!(missing, ["src/no.rs", "no.rs", "dumps/no/*.txt", ".ci/no", "fuzz/no"]);
}

#[test]
fn every_cited_test_exists() {
    let code: String = files(&root(), "rs").iter().map(read).collect();
    let mut missing = Vec::new();
    for page in files(&root(), "md").iter().filter(|page| !page.ends_with("CHANGELOG.md")) {
        for test in missing_tests(&read(page), &code) {
            missing.push(format!("{}: {test}", page.display()));
        }
    }
    assert_eq!(missing, [""; 0]);
}

#[test]
fn only_missing_tests_are_reported() {
    let code = "fn kept() {}\nfn generic<K>() {}\nfn renamed_since() {}\n// in_a_comment\n";
    let text = "the test `kept`, the test `module::kept`, the test `generic`, `not_cited`. \
                The test `renamed`, the\ntest `in_a_comment`";
    assert_eq!(missing_tests(text, code), ["renamed", "in_a_comment"]);
}

/// Returns the names that follow the words "the test" and are no function of `code`.
fn missing_tests<'a>(text: &'a str, code: &str) -> Vec<&'a str> {
    let words: Vec<_> = text.split_whitespace().collect();
    let mut missing = Vec::new();
    for window in words.windows(3) {
        let ["the" | "The", "test", quoted] = window else { continue };
        let Some(path) = quoted.split('`').nth(1) else { continue };
        let name = path.rsplit("::").next().unwrap();
        if !code.contains(&format!("fn {name}(")) && !code.contains(&format!("fn {name}<")) {
            missing.push(name);
        }
    }
    missing
}

fn sources() -> Vec<PathBuf> {
    SOURCE_EXTENSIONS.iter().flat_map(|extension| files(&root(), extension)).collect()
}

fn missing_paths<'a>(page: &Path, text: &'a str, sources: &[PathBuf]) -> Vec<&'a str> {
    let mut quoted = Vec::new();
    for (index, part) in text.split("```").enumerate() {
        if index % 2 == 0 {
            quoted.extend(part.split('`').skip(1).step_by(2));
        } else {
            quoted.extend(part.strip_prefix("sh\n"));
        }
    }
    let words = quoted.into_iter().flat_map(str::split_whitespace);
    words.filter(|word| is_missing(page, word, sources)).collect()
}

/// A word counts as a path if it names a source file, or starts with a directory that is at the
/// root or beside the page. That leaves out destinations, media types and benchmark names.
fn is_missing(page: &Path, word: &str, sources: &[PathBuf]) -> bool {
    let is_plain = word.chars().all(|c| c.is_ascii_alphanumeric() || "/._-*".contains(c));
    if !is_plain || word.starts_with(['/', '*']) || word.starts_with("..") {
        return false;
    }
    if word.split('/').any(|part| GENERATED.contains(&part)) {
        return false;
    }
    let is_literal = |part: &&str| !PLACEHOLDERS.iter().any(|name| part.contains(name));
    let path: PathBuf = word.split('/').take_while(is_literal).collect();
    let bases = [root(), page.with_file_name("")];
    if bases.iter().any(|base| base.join(&path).exists()) {
        return false;
    }
    if SOURCE_EXTENSIONS
        .iter()
        .any(|name| path.extension().is_some_and(|extension| extension == *name))
    {
        return !sources.iter().any(|source| source.ends_with(&path));
    }
    let Some((first, _)) = word.split_once('/') else { return false };
    bases.iter().any(|base| base.join(first).is_dir())
}
