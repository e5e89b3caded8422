//! A SEND that names a queue which does not exist.

use crate::support::{TestBroker, Wire, commands, header, rabbitmq_uri, start};

/// Returns a session that has declared `/queue/a`, which another session has deleted since.
async fn sender_to_deleted_queue(broker: &TestBroker) -> Wire {
    let mut sender = broker.session().await;
    sender.request("SEND\ndestination:/queue/a\nreceipt:r\n\n\0").await;
    // STOMP can delete a queue only as that of a durable subscription.
    let durable = "id:0\ndurable:true\nauto-delete:false\nx-queue-name:a\nreceipt:r";
    let mut other = broker.session().await;
    other.request(&format!("SUBSCRIBE\ndestination:/topic/a\n{durable}\n\n\0")).await;
    other.request(&format!("UNSUBSCRIBE\n{durable}\n\n\0")).await;
    sender
}

#[tokio::test]
async fn send_to_a_missing_or_deleted_queue_is_refused() {
    let broker = start().await;
    for destination in ["/queue/a", "a", "/amq/queue/a"] {
        let sender = sender_to_deleted_queue(&broker).await;
        let error =
            sender.refused(&format!("SEND\ndestination:{destination}\nreceipt:r\n\n\0")).await;
        assert_eq!(header(&error, "message"), Some("not_found"), "{error}");
        assert_eq!(header(&error, "receipt-id"), Some("r"), "{error}");
    }
}

#[tokio::test]
async fn disconnect_does_not_confirm_a_send_to_a_deleted_queue() {
    let broker = start().await;
    let sender = sender_to_deleted_queue(&broker).await;
    let error = sender.refused("SEND\ndestination:/queue/a\n\n\0DISCONNECT\nreceipt:r\n\n\0").await;
    assert_eq!(header(&error, "message"), Some("not_found"), "{error}");
}

#[tokio::test]
async fn commit_keeps_its_job_if_the_result_has_no_queue() {
    let broker = start().await;
    broker.client().await.send("/queue/a", "job").await;
    // The second COMMIT also has a SEND that succeeds.
    for other in ["", "SEND\ndestination:/queue/c\ntransaction:t\n\n\0"] {
        let mut worker = broker.session().await;
        worker.send("SUBSCRIBE\nid:0\ndestination:/queue/a\nack:client\n\n\0").await;
        let job = worker.receive().await;
        let ack = format!("ACK\nid:{}\ntransaction:t\n\n\0", header(&job, "ack").unwrap());
        let result = "SEND\ndestination:/amq/queue/b\ntransaction:t\n\n\0";
        let commit = "COMMIT\ntransaction:t\nreceipt:r\n\n\0";
        let error = worker
            .refused(&format!("BEGIN\ntransaction:t\n\n\0{other}{result}{ack}{commit}"))
            .await;
        let outcome = ["message", "published", "refused"].map(|name| header(&error, name));
        if other.is_empty() || rabbitmq_uri().is_none() {
            assert_eq!(outcome, [Some("not_found"), None, None]);
        } else {
            assert_eq!(outcome, [Some("commit is incomplete"), Some("1"), Some("2")]);
        }
    }
    let mut next = broker.session().await;
    next.send("SUBSCRIBE\nid:0\ndestination:/queue/a\n\n\0").await;
    assert!(next.receive().await.ends_with("\n\njob"));
}

#[tokio::test]
async fn pipelined_send_to_a_missing_queue_is_the_only_one_blamed() {
    let broker = start().await;
    for place in [0, 1, 5, 9] {
        let send = |number| {
            let destination = if number == place { "/amq/queue/b" } else { "/queue/a" };
            format!("SEND\ndestination:{destination}\nreceipt:{number}\n\n\0")
        };
        let mut sender = broker.session().await;
        sender.send(&(0..10).map(send).collect::<String>()).await;
        let frames = sender.receive_to_end().await;
        let (error, receipts) = frames.split_last().unwrap();
        assert!(receipts.len() <= place, "{frames:?}");
        assert_eq!(header(error, "message"), Some("not_found"), "{error}");
        match header(error, "receipt-id") {
            Some(id) => assert_eq!(id, place.to_string()),
            None => assert_eq!(header(error, "outcome"), Some("unknown"), "{error}"),
        }
    }
}

#[tokio::test]
async fn sender_keeps_its_session_if_nobody_listens() {
    let broker = start().await;
    let mut sender = broker.session().await;
    sender.send("SEND\ndestination:/amq/queue/a\n\n\0").await;
    for prefix in ["/topic", "/exchange/amq.direct", "/exchange/amq.fanout", "/reply-queue"] {
        let others =
            sender.request(&format!("SEND\ndestination:{prefix}/a\nreceipt:r\n\n\0")).await;
        assert_eq!(commands(&others), [""; 0]);
    }
}

#[tokio::test]
async fn worker_outlives_a_requester_that_named_its_own_queue() {
    let broker = start().await;
    let (mut worker, mut requester) = (broker.session().await, broker.session().await);
    worker.request("SUBSCRIBE\nid:0\ndestination:/queue/service\nreceipt:r\n\n\0").await;
    requester.send("SUBSCRIBE\nid:0\ndestination:/queue/my%2Fown\ndurable:false\n\n\0").await;
    requester.send("SEND\ndestination:/queue/service\nreply-to:/amq/queue/my%2Fown\n\n\0").await;
    let request = worker.receive().await;
    let reply =
        format!("SEND\ndestination:{}\nreceipt:r\n\n42\0", header(&request, "reply-to").unwrap());
    worker.request(&reply).await;
    assert!(requester.receive().await.ends_with("\n\n42"));
    requester.request("UNSUBSCRIBE\nid:0\nreceipt:r\n\n\0").await;
    worker.request(&reply).await;
}
