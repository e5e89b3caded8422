//! Checks what an application reads from CONNECT, and what becomes of a reply that repeats it.

use stomp_proto::frame::Header;
use stomp_proto::server::{ConnectEscapes, ConnectFrame};
use stomp_proto::{Command, Frame, Version, VersionSet};

/// The header in which the application repeats the login, as Spring's brokers do.
pub(super) const USER_NAME: &str = "user-name";

/// Negotiates the version as STOMP 1.2, "Protocol Negotiation", describes.
pub(super) fn highest_common(connect: &ConnectFrame, supported: VersionSet) -> Option<Version> {
    let list = connect.header("accept-version").unwrap_or_default();
    let mut offered: Vec<_> = list.split(',').map(|item| item.trim_matches([' ', '\t'])).collect();
    if offered.iter().all(|item| item.is_empty()) {
        offered = vec!["1.0"];
    }
    supported.iter().filter(|version| offered.contains(&version.as_str())).max()
}

/// Checks the values that an application reads before it has authenticated the client.
pub(super) fn check_credentials(connect: &ConnectFrame, escapes: ConnectEscapes) {
    for (name, value) in
        [("host", connect.host()), ("login", connect.login()), ("passcode", connect.passcode())]
    {
        let header = connect.headers().iter().find(|header| header.name() == name);
        let literal = header.map(Header::value);
        let unescaped = literal.as_deref().map(|text| match unescape(text, connect.version()) {
            Some(unescaped) => unescaped.into(),
            None => text.into(),
        });
        assert_eq!(connect.literal(name), literal);
        assert_eq!(connect.unescaped(name), unescaped);
        match escapes {
            ConnectEscapes::Literal => assert_eq!(value, literal),
            ConnectEscapes::Unescape => assert_eq!(value, unescaped),
        }
    }
}

/// Returns `None` if `text` has an escape that `version` does not define.
fn unescape(text: &str, version: Version) -> Option<String> {
    let mut characters = text.chars();
    let mut plain = String::new();
    while let Some(character) = characters.next() {
        plain.push(match character {
            '\\' if version > Version::V1_0 => match characters.next()? {
                'c' => ':',
                'n' => '\n',
                'r' if version == Version::V1_2 => '\r',
                '\\' => '\\',
                _ => return None,
            },
            other => other,
        });
    }
    Some(plain)
}

/// Checks that a client cannot add a header to the reply, or change one, through its login.
pub(super) fn check_reply(reply: &Frame, login: &str) {
    let mut names: Vec<_> = reply.headers().iter().map(Header::name).collect();
    if reply.command() == Command::Connected {
        names.retain(|name| name != "heart-beat");
        assert_eq!(names, ["version", "session", "server", USER_NAME]);
    } else {
        names
            .retain(|name| ![USER_NAME, "content-type", "content-length"].contains(&name.as_ref()));
        assert_eq!(names, ["message"]);
        assert_eq!(reply.body(), login);
    }
    // An ERROR omits a header that it cannot represent.
    assert!(reply.headers().get_all(USER_NAME).all(|value| value == login), "{reply:?}");
}
