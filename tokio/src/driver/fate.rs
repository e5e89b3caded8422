//! What became of the requests whose receipts had not come when their session ended: one pure function.
//!
//! STOMP only says that an ERROR *should* name the receipt of its cause (STOMP 1.2, "ERROR"), and RabbitMQ never
//! does. So the client has to work out which request an ERROR is about. In doubt the answer is "unknown".

use stomp_proto::Frame;
use stomp_proto::client::Sent;

use crate::config::Resend;

/// A message that was the oldest one in so many lost sessions is taken for their cause.
const MAX_STRIKES: u8 = 10;

/// Words of an ERROR that is about the broker or the connection. STOMP has no codes for errors.
const ABOUT_THE_BROKER: [&str; 9] = [
    "shutting down",
    "shuts down",
    "shut down",
    "being stopped",
    "connection_forced",
    "amqp connection died",
    "server cancelled subscription",
    "heart-beat timeout",
    "inactive for too",
];

/// A request whose receipt has not come.
pub(super) struct Open<'a> {
    pub(super) kind: Kind,
    pub(super) destination: &'a str,
    pub(super) receipt: String,
    pub(super) sent: Sent,
    /// How often its fate was [`Fate::AgainWithStrike`].
    pub(super) strikes: u8,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Send,
    Subscribe,
    /// COMMIT and UNSUBSCRIBE mean nothing in another session.
    OfThisSession,
}

/// How a session has ended.
#[derive(Clone, Copy)]
pub(super) struct Ending<'a> {
    /// The ERROR, unless it is known to be about a renewed subscription.
    pub(super) error: Option<&'a Frame>,
    /// Whether the ERROR can be about a frame that is not in the list, such as an ACK.
    pub(super) has_other_frames: bool,
    /// Whether the broker has ever confirmed a SUBSCRIBE.
    pub(super) confirms_subscribe: bool,
    pub(super) resend: Resend,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The next session sends it.
    Again,
    /// The same, but it may have ended this session.
    AgainWithStrike,
    Rejected,
    Unknown,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Culprit {
    Nobody,
    Certainly(usize),
    /// This one is rejected, but the others are not cleared.
    Probably(usize),
    Anybody,
}

/// The fate of each request. They are in the order in which they were queued.
pub(super) fn judge(requests: &[Open<'_>], ending: Ending<'_>) -> Vec<Fate> {
    let culprit = culprit(requests, ending);
    let is_suspected = matches!(culprit, Culprit::Probably(_) | Culprit::Anybody);
    let fate = |(index, request): (usize, &Open<'_>)| match request.kind {
        _ if [Culprit::Certainly(index), Culprit::Probably(index)].contains(&culprit) => {
            Fate::Rejected
        }
        Kind::OfThisSession => Fate::Unknown,
        _ if request.sent == Sent::NotWritten => Fate::Again,
        Kind::Subscribe if !is_suspected => Fate::Again,
        Kind::Subscribe if request.strikes == 0 => Fate::AgainWithStrike,
        Kind::Send if is_suspected || ending.resend == Resend::Never => Fate::Unknown,
        Kind::Send if index > 0 => Fate::Again,
        Kind::Send if request.strikes + 1 < MAX_STRIKES => Fate::AgainWithStrike,
        Kind::Subscribe | Kind::Send => Fate::Unknown,
    };
    requests.iter().enumerate().map(fate).collect()
}

fn culprit(requests: &[Open<'_>], ending: Ending<'_>) -> Culprit {
    let Some(error) = ending.error.filter(|error| !is_about_the_broker(error)) else {
        return Culprit::Nobody;
    };
    let written = || requests.iter().enumerate().filter(|(_, it)| it.sent != Sent::NotWritten);
    let only = |fits: &dyn Fn(&Open<'_>) -> bool| {
        let mut found = written().filter(|(_, request)| fits(request));
        found.next().filter(|_| found.next().is_none()).map(|(index, _)| index)
    };
    if let Some(receipt) = error.header("receipt-id") {
        return only(&|it| it.receipt == receipt).map_or(Culprit::Nobody, Culprit::Certainly);
    }
    // RabbitMQ quotes the destination, queue or exchange: "no exchange 'x' in vhost '/'".
    let summary = summary(error);
    let quoted = summary.split('\'').nth(1).filter(|name| !name.is_empty());
    let is_quoted = |it: &Open<'_>| {
        quoted.is_some_and(|name| {
            it.destination == name || it.destination.split('/').skip(2).any(|part| part == name)
        })
    };
    if let Some(index) = only(&is_quoted) {
        return Culprit::Certainly(index);
    }
    if ending.has_other_frames {
        return Culprit::Anybody;
    }
    if let Some(index) = only(&|_| true) {
        return Culprit::Certainly(index);
    }
    // A broker answers SUBSCRIBE before it reads on. The receipt of a SEND can come later.
    let is_subscribe = |it: &Open<'_>| it.kind == Kind::Subscribe && it.sent == Sent::Written;
    if ending.confirms_subscribe && requests.first().is_some_and(is_subscribe) {
        return Culprit::Certainly(0);
    }
    only(&is_subscribe).filter(|_| quoted.is_none()).map_or(Culprit::Anybody, Culprit::Probably)
}

/// Whether the broker would have sent this ERROR whatever the client had asked for.
pub(super) fn is_about_the_broker(error: &Frame) -> bool {
    // What is quoted is a name that the application has chosen.
    let words = summary(error).split('\'').step_by(2).collect::<String>().to_lowercase();
    ABOUT_THE_BROKER.iter().any(|phrase| words.contains(phrase))
}

/// The `message` and the first line of the body.
fn summary(error: &Frame) -> String {
    let line = error.body().split(|byte| *byte == b'\n').next().unwrap_or_default();
    format!("{}\n{}", error.header("message").unwrap_or_default(), String::from_utf8_lossy(line))
}

#[cfg(test)]
mod tests {
    use stomp_proto::Command;

    use super::Fate::{Again, AgainWithStrike as Strike, Rejected, Unknown};
    use super::*;

    /// Requests, circumstances, the body of the ERROR, fates.
    ///
    /// A request is its kind and its queue, then `-` if it was not written, and `!` for each strike. Its
    /// receipt is the name of its queue.
    const TABLE: &[(&str, &str, Option<&str>, &[Fate])] = &[
        ("send:a send:b-", "", None, &[Unknown, Again]),
        ("send:a send:b", "resend", None, &[Strike, Again]),
        ("send:a!!!!!!!! send:b", "resend", None, &[Strike, Again]),
        ("send:a!!!!!!!!! send:b", "resend", None, &[Unknown, Again]),
        ("sub:a! commit:b commit:c-", "resend", None, &[Again, Unknown, Unknown]),
        // The broker stops.
        ("send:a", "", Some("broker is shutting down"), &[Unknown]),
        ("send:a sub:b", "resend", Some("CONNECTION_FORCED - 'shutdown'"), &[Strike, Again]),
        ("send:b", "resend names-b", Some("Broker is being stopped"), &[Strike]),
        ("send:a", "", Some("no queue 'shut down'"), &[Rejected]),
        // The ERROR names a receipt.
        ("send:a send:b sub:c", "names-b others", Some("no"), &[Unknown, Rejected, Again]),
        ("send:a commit:b send:c", "names-b resend", Some("no"), &[Strike, Rejected, Again]),
        ("send:a", "names-b", Some("no"), &[Unknown]),
        // It quotes a name.
        ("send:a send:b", "others", Some("no queue 'b' in vhost 'a'"), &[Unknown, Rejected]),
        ("send:a sub:b", "", Some("'/queue/a' is not valid"), &[Rejected, Again]),
        ("send:a send:a sub:b", "", Some("no queue 'a'"), &[Unknown, Unknown, Strike]),
        // It gives no hint.
        ("send:a send:b-", "resend", Some("no"), &[Rejected, Again]),
        ("send:a-", "", Some("no"), &[Again]),
        ("send:a", "others resend", Some("no"), &[Unknown]),
        ("send:a send:b", "resend", Some("no"), &[Unknown, Unknown]),
        ("send:a sub:b", "resend", Some("no"), &[Unknown, Rejected]),
        ("sub:a sub:b send:c", "confirms resend", Some("no"), &[Rejected, Again, Again]),
        ("sub:a sub:b!", "", Some("no"), &[Strike, Unknown]),
        ("sub:a", "others confirms", Some("no"), &[Strike]),
    ];

    fn open(text: &str) -> Open<'static> {
        let (kind, rest) = text.split_once(':').unwrap();
        let name = rest.trim_end_matches(['-', '!']);
        Open {
            kind: match kind {
                "send" => Kind::Send,
                "sub" => Kind::Subscribe,
                _ => Kind::OfThisSession,
            },
            destination: format!("/queue/{name}").leak(),
            receipt: name.to_owned(),
            sent: if rest.contains('-') { Sent::NotWritten } else { Sent::Written },
            strikes: rest.matches('!').count().try_into().unwrap(),
        }
    }

    #[test]
    fn each_ending_gives_the_fates_of_the_table() {
        for &(requests, circumstances, body, fates) in TABLE {
            let has = |word| circumstances.contains(word);
            let error = body.map(|body| {
                let error = Frame::builder(Command::Error).body(body);
                if has("names-b") { error.header("receipt-id", "b") } else { error }.build()
            });
            let ending = Ending {
                error: error.as_ref(),
                has_other_frames: has("others"),
                confirms_subscribe: has("confirms"),
                resend: if has("resend") { Resend::AtLeastOnce } else { Resend::Never },
            };
            let open: Vec<_> = requests.split(' ').map(open).collect();
            assert_eq!(judge(&open, ending), fates, "{requests}; {circumstances}; {body:?}");
        }
    }
}
