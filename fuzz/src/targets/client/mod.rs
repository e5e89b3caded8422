//! Feeds any bytes to a client with a scripted application and an unreliable driver. The output is
//! valid, each receipt is confirmed once, forgotten or listed as unconfirmed, and `Closed` comes last.
//! After a reconnect, the subscriptions continue and everything else is stale.

mod requests;
mod settings;
mod subscriptions;

use alloc::collections::BTreeMap;
use core::assert_matches;
use core::mem;
use core::time::Duration;

use stomp_proto::client::{
    AckToken, Connected, Event, ReceiptId, SendRequest, SubscriptionHandle, Transaction,
};
use stomp_proto::server::FrameEnd;
use stomp_proto::{Client, ClientConfig, CloseReason, Frame, Io, RequestError, UsageError};
use stomp_test::choices::Choices;
use stomp_test::client_app::ClientApp;

use super::network::Network;
use super::rules::log_line;
use settings::{PASSCODE, Settings};
use subscriptions::Subscriptions;

/// Separates what the broker sends on one connection from what it sends on the next.
const RECONNECT: &[u8] = b"<reconnect>";
const MAX_SESSIONS: usize = 3;

/// Checks one input, and panics if it finds a fault.
pub fn run(input: &[u8]) {
    let Some((switches, input)) = input.split_first() else { return };
    let Some((mut choices, bytes)) = Choices::and_data(input) else { return };
    let settings = Settings::choose(*switches, &mut choices);
    let config = settings.config();
    let size = 1 + choices.below(32);
    assert_eq!(
        receive_all(&config, bytes.chunks(size)),
        receive_all(&config, [bytes]),
        "reads of {size}"
    );

    let mut app = App {
        client: Client::new(config, Duration::ZERO).unwrap(),
        settings,
        network: Network::new(FrameEnd::Nul, Duration::ZERO),
        subscriptions: Subscriptions::default(),
        handles: Vec::new(),
        tokens: Vec::new(),
        transactions: Vec::new(),
        pending: BTreeMap::new(),
        is_closed: false,
        input_has_passcode: find(bytes, PASSCODE.as_bytes()).is_some(),
    };
    let mut rest = bytes;
    for _ in 0..MAX_SESSIONS {
        let end = find(rest, RECONNECT);
        app.play_session(&rest[..end.unwrap_or(rest.len())], &mut choices);
        // Reconnecting must work whatever state the session ended in.
        app.reconnect(&mut choices);
        let Some(end) = end else { break };
        rest = &rest[end + RECONNECT.len()..];
    }
}

fn find(bytes: &[u8], text: &[u8]) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text)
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

struct App {
    client: Client<Duration>,
    settings: Settings,
    network: Network,
    subscriptions: Subscriptions,
    /// The handles that the application has not tried to unsubscribe in this session.
    handles: Vec<SubscriptionHandle>,
    /// Until CONNECTED arrives, the tokens and transactions are those of an earlier session.
    tokens: Vec<AckToken>,
    transactions: Vec<Transaction>,
    /// The pending receipts, each with its deadline until it is reported as overdue.
    pending: BTreeMap<ReceiptId, Option<Duration>>,
    is_closed: bool,
    /// Whether the broker sends the passcode. Errors quote the broker, so they may then show it.
    input_has_passcode: bool,
}

impl App {
    fn play_session(&mut self, mut rest: &[u8], choices: &mut Choices<'_>) {
        while !rest.is_empty() && self.network.driver.wants_read() {
            let size = rest.len().min(1 + choices.below(64));
            self.client.receive(&rest[..size]);
            rest = &rest[size..];
            self.turn(choices);
        }
        match choices.below(3) {
            0 => self.client.handle_eof(),
            1 => self.client.handle_lost(),
            _ => {}
        }
        for _ in 0..20 {
            self.network.now += Duration::from_secs(3600);
            self.turn(choices);
        }
        self.client.handle_lost();
        self.turn(choices);
        assert!(self.is_closed && self.network.driver.is_finished());
        if let Some((connect, frames)) = self.network.frames.split_first() {
            self.settings.check_connect(connect);
            self.subscriptions.check_output(frames);
        }
    }

    fn reconnect(&mut self, choices: &mut Choices<'_>) {
        let now = self.network.now;
        let unconfirmed: Vec<_> = self.client.unconfirmed().collect();
        let receipts = unconfirmed.iter().map(|request| request.receipt);
        assert!(receipts.eq(mem::take(&mut self.pending).into_keys()));
        assert_eq!(self.client.reconnect(self.settings.config(), now), Ok(unconfirmed));
        assert_matches!(self.client.poll_io(now), Io::Wait { write: true, .. });
        self.network = Network::new(FrameEnd::Nul, now);
        self.is_closed = false;
        self.handles = self.subscriptions.reconnect();
        if !self.handles.is_empty() && choices.one_in(4) {
            let handle = choices.pick(&self.handles);
            assert_eq!(self.client.unsubscribe(handle).is_ok(), self.subscriptions.cancel(handle));
        }
    }

    fn turn(&mut self, choices: &mut Choices<'_>) {
        self.network.pass_time(choices);
        while let Some(event) = self.client.poll_event(self.network.now) {
            assert!(!self.is_closed, "{event:?} after the last event");
            self.handle(event);
        }
        self.check_getters();
        self.request(choices);
        let version = self.client.version();
        self.network.perform_io(&mut self.client, version, choices);
        assert!(!format!("{:?}", self.client).contains(PASSCODE));
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Connected(connected) => {
                self.settings.check_connected(&connected);
                assert_eq!(connected.heart_beat(), self.client.heart_beat());
                self.subscriptions.connected(&connected);
                self.discard_stale();
            }
            Event::Message(message) => {
                self.settings.check_message(&message, self.client.version().unwrap());
                self.subscriptions.check_message(&message);
                self.tokens.extend(message.token());
            }
            Event::Receipt(id) => {
                self.answered(id);
                self.check_receipt_headers(&id.to_string());
            }
            Event::ReceiptOverdue(id) => {
                let due = self.pending.insert(id, None).flatten();
                assert!(due.is_some_and(|due| due <= self.network.now), "{id} at {due:?}");
            }
            Event::UnknownReceipt(id) => self.check_receipt_headers(&id),
            Event::Closed(reason) => self.closed(&reason),
        }
    }

    fn answered(&mut self, id: ReceiptId) {
        assert!(self.pending.remove(&id).is_some(), "{id}");
        self.subscriptions.answered(id);
    }

    fn closed(&mut self, reason: &CloseReason) {
        match reason {
            CloseReason::Error { resubscription: Some(handle), receipt, .. } => {
                assert!(receipt.is_none() && self.subscriptions.was_resubscribed(*handle));
            }
            // A request that the ERROR names is rejected, not unconfirmed.
            CloseReason::Error { receipt: Some(id), .. } => self.answered(*id),
            CloseReason::Disconnected => assert!(self.pending.is_empty()),
            CloseReason::Unconfirmed => assert!(!self.pending.is_empty()),
            CloseReason::Protocol(error) => self.settings.check_violation(error),
            _ => {}
        }
        let shown = format!("{} {reason:?}", log_line(reason));
        assert!(self.input_has_passcode || !shown.contains(PASSCODE), "{shown}");
        self.is_closed = true;
    }

    /// Checks that the new session refuses the tokens and transactions of earlier ones.
    fn discard_stale(&mut self) {
        let mut results = Vec::new();
        for token in self.tokens.drain(..) {
            results.push(self.client.ack(&token));
        }
        for transaction in self.transactions.drain(..) {
            results.push(self.client.send(&SendRequest::new("/queue/b").transaction(&transaction)));
        }
        for result in results {
            let error = result.unwrap_err();
            // A write may have failed already.
            assert!(error == UsageError::Stale.into() || error == RequestError::Ended, "{error}");
        }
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
        assert!(!self.is_closed || !client.is_connected());
        let has_frames = client.stats().frames_received > 0;
        assert!(has_frames || !client.is_disconnect_confirmed());
    }
}
