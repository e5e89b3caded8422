//! Transports for a [`Driver`](crate::Driver): byte streams and WebSocket connections.

mod stream;
pub(crate) mod websocket;

pub use stomp_proto::driver::{Received, Transport};

pub use self::stream::{ByteStream, configure_tcp};
pub(crate) use self::stream::{enable_keepalive, ignore_reset};
pub use self::websocket::WebSocket;
