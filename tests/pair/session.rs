//! From CONNECT to the end: what one application says is what the other one learns.

use stomp_proto::client::{
    AckMode, ConnectCommand, SendRequest, SubscribeRequest, UnsubscribeRequest,
};
use stomp_proto::server::{ErrorResponse, Responder};
use stomp_proto::{ClientConfig, RequestError, Version, VersionSet};
use stomp_test::broker_app::Answers;
use stomp_test::pair::{Pair, Setup};
use stomp_test::pipe::Chunking;
use stomp_test::words::headers;
use stomp_test::{NOTHING, V1_0, V1_1, V1_2};

fn whole(version: Version) -> Setup {
    Setup::new(version, Chunking::Whole)
}

/// Every set of versions but the empty one.
fn sets() -> impl Iterator<Item = VersionSet> {
    (1..8_u8).map(|bits| {
        let versions = Version::ALL.into_iter().enumerate();
        versions.filter(|(bit, _)| bits >> bit & 1 == 1).map(|(_, version)| version).collect()
    })
}

/// requirements C-018 to C-021, H-023
#[test]
fn the_highest_version_in_common_is_spoken_or_none() {
    for (offer, spoken) in sets().flat_map(|offer| sets().map(move |spoken| (offer, spoken))) {
        for mut setup in Setup::of(V1_2) {
            setup.client = ClientConfig::new("h").versions(offer);
            setup.server = setup.server.versions(spoken);
            let mut pair = setup.start();
            pair.drive();
            let has_both =
                |version: &Version| offer.contains(*version) && spoken.contains(*version);
            let common = Version::ALL.into_iter().rfind(has_both);
            assert_eq!(pair.client.version(), common, "{offer} and {spoken}");
            assert_eq!(pair.server.version(), common);
            if let Some(version) = common {
                assert_eq!(pair.broker.events(), [format!("CONNECT {version}")]);
                assert_eq!(pair.app.events(), [format!("CONNECTED {version}")]);
                continue;
            }
            let versions = format!("offered: {offer:?}, available: {spoken:?}, subprotocol: None");
            let closed = format!("CLOSED Protocol(NoCommonVersion {{ {versions} }}) []");
            assert_eq!(pair.broker.events(), [closed]);
            assert_eq!(pair.app.events(), ["CLOSED by ERROR: unsupported version"]);
            let body =
                format!("Supported versions are {}\n", spoken.to_string().replace(',', ", "));
            let head = format!("ERROR\nversion:{spoken}\nmessage:unsupported version\n");
            let body_head = format!("content-type:text/plain\ncontent-length:{}\n", body.len());
            assert_eq!(pair.down.take_written(), format!("{head}{body_head}\n{body}\0"));
            assert!(pair.client_driver.is_finished() && pair.server_driver.is_finished());
        }
    }
}

/// requirements C-004 to C-010, C-014, C-036
#[test]
fn both_ends_learn_what_the_other_says_about_itself() {
    for mut setup in Setup::all() {
        let version = setup.version;
        setup.client = setup.client.login("alice").passcode("hu:sh").header("client-id", "c1");
        setup.accept = setup.accept.server("broker/1.0 (x)").header("user-name", "al:ice");
        let mut pair = setup.connected();
        let client = pair.broker.client.take().unwrap();
        assert_eq!(client.host().as_deref(), Some("h").filter(|_| version != V1_0));
        assert_eq!(client.login().as_deref(), Some("alice"));
        assert_eq!(client.passcode().as_deref(), Some("hu:sh"));
        assert_eq!(client.headers().get("client-id").as_deref(), Some("c1"));
        let connected = pair.app.connected.take().unwrap();
        assert_eq!(connected.session().as_deref(), Some("s1"));
        assert_eq!(connected.server().as_deref(), Some("broker/1.0 (x)"));
        assert_eq!(connected.headers().get("user-name").as_deref(), Some("al:ice"));
    }
}

/// requirements C-011, C-012
#[test]
fn stomp_opens_a_session_as_connect_does() {
    for mut setup in Setup::all() {
        let version = setup.version;
        setup.client = setup.client.connect_command(ConnectCommand::Stomp);
        let mut pair = setup.start();
        pair.drive();
        let host = if version == V1_0 { "" } else { "host:h\n" };
        assert_eq!(pair.up.take_written(), format!("STOMP\naccept-version:{version}\n{host}\n\0"));
        assert_eq!(pair.app.events(), [format!("CONNECTED {version}")]);
    }
}

/// requirements C-033, C-034
#[test]
fn nothing_is_asked_for_before_the_answer_has_come() {
    for setup in Setup::all() {
        let version = setup.version;
        let mut pair = setup.start();
        pair.broker.answers = Answers::Later;
        let request = SendRequest::new("/q").body("x");
        for _ in 0..2 {
            assert_eq!(pair.client.send(&request), Err(RequestError::NotConnected));
            assert_eq!(pair.client.begin().unwrap_err(), RequestError::NotConnected);
            assert_eq!(pair.client.disconnect(pair.now), Err(RequestError::NotConnected));
            pair.drive();
        }
        assert_eq!(pair.broker.events(), [format!("CONNECT {version}")], "and nothing else");
        pair.broker.confirm(&mut pair.server);
        pair.drive();
        assert_eq!(pair.client.send(&request), Ok(()));
        pair.drive();
        assert_eq!(pair.broker.events(), ["SEND /q \"x\""]);
    }
}

/// requirements W-005, W-013
#[test]
fn a_subprotocol_that_one_end_knows_of_settles_the_version() {
    for version in Version::ALL {
        let mut setup = whole(version);
        setup.client = ClientConfig::new("h").subprotocol(version);
        let mut pair = setup.start();
        pair.drive();
        let host = if version == V1_0 { "" } else { "host:h\n" };
        assert_eq!(
            pair.up.take_written(),
            format!("CONNECT\naccept-version:{version}\n{host}\n\0")
        );
        assert_eq!(pair.app.events(), [format!("CONNECTED {version}")]);

        let mut setup = whole(version);
        setup.client = ClientConfig::new("h");
        setup.server = setup.server.subprotocol(Some(version));
        setup.connected();
    }
}

/// Headers that every version carries, down to the last byte.
const CARRIED: [(&str, &str); 9] = [
    ("plain", "x"),
    ("Plain", "y"),
    ("plain", "the second of its name"),
    ("colons", "::a:b:"),
    ("backslash", "a\\nb\\\\c\\"),
    ("empty", ""),
    ("trailing", "blank \t"),
    ("caf\u{e9}", "\u{20ac} \u{1f980}"),
    ("content-type", "text/plain;charset=utf-8"),
];

/// Headers that only some versions carry.
const ODD: [(&str, &str, &[Version]); 5] = [
    ("leading", " blank", &[V1_1, V1_2]),
    ("lines", "a\nb\n", &[V1_1, V1_2]),
    ("name:with\ncolon", "v", &[V1_1, V1_2]),
    ("returns", "a\rb\r\n", &[V1_2]),
    ("name\r", "v", &[V1_2]),
];

fn owned(headers: &[(&str, &str)]) -> Vec<(String, String)> {
    headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// requirements S-005, M-006, R-001 to R-006, H-001 to H-012
#[test]
fn headers_arrive_as_they_were_sent() {
    for setup in Setup::all() {
        let version = setup.version;
        let mut pair = setup.connected();
        pair.subscribe("/q:\\", AckMode::Auto);
        let odd = ODD.iter().filter(|it| it.2.contains(&version)).map(|it| (it.0, it.1));
        let sent: Vec<_> = CARRIED.into_iter().chain(odd).collect();
        let request = SendRequest::new("/q:\\").body("x");
        let add = |request: SendRequest<'static>, it: &(&'static str, &'static str)| {
            request.header(it.0, it.1)
        };
        pair.client.send(&sent.iter().fold(request, add)).unwrap();
        pair.drive();
        let message = pair.app.message("x");
        assert_eq!(message.destination(), "/q:\\");
        let mut expected = owned(&[("subscription", "1"), ("message-id", "1")]);
        expected.extend(owned(&[("destination", "/q:\\")]));
        expected.extend(owned(&sent));
        expected.extend(owned(&[("content-length", "1")]));
        assert_eq!(headers(message.headers()), expected);
        assert_eq!(message.headers().get("plain").as_deref(), Some("x"), "the first counts");
    }
}

/// requirements S-003, M-002
#[test]
fn a_destination_is_whatever_the_broker_makes_of_it() {
    let destinations =
        ["a", "/", "queue://a?b=c#d", "/queue/a/../%zz", "*.>#", "wholly otherwise \u{20ac}", "\\"];
    for setup in Setup::all() {
        let mut pair = setup.connected();
        for destination in destinations {
            let subscription = pair.subscribe(destination, AckMode::Auto);
            pair.send(destination, "x");
            pair.drive();
            let message = pair.app.message("x");
            assert_eq!(message.destination(), destination);
            assert_eq!(message.subscription(), Some(subscription), "and that of no other");
            pair.app.events();
        }
    }
}

/// requirement S-006, SU-008, ER-005
#[test]
fn a_request_that_is_refused_ends_the_session_and_names_its_receipt() {
    type Request = fn(&mut Pair);
    let requests: [(Request, &str); 3] = [
        (
            |pair| {
                let receipt = pair.client.next_receipt();
                pair.client.send(&SendRequest::new("/q").body("x").receipt(receipt)).unwrap();
            },
            "SEND /q \"x\"",
        ),
        (
            |pair| {
                let receipt = pair.client.next_receipt();
                pair.client.subscribe(&SubscribeRequest::new("/q").receipt(receipt)).unwrap();
            },
            "SUBSCRIBE #1 /q auto",
        ),
        (
            |pair| {
                let receipt = pair.client.next_receipt();
                let subscription = pair.app.subscriptions[0];
                let request = UnsubscribeRequest::new(subscription).receipt(receipt);
                pair.client.unsubscribe(request).unwrap();
            },
            "UNSUBSCRIBE #0",
        ),
    ];
    for (request, told) in requests {
        for setup in Setup::all() {
            let mut pair = setup.connected();
            pair.subscribe("/other", AckMode::Auto);
            pair.drive();
            pair.broker.events();
            pair.broker.answers = Answers::Failing("no such queue");
            request(&mut pair);
            pair.drive();
            assert_eq!(pair.broker.events(), [told, "CLOSED Failed: no such queue []"]);
            assert_eq!(
                pair.down.take_written(),
                "ERROR\nreceipt-id:1\nmessage:no such queue\n\n\0"
            );
            assert_eq!(pair.app.events(), ["CLOSED by ERROR about 1: no such queue"]);
            assert_eq!(pair.client.unconfirmed().count(), 0);
        }
    }
}

/// requirements D-002, D-004, D-008
#[test]
fn a_client_that_leaves_is_heard_out_and_both_are_done_at_once() {
    for setup in Setup::all() {
        let mut pair = setup.connected();
        pair.send("/q", "last words");
        pair.client.disconnect(pair.now).unwrap();
        assert_eq!(pair.client.send(&SendRequest::new("/q")), Err(RequestError::NotConnected));
        pair.drive();
        let told = ["SEND /q \"last words\"", "DISCONNECT", "CLOSED Disconnected []"];
        assert_eq!(pair.broker.events(), told);
        assert_eq!(pair.app.events(), ["CLOSED Disconnected"]);
        assert!(pair.client_driver.is_finished() && pair.server_driver.is_finished());
        assert_eq!((pair.client_driver.deadline(), pair.server_driver.deadline()), (None, None));
        assert_eq!(pair.client.send(&SendRequest::new("/q")), Err(RequestError::Ended));
        assert_eq!(pair.client.disconnect(pair.now), Err(RequestError::Ended));
        pair.server.fail(None::<Responder>, &ErrorResponse::new("too late"));
        pair.drive();
        assert_eq!((pair.broker.events(), pair.app.events()), (vec![], vec![]));
    }
}

/// How far a session has come when its stream ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Connecting,
    Connected,
    Disconnecting,
}

impl Stage {
    const ALL: [Self; 3] = [Self::Connecting, Self::Connected, Self::Disconnecting];

    /// A pair that has come so far, and where the broker owes the next answer.
    fn pair(self, setup: Setup) -> Pair {
        let mut pair = if self == Self::Connecting { setup.start() } else { setup.connected() };
        pair.broker.answers = Answers::Later;
        if self == Self::Disconnecting {
            pair.client.disconnect(pair.now).unwrap();
        }
        pair.drive();
        pair.broker.events();
        pair
    }
}

/// requirements C-017, D-001, D-009, ER-009
#[test]
fn the_end_of_a_stream_means_what_the_stage_says() {
    for setup in Setup::all() {
        for stage in Stage::ALL {
            let mut pair = stage.pair(setup.clone());
            pair.down.shut_down(pair.now);
            pair.drive();
            let reason = if stage == Stage::Disconnecting { "Disconnected" } else { "Eof" };
            assert_eq!(pair.app.events(), [format!("CLOSED {reason}")], "{stage:?}");
            assert!(pair.client_driver.is_finished(), "there is nothing to wait for");

            let mut pair = stage.pair(setup.clone());
            pair.up.shut_down(pair.now);
            pair.drive();
            if stage == Stage::Connecting {
                assert_eq!(pair.broker.events(), NOTHING, "it is not read before the answer");
                continue;
            }
            if stage == Stage::Disconnecting {
                assert_eq!(pair.broker.events(), NOTHING, "the client may still read the answer");
                pair.run_for(stomp_test::ms(5000));
            }
            assert_eq!(pair.broker.events(), [format!("CLOSED {reason} []")], "{stage:?}");
            assert!(pair.server_driver.is_finished());
        }
    }
}
