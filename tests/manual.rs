//! The links of the manual resolve, and its tables say what the code says.

#![expect(clippy::unwrap_used, reason = "a test may panic where it sets things up")]

use core::fmt::Debug;
use std::fs;
use std::path::{Path, PathBuf};

use stomp_proto::Limits;
use stomp_proto::client::Leniency;
use stomp_proto::server::Dialect;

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
        let packed: Vec<_> = names.map(|it| package.join(it.trim_start_matches('/'))).collect();
        assert_eq!(dead_links(&packed), [""; 0]);
    }
}

#[test]
fn a_link_to_a_missing_file_or_heading_or_out_of_the_package_is_dead() {
    let (page, packed) = (root().join("docs/api.md"), [root().join("docs")]);
    let text = "[a](limits.md#a-peer-that-hangs) [b](no.md) [c](#no)\n[d]: ../README.md\n\
                ```\nf[0](x)\n```\n[e](https://example.org) [f](crate::Client)";
    let dead: Vec<_> = links(text).filter(|link| !resolves(&page, link, &packed)).collect();
    assert_eq!(dead, ["no.md", "#no", "../README.md"]);
}

#[test]
fn the_tables_have_each_field_of_each_preset() {
    assert_table("docs/limits.md", &[Limits::SERVER, Limits::CLIENT]);
    assert_table("docs/dialects.md", &[Dialect::LENIENT, Dialect::SPEC, Dialect::KUBEMQ]);
    assert_table("docs/dialects.md", &[Leniency::LENIENT, Leniency::STRICT]);
}

#[test]
fn the_guide_names_each_kind_of_error() {
    let page = read("src/guide/errors.md");
    let code = read("src/session/error.rs") + &read("tokio/src/error.rs");
    let of_core = ["RequestError", "UsageError", "CloseReason", "ProtocolError"].map(|it| (it, it));
    let of_tokio = ["ConnectError", "SendError", "Error", "EndReason"].map(|it| (it, "tokio"));
    for (name, heading) in of_core.into_iter().chain(of_tokio) {
        let section = page.split("\n# ").find(|it| it.lines().next().unwrap().contains(heading));
        let body = code.split_once(&format!("pub enum {name} {{")).unwrap().1;
        let lines = body.lines().take_while(|line| *line != "}").map(str::trim);
        for line in lines.filter(|line| line.starts_with(char::is_uppercase)) {
            let kind = line.split([' ', '(', ',']).next().unwrap();
            assert!(section.unwrap().contains(&format!("`{kind}`")), "{name}::{kind}");
        }
    }
}

/// The page has a row for each field: its name, and then its value in each preset.
fn assert_table(page: &str, presets: &[impl Debug]) {
    let text = read(page);
    for (column, preset) in presets.iter().enumerate() {
        let shown = format!("{preset:#?}").replace(',', "");
        for (field, value) in shown.lines().filter_map(|line| line.trim().split_once(": ")) {
            let row = text.lines().find_map(|line| line.strip_prefix(&format!("| `{field}` | ")));
            let cell = row.and_then(|row| row.split(" | ").nth(column)).unwrap_or("no row");
            let said = match cell.split_once(' ') {
                Some((count, "KiB")) => (count.parse::<u64>().unwrap() << 10).to_string(),
                Some((count, "MiB")) => (count.parse::<u64>().unwrap() << 20).to_string(),
                _ => cell.replace([' ', ','], ""),
            };
            assert!(said == value || cell == "–", "{page}: {field} is {value}, not {cell}");
        }
    }
}

/// The links in these files and folders that lead nowhere, or out of them.
fn dead_links(within: &[PathBuf]) -> Vec<String> {
    let pages: Vec<_> = within.iter().flat_map(|path| pages(path)).collect();
    assert!(!pages.is_empty(), "no page in {within:?}");
    let mut dead = Vec::new();
    for page in pages {
        for link in links(&read(&page)).filter(|link| !resolves(&page, link, within)) {
            dead.push(format!("{}: {link}", page.display()));
        }
    }
    dead
}

/// The links to files and headings. Rustdoc checks the links to items.
fn links(text: &str) -> impl Iterator<Item = &str> {
    let all = prose(text).flat_map(|line| {
        let inline = line.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        let definition = line.strip_prefix('[').and_then(|rest| rest.split_once("]: "));
        inline.chain(definition.map(|(_, link)| link))
    });
    all.filter(|link| !link.contains(':') && link.split('#').next() != Some("crate"))
}

fn resolves(page: &Path, link: &str, within: &[PathBuf]) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let Ok(target) = target.canonicalize() else { return false };
    let is_its_heading = |line: &str| {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        let is_punctuation = |it: char| !it.is_alphanumeric() && it != '-' && it != '_';
        line.starts_with('#') && title.replace(is_punctuation, "") == anchor
    };
    within.iter().any(|path| target.starts_with(path))
        && (anchor.is_empty() || prose(&read(target)).any(is_its_heading))
}

/// The lines outside blocks of code.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").step_by(2).flat_map(str::lines)
}

/// The Markdown files at or below a path, without what tools have put there.
fn pages(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else {
        return Vec::from_iter(path.extension().filter(|it| *it == "md").map(|_| path.to_owned()));
    };
    let ours = entries.map(Result::unwrap).filter(|entry| {
        let name = entry.file_name().into_string().unwrap();
        !name.starts_with('.') && name != "target" && name != "node_modules"
    });
    ours.flat_map(|entry| pages(&entry.path())).collect()
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).canonicalize().unwrap()
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(root().join(path)).unwrap()
}
