//! A gateway that relays each client to a broker, with back-pressure in both directions.
//!
//! It relays SEND, SUBSCRIBE, UNSUBSCRIBE, ACK and DISCONNECT, and refuses other requests and the
//! cumulative `client` mode. The broker checks the credentials.
//!
//! Needs stomp-tokio, and tokio with the features `macros`, `net`, `rt-multi-thread` and `time`.
//!
//! # What a client can rely on
//!
//! * SEND, UNSUBSCRIBE, ACK and DISCONNECT are confirmed only after the broker has confirmed them.
//!   A repeated ACK or UNSUBSCRIBE is confirmed at once. So is SUBSCRIBE, whose refusal follows as
//!   an ERROR.
//! * The frames of a transaction get their receipts, but never reach the broker, and COMMIT is
//!   refused.
//! * A confirmed DISCONNECT follows every receipt that the client asked for. If one is missing, the
//!   client gets an ERROR instead. With an `auto` subscription DISCONNECT is relayed at once, so
//!   such a client should wait for its receipts first.
//! * Messages that are in flight at UNSUBSCRIBE are dropped. In `auto` mode they are lost, and
//!   otherwise their queue takes them back. A later ACK is relayed, but may get no answer. An ended
//!   subscription counts towards the limit until its messages are acknowledged.
//! * A durable subscription needs an `x-queue-name`, and UNSUBSCRIBE cannot delete its queue,
//!   because the gateway replaces subscription ids with numbers.
//! * If the client closes its sending direction or falls silent, its remaining requests are still
//!   relayed. If its connection fails, unconfirmed ones may be lost.
//!
//! # Back-pressure
//!
//! A side that reads slowly slows the other down. The gateway pauses the events of the faster side,
//! and keeps polling both drivers. A driver that is not polled writes nothing, so two full sides
//! would wait for each other for ever.
//!
//! Up to 1 MiB of messages wait for a client that stops reading, or 16 MiB while it has a receipt
//! pending. The write timeout then closes it. Requests wait at 65,536 pending receipts, and
//! messages at 65,536 unacknowledged ones. If the client then waits for a receipt too, it gets an
//! ERROR, so subscribe with a prefetch.
//!
//! # Outages and refusals
//!
//! A sender repeats a message after an outage, but not after a refusal, so the gateway must not
//! turn one into the other:
//!
//! * If the broker is down, the client gets the ERROR `broker is unavailable` in place of
//!   CONNECTED.
//! * A broker's ERROR is relayed with its `message`, body, `outcome` and `receipt-id`.
//! * If the broker's connection closes or breaks, the client gets the receipts that have arrived,
//!   and no ERROR, because a close can also be a refusal.
//! * If the gateway refuses a request, its ERROR has the reason. Any other failure gives an ERROR
//!   with `outcome:unknown`, which lets stomp-tokio resend.

use std::collections::{HashMap, HashSet};
use std::error::Error;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use stomp_proto::client::{self, AckRequest, AckToken, Message, SendRequest};
use stomp_proto::client::{ReceiptId, SubscribeRequest, SubscriptionHandle, UnsubscribeRequest};
use stomp_proto::server::{self, ConnectResponse, Delivery, ErrorResponse};
use stomp_proto::server::{Responder, SubscriptionId, UnsubscribeFrame};
use stomp_proto::{AckMode, ClientConfig, CloseReason, Frame, HeartBeat, Limits};
use stomp_proto::{RequestError, ServerConfig, UsageError};
use stomp_tokio::transport::{ByteStream, Transport, configure_tcp};
use stomp_tokio::{Activity, Driver};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, sleep_until, timeout};

type Server = stomp_proto::Server<Instant, Option<AckToken>>;
type Client = stomp_proto::Client<Instant>;
type Request = server::Event<Option<AckToken>>;
type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const HEART_BEAT: HeartBeat = HeartBeat { outgoing: 5_000, incoming: 5_000 };
/// How long DISCONNECT waits for the next receipt. This is below `close_timeout`, so that a client
/// that has closed its sending direction still gets an answer.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(3);
/// How many bytes of messages wait for a client that has stalled. With `auto`, they are lost if its
/// connection then ends.
const BACKLOG_LEN: usize = 1 << 20;
// A server stops reading when its outbox is full, so the receipts of a large batch must fit there.
const SERVER_LIMITS: Limits = Limits { max_outbox_len: 16 << 20, ..Limits::SERVER };
// A broker relays more than a server accepts, and a message that we refused would block its queue.
const CLIENT_LIMITS: Limits = Limits { max_outbox_len: 1 << 20, ..Limits::CLIENT };

#[tokio::main]
async fn main() -> Result<()> {
    let [_, address, broker] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: gateway ADDRESS BROKER_ADDRESS".into());
    };
    let listener = TcpListener::bind(address).await?;
    println!("listening on {}", listener.local_addr()?);
    loop {
        match listener.accept().await {
            Ok((socket, _)) => {
                tokio::spawn(open(socket, broker.clone()));
            }
            Err(error) => {
                eprintln!("cannot accept: {error}");
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn open(client: TcpStream, broker: String) {
    let connect = async {
        let broker = timeout(Duration::from_secs(5), TcpStream::connect(broker)).await??;
        configure_tcp(&broker)?;
        Ok(ByteStream::new(broker))
    };
    let session = async {
        configure_tcp(&client)?;
        serve(ByteStream::new(client), connect).await
    };
    if let Err(error) = session.await {
        eprintln!("{error}");
    }
}

pub(crate) async fn serve(
    client: impl Transport,
    connect: impl Future<Output = Result<impl Transport>>,
) -> Result<()> {
    let config = ServerConfig::new().limits(SERVER_LIMITS);
    let config = config.strict_write_timeout(Duration::from_secs(30));
    let mut client = Driver::with_transport(Server::new(config, Instant::now()), client);
    let Some(Request::Connect { frame, responder }) = client.next_event().await else {
        while client.next_event().await.is_some() {}
        return Err("the client did not connect".into());
    };

    let broker = match connect.await {
        Ok(broker) => broker,
        Err(error) => {
            client.session().fail(None, &ErrorResponse::new("broker is unavailable"));
            while client.next_event().await.is_some() {}
            return Err(error);
        }
    };

    // The broker checks the client's credentials.
    let mut config = ClientConfig::new("/").heart_beat(HEART_BEAT).limits(CLIENT_LIMITS);
    if let (Some(login), Some(passcode)) = (frame.login(), frame.passcode()) {
        config = config.login(login).passcode(passcode);
    }
    let mut broker = Driver::with_transport(Client::new(config, Instant::now())?, broker);
    let result = match broker.next_event().await {
        Some(client::Event::Connected(_)) => {
            let response = ConnectResponse::new("gateway").heart_beat(HEART_BEAT);
            client.session().accept(responder, &response)?;
            relay(&mut client, &mut broker).await
        }
        Some(client::Event::Closed(CloseReason::Error { frame, .. })) => {
            client.session().fail(None, &relayed_error(&frame));
            Err("the broker did not accept the connection".into())
        }
        _ => Err("broker is unavailable".into()),
    };

    // End whichever session is still open, and write what both have queued. A refusal has ended the
    // client's session already, so this ERROR must not look like one.
    if let Err(error) = &result {
        let response = ErrorResponse::new(error.to_string()).header("outcome", "unknown");
        client.session().fail(None, &response);
    }
    let _ = broker.session().disconnect(Instant::now());
    let close_broker = async { while broker.next_event().await.is_some() {} };
    if let Ok(End::BrokerClosed) = result {
        tokio::join!(close_without_error(&mut client), close_broker);
        return Err("the broker closed the connection".into());
    }
    let close_client = async { while client.next_event().await.is_some() {} };
    tokio::join!(close_client, close_broker);
    result.map(drop)
}

/// How a session ends if the client gets no ERROR.
enum End {
    /// The client has left, or its DISCONNECT is confirmed.
    ClientLeft,
    /// The broker's connection was closed or lost, without an ERROR.
    BrokerClosed,
}

/// Copies the parts of a broker's ERROR by which a client tells an outage from a refusal.
fn relayed_error(error: &Frame) -> ErrorResponse {
    let response = ErrorResponse::new(error.header("message").unwrap_or_default())
        .explanation(String::from_utf8_lossy(error.body()));
    match error.header("outcome") {
        Some(outcome) => response.header("outcome", outcome),
        None => response,
    }
}

/// Closes the client's connection as the broker closed ours. RabbitMQ answers some messages that
/// way every time. A sender can only notice that if we do not add an ERROR that blames an outage.
async fn close_without_error(client: &mut Driver<Server, impl Transport>) {
    // Discard requests meanwhile, because the client may not read until it has written them.
    let flush = poll_fn(|cx| {
        while let Poll::Ready(Some(_)) = client.poll_event(cx) {}
        client.poll_flush(cx)
    });
    let _ = flush.await;
    // Dropping a socket with unread input resets it, and the client could lose its last receipts.
    let close = async {
        let _ = poll_fn(|cx| client.transport().poll_close(cx)).await;
        while client.next_event().await.is_some() {}
    };
    let _ = timeout(SERVER_LIMITS.close_timeout, close).await;
}

/// Holds at most one event of each side, and pauses that side until the other has capacity.
async fn relay(
    client: &mut Driver<Server, impl Transport>,
    broker: &mut Driver<Client, impl Transport>,
) -> Result<End> {
    let mut routes = Routes::default();
    let mut request = None;
    let mut message = None;
    let mut is_broker_lost = false;
    loop {
        let has_request = request.is_some();
        let has_message = message.is_some();
        // A driver checks the capacity of its outbox, but not the session's other limits.
        let can_request = routes.receipts.len() < CLIENT_LIMITS.max_pending_receipts;
        let next_request = take(&mut request, can_request);
        let client_activity = next_client_activity(client, has_request, &mut message, &routes);
        tokio::select! {
            Some(activity) = client_activity => match activity {
                Activity::Event(Request::Closed { .. }) => return Ok(End::ClientLeft),
                Activity::Event(event) => request = Some(event),
                Activity::Work(message) => routes.deliver(client.session(), &message)?,
                // After an orderly close, the remaining requests are still relayed.
                Activity::Ending(CloseReason::Eof) => {}
                // They may include DISCONNECT, after which a client is silent. Restart the timeout,
                // or we take no messages, and the broker may read no requests until we do. Only the
                // write timeout then detects a frozen client.
                Activity::Ending(CloseReason::PeerSilent) => client.session().handle_partial_input(),
                Activity::Ending(reason) => return Err(format!("client: {reason}").into()),
            },
            Some(activity) = broker.next_activity(has_message, next_request) => match activity {
                Activity::Event(client::Event::Closed(reason)) => {
                    return routes.close(client.session(), broker.session(), &reason);
                }
                Activity::Event(client::Event::Message(event)) if !is_broker_lost => {
                    message = Some(event);
                }
                Activity::Event(client::Event::Receipt(id)) => {
                    routes.confirm(client.session(), broker.session(), id)?;
                }
                Activity::Work(event) => {
                    if let Err(refusal) = routes.request(client.session(), broker.session(), event) {
                        client.session().fail(None, &ErrorResponse::new(refusal.to_string()));
                        return Err(refusal);
                    }
                }
                Activity::Event(_) | Activity::Ending(CloseReason::Eof) => {}
                // Skip the remaining messages, because receipts and an ERROR may follow them.
                Activity::Ending(CloseReason::Lost) => {
                    is_broker_lost = true;
                    message = None;
                }
                Activity::Ending(reason) => return Err(format!("broker: {reason}").into()),
            },
            () = expiry(routes.held_until) => routes.send_disconnect(broker.session()),
        }
    }
}

/// Like `next_activity`, with the message as work whenever `routes` can deliver it.
async fn next_client_activity(
    client: &mut Driver<Server, impl Transport>,
    is_paused: bool,
    message: &mut Option<Message>,
    routes: &Routes,
) -> Option<Activity<Request, Message>> {
    poll_fn(|cx| {
        let can_deliver = routes.can_deliver(client.session(), message.as_ref());
        let activity = pin!(client.next_activity(is_paused, take(message, can_deliver))).poll(cx);
        // That poll may have written the backlog, which is no activity.
        if !can_deliver && routes.can_deliver(client.session(), message.as_ref()) {
            cx.waker().wake_by_ref();
        }
        activity
    })
    .await
}

/// Work that is ready if there is an event to relay. A driver polls it only when it has capacity.
async fn take<T>(slot: &mut Option<T>, is_allowed: bool) -> T {
    let event = if is_allowed { slot.take() } else { None };
    match event {
        Some(event) => event,
        None => std::future::pending().await,
    }
}

/// Waits until the deadline, or forever if there is none.
async fn expiry(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Matches the broker's receipts and messages to the client's requests and subscriptions.
#[derive(Default)]
struct Routes {
    receipts: HashMap<ReceiptId, Responder>,
    subscriptions: HashMap<SubscriptionHandle, SubscriptionId>,
    handles: HashMap<SubscriptionId, SubscriptionHandle>,
    auto_subscriptions: HashSet<SubscriptionId>,
    disconnect: Option<Responder>,
    /// While DISCONNECT is held: the time at which it is sent anyway.
    held_until: Option<Instant>,
}

impl Routes {
    fn request(&mut self, client: &mut Server, broker: &mut Client, event: Request) -> Result<()> {
        match event {
            Request::Send { frame, responder } => {
                let mut request = SendRequest::relay(frame.as_frame());
                if let Some(receipt) = self.receipt(broker, responder) {
                    request = request.receipt(receipt);
                }
                broker.send(&request)?;
            }
            Request::Subscribe { frame, responder } if frame.ack_mode() != AckMode::Client => {
                let handle = match broker.subscribe(&SubscribeRequest::relay(frame.as_frame())) {
                    // The client's id does not reach the broker, so it cannot name the queue.
                    Err(RequestError::Usage(UsageError::UnnamedDurable)) => {
                        return Err("a durable subscription needs an x-queue-name header".into());
                    }
                    result => result?,
                };
                self.subscriptions.insert(handle, frame.subscription());
                self.handles.insert(frame.subscription(), handle);
                if frame.ack_mode() == AckMode::Auto {
                    self.auto_subscriptions.insert(frame.subscription());
                }
                // Messages can come before the broker's receipt, and need a confirmed subscription.
                client.confirm(responder);
            }
            Request::Unsubscribe { frame, responder } => {
                self.unsubscribe(broker, &frame, responder)?;
            }
            Request::Ack { mut deliveries, responder, .. } => {
                let Some(token) = deliveries.pop().and_then(|delivery| delivery.value) else {
                    client.confirm(responder);
                    return Ok(());
                };
                let mut request = AckRequest::new(&token);
                if let Some(receipt) = self.receipt(broker, responder) {
                    request = request.receipt(receipt);
                }
                broker.ack(request)?;
            }
            Request::Disconnect { responder, .. } => {
                self.disconnect = Some(responder);
                self.hold_or_send_disconnect(broker);
            }
            // The refusal ends the broker's session too, which requeues the messages of NACK and COMMIT.
            Request::Subscribe { .. } | Request::Nack { .. } | Request::Commit { .. } => {
                return Err("not supported".into());
            }
            // `serve` and `relay` handle the first two, and the gateway never calls `release`.
            Request::Connect { .. } | Request::Closed { .. } | Request::Releasable { .. } => {}
        }
        Ok(())
    }

    /// Unacknowledged messages are not released, or a later ACK would be confirmed without the broker.
    fn unsubscribe(
        &mut self,
        broker: &mut Client,
        frame: &UnsubscribeFrame,
        responder: Responder,
    ) -> Result<()> {
        // RabbitMQ would delete a queue that may be named after our id, which other clients share.
        if ["durable", "persistent"].iter().any(|name| frame.headers().get(name).is_some()) {
            return Err("a durable UNSUBSCRIBE is not supported".into());
        }
        let handle = self.handles.remove(&frame.subscription()).ok_or("unknown subscription")?;
        self.subscriptions.remove(&handle);
        self.auto_subscriptions.remove(&frame.subscription());

        // A vendor's header can change what the broker does.
        let headers: Vec<_> =
            frame.headers().iter().map(|header| (header.name(), header.value())).collect();
        let mut request = UnsubscribeRequest::new(handle);
        for (name, value) in &headers {
            if !matches!(name.as_ref(), "id" | "receipt" | "content-length") {
                request = request.header(name, value);
            }
        }
        if let Some(receipt) = self.receipt(broker, responder) {
            request = request.receipt(receipt);
        }
        Ok(broker.unsubscribe(request)?)
    }

    /// If the client asked for a receipt, keeps its responder until the broker has sent one.
    fn receipt(&mut self, broker: &mut Client, responder: Responder) -> Option<ReceiptId> {
        if !responder.wants_receipt() {
            return None;
        }
        let receipt = broker.next_receipt();
        self.receipts.insert(receipt, responder);
        Some(receipt)
    }

    fn confirm(&mut self, client: &mut Server, broker: &mut Client, id: ReceiptId) -> Result<()> {
        client.confirm(self.receipts.remove(&id).ok_or("unknown receipt")?);
        if self.held_until.is_some() {
            self.hold_or_send_disconnect(broker);
        }
        Ok(())
    }

    /// A broker may drop pending receipts and refusals at DISCONNECT, so it waits for them. With an
    /// `auto` subscription it does not, because each message that arrives meanwhile is lost.
    fn hold_or_send_disconnect(&mut self, broker: &mut Client) {
        if self.receipts.is_empty() || !self.auto_subscriptions.is_empty() {
            self.send_disconnect(broker);
        } else {
            self.held_until = Some(Instant::now() + RECEIPT_TIMEOUT);
        }
    }

    fn send_disconnect(&mut self, broker: &mut Client) {
        self.held_until = None;
        // This fails only if the session is ending, and then `Closed` has the reason.
        let _ = broker.disconnect(Instant::now());
    }

    /// A message waits for the backlog to shrink, and at `max_unacknowledged` for an ACK, unless the
    /// client waits for a RECEIPT. That comes after the message, so each would wait for the other.
    fn can_deliver(&self, client: &mut Server, message: Option<&Message>) -> bool {
        let needs_ack = message.is_some_and(|message| message.token().is_some());
        let is_at_limit = client.unacknowledged() >= SERVER_LIMITS.max_unacknowledged;
        let awaits_receipt = !self.receipts.is_empty() || self.disconnect.is_some();
        let has_backlog = client.outbox().len() > BACKLOG_LEN;
        let must_wait = has_backlog || (needs_ack && is_at_limit);
        !must_wait || awaits_receipt
    }

    fn deliver(&self, client: &mut Server, message: &Message) -> Result<()> {
        let id = message.subscription().and_then(|handle| self.subscriptions.get(&handle));
        let Some(&id) = id else {
            // Our subscriptions have numbers as ids, so such a message was in flight at UNSUBSCRIBE.
            // Any other, such as a reply on a temporary queue, must not be dropped unnoticed.
            let is_late =
                message.header("subscription").is_some_and(|id| id.parse::<u64>().is_ok());
            return if is_late { Ok(()) } else { Err("unknown subscription".into()) };
        };
        let delivery = Delivery::relay_frame(message.as_frame()).build();
        let result = client.deliver(id, &delivery, message.token());
        match result.map_err(|refused| refused.error) {
            // The client is leaving or has unsubscribed, and may still wait for receipts.
            Ok(_)
            | Err(RequestError::Ended | RequestError::Usage(UsageError::UnknownSubscription)) => {
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Confirms the client's DISCONNECT only if the broker has confirmed ours, and every request.
    fn close(mut self, client: &mut Server, broker: &Client, reason: &CloseReason) -> Result<End> {
        match reason {
            CloseReason::Eof | CloseReason::Lost => return Ok(End::BrokerClosed),
            CloseReason::Error { frame, receipt, .. } => {
                // Our ERROR names the refused request too, so that the client does not repeat it.
                let responder = receipt.and_then(|id| self.receipts.remove(&id));
                client.fail(responder, &relayed_error(frame));
            }
            _ => {}
        }
        if broker.is_disconnect_confirmed() && !self.receipts.is_empty() {
            return Err(format!("broker: {} receipts are missing", self.receipts.len()).into());
        }
        match self.disconnect {
            Some(responder) if broker.is_disconnect_confirmed() => client.confirm(responder),
            _ => return Err(format!("broker: {reason}").into()),
        }
        Ok(End::ClientLeft)
    }
}
