//! Checks the links to files, and to the headings of files and guides. Rustdoc checks the links to
//! items, but not their fragments.

use std::path::{Path, PathBuf};

use pulldown_cmark::{Event, Parser, Tag, TagEnd};

use crate::{files, read, root};

/// The guide of stomp-proto, as other crates link to it.
const PUBLISHED_GUIDE: &str = "https://docs.rs/stomp-proto/latest/stomp_proto/guide/";
/// The docs of stomp-tokio, as stomp-proto links to them.
const PUBLISHED_TOKIO: &str = "https://docs.rs/stomp-tokio/latest/stomp_tokio/";

#[test]
fn every_link_resolves() {
    let mut documents = files(root(), "md");
    documents.extend(files(&root().join("src"), "rs"));
    documents.extend(files(&root().join("tokio/src"), "rs"));
    let mut dead = Vec::new();
    for document in documents {
        for link in dead_links(&document, &read(&document)) {
            dead.push(format!("{}: {link}", document.display()));
        }
    }
    assert!(dead.is_empty(), "{dead:#?}");
}

#[test]
fn link_to_a_missing_file_or_heading_is_dead() {
    let page = "[a](../SECURITY.md#worst-case) [b](no.md) [c](#no) ![d](no.png) `f[0](x)`\n\n\
                [e]: ../README.md#no\n\n```\nf[0](x)\n```\n\n\
                [f](https://example.org) [g](crate::Client)";
    let dead = dead_links(&root().join("docs/architecture.md"), page);
    assert_eq!(dead, ["#no", "../README.md#no", "no.md", "no.png"]);
}

#[test]
fn doc_comment_link_to_a_missing_guide_heading_is_dead() {
    let source = "//! [a](crate::guide#connecting) [b](guide::client#no) [c](Client)\n\n\
                  /// [d]: crate::guide::no#time\nfn f() {} // [e](guide#no)";
    let dead = dead_links(&root().join("src/lib.rs"), source);
    assert_eq!(dead, ["crate::guide::no#time", "guide::client#no"]);
}

/// Returns the dead links in `text`, which is the content of a page or a source file.
fn dead_links(document: &Path, text: &str) -> Vec<String> {
    let is_page = document.extension() == Some("md".as_ref());
    let texts = if is_page { vec![text.to_owned()] } else { doc_comments(text) };
    let mut dead = Vec::new();
    for link in texts.iter().flat_map(|markdown| links(markdown)) {
        let (path, anchor) = link.split_once('#').unwrap_or((&link, ""));
        let target = match guide_page(document, path) {
            Some(page) if !anchor.is_empty() => page,
            // An item or a web page.
            _ if !is_page || path.contains(':') || path == "crate" => continue,
            _ if path.is_empty() => document.to_owned(),
            _ => document.with_file_name(path),
        };
        if !target.exists() || !(anchor.is_empty() || has_heading(&read(target), anchor)) {
            dead.push(link);
        }
    }
    dead.sort();
    dead
}

/// Returns the Markdown of each doc comment.
fn doc_comments(source: &str) -> Vec<String> {
    let mut comments = vec![String::new()];
    for line in source.lines().map(str::trim_start) {
        let comment = comments.last_mut().unwrap();
        if let Some(text) = line.strip_prefix("///").or(line.strip_prefix("//!")) {
            comment.push_str(text.trim_start());
            comment.push('\n');
        } else if !comment.is_empty() {
            comments.push(String::new());
        }
    }
    comments
}

/// Returns the targets of the links, images and link definitions. A doc comment can define a link
/// that only an included page uses.
fn links(markdown: &str) -> Vec<String> {
    let parser = Parser::new(markdown);
    let definitions = parser.reference_definitions().iter();
    let mut links: Vec<_> = definitions.map(|(_, link)| link.dest.to_string()).collect();
    for event in parser {
        if let Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) = event {
            links.push(dest_url.into_string());
        }
    }
    links
}

/// Forges and rustdoc derive the same anchor from a heading.
fn has_heading(markdown: &str, anchor: &str) -> bool {
    let is_punctuation = |c: char| !c.is_alphanumeric() && c != '-' && c != '_';
    let mut title = String::new();
    for event in Parser::new(markdown) {
        match event {
            Event::Start(Tag::Heading { .. }) => title.clear(),
            Event::Text(text) | Event::Code(text) => title += &text.replace(' ', "-"),
            Event::End(TagEnd::Heading(_))
                if title.to_lowercase().replace(is_punctuation, "") == anchor =>
            {
                return true;
            }
            _ => {}
        }
    }
    false
}

/// Returns the Markdown file that rustdoc shows at `path`, if that is a page of a guide.
fn guide_page(document: &Path, path: &str) -> Option<PathBuf> {
    let tokio = root().join("tokio");
    let is_in_tokio = document.starts_with(&tokio);
    let core_page = |name: &str| root().join(format!("src/guide/{name}.md"));
    let tokio_page = |name: &str| match name {
        // stomp-tokio re-exports this page.
        "brokers" => core_page(name),
        _ => tokio.join(format!("src/guide/{name}.md")),
    };
    // The front page of stomp-tokio is its README.
    let front_page = tokio.join("README.md");
    if let Some(rest) = path.strip_prefix(PUBLISHED_GUIDE) {
        let name = rest.split('/').next().filter(|name| !name.is_empty() && *name != "index.html");
        return Some(core_page(name.unwrap_or("tutorial")));
    }
    if let Some(rest) = path.strip_prefix(PUBLISHED_TOKIO) {
        return Some(rest.split_terminator('/').next_back().map_or(front_page, tokio_page));
    }
    match path.split("::").collect::<Vec<_>>()[..] {
        ["crate"] if is_in_tokio => Some(front_page),
        ["crate", "guide"] | ["guide"] if is_in_tokio => Some(tokio_page("guide")),
        ["crate", "guide", name] | ["guide", name] if is_in_tokio => Some(tokio_page(name)),
        [.., "guide"] => Some(core_page("tutorial")),
        [.., "guide", name] => Some(core_page(name)),
        _ => None,
    }
}
