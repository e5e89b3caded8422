//! What there is, told over HTTP in JSON: connections and queues. Nothing can be changed.

use alloc::sync::Arc;
use core::net::SocketAddr;
use core::num::NonZeroU64;
use core::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{
    ALLOW, CACHE_CONTROL, CONTENT_TYPE, HOST, HeaderName, HeaderValue, X_CONTENT_TYPE_OPTIONS,
};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use serde::Serialize;
use tokio::net::{TcpListener, TcpStream};
use tokio::select;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::backend::{Backend, QueueRecord, Queues};
use crate::origins::is_local;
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
                            connections.spawn(handle(stream, sources.clone()));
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
async fn handle<B: Backend>(stream: TcpStream, sources: Arc<Sources<B>>) {
    let answer = service_fn(|request| {
        let response = answer(&request, &sources);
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

/// Connections or queues in an answer.
const PAGE_LEN: usize = 1000;

/// What the answers are made of.
struct Sources<B> {
    records: Records,
    backend: B,
    hosts: Hosts,
}

/// Which names a client may have found this by.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hosts {
    /// On loopback, `localhost` and addresses. A web page elsewhere could point a name of its own here, and
    /// have the browser read this for it (DNS rebinding).
    Loopback,
    /// Elsewhere, any.
    Any,
}

#[derive(Serialize)]
struct QueuePage {
    total: usize,
    queues: Vec<QueueEntry>,
}

#[derive(Serialize)]
struct QueueEntry {
    #[serde(flatten)]
    record: QueueRecord,
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped: Option<NonZeroU64>,
}

#[derive(Serialize)]
struct Index {
    software: &'static str,
    paths: [&'static str; 2],
    page: usize,
}

const INDEX: Index = Index {
    software: concat!(env!("CARGO_PKG_NAME"), "/", env!("CARGO_PKG_VERSION")),
    paths: ["/connections?from=0", "/queues?from=0"],
    page: PAGE_LEN,
};

fn answer<B: Backend, T>(request: &Request<T>, sources: &Sources<B>) -> Response<Full<Bytes>> {
    if sources.hosts == Hosts::Loopback && !is_local(request.headers().get(HOST)) {
        return refuse(StatusCode::FORBIDDEN, "the host has to be localhost or an address");
    }
    if request.method() != Method::GET {
        let mut response = refuse(StatusCode::METHOD_NOT_ALLOWED, "nothing but GET is answered");
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
        return response;
    }
    let Some(from) = from(request.uri().query()) else {
        return refuse(StatusCode::BAD_REQUEST, "the query may be from=NUMBER and nothing else");
    };
    match request.uri().path() {
        "/" => json(StatusCode::OK, &INDEX),
        "/connections" => json(StatusCode::OK, &sources.records.connections(from, PAGE_LEN)),
        "/queues" => match sources.backend.queues(from, PAGE_LEN) {
            Some(Queues { total, queues }) => {
                let queues = queues.into_iter().map(|record| QueueEntry {
                    dropped: NonZeroU64::new(sources.backend.dropped(&record.name)),
                    record,
                });
                json(StatusCode::OK, &QueuePage { total, queues: queues.collect() })
            }
            None => refuse(StatusCode::NOT_FOUND, "the queues are in a RabbitMQ: ask that"),
        },
        _ => refuse(StatusCode::NOT_FOUND, "there are /connections and /queues"),
    }
}

/// Which of many comes first, counted from 0.
fn from(query: Option<&str>) -> Option<usize> {
    match query {
        None => Some(0),
        Some(query) => query.strip_prefix("from=")?.parse().ok(),
    }
}

#[derive(Serialize)]
struct Refusal {
    error: &'static str,
}

fn refuse(status: StatusCode, error: &'static str) -> Response<Full<Bytes>> {
    json(status, &Refusal { error })
}

fn json(status: StatusCode, value: &impl Serialize) -> Response<Full<Bytes>> {
    // Text, numbers and lists of them cannot fail.
    let body = serde_json::to_vec(value).unwrap_or_default();
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    let headers: [(HeaderName, &'static str); 3] = [
        (CONTENT_TYPE, "application/json"),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    for (name, value) in headers {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::{Memory, MemoryLimits};

    fn status(hosts: Hosts, method: &str, uri: &str, host: &str) -> u16 {
        let backend = Memory::new(MemoryLimits::default());
        let sources = Sources { records: Records::default(), backend, hosts };
        let request = Request::builder().method(method).uri(uri).header(HOST, host);
        answer(&request.body(()).unwrap(), &sources).status().as_u16()
    }

    #[test]
    fn only_get_of_what_there_is_is_answered() {
        for (method, uri, expected) in [
            ("GET", "/", 200),
            ("GET", "/connections", 200),
            ("GET", "/queues?from=10", 200),
            ("GET", "/queues?from=99999999999999999999", 400),
            ("GET", "/queues?from=-1", 400),
            ("GET", "/queues?to=1", 400),
            ("GET", "/queues/", 404),
            ("GET", "/../queues", 404),
            ("POST", "/queues", 405),
            ("HEAD", "/", 405),
            ("DELETE", "/queues", 405),
            ("OPTIONS", "/", 405),
        ] {
            assert_eq!(
                status(Hosts::Loopback, method, uri, "localhost"),
                expected,
                "{method} {uri}"
            );
        }
    }

    #[test]
    fn on_loopback_a_name_of_somebody_else_is_refused() {
        for (host, expected) in [
            ("localhost", 200),
            ("LOCALHOST:15672", 200),
            ("127.0.0.1", 200),
            ("127.0.0.1:80", 200),
            ("[::1]:80", 200),
            ("[::1]", 200),
            ("evil.example", 403),
            ("evil.example:15672", 403),
            ("localhost.evil.example", 403),
            ("127.0.0.1.evil.example", 403),
            ("", 403),
        ] {
            assert_eq!(status(Hosts::Loopback, "GET", "/", host), expected, "{host}");
            assert_eq!(status(Hosts::Any, "GET", "/", host), 200, "{host}");
        }
    }
}
