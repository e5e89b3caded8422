//! Checks the links to headings of the guides. Rustdoc checks the path of a link, but not its fragment.

use std::path::{Path, PathBuf};

use crate::{files, has_heading, link_targets, read, root};

/// The guide of stomp-proto, as other crates link to it.
const PUBLISHED_GUIDE: &str = "https://docs.rs/stomp-proto/latest/stomp_proto/guide/";
/// The docs of stomp-tokio, as stomp-proto links to them.
const PUBLISHED_TOKIO: &str = "https://docs.rs/stomp-tokio/latest/stomp_tokio/";

#[test]
fn every_link_to_a_guide_heading_resolves() {
    for package in [root(), root().join("tokio")] {
        let mut pages = files(&package.join("src"), "md");
        pages.extend(files(&package.join("src"), "rs"));
        pages.push(package.join("README.md"));
        let mut checked = 0;
        for page in pages {
            let text = documentation(&page, &read(&page));
            for link in link_targets(&text) {
                if let Some(is_valid) = check(&package, link) {
                    assert!(is_valid, "{}: {link}", page.display());
                    checked += 1;
                }
            }
        }
        assert!(checked > 0, "found no link in {}", package.display());
    }
}

#[test]
fn a_missing_heading_or_page_is_reported() {
    let (core, tokio) = (root(), root().join("tokio"));
    for (package, link, expected) in [
        (&tokio, "crate::guide#stopping", Some(true)),
        (&tokio, "crate::guide#stop", Some(false)),
        (&tokio, "crate::guide::servers#spring", Some(true)),
        (&tokio, "crate::guide::servers#stopping", Some(false)),
        (&tokio, "crate::guide::pitfalls#messages-are-lost", Some(true)),
        (&tokio, "crate::guide::pitfalls#spring", Some(false)),
        (&tokio, "crate#a-worker", Some(true)),
        (&tokio, "crate#stopping", Some(false)),
        (&tokio, &format!("{PUBLISHED_GUIDE}library/#one-waker"), Some(true)),
        (&tokio, &format!("{PUBLISHED_GUIDE}library/#two-wakers"), Some(false)),
        (&core, &format!("{PUBLISHED_TOKIO}#a-worker"), Some(true)),
        (&core, &format!("{PUBLISHED_TOKIO}guide/servers/#spring"), Some(true)),
        (&core, &format!("{PUBLISHED_TOKIO}guide/#spring"), Some(false)),
        (&core, "crate::guide#connecting", Some(true)),
        (&core, "crate::guide#stopping", Some(false)),
        (&tokio, "stomp_proto::guide#connecting", Some(true)),
        (&tokio, &format!("{PUBLISHED_GUIDE}#connecting"), Some(true)),
        (&core, "guide::client#time", Some(true)),
        (&core, "crate::guide::errors#time", Some(false)),
        (&core, "crate::guide::servers#spring", Some(false)),
        (&core, "crate::guide::client", None),
        (&core, "crate::Io#rules-for-drivers", None),
    ] {
        assert_eq!(check(package, link), expected, "{link}");
    }
}

#[test]
fn links_are_found_in_doc_comments_but_not_in_code() {
    let source = "//! [a](guide#a)\n    /// ```\n    /// f[0](x);\n    /// ```\n    /// [b]: guide#b\n\
                  // [c](guide#c)\nfn f() { g[0](y) }";
    let text = documentation(Path::new("lib.rs"), source);
    assert_eq!(link_targets(&text).collect::<Vec<_>>(), ["guide#a", "guide#b"]);
}

/// Returns the Markdown of a page, or of the doc comments of a source file.
pub(crate) fn documentation(file: &Path, text: &str) -> String {
    if file.extension().is_some_and(|extension| extension == "md") {
        return text.to_owned();
    }
    let mut markdown = String::new();
    for line in text.lines().map(str::trim_start) {
        if let Some(comment) = line.strip_prefix("///").or(line.strip_prefix("//!")) {
            markdown.push_str(comment.trim_start());
            markdown.push('\n');
        }
    }
    markdown
}

/// Returns whether the heading exists, or `None` if the link does not lead to a heading of a guide.
fn check(package: &Path, link: &str) -> Option<bool> {
    let (path, anchor) = link.split_once('#')?;
    let page = page_of(package, path)?;
    Some(page.exists() && has_heading(&page, anchor))
}

/// Returns the Markdown file that rustdoc shows at `path`.
pub(crate) fn page_of(package: &Path, path: &str) -> Option<PathBuf> {
    let page = |package: &Path, name: &str| package.join(format!("src/guide/{name}.md"));
    if let Some(rest) = path.strip_prefix(PUBLISHED_GUIDE) {
        let name = rest.split('/').next().filter(|name| !name.is_empty() && *name != "index.html");
        return Some(page(&root(), name.unwrap_or("introduction")));
    }
    if let Some(rest) = path.strip_prefix(PUBLISHED_TOKIO) {
        let tokio = root().join("tokio");
        return Some(match rest.split_terminator('/').next_back() {
            None => tokio.join("README.md"),
            Some("pitfalls") => page(&root(), "pitfalls"),
            Some(name) => page(&tokio, name),
        });
    }
    let segments: Vec<_> = path.split("::").collect();
    match segments[..] {
        // The front page of stomp-tokio is its README.
        ["crate"] if package.ends_with("tokio") => Some(package.join("README.md")),
        // stomp-tokio re-exports `pitfalls`.
        ["stomp_proto", "guide", name] | [.., "guide", name @ "pitfalls"] => {
            Some(page(&root(), name))
        }
        ["crate", "guide"] | ["guide"] if package.ends_with("tokio") => {
            Some(page(package, "guide"))
        }
        [.., "guide"] => Some(page(&root(), "introduction")),
        [.., "guide", name] => Some(page(package, name)),
        _ => None,
    }
}
