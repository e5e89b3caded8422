//! Constants for the header names in the STOMP specification.

use super::command::Command;

/// The `accept-version` header of CONNECT, which lists the versions that the client supports.
pub const ACCEPT_VERSION: &str = "accept-version";
/// The `ack` header: the acknowledgement mode in SUBSCRIBE, or the id to acknowledge in a STOMP 1.2
/// MESSAGE.
pub const ACK: &str = "ack";
/// The `content-length` header, which gives the length of the body in bytes.
pub const CONTENT_LENGTH: &str = "content-length";
/// The `content-type` header, which gives the MIME type of the body.
pub const CONTENT_TYPE: &str = "content-type";
/// The `destination` header, which names a queue or topic.
pub const DESTINATION: &str = "destination";
/// The `heart-beat` header, which gives the sender's outgoing and incoming intervals in
/// milliseconds.
pub const HEART_BEAT: &str = "heart-beat";
/// The `host` header of CONNECT, which selects the virtual host.
pub const HOST: &str = "host";
/// The `id` header: a subscription id, or the message's `ack` value in a STOMP 1.2 ACK or NACK.
pub const ID: &str = "id";
/// The `login` header of CONNECT, which carries the user name.
pub const LOGIN: &str = "login";
/// The `message` header of ERROR, which summarises the error.
pub const MESSAGE: &str = "message";
/// The `message-id` header, which identifies a message.
pub const MESSAGE_ID: &str = "message-id";
/// The `passcode` header of CONNECT, which carries the password.
pub const PASSCODE: &str = "passcode";
/// The `receipt` header, which asks the server to confirm a frame with a RECEIPT.
pub const RECEIPT: &str = "receipt";
/// The `receipt-id` header of RECEIPT and ERROR, which echoes the request's `receipt` value.
pub const RECEIPT_ID: &str = "receipt-id";
/// The `selector` header of SUBSCRIBE, which filters messages on brokers that support it.
pub const SELECTOR: &str = "selector";
/// The `server` header of CONNECTED, which gives the server's name and version.
pub const SERVER: &str = "server";
/// The `session` header of CONNECTED, which identifies the session.
pub const SESSION: &str = "session";
/// The `subscription` header, which identifies the subscription that a message belongs to.
pub const SUBSCRIPTION: &str = "subscription";
/// The `transaction` header, which identifies the transaction that a frame belongs to.
pub const TRANSACTION: &str = "transaction";
/// The `version` header: the negotiated version in CONNECTED, or the supported versions in ERROR.
pub const VERSION: &str = "version";

/// All header names in the specification.
pub(crate) const DEFINED: [&str; 20] = [
    ACCEPT_VERSION,
    ACK,
    CONTENT_LENGTH,
    CONTENT_TYPE,
    DESTINATION,
    HEART_BEAT,
    HOST,
    ID,
    LOGIN,
    MESSAGE,
    MESSAGE_ID,
    PASSCODE,
    RECEIPT,
    RECEIPT_ID,
    SELECTOR,
    SERVER,
    SESSION,
    SUBSCRIPTION,
    TRANSACTION,
    VERSION,
];

/// Returns `true` if the session writes this header itself, so the application must not add it.
#[inline]
pub(crate) fn is_owned(command: Command, name: &[u8]) -> bool {
    let owned: &[&str] = match command {
        Command::Connect | Command::Stomp => {
            &[ACCEPT_VERSION, HOST, LOGIN, PASSCODE, HEART_BEAT, RECEIPT]
        }
        Command::Send => &[DESTINATION, TRANSACTION, RECEIPT],
        Command::Subscribe => &[ID, DESTINATION, ACK, RECEIPT],
        Command::Unsubscribe => &[ID, RECEIPT],
        Command::Ack | Command::Nack => &[ID, SUBSCRIPTION, MESSAGE_ID, TRANSACTION, RECEIPT],
        Command::Begin | Command::Commit | Command::Abort => &[TRANSACTION, RECEIPT],
        Command::Disconnect => &[RECEIPT],
        Command::Connected => &[VERSION, SESSION, SERVER, HEART_BEAT],
        // `transaction` and `receipt` come from a relayed SEND, and only apply to the sender's
        // session.
        Command::Message => &[SUBSCRIPTION, MESSAGE_ID, ACK, DESTINATION, TRANSACTION, RECEIPT],
        Command::Receipt => &[RECEIPT_ID],
        Command::Error => &[RECEIPT_ID, MESSAGE, CONTENT_TYPE],
    };
    // `content-length` is reserved even on a frame without a body, because a peer might read a body
    // of that length (STOMP 1.2, "Body").
    name == CONTENT_LENGTH.as_bytes() || owned.iter().any(|owned| owned.as_bytes() == name)
}

/// Returns `true` if a SEND or MESSAGE header is specific to one session and must not be relayed.
#[inline]
pub(crate) fn is_session_specific(name: &[u8]) -> bool {
    is_owned(Command::Message, name)
}

/// Returns `true` if `Debug` must redact this header. Ignores case and surrounding whitespace.
pub(crate) fn is_secret(name: &str) -> bool {
    const SECRETS: [&str; 3] = [LOGIN, PASSCODE, "authorization"];
    SECRETS.iter().any(|secret| name.trim().eq_ignore_ascii_case(secret))
}

/// Returns `true` if `Debug` must redact this header in a frame with this command. Any custom header
/// of the handshake can be a token.
pub(super) fn is_secret_in(command: Option<Command>, name: &str) -> bool {
    let is_handshake =
        matches!(command, Some(Command::Connect | Command::Stomp | Command::Connected));
    is_secret(name) || (is_handshake && !DEFINED.contains(&name))
}
