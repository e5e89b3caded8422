//! Any bytes against a client with a scripted application and an unreliable driver: the output is
//! valid, each receipt is confirmed once or listed as unconfirmed, and `Closed` comes last.

use alloc::collections::BTreeMap;
use core::time::Duration;

use stomp_proto::client::{
    AckMode, AckRequest, AckToken, EndTransaction, Event, Leniency, ReceiptId, SendRequest,
    SubscribeRequest, SubscriptionHandle, Transaction, UnsubscribeRequest,
};
use stomp_proto::codec::Limits;
use stomp_proto::{Client, ClientConfig, CloseReason, Frame, HeartBeat, Io, Version, VersionSet};
use stomp_test::choices::Choices;
use stomp_test::client_app::ClientApp;

use super::network::Network;

const PASSCODE: &str = "secret";
const RECEIPT_TIMEOUT: Duration = Duration::from_millis(500);

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((mut choices, bytes)) = Choices::and_data(input) else { return };
    let mut config = ClientConfig::new("broker").login("user").passcode(PASSCODE);
    config = config.heart_beat(HeartBeat { outgoing: 1000, incoming: 1000 });
    let versions = choices.option(3).map_or(VersionSet::ALL, |place| Version::ALL[place].into());
    config = config.versions(versions).receipt_timeout(RECEIPT_TIMEOUT);
    if choices.below(2) == 1 {
        let mut limits = Limits::CLIENT;
        (limits.max_head_len, limits.max_connect_head_len, limits.max_body_len) = (200, 100, 50);
        (limits.max_inbox_len, limits.max_outbox_len) = (300, 400);
        config = config.limits(limits);
    }
    if choices.one_in(4) {
        config = config.leniency(Leniency::STRICT);
    }
    let size = 1 + choices.below(32);
    assert_eq!(listen(&config, bytes.chunks(size)), listen(&config, [bytes]), "reads of {size}");

    let client = Client::new(config.clone(), Duration::ZERO).unwrap();
    let mut app = App {
        client,
        versions,
        network: Network::default(),
        subscriptions: Vec::new(),
        tokens: Vec::new(),
        transactions: Vec::new(),
        pending: BTreeMap::new(),
        is_closed: false,
        // What the broker says is passed on, whatever it is.
        is_told: bytes.windows(PASSCODE.len()).any(|it| it == PASSCODE.as_bytes()),
    };
    let mut rest = bytes;
    while !rest.is_empty() && app.network.driver.wants_read() {
        let size = rest.len().min(1 + choices.below(64));
        app.client.receive(&rest[..size]);
        rest = &rest[size..];
        app.turn(&mut choices);
    }
    match choices.below(3) {
        0 => app.client.handle_eof(),
        1 => app.client.handle_lost(),
        _ => {}
    }
    for _ in 0..20 {
        app.network.now += Duration::from_secs(3600);
        app.turn(&mut choices);
    }
    app.client.handle_lost();
    app.turn(&mut choices);
    assert!(app.is_closed && app.network.driver.is_finished());
    let unconfirmed = app.client.unconfirmed().map(|request| request.receipt);
    assert!(unconfirmed.eq(app.pending.into_keys()));
    // The next session takes over whatever was left.
    if app.client.reconnect(config, app.network.now).is_ok() {
        assert!(matches!(app.client.poll_io(app.network.now), Io::Wait { write: true, .. }));
    }
}

/// Returns the frames that a client without requests accepts, and why its session ends.
fn listen<'a>(
    config: &ClientConfig,
    reads: impl IntoIterator<Item = &'a [u8]>,
) -> (Vec<Frame>, Option<CloseReason>) {
    let mut client = Client::new(config.clone(), Duration::ZERO).unwrap();
    let mut app = ClientApp::default();
    for read in reads.into_iter().map(Some).chain([None]) {
        match read {
            Some(bytes) => client.receive(bytes),
            None => client.handle_eof(),
        }
        while let Some(event) = client.poll_event(Duration::ZERO) {
            app.process(event);
        }
    }
    (app.frames, app.closed)
}

struct App {
    client: Client<Duration>,
    versions: VersionSet,
    network: Network,
    subscriptions: Vec<SubscriptionHandle>,
    tokens: Vec<AckToken>,
    transactions: Vec<Transaction>,
    /// The pending receipts, each with its deadline until it is reported as overdue.
    pending: BTreeMap<ReceiptId, Option<Duration>>,
    is_closed: bool,
    /// Whether the broker says the passcode.
    is_told: bool,
}

impl App {
    fn turn(&mut self, choices: &mut Choices<'_>) {
        self.network.pass_time(choices);
        while let Some(event) = self.client.poll_event(self.network.now) {
            assert!(!self.is_closed, "{event:?} after the last event");
            match event {
                Event::Message(message) => self.tokens.extend(message.token()),
                Event::Receipt(id) => assert!(self.pending.remove(&id).is_some(), "{id}"),
                Event::ReceiptOverdue(id) => {
                    let due = self.pending.insert(id, None).flatten();
                    assert!(due.is_some_and(|due| due <= self.network.now), "{id} at {due:?}");
                }
                Event::Closed(reason) => {
                    // An ERROR that names a request has told what became of that.
                    if let CloseReason::Error { receipt: Some(id), .. } = &reason {
                        assert!(self.pending.remove(id).is_some(), "{id}");
                    }
                    let shown = format!("{reason} {reason:?}");
                    assert!(self.is_told || !shown.contains(PASSCODE), "{shown}");
                    self.is_closed = true;
                }
                Event::Connected(connected) => assert!(self.versions.contains(connected.version())),
                Event::UnknownReceipt(_) => {}
            }
        }
        self.ask(choices);
        let version = self.client.version();
        self.network.perform_io(&mut self.client, version, choices);
        assert!(!format!("{:?}", self.client).contains(PASSCODE));
    }

    /// A request; those that are refused change nothing.
    fn ask(&mut self, choices: &mut Choices<'_>) {
        let modes = [AckMode::Auto, AckMode::Client, AckMode::ClientIndividual];
        let due = Some(self.network.now + RECEIPT_TIMEOUT);
        match choices.below(11) {
            0 | 1 => {
                let id = choices.below(3).to_string();
                let request = SubscribeRequest::new("/queue/a")
                    .id(&id)
                    .ack_mode(choices.pick(&modes))
                    .header("browser", choices.pick(&["false", "true"]));
                self.subscriptions.extend(self.client.subscribe(&request));
            }
            2 if !self.subscriptions.is_empty() => {
                let subscription =
                    self.subscriptions.swap_remove(choices.below(self.subscriptions.len()));
                let receipt = self.client.next_receipt();
                let request = UnsubscribeRequest::new(subscription).receipt(receipt);
                if self.client.unsubscribe(request).is_ok() {
                    self.pending.insert(receipt, due);
                }
            }
            3 => {
                let receipt = self.client.next_receipt();
                let request =
                    SendRequest::new("/queue/b").header("a", "b:c").body("hi").receipt(receipt);
                if self.client.send(&request).is_ok() {
                    self.pending.insert(receipt, due);
                }
            }
            4 | 5 if !self.tokens.is_empty() => {
                let token = self.tokens.swap_remove(choices.below(self.tokens.len()));
                let mut request = AckRequest::new(&token);
                if !self.transactions.is_empty() && choices.below(2) == 1 {
                    request = request.transaction(&self.transactions[0]);
                }
                let _: Result<_, _> = match choices.below(2) {
                    0 => self.client.ack(request),
                    _ => self.client.nack(request),
                };
            }
            6 => self.transactions.extend(self.client.begin()),
            7 if !self.transactions.is_empty() => {
                let transaction = self.transactions.swap_remove(0);
                let end = EndTransaction::new(transaction);
                let _: Result<_, _> = match choices.below(2) {
                    0 => self.client.commit(end).map_err(|_| ()),
                    _ => self.client.abort(end).map_err(|_| ()),
                };
            }
            8 if choices.below(8) == 0 => {
                // Its receipt is not one of ours.
                let _: Result<_, _> = self.client.disconnect(self.network.now);
            }
            9 => {
                let id = choices.pick(&["r", "a:b", "01", "1"]);
                let sent = self.client.send(&SendRequest::new("/queue/b").untracked_receipt(id));
                assert!(id != "1" || sent.is_err(), "it could confirm a tracked request");
            }
            _ => {}
        }
    }
}
