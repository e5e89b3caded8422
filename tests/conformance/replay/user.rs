//! The scripted application around a `Client`: it asks for what the recorded client asked for.

use super::prelude::*;

type Session = Client<Duration>;

/// What came of a replay.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) record: Record,
    /// The frames that the events were made of; of a RECEIPT its id alone.
    pub(crate) frames: Vec<Frame>,
    pub(crate) received: Vec<Received>,
    /// What the recorded client sent and this one would not.
    pub(crate) refused: Vec<(Command, RequestError)>,
    pub(crate) agreement: HeartBeatIntervals,
    pub(crate) closed: Option<CloseReason>,
}

/// A MESSAGE.
#[derive(Debug)]
pub(crate) struct Received {
    pub(crate) message: Message,
    /// What it came for.
    pub(crate) subscription: Option<Subscription>,
}

#[derive(Clone, Debug)]
pub(crate) struct Subscription {
    handle: SubscriptionHandle,
    /// The id that the recorded client gave.
    pub(crate) id: Option<String>,
    pub(crate) destination: String,
    pub(crate) mode: AckMode,
}

/// A client that is set up as the recorded one was.
pub(crate) fn config_of(recording: &Recording) -> ClientConfig {
    let connect = recording.connect();
    let offer = connect.header(name::ACCEPT_VERSION);
    // `aiostomp` names no host, not even on 1.1. This client has to.
    let host = header(connect, name::HOST).unwrap_or_else(|| "no-host".to_owned());
    let heart_beat = connect.header(name::HEART_BEAT).map(|it| HeartBeat::parse(&it).expect("two"));
    let stomp = (connect.command() == Command::Stomp).then_some(ConnectCommand::Stomp);
    // That broker answers 1.1 to everybody (requirement C-025).
    let mismatch = recording.capture.ends_with("stompbrokerjs").then_some(VersionMismatch::Allowed);
    ClientConfig::new(host)
        .versions(VersionSet::accepted(offer.as_deref(), EmptyAcceptVersion::Means1_0))
        .with(stomp, ClientConfig::connect_command)
        .with(connect.header(name::LOGIN), ClientConfig::login)
        .with(connect.header(name::PASSCODE), ClientConfig::passcode)
        .with(heart_beat, ClientConfig::heart_beat)
        .with(mismatch, ClientConfig::version_mismatch)
}

/// Replays what the recorded broker sent.
///
/// The application subscribes, acknowledges and leaves through the API; what it cannot say there in
/// the recorded words, transactions and receipts above all, it sends as frames of its own.
pub(crate) fn replay(recording: &Recording) -> Outcome {
    replay_with(recording, config_of(recording), usize::MAX)
}

/// The same to a client that is set up like that, in reads of so many bytes at the most.
pub(crate) fn replay_with(recording: &Recording, config: ClientConfig, most: usize) -> Outcome {
    let client = Client::new(config, Duration::ZERO).expect("a client");
    let mut user = User::default();
    let record = drive(recording, Role::Server, most, client, &mut user);
    Outcome { record, frames: user.app.frames, closed: user.app.closed, ..user.outcome }
}

#[derive(Default)]
struct User {
    app: ClientApp,
    /// What the recorded client sent before it saw CONNECTED. This one has to wait for it.
    waiting: Vec<Frame>,
    /// In the order in which they came.
    subscriptions: Vec<Subscription>,
    outcome: Outcome,
}

impl Application<Session> for User {
    fn handle(&mut self, client: &mut Session, event: Event, now: Duration) -> String {
        let mut line = describe::client_event(&event, |message| self.name(message));
        self.app.process(event);
        if let Some(connected) = self.app.connected.take() {
            self.outcome.agreement = connected.heart_beat();
            let waiting = core::mem::take(&mut self.waiting);
            self.act(client, &waiting, now);
            line.extend(connected.server().map(|server| format!(" server={server}")));
        }
        if let Some(message) = self.app.messages.pop() {
            let subscription = self.subscription_of(&message).cloned();
            self.outcome.received.push(Received { message, subscription });
        }
        line
    }

    /// Asks for what the recorded client asked for.
    fn act(&mut self, client: &mut Session, frames: &[Frame], now: Duration) {
        // Of CONNECT the session takes care.
        let opens = |frame: &&Frame| matches!(frame.command(), Command::Connect | Command::Stomp);
        let frames = frames.iter().filter(|frame| !opens(frame));
        if client.version().is_none() {
            return self.waiting.extend(frames.cloned());
        }
        for frame in frames {
            let asked = match frame.command() {
                Command::Subscribe => self.subscribe(client, frame),
                Command::Unsubscribe => self.unsubscribe(client, frame),
                Command::Ack | Command::Nack => self.acknowledge(client, frame),
                Command::Disconnect => client.disconnect(now),
                _ => client.send_frame(&renamed(frame)),
            };
            if let Err(error) = asked {
                self.outcome.refused.push((frame.command(), error));
            }
        }
    }
}

impl User {
    fn subscription_of(&self, message: &Message) -> Option<&Subscription> {
        self.subscriptions.iter().find(|it| Some(it.handle) == message.subscription())
    }

    /// The subscription of a message, whether the client acknowledges it, and its body.
    fn name(&self, message: &Message) -> String {
        let of = match self.subscription_of(message) {
            Some(Subscription { id: Some(id), .. }) => id,
            Some(_) => "without-id",
            None => "of-none",
        };
        let by_client = if message.token().is_some() { " to-acknowledge" } else { "" };
        format!("{of}{by_client} {}", describe::body(message.body()))
    }

    fn subscribe(&mut self, client: &mut Session, frame: &Frame) -> Result<(), RequestError> {
        let (id, destination) = (header(frame, name::ID), header(frame, name::DESTINATION));
        let destination = destination.unwrap_or_default();
        let mode = match frame.header(name::ACK) {
            None => Some(AckMode::Auto),
            Some(mode) => AckMode::parse(&mode),
        };
        // A mode that there is not, no request can ask for.
        let Some(mode) = mode else { return client.send_frame(frame) };
        let headers = headers_but(frame, &[name::ID, name::DESTINATION, name::ACK]);
        let request = SubscribeRequest::new(&destination).ack_mode(mode);
        let mut request = request.with(id.as_deref(), SubscribeRequest::id);
        for (name, value) in &headers {
            request = request.header(name, value);
        }
        let handle = client.subscribe(&request)?;
        drop(request);
        self.subscriptions.push(Subscription { handle, id, destination, mode });
        Ok(())
    }

    fn unsubscribe(&self, client: &mut Session, frame: &Frame) -> Result<(), RequestError> {
        let (id, destination) = (header(frame, name::ID), header(frame, name::DESTINATION));
        let mut subscriptions = self.subscriptions.iter().rev();
        let subscription = subscriptions.find(|it| match &id {
            Some(_) => it.id == id,
            None => Some(&it.destination) == destination.as_ref(),
        });
        match subscription {
            Some(subscription) => client.unsubscribe(subscription.handle),
            None => client.send_frame(frame),
        }
    }

    fn acknowledge(&self, client: &mut Session, frame: &Frame) -> Result<(), RequestError> {
        let token = client.version().and_then(|version| self.token(version, frame));
        let Some(token) = token else { return client.send_frame(frame) };
        let headers = headers_but(frame, &[name::ID, name::SUBSCRIPTION, name::MESSAGE_ID]);
        let mut request = AckRequest::new(&token);
        for (name, value) in &headers {
            request = request.header(name, value);
        }
        match frame.command() {
            Command::Nack => client.nack(request),
            _ => client.ack(request),
        }
    }

    /// The token of the message that a recorded ACK or NACK is about.
    fn token(&self, version: Version, frame: &Frame) -> Option<AckToken> {
        let (ours, theirs) = match version {
            Version::V1_0 | Version::V1_1 => (name::MESSAGE_ID, name::MESSAGE_ID),
            Version::V1_2 => (name::ID, name::ACK),
        };
        let id = frame.header(ours)?;
        let mut messages = self.outcome.received.iter().map(|received| &received.message);
        messages.find(|message| message.headers().get(theirs).as_ref() == Some(&id))?.token()
    }
}

/// A recorded frame with another name for a transaction that the client has numbered: numbers are the
/// session's own.
fn renamed(frame: &Frame) -> Frame {
    let headers = frame.headers().iter().map(|header| (header.name(), header.value()));
    let builder = headers.fold(Frame::builder(frame.command()), |builder, (name, value)| {
        let is_number = name == name::TRANSACTION && value.bytes().all(|it| it.is_ascii_digit());
        let value = if is_number { format!("number-{value}").into() } else { value };
        builder.header(&name, &value)
    });
    builder.body(frame.body().clone()).build()
}

/// The headers of a recorded frame that its client added to those that a request has anyway.
fn headers_but(frame: &Frame, own: &[&str]) -> Vec<(String, String)> {
    // A receipt is the session's to name, and Ruby's client counts the bytes of no body.
    let never = [name::RECEIPT, name::CONTENT_LENGTH];
    let headers = describe::headers(frame.headers()).into_iter();
    headers.filter(|(name, _)| !own.contains(&&**name) && !never.contains(&&**name)).collect()
}
