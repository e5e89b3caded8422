//! Follows the error guide where the advice for another cause of the same error would do harm.

use crate::prelude::*;

fn reconnect(pair: &mut Pair) {
    pair.drive();
    pair.lose_connection();
    pair.drive();
    pair.reconnect(pair.setup.client.clone());
    pair.drive();
}

fn begin_and_send(pair: &mut Pair) -> Transaction {
    let transaction = pair.client.begin().unwrap();
    for body in ["tea", "milk"] {
        let request = SendRequest::new("/queue/a").body(body).transaction(&transaction);
        pair.client.send(&request).unwrap();
    }
    transaction
}

#[test]
fn repeating_a_stale_transaction_sends_each_message_once() {
    for setup in Setup::all() {
        let mut pair = setup.connected();
        let stale = begin_and_send(&mut pair);
        reconnect(&mut pair);
        assert_eq!(pair.client.commit(stale).unwrap_err().error, UsageError::Stale.into());
        pair.drive();
        assert!(pair.broker.log.sent.is_empty(), "nothing resends the messages");

        let repeated = begin_and_send(&mut pair);
        pair.client.commit(repeated).unwrap();
        pair.drive();
        assert_eq!(pair.broker.log.sent, ["tea", "milk"]);
    }
}

#[test]
fn ignoring_a_duplicate_subscription_after_a_reconnect_leaves_one_that_works() {
    let unnamed = SubscribeRequest::new("/topic/a");
    for request in [unnamed.clone().id("mine"), unnamed] {
        for setup in Setup::all() {
            let mut pair = setup.connected();
            let handle = pair.app.subscribe(&mut pair.client, &request).unwrap();
            reconnect(&mut pair);
            let duplicate = Err(UsageError::DuplicateSubscription.into());
            assert_eq!(pair.client.subscribe(&request), duplicate);

            pair.broker.publish_all("/topic/a", ["news"]);
            pair.drive();
            assert_eq!(pair.broker.subscribers.len(), 1);
            assert_eq!(pair.app.bodies(), [b"news"]);
            assert_eq!(pair.app.message("news").subscription(), Some(handle));

            pair.client.subscribe(&request.clone().id("second")).unwrap();
            pair.drive();
            assert_eq!(pair.broker.subscribers.len(), 2);
        }
    }
}

#[test]
fn request_builders_take_the_handles_whose_ids_send_frame_refuses() {
    for setup in Setup::all() {
        let mut pair = setup.connected();
        let subscription = pair.subscribe("/queue/b", AckMode::Auto);
        let transaction = pair.client.begin().unwrap();
        for (command, name) in [(Command::Send, "transaction"), (Command::Unsubscribe, "id")] {
            let frame = Frame::builder(command).header(name, "1").build();
            assert_eq!(
                pair.client.send_frame(&frame),
                Err(UsageError::ReservedNumber(name).into())
            );
        }

        let request = SendRequest::new("/queue/a").body("tea");
        pair.client.send(&request.transaction(&transaction)).unwrap();
        pair.client.commit(transaction).unwrap();
        pair.client.unsubscribe(UnsubscribeRequest::new(subscription)).unwrap();
        pair.drive();
        assert_eq!(pair.broker.log.sent, ["tea"]);
        assert!(pair.broker.subscribers[0].has_ended);
        assert_eq!(pair.app.closed, None);
    }
}
