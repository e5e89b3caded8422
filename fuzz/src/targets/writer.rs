//! The ways in which a driver takes bytes from an outbox, each with a check of what it returns.

use bytes::Buf;
use stomp_proto::Outbox;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Writer {
    Frames,
    Pieces,
    Chunks,
    #[cfg(feature = "std")]
    Blocking,
    #[cfg(feature = "std")]
    Polled,
}

impl Writer {
    pub(super) const ALL: &[Self] = &[
        Self::Frames,
        Self::Pieces,
        Self::Chunks,
        #[cfg(feature = "std")]
        Self::Blocking,
        #[cfg(feature = "std")]
        Self::Polled,
    ];

    /// Returns whether each result of [`take`](Self::take) is exactly one frame or heart-beat.
    pub(super) fn keeps_boundaries(self) -> bool {
        matches!(self, Self::Frames | Self::Pieces)
    }

    /// Takes the next frame or heart-beat, or all bytes if this writer ignores their boundaries.
    pub(super) fn take(self, outbox: &mut Outbox) -> Option<Vec<u8>> {
        let before = outbox.len();
        let bytes = match self {
            Self::Frames => take_frame(outbox),
            Self::Pieces => take_pieces(outbox),
            Self::Chunks => take_chunks(outbox),
            #[cfg(feature = "std")]
            Self::Blocking => socket::write_blocking(outbox),
            #[cfg(feature = "std")]
            Self::Polled => socket::write_polled(outbox),
        };
        assert_eq!(outbox.len() + bytes.len(), before, "{self:?}");
        assert_eq!(bytes.is_empty(), before == 0, "{self:?}");
        (!bytes.is_empty()).then_some(bytes)
    }
}

fn take_frame(outbox: &mut Outbox) -> Vec<u8> {
    let Some(frame) = outbox.next_frame() else { return Vec::new() };
    assert_eq!(frame.is_text, core::str::from_utf8(&frame.bytes).is_ok());
    frame.bytes.into()
}

fn take_pieces(outbox: &mut Outbox) -> Vec<u8> {
    let Some(mut piece) = outbox.next_piece() else { return Vec::new() };
    let is_text = piece.is_text;
    let mut bytes = Vec::new();
    loop {
        assert!(!piece.bytes.is_empty());
        assert_eq!((piece.is_first, piece.is_text), (bytes.is_empty(), is_text));
        bytes.extend_from_slice(&piece.bytes);
        if piece.is_last {
            break;
        }
        piece = outbox.next_piece().expect("the frame continues");
    }
    assert_eq!(is_text, core::str::from_utf8(&bytes).is_ok());
    bytes
}

fn take_chunks(outbox: &mut Outbox) -> Vec<u8> {
    let mut bytes = Vec::new();
    while outbox.has_remaining() {
        let len = outbox.chunk().len();
        bytes.extend_from_slice(outbox.chunk());
        outbox.advance(len);
    }
    bytes
}

#[cfg(feature = "std")]
mod socket {
    use core::task::Poll;
    use std::io::{self, ErrorKind, IoSlice, Write};

    use stomp_proto::Outbox;

    /// The bytes that successive writes accept, or `None` to block. The third ends within a shared body.
    const CAPACITIES: [Option<usize>; 5] = [Some(5), None, Some(500), Some(0), Some(usize::MAX)];

    pub(super) fn write_blocking(outbox: &mut Outbox) -> Vec<u8> {
        write_all(outbox, |outbox, socket| {
            let before = outbox.len();
            let result = outbox.write_to(socket).map_err(|error| error.kind());
            let expected = socket.capacity.map(|capacity| capacity.min(before));
            assert_eq!(result, expected.ok_or(ErrorKind::WouldBlock));
        })
    }

    pub(super) fn write_polled(outbox: &mut Outbox) -> Vec<u8> {
        write_all(outbox, |outbox, socket| {
            let result = outbox.poll_write_with(|slices| match socket.write_vectored(slices) {
                Ok(len) => Poll::Ready(Ok(len)),
                Err(_) => Poll::Pending,
            });
            assert_eq!(matches!(result, Poll::Ready(Ok(()))), socket.capacity.is_some());
        })
    }

    /// Empties the outbox, and checks that each write removes exactly what the socket accepted.
    fn write_all(outbox: &mut Outbox, write: impl Fn(&mut Outbox, &mut Socket)) -> Vec<u8> {
        let total = outbox.len();
        let mut socket = Socket { capacity: None, bytes: Vec::new() };
        for capacity in CAPACITIES {
            if !outbox.is_empty() {
                socket.capacity = capacity;
                write(outbox, &mut socket);
                assert_eq!(socket.bytes.len() + outbox.len(), total);
            }
        }
        socket.bytes
    }

    struct Socket {
        capacity: Option<usize>,
        bytes: Vec<u8>,
    }

    impl Write for Socket {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.write_vectored(&[IoSlice::new(bytes)])
        }

        fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
            let capacity = self.capacity.ok_or(ErrorKind::WouldBlock)?;
            let mut accepted = 0;
            for slice in slices {
                let len = slice.len().min(capacity - accepted);
                self.bytes.extend_from_slice(&slice[..len]);
                accepted += len;
            }
            Ok(accepted)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
}
