//! Puts a client into each state, and lists its calls.

use core::time::Duration;

use stomp_proto::client::{
    AckMode, AckToken, BeginTransaction, DisconnectRequest, Event, SendRequest, SubscribeRequest,
    SubscriptionHandle, Transaction,
};
use stomp_proto::{Client, ClientConfig, Command, Frame, Limits};

use super::{Call, Machine, START, Setup};

/// A client with an argument for every call.
struct Scene {
    client: Client<Duration>,
    subscription: SubscriptionHandle,
    token: AckToken,
    transaction: Transaction,
}

fn scene(setup: Setup) -> Scene {
    let config = ClientConfig::new("/")
        .limits(setup.limits(&Limits::CLIENT))
        .heart_beat(setup.heart_beat())
        .receipt_timeout(setup.timeout("receipt_timeout"));
    let mut client = Client::new(config.clone(), START).unwrap();
    client.receive(b"CONNECTED\nversion:1.2\nheart-beat:1,1\n\n\0");
    assert!(matches!(client.poll_event(START), Some(Event::Connected(_))));
    let request = SubscribeRequest::new("/q").id("s").ack_mode(AckMode::Client);
    let request = request.receipt(client.next_receipt());
    let subscription = client.subscribe(&request).unwrap();
    let transaction = client.begin().unwrap();
    client.receive(b"MESSAGE\nsubscription:s\nmessage-id:m\nack:a\ndestination:/q\n\n\0");
    let Some(Event::Message(message)) = client.poll_event(START) else { panic!() };
    match setup.state {
        "Connecting" => drop(client.reconnect(config, START).unwrap()),
        "Connected" => {}
        "Disconnecting" => client.disconnect(START).unwrap(),
        _ => {
            client.receive(b"ERROR\n\n\0");
            assert!(matches!(client.poll_event(START), Some(Event::Closed(_))));
        }
    }
    Scene { client, subscription, token: message.token().unwrap(), transaction }
}

const CALLS: &[Call<Scene>] = &[
    ("send", |mut scene| scene.client.send(&SendRequest::new("/q")).is_ok()),
    ("subscribe", |mut scene| scene.client.subscribe(&SubscribeRequest::new("/q")).is_ok()),
    ("unsubscribe", |mut scene| scene.client.unsubscribe(scene.subscription).is_ok()),
    ("ack", |mut scene| scene.client.ack(&scene.token).is_ok()),
    ("nack", |mut scene| scene.client.nack(&scene.token).is_ok()),
    ("begin", |mut scene| scene.client.begin().is_ok()),
    ("begin_with", |mut scene| scene.client.begin_with(&BeginTransaction::new()).is_ok()),
    ("commit", |mut scene| scene.client.commit(scene.transaction).is_ok()),
    ("abort", |mut scene| scene.client.abort(scene.transaction).is_ok()),
    ("send_frame", |mut scene| {
        scene.client.send_frame(&Frame::builder(Command::Send).build()).is_ok()
    }),
    ("send_heart_beat", |mut scene| scene.client.send_heart_beat().is_ok()),
    ("disconnect", |mut scene| scene.client.disconnect(START).is_ok()),
    ("disconnect_with", |mut scene| {
        scene.client.disconnect_with(&DisconnectRequest::new(), START).is_ok()
    }),
    ("reconnect", |mut scene| scene.client.reconnect(ClientConfig::new("/"), START).is_ok()),
];

#[test]
fn the_state_table_matches_the_client() {
    let machine = Machine {
        module: "client",
        states: &["Connecting", "Connected", "Disconnecting", "Closed"],
        calls: CALLS,
        own_timer: "receipt_timeout",
        scene,
        session: |scene| scene.client,
    };
    machine.assert_documented();
}
