//! Reads text whose lines end with CR alone, as some editors and terminals save it.

use std::io::{self, Read};

/// Replaces each CR with LF, if the first line of the text ends with CR alone.
#[derive(Debug)]
pub(crate) struct CrToLf<R> {
    input: R,
    state: State,
}

#[derive(Clone, Copy, Debug)]
enum State {
    InFirstLine,
    /// The first line has ended with a CR, which may be the start of CRLF.
    AfterFirstCr,
    Replacing,
    /// Lines end with LF or CRLF, so any other CR is data.
    Unchanged,
}

impl<R> CrToLf<R> {
    pub(crate) fn new(input: R) -> Self {
        Self { input, state: State::InFirstLine }
    }

    /// Returns the byte to pass on, if any.
    fn convert(&mut self, byte: u8) -> Option<u8> {
        let (state, converted) = match (self.state, byte) {
            (State::InFirstLine, b'\n') => (State::Unchanged, Some(byte)),
            (State::InFirstLine, b'\r') => (State::AfterFirstCr, Some(b'\n')),
            (State::AfterFirstCr, b'\n') => (State::Unchanged, None),
            (State::AfterFirstCr | State::Replacing, b'\r') => (State::Replacing, Some(b'\n')),
            (State::AfterFirstCr, _) => (State::Replacing, Some(byte)),
            (state, _) => (state, Some(byte)),
        };
        self.state = state;
        converted
    }
}

impl<R: Read> Read for CrToLf<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.input.read(buffer)?;
            if count == 0 || matches!(self.state, State::Unchanged) {
                return Ok(count);
            }
            let read = buffer.iter().take(count);
            let converted: Vec<_> = read.filter_map(|byte| self.convert(*byte)).collect();
            // Returning no bytes would signal the end of the input.
            if !converted.is_empty() {
                return converted.as_slice().read(buffer);
            }
        }
    }
}
