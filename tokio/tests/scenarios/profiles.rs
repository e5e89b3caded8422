//! How the client identifies a server and adapts to it.

use stomp_tokio::proto::{HeartBeatPolicy, HeartBeatTiming};
use stomp_tokio::testing::Broker;
use stomp_tokio::{AckMode, Config, HeartBeat, Profile};
use tokio::time::sleep;

use crate::acknowledgements::{confirm_all, three_jobs};
use crate::logs::warnings;
use crate::peer::{
    ACTIVEMQ, ARTEMIS, RABBITMQ, assert_pending, config, header, run_until_idle, secs, start,
    start_as, within_a_second,
};

/// RabbitMQ without a `server` header, which the client recognizes by its session id.
const UNNAMED_RABBITMQ: &str = "session:session-IK_vy9PkViGvLnLxBwLA-A\n";

#[tokio::test(start_paused = true)]
async fn each_connected_frame_is_reported_and_selects_the_profile() {
    let (client, mut peer, mut connection) = start(config()).await;
    for (headers, profile) in [
        (RABBITMQ, Profile::RabbitMq),
        (UNNAMED_RABBITMQ, Profile::RabbitMq),
        ("session:session-1\n", Profile::Generic),
        (ACTIVEMQ, Profile::ActiveMq),
        (ARTEMIS, Profile::Artemis),
        ("server:stomp-broker/0.1.0\n", Profile::StompBroker),
        ("server:other\n", Profile::Generic),
        ("user-name:alice\n", Profile::Generic),
    ] {
        drop(connection);
        connection = peer.accept_as(headers).await;
        run_until_idle().await;
        let (state, (name, value)) = (client.state(), headers.trim().split_once(':').unwrap());
        assert_eq!(
            (state.profile, state.connected_header(name).as_deref()),
            (profile, Some(value))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn rabbitmq_gets_no_subscribe_for_replies_even_without_a_server_header() {
    for (config, headers, command) in [
        (config(), UNNAMED_RABBITMQ, "SEND"),
        (config().profile(Profile::RabbitMq), "", "SEND"),
        (config().profile(Profile::Generic), RABBITMQ, "SUBSCRIBE"),
    ] {
        let (client, _peer, mut connection) = start_as(config, headers).await;
        assert_pending(client.request("/queue/a", "")).await;
        assert!(connection.frame().await.starts_with(command));
    }
}

#[tokio::test(start_paused = true)]
async fn spring_needs_neither_receipts_nor_ack_headers() {
    let (client, mut peer, connection) = start(config().profile(Profile::Spring)).await;
    let mut jobs = within_a_second(client.subscribe("/a").ack_mode(AckMode::Client)).await.unwrap();
    drop(connection);
    let mut connection = peer.accept().await;
    connection.write("MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/a\n\n\0").await;
    within_a_second(jobs.recv()).await.unwrap().ack().await.unwrap();
    within_a_second(client.send("/app/a")).await.unwrap();
    let transaction = client.begin().await.unwrap();
    transaction.send("/a").await.unwrap();
    within_a_second(transaction.commit()).await.unwrap();
    within_a_second(jobs.unsubscribe()).await.unwrap();
    for command in ["SUBSCRIBE", "SEND", "BEGIN", "SEND", "COMMIT", "UNSUBSCRIBE"] {
        let frame = connection.frame().await;
        assert!(frame.starts_with(command) && header(&frame, "receipt").is_none(), "{frame}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_overrides_the_receipt_setting_which_overrides_the_profile() {
    let spring = config().profile(Profile::Spring);
    let (client, _peer, _connection) = start(spring.clone()).await;
    assert_pending(client.send("/a").receipt(true)).await;
    assert_pending(client.subscribe("/a").receipt(true)).await;

    let (client, _peer, _connection) = start(spring.receipts(true)).await;
    assert_pending(client.send("/a")).await;
    within_a_second(client.send("/a").receipt(false)).await.unwrap();
    within_a_second(client.subscribe("/a").receipt(false)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_busy_client_still_sends_heart_beats_to_spring() {
    for (profile, beats) in [(Profile::Spring, 2), (Profile::Generic, 0)] {
        let config = config().profile(profile).heart_beat(HeartBeat::every(secs(10)));
        let (client, _peer, mut connection) = start_as(config, "heart-beat:0,10000\n").await;
        for _ in 0..20 {
            client.send("/app/a").no_receipt().await.unwrap();
            sleep(secs(1)).await;
        }
        assert_eq!(connection.read_available().await.matches("\0\n").count(), beats);
    }
}

#[tokio::test(start_paused = true)]
async fn busy_client_needs_the_policy_always_if_the_broker_only_answers_heart_beats() {
    for policy in [HeartBeatPolicy::WhenIdle, HeartBeatPolicy::Always] {
        let timing = HeartBeatTiming { policy, ..HeartBeatTiming::default() };
        let config = config().heart_beat(HeartBeat::every(secs(10))).heart_beat_timing(timing);
        let (client, _peer, mut connection) = start_as(config, "heart-beat:10000,10000\n").await;
        let mut seconds = 0;
        while seconds < 100 && client.state().last_error.is_none() {
            client.send("/queue/a").no_receipt().await.unwrap();
            let input = connection.read_available().await;
            if input.starts_with('\n') || input.contains("\0\n") {
                connection.write("\n").await;
            }
            seconds += 1;
        }
        let expected = if policy == HeartBeatPolicy::Always { 100 } else { 31 };
        assert_eq!(seconds, expected, "{policy:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_artemis_gets_heart_beats_that_were_not_negotiated() {
    for (server, beats) in [(ARTEMIS, "\n\n\n"), (ACTIVEMQ, ""), ("", "")] {
        let (_client, _peer, mut connection) = start_as(config(), server).await;
        sleep(secs(65)).await;
        assert_eq!(connection.read_available().await, beats);
    }
}

#[tokio::test(start_paused = true)]
async fn prefetch_is_translated_for_the_server_of_each_session() {
    let names = ["prefetch-count", "activemq.prefetchSize", "consumer-window-size"];
    for (mode, window) in [(AckMode::Client, Some("9217")), (AckMode::Auto, None)] {
        let (client, mut peer, mut connection) = start_as(config(), ACTIVEMQ).await;
        let subscribe = within_a_second(client.subscribe("/a").prefetch(10).ack_mode(mode));
        let (_jobs, frame) = tokio::join!(subscribe, connection.confirm());
        assert_eq!(names.map(|name| header(&frame, name)), [Some("10"), Some("10"), None]);
        drop(connection);
        let frame = peer.accept_as(ARTEMIS).await.confirm().await;
        assert!(frame.starts_with("SUBSCRIBE"));
        assert_eq!(names.map(|name| header(&frame, name)), [None, None, window]);
    }
}

#[tokio::test(start_paused = true)]
async fn unidentified_server_gets_no_window() {
    let (client, _peer, mut connection) = start(config()).await;
    let (_jobs, frame) = connection.confirm_call(client.subscribe("/queue/a").prefetch(10)).await;
    let names = ["prefetch-count", "activemq.prefetchSize", "consumer-window-size"];
    assert_eq!(names.map(|name| header(&frame, name)), [Some("10"), Some("10"), None]);
}

/// Sends a body directly, in a transaction and as a request, and checks the `content-type` of each.
async fn assert_content_type(
    profile: Profile,
    destination: &str,
    body: &'static [u8],
    own_type: Option<&str>,
    expected: Option<&str>,
) {
    let broker = Broker::new();
    let client = broker.config().profile(profile).receipts(true).connect().await.unwrap();
    let transaction = client.begin().await.unwrap();
    let mut plain = client.send(destination).body(body);
    let mut transacted = transaction.send(destination).body(body);
    let mut request = client.request(destination, body);
    if let Some(own_type) = own_type {
        plain = plain.header("content-type", own_type);
        transacted = transacted.header("content-type", own_type);
        request = request.header("content-type", own_type);
    }
    plain.await.unwrap();
    transacted.await.unwrap();
    transaction.commit().await.unwrap();
    assert_pending(request).await;

    let mut sends = broker.received();
    sends.retain(|frame| frame.body() == body);
    assert_eq!(sends.len(), 3, "{destination}");
    for send in sends {
        let types = send.headers().iter().filter(|header| header.name() == "content-type");
        let types: Vec<_> = types.map(stomp_tokio::proto::frame::Header::value).collect();
        assert_eq!(types, expected.as_slice(), "{destination}");
    }
}

const BINARY: &[u8] = &[0x89, b'P', 0xff];

#[tokio::test(start_paused = true)]
async fn content_type_is_added_to_a_binary_body_only_for_spring() {
    let own_type = Some("Application/Octet-Stream");
    assert_content_type(Profile::Spring, "/queue/a", BINARY, own_type, own_type).await;
    assert_content_type(Profile::Spring, "/queue/a", "€".as_bytes(), None, None).await;
    assert_content_type(Profile::Generic, "/queue/a", BINARY, None, None).await;
}

#[tokio::test(start_paused = true)]
async fn content_type_is_added_only_for_the_usual_broker_prefixes_of_spring() {
    let for_brokers = [
        "/topic/a",
        "/topic/a.b",
        "/topic",
        "topic/a",
        "/queue/a",
        "/user/alice/queue/a",
        "/exchange/amq.topic/a",
        "/amq/queue/a",
        "/temp-queue/a",
        "/reply-queue/a",
        "/remote-temp-queue/a",
    ];
    let for_others = [
        "/app/a",
        "/app/topic/a",
        "app/a",
        "/topics/a",
        "/users/a",
        "/queue-jobs/a",
        "/my-topic/a",
        "/topic.a",
        "topic.a",
        "/Topic/a",
        "//topic/a",
        "/",
    ];
    let binary_type = Some("application/octet-stream");
    for (destinations, expected) in [(&for_brokers[..], binary_type), (&for_others[..], None)] {
        for destination in destinations {
            assert_content_type(Profile::Spring, destination, BINARY, None, expected).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_server_may_be_silent_for_three_intervals_unless_the_timing_is_set() {
    let with_heart_beats = config().heart_beat(HeartBeat::every(secs(10)));
    let two_intervals = HeartBeatTiming { timeout_intervals: 2, ..HeartBeatTiming::default() };
    let cases: [(Config, &[_]); 3] = [
        (with_heart_beats.clone(), &[(ACTIVEMQ, 30), (RABBITMQ, 30), (ARTEMIS, 30), ("", 30)]),
        (with_heart_beats.clone().profile(Profile::Spring), &[(ACTIVEMQ, 30), ("", 30)]),
        (with_heart_beats.heart_beat_timing(two_intervals), &[(ACTIVEMQ, 20)]),
    ];
    for (config, sessions) in cases {
        let (client, mut peer, connection) = start(config).await;
        drop(connection);
        for &(server, seconds) in sessions {
            let _silent = peer.accept_as(&format!("{server}heart-beat:10000,0\n")).await;
            sleep(secs(seconds)).await;
            assert!(client.state().is_connected(), "{server}");
            sleep(secs(1)).await;
            assert!(!client.state().is_connected(), "{server}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn transaction_ids_are_reused_only_for_artemis() {
    for (config, server, ids) in [
        (config(), ARTEMIS, "1 2 2 2 2"),
        (config().profile(Profile::Artemis), "", "1 2 2 2 2"),
        (config(), ACTIVEMQ, "1 2 3 4 5"),
        (config().profile(Profile::Spring), ARTEMIS, "1 2 3 4 5"),
    ] {
        let (client, _peer, mut connection) = start_as(config.receipts(false), server).await;
        let _open = client.begin().await.unwrap();
        client.begin().await.unwrap().commit().await.unwrap();
        client.begin().await.unwrap().abort().await.unwrap();
        drop(client.begin().await.unwrap());
        let _last = client.begin().await.unwrap();
        let output = connection.read_available().await;
        let begins = output.split('\0').filter(|frame| frame.starts_with("BEGIN"));
        let found: Vec<_> = begins.filter_map(|frame| header(frame, "transaction")).collect();
        assert_eq!(found.join(" "), ids, "{server}");
    }
}

#[tokio::test(start_paused = true)]
async fn artemis_profile_sets_the_window_size_without_a_server_header() {
    let (client, _peer, mut connection) = start(config().profile(Profile::Artemis)).await;
    assert_pending(client.subscribe("/a").ack_mode(AckMode::Client).prefetch(1)).await;
    let frame = connection.frame().await;
    let names = ["activemq.prefetchSize", "consumer-window-size"];
    assert_eq!(names.map(|name| header(&frame, name)), [None, Some("1")]);
}

#[tokio::test(start_paused = true)]
async fn transactions_that_fill_the_heap_of_activemq_cause_one_warning() {
    for (server, mode, count) in [
        (ACTIVEMQ, AckMode::ClientIndividual, 1),
        (ACTIVEMQ, AckMode::Client, 0),
        (RABBITMQ, AckMode::ClientIndividual, 0),
    ] {
        warnings();
        let (client, mut peer, mut connection) = start_as(config(), server).await;
        let (mut jobs, [a, b, _]) = three_jobs(&client, &mut connection, mode).await;
        let transaction = client.begin().await.unwrap().hold_acks();
        transaction.ack(&a).await.unwrap();
        transaction.ack(&b).await.unwrap();
        drop(connection);
        let mut connection = peer.accept_as(server).await;
        confirm_all(&mut connection).await;
        connection.deliver("1", "a").await;
        client.begin().await.unwrap().ack(&jobs.recv().await.unwrap()).await.unwrap();
        assert_eq!(warnings().matches("heap is full").count(), count, "{server} {mode:?}");
    }
}
