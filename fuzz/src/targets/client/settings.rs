//! The client's configuration, and the checks of what each setting does.

use core::fmt::Write;
use core::time::Duration;

use stomp_proto::client::{
    ConnectCommand, Connected, Deviation, Leniency, Message, VersionMismatch,
};
use stomp_proto::codec::Limits;
use stomp_proto::{ClientConfig, Frame, HeartBeat, ProtocolError, Version, VersionSet};
use stomp_test::choices::Choices;

use super::super::rules::bits;

pub(super) const PASSCODE: &str = "secret";
pub(super) const RECEIPT_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq)]
enum Strictness {
    Lenient,
    /// `Leniency::STRICT`, which still keeps malformed lines.
    StrictLeniency,
    Strict,
}

#[expect(clippy::struct_excessive_bools, reason = "the settings are independent")]
pub(super) struct Settings {
    versions: VersionSet,
    subprotocol: Option<Version>,
    has_small_limits: bool,
    strictness: Strictness,
    accepts_missing_ack: bool,
    uses_stomp_command: bool,
    escapes_connect: bool,
    allows_mismatch: bool,
    /// Whether one subscription has a header that only STOMP 1.2 can represent.
    pub(super) subscribes_with_cr: bool,
}

impl Settings {
    pub(super) fn choose(switches: u8, choices: &mut Choices<'_>) -> Self {
        let [
            has_subprotocol,
            accepts_missing_ack,
            uses_stomp_command,
            escapes_connect,
            allows_mismatch,
            subscribes_with_cr,
        ] = bits(switches);
        let versions =
            choices.option(3).map_or(VersionSet::ALL, |index| Version::ALL[index].into());
        Self {
            versions,
            subprotocol: if has_subprotocol { versions.highest() } else { None },
            has_small_limits: choices.flip(),
            strictness: match choices.below(8) {
                3 => Strictness::StrictLeniency,
                7 => Strictness::Strict,
                _ => Strictness::Lenient,
            },
            accepts_missing_ack,
            uses_stomp_command,
            escapes_connect,
            allows_mismatch,
            subscribes_with_cr,
        }
    }

    pub(super) fn config(&self) -> ClientConfig {
        let mut config = ClientConfig::new("broker")
            .login("user")
            .passcode(PASSCODE)
            .heart_beat(HeartBeat { outgoing: 1000, incoming: 1000 })
            .versions(self.versions)
            .subprotocol(self.subprotocol)
            .receipt_timeout(RECEIPT_TIMEOUT);
        if self.has_small_limits {
            config = config.limits(Limits {
                max_head_len: 200,
                max_connect_head_len: 100,
                max_body_len: 50,
                max_inbox_len: 300,
                max_outbox_len: 400,
                ..Limits::CLIENT
            });
        }
        if self.accepts_missing_ack {
            config = config.accept_missing_ack();
        }
        if self.uses_stomp_command {
            config = config.connect_command(ConnectCommand::Stomp);
        }
        if self.escapes_connect {
            config = config.escape_connect().header("a", "b:\\\n");
        }
        if self.allows_mismatch {
            config = config.version_mismatch(VersionMismatch::Allowed);
        }
        match self.strictness {
            Strictness::Lenient => config,
            Strictness::StrictLeniency => config.leniency(Leniency::STRICT),
            Strictness::Strict => config.strict(),
        }
    }

    fn offered(&self) -> VersionSet {
        self.subprotocol.map_or(self.versions, VersionSet::from)
    }

    /// Checks the first frame that the client wrote. The decoder does not unescape it.
    pub(super) fn check_connect(&self, frame: &Frame) {
        let mut written = format!("{}\n", frame.command());
        for header in frame.headers() {
            writeln!(written, "{}:{}", header.name(), header.value()).unwrap();
        }
        let command = if self.uses_stomp_command { "STOMP" } else { "CONNECT" };
        let versions: Vec<_> = self.offered().iter().map(Version::as_str).collect();
        let versions = versions.join(",");
        let host = if versions == "1.0" { "" } else { "host:broker\n" };
        let escaped = if self.escapes_connect { "a:b\\c\\\\\\n\n" } else { "" };
        let expected = format!(
            "{command}\naccept-version:{versions}\n{host}login:user\npasscode:{PASSCODE}\n\
             heart-beat:1000,1000\n{escaped}"
        );
        assert_eq!(written, expected);
    }

    pub(super) fn check_connected(&self, connected: &Connected) {
        let version = connected.version();
        assert_eq!(connected.header("version").unwrap_or("1.0".into()), version.as_str());
        assert!(self.allows_mismatch || self.offered().contains(version));
        let has_body = !connected.body().is_empty();
        let is_deviation = connected.deviations().any(|found| found == Deviation::ConnectedBody);
        assert_eq!(is_deviation, has_body && version > Version::V1_0);
        assert!(self.strictness == Strictness::Lenient || !is_deviation);
        assert!(connected.as_frame().body().is_empty());
        assert!(!has_body || connected.header("content-length").is_none());
        assert!(connected.headers().into_iter().eq(connected.headers().iter()));
        assert_eq!(connected.session(), connected.header("session"));
        assert_eq!(connected.server(), connected.header("server"));
    }

    /// Checks that a message reports exactly the headers that it lacks, and that it may lack them.
    pub(super) fn check_message(&self, message: &Message, version: Version) {
        let malformed = message.as_frame().malformed_headers().count();
        assert!(self.strictness != Strictness::Strict || malformed == 0);
        assert_eq!(message.destination(), message.header("destination").unwrap_or_default());
        assert_eq!(message.message_id(), message.header("message-id").unwrap_or_default());

        let reports = |deviation| message.deviations().any(|found| found == deviation);
        for (deviation, name, is_required) in [
            (Deviation::MissingDestination, "destination", true),
            (Deviation::MissingMessageId, "message-id", true),
            (Deviation::MissingSubscription, "subscription", version > Version::V1_0),
        ] {
            let is_missing = is_required && message.header(name).is_none();
            assert_eq!(reports(deviation), is_missing, "{deviation}");
            assert!(self.strictness == Strictness::Lenient || !is_missing, "{deviation}");
        }
        if reports(Deviation::MissingAck) {
            let ends_browsing = message.header("browser").as_deref() == Some("end");
            assert!(self.accepts_missing_ack || ends_browsing);
            assert_eq!(message.token(), None);
        }
    }

    /// Checks that the session did not end because of something that the settings allow.
    pub(super) fn check_violation(&self, error: &ProtocolError) {
        match error {
            ProtocolError::MissingHeader { name: "ack", .. } => assert!(!self.accepts_missing_ack),
            ProtocolError::SubprotocolMismatch { subprotocol, version } => {
                assert_eq!(Some(*subprotocol), self.subprotocol);
                assert!(subprotocol != version && !self.allows_mismatch);
            }
            ProtocolError::VersionNotOffered(text) => {
                let allowed = if self.allows_mismatch { VersionSet::ALL } else { self.offered() };
                assert!(allowed.iter().all(|version| version.as_str() != text.as_str()));
            }
            _ => {}
        }
    }
}
