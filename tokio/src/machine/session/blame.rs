//! Decides the outcome of the requests that were pending when their session ended. Nothing else
//! changes that outcome.
//!
//! An ERROR only *should* name the receipt of its cause (STOMP 1.2, "ERROR"), and RabbitMQ never does, so the
//! client has to infer the cause. In doubt, a request is a *suspect*: it is repeated a few times at
//! most, and a restored subscription is repeated alone, so that the next refusal identifies it.

use stomp_proto::Frame;
use stomp_proto::client::Sent;

use crate::config::Resend;
use crate::profile::{ErrorClass, Peer, quoted_name, refuses_subscribe};

/// A message that was the oldest pending request in this many lost sessions is assumed to be what
/// ends them.
const MAX_SUSPICIONS: u8 = 10;
/// The same for a `subscribe` and crashed sessions. Fewer can be a coincidence, because a broker that
/// stops ends its sessions that way too.
const MAX_CRASHES: u8 = 3;

/// A request that has had no answer.
pub(in crate::machine) struct Request<'a> {
    pub(in crate::machine) kind: Kind,
    pub(in crate::machine) destinations: Vec<&'a str>,
    /// Whether the `receipt-id` of the ERROR is this request's.
    pub(in crate::machine) is_named: bool,
    pub(in crate::machine) sent: Sent,
    /// Whether an earlier frame without a call, such as an ACK, is unconfirmed.
    pub(in crate::machine) has_earlier_rival: bool,
    /// Whether the broker has answered a later frame.
    pub(in crate::machine) has_later_answer: bool,
    /// How many sessions have ended with this request as a suspect.
    pub(in crate::machine) suspicions: u8,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::machine) enum Kind {
    Send,
    /// A call of `subscribe`.
    Subscribe {
        /// Whether the server may deny the queue by crashing the session.
        can_be_denied: bool,
    },
    Resubscribe(Restoring),
    /// A request that has no meaning in another session, such as COMMIT or UNSUBSCRIBE.
    SessionBound,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::machine) struct Restoring {
    pub(in crate::machine) has_receipt: bool,
    /// Whether the turns had stopped waiting for its answer.
    pub(in crate::machine) is_overdue: bool,
    pub(in crate::machine) turns: TurnsTaken,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::machine) enum TurnsTaken {
    /// It has had none. `has_time` is whether `resubscribe_timeout` allows a retry.
    NoneYet {
        has_time: bool,
    },
    Some {
        has_time: bool,
    },
    /// The reply queue takes none, because a request could overtake it. The next request subscribes again.
    Never,
}

#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is a separate observation")]
pub(in crate::machine) struct Evidence<'a> {
    pub(in crate::machine) error: Option<&'a Frame>,
    pub(in crate::machine) peer: &'a Peer,
    /// Whether the server reported a [crash](Peer::is_crash) instead of an ERROR, soon after it reached
    /// the oldest request.
    pub(in crate::machine) has_crashed: bool,
    /// Whether the ERROR [can overtake](Peer::can_overtake_receipts) the receipts of earlier frames.
    pub(in crate::machine) can_overtake: bool,
    /// Whether any frame without a call is unconfirmed.
    pub(in crate::machine) has_rival: bool,
    /// Whether the broker has ever confirmed a SUBSCRIBE.
    pub(in crate::machine) confirms_subscribe: bool,
    pub(in crate::machine) has_subscriptions: bool,
    pub(in crate::machine) resend: Resend,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::machine) enum Outcome {
    /// The next session sends the request.
    Retry,
    /// The same, and its count of suspicions grows.
    Suspect,
    /// The restored subscription waits for its turn, and its count grows too.
    Turn,
    Rejected,
    Unknown,
}

pub(in crate::machine) struct Decision {
    pub(in crate::machine) outcomes: Vec<Outcome>,
    /// Whether the ERROR has a known cause or new suspects, so that the next session will differ.
    pub(in crate::machine) is_progress: bool,
}

/// Which of the requests caused the end of the session.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    NoRequest,
    Request(usize),
    /// The server refused something, and it can be any of the requests.
    AnyRequest,
    /// The ERROR may not be a refusal at all.
    Unclear,
}

/// The requests that can be the cause, with their indices.
struct Candidates<'a> {
    requests: Vec<(usize, &'a Request<'a>)>,
    /// Whether the ERROR can be about a frame that is not among them.
    has_rival: bool,
    /// Whether a restored subscription is among them, and Spring's ERROR can as well be about any
    /// other frame, even a later one. The next session can tell them apart.
    is_overtaken: bool,
}

/// `requests` must be in the order in which they were queued.
pub(in crate::machine) fn decide(requests: &[Request<'_>], evidence: Evidence<'_>) -> Decision {
    let candidates = Candidates::of(requests, evidence);
    let cause = cause(&candidates, evidence);
    let mut decision =
        Decision { outcomes: Vec::new(), is_progress: matches!(cause, Cause::Request(_)) };
    for (index, request) in requests.iter().enumerate() {
        let outcome = if cause == Cause::Request(index) {
            outcome_of_cause(request, evidence)
        } else if request.kind == Kind::SessionBound {
            Outcome::Unknown
        } else if !candidates.contains(index) {
            outcome_of_bystander(request, evidence)
        } else {
            let limit = allowed_suspicions(request, index, cause, &candidates, evidence);
            limit.map_or(Outcome::Retry, |limit| outcome_of_suspect(request, limit))
        };
        let is_first_turn = matches!(request.turns(), TurnsTaken::NoneYet { .. });
        decision.is_progress |=
            outcome == Outcome::Turn && is_first_turn && evidence.error.is_some();
        decision.outcomes.push(outcome);
    }
    decision
}

fn outcome_of_cause(request: &Request<'_>, evidence: Evidence<'_>) -> Outcome {
    let is_permanent =
        evidence.error.is_some_and(|error| evidence.peer.classify(error) == ErrorClass::Refusal);
    match request.turns() {
        TurnsTaken::NoneYet { has_time: true } | TurnsTaken::Some { has_time: true }
            if !is_permanent =>
        {
            Outcome::Turn
        }
        _ => Outcome::Rejected,
    }
}

/// An overdue subscription keeps its turns while Spring's ERROR may only have been late.
fn outcome_of_bystander(request: &Request<'_>, evidence: Evidence<'_>) -> Outcome {
    let may_be_late = evidence.can_overtake && request.is_overdue() && !request.has_later_answer;
    if may_be_late && matches!(request.turns(), TurnsTaken::Some { .. }) {
        Outcome::Turn
    } else {
        Outcome::Retry
    }
}

fn outcome_of_suspect(request: &Request<'_>, limit: u8) -> Outcome {
    match request.turns() {
        _ if request.suspicions < limit => Outcome::Suspect,
        // It may be allowed, so it gets one turn even with a timeout of zero.
        TurnsTaken::NoneYet { .. } | TurnsTaken::Some { has_time: true } => Outcome::Turn,
        TurnsTaken::Some { has_time: false } | TurnsTaken::Never => Outcome::Unknown,
    }
}

/// Returns in how many sessions a request is simply repeated as a suspect, or `None` if it is none.
fn allowed_suspicions(
    request: &Request<'_>,
    index: usize,
    cause: Cause,
    candidates: &Candidates<'_>,
    evidence: Evidence<'_>,
) -> Option<u8> {
    let is_in_doubt = matches!(cause, Cause::AnyRequest | Cause::Unclear);
    // While the disk is full, each resend ends another session, so ten of them would use up the
    // delivery limit of the client's own unacknowledged messages.
    let resend_redelivers = evidence.has_subscriptions
        && evidence.error.is_some_and(|error| evidence.peer.is_full_disk(error));
    let may_hide_refusal = evidence.error.is_none() && evidence.peer.can_hide_refusal();
    match request.kind {
        Kind::Send if evidence.resend == Resend::Never => Some(0),
        // Without a receipt, each turn of a quiet subscription is slow, so one refusal is not enough.
        Kind::Resubscribe(restoring) if is_in_doubt => Some(u8::from(!restoring.has_receipt)),
        // One such loss is probably the network's, but a second one counts as a refusal.
        Kind::Resubscribe(restoring) if may_hide_refusal && restoring.has_receipt => Some(1),
        _ if cause == Cause::AnyRequest && candidates.is_overtaken => Some(MAX_SUSPICIONS - 1),
        Kind::Send if cause == Cause::AnyRequest => Some(0),
        _ if is_in_doubt => Some(1),
        Kind::Send if resend_redelivers => Some(1),
        Kind::Send if candidates.first_with_receipt() == Some(index) => Some(MAX_SUSPICIONS - 1),
        // A new `subscribe` has no timeout, so nothing else would end these reconnects.
        Kind::Subscribe { can_be_denied: true } if index == 0 && evidence.has_crashed => {
            Some(MAX_CRASHES - 1)
        }
        _ => None,
    }
}

fn cause(candidates: &Candidates<'_>, evidence: Evidence<'_>) -> Cause {
    let Some(error) = evidence.error else { return Cause::NoRequest };
    let class = evidence.peer.classify(error);
    if class == ErrorClass::Outage {
        return Cause::NoRequest;
    }
    if error.header("receipt-id").is_some() {
        return candidates
            .only(|request| request.is_named)
            .map_or(Cause::NoRequest, Cause::Request);
    }
    // The order of the answers says nothing about a request that gets none.
    let is_ordered = candidates.requests.iter().all(|(_, request)| request.has_receipt());
    // Artemis answers subscriptions in order, so it has refused the oldest unconfirmed one.
    if refuses_subscribe(error) {
        let is_clear = is_ordered || candidates.only(Request::is_subscribe).is_some();
        return match candidates.requests.iter().find(|(_, request)| request.is_subscribe()) {
            None => Cause::NoRequest,
            Some((index, _)) if is_clear && !candidates.has_rival => Cause::Request(*index),
            Some(_) => Cause::Unclear,
        };
    }
    let quoted = quoted_name(error);
    let is_quoted = |request: &Request<'_>| {
        let mut destinations = request.destinations.iter();
        quoted
            .as_ref()
            .is_some_and(|name| destinations.any(|destination| name.identifies(destination)))
    };
    if let Some(index) = candidates.only(is_quoted) {
        return Cause::Request(index);
    }
    // A coincidence is unlikely to hit the same SUBSCRIBE twice, and a wrongly rejected SUBSCRIBE has
    // no lasting effect on the broker.
    let is_repeated = |request: &Request<'_>| request.is_subscribe() && request.suspicions > 0;
    let repeated = candidates.only(is_repeated);
    if class == ErrorClass::Unrecognized {
        return match repeated {
            Some(index) if candidates.first() == Some(index) => Cause::Request(index),
            _ => Cause::Unclear,
        };
    }
    // An unconfirmed frame without a call, such as an ACK, can be the cause too.
    if candidates.is_overtaken || candidates.has_rival {
        return Cause::AnyRequest;
    }
    match candidates.requests[..] {
        [(index, request)] if request.has_receipt() => Cause::Request(index),
        // A broker answers SUBSCRIBE before it reads the next frame, whereas the receipt of a SEND can be
        // late. Spring does not, but without this guess, new `subscribe` calls after a refused one would
        // fail too.
        [(index, request), ..]
            if is_ordered
                && evidence.confirms_subscribe
                && request.is_subscribe()
                && request.sent == Sent::Written =>
        {
            Cause::Request(index)
        }
        _ => match repeated {
            Some(index)
                if quoted.is_none() && candidates.only(Request::is_subscribe) == repeated =>
            {
                Cause::Request(index)
            }
            _ => Cause::AnyRequest,
        },
    }
}

impl Request<'_> {
    fn is_subscribe(&self) -> bool {
        matches!(self.kind, Kind::Subscribe { .. } | Kind::Resubscribe(_))
    }

    fn has_receipt(&self) -> bool {
        !matches!(self.kind, Kind::Resubscribe(Restoring { has_receipt: false, .. }))
    }

    pub(in crate::machine) fn is_overdue(&self) -> bool {
        matches!(self.kind, Kind::Resubscribe(Restoring { is_overdue: true, .. }))
    }

    fn turns(&self) -> TurnsTaken {
        if let Kind::Resubscribe(restoring) = self.kind {
            restoring.turns
        } else {
            TurnsTaken::Never
        }
    }
}

impl<'a> Candidates<'a> {
    fn of(requests: &'a [Request<'a>], evidence: Evidence<'_>) -> Self {
        // Spring's refusal counts against the newest resubscribe even if that is overdue, or a late
        // ERROR could end the sessions forever.
        let newest =
            requests.iter().rposition(|request| matches!(request.kind, Kind::Resubscribe(_)));
        let mut candidates = Vec::new();
        let mut has_rival = evidence.has_rival;
        let is_other_frame =
            |request: &Request<'_>| !request.is_subscribe() && request.sent != Sent::NotWritten;
        let has_other_frames = evidence.has_rival || requests.iter().any(is_other_frame);
        for (index, request) in requests.iter().enumerate() {
            let is_unanswerable = request.is_overdue() || !request.has_receipt();
            if request.sent == Sent::NotWritten || (is_unanswerable && request.has_later_answer) {
                continue;
            }
            let is_too_old =
                request.is_overdue() && !(evidence.can_overtake && newest == Some(index));
            // An allowed subscription without a receipt is silent too. Suspecting it for a refused SEND
            // would make it miss messages until its turn.
            let is_unlikely = has_other_frames
                && !request.has_receipt()
                && !matches!(request.turns(), TurnsTaken::Some { .. });
            if is_too_old || is_unlikely {
                has_rival = true;
            } else {
                candidates.push((index, request));
            }
        }
        let takes_turns =
            |(_, request): &(usize, &Request<'_>)| request.turns() != TurnsTaken::Never;
        let has_others = candidates.len() > 1 || has_rival;
        let is_overtaken =
            evidence.can_overtake && has_others && candidates.iter().any(takes_turns);
        // Another broker answers SUBSCRIBE before it reads the next frame, so later ones are no rivals.
        if let Some((_, oldest)) = candidates.first() {
            let is_restored = matches!(oldest.kind, Kind::Resubscribe(_));
            if evidence.confirms_subscribe && is_restored && oldest.has_receipt() {
                has_rival = oldest.has_earlier_rival;
            }
        }
        Self { requests: candidates, has_rival, is_overtaken }
    }

    fn contains(&self, index: usize) -> bool {
        self.requests.binary_search_by_key(&index, |(index, _)| *index).is_ok()
    }

    fn first(&self) -> Option<usize> {
        self.requests.first().map(|(index, _)| *index)
    }

    fn first_with_receipt(&self) -> Option<usize> {
        self.requests.iter().find(|(_, request)| request.has_receipt()).map(|(index, _)| *index)
    }

    /// Returns the index of the request that matches, if exactly one does.
    fn only(&self, matches: impl Fn(&Request<'a>) -> bool) -> Option<usize> {
        let mut found = self.requests.iter().filter(|(_, request)| matches(request));
        let (index, _) = found.next()?;
        found.next().is_none().then_some(*index)
    }
}

#[cfg(test)]
mod tests {
    use stomp_proto::Command;

    use super::Outcome::{Rejected, Retry, Suspect, Turn, Unknown};
    use super::*;
    use crate::profile::{ConnectionFacts, ServerSettings};

    const SPRING: &str =
        "Failed to send message to ExecutorSubscribableChannel[clientInboundChannel]";

    /// Each case lists the requests, how the session ended, the ERROR's body and the outcomes.
    ///
    /// A request is its kind and its queue or path, then `-` if it was not written, and `!` for each suspicion. Its
    /// receipt is the name of its queue. `resub` is a restored subscription, `bare` one without a receipt, `turn`
    /// such a one in its turn, and `late` one with a receipt that is overdue in its turn.
    const TABLE: &[(&str, &str, Option<&str>, &[Outcome])] = &[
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
        ("send:a sub:b", "resend", Some("no"), &[Unknown, Suspect]),
        ("send:a sub:b!", "", Some("no"), &[Unknown, Rejected]),
        ("sub:a sub:b send:c", "confirms resend", Some("no"), &[Rejected, Retry, Retry]),
        ("sub:a sub:b!", "", Some("no"), &[Suspect, Unknown]),
        ("sub:a", "others confirms", Some("no"), &[Suspect]),
        // Spring's refusal can overtake the receipt of a restored subscription.
        ("resub:a sub:b", "confirms", Some(SPRING), &[Turn, Suspect]),
        ("resub:a send:b send:c-", "confirms", Some(SPRING), &[Turn, Unknown, Retry]),
        ("send:a! resub:b", "resend", Some(SPRING), &[Suspect, Turn]),
        ("resub:a sub:b!!!!!!!!!", "", Some(SPRING), &[Turn, Unknown]),
        ("resub:a resub:b", "confirms names-b", Some(SPRING), &[Retry, Rejected]),
        ("sub:a sub:b", "confirms", Some(SPRING), &[Rejected, Retry]),
        ("resub:a resub:b", "confirms", Some("no"), &[Rejected, Retry]),
        ("late:a!", "", Some(SPRING), &[Rejected]),
        ("late:a! resub:b!", "", Some(SPRING), &[Turn, Turn]),
        ("late:a!", "", Some("no"), &[Retry]),
        // A subscription without a receipt needs more evidence.
        ("bare:a bare:b", "confirms", Some("no"), &[Suspect, Suspect]),
        ("bare:a! bare:b!", "confirms", Some("no"), &[Turn, Turn]),
        ("bare:a", "", Some("no"), &[Suspect]),
        ("bare:a!", "", Some("no"), &[Rejected]),
        ("bare:a!", "others", Some("no"), &[Retry]),
        ("bare:a", "others", Some("no queue 'a'"), &[Retry]),
        ("bare:a! send:b", "", Some("no"), &[Retry, Unknown]),
        ("bare:a! send:b-", "", Some("no"), &[Rejected, Retry]),
        ("bare:a send:b", "resend", None, &[Retry, Suspect]),
        ("turn:a! send:b", "resend", None, &[Retry, Suspect]),
        ("bare:a bare:b", "", Some("no queue 'b'"), &[Retry, Rejected]),
        ("bare:a!", "", None, &[Retry]),
        // RabbitMQ closes a WebSocket in place of a refusal.
        ("resub:a", "identified websocket", None, &[Suspect]),
        ("resub:a!", "identified websocket", None, &[Turn]),
        ("resub:a!", "identified", None, &[Retry]),
        ("sub:a! sub:b", "identified crashed", None, &[Suspect, Retry]),
        ("sub:a!! sub:b", "identified crashed", None, &[Unknown, Retry]),
        // An identified server needs evidence.
        ("send:a", "identified", Some("no"), &[Unknown]),
        ("send:a send:b!", "identified resend", Some("no"), &[Suspect, Unknown]),
        ("sub:a", "identified confirms", Some("no"), &[Suspect]),
        ("sub:a!", "identified", Some("no"), &[Rejected]),
        ("resub:a!", "identified", Some("no"), &[Turn]),
        ("send:b", "identified names-b", Some("no"), &[Rejected]),
        ("send:a", "identified", Some("no queue 'a'"), &[Rejected]),
        ("send:a", "identified", Some("ACCESS_REFUSED - exchange 'amq.default'"), &[Rejected]),
    ];

    fn request(text: &str, names_b: bool) -> Request<'static> {
        let (kind, rest) = text.split_once(':').unwrap();
        let name = rest.trim_end_matches(['-', '!']);
        let prefix = if name.starts_with('/') { "" } else { "/queue/" };
        let is_overdue = kind == "late";
        let has_receipt = !matches!(kind, "bare" | "turn");
        let turns = if is_overdue || kind == "turn" {
            TurnsTaken::Some { has_time: true }
        } else {
            TurnsTaken::NoneYet { has_time: true }
        };
        Request {
            kind: match kind {
                "send" => Kind::Send,
                "sub" => Kind::Subscribe { can_be_denied: true },
                "commit" => Kind::SessionBound,
                _ => Kind::Resubscribe(Restoring { has_receipt, is_overdue, turns }),
            },
            destinations: vec![format!("{prefix}{name}").leak()],
            is_named: names_b && name == "b",
            sent: if rest.contains('-') { Sent::NotWritten } else { Sent::Written },
            has_earlier_rival: false,
            has_later_answer: false,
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
            let mut settings = ServerSettings::default();
            if has("identified") {
                settings.configure(crate::Profile::RabbitMq);
            }
            let connection =
                ConnectionFacts { is_websocket: has("websocket"), has_client_id: false };
            let peer = settings.identify(&Frame::builder(Command::Connected).build(), connection);
            let evidence = Evidence {
                peer: &peer,
                error: error.as_ref(),
                has_crashed: has("crashed"),
                can_overtake: error.as_ref().is_some_and(|error| peer.can_overtake_receipts(error)),
                has_rival: has("others"),
                confirms_subscribe: has("confirms"),
                has_subscriptions: false,
                resend: if has("resend") { Resend::AtLeastOnce } else { Resend::Never },
            };
            let pending: Vec<_> =
                requests.split(' ').map(|text| request(text, has("names-b"))).collect();
            let decided = decide(&pending, evidence).outcomes;
            assert_eq!(decided, outcomes, "{requests}; {circumstances}; {body:?}");
        }
    }
}
