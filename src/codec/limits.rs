//! Memory limits and timeouts.

use core::time::Duration;

/// The memory limits and timeouts of a decoder or a session.
///
/// A peer that exceeds a frame size limit causes a [`DecodeError`](super::DecodeError), and one
/// that exceeds a session limit a [`ProtocolError`](crate::ProtocolError). A call that would exceed
/// a limit returns a [`RequestError`](crate::RequestError). Each error names the limit.
///
/// Start from [`Limits::SERVER`] or [`Limits::CLIENT`], which are the defaults of the two roles. A
/// server's limits are lower, because anyone can connect to it. A client should accept everything
/// that its broker relays: an oversized message ends the session before it can be acknowledged, so
/// the queue redelivers it and ends the next consumer's session too.
///
/// Limits reserve nothing: buffers grow as bytes arrive, and one that has held more than 128 KiB is
/// freed once it is empty. "Worst case" in `SECURITY.md` has the heap that a session can reach.
///
/// ```
/// use stomp_proto::Limits;
/// let limits = Limits { max_body_len: 1 << 20, ..Limits::SERVER };
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum size in bytes of a frame's head: its command line, header lines and empty line.
    ///
    /// Default: 64 KiB for a server, 1 MiB for a client. Values above 16 MiB are treated as 16 MiB.
    #[doc(alias = "max_header_size")]
    pub max_head_len: usize,
    /// The maximum size in bytes of a frame's head, and separately of its body, before a version is
    /// negotiated. The body of an ERROR is limited by [`max_body_len`](Self::max_body_len) instead,
    /// because it may explain why the login failed.
    ///
    /// Default: 16 KiB for a server, which fits an access token; 64 KiB for a client, because an
    /// ERROR may have a long `message` header.
    pub max_connect_head_len: usize,
    /// The maximum number of header lines in a frame, including repeated and malformed ones.
    ///
    /// Default: 128 for a server, 1,024 for a client.
    pub max_headers: usize,
    /// The maximum size of a frame's body in bytes. A larger `content-length` is rejected before
    /// the body arrives.
    ///
    /// Default: 16 MiB for a server, 128 MiB for a client.
    #[doc(alias("max_frame_size", "max_message_size"))]
    pub max_body_len: usize,
    /// The maximum number of consecutive line endings between frames before a version is
    /// negotiated. Default: 64.
    pub max_idle_eols: usize,
    /// The number of received bytes that may wait for the application to poll. Beyond it, the
    /// session asks its driver to stop reading. An incomplete frame does not count, and one read can
    /// exceed the limit. Default: 64 KiB.
    pub max_inbox_len: usize,
    /// The number of outgoing bytes that may wait to be written. Beyond it, requests and deliveries
    /// are refused, and a server stops decoding frames. The frame that crosses the limit is
    /// accepted. Default: 16 MiB.
    ///
    /// On a 32-bit target, values of 1 GiB or more are treated as one byte less than 1 GiB.
    pub max_outbox_len: usize,
    /// The maximum number of subscriptions per session. A server also counts ended ones that have
    /// unacknowledged messages. Default: 1,024.
    ///
    /// A client also remembers this many ended subscriptions, to acknowledge their messages in
    /// flight, and this many unconfirmed UNSUBSCRIBE frames.
    pub max_subscriptions: usize,
    /// The maximum number of unacknowledged messages per server session, at which `deliver` returns
    /// [`Full`](crate::RequestError::Full). Default: 65,536.
    ///
    /// With a generated id, each takes 80 bytes plus your value, in a table that doubles as it grows.
    pub max_unacknowledged: usize,
    /// The maximum number of open transactions per server session. Default: 16.
    pub max_transactions: usize,
    /// The maximum number of frames that a server buffers for one transaction. Default: 1,024.
    pub max_transaction_frames: usize,
    /// The maximum total size in bytes of a server session's open transactions, which counts their
    /// names and their frames. Default: 16 MiB.
    pub max_transaction_len: usize,
    /// The maximum number of receipts that a client can wait for at once. Default: 65,536.
    ///
    /// A receipt that never arrives counts until the session ends, unless you call
    /// [`Client::forget_receipt`](crate::Client::forget_receipt).
    pub max_pending_receipts: usize,
    /// How long to wait for the peer's CONNECT or CONNECTED. Receiving part of it does not extend
    /// the timeout. Default: 10 s.
    pub connect_timeout: Duration,
    /// How long a client waits for the receipt of DISCONNECT while nothing happens. Writing bytes,
    /// or receiving bytes other than heart-beats, restarts the timeout. Default: 5 s.
    ///
    /// Written bytes can still be in a socket or WebSocket buffer, where their progress is hidden.
    /// If more than 64 KiB are unconfirmed, the client therefore waits this long for each 64 KiB.
    /// Bytes count as confirmed after a receipt, and otherwise at that same rate.
    pub disconnect_timeout: Duration,
    /// The longest total time that a client waits for the receipt of DISCONNECT. A value below
    /// [`disconnect_timeout`](Self::disconnect_timeout) is raised to it. Default: 60 s.
    pub max_disconnect_timeout: Duration,
    /// How long to wait for the peer to close the connection after the last frame. Default: 5 s.
    ///
    /// A closing session also discards its unwritten frames if nothing leaves the outbox for this long.
    ///
    /// A WebSocket hides the progress of a large frame. If a server's last write had more than
    /// 64 KiB, it therefore waits this long for each 64 KiB, counted from that write and up to
    /// [`max_disconnect_timeout`](Self::max_disconnect_timeout). Everything that was written between
    /// two polls counts as one write.
    ///
    /// After a failed write, this is the total wait for the peer's last frames. The time that your
    /// application takes for their events does not count.
    pub close_timeout: Duration,
}

impl Limits {
    /// The default limits of a server.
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

    /// The default limits of a client, sized for what common brokers relay.
    ///
    /// By default, ActiveMQ accepts up to 1,000 header lines and frames of up to 100 MiB, or 10 MiB
    /// since 5.19.9 and 6.2.8. RabbitMQ accepts 100 KiB in one header, but closes a TCP
    /// connection at [a frame above 4 MiB](crate::guide::brokers#a-send-closes-the-connection-without-an-error).
    pub const CLIENT: Self = Self {
        max_head_len: 1 << 20,
        max_connect_head_len: 64 << 10,
        max_headers: 1024,
        max_body_len: 128 << 20,
        ..Self::SERVER
    };
}
