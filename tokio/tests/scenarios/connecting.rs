//! Connection attempts, back-off, and the state and events that report them.

use core::assert_matches;
use core::error::Error as _;
use core::fmt;
use core::future::ready;
use core::sync::atomic::{AtomicU32, Ordering};
use core::time::Duration;
use std::io;
use std::sync::{Arc, Mutex};

use stomp_tokio::proto::HeartBeatTiming;
use stomp_tokio::proto::client::Leniency;
use stomp_tokio::testing::Broker;
use stomp_tokio::{
    Backoff, Client, Config, ConnectError, ConnectionEvent, Credentials, HeartBeat, SendError,
    State, Status,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use crate::peer::{Peer, RABBITMQ, config, header, run_until_idle, secs, start, within_a_second};

#[tokio::test(start_paused = true)]
async fn each_address_is_tried_and_max_attempts_counts_the_attempts() {
    for (max, hosts) in [(0, "abc"), (1, "abcabc"), (4, "abcabca")] {
        let (broker, tried) = (Broker::new(), Arc::new(Mutex::new(String::new())));
        let [a, b, c] = ["stomp://a", "stomp://b", "stomp://c"].map(|url| url.parse().unwrap());
        let backoff = Backoff { max_attempts: Some(max), ..Backoff::default() };
        let (third, log) = (broker.clone(), Arc::clone(&tried));
        let connect = Config::new(a).or(b).or(c).backoff(backoff).connect_with(move |address| {
            let mut log = log.lock().unwrap();
            log.push_str(address.host());
            ready(if log.len() == 3 { Ok(third.open()) } else { Err(io::Error::other("down")) })
        });
        let client = connect.await.unwrap();
        broker.cut();
        sleep(secs(60)).await;
        assert_eq!((client.state().status, &**tried.lock().unwrap()), (Status::Closed, hosts));
    }
}

#[tokio::test(start_paused = true)]
async fn back_off_grows_after_empty_sessions_and_resets_after_a_receipt() {
    let (client, mut peer, mut connection) = start(config()).await;
    for doublings in 0..8 {
        drop(connection);
        let start = Instant::now();
        connection = peer.accept().await;
        assert!(start.elapsed().as_millis() >= 50 << doublings);
    }
    connection.confirm_call(client.send("/a")).await.0.unwrap();
    connection.write("ERROR\nmessage:no\n\n\0").await;
    within_a_second(peer.accept()).await;
}

#[tokio::test(start_paused = true)]
async fn recommended_enables_waiting_heart_beats_and_a_call_timeout() {
    let (config, mut peer) = Peer::attach(Config::recommended("stomp://a".parse().unwrap()));
    let (client, connection) = tokio::join!(config.clone().connect(), async {
        drop(peer.stream().await);
        peer.answer("ERROR\nmessage:broker is shutting down\n\n\0").await;
        peer.accept_as(RABBITMQ).await
    });
    assert_eq!(header(&connection.connect, "heart-beat"), Some("10000,10000"));
    let (client, start) = (client.unwrap(), Instant::now());
    assert_eq!((client.send("/a").await, start.elapsed()), (Err(SendError::TimedOut), secs(30)));
}

#[tokio::test(start_paused = true)]
async fn a_refused_login_fails_at_once_and_hides_the_passcode() {
    let (config, mut peer) =
        Peer::attach(Config::recommended("stomp://al:hush@a".parse().unwrap()));
    let answer = peer.answer("ERROR\nmessage:Bad CONNECT\n\nAccess refused\npasscode:hush\0");
    let error = tokio::join!(within_a_second(config.connect()), answer).0.unwrap_err();
    assert_matches!(error, ConnectError::Refused(_));
    assert!(error.to_string().contains("Access refused") && error.source().is_none(), "{error}");
    assert!(!format!("{error} {error:?}").contains("hush"));
}

/// Returns a configuration with these hosts, and the list of its attempts. Each host behaves as its name suggests.
fn with_hosts(hosts: &str) -> (Config, Arc<Mutex<Vec<String>>>) {
    let mut addresses = hosts.split(' ').map(|host| format!("stomp://{host}").parse().unwrap());
    let first = Config::new(addresses.next().unwrap());
    let attempts = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&attempts);
    let config = addresses.fold(first, Config::or).connector(move |address| {
        log.lock().unwrap().push(address.host().to_owned());
        async move {
            let answer = match address.host() {
                "down" => return Err(io::ErrorKind::ConnectionRefused.into()),
                "untrusted" => return Err(io::Error::new(io::ErrorKind::InvalidData, "issuer")),
                "refusing" => "ERROR\nmessage:Bad CONNECT\n\n\0",
                "stopping" => "ERROR\nmessage:broker is shutting down\n\n\0",
                "web" => "HTTP/1.1 400 Bad Request\r\n\r\n",
                "healthy" => "CONNECTED\nversion:1.2\n\n\0",
                _ => "",
            };
            let (mut broker_end, client_end) = tokio::io::duplex(4096);
            tokio::spawn(async move {
                broker_end.write_all(answer.as_bytes()).await?;
                broker_end.read_to_end(&mut Vec::new()).await
            });
            Ok(client_end)
        }
    });
    (config, attempts)
}

#[tokio::test(start_paused = true)]
async fn connect_prefers_an_error_that_waiting_cannot_cure() {
    for (hosts, cause) in [
        ("refusing down", "Bad CONNECT"),
        ("refusing silent", "Bad CONNECT"),
        ("refusing stopping", "Bad CONNECT"),
        ("down refusing down down", "Bad CONNECT"),
        ("untrusted down", "issuer"),
        ("web refusing down", "HTTP"),
        // Otherwise the error is the last one.
        ("down refusing", "Bad CONNECT"),
        ("web refusing", "Bad CONNECT"),
        ("stopping down", "connection refused"),
    ] {
        let (config, attempts) = with_hosts(hosts);
        let error = config.connect().await.unwrap_err();
        assert!(error.to_string().contains(cause), "{hosts}: {error}");
        assert!(error.source().is_none(), "{hosts}: {error}");
        assert_eq!(attempts.lock().unwrap().join(" "), hosts);
    }
}

#[tokio::test(start_paused = true)]
async fn connect_names_a_refused_login_when_it_stops_waiting() {
    for (max_attempts, expected) in [(Some(2), "refusing down"), (None, "refusing down refusing")] {
        let (config, attempts) = with_hosts("refusing down");
        let backoff = Backoff { max_attempts, ..Backoff::default() };
        let error = config.wait_for_broker(true).backoff(backoff).connect().await.unwrap_err();
        assert!(error.to_string().contains("Bad CONNECT"), "{error}");
        assert_eq!(attempts.lock().unwrap().join(" "), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn last_error_is_the_latest_one_if_a_later_address_accepts() {
    for (hosts, cause) in
        [("refusing healthy", "Bad CONNECT"), ("refusing down healthy", "connection refused")]
    {
        let client = with_hosts(hosts).0.connect().await.unwrap();
        let failure = client.state().last_error.unwrap();
        assert!(failure.to_string().contains(cause), "{hosts}: {failure}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_broker_is_named_with_the_cause() {
    let (config, _) = Peer::attach(config());
    let error = config.connect().await.unwrap_err();
    assert_eq!(error.to_string(), "cannot reach the broker: broker.test:61613: connection refused");
    assert_matches!(error, ConnectError::Io(io) if io.kind() == io::ErrorKind::ConnectionRefused);
}

#[tokio::test(start_paused = true)]
async fn source_is_the_first_cause_that_is_not_printed() {
    #[derive(Debug)]
    struct Proxy(io::Error);
    impl fmt::Display for Proxy {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("proxy failed")
        }
    }
    impl core::error::Error for Proxy {
        fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
            Some(&self.0)
        }
    }
    let client = config()
        .connector(|_| async {
            Err::<tokio::io::Empty, _>(io::Error::other(Proxy(io::Error::other("no route"))))
        })
        .connect_in_background();
    run_until_idle().await;
    let failure = client.state().last_error.unwrap();
    assert!(failure.to_string().ends_with("proxy failed"), "{failure}");
    assert_eq!(failure.source().unwrap().to_string(), "no route");

    let error = Client::connect("//broker").await.unwrap_err();
    assert!(error.to_string().contains("relative URL") && error.source().is_none(), "{error}");
    assert_matches!(error, ConnectError::Address(error) if error.source().is_none());
}

#[tokio::test(start_paused = true)]
async fn state_reports_status_time_and_last_error() {
    let (config, mut peer) = Peer::attach(config());
    let client = config.connect_in_background();
    let mut watch = client.watch();
    sleep(secs(3)).await;
    assert_eq!(client.state().status, Status::Connecting);
    let connection = peer.accept().await;
    let state = within_a_second(watch.wait_for(State::is_connected)).await.unwrap().clone();
    assert_eq!(
        (state.since, state.sessions, state.last_error.is_none()),
        (Instant::now(), 1, true)
    );
    sleep(secs(3)).await;
    drop((connection, peer));
    sleep(secs(7)).await;
    let state = client.state();
    assert_eq!((state.status, state.since.elapsed()), (Status::Connecting, secs(7)));
    assert!(state.last_error.unwrap().to_string().ends_with("connection refused"));
    drop(client);
    within_a_second(watch.wait_for(|state| state.status == Status::Closed)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn connect_headers_are_computed_for_each_attempt() {
    let count = AtomicU32::new(0);
    let config = config().headers_from(move || match count.fetch_add(1, Ordering::Relaxed) {
        1 => ready(Err("vault is sealed".to_owned())),
        number => ready(Ok(vec![("token".to_owned(), number.to_string())])),
    });
    let (client, mut peer, connection) = start(config).await;
    assert_eq!(header(&connection.connect, "token"), Some("0"));
    drop(connection);
    assert_eq!(header(&peer.accept().await.connect, "token"), Some("2"));
    assert!(client.state().last_error.unwrap().to_string().ends_with("vault is sealed"));
}

#[tokio::test(start_paused = true)]
async fn protocol_settings_take_effect() {
    let (_client, _, connection) = start(config().header("k", "a\\b").escape_connect()).await;
    assert_eq!(header(&connection.connect, "k"), Some("a\\\\b"));

    let (old, mut peer) = Peer::attach(config().without_host());
    let (client, connection) = tokio::join!(old.connect(), peer.answer("CONNECTED\n\n\0"));
    assert_eq!((client.is_ok(), header(&connection.connect, "host")), (true, None));

    let (strict, mut peer) = Peer::attach(config().leniency(Leniency::STRICT));
    let answer = peer.answer("CONNECTED\nversion:1.2\nheart-beat:x\n\n\0");
    assert_matches!(tokio::join!(strict.connect(), answer).0, Err(ConnectError::Refused(_)));

    let timing = HeartBeatTiming { timeout_intervals: 20, ..HeartBeatTiming::default() };
    let (tolerant, mut peer) =
        Peer::attach(config().heart_beat(HeartBeat::every(secs(1))).heart_beat_timing(timing));
    let client = tolerant.connect_in_background();
    let _silent = peer.answer("CONNECTED\nversion:1.2\nheart-beat:1000,0\n\n\0").await;
    sleep(secs(19)).await;
    assert!(client.state().is_connected());
    timeout(secs(5), peer.accept()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_largest_value_of_a_setting_means_no_limit() {
    let (broker, max) = (Broker::new(), Duration::MAX);
    let config = broker.config().connect_timeout(max).receipt_timeout(max).max_pending(usize::MAX);
    let backoff = Backoff { first: max, longest: max, max_attempts: Some(u32::MAX) };
    let client = config.backoff(backoff).heart_beat(HeartBeat::every(max)).connect().await.unwrap();
    let mut jobs = client.subscribe("/a").capacity(usize::MAX).await.unwrap();
    client.send("/a").expires(max).await.unwrap();
    assert!(jobs.recv().await.is_ok());
    broker.cut();
    run_until_idle().await;
    assert_eq!(client.state().status, Status::Connecting);
}

#[tokio::test(start_paused = true)]
async fn max_attempts_lasts_about_as_long_with_several_addresses() {
    for (addresses, max) in [(1, 9), (3, 9), (2, 6), (5, 5)] {
        let backoff = Backoff { max_attempts: Some(max), ..Backoff::default() };
        let config =
            (1..addresses).fold(config(), |config, _| config.or("stomp://b".parse().unwrap()));
        let (client, ..) = start(config.backoff(backoff)).await;
        let start = Instant::now();
        client.watch().wait_for(|state| state.status == Status::Closed).await.unwrap();
        // The delays add up to 100 ms times 2^max. Jitter removes up to half of that.
        assert!(
            (45 << max..101 << max).contains(&start.elapsed().as_millis()),
            "{addresses} {max}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn rejected_messages_do_not_lengthen_the_back_off() {
    let broker = Broker::new();
    broker.refuse("/queue/forbidden");
    let client = broker.config().connect().await.unwrap();
    for _ in 0..12 {
        let result = within_a_second(client.send("/queue/forbidden")).await;
        assert_matches!(result, Err(SendError::Rejected { .. }));
    }
}

#[tokio::test(start_paused = true)]
async fn silent_broker_fails_connect_at_the_timeout() {
    let (config, _peer) = Peer::attach(config().connect_timeout(secs(3)));
    let start = Instant::now();
    assert_matches!(config.connect().await, Err(ConnectError::TimedOut));
    assert_eq!(start.elapsed(), secs(3));
}

#[tokio::test(start_paused = true)]
async fn credentials_are_computed_for_each_attempt() {
    let count = AtomicU32::new(0);
    let config = config().credentials(move || {
        let number = count.fetch_add(1, Ordering::Relaxed);
        ready(Ok(Credentials::new("user", format!("token-{number}"))))
    });
    assert!(!format!("{config:?}").contains("token"));
    let (_client, mut peer, connection) = start(config).await;
    assert_eq!(header(&connection.connect, "passcode"), Some("token-0"));
    drop(connection);
    assert_eq!(header(&peer.accept().await.connect, "passcode"), Some("token-1"));
}

#[tokio::test(start_paused = true)]
async fn giving_up_is_reported_and_fails_waiting_calls() {
    let backoff = Backoff { max_attempts: Some(2), ..Backoff::default() };
    let (client, peer, connection) = start(config().backoff(backoff)).await;
    let (mut events, mut more_events) = (client.events(), client.events());
    drop((peer, connection));
    assert_matches!(
        within_a_second(more_events.recv()).await,
        Ok(ConnectionEvent::Disconnected { .. })
    );
    assert_eq!(within_a_second(client.send("/a")).await, Err(SendError::Closed));
    assert_matches!(within_a_second(events.recv()).await, Ok(ConnectionEvent::Disconnected { .. }));
    for _ in 0..2 {
        assert_matches!(
            within_a_second(events.recv()).await,
            Ok(ConnectionEvent::ConnectFailed { .. })
        );
    }
    assert_matches!(within_a_second(events.recv()).await, Ok(ConnectionEvent::Closed));
    assert!(within_a_second(client.begin()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn waiting_goes_on_after_a_cut_inside_connected_but_not_after_an_invalid_one() {
    let connected = "CONNECTED\nversion:1.2\n\n\0";
    for len in 0..connected.len() {
        let (config, mut peer) = Peer::attach(config().wait_for_broker(true));
        let (client, _connection) = tokio::join!(config.connect(), async {
            peer.answer(connected.split_at(len).0).await;
            peer.accept().await
        });
        assert!(client.is_ok(), "{len} bytes: {client:?}");
    }
    let (config, mut peer) = Peer::attach(config().wait_for_broker(true));
    let (client, _) = tokio::join!(config.connect(), peer.answer("CONNECTED\nversion:9\n\n\0"));
    assert_matches!(client, Err(ConnectError::Refused(_)));
}
