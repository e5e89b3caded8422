//! A chat server on axum, with login and topics.
//!
//! Users log in with a name and a shared passcode, and post to topics from `chat.html`. Run this in
//! the repository, and open <http://localhost:8080>:
//!
//! ```sh
//! npm install --no-save @stomp/stompjs
//! CHAT_PASSCODE=hush cargo run -p stomp-programs --bin chat
//! ```
//!
//! Posts reach each connection through one broadcast channel, which never waits, so a slow user
//! delays nobody else. A user who would miss a post gets an ERROR instead. A burst can do that even
//! to a fast user, if it arrives before their task runs.
//!
//! Needs stomp-tokio, axum 0.8 with the feature `ws`, and tokio with the features `macros`, `net`,
//! `rt-multi-thread` and `sync`.

use std::collections::HashMap;
use std::time::Duration;

use axum::extract::ws::{self, Message, WebSocketUpgrade};
use axum::http::{StatusCode, header::CONTENT_TYPE};
use axum::response::{Html, Response};
use axum::{Router, extract::State, routing::get};
use stomp_proto::server::{ConnectResponse, Delivery, ErrorResponse, Event};
use stomp_proto::{AckMode, Limits, RequestError, Server, ServerConfig, Version};
use stomp_tokio::{Driver, Next, transport::WebSocket};
use tokio::{net::TcpListener, sync::broadcast, time::Instant};

const MAX_MESSAGE_LEN: usize = 64 << 10;
/// How many bytes of a burst move to a user's outbox. Further posts wait in the channel.
const BACKLOG_LEN: usize = 16 << 20;
/// The extra space is for a post that matches several of the user's subscriptions.
const MAX_OUTBOX_LEN: usize = BACKLOG_LEN + (1 << 20);

#[derive(Clone)]
struct Chat {
    passcode: String,
    /// Carries every post, with its topic, to every connection.
    posts: broadcast::Sender<(String, Delivery)>,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).unwrap_or("localhost:8080".into());
    let passcode = std::env::var("CHAT_PASSCODE").map_err(|_| "set CHAT_PASSCODE")?;
    let listener = TcpListener::bind(address).await?;
    println!("listening on http://{}", listener.local_addr()?);
    let configure = |socket: &mut _| {
        let _ = stomp_tokio::transport::configure_tcp(socket);
    };
    Ok(axum::serve(axum::serve::ListenerExt::tap_io(listener, configure), app(passcode)).await?)
}

pub(crate) fn app(passcode: String) -> Router {
    let stompjs = std::fs::read("node_modules/@stomp/stompjs/bundles/stomp.umd.js");
    let stompjs = stompjs.map_err(|_| StatusCode::NOT_FOUND);
    Router::new()
        .route("/", get(Html(include_str!("chat.html"))))
        .route("/stomp.js", get(([(CONTENT_TYPE, "text/javascript")], stompjs)))
        .route("/ws", get(upgrade))
        .with_state(Chat { passcode, posts: broadcast::Sender::new(1024) })
}

async fn upgrade(State(chat): State<Chat>, request: WebSocketUpgrade) -> Response {
    let request = request.protocols(["v12.stomp", "v11.stomp", "v10.stomp"]);
    let request = request.max_message_size(MAX_MESSAGE_LEN).max_frame_size(MAX_MESSAGE_LEN);
    request.on_upgrade(|socket| serve(chat, socket))
}

async fn serve(chat: Chat, socket: ws::WebSocket) {
    let subprotocol = socket.protocol().and_then(|name| name.to_str().ok());
    let version = subprotocol.and_then(Version::from_subprotocol);
    let limits =
        Limits { max_body_len: MAX_MESSAGE_LEN, max_outbox_len: MAX_OUTBOX_LEN, ..Limits::SERVER };
    let config = ServerConfig::new().subprotocol(version).limits(limits);
    let config = config.strict_write_timeout(Duration::from_secs(30));
    let transport = WebSocket::new(socket, |message: Message| {
        matches!(message, Message::Text(_) | Message::Binary(_)).then(|| message.into_data())
    });
    let mut driver = Driver::with_transport(Server::new(config, Instant::now()), transport);
    let mut user = String::new();
    let mut topics = HashMap::new();
    let mut posts = chat.posts.subscribe();

    loop {
        // A broadcast channel cannot be slowed down, and overwrites its oldest posts. So they move
        // to the outbox at once, and wait in the channel only when the outbox has its backlog.
        // After an I/O error, only the user's last posts matter, and `next_event_or` takes no work.
        let has_backlog = driver.session().outbox().len() >= BACKLOG_LEN;
        let next = if !has_backlog && driver.error().is_none() {
            tokio::select! {
                biased;
                post = posts.recv() => Some(Next::Work(post)),
                event = driver.next_event() => event.map(Next::Event),
            }
        } else {
            driver.next_event_or(posts.recv()).await
        };
        let Some(next) = next else { return };
        let server = driver.session();
        match next {
            Next::Event(Event::Connect { frame, responder }) => {
                user = frame.login().unwrap_or_default().into_owned();
                if user.is_empty() || frame.passcode().as_deref() != Some(&chat.passcode) {
                    server.fail(responder, &ErrorResponse::new("wrong name or passcode"));
                    continue;
                }
                server.accept(responder, &ConnectResponse::new("chat")).expect("a valid name");
                posts = posts.resubscribe();
            }
            Next::Event(Event::Subscribe { frame, responder })
                if frame.ack_mode() == AckMode::Auto =>
            {
                topics.insert(frame.subscription(), frame.destination().into_owned());
                server.confirm(responder);
            }
            Next::Event(Event::Unsubscribe { frame, responder }) => {
                topics.remove(&frame.subscription());
                server.confirm(responder);
            }
            Next::Event(Event::Send { frame, responder }) => {
                // The sender's headers are not forwarded, so nobody can forge `user`.
                let post = Delivery::builder_with_body(frame.destination(), frame.body());
                let post = post.header("user", &user).build();
                let _ = chat.posts.send((frame.destination().into_owned(), post));
                server.confirm(responder);
                // Let the other users' tasks run before a burst overflows the channel.
                tokio::task::coop::consume_budget().await;
            }
            Next::Event(Event::Disconnect { responder, .. }) => server.confirm(responder),
            Next::Event(Event::Closed { reason, .. }) => println!("{user:?} left: {reason}"),
            Next::Event(
                Event::Subscribe { responder, .. }
                | Event::Ack { responder, .. }
                | Event::Nack { responder, .. }
                | Event::Commit { responder, .. },
            ) => server.fail(responder, &ErrorResponse::new("not supported")),
            // In `auto` mode no delivery stays in the session.
            Next::Event(Event::Releasable { .. }) => {}
            Next::Work(Ok((topic, post))) => {
                for (id, _) in topics.iter().filter(|(_, name)| **name == topic) {
                    match server.deliver(*id, &post, ()).map_err(|refused| refused.error) {
                        // The user is leaving. `fail` would discard their posts in the inbox.
                        Ok(_) | Err(RequestError::Ended) => {}
                        Err(_) => server.fail(None, &ErrorResponse::new("cannot deliver a post")),
                    }
                }
            }
            Next::Work(Err(_)) => server.fail(None, &ErrorResponse::new("too far behind")),
        }
    }
}
