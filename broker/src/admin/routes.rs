//! What is answered to which request.

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{
    ALLOW, CACHE_CONTROL, CONTENT_TYPE, HOST, HeaderName, HeaderValue, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Method, Request, Response, StatusCode};
use serde::Serialize;

use crate::backend::Backend;
use crate::origins::is_local;
use crate::records::Records;

/// Connections or queues in an answer.
const PAGE_LEN: usize = 1000;

/// What the answers are made of.
pub(super) struct Sources<B> {
    pub(super) records: Records,
    pub(super) backend: B,
    pub(super) hosts: Hosts,
}

/// Which names a client may have found this by.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Hosts {
    /// On loopback, `localhost` and addresses. A web page elsewhere could point a name of its own here, and
    /// have the browser read this for it (DNS rebinding).
    Loopback,
    /// Elsewhere, any.
    Any,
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

pub(super) fn answer<B: Backend, T>(
    request: &Request<T>,
    sources: &Sources<B>,
) -> Response<Full<Bytes>> {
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
            Some(queues) => json(StatusCode::OK, &queues),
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
