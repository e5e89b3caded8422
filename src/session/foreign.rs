//! Other protocols that a session meets in the place of STOMP, and what is said about them.

use alloc::string::String;
use core::fmt;

use crate::frame::{Role, SharedStr};

/// Another protocol, told by its first bytes.
///
/// A wrong port, a proxy or an encoding is behind it. The session reads until the bytes tell the protocol,
/// so the answer is the same in reads of any size. If the stream or the time for the handshake ends before
/// that, and several protocols begin alike, the most common one is named.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ForeignProtocol {
    /// An HTTP request.
    Http,
    /// An HTTP response: of a web server, a management console, or a proxy on the way.
    HttpResponse {
        /// Its first line, as far as it has come and at most 128 bytes of it.
        status_line: SharedStr,
    },
    /// HTTP/2: the preface of a client, or the SETTINGS of a server.
    Http2,
    /// TLS: a handshake, or an alert.
    Tls,
    /// SSH.
    Ssh,
    /// AMQP, of any version.
    Amqp,
    /// OpenWire, the protocol of `ActiveMQ`.
    OpenWire,
    /// The core protocol of `ActiveMQ` Artemis or `HornetQ`.
    ArtemisCore,
    /// MQTT.
    Mqtt,
    /// Kafka.
    Kafka,
    /// The stream protocol of `RabbitMQ`.
    RabbitMqStream,
    /// NATS.
    Nats,
    /// Redis.
    Redis,
    /// SMTP or FTP, which greet alike.
    Smtp,
    /// The option negotiation of a Telnet client or server.
    Telnet,
    /// A SOCKS request.
    Socks,
    /// The header that load balancers put before a stream: PROXY protocol, version 1 or 2.
    ProxyProtocol,
    /// A WebSocket frame in a stream that is none: the transport has to take it apart.
    WebSocket,
    /// `SockJS`, which wraps STOMP in frames of its own. Beside its endpoint there mostly is a raw
    /// one, with a path that ends in `/websocket`.
    SockJs,
    /// Socket.IO.
    SocketIo,
    /// Text in UTF-16, of either byte order.
    Utf16,
    /// A byte order mark of UTF-8.
    ByteOrderMark,
    /// XML or HTML.
    Xml,
    /// JSON.
    Json,
    /// Data that gzip has compressed.
    Gzip,
}

impl ForeignProtocol {
    /// Whether the other end can show an ERROR to somebody, and cannot take it for its own protocol.
    ///
    /// It is STOMP in a wrapping that is not expected, or text for a person. Everything else gets no
    /// answer: four letters are a length of 1.1 GB to some, and the banner of a server to others.
    pub(crate) fn is_answered(&self) -> bool {
        match self {
            // Behind the load balancer is a client of STOMP.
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
                return f.write_str("peer sends WebSocket frames in a stream that is no WebSocket");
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

/// How a protocol begins.
struct Opener {
    bytes: &'static [u8],
    /// Which end begins like this; `None`: both.
    sender: Option<Role>,
    foreign: ForeignProtocol,
}

const fn either(bytes: &'static [u8], foreign: ForeignProtocol) -> Opener {
    Opener { bytes, sender: None, foreign }
}

const fn client(bytes: &'static [u8], foreign: ForeignProtocol) -> Opener {
    Opener { bytes, sender: Some(Role::Client), foreign }
}

const fn server(bytes: &'static [u8], foreign: ForeignProtocol) -> Opener {
    Opener { bytes, sender: Some(Role::Server), foreign }
}

/// Of several that begin alike the first counts if no more comes.
static OPENERS: [Opener; 52] = [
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
    // A response to a server, and a request to a client: whoever was connected with whom.
    client(b"HTTP/", ForeignProtocol::Http),
    server(b"GET ", ForeignProtocol::Http),
    server(b"POST ", ForeignProtocol::Http),
];

/// How many bytes of the first line are looked at.
const LINE_LEN: usize = 128;

/// What the first bytes of a stream say.
pub(super) struct Recognised {
    /// The protocol, or the best guess.
    pub(super) protocol: Option<ForeignProtocol>,
    /// Whether no further byte can change the answer.
    pub(super) is_final: bool,
}

/// Whether a stream begins as a protocol does. Further bytes change neither `No` nor `Yes`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    No,
    /// Too little has come even for a guess.
    Unknown,
    SoFar,
    Yes,
}

impl Fit {
    fn and(self, other: Self) -> Self {
        self.min(other)
    }

    fn or(self, other: Self) -> Self {
        self.max(other)
    }
}

/// The protocol that a stream begins with. `start` lies behind `offset` bytes of it, which were line
/// ends.
pub(super) fn recognise(start: &[u8], offset: u64, sender: Role) -> Recognised {
    let openers = OPENERS.iter().filter(|opener| opener.sender.is_none_or(|it| it == sender));
    let openers = openers.map(|opener| (text(start, opener.bytes), opener.foreign.clone()));
    let layouts = layouts(start, offset).into_iter();
    let layouts = layouts.filter(|(of, ..)| of.is_none_or(|it| it == sender));
    let mut all = openers.chain(layouts.map(|(_, fit, foreign)| (fit, foreign)));
    match all.find(|(fit, _)| *fit != Fit::No) {
        Some((fit, foreign)) => Recognised {
            protocol: (fit != Fit::Unknown).then_some(foreign),
            is_final: fit == Fit::Yes,
        },
        None => Recognised { protocol: None, is_final: true },
    }
}

/// How `start` fits the protocols that are told by more than a fixed text, and which end begins so.
fn layouts(start: &[u8], offset: u64) -> [(Option<Role>, Fit, ForeignProtocol); 16] {
    use ForeignProtocol as P;

    let (client, server) = (Some(Role::Client), Some(Role::Server));
    let text_at = |at: usize, expected| text(start.get(at..).unwrap_or_default(), expected);
    let byte = |at: usize, fits: fn(u8) -> bool| match start.get(at) {
        None => Fit::SoFar,
        Some(byte) if fits(*byte) => Fit::Yes,
        Some(_) => Fit::No,
    };
    let at_least = |len| if start.len() < len { Fit::Unknown } else { Fit::Yes };
    let letter = |at| byte(at, |it| it.is_ascii_uppercase());

    let line = start.get(..LINE_LEN).unwrap_or(start);
    let line = line.split(|byte| matches!(byte, b'\r' | b'\n')).next().unwrap_or_default();
    let is_whole_line = line.len() < start.len();
    let response = text(start, b"HTTP/").and(if is_whole_line { Fit::Yes } else { Fit::SoFar });
    let status_line = SharedStr::new(&String::from_utf8_lossy(line));
    // The request for a tunnel begins with STOMP's own command.
    let tunnel = match line.windows(6).any(|part| part == b" HTTP/") {
        true => Fit::Yes,
        false if is_whole_line => Fit::No,
        false => Fit::Unknown,
    };
    // Its signature begins with two line ends, which were skipped.
    let proxy = if offset == 4 { text(start, b"\0\r\nQUIT\n") } else { Fit::No };
    // A length in four bytes or, of HTTP/2, in three.
    let length = text(start, b"\0\0");
    let settings = byte(2, |len| len % 6 == 0).and(text_at(3, b"\x04")).and(byte(4, |it| it < 2));
    // ApiVersions or Metadata, with which clients begin.
    let kafka = text_at(4, b"\0\x12").or(text_at(4, b"\0\x03"));
    // The same two bytes are IAC DONT of Telnet if an option follows.
    let mark = text(start, b"\xff\xfe").and(byte(2, |it| it > 0x3f)).or(text(start, b"\xfe\xff"));
    // MQTT 3.1.1, 2.2.3: a length of up to four bytes, all but the last with the high bit set.
    let len = start.iter().skip(1).take(4).take_while(|byte| **byte >= 0x80).count();
    let name = text_at(len + 2, b"\0\x04MQTT").or(text_at(len + 2, b"\0\x06MQIsdp"));
    let mqtt_connect = text(start, b"\x10").and(if len < 4 { name } else { Fit::No });
    let connack = text(start, b"\x20").and(byte(1, |len| matches!(len, 2..32)));
    // The final frame of a message, a close, a ping or a pong. Those of clients are masked.
    let web_socket = byte(0, |it| matches!(it, 0x81 | 0x82 | 0x88..=0x8a));
    [
        (server, response, P::HttpResponse { status_line }),
        (None, proxy, P::ProxyProtocol),
        (None, length.and(text_at(4, b"\x01ActiveMQ")), P::OpenWire),
        (server, length.and(settings), P::Http2),
        (client, length.and(kafka), P::Kafka),
        // PeerProperties.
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

fn text(start: &[u8], expected: &[u8]) -> Fit {
    match start {
        _ if start.starts_with(expected) => Fit::Yes,
        _ if expected.starts_with(start) => Fit::SoFar,
        _ => Fit::No,
    }
}
