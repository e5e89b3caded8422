//! Where the `login` and `passcode` of CONNECT come from.

use core::future::ready;

use stomp_tokio::{Config, Credentials};

use crate::logs::everything;
use crate::peer::{Connection, header, start};

fn config(url: &str) -> Config {
    Config::new(url.parse().unwrap())
}

fn login_and_passcode(connection: &Connection) -> [Option<&str>; 2] {
    ["login", "passcode"].map(|name| header(&connection.connect, name))
}

#[tokio::test(start_paused = true)]
async fn each_setter_replaces_only_its_own_part_of_the_url() {
    let with_both = || config("stomp://al:hush@broker");
    let with_none = || config("stomp://broker");
    for (config, expected) in [
        (with_both(), [Some("al"), Some("hush")]),
        (with_both().login("bo"), [Some("bo"), Some("hush")]),
        (with_both().passcode("p@ss/%2F#?"), [Some("al"), Some("p@ss/%2F#?")]),
        (with_both().passcode(""), [Some("al"), Some("")]),
        (with_none(), [None, None]),
        (with_none().login("bo"), [Some("bo"), None]),
        (with_none().passcode("token"), [None, Some("token")]),
        (with_none().login("al").passcode("new").login("bo"), [Some("bo"), Some("new")]),
    ] {
        let (_client, _peer, connection) = start(config).await;
        assert_eq!(login_and_passcode(&connection), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn passcode_applies_to_failover_addresses_that_are_added_before_or_after() {
    let [second, third] = ["stomp://bo:old@b", "stomp://cy@c"].map(|url| url.parse().unwrap());
    let (_client, mut peer, mut connection) =
        start(config("stomp://al:old@a").or(second).passcode("new").or(third)).await;
    for login in ["al", "bo", "cy"] {
        assert_eq!(login_and_passcode(&connection), [Some(login), Some("new")]);
        drop(connection);
        connection = peer.accept().await;
    }
}

#[tokio::test(start_paused = true)]
async fn credentials_override_both_in_any_order() {
    let fresh = || ready(Ok(Credentials::new("fresh", "token")));
    let base = || config("stomp://al:hush@broker");
    for config in [
        base().credentials(fresh).login("bo").passcode("new"),
        base().login("bo").passcode("new").credentials(fresh),
    ] {
        let (_client, _peer, connection) = start(config).await;
        assert_eq!(login_and_passcode(&connection), [Some("fresh"), Some("token")]);
    }
}

#[tokio::test(start_paused = true)]
async fn debug_and_the_log_show_neither() {
    everything();
    let config = config("stomp://broker").login("hush-1").passcode("hush-2");
    let (client, _peer, _connection) = start(config.clone()).await;
    let shown = format!("{config:?} {client:?} {:?} {}", client.state(), everything());
    assert!(shown.contains("sending CONNECT") && !shown.contains("hush"), "{shown}");
}
