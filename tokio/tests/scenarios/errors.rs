//! Replays the ERROR frames of real servers, and checks what each does to a call.

use std::assert_matches;

use futures_util::future::join_all;
use stomp_tokio::{Config, Error, ErrorClass, Profile, Resend, SendError};
use tokio::time::{sleep, timeout};

use crate::peer::{
    ARTEMIS, Connection, Peer, RABBITMQ, assert_pending, config, header, run_until_idle, secs,
    start, start_as, within_a_second,
};

const UNKNOWN: Result<(), SendError> = Err(SendError::Unknown { received: false });

#[derive(Debug)]
struct RecordedError {
    class: &'static str,
    profile: Profile,
    situation: &'static str,
    frame: String,
}

impl RecordedError {
    /// Returns the errors that respond to CONNECT if `at_connect`, and otherwise the rest. Each outage
    /// also appears with the generic profile.
    fn all(at_connect: bool) -> Vec<Self> {
        let mut all = Vec::new();
        for line in include_str!("../data/errors.tsv").lines().filter(|line| !line.starts_with('#'))
        {
            let fields: Vec<_> = line.split('\t').collect();
            let [class, server, situation, frame] = fields.try_into().unwrap();
            let profiles = [
                Profile::RabbitMq,
                Profile::ActiveMq,
                Profile::Artemis,
                Profile::Spring,
                Profile::StompBroker,
            ];
            let profile =
                profiles.into_iter().find(|profile| format!("{profile:?}") == server).unwrap();
            let frame = frame.replace('␊', "\n").replace('␉', "\t") + "\0";
            if class == "outage" {
                all.push(Self {
                    class,
                    profile: Profile::Generic,
                    situation,
                    frame: frame.clone(),
                });
            }
            all.push(Self { class, profile, situation, frame });
        }
        all.retain(|error| error.situation.starts_with("CONNECT") == at_connect);
        assert!(all.len() > 3);
        all
    }

    fn config(&self) -> Config {
        config().profile(self.profile).receipts(true)
    }

    /// Responds to the client's next frame.
    async fn replay(&self, connection: &mut Connection) {
        let request = connection.frame().await;
        let receipt = format!("receipt-id:{}\n", header(&request, "receipt").unwrap());
        connection.write(&self.frame.replace("receipt-id:1\n", &receipt)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_refusal_rejects_a_send_and_anything_else_can_be_resent() {
    for error in RecordedError::all(false) {
        for (resend, unless_refused) in [(Resend::Never, UNKNOWN), (Resend::AtLeastOnce, Ok(()))] {
            let (client, mut peer, mut connection) = start(error.config().resend(resend)).await;
            let receipt = client.send("/queue/unquoted").start().await;
            error.replay(&mut connection).await;
            if error.class == "harmless" {
                assert_eq!(within_a_second(receipt).await, Ok(()));
                assert_eq!((client.state().is_connected(), client.state().sessions), (true, 1));
                continue;
            }
            peer.accept().await.confirm().await;
            let result = within_a_second(receipt).await;
            if matches!(error.class, "refusal" | "temporary") {
                assert_matches!(result, Err(SendError::Rejected { .. }), "{error:?}");
            } else {
                assert_eq!(result, unless_refused, "{error:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn full_disk_ends_only_two_sessions_of_a_client_with_subscriptions() {
    let errors = RecordedError::all(false);
    let find = |text| errors.iter().find(|error| error.frame.contains(text)).unwrap();
    let (full_disk, other_outage) = (find("AMQ229119"), find("AMQ229014"));
    let custom = config().classify_errors(|_| Some(ErrorClass::Outage));
    for (config, error, has_subscription, expected) in [
        (config(), full_disk, true, 2),
        (config(), full_disk, false, 10),
        (config(), other_outage, true, 10),
        (custom, full_disk, true, 10),
    ] {
        let (client, mut peer, mut connection) =
            start_as(config.resend(Resend::AtLeastOnce), ARTEMIS).await;
        let mut jobs = None;
        if has_subscription {
            jobs = Some(connection.confirm_subscribe(client.subscribe("/queue/jobs")).await);
        }
        let receipt = client.send("/queue/results").start().await;
        let mut sessions = 0;
        while connection.frame().await.starts_with("SEND") {
            sessions += 1;
            connection.write(&error.frame).await;
            connection = peer.accept_as(ARTEMIS).await;
            if has_subscription {
                connection.confirm().await;
            }
        }
        assert_eq!(sessions, expected, "{has_subscription} {error:?}");
        assert_eq!(within_a_second(receipt).await, UNKNOWN);
        assert!(jobs.is_none_or(|jobs| jobs.end_reason().is_none()));
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_permanent_refusal_ends_a_resubscription() {
    for error in RecordedError::all(false).iter().filter(|error| error.class != "harmless") {
        let (client, mut peer, mut connection) = start(error.config()).await;
        let jobs = connection.confirm_subscribe(client.subscribe("/queue/unquoted")).await;
        drop(connection);
        for _ in 0..if error.class == "refusal" { 1 } else { 3 } {
            let mut connection = peer.accept().await;
            sleep(secs(30)).await;
            error.replay(&mut connection).await;
        }
        run_until_idle().await;
        assert_eq!(jobs.end_reason().is_some(), error.class == "refusal", "{error:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn wait_for_broker_outlasts_outages_and_temporary_refusals() {
    for error in RecordedError::all(true) {
        let (config, mut peer) = Peer::attach(config().wait_for_broker(true));
        let (result, _) =
            tokio::join!(timeout(secs(5), config.connect()), peer.answer(&error.frame));
        assert_eq!(result.is_ok(), error.class == "refusal", "{error:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscribe_that_causes_an_unrecognized_error_twice_is_rejected() {
    let (client, mut peer, mut connection) = start_as(config(), RABBITMQ).await;
    let (result, ()) = tokio::join!(within_a_second(client.subscribe("/a")), async {
        for _ in 0..2 {
            assert!(connection.frame().await.starts_with("SUBSCRIBE"));
            connection.write("ERROR\nmessage:Processing error\n\n\0").await;
            connection = peer.accept_as(RABBITMQ).await;
        }
    });
    assert_eq!(
        result.unwrap_err().to_string(),
        r#"broker refused the request: "Processing error""#
    );
}

async fn send_answered_by(config: Config, error: &str) -> Result<(), SendError> {
    let (client, _peer, mut connection) = start(config).await;
    let receipt = client.send("/a").start().await;
    connection.frame().await;
    connection.write(error).await;
    within_a_second(receipt).await
}

#[tokio::test(start_paused = true)]
async fn the_applications_classifier_precedes_the_built_in_rules() {
    let config = config().classify_errors(|error| {
        Some(if error.header("code")? == "503" { ErrorClass::Outage } else { ErrorClass::Refusal })
    });
    for (headers, is_unknown) in [
        ("code:503\nmessage:not_found", true),
        ("code:400\nmessage:shutting down", false),
        ("message:shutting down", true),
    ] {
        let result = send_answered_by(config.clone(), &format!("ERROR\n{headers}\n\n\0")).await;
        assert_eq!(result == UNKNOWN, is_unknown, "{headers}");
    }
}

#[tokio::test(start_paused = true)]
async fn error_without_a_message_header_is_reported_by_its_first_line() {
    let error = send_answered_by(config(), "ERROR\n\nACL deny\r\ndetails\0").await.unwrap_err();
    assert_eq!(error.to_string(), "broker refused the message: \"ACL deny\"");
    let explanation = "ACL deny\r\ndetails".to_owned();
    assert_eq!(Error::from(error), Error::Rejected { message: "ACL deny".into(), explanation });
}

#[tokio::test(start_paused = true)]
async fn unsent_message_is_expired_but_unsent_request_times_out() {
    let (config, _peer) = Peer::attach(config());
    let client = config.connect_in_background();
    let error = client.send("/a").expires(secs(1)).await.unwrap_err();
    assert_eq!(Error::from(error), Error::Expired);

    // The request is not polled until the connection task has seen it expire.
    let mut request = client.request("/a", "").timeout(secs(2)).into_future();
    assert_pending(&mut request).await;
    sleep(secs(2)).await;
    assert_eq!(request.await.unwrap_err(), Error::TimedOut);
}

const ARTEMIS_DENIES_ADDRESS: &str =
    "AMQ229032 User guest does not have permission='CREATE_ADDRESS' on address secret";

#[tokio::test(start_paused = true)]
async fn artemis_rejects_only_the_refused_subscribe() {
    let texts = [
        "AMQ339016",
        "AMQ339001",
        ARTEMIS_DENIES_ADDRESS,
        "AMQ229213 User guest does not have permission='CONSUME' for queue b on address b",
        "Invalid selector \"a = = 1\"",
        "Selector cannot be empty",
    ];
    for (text, refused) in texts.into_iter().flat_map(|text| [(text, 0), (text, 1), (text, 2)]) {
        let config = config().resend(Resend::AtLeastOnce);
        let (client, mut peer, mut connection) = start_as(config, ARTEMIS).await;
        let send = client.send("a").start().await;
        let subscribes = ["a", "b", "c"].map(|name| within_a_second(client.subscribe(name)));
        let (results, _connection) = tokio::join!(join_all(subscribes), async {
            assert!(connection.frame().await.starts_with("SEND"));
            for _ in 0..refused {
                connection.confirm().await;
            }
            connection.write(&format!("ERROR\nmessage:{text} 'a' shut down\n\n\0")).await;
            let mut connection = peer.accept_as(ARTEMIS).await;
            for _ in 0..3 {
                connection.confirm().await;
            }
            connection
        });
        for (index, result) in results.iter().enumerate() {
            match result {
                Err(Error::Rejected { .. }) => assert_eq!(index, refused, "{text}"),
                result => assert!(result.is_ok() && index != refused, "{text}: {result:?}"),
            }
        }
        assert_eq!(within_a_second(send).await, Ok(()));
    }
}

/// Artemis uses the same text for a SEND that may not create its address.
#[tokio::test(start_paused = true)]
async fn send_that_artemis_denies_does_not_fail_a_pending_subscribe() {
    for has_receipt in [true, false] {
        let (client, mut peer, mut connection) = start_as(config(), ARTEMIS).await;
        let send = client.send("secret").receipt(has_receipt).start().await;
        let (subscribed, _connection) =
            tokio::join!(within_a_second(client.subscribe("a")), async {
                let frame = connection.frame().await;
                assert!(connection.frame().await.starts_with("SUBSCRIBE"));
                let line = header(&frame, "receipt").map(|id| format!("receipt-id:{id}\n"));
                let line = line.unwrap_or_default();
                connection
                    .write(&format!("ERROR\nmessage:{ARTEMIS_DENIES_ADDRESS}\n{line}\n\0"))
                    .await;
                let mut connection = peer.accept_as(ARTEMIS).await;
                connection.confirm().await;
                connection
            });
        assert!(subscribed.is_ok(), "{subscribed:?}");
        assert_eq!(
            matches!(within_a_second(send).await, Err(SendError::Rejected { .. })),
            has_receipt
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_headers_that_artemis_repeats_do_not_affect_the_outcome() {
    let (client, _peer, mut connection) = start_as(config(), ARTEMIS).await;
    let receipt = client.send("a").start().await;
    client.send("secret").header("note", "'a'").no_receipt().await.unwrap();
    connection.frame().await;
    connection.write("ERROR\nmessage:AMQ339011 note='a'\n\n\0").await;
    assert_eq!(within_a_second(receipt).await, UNKNOWN);

    for phrase in ["shutting down", "already connected", "failed to connect", "it's shut down"] {
        let error = format!("ERROR\nmessage:AMQ339011 note={phrase}\nreceipt-id:1\n\n\0");
        let result = send_answered_by(config().profile(Profile::Artemis), &error).await;
        assert_matches!(result, Err(SendError::Rejected { .. }), "{phrase}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_resubscription_that_artemis_refuses_is_retried_unless_its_selector_is_invalid() {
    for (text, is_retried) in [
        ("AMQ339016 Error creating subscription 1", true),
        (ARTEMIS_DENIES_ADDRESS, true),
        ("AMQ229213 User guest does not have permission='CONSUME' for queue a on address a", true),
        ("Invalid selector \"a = = 1\"", false),
    ] {
        let (client, mut peer, mut connection) = start_as(config(), ARTEMIS).await;
        let jobs = connection.confirm_subscribe(client.subscribe("a")).await;
        drop(connection);
        let mut connection = peer.accept_as(ARTEMIS).await;
        connection.frame().await;
        connection.write(&format!("ERROR\nmessage:{text}\n\n\0")).await;
        let mut connection = peer.accept_as(ARTEMIS).await;
        sleep(secs(30)).await;
        assert_eq!(connection.confirm().await.starts_with("SUBSCRIBE"), is_retried, "{text}");
        assert_eq!(jobs.end_reason().is_none(), is_retried, "{text}");
    }
}

/// RabbitMQ's ERROR has no `receipt-id`.
#[tokio::test(start_paused = true)]
async fn error_without_receipt_id_rejects_the_only_request_or_subscribe() {
    let (client, mut peer, mut connection) = start(config().resend(Resend::AtLeastOnce)).await;
    let receipt = client.send("/nowhere").start().await;
    connection.frame().await;
    connection.write("ERROR\nmessage:no\n\nsuch place\0").await;
    let (message, explanation) = ("no".to_owned(), "such place".to_owned());
    assert_eq!(within_a_second(receipt).await, Err(SendError::Rejected { message, explanation }));

    let mut connection = peer.accept().await;
    let (one, other) = (client.send("/a").start().await, client.send("/b").start().await);
    let (subscribed, ()) = tokio::join!(within_a_second(client.subscribe("/nowhere")), async {
        for _ in 0..3 {
            connection.frame().await;
        }
        connection.write("ERROR\nmessage:no\n\n\0").await;
        // One of the messages may have been the cause, so only a second refusal counts.
        let mut connection = peer.accept().await;
        assert!(connection.frame().await.starts_with("SUBSCRIBE"));
        connection.write("ERROR\nmessage:no\n\n\0").await;
    });
    assert_eq!((within_a_second(one).await, within_a_second(other).await), (UNKNOWN, UNKNOWN));
    assert_eq!(
        subscribed.unwrap_err(),
        Error::Rejected { message: "no".to_owned(), explanation: String::new() }
    );

    let mut connection = peer.accept().await;
    let (result, frame) = connection.confirm_call(client.send("/c")).await;
    assert_eq!((result, header(&frame, "destination")), (Ok(()), Some("/c")), "nothing is resent");
}

#[tokio::test(start_paused = true)]
async fn reply_to_a_departed_requester_does_not_fail_its_transaction() {
    let errors = RecordedError::all(false);
    let error = errors.iter().find(|error| error.class == "harmless").unwrap();
    let (client, _peer, mut connection) = start(error.config()).await;
    let transaction = client.begin().await.unwrap();
    connection.frame().await;
    transaction.send("/remote-temp-queue/ID:gone:1").await.unwrap();
    error.replay(&mut connection).await;
    let (result, frame) = connection.confirm_call(transaction.commit()).await;
    assert!(result.is_ok() && frame.starts_with("COMMIT"), "{result:?} {frame}");
}
