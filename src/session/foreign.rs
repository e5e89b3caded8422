//! Other protocols that a session meets in the place of STOMP, and what is said about them.

use alloc::string::String;
use core::fmt;

use crate::codec::{DecodeError, DecodeErrorKind};
use crate::frame::SharedStr;

/// Another protocol, told by its first bytes.
///
/// A wrong port, a proxy or an encoding is behind it. The session ends with the first byte that starts
/// no command, and does not wait for more. If no more than that has come, and several protocols begin
/// like it, the most common one is named.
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

/// Which end has sent what is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    Client,
    Server,
}

impl ForeignProtocol {
    /// The other protocol that is behind a decoding error at the start of a stream. `start` is what
    /// has come and was not consumed.
    #[cold]
    pub(crate) fn behind(error: &DecodeError, start: &[u8], sender: Sender) -> Option<Self> {
        match error.kind {
            DecodeErrorKind::UnknownCommand => recognise(start, error.offset, sender),
            _ => None,
        }
    }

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
    sender: Option<Sender>,
    foreign: ForeignProtocol,
}

const fn either(bytes: &'static [u8], foreign: ForeignProtocol) -> Opener {
    Opener { bytes, sender: None, foreign }
}

const fn client(bytes: &'static [u8], foreign: ForeignProtocol) -> Opener {
    Opener { bytes, sender: Some(Sender::Client), foreign }
}

const fn server(bytes: &'static [u8], foreign: ForeignProtocol) -> Opener {
    Opener { bytes, sender: Some(Sender::Server), foreign }
}

/// Of several that begin alike the first counts while no more has come.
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

/// Bytes of a status line that are kept.
const STATUS_LINE_LEN: usize = 128;

/// The protocol that a stream begins with. `start` lies behind `offset` bytes of it, which were line
/// ends.
pub(super) fn recognise(start: &[u8], offset: u64, sender: Sender) -> Option<ForeignProtocol> {
    if start.is_empty() {
        return None;
    }
    let is_whole = |opener: &Opener| start.starts_with(opener.bytes);
    let is_cut_off = |opener: &Opener| opener.bytes.starts_with(start);
    http_response(start, sender)
        .or_else(|| by_opener(sender, is_whole))
        .or_else(|| by_layout(start, offset, sender))
        .or_else(|| by_opener(sender, is_cut_off))
}

fn by_opener(sender: Sender, is: impl Fn(&Opener) -> bool) -> Option<ForeignProtocol> {
    let mut openers = OPENERS.iter().filter(|opener| opener.sender.is_none_or(|it| it == sender));
    openers.find(|opener| is(opener)).map(|opener| opener.foreign.clone())
}

fn http_response(start: &[u8], sender: Sender) -> Option<ForeignProtocol> {
    if sender == Sender::Client || !agree(start, b"HTTP/") {
        return None;
    }
    let line = start.split(|byte| matches!(byte, b'\r' | b'\n')).next().unwrap_or_default();
    let line = line.get(..STATUS_LINE_LEN).unwrap_or(line);
    Some(ForeignProtocol::HttpResponse {
        status_line: SharedStr::new(&String::from_utf8_lossy(line)),
    })
}

/// What is told by more than a fixed text.
fn by_layout(start: &[u8], offset: u64, sender: Sender) -> Option<ForeignProtocol> {
    let is_client = sender == Sender::Client;
    match start {
        // Its signature begins with two line ends, which were skipped.
        [0, ..] if offset == 4 && agree(start, b"\0\r\nQUIT\n") => {
            Some(ForeignProtocol::ProxyProtocol)
        }
        // IAC DONT and an option, or a byte order mark and a letter.
        [0xff, 0xfe, 0..=0x3f, ..] | [0xff, 0xf0..=0xfd | 0xff, ..] => {
            Some(ForeignProtocol::Telnet)
        }
        _ if is_utf_16(start) => Some(ForeignProtocol::Utf16),
        [0, ..] => length_first(start, sender),
        [0x10, rest @ ..] if is_client => is_mqtt_connect(rest).then_some(ForeignProtocol::Mqtt),
        // CONNACK.
        [0x20] | [0x20, 2..=9 | 11 | 12 | 14..=31] | [0x20, 2..=31, 0 | 1, ..] if !is_client => {
            Some(ForeignProtocol::Mqtt)
        }
        // The final frame of a message, a close, a ping or a pong. Those of clients are masked.
        [0x81 | 0x82 | 0x88 | 0x89 | 0x8a, rest @ ..] => {
            let is_masked = rest.first().map(|len| *len >= 0x80);
            is_masked.is_none_or(|it| it == is_client).then_some(ForeignProtocol::WebSocket)
        }
        // STOMP's own command, and a blank: no guess is made before there is more.
        [b'C', ..] if is_client && start.starts_with(b"CONNECT {") => Some(ForeignProtocol::Nats),
        [b'C', ..] if is_client && is_http_connect(start) => Some(ForeignProtocol::Http),
        _ => None,
    }
}

/// Whether this is a byte order mark, or a command with a NUL before or behind each letter.
fn is_utf_16(start: &[u8]) -> bool {
    match start {
        [mark] => matches!(mark, 0xff | 0xfe),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => true,
        [b'A'..=b'Z', 0, rest @ ..] => rest.first().is_none_or(u8::is_ascii_uppercase),
        [0, b'A'..=b'Z', rest @ ..] => rest.first().is_none_or(|byte| *byte == 0),
        _ => false,
    }
}

/// Protocols whose frames begin with their length, in four bytes or, of HTTP/2, in three.
fn length_first(start: &[u8], sender: Sender) -> Option<ForeignProtocol> {
    match (start, sender) {
        ([0, 0, settings, 4] | [0, 0, settings, 4, 0 | 1, ..], Sender::Server)
            if settings % 6 == 0 =>
        {
            Some(ForeignProtocol::Http2)
        }
        // ApiVersions or Metadata, with which clients begin.
        ([0, 0, _, _, 0, 18 | 3, ..] | [0, 0, _, _, 0], Sender::Client) => {
            Some(ForeignProtocol::Kafka)
        }
        // PeerProperties.
        ([0, 0, _, _, 0, 17, ..], Sender::Client) => Some(ForeignProtocol::RabbitMqStream),
        ([0, 0, _, _, info @ ..], _) => {
            agree(info, b"\x01ActiveMQ").then_some(ForeignProtocol::OpenWire)
        }
        ([0] | [0, 0] | [0, 0, _], _) => Some(ForeignProtocol::OpenWire),
        _ => None,
    }
}

/// Whether this is what follows the first byte of an MQTT CONNECT: its length, and the name of the
/// protocol.
fn is_mqtt_connect(rest: &[u8]) -> bool {
    // MQTT 3.1.1, 2.2.3: up to four bytes, all but the last with the high bit set.
    let len = rest.iter().take(4).take_while(|byte| **byte >= 0x80).count();
    let name = rest.get(len.saturating_add(1)..).unwrap_or_default();
    len < 4 && (agree(name, b"\0\x04MQTT") || agree(name, b"\0\x06MQIsdp"))
}

/// Whether this is the request for a tunnel, and no CONNECT of STOMP with a blank behind it.
fn is_http_connect(start: &[u8]) -> bool {
    let line = start.split(|byte| *byte == b'\n').next().unwrap_or_default();
    line.starts_with(b"CONNECT ") && line.windows(6).any(|part| part == b" HTTP/")
}

/// Whether one begins with the other.
fn agree(start: &[u8], opener: &[u8]) -> bool {
    start.starts_with(opener) || opener.starts_with(start)
}
