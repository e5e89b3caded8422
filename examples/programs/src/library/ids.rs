//! Translates between the caller's ids and the session's handles and tokens.

use std::collections::{BTreeMap, HashMap};
use std::mem;

use stomp_proto::client::{
    self, AckRequest, AckToken, BeginTransaction, Connected, EndTransaction, Event, ReceiptId,
    SendRequest, SubscribeRequest, SubscriptionHandle, Transaction, UnsubscribeRequest,
};
use stomp_proto::{AckMode, CloseReason};
use tokio::time::Instant;

use super::error::Error;
use super::messages::{Ack, Command, Message, Reply, Request};

pub(super) type Client = stomp_proto::Client<Instant>;

/// Identifies a message in an ACK or NACK on the connection that received it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AckId {
    subscription: SubscriptionHandle,
    number: u64,
}

#[derive(Default)]
pub(super) struct Ids {
    handles: HashMap<String, SubscriptionHandle>,
    subscriptions: HashMap<SubscriptionHandle, Subscription>,
    receipts: HashMap<ReceiptId, Receipt>,
    disconnect_receipt: Option<String>,
    transactions: HashMap<String, (Transaction, Uncommitted)>,
    is_rabbitmq: bool,
}

struct Receipt {
    id: String,
    /// False for a SEND whose transaction is not committed. Its receipt may never come.
    is_required: bool,
}

/// What an open transaction has done so far.
#[derive(Default)]
struct Uncommitted {
    acknowledged: Vec<AckId>,
    send_receipts: Vec<ReceiptId>,
}

struct Subscription {
    id: String,
    ack: Ack,
    received: u64,
    /// The tokens of unacknowledged messages, numbered in order of arrival.
    tokens: BTreeMap<u64, AckToken>,
}

// From the caller to the session.
impl Ids {
    pub(super) fn new(connected: &Connected) -> Self {
        let is_rabbitmq = connected.server().is_some_and(|server| server.starts_with("RabbitMQ"));
        Self { is_rabbitmq, ..Self::default() }
    }

    /// Queues a request. After an error, the tables and the session are unchanged.
    pub(super) fn queue(&mut self, client: &mut Client, request: Request) -> Result<(), Error> {
        let Some(id) = request.receipt else {
            return self.queue_command(client, request.command, None);
        };
        if let Command::Disconnect = request.command {
            // `disconnect` requests a receipt of its own, and reports it as `Closed`.
            client.disconnect(Instant::now())?;
            self.disconnect_receipt = Some(id);
        } else {
            let receipt = client.next_receipt();
            let is_required =
                !matches!(request.command, Command::Send { transaction: Some(_), .. });
            self.queue_command(client, request.command, Some(receipt))?;
            self.receipts.insert(receipt, Receipt { id, is_required });
        }
        Ok(())
    }

    pub(super) fn pending_receipts(&self) -> usize {
        self.receipts.len()
    }

    fn queue_command(
        &mut self,
        client: &mut Client,
        command: Command,
        receipt: Option<ReceiptId>,
    ) -> Result<(), Error> {
        let is_positive = matches!(command, Command::Ack { .. } | Command::Commit { .. });
        match command {
            Command::Send { destination, headers, body, transaction } => {
                let mut request = SendRequest::new(&destination).body(body);
                for (name, value) in &headers {
                    request = request.header(name, value);
                }
                let open = self.transaction(transaction.as_deref())?;
                request = with(request, open, SendRequest::transaction);
                client.send(&with(request, receipt, SendRequest::receipt))?;
                if let Some(uncommitted) = self.uncommitted(transaction.as_deref()) {
                    uncommitted.send_receipts.extend(receipt);
                }
            }
            Command::Subscribe { id, destination, ack } => {
                let command = Command::SubscribeWith { id, destination, ack, headers: Vec::new() };
                self.queue_command(client, command, receipt)?;
            }
            Command::SubscribeWith { id, destination, ack, headers } => {
                let mode = match ack {
                    Ack::Auto => AckMode::Auto,
                    Ack::Cumulative => AckMode::Client,
                    Ack::Individual => AckMode::ClientIndividual,
                };
                let mut request = SubscribeRequest::new(&destination).id(&id).ack_mode(mode);
                for (name, value) in &headers {
                    request = request.header(name, value);
                }
                let handle =
                    client.subscribe(&with(request, receipt, SubscribeRequest::receipt))?;
                self.handles.insert(id.clone(), handle);
                let subscription = Subscription { id, ack, received: 0, tokens: BTreeMap::new() };
                self.subscriptions.insert(handle, subscription);
            }
            Command::Unsubscribe { id } => {
                let handle = *self.handles.get(&id).ok_or(Error::UnknownId)?;
                let request = UnsubscribeRequest::new(handle);
                client.unsubscribe(with(request, receipt, UnsubscribeRequest::receipt))?;
                self.handles.remove(&id);
                self.subscriptions.remove(&handle);
            }
            Command::Ack { message, transaction } | Command::Nack { message, transaction } => {
                let mut request = AckRequest::new(self.token(message).ok_or(Error::UnknownId)?);
                request = with(request, receipt, AckRequest::receipt);
                let open = self.transaction(transaction.as_deref())?;
                request = with(request, open, AckRequest::transaction);
                if is_positive { client.ack(request) } else { client.nack(request) }?;
                match self.uncommitted(transaction.as_deref()) {
                    // After an ABORT, the caller needs the token again.
                    Some(uncommitted) => uncommitted.acknowledged.push(message),
                    None => self.prune(message),
                }
            }
            Command::Begin { transaction: id } => {
                if self.transactions.contains_key(&id) {
                    return Err(Error::DuplicateId);
                }
                let request = with(BeginTransaction::new(), receipt, BeginTransaction::receipt);
                self.transactions
                    .insert(id, (client.begin_with(&request)?, Uncommitted::default()));
            }
            Command::Commit { transaction: id } | Command::Abort { transaction: id } => {
                let (open, uncommitted) = self.transactions.remove(&id).ok_or(Error::UnknownId)?;
                let end = with(EndTransaction::new(open), receipt, EndTransaction::receipt);
                let result = if is_positive { client.commit(end) } else { client.abort(end) };
                if let Err(refused) = result {
                    self.transactions.insert(id, (refused.value, uncommitted));
                    return Err(refused.error.into());
                }
                if is_positive {
                    self.commit(uncommitted);
                } else if self.is_rabbitmq {
                    // It never sends these receipts. Other brokers do, and the caller may wait for them.
                    for receipt in uncommitted.send_receipts {
                        client.forget_receipt(receipt);
                        self.receipts.remove(&receipt);
                    }
                }
            }
            Command::Disconnect => client.disconnect(Instant::now())?,
        }
        Ok(())
    }

    fn transaction(&self, id: Option<&str>) -> Result<Option<&Transaction>, Error> {
        let Some(id) = id else { return Ok(None) };
        let (transaction, _) = self.transactions.get(id).ok_or(Error::UnknownId)?;
        Ok(Some(transaction))
    }

    fn uncommitted(&mut self, transaction: Option<&str>) -> Option<&mut Uncommitted> {
        let (_, uncommitted) = self.transactions.get_mut(transaction?)?;
        Some(uncommitted)
    }

    fn commit(&mut self, uncommitted: Uncommitted) {
        for message in uncommitted.acknowledged {
            self.prune(message);
        }
        for receipt in uncommitted.send_receipts {
            if let Some(pending) = self.receipts.get_mut(&receipt) {
                pending.is_required = true;
            }
        }
    }

    fn token(&self, message: AckId) -> Option<&AckToken> {
        self.subscriptions.get(&message.subscription)?.tokens.get(&message.number)
    }

    /// Removes the tokens that an ACK or NACK has used up.
    fn prune(&mut self, message: AckId) {
        let Some(subscription) = self.subscriptions.get_mut(&message.subscription) else { return };
        if subscription.ack == Ack::Cumulative {
            subscription.tokens = subscription.tokens.split_off(&message.number);
        }
        subscription.tokens.remove(&message.number);
    }
}

// From the session to the caller.
impl Ids {
    /// Returns the stream's item for an event, if it has one.
    pub(super) fn reply(&mut self, client: &Client, event: Event) -> Option<Result<Reply, Error>> {
        match event {
            Event::Message(message) => Some(Ok(Reply::Message(self.message(&message)))),
            Event::Receipt(receipt) => Some(Ok(Reply::Receipt(self.receipts.remove(&receipt)?.id))),
            Event::Closed(reason) => self.close(client, reason),
            Event::Connected(_) | Event::ReceiptOverdue(_) | Event::UnknownReceipt(_) => None,
        }
    }

    fn close(&mut self, client: &Client, reason: CloseReason) -> Option<Result<Reply, Error>> {
        // No id outlives its session, so this empties every table.
        let mut ids = mem::take(self);
        let is_receipt_missing = ids.receipts.values().any(|pending| pending.is_required);
        match reason {
            // RabbitMQ confirms DISCONNECT at once, and drops pending receipts and refusals.
            CloseReason::Disconnected if is_receipt_missing => Some(Err(Error::Closed)),
            CloseReason::Disconnected if client.is_disconnect_confirmed() => {
                Some(Ok(Reply::Receipt(ids.disconnect_receipt?)))
            }
            // The broker closed the connection instead of confirming DISCONNECT.
            CloseReason::Disconnected => None,
            CloseReason::Error { frame, receipt: Some(receipt) } => Some(Err(Error::Broker {
                message: frame.header("message").unwrap_or_default().into_owned(),
                receipt: ids.receipts.remove(&receipt).map(|refused| refused.id),
            })),
            reason => Some(Err(reason.into())),
        }
    }

    fn message(&mut self, message: &client::Message) -> Message {
        let headers = message.headers().iter();
        let mut translated = Message {
            subscription: None,
            ack_id: None,
            headers: headers.map(|header| (header.name().into(), header.value().into())).collect(),
            body: message.body().to_vec(),
        };
        let Some(handle) = self.handle_of(message) else { return translated };
        let Some(subscription) = self.subscriptions.get_mut(&handle) else { return translated };
        translated.subscription = Some(subscription.id.clone());
        if let Some(token) = message.token() {
            subscription.received += 1;
            // The original token would keep the whole read buffer allocated.
            subscription.tokens.insert(subscription.received, token.to_compact());
            translated.ack_id = Some(AckId { subscription: handle, number: subscription.received });
        }
        translated
    }

    /// Finds a message's subscription. The caller may have reused the id since it was decoded.
    fn handle_of(&self, message: &client::Message) -> Option<SubscriptionHandle> {
        match message.subscription() {
            Some(handle) if self.subscriptions.contains_key(&handle) => Some(handle),
            _ => self.handles.get(&*message.header("subscription")?).copied(),
        }
    }
}

/// Sets an option of a builder, if there is a value for it.
fn with<B, T>(builder: B, value: Option<T>, set: impl FnOnce(B, T) -> B) -> B {
    match value {
        Some(value) => set(builder, value),
        None => builder,
    }
}
