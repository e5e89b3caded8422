//! Checks the manual's links, and compares its tables with the code.

#![cfg(test)]

mod clauses;
mod guide_links;
mod page_links;
mod paths;
mod states;

use core::fmt::Debug;
use std::fs;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

use stomp_proto::bytes::BytesMut;
use stomp_proto::client::Leniency;
use stomp_proto::codec::{ContentLength, EncodeError, encode};
use stomp_proto::server::Dialect;
use stomp_proto::{Command, Frame, Limits, Version};

#[test]
fn every_link_resolves_in_the_repository() {
    assert_eq!(dead_links(&[root()]), [""; 0]);
}

#[test]
fn every_link_of_a_packed_page_resolves_in_its_package() {
    for package in [root(), root().join("tokio")] {
        let manifest = read(package.join("Cargo.toml"));
        let include = manifest.split_once("\ninclude = [").unwrap().1.split(']').next().unwrap();
        let names = include.split('"').skip(1).step_by(2);
        let packed: Vec<_> = names.map(|name| package.join(name.trim_start_matches('/'))).collect();
        assert_eq!(dead_links(&packed), [""; 0]);
    }
}

#[test]
fn a_link_to_a_missing_file_or_heading_or_out_of_the_package_is_dead() {
    let (page, packed) = (root().join("docs/dialects.md"), [root().join("docs")]);
    let text = "[a](limits.md#a-peer-that-hangs) [b](no.md) [c](#no)\n[d]: ../README.md\n\
                ```\nf[0](x)\n```\n[e](https://example.org) [f](crate::Client)";
    let dead: Vec<_> = links(text).filter(|link| !resolves(&page, link, &packed)).collect();
    assert_eq!(dead, ["no.md", "#no", "../README.md"]);
}

#[test]
fn preset_tables_match_the_code() {
    let (limits, dialects) = (read("docs/limits.md"), read("docs/dialects.md"));
    assert_presets(&limits, &[("SERVER", Limits::SERVER), ("CLIENT", Limits::CLIENT)]);
    assert_presets(&dialects, &[("LENIENT", Leniency::LENIENT), ("STRICT", Leniency::STRICT)]);
    assert_presets(
        &dialects,
        &[("LENIENT", Dialect::LENIENT), ("SPEC", Dialect::SPEC), ("KUBEMQ", Dialect::KUBEMQ)],
    );
}

#[test]
fn a_wrong_missing_or_extra_row_fails_the_preset_check() {
    let page = read("docs/limits.md");
    let row = page.lines().find(|line| line.starts_with("| `max_headers`")).unwrap();
    let row = format!("{row}\n");
    let extra = row.replace("max_headers", "max_footers") + &row;
    for changed in [row.replace("128", "129"), row.replace("128", "–"), String::new(), extra] {
        let page = page.replace(&row, &changed);
        let presets = [("SERVER", Limits::SERVER), ("CLIENT", Limits::CLIENT)];
        assert!(catch_unwind(|| assert_presets(&page, &presets)).is_err(), "{changed}");
    }
}

#[test]
fn the_escape_table_matches_the_encoder() {
    let characters =
        [("colon", ':'), ("backslash", '\\'), ("LF", '\n'), ("CR", '\r'), ("NUL", '\0')];
    let expected = characters.map(|(name, character)| {
        let frame = Frame::builder(Command::Send).header("k", &character.to_string()).build();
        let [v1_0, v1_1, v1_2] = Version::ALL.map(|version| {
            let mut out = BytesMut::new();
            match encode(frame.as_frame_ref(), version, ContentLength::Omit, &mut out) {
                Ok(()) => {
                    let text = String::from_utf8(out.to_vec()).unwrap();
                    text.lines().find_map(|line| line.strip_prefix("k:")).unwrap().to_owned()
                }
                Err(EncodeError::Unrepresentable { .. }) => "refused".to_owned(),
                Err(other) => other.to_string(),
            }
        });
        [name.to_owned(), v1_0, v1_1, v1_2]
    });
    let page = read("src/guide/versions.md");
    assert_eq!(rows(&page, &["Character", "1.0", "1.1", "1.2"]), expected);
}

#[test]
fn rust_examples_in_the_manual_run_as_doc_tests() {
    let doc_tests = read("examples/programs/src/lib.rs");
    let docs = files(&root().join("docs"), "md").into_iter();
    let docs = docs.map(|path| format!("docs/{}", path.file_name().unwrap().to_string_lossy()));
    for page in docs.chain(["README.md".into(), "src/README.md".into()]) {
        for fence in read(&page).lines().filter(|line| line.starts_with("```rust")) {
            assert_eq!(fence, "```rust", "{page} has an example that may not run");
            assert!(doc_tests.contains(&format!("../{page}\"")), "{page} is not a doc test");
        }
    }
}

#[test]
fn the_index_of_examples_has_a_command_for_each_program() {
    let index = read("examples/README.md");
    let rows = rows(&index, &["Program", "Shows", "Command"]);
    for path in files(&root().join("examples"), "rs") {
        let name = path.file_stem().unwrap().to_string_lossy();
        let folder = path.parent().unwrap().file_name().unwrap().to_string_lossy();
        let (title, command) = match (&*folder, &*name) {
            ("bin", _) => (&name, format!("cargo run -p stomp-programs --bin {name}")),
            ("guide", _) if path.starts_with(root().join("examples/programs/tests")) => continue,
            ("guide", _) => (&name, "cargo test --doc guide::".to_owned()),
            ("programs", _) => continue,
            (_, "main") => (&folder, format!("cargo run --example {folder}")),
            _ => continue,
        };
        let link = format!("[{title}](");
        let is_listed =
            rows.iter().any(|row| row[0].starts_with(&link) && row[2].contains(&command));
        assert!(is_listed, "no row has {title} and `{command}`");
    }
    for path in files(&root().join("tokio/examples"), "rs") {
        let name = path.file_name().unwrap().to_string_lossy();
        assert!(index.contains(&format!("(../tokio/examples/{name})")), "no row has {name}");
    }
}

/// The packaged README is a separate file because it cannot link to `docs/`.
#[test]
fn both_readmes_have_the_same_features_and_example() {
    let pages = ["README.md", "src/README.md"].map(read);
    for heading in ["Features\n", "Example\n"] {
        let [repository, packaged] = pages
            .each_ref()
            .map(|page| page.split("\n## ").find(|section| section.starts_with(heading)).unwrap());
        assert_eq!(repository, packaged);
    }
}

#[test]
fn readme_decoding_ratios_match_the_performance_page() {
    let (readme, page) = (read("README.md"), read("docs/performance.md"));
    assert_ratios(&readme, &page, "instructions");
    assert_ratios(&readme, &page, "time");
}

#[test]
fn a_changed_ratio_count_or_version_fails_the_ratio_check() {
    let readme = "| | stomp-proto | peer 1.0 |\n|---|---|---|\n\
                  | Relative decoding time³ | 1 | 3.0 |\n\
                  | The same, with escapes | 1 | does not unescape |";
    let page = "| time per frame, ns | plain | escapes |\n|---|--:|--:|\n\
                | **stomp-proto** | 1,000 | 2,000 |\n| peer 1.0 | 3,000 (3.0×) | — |";
    let assert_ratios = |readme: &str, page: &str| assert_ratios(readme, page, "time");
    assert_ratios(readme, page);
    for (old, new) in [("3.0", "3.1"), ("peer 1.0", "peer 1.1"), ("does not unescape", "2.0")] {
        assert!(catch_unwind(|| assert_ratios(&readme.replace(old, new), page)).is_err(), "{new}");
    }
    for (old, new) in [("3.0×", "3.1×"), ("3,000", "4,000"), ("—", "4,000 (2.0×)")] {
        assert!(catch_unwind(|| assert_ratios(readme, &page.replace(old, new))).is_err(), "{new}");
    }
}

#[test]
fn the_guide_names_each_error_variant() {
    let pages = ["src/guide/errors.md", "tokio/src/guide/guide.md"].map(read);
    let sections = pages.iter().flat_map(|page| page.split("\n#").skip(1));
    let paths = ["src", "tokio/src"].iter().flat_map(|dir| files(&root().join(dir), "rs"));
    let source: String = paths.map(read).collect();
    let core =
        ["RequestError", "UsageError", "CloseReason", "ProtocolError"].map(|name| (name, name));
    let tokio =
        ["ConnectError", "SendError", "Error", "EndReason"].map(|name| (name, "about each error"));
    for (name, heading) in core.into_iter().chain(tokio) {
        let section =
            sections.clone().find(|section| section.lines().next().unwrap().contains(heading));
        let body = source.split_once(&format!("pub enum {name} {{")).unwrap().1;
        let lines = body.lines().take_while(|line| *line != "}").map(str::trim);
        let variants: Vec<_> = lines.filter(|line| line.starts_with(char::is_uppercase)).collect();
        assert!(!variants.is_empty(), "found no variant of {name}");
        for line in variants {
            let variant = line.split([' ', '(', ',']).next().unwrap();
            assert!(section.unwrap().contains(&format!("`{variant}`")), "{name}::{variant}");
        }
    }
}

/// Asserts that the README's ratios are those of the page, and follow from its measurements.
fn assert_ratios(readme: &str, page: &str, measure: &str) {
    let header = if measure == "time" { "time per frame, ns" } else { "instructions per frame" };
    let measured = rows(page, &[header]);
    let ours = measured.iter().find(|row| row[0] == "**stomp-proto**").unwrap();
    let count = |cell: &str| cell.replace(',', "").parse::<f64>().unwrap();
    let ratio = |name: &str, column: usize| {
        let Some(row) = measured.iter().find(|row| row[0] == name) else {
            return "not measured".to_owned();
        };
        if row[column] == "—" {
            return "does not unescape".to_owned();
        }
        let (theirs, documented) = row[column].split_once(' ').unwrap();
        let ratio = format!("{:.1}", count(theirs) / count(ours[column]));
        assert_eq!(documented, format!("({ratio}×)"), "{name}");
        ratio
    };
    let peers = readme.lines().find_map(|line| line.strip_prefix("| | stomp-proto |")).unwrap();
    let features = rows(readme, &["", "stomp-proto"]);
    let title = format!("Relative decoding {measure}");
    let first = features.iter().position(|row| row[0].starts_with(&title)).unwrap();
    // The row after it has the ratios with escapes.
    for (column, row) in [(1, &features[first]), (2, &features[first + 1])] {
        let mut expected = vec!["1".to_owned()];
        expected.extend(peers.split_terminator('|').map(|name| ratio(name.trim(), column)));
        assert_eq!(row[1..], expected, "{title}");
    }
}

/// Asserts that the tables with these presets as columns list exactly their fields and values.
fn assert_presets(page: &str, presets: &[(&str, impl Debug)]) {
    let header: Vec<_> =
        ["Field"].into_iter().chain(presets.iter().map(|preset| preset.0)).collect();
    let rows = rows(page, &header);
    assert!(!rows.is_empty(), "no table starts with {header:?}");
    for (column, (name, preset)) in (1..).zip(presets) {
        let mut documented: Vec<_> =
            rows.iter().map(|row| format!("{}: {},", row[0], debug_form(row[column]))).collect();
        let debug = format!("{preset:#?}");
        let mut actual: Vec<_> =
            debug.lines().filter_map(|line| line.strip_prefix("    ")).collect();
        documented.sort_unstable();
        actual.sort_unstable();
        assert_eq!(documented, actual, "{name}");
    }
}

/// Converts a cell such as `64 KiB`, `1,024` or `10 s` to what `Debug` prints.
fn debug_form(cell: &str) -> String {
    match cell.split_once(' ') {
        Some((count, "KiB")) => (count.parse::<u64>().unwrap() << 10).to_string(),
        Some((count, "MiB")) => (count.parse::<u64>().unwrap() << 20).to_string(),
        _ => cell.replace([' ', ','], ""),
    }
}

/// Returns the body rows of all tables whose first columns are `header`.
fn rows<'a>(page: &'a str, header: &[&str]) -> Vec<Vec<&'a str>> {
    let cells = |line: &'a str| -> Vec<_> {
        line.trim_matches('|').split('|').map(|cell| cell.trim_matches([' ', '`'])).collect()
    };
    let tables = page.split("\n\n").map(|block| block.lines().map(cells).collect::<Vec<_>>());
    tables
        .filter(|table| table.first().is_some_and(|first| first.starts_with(header)))
        .flat_map(|table| table.into_iter().skip(2))
        .collect()
}

/// Returns the links in these files and directories whose target is missing or outside them. A link
/// that rustdoc replaces is only for the repository, so it may lead anywhere in that.
fn dead_links(within: &[PathBuf]) -> Vec<String> {
    let pages: Vec<_> = within.iter().flat_map(|path| files(path, "md")).collect();
    assert!(!pages.is_empty(), "no page in {within:?}");
    let mut dead = Vec::new();
    for page in pages {
        let replaced = page_links::replaced_in_rustdoc(&page);
        for link in links(&read(&page)) {
            let is_replaced = replaced.iter().any(|target| target == link);
            let within = if is_replaced { &[root()] } else { within };
            if !resolves(&page, link, within) {
                dead.push(format!("{}: {link}", page.display()));
            }
        }
    }
    dead
}

/// Extracts the links to files and their headings. Rustdoc and `guide_links` check the links to items.
fn links(text: &str) -> impl Iterator<Item = &str> {
    link_targets(text).filter(|link| !link.contains(':') && link.split('#').next() != Some("crate"))
}

fn link_targets(text: &str) -> impl Iterator<Item = &str> {
    prose(text).flat_map(|line| {
        let inline = line.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        let definition = line.strip_prefix('[').and_then(|rest| rest.split_once("]: "));
        inline.chain(definition.map(|(_, link)| link))
    })
}

fn resolves(page: &Path, link: &str, within: &[PathBuf]) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let Ok(target) = target.canonicalize() else { return false };
    within.iter().any(|path| target.starts_with(path))
        && (anchor.is_empty() || has_heading(&target, anchor))
}

fn has_heading(page: &Path, anchor: &str) -> bool {
    has_anchor(&read(page), anchor)
}

/// Forges and rustdoc derive the same anchor from a heading.
fn has_anchor(markdown: &str, anchor: &str) -> bool {
    let is_its_heading = |line: &str| {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        let is_punctuation = |c: char| !c.is_alphanumeric() && c != '-' && c != '_';
        line.starts_with('#') && title.replace(is_punctuation, "") == anchor
    };
    prose(markdown).any(is_its_heading)
}

/// Returns the lines outside code blocks.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").step_by(2).flat_map(str::lines)
}

/// Finds the files with an extension at or below `path`, skipping hidden and build directories.
fn files(path: &Path, extension: &str) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else {
        return Vec::from_iter(
            path.extension().filter(|found| *found == extension).map(|_| path.to_owned()),
        );
    };
    let ours = entries.map(Result::unwrap).filter(|entry| {
        let name = entry.file_name().into_string().unwrap();
        !name.starts_with('.') && name != "target" && name != "node_modules"
    });
    ours.flat_map(|entry| files(&entry.path(), extension)).collect()
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).canonicalize().unwrap()
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(root().join(path)).unwrap().replace("\r\n", "\n")
}
