//! Which programs the README, the guide and the docs of the crate print, and which test runs each.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The pages that print the programs of this package, each with its programs in order.
const PAGES: [(&str, &[&str]); 6] = [
    ("README.md", &["hello"]),
    ("src/guide/loops.md", &["client", "tls", "server", "smol", "by_hand", "codec"]),
    ("src/guide/websocket.md", &["chat", "websocket"]),
    ("src/guide/threads.md", &["threads", "tasks"]),
    ("src/guide/gateway.md", &["gateway"]),
    ("src/guide/embassy.md", &["embassy"]),
];

/// The programs of the docs that deal with a connection, and the test that runs each of them.
const OF_THE_DOCS: [(&str, &str); 3] = [
    ("guide/client/worker.rs", "tests/guide/worker.rs"),
    ("guide/broker/queues.rs", "tests/guide/queues.rs"),
    ("guide/embedded/sensor.rs", "tests/guide/sensor.rs"),
];

#[test]
fn printed_programs_are_the_binaries() {
    let mut names = BTreeSet::new();
    for (page, programs) in PAGES {
        let printed: Vec<_> = rust_blocks(&read(page)).collect();
        assert_eq!(printed.len(), programs.len(), "{page}");
        for (name, printed) in programs.iter().zip(printed) {
            let file = read(&format!("examples/programs/src/bin/{name}.rs"));
            let (title, program) = file.split_once("\n\n").unwrap();
            assert!(title.starts_with("//! "), "{name}");
            assert!(program == printed, "{name} differs from what {page} prints");
            let suite = if ["smol", "by_hand", "embassy"].contains(name) { "client" } else { name };
            let test = read(&format!("examples/programs/tests/programs/{suite}.rs"));
            assert!(test.contains(&format!("CARGO_BIN_EXE_{name}")), "nothing runs {name}");
            names.insert(format!("{name}.rs"));
        }
    }
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/bin");
    let binaries = fs::read_dir(folder).unwrap();
    let binaries = binaries.map(|it| it.unwrap().file_name().into_string().unwrap());
    assert_eq!(names, binaries.collect());
}

#[test]
fn programs_of_the_docs_are_run_by_tests() {
    let (of_lib, of_guide) = (read("src/lib.rs"), read("src/guide/mod.rs"));
    let (of_lib, of_guide) = (included(&of_lib, ""), included(&of_guide, "guide/"));
    let programs: BTreeSet<_> = of_lib
        .chain(of_guide)
        .filter(|path| Path::new(path).extension().is_some_and(|it| it == "rs"))
        // What follows a program to make a doc test of it.
        .filter(|path| !path.ends_with("/run.rs"))
        .collect();
    assert_eq!(programs, OF_THE_DOCS.map(|(program, _)| program.to_owned()).into());
    for (program, test) in OF_THE_DOCS {
        assert!(read(test).contains(&format!("/src/{program}\"")), "{test} does not run {program}");
    }
}

#[test]
fn no_block_of_the_guide_is_marked_as_untested() {
    for page in included(&read("src/guide/mod.rs"), "src/guide/") {
        for fence in read(&page).lines().filter(|line| line.starts_with("```")) {
            assert!(!fence.contains("ignore") && !fence.contains("no_run"), "{page}: {fence}");
        }
    }
}

/// The blocks of Rust in a page.
fn rust_blocks(page: &str) -> impl Iterator<Item = String> {
    let mut blocks = Vec::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let Some(language) = line.strip_prefix("```") else { continue };
        let block: String = lines
            .by_ref()
            .take_while(|line| *line != "```")
            .flat_map(|line| [line, "\n"])
            .collect();
        let is_rust =
            language.starts_with("rust") || (language.is_empty() && block.contains("fn "));
        blocks.extend(is_rust.then_some(block));
    }
    blocks.into_iter()
}

/// The files that a file includes in its docs, as paths below `src`.
fn included(source: &str, folder: &str) -> impl Iterator<Item = String> {
    source
        .split("include_str!(\"")
        .skip(1)
        .filter_map(|rest| rest.split('"').next())
        .map(move |path| format!("{folder}{path}"))
}

fn read(path: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    fs::read_to_string(root.join(path)).expect(path)
}
