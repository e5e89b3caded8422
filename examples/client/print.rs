//! Prints a message as plain text or JSON.

use std::io::{self, Write};

use serde_json::Value;
use stomp_proto::client::Message;

use super::visible::{visible, visible_json};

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

/// Prints one JSON object. It is formatted by hand to keep the order of its members.
pub(crate) fn json(message: &Message, out: &mut dyn Write) -> io::Result<()> {
    let headers = message.headers().iter().map(|header| [header.name(), header.value()]);
    let headers: Value = headers.collect();
    let headers = visible_json(&headers.to_string());
    let body = Value::from(message.body().escape_ascii().to_string());
    write!(out, r#"{{"headers":{headers},"body":{body}"#)?;
    let malformed = message.as_frame().malformed_headers();
    let malformed: Vec<_> = malformed.map(|line| line.escape_ascii().to_string()).collect();
    if !malformed.is_empty() {
        write!(out, r#","malformed":{}"#, Value::from(malformed))?;
    }
    writeln!(out, "}}")
}
