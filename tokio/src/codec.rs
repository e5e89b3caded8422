//! A STOMP codec for [`tokio_util::codec::Framed`]. Requires the `codec` feature.
//!
//! [`Codec`] turns a byte stream into a stream and sink of frames, for proxies, test tools and
//! programs with their own protocol logic. It does not schedule heart-beats, track receipts or
//! reconnect; [`Client`](crate::Client) does.
//!
//! ```
//! use futures_util::{SinkExt, TryStreamExt};
//! use stomp_tokio::codec::{Codec, Framed, Item};
//! use stomp_tokio::proto::{Command, Frame, Version};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let (socket, mut broker) = tokio::io::duplex(1024);
//! # tokio::io::AsyncWriteExt::write_all(&mut broker, b"CONNECTED\nversion:1.2\n\n\0").await?;
//! let mut framed = Framed::new(socket, Codec::client());
//! let connect = Frame::builder(Command::Connect).header("accept-version", "1.2");
//! framed.send(connect.header("host", "/").build().into()).await?;
//! loop {
//!     match framed.try_next().await? {
//!         Some(Item::Eol) => {} // A heart-beat.
//!         Some(Item::Frame(frame)) if frame.command() == Command::Connected => break,
//!         other => return Err(format!("login failed: {other:?}").into()),
//!     }
//! }
//! assert_eq!(framed.codec().version(), Some(Version::V1_2));
//!
//! let send = Frame::builder(Command::Send).header("destination", "/queue/a").body("hello");
//! framed.send(send.build().into()).await?;
//! # Ok(())
//! # }
//! ```

use std::io;

use bytes::BytesMut;
pub use stomp_proto::codec::Item;
use stomp_proto::codec::{ContentLength, DecodeError, DecoderConfig, EncodeError, Scanner, encode};
use stomp_proto::frame::name;
use stomp_proto::{Command, Frame, Limits, MalformedHeader, Role, Version};
#[doc(no_inline)]
pub use tokio_util::codec::Framed;
use tokio_util::codec::{Decoder, Encoder};

/// Decodes and encodes STOMP frames and heart-beats for one side of a connection.
///
/// A decoded frame keeps the whole read buffer allocated, which can be as large as the largest frame
/// so far, or several times that. Call [`Frame::to_compact`] before you queue or relay one.
///
/// Some brokers send a line ending after each frame, so expect [`Item::Eol`] even without
/// heart-beats.
///
/// # Versions
///
/// Escapes depend on the STOMP version. The codec takes it from the CONNECTED frame that a client
/// decodes or a server encodes. Until then, it allows only CONNECT or STOMP from the client and
/// CONNECTED or ERROR from the server, uses no escapes, and applies
/// [`Limits::max_connect_head_len`]. A server must therefore send CONNECTED before it reads the
/// frame after CONNECT.
///
/// A codec that does not see CONNECTED needs [`with_version`](Self::with_version) or
/// [`set_version`](Self::set_version). That includes a client's `FramedWrite` and a server's
/// `FramedRead`.
#[derive(Debug)]
#[doc(alias = "StompCodec")]
pub struct Codec {
    role: Role,
    scanner: Scanner,
    content_length: ContentLength,
}

impl Codec {
    /// Creates a client's codec, with [`Limits::CLIENT`] and [`MalformedHeader::Keep`].
    #[must_use]
    pub fn client() -> Self {
        let malformed_header = MalformedHeader::Keep;
        Self::new(Role::Client, DecoderConfig { limits: Limits::CLIENT, malformed_header })
    }

    /// Creates a server's codec, with [`Limits::SERVER`] and [`MalformedHeader::Reject`].
    #[must_use]
    pub fn server() -> Self {
        Self::new(Role::Server, DecoderConfig::default())
    }

    /// Creates a codec with custom decoder settings. `role` is the local side of the connection.
    #[must_use]
    pub fn new(role: Role, config: DecoderConfig) -> Self {
        Self { role, scanner: Scanner::new(config), content_length: ContentLength::Automatic }
    }

    /// Starts with a known STOMP version, so that frames can pass without a handshake.
    #[must_use]
    pub fn with_version(mut self, version: Version) -> Self {
        self.set_version(version);
        self
    }

    /// Selects whether `content-length` is added to outgoing frames that lack it. Default:
    /// [`ContentLength::Automatic`].
    ///
    /// A proxy should use [`ContentLength::Omit`], which forwards the header only where the sender
    /// wrote one. ActiveMQ uses it to tell binary messages from text.
    #[must_use]
    pub fn content_length(mut self, content_length: ContentLength) -> Self {
        self.content_length = content_length;
        self
    }

    /// Returns the STOMP version, or `None` if it has not been negotiated or set yet.
    #[must_use]
    pub fn version(&self) -> Option<Version> {
        self.scanner.version()
    }

    /// Sets the STOMP version for both directions. A later CONNECTED from the server overrides it.
    pub fn set_version(&mut self, version: Version) {
        self.scanner.set_version(version);
    }

    /// Rejects a frame whose escapes would have to be guessed.
    fn check_order(&self, command: Command, sender: Role) -> Result<(), CodecError> {
        match (sender, command) {
            (Role::Client, Command::Connect | Command::Stomp)
            | (Role::Server, Command::Connected | Command::Error) => Ok(()),
            _ if self.version().is_some() => Ok(()),
            _ => Err(CodecError::NotNegotiated(command)),
        }
    }
}

/// Returns the version that `frame` selects, if it is the server's CONNECTED.
fn selected_version(frame: &Frame, sender: Role) -> Result<Option<Version>, CodecError> {
    if (sender, frame.command()) != (Role::Server, Command::Connected) {
        return Ok(None);
    }
    // STOMP 1.0 servers omit the header, or may pad its value.
    let Some(value) = frame.header(name::VERSION) else { return Ok(Some(Version::V1_0)) };
    let version = Version::parse(value.trim_ascii());
    version.map(Some).ok_or_else(|| CodecError::UnsupportedVersion(value.into_owned()))
}

impl Decoder for Codec {
    type Item = Item;
    type Error = CodecError;

    fn decode(&mut self, buffer: &mut BytesMut) -> Result<Option<Item>, CodecError> {
        let peer = match self.role {
            Role::Client => Role::Server,
            Role::Server => Role::Client,
        };
        if self.version().is_none() {
            // The command is checked before the rest of the frame, so that the error names the
            // cause and not the pre-handshake size limit, and an unauthenticated client cannot send
            // a large ERROR.
            let is_next = |command: &Command| {
                let rest = buffer.strip_prefix(command.as_str().as_bytes());
                matches!(rest, Some([b'\n', ..] | [b'\r', b'\n', ..]))
            };
            if let Some(command) = Command::ALL.into_iter().find(is_next) {
                self.check_order(command, peer)?;
            }
        }
        let item = self.scanner.decode(buffer)?;
        if let Some(Item::Frame(frame)) = &item
            && let Some(version) = selected_version(frame, peer)?
        {
            self.set_version(version);
        }
        Ok(item)
    }

    fn decode_eof(&mut self, buffer: &mut BytesMut) -> Result<Option<Item>, CodecError> {
        let item = self.decode(buffer)?;
        if item.is_none() {
            self.scanner.finish(buffer)?;
        }
        Ok(item)
    }
}

// `Encoder` is not also implemented for `Frame`, because that would make `flush`, `close` and
// `split` ambiguous.
impl Encoder<Item> for Codec {
    type Error = CodecError;

    fn encode(&mut self, item: Item, buffer: &mut BytesMut) -> Result<(), CodecError> {
        let Item::Frame(frame) = item else {
            buffer.extend_from_slice(b"\n");
            return Ok(());
        };
        self.check_order(frame.command(), self.role)?;
        let selected = selected_version(&frame, self.role)?;
        // Before the version is known, only handshake frames pass, which are never escaped. A
        // client writes them as 1.2, because 1.0 does not let a passcode start with a space.
        let version = selected.or(self.version()).unwrap_or(match self.role {
            Role::Client => Version::V1_2,
            Role::Server => Version::V1_0,
        });
        encode(frame.as_frame_ref(), version, self.content_length, buffer)?;
        if let Some(version) = selected {
            self.set_version(version);
        }
        Ok(())
    }
}

/// The error returned when reading or writing frames through a [`Codec`].
///
/// Close the connection after a failed read or an I/O error. After a rejected outgoing frame it
/// remains usable, because no part of the frame was written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CodecError {
    /// The underlying stream failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// An incoming frame was malformed, exceeded a limit, or was cut off by the end of the stream.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// An outgoing frame cannot be represented in the negotiated STOMP version.
    #[error(transparent)]
    Encode(#[from] EncodeError),
    /// A frame that is not part of the handshake was read or written before the version was known.
    #[error(
        "unexpected {0} frame before the STOMP version is known: \
         complete the handshake first, or call Codec::set_version"
    )]
    NotNegotiated(Command),
    /// The `version` header of CONNECTED has this value instead of 1.0, 1.1 or 1.2.
    #[error("CONNECTED has version {0:?}: expected 1.0, 1.1 or 1.2")]
    UnsupportedVersion(String),
}

impl From<CodecError> for io::Error {
    fn from(error: CodecError) -> Self {
        match error {
            CodecError::Io(error) => error,
            CodecError::Decode(error) => error.into(),
            CodecError::Encode(error) => error.into(),
            other => Self::new(io::ErrorKind::InvalidData, other),
        }
    }
}
