//! The read-only HTTP API that reports health, connections and queues as JSON.

use alloc::sync::Arc;
use core::net::SocketAddr;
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

use crate::backend::{Backend, Totals};
use crate::origins::is_local;
use crate::records::Records;

/// The maximum number of concurrent connections. Further ones wait to be accepted.
const MAX_CONNECTIONS: usize = 16;
/// The time limit for a connection, which carries one request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long `/health` waits for the backend.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of a request head, in bytes.
const MAX_HEAD_LEN: usize = 16 << 10;
/// The delay after `accept` fails, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The listener of the admin API.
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
                // Requests change nothing, so it is safe to abort them.
                () = &mut shutdown => return,
                _ = connections.join_next(), if !connections.is_empty() => {}
                accepted = self.socket.accept(), if connections.len() < MAX_CONNECTIONS => {
                    match accepted {
                        Ok((stream, _)) => {
                            connections.spawn(handle(stream, sources.clone()));
                        }
                        Err(error) => {
                            warn!(%error, "cannot accept a connection");
                            sleep(ACCEPT_PAUSE).await;
                        }
                    }
                }
            }
        }
    }
}

/// Serves one HTTP connection.
async fn handle<B: Backend>(stream: TcpStream, sources: Arc<Sources<B>>) {
    let sources = &*sources;
    let answer = service_fn(|request| async move {
        Ok::<_, core::convert::Infallible>(answer(request, sources).await)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(TIMEOUT)
        .max_buf_size(MAX_HEAD_LEN)
        .keep_alive(false)
        // Otherwise a client's EOF or reset cancels the health check that all clients share, and
        // a client that has only closed its sending side gets no response.
        .half_close(true)
        .serve_connection(TokioIo::new(stream), answer);
    match timeout(TIMEOUT, connection).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => debug!(%error, "admin request failed"),
        Err(_) => debug!("admin request timed out"),
    }
}

/// The maximum number of connections or queues in a response.
const PAGE_LEN: usize = 1000;

/// The state that responses are built from.
struct Sources<B> {
    records: Records,
    backend: B,
    hosts: Hosts,
}

/// The accepted values of the `Host` header.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hosts {
    /// Accepts only `localhost` and IP addresses as `Host`. Otherwise a web site could point its
    /// own name at loopback and read the API through a browser (DNS rebinding).
    Loopback,
    /// Accepts any `Host`, for a listener that is not on loopback.
    Any,
}

#[derive(Serialize)]
struct Health {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    connections: usize,
    #[serde(flatten)]
    totals: Totals,
}

#[derive(Serialize)]
struct Index {
    software: &'static str,
    paths: [&'static str; 2],
    health: &'static str,
    page: usize,
}

const INDEX: Index = Index {
    software: concat!(env!("CARGO_PKG_NAME"), "/", env!("CARGO_PKG_VERSION")),
    paths: ["/connections?from=0", "/queues?from=0"],
    health: "/health",
    page: PAGE_LEN,
};

async fn answer<B: Backend, T>(request: Request<T>, sources: &Sources<B>) -> Response<Full<Bytes>> {
    if sources.hosts == Hosts::Loopback && !is_local(request.headers().get(HOST)) {
        return refuse(StatusCode::FORBIDDEN, "the host has to be localhost or an address");
    }
    match (request.method(), request.uri().path()) {
        // hyper omits the body for HEAD. HAProxy checks health with OPTIONS by default, and a
        // success on any other path would keep an unavailable broker in service.
        (&Method::GET | &Method::HEAD, _) | (&Method::OPTIONS, "/health") => {}
        (_, "/health") => {
            return refuse_method("GET, HEAD, OPTIONS", "the method must be GET, HEAD or OPTIONS");
        }
        _ => return refuse_method("GET, HEAD", "the method must be GET or HEAD"),
    }
    let Some(from) = from(request.uri().query()) else {
        return refuse(StatusCode::BAD_REQUEST, "the query may be from=NUMBER and nothing else");
    };
    match request.uri().path() {
        "/" => json(StatusCode::OK, &INDEX),
        "/health" => health(sources).await,
        "/connections" => json(StatusCode::OK, &sources.records.connections(from, PAGE_LEN)),
        "/queues" => match sources.backend.queues(from, PAGE_LEN) {
            Some(queues) => json(StatusCode::OK, &queues),
            None => refuse(StatusCode::NOT_FOUND, "the queues are in a RabbitMQ: ask that"),
        },
        _ => refuse(StatusCode::NOT_FOUND, "there are /connections, /queues and /health"),
    }
}

async fn health<B: Backend>(sources: &Sources<B>) -> Response<Full<Bytes>> {
    let checked = match timeout(HEALTH_TIMEOUT, sources.backend.health()).await {
        Ok(checked) => checked.map_err(|error| error.to_string()),
        Err(_) => Err("the backend does not answer".to_owned()),
    };
    let connections = sources.records.len();
    match checked {
        Ok(totals) => {
            json(StatusCode::OK, &Health { status: "ok", error: None, connections, totals })
        }
        Err(error) => {
            let error = Some(error);
            let totals = Totals::default();
            let health = Health { status: "unavailable", error, connections, totals };
            json(StatusCode::SERVICE_UNAVAILABLE, &health)
        }
    }
}

/// Parses the zero-based offset of a page from the query string.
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

fn refuse_method(allowed: &'static str, error: &'static str) -> Response<Full<Bytes>> {
    let mut response = refuse(StatusCode::METHOD_NOT_ALLOWED, error);
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    response
}

fn json(status: StatusCode, value: &impl Serialize) -> Response<Full<Bytes>> {
    // Serializing strings, numbers and lists cannot fail.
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

    async fn status(hosts: Hosts, method: &str, uri: &str, host: &str) -> u16 {
        let backend = Memory::new(MemoryLimits::default());
        let sources = Sources { records: Records::default(), backend, hosts };
        let request = Request::builder().method(method).uri(uri).header(HOST, host);
        answer(request.body(()).unwrap(), &sources).await.status().as_u16()
    }

    #[tokio::test]
    async fn status_depends_on_method_path_and_query() {
        for (method, uri, expected) in [
            ("GET", "/", 200),
            ("GET", "/health", 200),
            ("GET", "/connections", 200),
            ("GET", "/queues?from=10", 200),
            ("GET", "/queues?from=99999999999999999999", 400),
            ("GET", "/queues?from=-1", 400),
            ("GET", "/queues?to=1", 400),
            ("GET", "/queues/", 404),
            ("GET", "/../queues", 404),
            ("POST", "/queues", 405),
            ("HEAD", "/", 200),
            ("DELETE", "/queues", 405),
            ("OPTIONS", "/", 405),
        ] {
            assert_eq!(
                status(Hosts::Loopback, method, uri, "localhost").await,
                expected,
                "{method} {uri}"
            );
        }
    }

    #[tokio::test]
    async fn foreign_host_is_refused_on_loopback() {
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
            for (method, uri) in [("GET", "/"), ("HEAD", "/"), ("OPTIONS", "/health")] {
                let case = format!("{method} {host}");
                assert_eq!(status(Hosts::Loopback, method, uri, host).await, expected, "{case}");
                assert_eq!(status(Hosts::Any, method, uri, host).await, 200, "{case}");
            }
        }
    }
}
