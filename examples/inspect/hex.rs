//! Reads the hex dumps of `xxd`, `xxd -p`, `hexdump -C` and `tshark -z follow,tcp,raw`.

#![expect(clippy::std_instead_of_alloc, reason = "a program with `std`")]

use std::collections::VecDeque;
use std::io::{self, BufRead, ErrorKind, Read};

/// The line above and below a connection that tshark follows.
pub(crate) const RULE: &[u8] = b"========";

/// The maximum number of bytes buffered from one line.
const PIECE_LEN: u64 = 16 << 10;

/// Columns between the offset and the text of `hexdump -C`, and of tshark's `follow,tcp,hex`.
const DIGITS_WIDTH: usize = 50;

/// Returns whether the input starts with eight hex digits, which no STOMP command does.
pub(crate) fn is_hex(start: &[u8]) -> bool {
    let digits = start.iter().filter(|byte| !is_separator(**byte));
    digits.take(8).filter(|byte| byte.is_ascii_hexdigit()).count() == 8
}

/// Decoded bytes from one side of the connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct Piece {
    /// Whether the line starts with a tab, which is how tshark marks the second side.
    pub(crate) is_indented: bool,
    pub(crate) bytes: Vec<u8>,
}

#[derive(Debug)]
pub(crate) struct Reader<R> {
    input: R,
    /// The number of the line that was read last.
    pub(crate) line: usize,
    is_inside_line: bool,
    /// The first digit of a byte whose second digit is in the next piece of the line.
    half: Option<u8>,
    /// Whether lines start with an offset. The first data line decides.
    has_offsets: Option<bool>,
    /// The next expected offset for each side.
    offsets: [Option<u64>; 2],
    /// The last piece, which a line `*` repeats up to the next offset.
    last: Piece,
    follows_star: bool,
    /// Decoded pieces with their repeat counts.
    ready: VecDeque<(Piece, u64)>,
}

impl<R: BufRead> Reader<R> {
    pub(crate) fn new(input: R) -> Self {
        Self {
            input,
            line: 0,
            is_inside_line: false,
            half: None,
            has_offsets: None,
            offsets: [None; 2],
            last: Piece::default(),
            follows_star: false,
            ready: VecDeque::new(),
        }
    }

    /// The next piece, which is never empty; `None` at the end.
    pub(crate) fn next_piece(&mut self) -> io::Result<Option<Piece>> {
        while self.ready.is_empty() {
            let mut text = Vec::new();
            let len = (&mut self.input).take(PIECE_LEN).read_until(b'\n', &mut text)?;
            if len == 0 && !self.is_inside_line {
                if self.follows_star {
                    return Err(self.error("no offset follows the line `*`"));
                }
                return Ok(None);
            }
            let parsed = if self.is_inside_line { self.add(&text) } else { self.start_line(&text) };
            parsed.map_err(|why| self.error(&why))?;
            self.is_inside_line = len as u64 == PIECE_LEN && !text.ends_with(b"\n");
            if self.half.is_some() && !self.is_inside_line {
                return Err(self.error("the number of digits is odd"));
            }
        }
        if let Some((piece, times @ 2..)) = self.ready.front_mut() {
            *times -= 1;
            return Ok(Some(piece.clone()));
        }
        Ok(self.ready.pop_front().map(|(piece, _)| piece))
    }

    fn start_line(&mut self, line: &[u8]) -> Result<(), String> {
        self.line += 1;
        let text = line.trim_ascii();
        if text.starts_with(b"Follow:") {
            if self.has_offsets.is_some() {
                return Err("a second connection starts; follow one at a time".into());
            }
            let is_exact = text.ends_with(b",raw") || text.ends_with(b",hex");
            return if is_exact {
                Ok(())
            } else {
                Err("bytes are lost in this form; use follow,tcp,raw".into())
            };
        }
        if text.is_empty()
            || [RULE, b"Filter:", b"Node "].iter().any(|prefix| text.starts_with(prefix))
        {
            return Ok(());
        }
        self.last.is_indented = line.starts_with(b"\t");
        let (offset, rest) =
            text.split_at(text.iter().take_while(|byte| byte.is_ascii_hexdigit()).count());
        let is_offset =
            rest.starts_with(b": ") || (offset.starts_with(b"000") && rest.starts_with(b" "));
        if !*self.has_offsets.get_or_insert(is_offset) {
            return self.add(text);
        }
        if text == b"*" {
            self.follows_star = true;
            return Ok(());
        }
        let digits = match rest {
            [b':', b' ', rest @ ..] => {
                rest.split_at(rest.windows(2).position(|pair| pair == b"  ").unwrap_or(rest.len()))
                    .0
            }
            [] | [b' ', b' ', ..] if offset.len() >= 8 => rest.get(..DIGITS_WIDTH).unwrap_or(rest),
            // `od` and `hexdump` without `-C` swap bytes, and `tshark -x` prints whole packets.
            _ => return Err("this line is not from xxd or hexdump -C".into()),
        };
        let offset = u64::from_str_radix(&String::from_utf8_lossy(offset), 16);
        self.go_to(offset.map_err(|error| format!("offset: {error}"))?)?;
        self.add(digits)
    }

    /// Checks that no line is missing, and repeats what a `*` stands for.
    fn go_to(&mut self, offset: u64) -> Result<(), String> {
        let expected = self.offset().replace(offset).unwrap_or(offset);
        let len = self.last.bytes.len() as u64;
        match (offset.checked_sub(expected), core::mem::take(&mut self.follows_star)) {
            (Some(0), _) => {}
            (Some(gap), true) if gap.checked_rem(len) == Some(0) => {
                self.ready.push_back((self.last.clone(), gap / len));
            }
            _ => return Err(format!("offset {offset:08x} stands where {expected:08x} is next")),
        }
        Ok(())
    }

    fn add(&mut self, digits: &[u8]) -> Result<(), String> {
        self.last.bytes.clear();
        for digit in digits.iter().filter(|byte| !is_separator(**byte)) {
            let Some(low) = super::transcript::hex_digit(*digit) else {
                return Err(format!("`{}` is not a hexadecimal digit", digit.escape_ascii()));
            };
            match self.half.take() {
                Some(high) => self.last.bytes.push((high << 4) | low),
                None => self.half = Some(low),
            }
        }
        let len = self.last.bytes.len() as u64;
        if let Some(offset) = self.offset() {
            *offset = offset.saturating_add(len);
        }
        if len > 0 {
            self.ready.push_back((self.last.clone(), 1));
        }
        Ok(())
    }

    fn offset(&mut self) -> &mut Option<u64> {
        let [first, second] = &mut self.offsets;
        if self.last.is_indented { second } else { first }
    }

    fn error(&self, why: &str) -> io::Error {
        io::Error::new(ErrorKind::InvalidData, format!("line {}: {why}", self.line))
    }
}

/// Adapts a dump of a single direction to `Read`.
#[derive(Debug)]
pub(crate) struct OneDirection<R> {
    reader: Reader<R>,
    is_indented: Option<bool>,
    unread: VecDeque<u8>,
}

impl<R: BufRead> OneDirection<R> {
    pub(crate) fn new(input: R) -> Self {
        Self { reader: Reader::new(input), is_indented: None, unread: VecDeque::new() }
    }
}

impl<R: BufRead> Read for OneDirection<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            let Some(piece) = self.reader.next_piece()? else { return Ok(0) };
            if *self.is_indented.get_or_insert(piece.is_indented) != piece.is_indented {
                return Err(self.reader.error("a second direction needs the heading of tshark"));
            }
            self.unread = piece.bytes.into();
        }
        self.unread.read(buffer)
    }
}

fn is_separator(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == b':'
}
