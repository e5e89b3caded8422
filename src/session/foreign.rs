//! Recognises other protocols, so that a misdirected connection gets a useful error.

use alloc::string::String;
use core::fmt;

use crate::frame::{Role, SharedStr};

/// A protocol or encoding other than STOMP, recognised by the first bytes of a stream.
///
/// The usual cause is a wrong port or a proxy. The session reads until the bytes are unambiguous,
/// so the result does not depend on the size of reads. If the stream ends or the handshake times
/// out first, it reports the most common protocol that matches.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ForeignProtocol {
    /// An HTTP request.
    Http,
    /// An HTTP response, for example from a management console or a proxy.
    HttpResponse {
        /// The part of the status line that was received, up to 128 bytes.
        status_line: SharedStr,
    },
    /// An HTTP/2 client preface, or a server's SETTINGS frame.
    Http2,
    /// A TLS handshake or alert.
    Tls,
    /// An SSH identification string.
    Ssh,
    /// The protocol header of any AMQP version.
    Amqp,
    /// OpenWire, ActiveMQ's native protocol.
    OpenWire,
    /// The core protocol of `ActiveMQ` Artemis or `HornetQ`.
    ArtemisCore,
    /// An MQTT CONNECT or CONNACK packet.
    Mqtt,
    /// A Kafka client's first request.
    Kafka,
    /// RabbitMQ's stream protocol.
    RabbitMqStream,
    /// A NATS greeting.
    Nats,
    /// A Redis command or error reply.
    Redis,
    /// An SMTP or FTP greeting. The two are indistinguishable.
    Smtp,
    /// The option negotiation of a Telnet client or server.
    Telnet,
    /// A SOCKS request.
    Socks,
    /// A load balancer's PROXY protocol header, version 1 or 2.
    ProxyProtocol,
    /// A raw WebSocket frame. The transport must decode these and pass on their payload.
    WebSocket,
    /// `SockJS`, which wraps STOMP in its own frames. Appending `/websocket` to the endpoint's path
    /// usually gives a plain WebSocket.
    SockJs,
    /// A Socket.IO handshake.
    SocketIo,
    /// Text in UTF-16, of either byte order.
    Utf16,
    /// A UTF-8 byte order mark.
    ByteOrderMark,
    /// An XML or HTML document.
    Xml,
    /// A JSON document.
    Json,
    /// Data compressed with gzip.
    Gzip,
}

impl ForeignProtocol {
    /// Returns whether it is useful and safe to reply with an ERROR frame.
    ///
    /// That holds for wrapped STOMP and for text that a person may read. Other protocols could
    /// misread `ERRO` as a length of 1.1 GB or as a server banner.
    pub(crate) fn is_answered(&self) -> bool {
        match self {
            // The load balancer forwards the ERROR to a STOMP client.
            Self::ProxyProtocol
            | Self::SockJs
            | Self::Utf16
            | Self::ByteOrderMark
            | Self::Telnet
            | Self::Xml
            | Self::Json => true,
            Self::Http
            | Self::HttpResponse { .. }
            | Self::Http2
            | Self::Tls
            | Self::Ssh
            | Self::Amqp
            | Self::OpenWire
            | Self::ArtemisCore
            | Self::Mqtt
            | Self::Kafka
            | Self::RabbitMqStream
            | Self::Nats
            | Self::Redis
            | Self::Smtp
            | Self::Socks
            | Self::WebSocket
            | Self::SocketIo
            | Self::Gzip => false,
        }
    }
}

impl fmt::Display for ForeignProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::HttpResponse { status_line } if status_line.starts_with("HTTP/") => {
                return write!(f, "peer speaks HTTP, not STOMP: {status_line:?}");
            }
            Self::Tls => return f.write_str("peer speaks TLS, not STOMP in the clear"),
            Self::ProxyProtocol => {
                return f.write_str("stream starts with a PROXY protocol header, not with STOMP");
            }
            Self::WebSocket => {
                return f.write_str(
                    "peer sends WebSocket frames over a transport that does not decode them",
                );
            }
            Self::SockJs => {
                return f.write_str("stream starts with a SockJS frame, not with STOMP");
            }
            Self::Utf16 => return f.write_str("stream is encoded in UTF-16, and STOMP in UTF-8"),
            Self::ByteOrderMark => {
                return f.write_str("stream starts with a byte order mark, not with STOMP");
            }
            Self::Telnet => {
                return f.write_str("stream starts with Telnet options, not with STOMP");
            }
            Self::Xml => return f.write_str("stream starts with XML or HTML, not with STOMP"),
            Self::Json => return f.write_str("stream starts with JSON, not with STOMP"),
            Self::Gzip => return f.write_str("stream is compressed with gzip"),
            Self::Http | Self::HttpResponse { .. } => "HTTP",
            Self::Http2 => "HTTP/2",
            Self::Ssh => "SSH",
            Self::Amqp => "AMQP",
            Self::OpenWire => "OpenWire",
            Self::ArtemisCore => "the core protocol of Artemis",
            Self::Mqtt => "MQTT",
            Self::Kafka => "Kafka",
            Self::RabbitMqStream => "the stream protocol of RabbitMQ",
            Self::Nats => "NATS",
            Self::Redis => "Redis",
            Self::Smtp => "SMTP or FTP",
            Self::Socks => "SOCKS",
            Self::SocketIo => "Socket.IO",
        };
        write!(f, "peer speaks {name}, not STOMP")
    }
}

/// A fixed prefix that identifies a protocol.
struct Prefix {
    bytes: &'static [u8],
    /// The side that sends this prefix, or `None` for both.
    sender: Option<Role>,
    foreign: ForeignProtocol,
}

const fn either(bytes: &'static [u8], foreign: ForeignProtocol) -> Prefix {
    Prefix { bytes, sender: None, foreign }
}

const fn client(bytes: &'static [u8], foreign: ForeignProtocol) -> Prefix {
    Prefix { bytes, sender: Some(Role::Client), foreign }
}

const fn server(bytes: &'static [u8], foreign: ForeignProtocol) -> Prefix {
    Prefix { bytes, sender: Some(Role::Server), foreign }
}

/// If the input ends while several prefixes still match, the first wins.
static PREFIXES: [Prefix; 52] = [
    client(b"GET ", ForeignProtocol::Http),
    client(b"POST ", ForeignProtocol::Http),
    client(b"PUT ", ForeignProtocol::Http),
    client(b"HEAD ", ForeignProtocol::Http),
    client(b"OPTIONS ", ForeignProtocol::Http),
    client(b"PATCH ", ForeignProtocol::Http),
    client(b"DELETE ", ForeignProtocol::Http),
    client(b"TRACE ", ForeignProtocol::Http),
    client(b"PROXY ", ForeignProtocol::ProxyProtocol),
    client(b"PRI * HTTP/2", ForeignProtocol::Http2),
    either(b"\x16\x03", ForeignProtocol::Tls),
    either(b"\x15\x03", ForeignProtocol::Tls),
    either(b"SSH-", ForeignProtocol::Ssh),
    either(b"AMQP", ForeignProtocol::Amqp),
    client(b"ARTEMIS", ForeignProtocol::ArtemisCore),
    client(b"HORNETQ", ForeignProtocol::ArtemisCore),
    server(b"INFO {", ForeignProtocol::Nats),
    client(b"*1\r\n$", ForeignProtocol::Redis),
    client(b"*2\r\n$", ForeignProtocol::Redis),
    client(b"*3\r\n$", ForeignProtocol::Redis),
    client(b"*4\r\n$", ForeignProtocol::Redis),
    server(b"-ERR ", ForeignProtocol::Redis),
    server(b"-NOAUTH ", ForeignProtocol::Redis),
    server(b"-DENIED ", ForeignProtocol::Redis),
    client(b"EHLO ", ForeignProtocol::Smtp),
    client(b"HELO ", ForeignProtocol::Smtp),
    server(b"220 ", ForeignProtocol::Smtp),
    server(b"220-", ForeignProtocol::Smtp),
    server(b"421 ", ForeignProtocol::Smtp),
    server(b"554 ", ForeignProtocol::Smtp),
    client(b"\x05\x01\x00", ForeignProtocol::Socks),
    client(b"\x05\x01\x02", ForeignProtocol::Socks),
    client(b"\x05\x02\x00", ForeignProtocol::Socks),
    client(b"\x05\x03\x00", ForeignProtocol::Socks),
    client(b"\x04\x01", ForeignProtocol::Socks),
    client(b"[\"", ForeignProtocol::SockJs),
    server(b"oa[", ForeignProtocol::SockJs),
    server(b"oc[", ForeignProtocol::SockJs),
    server(b"oh", ForeignProtocol::SockJs),
    server(b"o\n", ForeignProtocol::SockJs),
    server(b"a[", ForeignProtocol::SockJs),
    server(b"c[", ForeignProtocol::SockJs),
    server(b"h\n", ForeignProtocol::SockJs),
    server(b"0{\"", ForeignProtocol::SocketIo),
    either(b"\xef\xbb\xbf", ForeignProtocol::ByteOrderMark),
    either(b"<", ForeignProtocol::Xml),
    either(b"{", ForeignProtocol::Json),
    either(b"[{", ForeignProtocol::Json),
    either(b"\x1f\x8b", ForeignProtocol::Gzip),
    // Reversed roles: two servers or two clients were connected to each other.
    client(b"HTTP/", ForeignProtocol::Http),
    server(b"GET ", ForeignProtocol::Http),
    server(b"POST ", ForeignProtocol::Http),
];

/// The maximum number of bytes examined in the first line.
const LINE_LEN: usize = 128;

/// The result of examining the start of a stream.
pub(super) struct Recognised {
    /// The protocol, or the best guess.
    pub(super) protocol: Option<ForeignProtocol>,
    /// Whether no further byte can change the answer.
    pub(super) is_final: bool,
}

/// How well the input matches a protocol. `No` and `Yes` are final.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    No,
    /// The input is too short even for a guess.
    Unknown,
    Partial,
    Yes,
}

impl Match {
    fn and(self, other: Self) -> Self {
        self.min(other)
    }

    fn or(self, other: Self) -> Self {
        self.max(other)
    }
}

/// Identifies the protocol of `start`, which follows `offset` bytes of skipped line endings.
pub(super) fn recognise(start: &[u8], offset: u64, sender: Role) -> Recognised {
    let prefixes = PREFIXES.iter().filter(|prefix| prefix.sender.is_none_or(|role| role == sender));
    let prefixes = prefixes.map(|prefix| (text(start, prefix.bytes), prefix.foreign.clone()));
    let layouts = layouts(start, offset).into_iter();
    let layouts = layouts.filter(|(of, ..)| of.is_none_or(|role| role == sender));
    let mut all = prefixes.chain(layouts.map(|(_, fit, foreign)| (fit, foreign)));
    match all.find(|(fit, _)| *fit != Match::No) {
        Some((fit, foreign)) => Recognised {
            protocol: (fit != Match::Unknown).then_some(foreign),
            is_final: fit == Match::Yes,
        },
        None => Recognised { protocol: None, is_final: true },
    }
}

/// Matches `start` against the protocols that have no fixed prefix. Each entry names the side that
/// sends it.
fn layouts(start: &[u8], offset: u64) -> [(Option<Role>, Match, ForeignProtocol); 16] {
    use ForeignProtocol as P;

    let client = Some(Role::Client);
    let server = Some(Role::Server);
    let text_at = |at: usize, expected| text(start.get(at..).unwrap_or_default(), expected);
    let byte = |at: usize, fits: fn(u8) -> bool| match start.get(at) {
        None => Match::Partial,
        Some(byte) if fits(*byte) => Match::Yes,
        Some(_) => Match::No,
    };
    let at_least = |len| if start.len() < len { Match::Unknown } else { Match::Yes };
    let letter = |at| byte(at, |value| value.is_ascii_uppercase());

    let line = start.get(..LINE_LEN).unwrap_or(start);
    let line = line.split(|byte| matches!(byte, b'\r' | b'\n')).next().unwrap_or_default();
    let is_whole_line = line.len() < start.len();
    let response =
        text(start, b"HTTP/").and(if is_whole_line { Match::Yes } else { Match::Partial });
    let status_line = SharedStr::new(&String::from_utf8_lossy(line));
    // An HTTP tunnel request starts with CONNECT, as STOMP does.
    let tunnel = match line.windows(6).any(|part| part == b" HTTP/") {
        true => Match::Yes,
        false if is_whole_line => Match::No,
        false => Match::Unknown,
    };
    // The PROXY v2 signature starts with two CRLFs, which the decoder has skipped.
    let proxy = if offset == 4 { text(start, b"\0\r\nQUIT\n") } else { Match::No };
    // Several binary protocols start with a length of four bytes (three in HTTP/2), whose high
    // bytes are zero.
    let length = text(start, b"\0\0");
    let settings =
        byte(2, |len| len % 6 == 0).and(text_at(3, b"\x04")).and(byte(4, |flags| flags < 2));
    // Kafka clients start with ApiVersions or Metadata.
    let kafka = text_at(4, b"\0\x12").or(text_at(4, b"\0\x03"));
    // A UTF-16 byte order mark. FF FE is also Telnet's IAC DONT, if an option code follows.
    let mark =
        text(start, b"\xff\xfe").and(byte(2, |next| next > 0x3f)).or(text(start, b"\xfe\xff"));
    // MQTT 3.1.1, 2.2.3: a length of up to four bytes, all but the last with the high bit set.
    let len = start.iter().skip(1).take(4).take_while(|byte| **byte >= 0x80).count();
    let name = text_at(len + 2, b"\0\x04MQTT").or(text_at(len + 2, b"\0\x06MQIsdp"));
    let mqtt_connect = text(start, b"\x10").and(if len < 4 { name } else { Match::No });
    let connack = text(start, b"\x20").and(byte(1, |len| matches!(len, 2..32)));
    // The first byte of a WebSocket frame: final text or binary, close, ping or pong. Frames from
    // clients are masked.
    let web_socket = byte(0, |opcode| matches!(opcode, 0x81 | 0x82 | 0x88..=0x8a));
    [
        (server, response, P::HttpResponse { status_line }),
        (None, proxy, P::ProxyProtocol),
        (None, length.and(text_at(4, b"\x01ActiveMQ")), P::OpenWire),
        (server, length.and(settings), P::Http2),
        (client, length.and(kafka), P::Kafka),
        // A RabbitMQ stream client starts with the PeerProperties command.
        (client, length.and(text_at(4, b"\0\x11")), P::RabbitMqStream),
        (None, mark, P::Utf16),
        (None, text(start, b"\0").and(letter(1)).and(text_at(2, b"\0")), P::Utf16),
        (None, letter(0).and(text_at(1, b"\0")).and(letter(2)).and(at_least(2)), P::Utf16),
        (None, text(start, b"\xff").and(byte(1, |command| command >= 0xf0)), P::Telnet),
        (client, mqtt_connect, P::Mqtt),
        (server, connack.and(byte(2, |flags| flags < 2)).and(at_least(3)), P::Mqtt),
        (client, web_socket.and(byte(1, |len| len >= 0x80)), P::WebSocket),
        (server, web_socket.and(byte(1, |len| len < 0x80)), P::WebSocket),
        (client, text(start, b"CONNECT {").and(at_least(9)), P::Nats),
        (client, text(start, b"CONNECT ").and(tunnel), P::Http),
    ]
}

fn text(start: &[u8], expected: &[u8]) -> Match {
    match start {
        _ if start.starts_with(expected) => Match::Yes,
        _ if expected.starts_with(start) => Match::Partial,
        _ => Match::No,
    }
}
