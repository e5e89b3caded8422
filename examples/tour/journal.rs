//! Prints the traffic and records how the versions differ.

use core::time::Duration;
use std::io::{self, Write};

use stomp_proto::Version;
use stomp_proto::frame::Role;

use super::visible::visible;

/// Aligns continuation lines with the command.
const INDENT: &str = "          ";

/// Prints the traffic of one connection.
pub(crate) struct Journal<'a> {
    out: &'a mut dyn Write,
    /// The time of the last entry.
    latest: Duration,
    summary: Summary,
}

/// The details that differ between versions.
#[derive(Debug)]
pub(crate) struct Summary {
    version: Version,
    /// The headers by which ACK names a message.
    ack: String,
    /// The order's note header, as encoded on the wire.
    note: String,
    heart_beats: u32,
}

impl<'a> Journal<'a> {
    pub(crate) fn new(version: Version, out: &'a mut dyn Write) -> io::Result<Self> {
        heading(&format!("STOMP {version}"), out)?;
        let ack = String::new();
        let note = String::new();
        let summary = Summary { version, ack, note, heart_beats: 0 };
        Ok(Self { out, latest: Duration::ZERO, summary })
    }

    /// Prints a frame or heart-beat.
    pub(crate) fn frame(&mut self, now: Duration, from: Role, bytes: &[u8]) -> io::Result<()> {
        let text = String::from_utf8_lossy(bytes);
        let Some((head, body)) = text.trim_end_matches('\0').split_once("\n\n") else {
            self.summary.heart_beats += 1;
            return self.entry(now, arrow(from), "heart-beat");
        };
        let mut lines = head.split('\n');
        let command = lines.next().unwrap_or_default();
        self.entry(now, arrow(from), command)?;
        for line in lines {
            self.summary.add(command, line);
            writeln!(self.out, "{INDENT}{}", visible(line))?;
        }
        if !body.is_empty() {
            writeln!(self.out, "\n{INDENT}{}", visible(body))?;
        }
        Ok(())
    }

    /// Prints that one side closed its stream.
    pub(crate) fn end(&mut self, now: Duration, from: Role) -> io::Result<()> {
        self.entry(now, arrow(from), "end of stream")
    }

    /// Prints a remark from an application.
    pub(crate) fn note(&mut self, now: Duration, who: Role, text: &str) -> io::Result<()> {
        let who = match who {
            Role::Client => "client",
            Role::Server => "broker",
        };
        self.entry(now, '·', &format!("{who}: {}", visible(text)))
    }

    /// Ends the journal of the connection.
    pub(crate) fn finish(self) -> io::Result<Summary> {
        writeln!(self.out, "\n")?;
        Ok(self.summary)
    }

    fn entry(&mut self, now: Duration, mark: char, text: &str) -> io::Result<()> {
        if now != self.latest {
            self.latest = now;
            writeln!(self.out)?;
        }
        writeln!(self.out, "{:>4} ms {mark} {text}", now.as_millis())
    }
}

impl Summary {
    /// Records a header line if it differs between versions.
    fn add(&mut self, command: &str, line: &str) {
        let Some((name, value)) = line.split_once(':') else { return };
        match (command, name) {
            ("ACK", "transaction") => {}
            ("ACK", name) if self.ack.is_empty() => self.ack = name.into(),
            ("ACK", name) => self.ack = format!("{}, {name}", self.ack),
            ("SEND", "note") => self.note = value.into(),
            _ => {}
        }
    }
}

/// Prints the differences, one line per version.
pub(crate) fn write_summaries(summaries: &[Summary], out: &mut dyn Write) -> io::Result<()> {
    heading("What differed", out)?;
    writeln!(out, "     {:<26}{:<24}heart-beats", "ACK names", "the note on the wire")?;
    for Summary { version, ack, note, heart_beats } in summaries {
        writeln!(out, "{version}  {ack:<26}{note:<24}{heart_beats}")?;
    }
    Ok(())
}

fn heading(text: &str, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{text}\n{}\n", "=".repeat(text.len()))
}

fn arrow(from: Role) -> char {
    match from {
        Role::Client => '→',
        Role::Server => '←',
    }
}
