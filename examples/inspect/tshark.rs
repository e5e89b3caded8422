//! Reads the output of `tshark -z follow,tcp,raw`: a heading, and a line of hex digits for each packet.

use std::io::{self, Read};

use super::lines::Lines;

/// The start of the line above and below a connection.
pub(crate) const RULE: &str = "========";

/// The payload of a packet.
#[derive(Debug)]
pub(crate) struct Packet {
    /// Whether the line starts with a tab, which is how tshark marks its Node 1.
    pub(crate) is_indented: bool,
    pub(crate) bytes: Vec<u8>,
    pub(crate) line: usize,
}

#[derive(Debug)]
pub(crate) struct Reader<R> {
    lines: Lines<R>,
    has_data: bool,
}

impl<R: Read> Reader<R> {
    pub(crate) fn new(input: R) -> Self {
        Self { lines: Lines::new(input), has_data: false }
    }

    /// Returns the next packet, or `None` at EOF.
    pub(crate) fn next_packet(&mut self) -> io::Result<Option<Packet>> {
        while let Some(line) = self.lines.next_line()? {
            let line = line.trim_ascii_end();
            // Other indentation could hide the tab, and so give a packet to the wrong end.
            if line.trim_ascii_start() != line.strip_prefix('\t').unwrap_or(line) {
                return Err(self.lines.error("the line must start with one tab or no whitespace"));
            }
            if line.starts_with("Follow:") {
                if self.has_data {
                    return Err(self.lines.error("a second connection starts; follow only one"));
                }
                if !line.ends_with(",raw") {
                    return Err(self.lines.error("only tshark's follow,tcp,raw is supported"));
                }
            } else if ![RULE, "Filter:", "Node "].iter().any(|heading| line.starts_with(heading)) {
                let bytes =
                    hex::decode(line.trim_ascii()).map_err(|error| self.lines.error(error))?;
                self.has_data = true;
                let is_indented = line.starts_with('\t');
                return Ok(Some(Packet { is_indented, bytes, line: self.lines.number }));
            }
        }
        Ok(None)
    }
}
