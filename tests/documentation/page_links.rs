//! Checks that the pages that rustdoc includes can also be read as files.
//!
//! A link between them has two definitions: a relative path in the page, and a path for rustdoc in the
//! doc comment before its `include_str!`. So has a link to a section of a doc comment, whose relative path
//! is that of the source file, and a link to a file that rustdoc does not show, which there leads to a
//! heading of its own page, or to the file's address in the manifest's `repository`.

use std::path::{Path, PathBuf};

use crate::guide_links::{documentation, page_of};
use crate::{files, has_anchor, link_targets, links, prose, read, root};

/// The source files that include pages, each after its package.
const SOURCES: [(&str, &str); 3] =
    [("", "src/guide/mod.rs"), ("tokio", "src/lib.rs"), ("tokio", "src/testing.rs")];
/// What GitHub, GitLab, Bitbucket and Forgejo put between a repository and a branch or tag, in the
/// address of a file.
const FILE_VIEWS: [&str; 5] = ["/blob", "/-/blob", "/src", "/src/branch", "/src/tag"];

#[test]
fn links_between_pages_lead_to_the_same_heading_in_files_and_in_rustdoc() {
    for page in pages() {
        assert_eq!(page.faulty_links(), [""; 0], "{}", page.path.display());
    }
}

#[test]
fn every_guide_page_is_checked() {
    let pages = pages();
    for folder in ["src/guide", "tokio/src/guide"] {
        for path in files(&root().join(folder), "md") {
            assert!(pages.iter().any(|page| page.path == path), "{}", path.display());
        }
    }
}

#[test]
fn a_link_that_differs_or_works_in_only_one_place_is_reported() {
    let linked = "[text][a]\n\n[a]: client.md#time";
    let source = "[text][a]\n\n[a]: ../driver/mod.rs";
    let program = "# Program\n\n[text][a]\n\n[a]: ../../examples/programs/src/bin/chat.rs";
    for (text, comment, expected) in [
        (source, "[a]: crate::driver#back-pressure", None),
        (source, "[a]: crate::Io#rules-for-drivers", Some("a")),
        (program, "[a]: #program", None),
        (program, "[a]: #time", Some("a")),
        ("# Time\n\n[text][a]\n\n[a]: client.md#time", "[a]: #time", Some("a")),
        (linked, "[a]: crate::guide::client#time", None),
        ("[item](crate::Client), [heading](#time)", "", None),
        (linked, "[a]: crate::guide::client#disconnecting", Some("a")),
        (linked, "[a]: crate::guide::broker#time", Some("a")),
        (linked, "", Some("client.md#time")),
        ("", "[a]: crate::guide::client#time", Some("a")),
        ("[text][a]", "", Some("a")),
        ("[text](client.md)", "", Some("client.md")),
        ("[text](crate::guide::client)", "", Some("crate::guide::client")),
        ("[text](crate::client#states)", "", Some("crate::client#states")),
    ] {
        let page = Page::example(text, comment, None);
        assert_eq!(page.faulty_links(), expected.as_slice(), "{text:?} with {comment:?}");
    }
}

#[test]
fn an_address_must_lead_to_the_same_file_and_anchor_in_the_repository() {
    let (section, source) = ("../../docs/broker.md#tls", "../driver/mod.rs");
    for (in_file, address, is_same) in [
        (section, "ours/blob/main/docs/broker.md#tls", true),
        (section, "ours/-/blob/v1.0/docs/broker.md#tls", true),
        (section, "ours/src/main/docs/broker.md#tls", true),
        (section, "ours/src/branch/main/docs/broker.md#tls", true),
        (source, "ours/blob/main/src/driver/mod.rs", true),
        (section, "ours/blob/main/docs/broker.md#logins", false),
        (section, "ours/blob/main/docs/broker.md", false),
        (section, "ours/blob/main/docs/limits.md#tls", false),
        (section, "ours/docs/broker.md#tls", false),
        (section, "ours-fork/blob/main/docs/broker.md#tls", false),
        (source, "ours/blob/main/tokio/src/driver/mod.rs", false),
        (source, "other/blob/main/src/driver/mod.rs", false),
        (source, "other#back-pressure", false),
    ] {
        let text = format!("[text][a]\n\n[a]: {in_file}");
        let comment = format!("[a]: https://example.org/{address}");
        for repository in ["ours", "ours/", "ours.git"] {
            let line = format!("repository = \"https://example.org/{repository}\"");
            let page = Page::example(&text, &comment, repository_of(&line));
            assert_eq!(page.faulty_links().is_empty(), is_same, "{address} with {line}");
        }
        assert_eq!(Page::example(&text, &comment, None).faulty_links(), ["a"], "{address}");
    }
}

/// Both crates show this page, and no path to an item is valid in both.
#[test]
fn in_rustdoc_the_pitfalls_link_only_to_their_page_and_the_web() {
    let page = pages().into_iter().find(|page| page.path.ends_with("pitfalls.md")).unwrap();
    let replaced: Vec<_> = page.replaced().collect();
    let kept = link_targets(&page.text).filter(|link| !replaced.contains(link));
    for link in kept.chain(link_targets(&page.comment)) {
        assert!(link.starts_with('#') || link.starts_with("https://"), "{link}");
    }
}

/// Only rustdoc assumes that a block without a language is Rust.
#[test]
fn every_code_block_names_its_language() {
    for page in pages() {
        for block in page.text.split("```").skip(1).step_by(2) {
            let language = block.split([',', '\n']).next().unwrap();
            let is_named = ["rust", "sh", "text", "toml"].contains(&language);
            assert!(is_named, "{}: {block}", page.path.display());
        }
    }
}

/// Returns the targets of the links in this file that a doc comment replaces.
pub(crate) fn replaced_in_rustdoc(path: &Path) -> Vec<String> {
    let Some(page) = pages().into_iter().find(|page| page.path == path) else { return Vec::new() };
    page.replaced().map(str::to_owned).collect()
}

struct Page {
    package: PathBuf,
    path: PathBuf,
    text: String,
    /// The doc comment that rustdoc reads before the text.
    comment: String,
    /// The address of the repository, if the manifest has one.
    repository: Option<String>,
}

impl Page {
    fn example(text: &str, comment: &str, repository: Option<String>) -> Self {
        let path = root().join("src/guide/loops.md");
        Self { package: root(), path, text: text.into(), comment: comment.into(), repository }
    }

    /// Returns the label or the target of each link that is dead in one place, or differs between them.
    fn faulty_links(&self) -> Vec<&str> {
        // Rustdoc cannot follow a link to a file.
        let mut faulty: Vec<_> = links(&self.text).filter(|link| !link.starts_with('#')).collect();
        for target in self.replaced() {
            if let Some(index) = faulty.iter().position(|link| *link == target) {
                faulty.remove(index);
            }
        }
        // A file viewer cannot follow a path to a page, or to a section of a doc comment.
        for link in link_targets(&self.text).filter(|link| !link.starts_with("https://")) {
            let (path, anchor) = split_anchor(link);
            let is_section = path.starts_with("crate") && !anchor.is_empty();
            if is_section || page_of(&self.package, path).is_some() {
                faulty.push(link);
            }
        }
        for rest in prose(&self.text).flat_map(|line| line.split("][").skip(1)) {
            let label = rest.split(']').next().unwrap();
            if self.target(label).is_none() {
                faulty.push(label);
            }
        }
        for (label, in_rustdoc) in definitions(&self.comment) {
            if !self.target(label).is_some_and(|in_file| self.is_same(in_file, in_rustdoc)) {
                faulty.push(label);
            }
        }
        faulty
    }

    fn is_same(&self, in_file: &str, in_rustdoc: &str) -> bool {
        // A README also links to the published docs, which are not in the repository.
        if in_file.starts_with("https://") {
            return true;
        }
        let (file, file_anchor) = split_anchor(in_file);
        let (module, module_anchor) = split_anchor(in_rustdoc);
        let Ok(file) = self.path.with_file_name(file).canonicalize() else { return false };
        if let Some(page) = page_of(&self.package, module) {
            return page == file && file_anchor == module_anchor;
        }
        if module.contains("://") {
            return self.is_address_of(&file, module) && file_anchor == module_anchor;
        }
        if module.is_empty() {
            let is_in_rustdoc = pages().iter().any(|page| page.path == file);
            return !is_in_rustdoc && has_anchor(&self.text, module_anchor);
        }
        let is_source = file.extension().is_some_and(|extension| extension == "rs");
        is_source && has_anchor(&documentation(&file, &read(&file)), module_anchor)
    }

    fn is_address_of(&self, file: &Path, address: &str) -> bool {
        let Some(repository) = &self.repository else { return false };
        let Some(rest) = address.strip_prefix(repository) else { return false };
        FILE_VIEWS.iter().any(|view| {
            let Some(rest) = rest.strip_prefix(&format!("{view}/")) else { return false };
            let Some((_revision, path)) = rest.split_once('/') else { return false };
            file.strip_prefix(root()) == Ok(Path::new(path))
        })
    }

    fn replaced(&self) -> impl Iterator<Item = &str> {
        definitions(&self.comment).filter_map(|(label, _)| self.target(label))
    }

    fn target(&self, label: &str) -> Option<&str> {
        definitions(&self.text).find(|(defined, _)| *defined == label).map(|(_, target)| target)
    }
}

fn pages() -> Vec<Page> {
    let repository = repository_of(&read("Cargo.toml"));
    let mut pages = Vec::new();
    for (package, source) in SOURCES {
        let package = root().join(package);
        let source = package.join(source);
        let code = read(&source);
        let mut rest = code.as_str();
        while let Some((before, after)) = rest.split_once("include_str!(\"") {
            let name = after.split('"').next().unwrap();
            let path = source.with_file_name(name).canonicalize().unwrap();
            let comment = documentation(&source, before.rsplit("\n\n").next().unwrap());
            pages.push(Page {
                package: package.clone(),
                text: read(&path),
                path,
                comment,
                repository: repository.clone(),
            });
            rest = after;
        }
    }
    pages
}

fn repository_of(manifest: &str) -> Option<String> {
    let rest = manifest.lines().find_map(|line| line.strip_prefix("repository = \""))?;
    let address = rest.split('"').next().unwrap();
    Some(address.trim_end_matches('/').trim_end_matches(".git").to_owned())
}

/// Returns the label and the target of each link definition.
fn definitions(markdown: &str) -> impl Iterator<Item = (&str, &str)> {
    prose(markdown).filter_map(|line| line.strip_prefix('[')?.split_once("]: "))
}

fn split_anchor(link: &str) -> (&str, &str) {
    link.split_once('#').unwrap_or((link, ""))
}
