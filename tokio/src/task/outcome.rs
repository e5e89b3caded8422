//! Decides the outcome of the requests that were still pending when their session ended.
//!
//! An ERROR only *should* name the receipt of its cause (STOMP 1.2, "ERROR"), and RabbitMQ never does, so the
//! client has to infer the cause. In doubt, the outcome is unknown.

use stomp_proto::Frame;
use stomp_proto::client::Sent;

use crate::config::Resend;
use crate::profile::{ErrorClass, Peer, quoted_name, refuses_subscribe};

/// A message that was the oldest pending request in this many lost sessions is assumed to be what
/// ends them.
const MAX_SUSPICIONS: u8 = 10;

/// A request whose receipt has not arrived.
pub(super) struct Pending<'a> {
    pub(super) kind: RequestKind,
    pub(super) destination: &'a str,
    pub(super) receipt: String,
    pub(super) sent: Sent,
    /// How many sessions have ended with this request as a possible cause.
    pub(super) suspicions: u8,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestKind {
    Send,
    Subscribe,
    /// A request that has no meaning in another session, such as COMMIT or UNSUBSCRIBE.
    SessionBound,
}

/// The circumstances in which a session ended.
#[derive(Clone, Copy)]
pub(super) struct Ending<'a> {
    pub(super) error: Option<&'a Frame>,
    pub(super) peer: &'a Peer,
    /// Whether the ERROR can be about a frame that is not a pending request, such as an ACK.
    pub(super) has_other_frames: bool,
    /// Whether the broker has ever confirmed a SUBSCRIBE.
    pub(super) confirms_subscribe: bool,
    /// Whether a restored subscription is pending, and another frame is unconfirmed too, even a later one.
    pub(super) has_resubscribe_among_others: bool,
    /// How many subscriptions the client has.
    pub(super) subscriptions: usize,
    pub(super) resend: Resend,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestOutcome {
    /// The next session sends the request.
    Retry,
    /// The next session sends the request, although it may have ended the last session.
    RetryAsSuspect,
    Rejected,
    Unknown,
}

/// Which of the pending requests caused the end of the session.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    NoRequest,
    Certainly(usize),
    /// The request at this index counts as rejected, but any of the others may have been the cause.
    Probably(usize),
    /// The server refused something, and it can be any of the requests.
    AnyRequest,
    /// Like `AnyRequest`, but the next session can tell them apart, because the restored
    /// subscriptions among them then wait for their turns.
    ResubscribeOrOther,
    /// The ERROR may not be a refusal at all.
    Unclear,
}

/// Returns the outcome of each request. `requests` must be in the order in which they were queued.
pub(super) fn decide(requests: &[Pending<'_>], ending: Ending<'_>) -> Vec<RequestOutcome> {
    let cause = cause(requests, ending);
    // While the disk is full, each resend ends another session, so ten of them would use up the
    // delivery limit of the client's own unacknowledged messages.
    let resend_redelivers = ending.subscriptions > 0
        && ending.error.is_some_and(|error| ending.peer.is_full_disk(error));
    let outcome = |(index, request): (usize, &Pending<'_>)| {
        let retry_up_to = |max| {
            if request.suspicions < max {
                RequestOutcome::RetryAsSuspect
            } else {
                RequestOutcome::Unknown
            }
        };
        match (request.kind, cause) {
            (_, Cause::Certainly(blamed) | Cause::Probably(blamed)) if blamed == index => {
                RequestOutcome::Rejected
            }
            (RequestKind::SessionBound, _) => RequestOutcome::Unknown,
            _ if request.sent == Sent::NotWritten => RequestOutcome::Retry,
            (RequestKind::Send, _) if ending.resend == Resend::Never => RequestOutcome::Unknown,
            (RequestKind::Send, Cause::Probably(_) | Cause::AnyRequest) => RequestOutcome::Unknown,
            (_, Cause::Probably(_) | Cause::AnyRequest | Cause::Unclear) => retry_up_to(1),
            (_, Cause::ResubscribeOrOther) => retry_up_to(MAX_SUSPICIONS - 1),
            (RequestKind::Send, _) if resend_redelivers => retry_up_to(1),
            (RequestKind::Send, _) if index == 0 => retry_up_to(MAX_SUSPICIONS - 1),
            _ => RequestOutcome::Retry,
        }
    };
    requests.iter().enumerate().map(outcome).collect()
}

fn cause(requests: &[Pending<'_>], ending: Ending<'_>) -> Cause {
    let Some(error) = ending.error else { return Cause::NoRequest };
    let class = ending.peer.classify(error);
    if class == ErrorClass::Outage {
        return Cause::NoRequest;
    }
    let written =
        || requests.iter().enumerate().filter(|(_, request)| request.sent != Sent::NotWritten);
    let only = |matches: &dyn Fn(&Pending<'_>) -> bool| {
        let mut found = written().filter(|(_, request)| matches(request));
        let (index, _) = found.next()?;
        found.next().is_none().then_some(index)
    };
    if let Some(receipt) = error.header("receipt-id") {
        return only(&|request| request.receipt == receipt)
            .map_or(Cause::NoRequest, Cause::Certainly);
    }
    // Artemis answers subscriptions in order, so it has refused the oldest unconfirmed one.
    if refuses_subscribe(error) {
        return match written().find(|(_, request)| request.kind == RequestKind::Subscribe) {
            None => Cause::NoRequest,
            Some(_) if ending.has_other_frames => Cause::Unclear,
            Some((index, _)) => Cause::Certainly(index),
        };
    }
    let quoted = quoted_name(error);
    let is_quoted = |request: &Pending<'_>| {
        quoted.as_ref().is_some_and(|name| name.identifies(request.destination))
    };
    if let Some(index) = only(&is_quoted) {
        return Cause::Certainly(index);
    }
    if class == ErrorClass::Unrecognized {
        // An outage is unlikely to hit the same SUBSCRIBE twice, and a wrongly rejected SUBSCRIBE
        // has no lasting effect on the broker.
        let repeated =
            only(&|request| request.kind == RequestKind::Subscribe && request.suspicions > 0);
        return if repeated == Some(0) { Cause::Probably(0) } else { Cause::Unclear };
    }
    if ending.has_resubscribe_among_others && ending.peer.can_overtake_receipts(error) {
        return Cause::ResubscribeOrOther;
    }
    if ending.has_other_frames {
        return Cause::AnyRequest;
    }
    if let Some(index) = only(&|_| true) {
        return Cause::Certainly(index);
    }
    // A broker answers SUBSCRIBE before it reads the next frame, whereas the receipt of a SEND can be late.
    // Spring does not, but without this guess, new `subscribe` calls after a refused one would fail too.
    let is_subscribe = |request: &Pending<'_>| {
        request.kind == RequestKind::Subscribe && request.sent == Sent::Written
    };
    if ending.confirms_subscribe && requests.first().is_some_and(is_subscribe) {
        return Cause::Certainly(0);
    }
    match only(&is_subscribe) {
        Some(index) if quoted.is_none() => Cause::Probably(index),
        _ => Cause::AnyRequest,
    }
}

#[cfg(test)]
mod tests {
    use stomp_proto::Command;

    use super::RequestOutcome::{Rejected, Retry, RetryAsSuspect as Suspect, Unknown};
    use super::*;

    const SPRING: &str =
        "Failed to send message to ExecutorSubscribableChannel[clientInboundChannel]";

    /// Each case lists the requests, how the session ended, the ERROR's body and the outcomes.
    ///
    /// A request is its kind and its queue or path, then `-` if it was not written, and `!` for each suspicion. Its
    /// receipt is the name of its queue.
    const TABLE: &[(&str, &str, Option<&str>, &[RequestOutcome])] = &[
        ("send:a send:b-", "", None, &[Unknown, Retry]),
        ("send:a send:b", "resend", None, &[Suspect, Retry]),
        ("send:a!!!!!!!! send:b", "resend", None, &[Suspect, Retry]),
        ("send:a!!!!!!!!! send:b", "resend", None, &[Unknown, Retry]),
        ("sub:a! commit:b commit:c-", "resend", None, &[Retry, Unknown, Unknown]),
        // The broker stops.
        ("send:a", "", Some("broker is shutting down"), &[Unknown]),
        ("send:a sub:b", "resend", Some("CONNECTION_FORCED - 'shutdown'"), &[Suspect, Retry]),
        ("send:b", "resend names-b", Some("Broker is being stopped"), &[Suspect]),
        ("send:a", "", Some("no queue 'shut down'"), &[Rejected]),
        // The ERROR names a receipt.
        ("send:a send:b sub:c", "names-b others", Some("no"), &[Unknown, Rejected, Retry]),
        ("send:a commit:b send:c", "names-b resend", Some("no"), &[Suspect, Rejected, Retry]),
        ("send:a", "names-b", Some("no"), &[Unknown]),
        // The ERROR quotes a destination.
        ("send:a send:b", "others", Some("no queue 'b' in vhost 'a'"), &[Unknown, Rejected]),
        ("send:a sub:b", "", Some("'/queue/a' is not valid"), &[Rejected, Retry]),
        ("send:a send:a sub:b", "", Some("no queue 'a'"), &[Unknown, Unknown, Suspect]),
        // The quoted name is that of an exchange, a routing key or a header.
        ("send:a", "others", Some("no exchange 'a'"), &[Unknown]),
        ("send:a send:/exchange/a/b", "", Some("no exchange 'a'"), &[Unknown, Rejected]),
        ("send:a send:/exchange/a", "", Some("no queue 'a'"), &[Rejected, Unknown]),
        ("send:/exchange/b/a send:/topic/a", "", Some("no exchange 'a'"), &[Unknown, Unknown]),
        ("send:a send:/topic/a", "", Some("access to topic 'a' refused"), &[Unknown, Rejected]),
        ("send:a send:b", "", Some("queue name 'b' is reserved"), &[Unknown, Rejected]),
        ("send:a send:b", "", Some("invalid expiration 'a'"), &[Unknown, Unknown]),
        // The ERROR does not identify a request.
        ("send:a send:b-", "resend", Some("no"), &[Rejected, Retry]),
        ("send:a-", "", Some("no"), &[Retry]),
        ("send:a", "others resend", Some("no"), &[Unknown]),
        ("send:a send:b", "resend", Some("no"), &[Unknown, Unknown]),
        ("send:a sub:b", "resend", Some("no"), &[Unknown, Rejected]),
        ("sub:a sub:b send:c", "confirms resend", Some("no"), &[Rejected, Retry, Retry]),
        ("sub:a sub:b!", "", Some("no"), &[Suspect, Unknown]),
        ("sub:a", "others confirms", Some("no"), &[Suspect]),
        // Spring's refusal can overtake the receipt of a restored subscription.
        ("sub:a sub:b", "confirms restored", Some(SPRING), &[Suspect, Suspect]),
        ("sub:a send:b send:c-", "confirms restored", Some(SPRING), &[Suspect, Unknown, Retry]),
        ("send:a! sub:b", "restored resend", Some(SPRING), &[Suspect, Suspect]),
        ("sub:a sub:b!!!!!!!!!", "restored", Some(SPRING), &[Suspect, Unknown]),
        ("sub:a sub:b", "confirms restored names-b", Some(SPRING), &[Retry, Rejected]),
        ("sub:a sub:b", "confirms", Some(SPRING), &[Rejected, Retry]),
        ("sub:a sub:b", "confirms restored", Some("no"), &[Rejected, Retry]),
        // An identified server needs evidence.
        ("send:a", "identified", Some("no"), &[Unknown]),
        ("send:a send:b!", "identified resend", Some("no"), &[Suspect, Unknown]),
        ("sub:a", "identified confirms", Some("no"), &[Suspect]),
        ("sub:a!", "identified", Some("no"), &[Rejected]),
        ("send:b", "identified names-b", Some("no"), &[Rejected]),
        ("send:a", "identified", Some("no queue 'a'"), &[Rejected]),
        ("send:a", "identified", Some("ACCESS_REFUSED - exchange 'amq.default'"), &[Rejected]),
    ];

    fn pending(text: &str) -> Pending<'static> {
        let (kind, rest) = text.split_once(':').unwrap();
        let name = rest.trim_end_matches(['-', '!']);
        let prefix = if name.starts_with('/') { "" } else { "/queue/" };
        Pending {
            kind: match kind {
                "send" => RequestKind::Send,
                "sub" => RequestKind::Subscribe,
                _ => RequestKind::SessionBound,
            },
            destination: format!("{prefix}{name}").leak(),
            receipt: name.to_owned(),
            sent: if rest.contains('-') { Sent::NotWritten } else { Sent::Written },
            suspicions: rest.matches('!').count().try_into().unwrap(),
        }
    }

    #[test]
    fn each_ending_gives_the_outcomes_of_the_table() {
        for &(requests, circumstances, body, outcomes) in TABLE {
            let has = |word| circumstances.contains(word);
            let error = body.map(|body| {
                let error = Frame::builder(Command::Error).body(body);
                let error = if body == SPRING { error.header("message", body) } else { error };
                let error = if has("names-b") { error.header("receipt-id", "b") } else { error };
                error.build()
            });
            let mut peer = Peer::default();
            peer.sends_receipts = true;
            if has("identified") {
                peer.configure(crate::Profile::RabbitMq);
            }
            let ending = Ending {
                peer: &peer,
                error: error.as_ref(),
                has_other_frames: has("others"),
                confirms_subscribe: has("confirms"),
                has_resubscribe_among_others: has("restored"),
                subscriptions: 0,
                resend: if has("resend") { Resend::AtLeastOnce } else { Resend::Never },
            };
            let pending: Vec<_> = requests.split(' ').map(pending).collect();
            assert_eq!(decide(&pending, ending), outcomes, "{requests}; {circumstances}; {body:?}");
        }
    }
}
