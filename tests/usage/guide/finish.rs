//! The guide's `finish` always ends the session, and reports exactly the receipts that are missing.

use stomp_proto::client::SendRequest;
use stomp_proto::{ClientConfig, CloseReason, Io};

use super::endings::{CONNECTED, ENDINGS, config, receipt, run_to_end, written};

include!("../../../examples/guide/parts/finish.rs");

const TIMEOUT: Duration = Duration::from_secs(5);

#[test]
fn finish_waits_for_every_receipt() {
    for order in [[1, 2], [2, 1]] {
        let mut sender = Sender::new(config());
        sender.send();
        sender.send();
        assert_eq!(sender.finish(), "");
        assert_eq!(order.map(|id| sender.receive(&receipt(id))), ["", &disconnect(3)]);
        sender.receive(&receipt(3));
        assert_eq!(sender.end, Some((CloseReason::Disconnected, [].into())));
    }
}

/// `unconfirmed` would omit the receipt that an ERROR names.
#[test]
fn every_ending_reports_the_missing_receipts_and_the_next_session_starts_afresh() {
    for (name, end) in ENDINGS {
        let mut sender = Sender::new(config());
        let [_, second, third] = [(); 3].map(|()| sender.send());
        sender.finish();
        sender.receive(&receipt(1));
        end(&mut sender.client, 2);
        let mut missing = None;
        let output = run_to_end(&mut sender.client, |event, client, now| {
            missing = sender.receipts.handle(&event);
            sender.receipts.finish(client, now);
        });
        assert_eq!(output, "", "{name}");
        assert_eq!(missing, Some([second, third].into()), "{name}");

        sender.client.reconnect(config(), sender.now).unwrap();
        assert!(sender.receive(CONNECTED).ends_with(&disconnect(4)), "{name}");
    }
}

#[test]
fn every_ending_after_disconnect_reports_no_missing_receipt() {
    for (name, end) in ENDINGS {
        let mut sender = Sender::new(config());
        sender.send();
        sender.finish();
        assert_eq!(sender.receive(&receipt(1)), disconnect(2));
        end(&mut sender.client, 2);
        let mut missing = None;
        run_to_end(&mut sender.client, |event, _, _| missing = sender.receipts.handle(&event));
        assert_eq!(missing, Some([].into()), "{name}");
    }
}

#[test]
fn overdue_receipt_ends_the_wait_whether_before_or_after_the_first_call() {
    for is_overdue_before in [false, true] {
        let mut sender = Sender::new(config().receipt_timeout(TIMEOUT));
        let ignored = sender.send();
        if is_overdue_before {
            assert_eq!(sender.wait_for_overdue(), "");
            assert_eq!(sender.finish(), disconnect(2));
        } else {
            assert_eq!(sender.finish(), "");
            assert_eq!(sender.wait_for_overdue(), disconnect(2));
        }
        sender.receive(&receipt(2));
        assert_eq!(sender.end, Some((CloseReason::Unconfirmed, [ignored].into())));
    }
}

#[test]
fn overdue_receipt_does_not_end_the_wait_for_a_later_one() {
    let mut sender = Sender::new(config().receipt_timeout(TIMEOUT));
    let ignored = sender.send();
    sender.wait_for_overdue();
    sender.send();
    assert_eq!(sender.finish(), "");
    assert_eq!(sender.receive(&receipt(2)), disconnect(3));
    sender.receive(&receipt(3));
    assert_eq!(sender.end, Some((CloseReason::Unconfirmed, [ignored].into())));
}

#[test]
fn overdue_receipt_that_still_arrives_is_not_missing() {
    let mut sender = Sender::new(config().receipt_timeout(TIMEOUT));
    sender.send();
    sender.finish();
    assert_eq!(sender.wait_for_overdue(), disconnect(2));
    sender.receive(&(receipt(1) + &receipt(2)));
    assert_eq!(sender.end, Some((CloseReason::Disconnected, [].into())));
}

#[test]
fn finish_does_not_wait_for_an_untracked_receipt() {
    let mut sender = Sender::new(config());
    sender.client.send(&SendRequest::new("/q").untracked_receipt("mine")).unwrap();
    assert!(sender.finish().ends_with(&disconnect(1)));
}

fn disconnect(receipt: u32) -> String {
    format!("DISCONNECT\nreceipt:{receipt}\n\n\0")
}

/// Uses `Receipts` as its comments advise. The methods that return text return the client's output.
struct Sender {
    client: Client<Duration>,
    receipts: Receipts,
    now: Duration,
    is_finishing: bool,
    end: Option<(CloseReason, BTreeSet<ReceiptId>)>,
}

impl Sender {
    fn new(config: ClientConfig) -> Self {
        let now = Duration::ZERO;
        let client = Client::new(config, now).unwrap();
        let mut sender =
            Self { client, receipts: Receipts::default(), now, is_finishing: false, end: None };
        sender.receive(CONNECTED);
        sender
    }

    fn send(&mut self) -> ReceiptId {
        let receipt = self.client.next_receipt();
        self.client.send(&SendRequest::new("/q").receipt(receipt)).unwrap();
        self.receipts.missing.insert(receipt);
        written(&mut self.client);
        receipt
    }

    fn finish(&mut self) -> String {
        self.is_finishing = true;
        self.receipts.finish(&mut self.client, self.now);
        written(&mut self.client)
    }

    fn receive(&mut self, bytes: &str) -> String {
        self.client.receive(bytes.as_bytes());
        while let Some(event) = self.client.poll_event(self.now) {
            if let (Some(missing), Event::Closed(reason)) = (self.receipts.handle(&event), event) {
                self.end = Some((reason, missing));
            }
            if self.is_finishing {
                self.receipts.finish(&mut self.client, self.now);
            }
        }
        written(&mut self.client)
    }

    fn wait_for_overdue(&mut self) -> String {
        let mut output = String::new();
        while self.receipts.overdue.is_empty() {
            let Io::Wait { deadline: Some(deadline), .. } = self.client.poll_io(self.now) else {
                panic!("no receipt became overdue");
            };
            self.now = deadline.max(self.now);
            output += &self.receive("");
        }
        output
    }
}
