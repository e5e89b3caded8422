//! The interface between a driver and a connection.

use alloc::boxed::Box;
use core::task::{Context, Poll};
use std::io;

use bytes::BytesMut;

use crate::session::Outbox;

/// A non-blocking connection to the peer: a byte stream or a WebSocket.
///
/// A method that returns [`Poll::Pending`] must arrange for the waker in `cx` to be woken. The
/// driver retries after [`Interrupted`](io::ErrorKind::Interrupted). Any other write error stops
/// only writing, and any other read error stops both directions.
///
/// `stomp-tokio` has implementations for tokio. The [guide] shows one for smol.
///
// stomp-tokio shows these docs too, and that page does not exist when this crate is a dependency.
// The first definition of a link counts.
#[cfg_attr(doc, doc = "[guide]: crate::guide::drivers#other-runtimes")]
/// [guide]: https://docs.rs/stomp-proto/latest/stomp_proto/guide/drivers/#other-runtimes
pub trait Transport {
    /// Appends received bytes to `inbox`. The bytes that are already there must not be changed.
    ///
    /// The driver treats [`UnexpectedEof`](io::ErrorKind::UnexpectedEof) as [`Received::Eof`]. Many
    /// peers close TLS without `close_notify`, and the session detects a truncated frame itself.
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        inbox: &mut BytesMut,
    ) -> Poll<io::Result<Received>>;

    /// Writes some bytes and removes them from `outbox`, which is never empty.
    ///
    /// Use [`Outbox::poll_write_with`] for a byte stream and [`Outbox::next_frame`] for a
    /// WebSocket. Returning `Ok` without removing anything counts as
    /// [`WriteZero`](io::ErrorKind::WriteZero).
    fn poll_write(&mut self, cx: &mut Context<'_>, outbox: &mut Outbox) -> Poll<io::Result<()>>;

    /// Sends everything that the transport has buffered. It is called after each successful write.
    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Closes the sending direction, after the last flush. The driver continues to read.
    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;
}

/// The result of a successful [`Transport::poll_read`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Received {
    /// The transport appended what it read. That can be nothing, as for a WebSocket ping.
    Data,
    /// A part of a message arrived, and the transport keeps it until the message is complete. This
    /// restarts the heart-beat timeout.
    Partial,
    /// The peer closed its sending direction.
    Eof,
}

macro_rules! forward_transport {
    ($pointer:ty) => {
        impl<T: Transport + ?Sized> Transport for $pointer {
            fn poll_read(
                &mut self,
                cx: &mut Context<'_>,
                inbox: &mut BytesMut,
            ) -> Poll<io::Result<Received>> {
                (**self).poll_read(cx, inbox)
            }

            fn poll_write(
                &mut self,
                cx: &mut Context<'_>,
                outbox: &mut Outbox,
            ) -> Poll<io::Result<()>> {
                (**self).poll_write(cx, outbox)
            }

            fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                (**self).poll_flush(cx)
            }

            fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                (**self).poll_close(cx)
            }
        }
    };
}

forward_transport!(&mut T);
forward_transport!(Box<T>);
