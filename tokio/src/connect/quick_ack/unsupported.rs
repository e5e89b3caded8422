//! Leaves the socket as it is, on systems without `TCP_QUICKACK`.

use tokio::net::TcpStream;

#[derive(Default)]
pub(super) struct QuickAck(());

#[expect(clippy::unused_self, reason = "the methods have the same signatures as on Linux")]
impl QuickAck {
    pub(super) fn wrap(&self, stream: TcpStream) -> TcpStream {
        stream
    }

    pub(super) fn enable(&self) {}
}
