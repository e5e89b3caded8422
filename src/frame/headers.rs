//! The headers of a frame: where each lies in the head, and how it is read.

use alloc::borrow::Cow;
use alloc::string::String;
use core::fmt;

use smallvec::SmallVec;

use super::name;
use super::text::{EscapeRules, trim_leading_blanks};

/// The headers of a frame, in the order in which the peer wrote them.
///
/// If a header is repeated, the first entry counts (STOMP 1.2, "Repeated Header Entries"); the later
/// entries are kept for relays. Names are compared unescaped. A value is borrowed unless it contains an
/// escape.
///
/// ```
/// use stomp_proto::{Command, Frame};
/// let frame = Frame::builder(Command::Send)
///     .header("destination", "/queue/a")
///     .header("foo", "World")
///     .header("foo", "Hello")
///     .build();
/// assert_eq!(frame.headers().get("foo").as_deref(), Some("World"));
/// assert_eq!(frame.headers().get_all("foo").collect::<Vec<_>>(), ["World", "Hello"]);
/// ```
// Invariant: `spans` are positions in `head`, in ascending order.
#[derive(Clone, Copy)]
pub struct Headers<'a> {
    pub(super) head: &'a [u8],
    pub(super) spans: &'a [Span],
    pub(super) encoding: HeaderEncoding,
}

impl<'a> Headers<'a> {
    pub(crate) fn new(head: &'a [u8], spans: &'a [Span], encoding: HeaderEncoding) -> Self {
        Self { head, spans, encoding }
    }

    /// The length of the head in bytes.
    pub(crate) fn bytes(self) -> usize {
        self.head.len()
    }

    /// The value of the first header named `name`.
    #[must_use]
    pub fn get(self, name: &str) -> Option<Cow<'a, str>> {
        self.iter().find(|header| header.is_named(name)).map(Header::value)
    }

    /// The first header named `name`, which must contain no byte that has an escape.
    #[inline]
    pub(crate) fn find(self, name: &str) -> Option<Header<'a>> {
        let mut spans = self.spans.iter();
        spans.find(|span| span.is_named(name, self.head))?.header_in(self.head, self.encoding)
    }

    /// The values of all headers named `name`.
    pub fn get_all(self, name: &str) -> impl Iterator<Item = Cow<'a, str>> {
        self.iter().filter(move |header| header.is_named(name)).map(Header::value)
    }

    /// The headers, repeated ones included.
    pub fn iter(self) -> impl Iterator<Item = Header<'a>> {
        self.spans.iter().filter_map(move |span| span.header_in(self.head, self.encoding))
    }

    /// The names as the peer wrote them, each with its position among the header lines.
    ///
    /// A name that the protocol texts define can be compared with these: it contains no byte that has
    /// an escape.
    #[inline]
    pub(crate) fn raw_names(self) -> impl Iterator<Item = (usize, &'a [u8])> {
        let names = self.spans.iter().enumerate();
        names.filter_map(move |(position, span)| Some((position, span.name(self.head)?)))
    }

    /// For each of `names` the position of its first header among the header lines, or
    /// [`NOWHERE`](Self::NOWHERE). The names must contain no byte that has an escape.
    #[inline]
    pub(crate) fn positions<const N: usize>(self, names: [&str; N]) -> [u32; N] {
        let mut found = [Self::NOWHERE; N];
        let mut missing = N;
        for (span, position) in self.spans.iter().zip(0..) {
            for (entry, name) in found.iter_mut().zip(names) {
                if *entry == Self::NOWHERE && span.is_named(name, self.head) {
                    *entry = position;
                    missing -= 1;
                    break;
                }
            }
            if missing == 0 {
                break;
            }
        }
        found
    }

    /// A position that is larger than every position among the header lines.
    pub(crate) const NOWHERE: u32 = u32::MAX;

    /// The header at a position among the header lines.
    #[inline]
    pub(crate) fn at(self, position: usize) -> Option<Header<'a>> {
        self.spans.get(position)?.header_in(self.head, self.encoding)
    }

    /// The header lines with their line ends, and their number. `None` if a name or value is escaped or
    /// padded, if a line is malformed or has no name, or if there is no header.
    #[inline]
    pub(crate) fn literal_lines(self) -> Option<(&'a [u8], usize)> {
        let (first, last) = (self.spans.first()?, self.spans.last()?);
        if self.encoding != HeaderEncoding::Literal
            || self.spans.iter().any(|span| span.is_malformed() || span.colon == span.start)
        {
            return None;
        }
        let lines = self.head.get(first.start as usize..(last.end as usize).checked_add(1)?)?;
        // After a line that ends with CR LF this is the CR.
        lines.ends_with(b"\n").then_some((lines, self.spans.len()))
    }

    /// The number of headers, repeated ones included.
    #[must_use]
    pub fn len(self) -> usize {
        self.spans.iter().filter(|span| !span.is_malformed()).count()
    }

    /// Whether there is no header.
    #[must_use]
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// The malformed header lines that the decoder kept, raw and without line end.
    pub(super) fn malformed(self) -> impl Iterator<Item = &'a [u8]> {
        let spans = self.spans.iter().filter(|span| span.is_malformed());
        spans.filter_map(move |span| self.head.get(span.start as usize..span.end as usize))
    }
}

impl fmt::Debug for Headers<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.iter().map(|header| (header.name(), header.redacted_value()));
        f.debug_map().entries(shown).finish()
    }
}

/// One header of a frame.
// Invariant: `name` and `value` are parts of `line`, and all are UTF-8.
#[derive(Clone, Copy)]
pub struct Header<'a> {
    line: &'a [u8],
    name: &'a [u8],
    value: &'a [u8],
    encoding: HeaderEncoding,
}

impl<'a> Header<'a> {
    /// The name, unescaped.
    #[must_use]
    pub fn name(self) -> Cow<'a, str> {
        text(self.name_bytes())
    }

    /// The value, unescaped; on 1.0 without leading blanks.
    #[must_use]
    pub fn value(self) -> Cow<'a, str> {
        text(self.value_bytes())
    }

    /// The line without its line end, if its name and value are written literally.
    #[inline]
    pub(crate) fn literal_line(self) -> Option<&'a [u8]> {
        matches!(self.encoding, HeaderEncoding::Literal).then_some(self.line)
    }

    /// The line without its line end, if it is escaped under `rules`.
    #[inline]
    pub(crate) fn escaped_line(self, rules: EscapeRules) -> Option<&'a [u8]> {
        (self.encoding == HeaderEncoding::Escaped(rules)).then_some(self.line)
    }

    /// The bytes of [`Header::name`].
    #[inline]
    pub(crate) fn name_bytes(self) -> Cow<'a, [u8]> {
        self.encoding.escape_rules().unescape(self.name)
    }

    /// The bytes of [`Header::value`].
    #[inline]
    pub(crate) fn value_bytes(self) -> Cow<'a, [u8]> {
        self.encoding.escape_rules().unescape(self.raw_value())
    }

    /// The value as the peer wrote it, still escaped; on 1.0 without leading blanks.
    ///
    /// Echo a value (a receipt id, for example) in this form: some peers write a colon unescaped and do
    /// not understand an escaped one.
    #[inline]
    #[must_use]
    pub fn raw_value(self) -> &'a [u8] {
        match self.encoding {
            HeaderEncoding::Padded => trim_leading_blanks(self.value),
            HeaderEncoding::Literal | HeaderEncoding::Escaped(_) => self.value,
        }
    }

    /// The name as the peer wrote it, still escaped.
    #[inline]
    pub(crate) fn raw_name(self) -> &'a [u8] {
        self.name
    }

    #[inline]
    fn is_named(self, name: &str) -> bool {
        match self.encoding {
            HeaderEncoding::Escaped(rules) if self.name.contains(&b'\\') => {
                *rules.unescape(self.name) == *name.as_bytes()
            }
            _ => self.name == name.as_bytes(),
        }
    }

    /// The value for `Debug`: `…` if it is a credential.
    fn redacted_value(self) -> Cow<'a, str> {
        if name::is_secret(&self.name()) { Cow::Borrowed("…") } else { self.value() }
    }
}

/// Two headers are equal if their unescaped names and values are.
impl PartialEq for Header<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name() && self.value() == other.value()
    }
}

impl Eq for Header<'_> {}

impl fmt::Debug for Header<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {:?}", self.name(), self.redacted_value())
    }
}

/// How the names and values of one head are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderEncoding {
    /// Every byte stands for itself.
    Literal,
    /// Literal, but leading blanks do not belong to a value: 1.0 pads values in its examples.
    Padded,
    /// With escapes.
    Escaped(EscapeRules),
}

impl HeaderEncoding {
    fn escape_rules(self) -> EscapeRules {
        match self {
            Self::Literal | Self::Padded => EscapeRules::None,
            Self::Escaped(rules) => rules,
        }
    }
}

/// The text of bytes that are known to be UTF-8: the decoder has checked them, or they come from a `str`.
fn text(bytes: Cow<'_, [u8]>) -> Cow<'_, str> {
    match bytes {
        Cow::Borrowed(bytes) => Cow::Borrowed(core::str::from_utf8(bytes).unwrap_or_default()),
        Cow::Owned(bytes) => Cow::Owned(String::from_utf8(bytes).unwrap_or_default()),
    }
}

/// The hard cap for the length of a head, whatever the limits say: 16 MiB. It keeps every position in a
/// head below [`Span::MALFORMED`].
pub(crate) const MAX_HEAD_LEN: usize = 16 << 20;

/// The header lines of one frame; up to 12 need no allocation of their own.
pub(super) type Spans = SmallVec<[Span; 12]>;

/// Where one header line lies in its head: `start..colon` is the name, `colon + 1..end` the value.
///
/// Invariant: `start <= colon < end`, or `colon` is [`Span::MALFORMED`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    start: u32,
    /// [`Span::MALFORMED`] for a malformed line that the decoder kept.
    colon: u32,
    end: u32,
}

impl Span {
    /// Larger than every position in a head.
    const MALFORMED: u32 = u32::MAX;

    #[inline]
    pub(crate) fn header(start: u32, colon: u32, end: u32) -> Self {
        const { assert!(MAX_HEAD_LEN < Self::MALFORMED as usize) };
        Self { start, colon, end }
    }

    pub(crate) fn malformed(start: u32, end: u32) -> Self {
        Self { start, colon: Self::MALFORMED, end }
    }

    fn is_malformed(self) -> bool {
        self.colon == Self::MALFORMED
    }

    #[inline]
    fn is_named(self, name: &str, head: &[u8]) -> bool {
        // Most names already differ in length. A malformed line seems to have a name that ends beyond
        // the head.
        self.colon.wrapping_sub(self.start) as usize == name.len()
            && head.get(self.start as usize..).is_some_and(|line| line.starts_with(name.as_bytes()))
    }

    /// The name as the peer wrote it; `None` for a malformed line.
    #[inline]
    fn name(self, head: &[u8]) -> Option<&[u8]> {
        // `MALFORMED` is beyond the end of every head.
        head.get(self.start as usize..self.colon as usize)
    }

    #[inline]
    fn header_in(self, head: &[u8], encoding: HeaderEncoding) -> Option<Header<'_>> {
        // The colon of a malformed line is beyond its end.
        let line = head.get(self.start as usize..self.end as usize)?;
        let (name, value) = line.split_at_checked(self.colon.wrapping_sub(self.start) as usize)?;
        let (_, value) = value.split_first()?;
        Some(Header { line, name, value, encoding })
    }
}
