//! Transports for a [`Driver`](crate::Driver): byte streams and WebSocket connections.

mod stream;
pub(crate) mod websocket;

pub use stomp_proto::driver::{Received, Transport};

pub(crate) use self::stream::ignore_reset;
pub use self::stream::{ByteStream, configure_tcp};
pub use self::websocket::WebSocket;
