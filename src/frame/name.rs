//! The header names that the protocol texts define.

use super::command::Command;

/// `accept-version`, in CONNECT: the versions the client speaks.
pub const ACCEPT_VERSION: &str = "accept-version";
/// `ack`: in SUBSCRIBE the acknowledgement mode, in a 1.2 MESSAGE the id for its ACK.
pub const ACK: &str = "ack";
/// `content-length`: the number of bytes of the body.
pub const CONTENT_LENGTH: &str = "content-length";
/// `content-type`: the MIME type of the body.
pub const CONTENT_TYPE: &str = "content-type";
/// `destination`: where a message is sent to, or comes from.
pub const DESTINATION: &str = "destination";
/// `heart-beat`: the intervals in milliseconds that the sender of the header offers and wants.
pub const HEART_BEAT: &str = "heart-beat";
/// `host`, in CONNECT: the virtual host.
pub const HOST: &str = "host";
/// `id`: of a subscription; in a 1.2 ACK or NACK the `ack` value of the message.
pub const ID: &str = "id";
/// `login`, in CONNECT: the user.
pub const LOGIN: &str = "login";
/// `message`, in ERROR: a short description.
pub const MESSAGE: &str = "message";
/// `message-id`: the id of a message.
pub const MESSAGE_ID: &str = "message-id";
/// `passcode`, in CONNECT: the password.
pub const PASSCODE: &str = "passcode";
/// `receipt`: asks for a RECEIPT.
pub const RECEIPT: &str = "receipt";
/// `receipt-id`: the `receipt` value of the frame that is confirmed.
pub const RECEIPT_ID: &str = "receipt-id";
/// `selector`, in SUBSCRIBE: filters messages, if the broker supports it.
pub const SELECTOR: &str = "selector";
/// `server`, in CONNECTED: name and version of the server software.
pub const SERVER: &str = "server";
/// `session`, in CONNECTED: the id of the session.
pub const SESSION: &str = "session";
/// `subscription`: the id of the subscription that a MESSAGE belongs to.
pub const SUBSCRIPTION: &str = "subscription";
/// `transaction`: the id of the transaction that a frame belongs to.
pub const TRANSACTION: &str = "transaction";
/// `version`: in CONNECTED the negotiated version, in ERROR the versions that the server supports.
pub const VERSION: &str = "version";

/// All header names that the protocol texts define.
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

/// Whether a session decides about this header of a frame that it writes, so that the application cannot
/// add it.
#[inline(always)]
#[expect(clippy::inline_always, reason = "with a known command only a few lengths are compared")]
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
        // Also those of the SEND that it comes from: they belong to the session of the sender.
        Command::Message => &[SUBSCRIPTION, MESSAGE_ID, ACK, DESTINATION, TRANSACTION, RECEIPT],
        Command::Receipt => &[RECEIPT_ID],
        Command::Error => &[RECEIPT_ID, MESSAGE, CONTENT_TYPE],
    };
    // Also on a frame without a body: a peer may read a body of that length (STOMP 1.2, "Body").
    name == CONTENT_LENGTH.as_bytes() || owned.iter().any(|owned| owned.as_bytes() == name)
}

/// Whether a header of a SEND or MESSAGE belongs to its session, so that a relay leaves it out.
#[inline]
pub(crate) fn is_of_session(name: &[u8]) -> bool {
    is_owned(Command::Message, name)
}

/// Whether a header is a credential, which `Debug` hides. Case, and blanks around the name, are ignored.
pub(crate) fn is_secret(name: &str) -> bool {
    const SECRETS: [&str; 3] = [LOGIN, PASSCODE, "authorization"];
    SECRETS.iter().any(|secret| name.trim().eq_ignore_ascii_case(secret))
}
