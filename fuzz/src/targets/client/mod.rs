//! Feeds any bytes to a client with a scripted application and an unreliable driver. The output is
//! valid, each receipt is confirmed once or listed as unconfirmed, and `Closed` comes last.

mod requests;

use alloc::collections::BTreeMap;
use core::time::Duration;

use stomp_proto::client::{
    AckToken, Connected, Deviation, Event, Leniency, ReceiptId, SubscriptionHandle, Transaction,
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
}
