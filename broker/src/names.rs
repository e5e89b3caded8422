//! Generates names for queues, sessions and messages.

use stomp_proto::destination::Unnamed;
use uuid::Uuid;

/// Returns a name for a queue that the client did not name.
pub(crate) fn queue(unnamed: Unnamed<'_>) -> String {
    match unnamed {
        Unnamed::Subscription => format!("stomp-subscription-{}", Uuid::new_v4().simple()),
        // Quoting keeps the name unambiguous when a part contains a dash. RabbitMQ stores the
        // backlog under this name, so the format and its escapes must never change.
        Unnamed::Durable { exchange, key, id } => {
            format!("stomp-durable-{}-{}-{}", quoted(exchange), quoted(key), quoted(id))
        }
        Unnamed::TempQueue(_) => format!("stomp.gen-{}", Uuid::new_v4().simple()),
    }
}

/// Quotes a part of a name. `{:?}` would escape other characters in each release of Rust.
fn quoted(part: &str) -> String {
    const BOUNDS: &[u32] = &include!("escaped.in");
    let mut quoted = String::from('"');
    for character in part.chars() {
        let is_escaped = BOUNDS.partition_point(|bound| *bound <= character.into()) % 2 == 0;
        match character {
            '\0' => quoted.push_str("\\0"),
            _ if is_escaped => quoted.extend(character.escape_default()),
            _ => quoted.push(character),
        }
    }
    quoted + "\""
}

/// Generates a session name.
pub(crate) fn session() -> String {
    format!("session-{}", Uuid::new_v4().simple())
}

/// Generates a random UUID for the `ack` header.
pub(crate) fn ack_id() -> String {
    Uuid::new_v4().to_string()
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;

    /// The checksum is that of `format!("{all:?}")` in Rust 1.95.
    #[test]
    fn every_code_point_keeps_its_stored_spelling() {
        let all: String = (char::MIN..=char::MAX).collect();
        let checksum = Sha256::digest(quoted(&all));
        let checksum: Vec<_> = checksum.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            checksum.concat(),
            "29e7370e7288dc467d47b81d2b5c9740d2b48fd6b0903ea9786495ba18a04a32"
        );
    }

    #[test]
    fn durable_names_are_stable_and_others_unique() {
        let durable = |exchange, key, id| queue(Unnamed::Durable { exchange, key, id });
        assert_eq!(durable("amq.topic", "a", "b"), durable("amq.topic", "a", "b"));
        assert_ne!(durable("amq.topic", "a-b", "c"), durable("amq.topic", "a", "b-c"));
        assert_ne!(durable("x", "\"-\"", "c"), durable("x", "", "\"-c"));
        assert_ne!(queue(Unnamed::Subscription), queue(Unnamed::Subscription));
        assert_ne!(queue(Unnamed::TempQueue("a")), queue(Unnamed::TempQueue("a")));
        assert_ne!(session(), session());
    }

    /// If a name changes, an upgrade leaves that subscription's backlog in the old queue.
    #[test]
    fn durable_names_keep_their_stored_spelling() {
        let durable = |exchange, key, id| queue(Unnamed::Durable { exchange, key, id });
        let cases = [
            ("", r#""""#),
            ("news.*-#", r#""news.*-#""#),
            ("say \"hi\"", r#""say \"hi\"""#),
            ("CORP\\bob", r#""CORP\\bob""#),
            ("o'brien", r#""o'brien""#),
            ("Zürich café", r#""Zürich café""#),
            ("注文", r#""注文""#),
            // A combining accent, a zero-width space and control characters.
            ("cafe\u{301}", r#""cafe\u{301}""#),
            ("a\u{200b}b", r#""a\u{200b}b""#),
            // Rust 1.91 escapes the first, and a release after 1.95 may not escape the second.
            ("\u{1faea}\u{1faeb}", "\"\u{1faea}\\u{1faeb}\""),
            ("a\t\r\n\u{7f}b", r#""a\t\r\n\u{7f}b""#),
        ];
        for (part, stored) in cases {
            assert_eq!(durable(part, "k", "i"), format!(r#"stomp-durable-{stored}-"k"-"i""#));
            assert_eq!(durable("e", part, "i"), format!(r#"stomp-durable-"e"-{stored}-"i""#));
            assert_eq!(durable("e", "k", part), format!(r#"stomp-durable-"e"-"k"-{stored}"#));
        }
    }
}
