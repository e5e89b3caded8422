//! Prints a timeline as JSON lines.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::json;
use stomp_proto::Frame;
use stomp_proto::codec::DecodeErrorKind;
use stomp_proto::frame::Role;

use super::stream::{Entry, Happening};
use super::transcript::Title;
use super::visible::write_json;

#[derive(Serialize)]
struct Line {
    from: &'static str,
    #[serde(flatten)]
    content: Content,
    #[serde(skip_serializing_if = "Option::is_none")]
    at_ms: Option<u64>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Content {
    Frame {
        command: &'static str,
        headers: Vec<[String; 2]>,
        body: String,
        body_len: usize,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        malformed: Vec<String>,
    },
    Eols {
        eols: u64,
    },
    Error {
        error: String,
        offset: u64,
    },
}

/// Writes the line that starts a connection.
pub(crate) fn write_title(title: &Title, out: &mut dyn Write) -> io::Result<()> {
    write_json(&json!({ "connection": title.name }), out)
}

pub(crate) fn write_entry(entry: &Entry, out: &mut dyn Write) -> io::Result<()> {
    let content = match &entry.happening {
        Happening::Frame(frame) => frame_content(frame),
        Happening::Eols { count, .. } => Content::Eols { eols: *count },
        Happening::Error { error, .. } => {
            Content::Error { error: kind_name(error.kind), offset: error.offset }
        }
    };
    write_json(&Line { from: role_name(entry.from), content, at_ms: entry.at_ms }, out)
}

fn frame_content(frame: &Frame) -> Content {
    let headers = frame.headers().iter();
    Content::Frame {
        command: frame.command().as_str(),
        headers: headers.map(|header| [header.name().into(), header.value().into()]).collect(),
        body: frame.body().escape_ascii().to_string(),
        body_len: frame.body().len(),
        malformed: frame.malformed_headers().map(|line| line.escape_ascii().to_string()).collect(),
    }
}

fn role_name(role: Role) -> &'static str {
    match role {
        Role::Client => "client",
        Role::Server => "server",
    }
}

/// The name of an error kind, without its fields.
fn kind_name(kind: DecodeErrorKind) -> String {
    let mut name = format!("{kind:?}");
    name.truncate(name.find([' ', '{']).unwrap_or(name.len()));
    name
}
