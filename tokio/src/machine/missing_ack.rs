//! Decides whether a MESSAGE may lack the headers of an acknowledgement. The core accepts every such
//! frame, because the answer depends on how the application has subscribed.

use stomp_proto::client::{Deviation, Message, Tolerance};
use stomp_proto::{Command, ProtocolError, Version};

use super::Machine;
use super::call::Key;
use crate::profile::Acking;

impl Machine {
    /// Fails if the application has asked for acknowledgements, and the message lacks a header that
    /// they need. Without a chosen mode, it may as well be a server that knows only `auto`.
    pub(super) fn check_missing_ack(
        &self,
        key: Key,
        message: &Message,
    ) -> Result<(), ProtocolError> {
        if !message.deviations().any(|deviation| deviation == Deviation::MissingAck) {
            return Ok(());
        }
        let (Some(session), Some(subscription)) =
            (self.connection.session(), self.subscriptions.get(key))
        else {
            return Ok(());
        };
        let is_default = subscription.options.acking == Acking::Required;
        let ends_browsing = message.header("browser").as_deref() == Some("end")
            && self.settings.leniency.browser_end_without_ack == Tolerance::Accept;
        if is_default || ends_browsing || session.peer.endpoint().omits_ack_header {
            return Ok(());
        }
        let name = match session.protocol.version() {
            Some(Version::V1_2) => "ack",
            _ if message.header("message-id").is_none() => "message-id",
            _ => "subscription",
        };
        Err(ProtocolError::MissingHeader { command: Command::Message, name })
    }
}
