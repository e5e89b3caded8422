//! Feeds any bytes to a client with a scripted application and an unreliable driver. The output is
//! valid, each receipt is confirmed once or listed as unconfirmed, and `Closed` comes last.

use alloc::collections::BTreeMap;
use core::time::Duration;

use stomp_proto::client::{
    AckMode, AckRequest, AckToken, BeginTransaction, Connected, Deviation, DisconnectRequest,
    EndTransaction, Event, Leniency, ReceiptId, SendRequest, SubscribeRequest, SubscriptionHandle,
    Transaction, UnsubscribeRequest,
};
use stomp_proto::codec::Limits;
use stomp_proto::{
    Client, ClientConfig, CloseReason, Command, Frame, HeartBeat, Io, RequestError, Version,
    VersionSet,
};
use stomp_test::choices::Choices;
use stomp_test::client_app::ClientApp;

use super::network::Network;
use super::rules::choose_timing;

const PASSCODE: &str = "secret";
const RECEIPT_TIMEOUT: Duration = Duration::from_millis(500);
/// The bound that `Client::poll_notice` documents.
const MAX_NOTICES: usize = 64;
/// One header that is always accepted, and others that some versions or commands refuse.
const HEADERS: [(&str, &str); 5] =
    [("a", "b"), ("a", "b\r"), ("transaction", "t"), ("transaction", "1"), ("id", "0")];

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((mut choices, bytes)) = Choices::and_data(input) else { return };
    let mut config = ClientConfig::new("broker").login("user").passcode(PASSCODE);
    config = config.heart_beat(HeartBeat { outgoing: 1000, incoming: 1000 });
    let versions = choices.option(3).map_or(VersionSet::ALL, |index| Version::ALL[index].into());
    config = config.versions(versions).receipt_timeout(RECEIPT_TIMEOUT);
    if choices.below(2) == 1 {
        config = config.limits(Limits {
            max_head_len: 200,
            max_connect_head_len: 100,
            max_body_len: 50,
            max_inbox_len: 300,
            max_outbox_len: 400,
            ..Limits::CLIENT
        });
    }
    let strictness = match choices.below(8) {
        3 => Strictness::StrictLeniency,
        7 => Strictness::Strict,
        _ => Strictness::Lenient,
    };
    config = match strictness {
        Strictness::Lenient => config,
        Strictness::StrictLeniency => config.leniency(Leniency::STRICT),
        Strictness::Strict => config.strict(),
    };
    let size = 1 + choices.below(32);
    assert_eq!(
        receive_all(&config, bytes.chunks(size)),
        receive_all(&config, [bytes]),
        "reads of {size}"
    );

    let client = Client::new(config.clone(), Duration::ZERO).unwrap();
    let mut app = App {
        client,
        versions,
        strictness,
        network: Network::default(),
        subscriptions: Vec::new(),
        tokens: Vec::new(),
        transactions: Vec::new(),
        pending: BTreeMap::new(),
        is_closed: false,
        input_has_passcode: bytes.windows(PASSCODE.len()).any(|text| text == PASSCODE.as_bytes()),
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
    // Reconnecting must work whatever state the session ended in.
    if app.client.reconnect(config, app.network.now).is_ok() {
        assert!(matches!(app.client.poll_io(app.network.now), Io::Wait { write: true, .. }));
    }
}

/// Returns the frames and the CONNECTED that a client without requests accepts, and why its session ends.
fn receive_all<'a>(
    config: &ClientConfig,
    reads: impl IntoIterator<Item = &'a [u8]>,
) -> (Vec<Frame>, Option<Connected>, Option<CloseReason>) {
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
    (app.frames, app.connected, app.closed)
}

#[derive(Clone, Copy, PartialEq)]
enum Strictness {
    Lenient,
    /// `Leniency::STRICT`, which still keeps malformed lines.
    StrictLeniency,
    Strict,
}

struct App {
    client: Client<Duration>,
    versions: VersionSet,
    strictness: Strictness,
    network: Network,
    subscriptions: Vec<SubscriptionHandle>,
    tokens: Vec<AckToken>,
    transactions: Vec<Transaction>,
    /// The pending receipts, each with its deadline until it is reported as overdue.
    pending: BTreeMap<ReceiptId, Option<Duration>>,
    is_closed: bool,
    /// Whether the broker sends the passcode. Errors quote the broker, so they may then show it.
    input_has_passcode: bool,
}

impl App {
    fn turn(&mut self, choices: &mut Choices<'_>) {
        self.network.pass_time(choices);
        while let Some(event) = self.client.poll_event(self.network.now) {
            assert!(!self.is_closed, "{event:?} after the last event");
            match event {
                Event::Message(message) => {
                    let malformed = message.as_frame().malformed_headers().count();
                    assert!(self.strictness != Strictness::Strict || malformed == 0);
                    self.tokens.extend(message.token());
                }
                Event::Receipt(id) => {
                    assert!(self.pending.remove(&id).is_some(), "{id}");
                    self.check_receipt_headers(&id.to_string());
                }
                Event::ReceiptOverdue(id) => {
                    let due = self.pending.insert(id, None).flatten();
                    assert!(due.is_some_and(|due| due <= self.network.now), "{id} at {due:?}");
                }
                Event::Closed(reason) => {
                    // A request that the ERROR names is rejected, not unconfirmed.
                    if let CloseReason::Error { receipt: Some(id), .. } = &reason {
                        assert!(self.pending.remove(id).is_some(), "{id}");
                    }
                    let shown = format!("{reason} {reason:?}");
                    assert!(self.input_has_passcode || !shown.contains(PASSCODE), "{shown}");
                    self.is_closed = true;
                }
                Event::Connected(connected) => self.check_connected(&connected),
                Event::UnknownReceipt(id) => self.check_receipt_headers(&id),
            }
        }
        self.check_getters();
        self.request(choices);
        let version = self.client.version();
        self.network.perform_io(&mut self.client, version, choices);
        assert!(!format!("{:?}", self.client).contains(PASSCODE));
    }

    fn check_connected(&self, connected: &Connected) {
        assert!(self.versions.contains(connected.version()));
        let has_body = !connected.body().is_empty();
        let is_deviation = connected.deviations().any(|found| found == Deviation::ConnectedBody);
        assert_eq!(is_deviation, has_body && connected.version() > Version::V1_0);
        assert!(self.strictness == Strictness::Lenient || !is_deviation);
        assert!(connected.as_frame().body().is_empty());
        assert!(!has_body || connected.header("content-length").is_none());
        assert!(connected.headers().into_iter().eq(connected.headers().iter()));
    }

    /// Checks that the headers belong to the RECEIPT that was just reported, not to an earlier one.
    fn check_receipt_headers(&self, id: &str) {
        if let Some(headers) = self.client.receipt_headers() {
            assert_eq!(headers.get("receipt-id").as_deref(), Some(id));
        }
    }

    fn check_getters(&self) {
        let client = &self.client;
        assert!(self.is_closed || client.rejected_bytes().is_empty());
        assert!(client.version().is_some() || client.heart_beat().outgoing.is_none());
        let has_frames = client.stats().frames_received > 0;
        assert!(has_frames || !client.is_disconnect_confirmed());
    }

    /// Makes one request, which the client may refuse.
    fn request(&mut self, choices: &mut Choices<'_>) {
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
            6 => {
                if let Ok(transaction) = self.client.begin() {
                    self.add_transaction(transaction);
                }
            }
            7 if !self.transactions.is_empty() => {
                let transaction = self.transactions.swap_remove(0);
                let end = EndTransaction::new(transaction);
                let _: Result<_, _> = match choices.below(2) {
                    0 => self.client.commit(end).map_err(|_| ()),
                    _ => self.client.abort(end).map_err(|_| ()),
                };
            }
            8 if choices.below(8) == 0 => self.disconnect(choices),
            9 => {
                let id = choices.pick(&["r", "a:b", "01", "1"]);
                let sent = self.client.send(&SendRequest::new("/queue/b").untracked_receipt(id));
                assert!(id != "1" || sent.is_err(), "it could confirm a tracked request");
            }
            10 => self.make_rare_call(choices),
            _ => {}
        }
    }

    /// Checks that a refused DISCONNECT has no effect. The client handles the receipt itself.
    fn disconnect(&mut self, choices: &mut Choices<'_>) {
        let number = |receipt: ReceiptId| receipt.to_string().parse::<u64>().unwrap();
        let last_number = number(self.client.next_receipt());
        let before = self.client.outbox().len();
        let result = match choices.pick(&[None, Some("token"), Some("receipt")]) {
            Some(name) => {
                let request = DisconnectRequest::new().header(name, choices.pick(&["t", "t\r"]));
                self.client.disconnect_with(&request, self.network.now)
            }
            None => self.client.disconnect(self.network.now),
        };
        assert!(!matches!(result, Err(RequestError::Full(_))));
        assert_eq!(self.client.outbox().len() > before, result.is_ok());
        let used = number(self.client.next_receipt()) - last_number - 1;
        assert_eq!(used, u64::from(result.is_ok()));
    }

    fn make_rare_call(&mut self, choices: &mut Choices<'_>) {
        match choices.below(6) {
            0 => self.client.set_heart_beat_timing(choose_timing(choices)),
            1 => self.client.reuse_transaction_ids(),
            2 => {
                let before = self.client.outbox().len();
                let is_queued = self.client.send_heart_beat().is_ok() && before == 0;
                assert_eq!(self.client.outbox().len(), before + usize::from(is_queued));
            }
            3 => {
                let notices = core::iter::from_fn(|| self.client.poll_notice());
                assert!(notices.count() <= MAX_NOTICES);
            }
            4 => {
                let (name, value) = choices.pick(&HEADERS);
                let transaction = self.request_with_receipt(|client, receipt| {
                    client.begin_with(&BeginTransaction::new().header(name, value).receipt(receipt))
                });
                if let Some(transaction) = transaction {
                    self.add_transaction(transaction);
                }
            }
            _ => {
                let (name, value) = choices.pick(&HEADERS);
                let frame = Frame::builder(choices.pick(&Command::ALL)).header(name, value);
                self.request_with_receipt(|client, receipt| {
                    client.send_frame(&frame.header("receipt", &receipt.to_string()).build())
                });
            }
        }
    }

    /// Tracks the receipt of an accepted request, and checks that a refused one queues nothing.
    fn request_with_receipt<T>(
        &mut self,
        request: impl FnOnce(&mut Client<Duration>, ReceiptId) -> Result<T, RequestError>,
    ) -> Option<T> {
        let receipt = self.client.next_receipt();
        let before = self.client.outbox().len();
        let had_capacity = self.client.has_room();
        let result = request(&mut self.client, receipt);
        assert_eq!(self.client.outbox().len() > before, result.is_ok());
        match result {
            Ok(_) => {
                self.pending.insert(receipt, Some(self.network.now + RECEIPT_TIMEOUT));
            }
            Err(RequestError::Full(_)) => assert!(!had_capacity),
            Err(_) => {}
        }
        result.ok()
    }

    fn add_transaction(&mut self, transaction: Transaction) {
        assert!(!self.transactions.contains(&transaction), "{transaction:?} is already open");
        self.transactions.push(transaction);
    }
}
