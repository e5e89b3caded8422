//! The caller's ids, on the wire and in replies.

use futures_util::{SinkExt, StreamExt};
use stomp_programs::library::{Ack, AckId, Command, Connection, Error, Message, Reply};
use stomp_proto::Version;
use tokio::io::{AsyncWriteExt, DuplexStream};

use super::{Broker, OPTIONS, connect, expect_wake, send, subscribe};

async fn next_message(connection: &mut Connection<DuplexStream>) -> Message {
    let reply = expect_wake(connection.next()).await;
    let Some(Ok(Reply::Message(message))) = reply else { panic!("{reply:?}") };
    message
}

/// Subscribes, and receives three messages.
async fn receive(
    connection: &mut Connection<DuplexStream>,
    broker: &mut Broker,
    id: &str,
    ack: Ack,
) -> [AckId; 3] {
    connection.send(subscribe(id, ack).into()).await.unwrap();
    assert!(broker.read().await.contains(&format!("\nid:{id}\n")));
    let mut ack_ids = Vec::new();
    for number in 0..3 {
        broker.deliver(id, &format!("m{number}")).await;
        let message = next_message(connection).await;
        assert_eq!(message.subscription.as_deref(), Some(id));
        ack_ids.push(message.ack_id.unwrap());
    }
    ack_ids.try_into().unwrap()
}

fn ack(message: AckId, transaction: Option<&str>) -> Command {
    Command::Ack { message, transaction: transaction.map(Into::into) }
}

#[tokio::test(start_paused = true)]
async fn every_request_gets_its_receipt_under_the_callers_id() {
    for (version, first, second) in [
        (Version::V1_0, "message-id:m0", "message-id:m1"),
        (Version::V1_1, "subscription:7\nmessage-id:m0", "subscription:7\nmessage-id:m1"),
        (Version::V1_2, "id:ack-m0", "id:ack-m1"),
    ] {
        let (mut connection, mut broker) = connect(version, "0,0").await;
        let messages = receive(&mut connection, &mut broker, "7", Ack::Individual).await;
        // The caller's ids are numbers that the session uses for something else.
        let commands = [
            (Command::Begin { transaction: "2".into() }, "BEGIN\ntransaction:1".to_owned()),
            (Command::Begin { transaction: "1".into() }, "BEGIN\ntransaction:2".into()),
            (send("", Some("2")), "SEND\ndestination:/q\ntransaction:1".into()),
            (ack(messages[0], Some("1")), format!("ACK\n{first}\ntransaction:2")),
            (Command::Nack { message: messages[1], transaction: None }, format!("NACK\n{second}")),
            (Command::Commit { transaction: "2".into() }, "COMMIT\ntransaction:1".into()),
            (Command::Abort { transaction: "1".into() }, "ABORT\ntransaction:2".into()),
            (Command::Unsubscribe { id: "7".into() }, "UNSUBSCRIBE\nid:7".into()),
            (subscribe("7", Ack::Cumulative), "SUBSCRIBE\nid:7\ndestination:/q\nack:client".into()),
            (Command::Disconnect, "DISCONNECT".into()),
        ];
        for (number, (command, head)) in (1..).zip(commands) {
            let id = (11 - number).to_string();
            connection.send(command.with_receipt(&id)).await.unwrap();
            assert_eq!(broker.read().await, format!("{head}\nreceipt:{number}\n\n"));
            broker.write(&format!("RECEIPT\nreceipt-id:{number}\n\n\0")).await;
            assert_eq!(expect_wake(connection.next()).await, Some(Ok(Reply::Receipt(id))));
        }
        assert_eq!(expect_wake(connection.next()).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn subscription_carries_the_callers_headers_unless_one_is_reserved() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    for (name, expected) in [("ack", Err(Error::Invalid)), ("prefetch-count", Ok(()))] {
        let command = Command::SubscribeWith {
            id: "s".into(),
            destination: "/q".into(),
            ack: Ack::Individual,
            headers: vec![(name.into(), "2".into())],
        };
        assert_eq!(connection.send(command.into()).await, expected);
    }
    let head = "SUBSCRIBE\nid:s\ndestination:/q\nack:client-individual\nprefetch-count:2";
    assert_eq!(broker.read().await, format!("{head}\n\n"));
    broker.deliver("s", "m").await;
    let message = next_message(&mut connection).await.ack_id.unwrap();
    connection.send(ack(message, None).into()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_a_cumulative_ack_prunes_earlier_tokens_and_only_of_its_subscription() {
    for version in Version::ALL {
        for (mode, earlier) in [(Ack::Cumulative, Err(Error::UnknownId)), (Ack::Individual, Ok(()))]
        {
            let (mut connection, mut broker) = connect(version, "0,0").await;
            let other = receive(&mut connection, &mut broker, "other", mode).await;
            let messages = receive(&mut connection, &mut broker, "s", mode).await;
            for (message, expected) in [
                (messages[1], Ok(())),
                (messages[1], Err(Error::UnknownId)),
                (messages[0], earlier),
                (messages[2], Ok(())),
                (other[0], Ok(())),
            ] {
                assert_eq!(connection.send(ack(message, None).into()).await, expected);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn ack_in_a_transaction_uses_its_token_up_only_on_commit() {
    for (end, expected) in [
        (Command::Commit { transaction: "t".into() }, Err(Error::UnknownId)),
        (Command::Abort { transaction: "t".into() }, Ok(())),
    ] {
        let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
        let [message, ..] = receive(&mut connection, &mut broker, "s", Ack::Individual).await;
        for command in [Command::Begin { transaction: "t".into() }, ack(message, Some("t")), end] {
            connection.send(command.into()).await.unwrap();
        }
        assert_eq!(connection.send(ack(message, None).into()).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn unsubscribing_prunes_the_tokens_and_a_late_message_still_arrives() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    let [message, ..] = receive(&mut connection, &mut broker, "s", Ack::Individual).await;
    connection.send(Command::Unsubscribe { id: "s".into() }.into()).await.unwrap();
    assert_eq!(connection.send(ack(message, None).into()).await, Err(Error::UnknownId));
    broker.deliver("s", "late").await;
    let late = next_message(&mut connection).await;
    assert_eq!((late.subscription, late.ack_id, late.body), (None, None, "late".into()));
}

#[tokio::test(start_paused = true)]
async fn refused_request_writes_nothing_and_leaves_the_connection_usable() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    for command in [subscribe("s", Ack::Auto), Command::Begin { transaction: "t".into() }] {
        connection.send(command.clone().into()).await.unwrap();
        broker.read().await;
        assert_eq!(connection.send(command.with_receipt("r")).await, Err(Error::DuplicateId));
    }
    for (command, error) in [
        (send("", Some("none")), Error::UnknownId),
        (Command::Commit { transaction: "none".into() }, Error::UnknownId),
        (Command::Unsubscribe { id: "none".into() }, Error::UnknownId),
        (subscribe("\0", Ack::Auto), Error::Invalid),
    ] {
        assert_eq!(connection.send(command.with_receipt("r")).await, Err(error));
    }
    connection.send(Command::Commit { transaction: "t".into() }.into()).await.unwrap();
    assert_eq!(broker.read().await, "COMMIT\ntransaction:1\n\n");
}

#[tokio::test(start_paused = true)]
async fn error_has_the_callers_receipt_and_empties_the_tables() {
    for version in Version::ALL {
        for (header, receipt) in [("receipt-id:2\n", Some("second".into())), ("", None)] {
            let (mut connection, mut broker) = connect(version, "0,0").await;
            let [message, ..] = receive(&mut connection, &mut broker, "s", Ack::Individual).await;
            for id in ["first", "second"] {
                connection.send(send("x", None).with_receipt(id)).await.unwrap();
            }
            broker.write(&format!("ERROR\n{header}message:no\n\n\0")).await;
            let error = Error::Broker { message: "no".into(), receipt };
            assert_eq!(expect_wake(connection.next()).await, Some(Err(error)));
            assert_eq!(connection.send(ack(message, None).into()).await, Err(Error::UnknownId));
            assert_eq!(connection.send(send("x", None).into()).await, Err(Error::Closed));
            assert_eq!(expect_wake(connection.next()).await, None);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn disconnect_gets_no_receipt_if_the_broker_only_closes() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    connection.send(Command::Disconnect.with_receipt("bye")).await.unwrap();
    broker.read().await;
    broker.0.shutdown().await.unwrap();
    assert_eq!(expect_wake(connection.next()).await, None);
}

#[tokio::test(start_paused = true)]
async fn truncated_frame_is_reported_as_a_closed_connection() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    broker.0.write_all(b"MESSAGE\nsubscr").await.unwrap();
    broker.0.shutdown().await.unwrap();
    assert_eq!(expect_wake(connection.next()).await, Some(Err(Error::Closed)));
}

#[tokio::test(start_paused = true)]
async fn failed_handshake_is_reported_by_kind() {
    for (answer, expected) in [
        ("ERROR\nmessage:no\n\n\0", Error::Broker { message: "no".into(), receipt: None }),
        ("HTTP/1.1 400 Bad Request\r\n\r\n", Error::Protocol),
        ("", Error::TimedOut),
    ] {
        let (near, mut far) = tokio::io::duplex(1024);
        far.write_all(answer.as_bytes()).await.unwrap();
        assert_eq!(Connection::open(near, OPTIONS).await.err(), Some(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn ack_id_of_an_earlier_connection_is_unknown() {
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    let [old, ..] = receive(&mut connection, &mut broker, "s", Ack::Individual).await;
    drop(connection);
    let (mut connection, mut broker) = connect(Version::V1_2, "0,0").await;
    receive(&mut connection, &mut broker, "s", Ack::Individual).await;
    assert_eq!(connection.send(ack(old, None).into()).await, Err(Error::UnknownId));
}

/// Neither broker confirms an aborted SEND here. There are more of them than the limit of 65,536.
#[tokio::test(start_paused = true)]
async fn receipts_of_aborted_sends_are_forgotten_only_on_rabbitmq() {
    for (server, expected) in [("RabbitMQ/4.2.5", Ok(())), ("ActiveMQ/5.17.2", Err(Error::Busy))] {
        let (near, mut far) = tokio::io::duplex(1 << 16);
        let connected = format!("CONNECTED\nversion:1.2\nserver:{server}\n\n\0");
        far.write_all(connected.as_bytes()).await.unwrap();
        let mut connection = Connection::open(near, OPTIONS).await.unwrap();
        let requests = async {
            for _ in 0..66 {
                connection.feed(Command::Begin { transaction: "t".into() }.into()).await?;
                for _ in 0..1000 {
                    connection.feed(send("", Some("t")).with_receipt("sent")).await?;
                }
                connection.send(Command::Abort { transaction: "t".into() }.into()).await?;
            }
            Ok(())
        };
        let mut discarded = tokio::io::sink();
        tokio::select! {
            result = expect_wake(requests) => assert_eq!(result, expected, "{server}"),
            result = tokio::io::copy(&mut far, &mut discarded) => panic!("{result:?}"),
        }
    }
}
