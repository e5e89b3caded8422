//! What there is, told over HTTP in JSON: connections and queues. Nothing can be changed.

mod routes;

use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::select;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use self::routes::{Hosts, Sources};
use crate::backend::Backend;
use crate::records::Records;

/// Connections at a time. Those that come when there are so many wait.
const MAX_CONNECTIONS: usize = 16;
/// How long a connection may take, which has one request and one answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of the head of a request.
const MAX_HEAD_LEN: usize = 16 << 10;
/// How long to wait when the system is out of sockets, say.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// An open socket for HTTP.
#[derive(Debug)]
pub(crate) struct Admin {
    pub(crate) socket: TcpListener,
    pub(crate) address: SocketAddr,
}

impl Admin {
    pub(crate) async fn serve<B: Backend>(
        self,
        records: Records,
        backend: B,
        shutdown: impl Future<Output = ()>,
    ) {
        let hosts = if self.address.ip().is_loopback() { Hosts::Loopback } else { Hosts::Any };
        let sources = Arc::new(Sources { records, backend, hosts });
        let mut connections = JoinSet::new();
        tokio::pin!(shutdown);
        loop {
            select! {
                // Those that are left are dropped: nothing is lost with them.
                () = &mut shutdown => return,
                _ = connections.join_next(), if !connections.is_empty() => {}
                accepted = self.socket.accept(), if connections.len() < MAX_CONNECTIONS => {
                    match accepted {
                        Ok((stream, _)) => {
                            connections.spawn(take(stream, sources.clone()));
                        }
                        Err(error) => {
                            warn!(%error, "cannot accept");
                            sleep(ACCEPT_PAUSE).await;
                        }
                    }
                }
            }
        }
    }
}

/// A connection, from its start to its end.
async fn take<B: Backend>(stream: TcpStream, sources: Arc<Sources<B>>) {
    let answer = service_fn(|request| {
        let response = routes::answer(&request, &sources);
        async { Ok::<_, core::convert::Infallible>(response) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(TIMEOUT)
        .max_buf_size(MAX_HEAD_LEN)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), answer);
    match timeout(TIMEOUT, connection).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => debug!(%error, "no answer over HTTP"),
        Err(_) => debug!("a request over HTTP took too long"),
    }
}
