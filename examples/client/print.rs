//! Prints a message as plain text or JSON.

use std::io::{self, Write};

use serde::Serialize;
use stomp_proto::client::Message;

use super::visible::{visible, write_json};

#[derive(Serialize)]
struct JsonMessage {
    headers: Vec<[String; 2]>,
    body: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    malformed: Vec<String>,
}

/// Prints the headers and body with control characters escaped.
pub(crate) fn plain(message: &Message, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "MESSAGE")?;
    for header in message.headers() {
        writeln!(out, "    {}: {}", visible(&header.name()), visible(&header.value()))?;
    }
    for line in message.as_frame().malformed_headers() {
        writeln!(out, "    malformed header: {}", line.escape_ascii())?;
    }
    for deviation in message.deviations() {
        writeln!(out, "    broker deviates from STOMP: {deviation}")?;
    }
    writeln!(out)?;
    for line in String::from_utf8_lossy(message.body()).lines() {
        writeln!(out, "    {}", visible(line))?;
    }
    writeln!(out)
}

/// Prints one JSON object.
pub(crate) fn json(message: &Message, out: &mut dyn Write) -> io::Result<()> {
    let headers = message.headers().iter();
    let malformed = message.as_frame().malformed_headers();
    let message = JsonMessage {
        headers: headers.map(|header| [header.name().into(), header.value().into()]).collect(),
        body: message.body().escape_ascii().to_string(),
        malformed: malformed.map(|line| line.escape_ascii().to_string()).collect(),
    };
    write_json(&message, out)
}
