//! What the bytes cost to touch: copied, searched for NUL, scanned without a check, or read as HTTP.

use core::hint::black_box;
use core::iter::Peekable;
use core::mem::MaybeUninit;
use std::borrow::Cow;

use wide::u8x16;

use super::{Decode, FRAMES_PER_READ, Read};
use crate::corpora::{Corpus, Layouts};
use crate::tally::{Seen, Tally};

const WHOLE_ONLY: &str = "it keeps nothing between reads: measured on whole frames only";

/// Bytes that lie in blocks of 64.
const BLOCK: usize = 64;

struct Memcpy {
    layouts: Peekable<Layouts>,
    out: Vec<u8>,
    /// The bytes of `out` that belong to frames already counted.
    counted: usize,
}

pub(super) fn memcpy(corpus: &Corpus, _: Read) -> Result<Box<dyn Decode>, &'static str> {
    let layouts = corpus.layouts().peekable();
    Ok(Box::new(Memcpy { layouts, out: Vec::with_capacity(2 << 20), counted: 0 }))
}

impl Decode for Memcpy {
    fn read(&mut self, bytes: &[u8], tally: &mut Tally) -> Result<(), String> {
        self.out.extend_from_slice(black_box(bytes));
        while let Some(frame) =
            self.layouts.next_if(|frame| self.counted + frame.total <= self.out.len())
        {
            tally.skip(frame.body);
            self.counted += frame.total;
        }
        if self.counted == self.out.len() {
            self.counted = 0;
            black_box(&self.out);
            self.out.clear();
        }
        Ok(())
    }
}

struct Memchr {
    layouts: Layouts,
}

pub(super) fn memchr(corpus: &Corpus, read: Read) -> Result<Box<dyn Decode>, &'static str> {
    whole(read)?;
    Ok(Box::new(Memchr { layouts: corpus.layouts() }))
}

impl Decode for Memchr {
    fn read(&mut self, bytes: &[u8], tally: &mut Tally) -> Result<(), String> {
        let mut rest = black_box(bytes);
        while let Some(len) = memchr::memchr(0, rest) {
            let head = self.layouts.next().ok_or("no frames")?.head;
            tally.skip(len - eols(rest) - head);
            rest = &rest[len + 1..];
        }
        Ok(())
    }
}

struct LowerBound;

/// Finds line ends, colons, `content-length` and the end of the body. It checks nothing, keeps
/// nothing and cannot stop within a frame: no decoder does with less.
pub(super) fn lower_bound(_: &Corpus, read: Read) -> Result<Box<dyn Decode>, &'static str> {
    whole(read)?;
    Ok(Box::new(LowerBound))
}

impl Decode for LowerBound {
    fn read(&mut self, bytes: &[u8], tally: &mut Tally) -> Result<(), String> {
        let mut at = 0;
        loop {
            at += eols(&bytes[at..]);
            if at == bytes.len() {
                return Ok(());
            }
            let (body, len) = head(bytes, at);
            let len = match len {
                Some(len) => len,
                None => memchr::memchr(0, &bytes[body..]).ok_or("no NUL")?,
            };
            tally.skip(len);
            at = body + len + 1;
        }
    }
}

/// Where the body of the frame at `start` begins, and its announced length.
#[inline]
fn head(bytes: &[u8], start: usize) -> (usize, Option<usize>) {
    let (mut line, mut colon) = (start, usize::MAX);
    let mut announced = None;
    let mut headers = 0_usize;
    let mut at = start;
    loop {
        let mut found = match bytes.get(at..).and_then(<[u8]>::first_chunk) {
            Some(block) => marks(block),
            None => {
                let mut block = [b' '; BLOCK];
                let rest = &bytes[at..];
                block[..rest.len()].copy_from_slice(rest);
                marks(&block)
            }
        };
        while found != 0 {
            let mark = at + found.trailing_zeros() as usize;
            found &= found - 1;
            if bytes[mark] == b':' {
                colon = colon.min(mark);
                continue;
            }
            if mark == line {
                black_box(headers);
                return (mark + 1, announced);
            }
            if colon.wrapping_sub(line) == 14 && bytes[line..].starts_with(b"content-length") {
                announced = Some(decimal(&bytes[colon + 1..mark]));
            }
            headers += 1;
            (line, colon) = (mark + 1, usize::MAX);
        }
        at += BLOCK;
    }
}

/// A bit for each line end and colon.
#[inline]
fn marks(block: &[u8; BLOCK]) -> u64 {
    let (quarters, _) = block.as_chunks::<16>();
    quarters.iter().rev().fold(0, |bits, quarter| {
        let bytes = u8x16::new(*quarter);
        let marks = bytes.simd_eq(u8x16::splat(b'\n')) | bytes.simd_eq(u8x16::splat(b':'));
        bits << 16 | u64::from(marks.to_bitmask())
    })
}

fn decimal(digits: &[u8]) -> usize {
    digits.iter().fold(0, |value, digit| value * 10 + usize::from(digit & 0xf))
}

fn eols(bytes: &[u8]) -> usize {
    bytes.iter().take_while(|&&byte| byte == b'\n').count()
}

/// Parses HTTP responses that have the header lines of the corpus, and skips their bodies.
struct Httparse {
    /// Each head, with the length of the frame's body.
    heads: Vec<(Vec<u8>, usize)>,
    next: usize,
}

/// No frame of a corpus has more headers.
const MAX_HEADERS: usize = 16;

pub(super) fn httparse(corpus: &Corpus, read: Read) -> Result<Box<dyn Decode>, &'static str> {
    whole(read)?;
    let mut heads = Vec::new();
    for frame in &corpus.frames {
        let mut head = "HTTP/1.1 200 OK\r\n".to_owned();
        for (name, value) in &frame.headers {
            if value.contains(['\r', '\n']) {
                return Err("HTTP has no escapes, so a value cannot contain a line ending");
            }
            head += &format!("{name}:{value}\r\n");
        }
        head += "\r\n";
        heads.push((head.into_bytes(), frame.layout.body));
    }
    Ok(Box::new(Httparse { heads, next: 0 }))
}

impl Decode for Httparse {
    fn read(&mut self, _: &[u8], tally: &mut Tally) -> Result<(), String> {
        let config = httparse::ParserConfig::default();
        for (head, body_len) in self.heads[self.next..].iter().take(FRAMES_PER_READ) {
            let mut headers = [const { MaybeUninit::uninit() }; MAX_HEADERS];
            let mut response = httparse::Response::new(&mut []);
            let head = black_box(&head[..]);
            match config.parse_response_with_uninit_headers(&mut response, head, &mut headers) {
                Ok(httparse::Status::Complete(len)) if len == head.len() => {
                    tally.frame(&Response { headers: response.headers, body_len: *body_len });
                }
                other => return Err(format!("{other:?}")),
            }
        }
        self.next += FRAMES_PER_READ;
        if self.next >= self.heads.len() {
            self.next = 0;
        }
        Ok(())
    }
}

struct Response<'a> {
    headers: &'a [httparse::Header<'a>],
    body_len: usize,
}

impl Seen for Response<'_> {
    fn body_len(&self) -> usize {
        self.body_len
    }

    fn header(&self, name: &str) -> Option<Cow<'_, str>> {
        let header = self.headers.iter().find(|header| header.name == name)?;
        str::from_utf8(header.value).ok().map(Cow::Borrowed)
    }
}

fn whole(read: Read) -> Result<(), &'static str> {
    if read == Read::Whole { Ok(()) } else { Err(WHOLE_ONLY) }
}
