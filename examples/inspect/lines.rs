//! Reads the lines of a text format, and numbers them for error messages.

use core::fmt;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};

use encoding_rs_io::DecodeReaderBytes;

/// The maximum length of a line, which is buffered whole.
const MAX_LINE_LEN: u64 = 256 << 20;

/// Text in UTF-8, or in UTF-16 with a byte order mark.
#[derive(Debug)]
pub(crate) struct Lines<R> {
    input: BufReader<DecodeReaderBytes<R, Vec<u8>>>,
    /// The number of the line that was read last, starting at 1.
    pub(crate) number: usize,
}

impl<R: Read> Lines<R> {
    pub(crate) fn new(input: R) -> Self {
        Self { input: BufReader::new(DecodeReaderBytes::new(input)), number: 0 }
    }

    /// Returns the next line that is not blank, without its line ending.
    pub(crate) fn next_line(&mut self) -> io::Result<Option<String>> {
        loop {
            self.number += 1;
            let mut bytes = Vec::new();
            match (&mut self.input).take(MAX_LINE_LEN).read_until(b'\n', &mut bytes)? as u64 {
                0 => return Ok(None),
                MAX_LINE_LEN => return Err(self.error("the line is 256 MiB long, or longer")),
                _ => {}
            }
            let text = String::from_utf8_lossy(&bytes);
            let line = text.trim_end_matches(['\r', '\n']);
            if line.contains('\r') {
                return Err(self.error("a CR is inside the line; end lines with LF or CRLF"));
            }
            if line.contains('\0') || line.contains(char::REPLACEMENT_CHARACTER) {
                return Err(self.error("the line has a NUL, or is not valid UTF-8 or UTF-16"));
            }
            if !line.trim_ascii().is_empty() {
                return Ok(Some(line.to_owned()));
            }
        }
    }

    /// Returns an error about the line that was read last.
    pub(crate) fn error(&self, cause: impl fmt::Display) -> io::Error {
        io::Error::new(ErrorKind::InvalidData, format!("line {}: {cause}", self.number))
    }
}
