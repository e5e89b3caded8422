//! httparse on the same header lines, as a reference.

use core::hint::black_box;
use core::mem::MaybeUninit;
use std::borrow::Cow;

use super::{Decode, FRAMES_PER_READ, Read};
use crate::corpora::Corpus;
use crate::tally::{Seen, Tally};

/// Parses HTTP responses that have the header lines of the corpus, and skips their bodies.
struct Httparse {
    /// Each head, with the length of the frame's body.
    heads: Vec<(Vec<u8>, usize)>,
    next: usize,
}

/// No frame of a corpus has more headers.
const MAX_HEADERS: usize = 16;

pub(super) fn httparse(corpus: &Corpus, read: Read) -> Result<Box<dyn Decode>, &'static str> {
    if read != Read::Whole {
        return Err("it keeps nothing between reads: measured on whole frames only");
    }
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
