//! Finds the boundaries of WebSocket frames and messages in the input.

use std::io::Cursor;

use smallvec::SmallVec;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::OpCode;

/// The longest frame header (RFC 6455, 5.2).
const MAX_HEADER_LEN: usize = 14;

#[derive(Default)]
pub(super) struct ReadPosition {
    /// The start of a frame header that was split between reads.
    header: SmallVec<[u8; MAX_HEADER_LEN]>,
    /// The declared length of the current frame, plus the earlier fragments of its message.
    pub(super) declared_len: u64,
    /// The payload bytes of the current frame that have not been read.
    pub(super) remaining: u64,
    /// The length so far of a message whose final fragment has not begun.
    fragments_len: Option<u64>,
    /// Whether the current frame is a data frame rather than a control frame.
    is_data: bool,
}

impl ReadPosition {
    /// Moves past `bytes`, and returns whether they contain payload of a text or binary message.
    ///
    /// Calls `on_data_frame` with the header and the payload length of each data frame that begins.
    pub(super) fn advance(
        &mut self,
        mut bytes: &[u8],
        mut on_data_frame: impl FnMut(&FrameHeader, u64),
    ) -> bool {
        let mut has_data = false;
        while !bytes.is_empty() {
            let payload = bytes.len().min(self.remaining.try_into().unwrap_or(usize::MAX));
            self.remaining -= payload as u64;
            has_data |= self.is_data && payload > 0;
            bytes = bytes.split_at(payload).1;

            let known = self.header.len();
            self.header.extend_from_slice(bytes.get(..MAX_HEADER_LEN - known).unwrap_or(bytes));
            let mut cursor = Cursor::new(self.header.as_slice());
            // tungstenite reports an invalid header when it reaches the same bytes.
            let Ok(Some((header, len))) = FrameHeader::parse(&mut cursor) else { break };
            let header_len = usize::try_from(cursor.position()).unwrap_or(MAX_HEADER_LEN);
            bytes = bytes.get(header_len - known..).unwrap_or_default();
            self.header.clear();
            self.remaining = len;
            self.declared_len = self.fragments_len.unwrap_or(0).saturating_add(len);
            self.is_data = matches!(header.opcode, OpCode::Data(_));
            if self.is_data {
                self.fragments_len = (!header.is_final).then_some(self.declared_len);
                on_data_frame(&header, len);
            }
        }
        has_data
    }

    pub(super) fn is_between_messages(&self) -> bool {
        self.header.is_empty() && self.remaining == 0 && self.fragments_len.is_none()
    }
}

#[cfg(test)]
mod tests {
    use tokio_tungstenite::tungstenite::protocol::frame::Frame;
    use tokio_tungstenite::tungstenite::protocol::frame::coding::Data;

    use super::*;

    #[test]
    fn boundaries_are_found_in_reads_of_any_size() {
        let data = |kind, len, is_final| Frame::message(vec![0; len], OpCode::Data(kind), is_final);
        let mut bytes = Vec::new();
        let mut boundaries = Vec::new();
        for message in [
            vec![data(Data::Text, 0, true)],
            vec![Frame::ping(vec![1])],
            vec![data(Data::Binary, 66_000, true)],
            vec![data(Data::Text, 200, false), Frame::ping(vec![1]), data(Data::Continue, 3, true)],
        ] {
            for mut frame in message {
                frame.header_mut().mask = Some([1, 2, 3, 4]);
                frame.format(&mut bytes).unwrap();
            }
            boundaries.push(bytes.len());
        }
        for size in [1, 2, 3, 7, 13, 14, 15, 1000, bytes.len()] {
            let mut position = ReadPosition::default();
            let mut read = 0;
            for chunk in bytes.chunks(size) {
                position.advance(chunk, |_, _| {});
                read += chunk.len();
                assert_eq!(position.is_between_messages(), boundaries.contains(&read), "{size}");
            }
            assert_eq!(position.declared_len, 203);
        }
    }
}
