//! The settings of WebSocket connections.

use core::future::Future;
use std::sync::Arc;

use super::{Config, Source};
use crate::error::ConnectError;

#[derive(Clone, Default)]
pub(crate) struct Settings {
    headers: Vec<(String, String)>,
    header_source: Option<Source<Vec<(String, String)>>>,
    query_source: Option<Source<Vec<(String, String)>>>,
    pub(crate) max_message_len: Option<usize>,
    pub(crate) is_binary: bool,
}

impl Config {
    /// Adds a header to the HTTP request that opens a WebSocket, such as `Authorization`, `Cookie` or `Origin`.
    /// It replaces an earlier header of that name.
    ///
    /// `Sec-WebSocket-Protocol` replaces the client's offer of `v12.stomp, v11.stomp, v10.stomp`, so list
    /// all subprotocols in one value, separated by commas. The server may select any of them. Unless it
    /// selects a STOMP version, CONNECT negotiates the version.
    pub fn websocket_header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.websocket.headers.push((name.into(), value.into()));
        self
    }

    /// Sets a function that supplies [headers](Self::websocket_header) for the HTTP request that
    /// opens a WebSocket. They replace fixed ones of the same name.
    ///
    /// Like the function of [`credentials`](Self::credentials), it runs for each attempt, can fail
    /// it, and must not block. It runs after that one and [`headers_from`](Self::headers_from), so
    /// fetch a shared token in `headers_from`.
    pub fn websocket_headers_from<F, R>(mut self, source: F) -> Self
    where
        F: Fn() -> R + Send + Sync + 'static,
        R: Future<Output = Result<Vec<(String, String)>, String>> + Send + 'static,
    {
        self.websocket.header_source = Some(Arc::new(move || Box::pin(source())));
        self
    }

    /// Sets a function that supplies parameters for the query of each WebSocket URL. They replace
    /// those of the same name.
    ///
    /// ```
    /// use stomp_tokio::Config;
    /// # async fn fetch_token() -> Result<String, String> { Ok(String::new()) }
    /// let config = Config::new("ws://broker/ws?tenant=7".parse()?).websocket_query_from(|| async {
    ///     Ok(vec![("access_token".to_owned(), fetch_token().await?)])
    /// });
    /// # Ok::<(), stomp_tokio::AddressError>(())
    /// ```
    ///
    /// Return them unencoded. The function runs like
    /// [`websocket_headers_from`](Self::websocket_headers_from) and after it, within the
    /// [`connect_timeout`](Self::connect_timeout). It must not block either.
    ///
    /// The client does not log the values, and errors omit
    /// [a server's text](ConnectError::server_text) that could repeat them. It reports an ERROR
    /// frame as the server sent it.
    pub fn websocket_query_from<F, R>(mut self, source: F) -> Self
    where
        F: Fn() -> R + Send + Sync + 'static,
        R: Future<Output = Result<Vec<(String, String)>, String>> + Send + 'static,
    {
        self.websocket.query_source = Some(Arc::new(move || Box::pin(source())));
        self
    }

    /// Splits outgoing frames into WebSocket messages of at most `len` bytes; at least 4. Default:
    /// 8,000 for Spring, 64,000 for Artemis, and otherwise no limit.
    ///
    /// Use it if the server closes the connection with code 1009. ActiveMQ Classic cannot
    /// reassemble frames.
    pub fn websocket_max_message_len(mut self, len: usize) -> Self {
        self.websocket.max_message_len = Some(len);
        self
    }

    /// Sends every frame and heart-beat as a binary WebSocket message, for a server that accepts no text.
    ///
    /// Default: a message is text if it is valid UTF-8. The client receives both kinds in either case.
    /// ActiveMQ Classic ignores binary messages, so do not use this setting with it.
    pub fn websocket_binary(mut self) -> Self {
        self.websocket.is_binary = true;
        self
    }
}

impl Settings {
    pub(crate) async fn headers(&self) -> Result<Vec<(String, String)>, ConnectError> {
        let mut headers = self.headers.clone();
        if let Some(source) = &self.header_source {
            headers.extend(source().await.map_err(ConnectError::Credentials)?);
        }
        Ok(headers)
    }

    pub(crate) async fn parameters(&self) -> Result<Vec<(String, String)>, ConnectError> {
        match &self.query_source {
            Some(source) => source().await.map_err(ConnectError::Credentials),
            None => Ok(Vec::new()),
        }
    }
}
