//! Strategies for valid frames, nearly valid streams and decoder settings.

use core::ops::Range;

use crate::prelude::*;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{Index, select};

/// Bytes that are special, or easily mishandled, in a header line.
const INSIDE: &[&[u8]] = &[
    b"a",
    b"k",
    b":",
    b" ",
    b"\t",
    b"\\n",
    b"\\c",
    b"\\r",
    b"\\\\",
    b"\\t",
    b"\\",
    b"\r",
    b"\x7f",
    b"\xc3\xa9",
    b"\xe2\x82",
    b"\xff",
    b"so-long-that-it-fills-some-of-the-words-that-are-looked-at-together",
];

/// Bytes that affect framing.
const FRAMING: &[&[u8]] = &[
    b"\n",
    b"\r\n",
    b"\r",
    b"\0",
    b"\n\n",
    b"key:value\n",
    b"k:v\r\n",
    b"content-length",
    b"content-length:",
    b"content-length:2\n",
    b"content-length:2\r\n",
    b"content-length: 2\t\r\n",
    b"content-length:02\xff\n",
    b"content-length:3\n",
    b"content-length:99999999999999999999\n",
    b"2",
    b"CONN",
    b"ACK",
    b"MESSAGE\n",
    b"ERROR\r\n",
    b"RECEIPT\n\n\0",
];

/// Lines that end with CRLF, and need more than a name and a colon to be valid.
const CRLF_LINES: &[&[u8]] = &[
    b"content-length:2\r\n",
    b"content-length:3\r\n",
    b"content-length:\r\n",
    b":v\r\n",
    b"k\r\n",
    b"k:a\rb\r\n",
    b"k:v\r\r\n",
    b"k:v\\\r\n",
    b"k:\0\r\n",
    b"k:\xff\r\n",
];

/// Valid and invalid endings of a head.
const ENDS: &[&[u8]] = &[
    b"",
    b"\0",
    b"\n",
    b"\n\0",
    b"\n\0\n",
    b"\r\n\0\r\n",
    b"\nab\0",
    b"\na\0\0",
    b"\nabc\0",
    b"\nabcdefgh\0",
];

pub(crate) fn versions() -> impl Strategy<Value = Version> {
    select(&Version::ALL)
}

/// Any version or none, either malformed-header policy, and generous or tight limits.
pub(crate) fn setups() -> impl Strategy<Value = Setup> {
    let malformed = select(&[MalformedHeader::Reject, MalformedHeader::Keep]);
    let limits = prop_oneof![2 => Just(Limits::SERVER), 1 => tight_limits()];
    (option::weighted(0.75, versions()), malformed, limits).prop_map(
        |(version, malformed_header, limits)| Setup {
            version,
            config: DecoderConfig { limits, malformed_header },
        },
    )
}

/// Limits that small streams hit.
pub(crate) fn tight_limits() -> impl Strategy<Value = Limits> {
    (0..100usize, 0..60usize, 0..5usize, 0..12usize, 0..4usize).prop_map(
        |(head, connect_head, headers, body, eols)| {
            let mut limits = Limits::SERVER;
            limits.max_head_len = head;
            limits.max_connect_head_len = connect_head;
            limits.max_headers = headers;
            limits.max_body_len = body;
            limits.max_idle_eols = eols;
            limits
        },
    )
}

/// Frames that `version` can carry, with the right `content-length` or without.
pub(crate) fn carried_frames(version: Version) -> impl Strategy<Value = PlainFrame> {
    (any_frames(), any::<bool>()).prop_map(move |(mut frame, announced)| {
        let command = frame.command;
        for (name, value) in &mut frame.headers {
            name.retain(|byte| can_carry(version, command, byte));
            value.retain(|byte| can_carry(version, command, byte) || byte == ':');
            if name.is_empty() {
                name.push('k');
            }
            if version == V1_0 {
                *value = value.trim_start_matches([' ', '\t']).to_owned();
            }
        }
        if announced {
            frame.headers.insert(0, ("content-length".into(), frame.body.len().to_string()));
        }
        frame
    })
}

/// Whether the names of a frame of `version` can hold `byte`, escaped or not.
pub(crate) fn can_carry(version: Version, command: Command, byte: char) -> bool {
    let escapes = match (version, command) {
        (V1_0, _) | (_, Command::Connect | Command::Stomp | Command::Connected) => "",
        (V1_1, _) => "\n:",
        (V1_2, _) => "\n:\r",
    };
    !matches!(byte, '\0' | '\n' | '\r' | ':') || escapes.contains(byte)
}

/// Frames with arbitrary headers, and a body only if the command allows one.
pub(crate) fn any_frames() -> impl Strategy<Value = PlainFrame> {
    let headers = vec((any_texts(), any_texts()), 0..4);
    let body =
        prop_oneof![Just(Vec::new()), vec(any::<u8>(), 1..12), vec(select(&b"\0\n\\a"[..]), 1..8),];
    (select(&Command::ALL), headers, body).prop_map(|(command, headers, mut body)| {
        if !command.may_have_body() {
            body.clear();
        }
        PlainFrame { command, headers, malformed: Vec::new(), body }
    })
}

fn any_texts() -> impl Strategy<Value = String> {
    prop_oneof!["[a-c:\\\\ \té€]{0,12}", "[a-d\\\\:\n\r\t 😀]{0,9}", "[a-z\0:-]{0,3}"]
}

/// Valid streams of frames and filler for `version`.
pub(crate) fn valid_streams(version: Version) -> impl Strategy<Value = Vec<u8>> {
    let eols = select(&["", "", "\n", "\n\n", "\r\n"]);
    vec((carried_frames(version), eols), 1..4).prop_map(move |frames| {
        let mut stream = BytesMut::new();
        for (frame, eols) in &frames {
            let frame = built(frame);
            let result =
                encode(frame.as_frame_ref(), version, ContentLength::Automatic, &mut stream);
            assert_eq!(result, Ok(()), "{frame:?}");
            stream.extend_from_slice(eols.as_bytes());
        }
        stream.to_vec()
    })
}

/// Builds the frame that `plain` describes.
pub(crate) fn built(plain: &PlainFrame) -> Frame {
    let frame = Frame::builder(plain.command).body(plain.body.clone());
    let headers = plain.headers.iter();
    headers.fold(frame, |frame, (name, value)| frame.header(name, value)).build()
}

/// The streams of [`valid_streams`] with some bytes changed, put in or taken out.
pub(crate) fn mutated_streams(version: Version) -> impl Strategy<Value = Vec<u8>> {
    let put = prop_oneof![Just(&b""[..]), select(INSIDE), select(FRAMING)];
    let mutations = vec((any::<Index>(), 0..3usize, put), 0..4);
    (valid_streams(version), mutations).prop_map(|(mut stream, mutations)| {
        for (index, taken, put) in mutations {
            let at = index.index(stream.len() + 1);
            let end = stream.len().min(at + taken);
            stream.splice(at..end, put.iter().copied());
        }
        stream
    })
}

/// Bytes that resemble frames, and are often malformed.
pub(crate) fn nasty_bytes() -> impl Strategy<Value = Vec<u8>> {
    let frame = (command_lines(), vec(header_lines(), 0..4), select(ENDS))
        .prop_map(|(command, lines, end)| [command, lines.concat(), end.to_vec()].concat());
    let part = prop_oneof![4 => frame, 1 => fragments(FRAMING, 0..3)];
    vec(part, 1..3).prop_map(|parts| parts.concat())
}

/// Frames in which most lines are valid and end with CRLF.
pub(crate) fn crlf_frames() -> impl Strategy<Value = Vec<u8>> {
    let valid = "[a-c]{1,14}:([a-c :]|\\\\c){0,12}\r\n".prop_map(String::into_bytes);
    let line =
        prop_oneof![6 => valid, 1 => header_lines(), 1 => select(CRLF_LINES).prop_map(Vec::from)];
    let command = select(&[Command::Message, Command::Connect]);
    (command, vec(line, 0..6)).prop_map(|(command, lines)| {
        [format!("{command}\r\n").as_bytes(), &lines.concat(), b"\r\nab\0\r\n"].concat()
    })
}

fn command_lines() -> impl Strategy<Value = Vec<u8>> {
    let eol = prop_oneof![8 => Just("\n"), 4 => Just("\r\n"), 1 => Just("\r"), 1 => Just("")];
    (select(&Command::ALL), eol).prop_map(|(command, eol)| format!("{command}{eol}").into_bytes())
}

fn header_lines() -> impl Strategy<Value = Vec<u8>> {
    let colon = prop_oneof![8 => Just(":"), 1 => Just("")];
    let eol = prop_oneof![4 => Just("\n"), 2 => Just("\r\n"), 1 => Just("\r\r\n")];
    let line = (fragments(INSIDE, 1..4), colon, fragments(INSIDE, 0..4), eol).prop_map(
        |(name, colon, value, eol)| {
            [name, colon.as_bytes().to_vec(), value, eol.as_bytes().to_vec()].concat()
        },
    );
    prop_oneof![3 => line, 2 => select(FRAMING).prop_map(<[u8]>::to_vec)]
}

fn fragments(
    kinds: &'static [&'static [u8]],
    count: Range<usize>,
) -> impl Strategy<Value = Vec<u8>> {
    vec(select(kinds), count).prop_map(|fragments| fragments.concat())
}

/// Read sizes to cycle through.
pub(crate) fn read_sizes() -> impl Strategy<Value = Vec<usize>> {
    vec(prop_oneof![1..4usize, 1..40usize], 1..6)
}

/// `stream` in reads of these sizes.
pub(crate) fn in_reads<'a>(mut stream: &'a [u8], sizes: &[usize]) -> Vec<&'a [u8]> {
    let mut reads = Vec::new();
    for size in sizes.iter().cycle() {
        let (read, rest) = stream.split_at(stream.len().min(*size));
        reads.push(read);
        stream = rest;
        if stream.is_empty() {
            break;
        }
    }
    reads
}
