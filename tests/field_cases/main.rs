//! What goes wrong in real STOMP software: a test for each known fault of the codec and of WebSocket.

mod content_length;
mod encoder;
mod escapes;
mod framing;
mod header_lines;
mod limits;
mod websocket;
