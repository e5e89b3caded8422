//! A session that writes frames exactly as a test gives them.

use stomp_proto::Version;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};

use crate::fixture::{Fixture, Verdict, ensure};
use crate::network::Network;

/// How the server answered a frame that asked for a receipt.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Answer {
    Receipt,
    Error,
    Close,
}

/// A connection without a client. A *head* is a command and its headers, one on each line.
pub(crate) struct RawSession {
    stream: BufReader<DuplexStream>,
    version: Version,
    /// The `server` header of CONNECTED.
    pub(crate) server: String,
    /// The frames that arrived while the session was waiting for another one.
    pub(crate) unread: Vec<String>,
}

impl RawSession {
    pub(crate) async fn connect(f: &Fixture, version: Version) -> Self {
        Self::connect_through(&f.network, version).await
    }

    pub(crate) async fn connect_through(network: &Network, version: Version) -> Self {
        let stream = BufReader::new(network.clone().open().await.unwrap());
        let mut session = Self { stream, version, server: String::new(), unread: Vec::new() };
        // ActiveMQ needs the `client-id` for a durable subscription.
        let login = format!("login:guest\npasscode:guest\nclient-id:{}", fastrand::u64(..));
        session.write(&format!("CONNECT\naccept-version:{version}\nhost:/\n{login}"), "").await;
        let connected = session.wait_for(|frame| frame.starts_with("CONNECTED")).await.unwrap();
        header(&connected, "server").unwrap_or_default().clone_into(&mut session.server);
        session
    }

    /// Connects and receives job 0 from the queue. Also returns the headers that acknowledge it.
    pub(crate) async fn with_job(f: &Fixture, version: Version, mode: &str) -> (Self, String) {
        let mut session = Self::connect(f, version).await;
        let job = session.receive_job(&f.queue, &format!("ack:{mode}"), true).await;
        (session, job)
    }

    /// Subscribes with these headers, and sends job 0. Returns the headers that acknowledge it.
    pub(crate) async fn receive_job(
        &mut self,
        destination: &str,
        headers: &str,
        is_persistent: bool,
    ) -> String {
        self.confirm(&format!("SUBSCRIBE\nid:s\ndestination:{destination}\n{headers}")).await;
        let send = format!("SEND\ndestination:{destination}\norigin:{destination}");
        self.write(&format!("{send}\npersistent:{is_persistent}"), "0").await;
        self.next_job().await
    }

    /// Waits for a message, and returns its body.
    pub(crate) async fn next_body(&mut self) -> String {
        let message = self.wait_for(|frame| frame.starts_with("MESSAGE")).await.unwrap();
        message.split_once("\n\n").unwrap().1.to_owned()
    }

    /// Waits for a message, and returns the headers that acknowledge it in the session's version.
    pub(crate) async fn next_job(&mut self) -> String {
        let message = self.wait_for(|frame| frame.starts_with("MESSAGE")).await.unwrap();
        let message_id = header(&message, "message-id").unwrap();
        match self.version {
            Version::V1_0 => format!("message-id:{message_id}"),
            Version::V1_1 => format!("subscription:s\nmessage-id:{message_id}"),
            Version::V1_2 => format!("id:{}", header(&message, "ack").unwrap()),
        }
    }

    pub(crate) async fn write(&mut self, head: &str, body: &str) {
        self.stream.write_all(format!("{head}\n\n{body}\0").as_bytes()).await.unwrap();
    }

    /// Returns the first frame that matches, or `None` if the server closes the connection first.
    pub(crate) async fn wait_for(&mut self, is_wanted: impl Fn(&str) -> bool) -> Option<String> {
        loop {
            if let Some(index) = self.unread.iter().position(|frame| is_wanted(frame)) {
                return Some(self.unread.remove(index));
            }
            let mut bytes = Vec::new();
            self.stream.read_until(0, &mut bytes).await.unwrap();
            let frame = bytes.strip_suffix(b"\0")?.trim_ascii_start();
            self.unread.push(String::from_utf8_lossy(frame).into_owned());
        }
    }

    /// Sends a frame that asks for a receipt, and waits for the answer.
    pub(crate) async fn request(&mut self, head: &str, body: &str) -> Answer {
        self.write(&format!("{head}\nreceipt:r"), body).await;
        match self.wait_for(|frame| header(frame, "receipt-id") == Some("r")).await {
            Some(frame) if frame.starts_with("RECEIPT") => Answer::Receipt,
            Some(_) => Answer::Error,
            None => Answer::Close,
        }
    }

    pub(crate) async fn expect_answer(&mut self, head: &str, expected: Answer) {
        assert_eq!(self.request(head, "").await, expected, "{head:?} on {}", self.version);
    }

    pub(crate) async fn confirm(&mut self, head: &str) {
        self.expect_answer(head, Answer::Receipt).await;
    }

    /// Waits for an ERROR that contains this text.
    pub(crate) async fn expect_error(&mut self, text: &str) {
        let error = self.wait_for(|frame| frame.starts_with("ERROR")).await.unwrap();
        assert!(error.contains(text), "{error}");
    }

    /// Checks that the session is still open and has received nothing unexpected, and ends it.
    pub(crate) async fn disconnect(mut self) -> Verdict {
        self.confirm("DISCONNECT").await;
        ensure(self.unread.is_empty(), "unexpected frames", self.unread)
    }
}

/// Returns the value of a header with its escapes, so that it can be sent back unchanged.
pub(crate) fn header<'a>(frame: &'a str, name: &str) -> Option<&'a str> {
    let mut lines = frame.lines().take_while(|line| !line.is_empty());
    lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}
