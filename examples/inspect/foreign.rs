//! Recognises unsupported file formats and suggests how to convert them.

/// Each format's magic bytes, description and remedy.
const KINDS: [(&[u8], &str, Advice); 15] = [
    (b"\xd4\xc3\xb2\xa1", "a pcap file", Advice::Extract),
    (b"\xa1\xb2\xc3\xd4", "a pcap file", Advice::Extract),
    (b"\x4d\x3c\xb2\xa1", "a pcap file", Advice::Extract),
    (b"\xa1\xb2\x3c\x4d", "a pcap file", Advice::Extract),
    (b"\x34\xcd\xb2\xa1", "a pcap file", Advice::Extract),
    (b"\xa1\xb2\xcd\x34", "a pcap file", Advice::Extract),
    (b"snoop\0\0\0", "a snoop file", Advice::Extract),
    (b"\x1f\x8b", "compressed by gzip", Advice::Decompress("gzip -dc")),
    (b"\x28\xb5\x2f\xfd", "compressed by zstd", Advice::Decompress("zstd -dc")),
    (b"\xfd7zXZ\0", "compressed by xz", Advice::Decompress("xz -dc")),
    (b"BZh", "compressed by bzip2", Advice::Decompress("bzip2 -dc")),
    (b"PK\x03\x04", "a zip file", Advice::Decompress("unzip -p")),
    (b"\xff\xfe", "text in UTF-16", Advice::Convert),
    (b"\xfe\xff", "text in UTF-16", Advice::Convert),
    (b"\xef\xbb\xbf", "text with a byte order mark", Advice::Unmark),
];

/// The pcapng magic. It is also valid as STOMP heart-beats, so the byte order is checked too.
const PCAPNG: &[u8] = b"\n\r\r\n";

/// The pcapng byte-order marks, which follow a four-byte length.
const PCAPNG_ORDERS: [&[u8]; 2] = [b"\x1a\x2b\x3c\x4d", b"\x4d\x3c\x2b\x1a"];

#[derive(Clone, Copy)]
enum Advice {
    /// Extract the TCP stream from the packets.
    Extract,
    /// Decompress with this command.
    Decompress(&'static str),
    Convert,
    Unmark,
}

/// Describes a recognised format and its remedy. Returns `None` if the input may be STOMP.
pub(crate) fn hint(start: &[u8]) -> Option<String> {
    if is_pcapng(start) {
        return Some(describe("a pcapng file", Advice::Extract));
    }
    let (_, kind, advice) = KINDS.into_iter().find(|(magic, ..)| start.starts_with(magic))?;
    Some(describe(kind, advice))
}

fn is_pcapng(start: &[u8]) -> bool {
    start.starts_with(PCAPNG)
        && start
            .get(8..)
            .is_some_and(|rest| PCAPNG_ORDERS.into_iter().any(|order| rest.starts_with(order)))
}

fn describe(kind: &str, advice: Advice) -> String {
    match advice {
        Advice::Extract => format!(
            "{kind}: packets, not a stream; take the stream out of it with \
             tshark -r FILE -q -z follow,tcp,raw,0 | inspect -"
        ),
        Advice::Decompress(command) => {
            format!("{kind}: try {command} FILE | inspect -")
        }
        Advice::Convert => {
            format!("{kind}, and STOMP is UTF-8: try iconv -f UTF-16 -t UTF-8 FILE | inspect -")
        }
        Advice::Unmark => {
            format!("{kind}, which STOMP has none of: try tail -c +4 FILE | inspect -")
        }
    }
}
