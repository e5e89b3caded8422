//! The limits of decoders and sessions: memory and time.

use core::time::Duration;

/// The limits of a decoder or a session: how much memory it uses, and how long it waits.
///
/// If the peer exceeds a limit of the decoder, that is a [`DecodeError`](super::DecodeError); if it exceeds
/// another limit, a [`ProtocolError`](crate::ProtocolError). If the caller exceeds a limit, that is a
/// [`RequestError`](crate::RequestError). Each error names the limit.
///
/// There is no default. Start with [`Limits::SERVER`] or [`Limits::CLIENT`], as below.
/// The limits for a server are smaller, because everybody can connect to it. A
/// client has to accept what its broker relays from other clients: if a message exceeds a limit of the client,
/// the session ends before the message can be acknowledged, and the broker delivers it to the next consumer,
/// where the same happens.
///
/// ```
/// use stomp_proto::Limits;
/// let limits = Limits { max_body_len: 1 << 20, ..Limits::SERVER };
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes in one head: command, header lines and blank line. Server: 64 KiB; client: 1 MiB. More than
    /// 16 MiB means 16 MiB.
    pub max_head_len: usize,
    /// Bytes in one head, and in one body, before the version is known. The body of an ERROR is excepted: it
    /// can explain why the login failed. Server: 16 KiB, enough for a token in a header; client: 64 KiB,
    /// because an ERROR can explain the failure in a header too.
    pub max_connect_head_len: usize,
    /// Header lines in one frame, repeated and malformed ones included. Server: 128; client: 1,024.
    pub max_headers: usize,
    /// Bytes in one body. A `content-length` above it is an error at once, before the body arrives. Server:
    /// 16 MiB; client: 128 MiB.
    pub max_body_len: usize,
    /// Line ends in a row before the version is known. Both: 64.
    pub max_idle_eols: usize,
    /// Bytes that were received but not decoded, because the application does not poll. At this number a
    /// session stops reading. Both: 64 KiB.
    pub max_inbox_len: usize,
    /// Bytes that are queued because the peer does not read. Above this number requests and deliveries are
    /// refused, and a server reads no more frames. Both: 16 MiB.
    pub max_outbox_len: usize,
    /// Subscriptions of a session: active ones, and ended ones with unacknowledged deliveries. Both: 1,024.
    pub max_subscriptions: usize,
    /// Server: unacknowledged deliveries of a session. 65,536.
    pub max_unacknowledged: usize,
    /// Server: open transactions of a session. 16.
    pub max_transactions: usize,
    /// Server: frames in one transaction. 1,024.
    pub max_transaction_frames: usize,
    /// Server: bytes in the open transactions of a session. 16 MiB.
    pub max_transaction_len: usize,
    /// Client: pending receipts. 65,536.
    pub max_pending_receipts: usize,
    /// The time for the peer's part of the handshake. Received bytes do not extend it. Both: 10 s.
    pub connect_timeout: Duration,
    /// Client: the time for the answer to DISCONNECT. It restarts whenever bytes are written, or bytes other
    /// than heart-beats are received. 5 s.
    pub disconnect_timeout: Duration,
    /// Client: the total time for the answer to DISCONNECT, without restarts; at least
    /// [`disconnect_timeout`](Self::disconnect_timeout). 60 s.
    pub max_disconnect_timeout: Duration,
    /// The time for the peer to close its stream, once everything was sent and received. Both: 5 s.
    pub close_timeout: Duration,
}

impl Limits {
    /// For a server.
    pub const SERVER: Self = Self {
        max_head_len: 64 << 10,
        max_connect_head_len: 16 << 10,
        max_headers: 128,
        max_body_len: 16 << 20,
        max_idle_eols: 64,
        max_inbox_len: 64 << 10,
        max_outbox_len: 16 << 20,
        max_subscriptions: 1024,
        max_unacknowledged: 65_536,
        max_transactions: 16,
        max_transaction_frames: 1024,
        max_transaction_len: 16 << 20,
        max_pending_receipts: 65_536,
        connect_timeout: Duration::from_secs(10),
        disconnect_timeout: Duration::from_secs(5),
        max_disconnect_timeout: Duration::from_secs(60),
        close_timeout: Duration::from_secs(5),
    };

    /// For a client: accepts what the largest brokers relay. By default RabbitMQ and ActiveMQ accept 1,000
    /// header lines and a body of 100 MiB, and RabbitMQ 100 KiB in one header.
    pub const CLIENT: Self = Self {
        max_head_len: 1 << 20,
        max_connect_head_len: 64 << 10,
        max_headers: 1024,
        max_body_len: 128 << 20,
        ..Self::SERVER
    };
}
