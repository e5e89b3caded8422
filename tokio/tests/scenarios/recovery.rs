//! What an application does itself after a reconnect: fetch the state it has missed, or log in.

use core::assert_matches;
use core::time::Duration;

use stomp_tokio::{
    Backoff, Client, Config, ConnectionEvent, EndReason, Subscription, SubscriptionStatus,
};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::peer::{
    Connection, Peer, assert_pending, config, header, run_until_idle, start, within_a_second,
};

async fn until_active(subscription: &Subscription) {
    while subscription.status() != SubscriptionStatus::Active {
        sleep(Duration::from_millis(10)).await;
    }
}

/// Subscribes and cuts the connection. Returns as soon as the client reports the next session, of
/// which the server has read only CONNECT.
async fn reconnect(config: Config) -> (Subscription, Connection) {
    let (client, mut peer, mut connection) = start(config).await;
    let prices = connection.confirm_subscribe(client.subscribe("/topic/prices")).await;
    let mut events = client.events();
    drop(connection);
    let connection = peer.accept().await;
    while !matches!(events.recv().await.unwrap(), ConnectionEvent::Connected { .. }) {}
    (prices, connection)
}

#[tokio::test(start_paused = true)]
async fn status_after_the_connected_event_is_active_only_once_subscribe_is_confirmed() {
    let (prices, mut connection) = reconnect(config()).await;
    assert_eq!(prices.status(), SubscriptionStatus::Resubscribing);
    assert_pending(until_active(&prices)).await;
    assert!(connection.confirm().await.starts_with("SUBSCRIBE"));
    within_a_second(until_active(&prices)).await;
}

#[tokio::test(start_paused = true)]
async fn status_without_receipts_is_active_before_the_server_has_read_subscribe() {
    let (prices, mut connection) = reconnect(config().receipts(false)).await;
    assert_eq!(prices.status(), SubscriptionStatus::Active);
    assert!(connection.frame().await.starts_with("SUBSCRIBE"));
}

/// Serves a session that has to start with a SEND to `/login`. If it does, delivers one message and
/// closes the connection. Returns whether the client logged in.
async fn serve_after_login(peer: &mut Peer, body: &str) -> bool {
    let mut connection = peer.accept().await;
    let first = connection.frame().await;
    if header(&first, "destination") != Some("/login") {
        connection.write("ERROR\nmessage:log in first\n\n\0").await;
        return false;
    }
    let receipt = header(&first, "receipt").unwrap();
    connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
    let subscribe = connection.confirm().await;
    connection.deliver(header(&subscribe, "id").unwrap(), body).await;
    true
}

async fn log_in_and_subscribe(client: &Client) -> Subscription {
    client.send("/login").body("token").await.unwrap();
    client.subscribe("/topic/news").await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn resubscribe_overtakes_a_login_by_send() {
    let (config, mut peer) = Peer::attach(config());
    let connect = async {
        let client = config.connect().await.unwrap();
        (log_in_and_subscribe(&client).await, client)
    };
    let ((news, client), _) = tokio::join!(connect, serve_after_login(&mut peer, "first"));

    // Even a login that is already waiting for the next session comes too late.
    client.watch().wait_for(|state| !state.is_connected()).await.unwrap();
    let login = client.send("/login").body("token").start();
    let (_receipt, has_logged_in) =
        tokio::join!(within_a_second(login), serve_after_login(&mut peer, "second"));
    assert!(!has_logged_in);
    run_until_idle().await;
    assert_matches!(news.end_reason(), Some(EndReason::Rejected { .. }), "{:?}", news.status());
}

#[tokio::test(start_paused = true)]
async fn own_reconnect_loop_logs_in_before_it_subscribes() {
    let backoff = Backoff { max_attempts: Some(0), ..Backoff::default() };
    let (config, mut peer) = Peer::attach(config().backoff(backoff));
    let (sender, mut received) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        loop {
            let client = config.clone().connect().await.unwrap();
            let mut news = log_in_and_subscribe(&client).await;
            while let Ok(message) = news.recv().await {
                sender.send(message).unwrap();
            }
            assert_eq!(news.end_reason(), Some(EndReason::Closed));
        }
    });
    for body in ["first", "second", "third"] {
        assert!(serve_after_login(&mut peer, body).await);
        assert_eq!(within_a_second(received.recv()).await.unwrap().body(), body);
    }
}
