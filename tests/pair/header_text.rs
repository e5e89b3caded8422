//! Arbitrary text in any header: whatever one end accepts, the other end reads unchanged.

use proptest::prelude::*;

use crate::prelude::*;
use crate::properties::cases;

/// Includes every character that some version cannot carry.
const TEXT: &str = "[a :\\\\\n\r\t\0é€]{0,6}";

/// Whether the session itself added this header. Generated names have no letters other than `a`.
fn is_session_header(name: &str) -> bool {
    name.contains(|letter| matches!(letter, 'b'..='z'))
}

fn chunkings() -> impl Strategy<Value = Chunking> {
    prop::sample::select(CHUNKINGS.to_vec())
}

fn versions() -> impl Strategy<Value = Version> {
    prop::sample::select(Version::ALL.to_vec())
}

fn sets() -> impl Strategy<Value = VersionSet> {
    let versions = prop::sample::subsequence(Version::ALL.to_vec(), 1..=3);
    versions.prop_map(|versions| versions.into_iter().collect())
}

type Headers = Vec<(String, String)>;

fn headers() -> impl Strategy<Value = Headers> {
    prop::collection::vec((TEXT, TEXT), 0..6)
}

proptest! {
    #![proptest_config(cases(400))]

    #[test]
    fn sent_headers_and_body_arrive_unchanged(
        version in versions(),
        chunking in chunkings(),
        headers in headers(),
        body in prop::collection::vec(any::<u8>(), 0..100),
    ) {
        let mut pair = Setup::new(version, chunking).connected();
        pair.subscribe("/q", AckMode::Auto);
        let body = Bytes::from(body);
        // Keep only the headers that a trial client accepts.
        let mut request = SendRequest::new("/q").body(body.clone());
        let mut sent = Headers::new();
        for (name, value) in &headers {
            let more = request.clone().header(name, value);
            let mut trial = Setup::new(version, Chunking::Whole).connected();
            if trial.client.send(&more).is_ok() {
                request = more;
                sent.push((name.clone(), value.clone()));
            }
        }
        pair.client.send(&request).unwrap();
        pair.drive();
        let message = pair.app.messages.first().expect("delivered");
        prop_assert_eq!(message.body(), &body);
        let mut received = describe::headers(message.headers());
        received.retain(|(name, _)| !is_session_header(name));
        prop_assert_eq!(received, sent);
        prop_assert_eq!(pair.broker.log.dropped_headers, 0);
    }

    #[test]
    fn delivery_loses_only_unrepresentable_headers(
        version in versions(),
        chunking in chunkings(),
        destination in TEXT,
        id in TEXT,
        headers in headers(),
    ) {
        let mut pair = Setup::new(version, chunking).connected();
        pair.subscribe("/q", AckMode::ClientIndividual);
        pair.drive();
        let mut delivery =
            Delivery::builder(destination.clone()).message_id(&id).ack_id(&id).body("x");
        for (name, value) in &headers {
            delivery = delivery.header(name, value);
        }
        if pair.broker.deliver(&mut pair.server, 0, &delivery.build(), 1).is_err() {
            return Ok(());
        }
        pair.drive();
        let message = pair.app.messages.first().expect("delivered");
        prop_assert_eq!(message.destination(), destination);
        prop_assert_eq!(message.message_id(), &*id);
        let mut received = describe::headers(message.headers());
        received.retain(|(name, _)| !is_session_header(name));
        prop_assert_eq!(received.len() + pair.broker.log.dropped_headers, headers.len());
        let mut left = headers.iter();
        prop_assert!(received.iter().all(|header| left.any(|given| given == header)), "order");
        // The ACK must identify the delivery, whatever its ids are.
        let token = message.token().expect("to be acknowledged");
        pair.client.ack(&token).unwrap();
        pair.drive();
        prop_assert_eq!(pair.broker.events().pop().unwrap(), "ACK #0 [1]");
    }

    #[test]
    fn receipt_and_error_texts_survive_encoding(
        version in versions(),
        chunking in chunkings(),
        receipt in TEXT,
        message in TEXT,
        explanation in TEXT,
        is_early in any::<bool>(),
    ) {
        let mut setup = Setup::new(version, chunking);
        if is_early {
            // Before CONNECTED, the client does not know which version's escapes apply.
            setup.client = ClientConfig::new("h");
            setup.server = setup.server.versions(version);
        }
        let mut pair = setup.start();
        pair.broker.answers = if is_early { Answers::Later } else { Answers::AtOnce };
        pair.drive();
        let frame = Frame::builder(Command::Send).header("destination", "/q");
        if pair.client.send_frame(&frame.header("receipt", &receipt).build()).is_ok() {
            pair.drive();
            let event = pair.app.events().pop().unwrap();
            prop_assert_eq!(event, format!("RECEIPT {receipt}, unknown"));
        }
        let failure = ErrorResponse::new(&message).explanation(&explanation);
        pair.server.fail(None::<Responder>, &failure);
        pair.drive();
        let Some(CloseReason::Error { frame, receipt: None, .. }) = &pair.app.closed else {
            return Err(TestCaseError::fail(format!("{:?}", pair.app.closed)));
        };
        prop_assert_eq!(frame.body(), explanation.as_bytes());
        let is_replaced = |c: char| c.is_control() || (is_early && matches!(c, ':' | '\\'));
        let line = message.replace(is_replaced, " ");
        prop_assert_eq!(frame.header("message").unwrap(), line.trim_start_matches(' '));
    }

    #[test]
    fn compatible_configurations_connect(
        ours in (sets(), prop::option::of(versions())),
        theirs in (sets(), prop::option::of(versions())),
        chunking in chunkings(),
        has_stomp in any::<bool>(),
        login in TEXT,
        session in TEXT,
        extra in (TEXT, TEXT),
    ) {
        let common = |version: &Version| {
            let offers = |(set, subprotocol): (VersionSet, Option<Version>)| {
                set.contains(*version) && subprotocol.is_none_or(|subprotocol| subprotocol == *version)
            };
            offers(ours) && offers(theirs)
        };
        let common = Version::ALL.into_iter().rfind(common);
        let mut setup = Setup::new(common.unwrap_or(V1_0), chunking);
        setup.client = ClientConfig::new("h").versions(ours.0).subprotocol(ours.1).login(&login);
        let command = if has_stomp { "STOMP" } else { "CONNECT" };
        if has_stomp {
            setup.client = setup.client.connect_command(ConnectCommand::Stomp);
        }
        setup.server = setup.server.versions(theirs.0);
        setup.server = setup.server.subprotocol(theirs.1);
        setup = setup.dialect(server::Dialect { subprotocol_mismatch: Tolerance::Refuse, ..server::Dialect::LENIENT });
        setup.accept = ConnectResponse::new(&session).header(&extra.0, &extra.1);
        if Client::new(setup.client.clone(), ms(0)).is_err() {
            return Ok(());
        }
        let mut pair = setup.start();
        pair.broker.answers = Answers::Later;
        pair.drive();
        let Some(version) = common else {
            prop_assert_eq!(pair.app.events(), ["CLOSED by ERROR: unsupported version"]);
            return Ok(());
        };
        prop_assert_eq!(pair.broker.events(), [format!("{command} {version}")]);
        let client = pair.broker.client.take().unwrap();
        let is_1_0 = version == V1_0;
        let trimmed = login.trim_start_matches([' ', '\t']);
        prop_assert_eq!(client.login().unwrap(), if is_1_0 { trimmed } else { &login });
        if pair.broker.try_confirm(&mut pair.server, 0) {
            pair.drive();
            prop_assert_eq!(pair.app.events(), [format!("CONNECTED {version}")]);
            let connected = pair.app.connected.take().unwrap();
            prop_assert_eq!(connected.session().unwrap(), session);
            prop_assert_eq!(connected.headers().get(&extra.0).unwrap(), extra.1);
        }
        prop_assert!(!pair.client_driver.is_finished() && !pair.server_driver.is_finished());
    }
}
