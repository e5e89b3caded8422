//! Checks the links of the docs, that their examples are doc tests, and the tests that the tables of
//! clauses and quirks name.

#![cfg(test)]

mod clauses;
mod links;
mod quirks;

use std::fs;
use std::path::{Path, PathBuf};

use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag};

#[test]
fn rust_examples_in_the_manual_run_as_doc_tests() {
    let doc_tests = read("examples/programs/src/lib.rs");
    let docs = files(&root().join("docs"), "md").into_iter();
    let docs = docs.map(|path| format!("docs/{}", path.file_name().unwrap().to_string_lossy()));
    for page in docs.chain(["README.md".into(), "SECURITY.md".into()]) {
        for event in Parser::new(&read(&page)) {
            let Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(language))) = event else {
                continue;
            };
            if language.starts_with("rust") {
                assert_eq!(&*language, "rust", "{page} has an example that may not run");
                assert!(doc_tests.contains(&format!("../{page}\"")), "{page} is not a doc test");
            }
        }
    }
}

/// Finds the files with an extension below `directory`, skipping hidden and build directories.
fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in stomp_test::folder::entries(directory) {
        if path.ends_with("target") || path.ends_with("node_modules") {
            continue;
        }
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension() == Some(extension.as_ref()) {
            found.push(path);
        }
    }
    found
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
