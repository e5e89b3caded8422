//! What carries a session's bytes: the loop of a connection knows no more than this.

mod closing;
mod tcp;
mod websocket;

use std::io;

use stomp_proto::Session;

pub(crate) use closing::{Closing, Fault};
pub(crate) use tcp::Tcp;
pub(crate) use websocket::{WebSocket, accept};

/// How much is read at a time.
const READ_LEN: usize = 16 << 10;

/// Our end of the stream.
#[derive(PartialEq, Eq)]
enum End {
    Open,
    Wanted,
    Done,
}

/// Whether a session is to be read into now.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reading {
    Wanted,
    /// The peer has to wait.
    Held,
}

impl Reading {
    /// As [`Io::Wait`](stomp_proto::Io::Wait) says.
    pub(crate) fn when(read: bool) -> Self {
        if read { Self::Wanted } else { Self::Held }
    }
}

pub(crate) trait Transport: Send {
    /// Reads into a session, if that is wanted, and writes from it, if there is something, as soon as
    /// one or the other can be done. A call that is given up has done nothing.
    ///
    /// That the peer has ended its stream is no error: the session is told.
    fn progress<S>(
        &mut self,
        session: &mut S,
        reading: Reading,
    ) -> impl Future<Output = Result<(), Broken>> + Send
    where
        S: Session + Send;

    /// Nothing more will be written: the next `progress` ends our stream, and says why.
    fn close_write(&mut self, closing: &Closing);
}

/// Why a connection brings no more frames.
#[derive(Debug)]
pub(crate) enum Broken {
    /// It is dead.
    Lost,
    /// What carries the frames is at fault. Frames can still be written. Said once.
    Fault(Fault),
}

impl From<io::Error> for Broken {
    fn from(_: io::Error) -> Self {
        Self::Lost
    }
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;
    use core::time::Duration;

    use stomp_proto::codec::Limits;
    use stomp_proto::{Server, ServerConfig};
    use tokio::join;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::{Instant, timeout};
    use tokio_tungstenite::client_async;

    use super::*;
    use crate::admin::{Record, Records};
    use crate::{Protocol, Subprotocol};

    fn record() -> Arc<Record> {
        let peer = ([127, 0, 0, 1], 1).into();
        Records::default().enter(peer, Protocol::Tcp).record().clone()
    }

    /// Both ends of a connection.
    async fn sockets() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (near, far) = join!(TcpStream::connect(address), listener.accept());
        (near.unwrap(), far.unwrap().0)
    }

    /// The peer takes its time to end its own stream.
    async fn check_end(mut transport: impl Transport) {
        let mut session = Server::<_, ()>::new(ServerConfig::default(), Instant::now());
        transport.close_write(&Closing::normal());
        let turns = async {
            // A few, because a socket may turn out not to be ready after all.
            for _ in 0..10 {
                transport.progress(&mut session, Reading::Wanted).await.unwrap();
            }
        };
        assert!(timeout(Duration::from_millis(50), turns).await.is_err(), "it comes to rest");
    }

    #[tokio::test]
    async fn our_stream_is_ended_once() {
        let (_near, far) = sockets().await;
        check_end(Tcp::new(far, record())).await;

        let (near, far) = sockets().await;
        let limits = Limits::SERVER;
        let (near, far) =
            join!(client_async("ws://h/", near), accept(far, &limits, Subprotocol::Optional));
        let (_near, (handshake, _)) = (near.unwrap(), far.unwrap());
        check_end(WebSocket::new(handshake, record())).await;
    }
}
