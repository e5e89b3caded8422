//! What a commit waits for, and what becomes of the acknowledgements in a transaction.

use core::pin::pin;

use stomp_tokio::proto::Limits;
use stomp_tokio::{AckMode, Client, Error, Transaction};

use crate::acknowledgements::{confirm_all, three_jobs};
use crate::peer::{
    ACTIVEMQ, ARTEMIS, Connection, RABBITMQ, STOMP_BROKER, assert_pending, config, header, secs,
    start, start_as, within_a_second,
};

const MODE: AckMode = AckMode::ClientIndividual;

/// Begins a transaction with `count` messages. Returns it with the receipts that they ask for.
async fn begin_with_sends(
    client: &Client,
    connection: &mut Connection,
    count: usize,
) -> (Transaction, Vec<String>) {
    let (transaction, mut receipts) = (client.begin().await.unwrap(), Vec::new());
    assert!(connection.frame().await.starts_with("BEGIN"));
    for _ in 0..count {
        within_a_second(transaction.send("/exchange/results")).await.unwrap();
        receipts.push(header(&connection.frame().await, "receipt").unwrap().to_owned());
    }
    (transaction, receipts)
}

#[tokio::test(start_paused = true)]
async fn commit_waits_for_every_receipt_in_any_order_and_beyond_the_limits() {
    for commit_at in [0, 2, 5] {
        let limits = Limits { max_pending_receipts: 1, ..Limits::CLIENT };
        let (client, _peer, mut connection) = start(config().max_pending(1).limits(limits)).await;
        let (transaction, mut receipts) = begin_with_sends(&client, &mut connection, 5).await;
        let mut commit = pin!(transaction.commit());
        assert_pending(&mut commit).await;
        receipts.insert(commit_at, header(&connection.frame().await, "receipt").unwrap().into());
        for receipt in receipts {
            assert_pending(&mut commit).await;
            connection.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0").repeat(2)).await;
        }
        assert_eq!(within_a_second(commit).await, Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn commit_fails_if_only_commit_is_confirmed() {
    let rejected = |body: &str| Error::Rejected { message: "no".into(), explanation: body.into() };
    for (frame, error) in [
        ("ERROR\nmessage:no\n\nno exchange 'results'\0", rejected("no exchange 'results'")),
        ("ERROR\nmessage:no\n\ninvalid header\0", rejected("invalid header")),
        ("ERROR\nmessage:no\nreceipt-id:SEND\n\n\0", rejected("")),
        ("ERROR\nmessage:broker is shutting down\n\n\0", Error::ConnectionLost),
        ("", Error::TimedOut),
    ] {
        let (client, _peer, mut connection) = start(config().receipt_timeout(secs(9))).await;
        let (transaction, receipts) = begin_with_sends(&client, &mut connection, 2).await;
        let (result, ()) = tokio::join!(transaction.commit(), async {
            connection.confirm().await;
            connection.write(&frame.replace("SEND", &receipts[1])).await;
        });
        assert_eq!(result, Err(error), "{frame}");
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_waits_for_the_receipts_of_an_aborted_transaction() {
    let (client, _peer, mut connection) = start(config()).await;
    drop(begin_with_sends(&client, &mut connection, 2).await);
    within_a_second(client.flush()).await.unwrap();
    let ((), frames) =
        tokio::join!(within_a_second(client.disconnect()), confirm_all(&mut connection));
    assert_eq!(frames, "ABORT DISCONNECT");
}

#[tokio::test(start_paused = true)]
async fn commit_does_not_wait_for_a_message_without_a_receipt() {
    let (client, _peer, mut connection) = start(config()).await;
    let (transaction, _) = begin_with_sends(&client, &mut connection, 0).await;
    transaction.send("/app/a").receipt(false).await.unwrap();
    assert_eq!(header(&connection.frame().await, "receipt"), None);
    assert_eq!(connection.confirm_call(transaction.commit()).await.0, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn acks_count_only_if_their_transaction_commits() {
    for (commits, frames) in [(true, "BEGIN ACK:b COMMIT"), (false, "BEGIN ACK:b ABORT ACK:b")] {
        let (client, _peer, mut connection) = start(config()).await;
        let (_jobs, [a, b, _]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        let work = async {
            let transaction = client.begin().await?;
            for job in [&b, &b, &a] {
                transaction.ack(job).await?;
            }
            assert_eq!(a.ack().await, Err(Error::Stale));
            if commits {
                transaction.commit().await?;
            } else {
                drop(transaction);
            }
            b.ack().await
        };
        assert_eq!(tokio::join!(work, confirm_all(&mut connection)), (Ok(()), frames.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn held_acks_are_written_only_with_commit() {
    let limits = Limits { max_outbox_len: 1, ..Limits::CLIENT };
    let (client, _peer, mut connection) = start(config().limits(limits)).await;
    let (_jobs, [a, b, _]) = three_jobs(&client, &mut connection, MODE).await;
    client.begin().await.unwrap().hold_acks().ack(&a).await.unwrap();
    let transaction = client.begin().await.unwrap().hold_acks();
    transaction.ack(&a).await.unwrap();
    transaction.nack(&b).await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "BEGIN ABORT BEGIN");
    let outcome = tokio::join!(transaction.commit(), confirm_all(&mut connection));
    assert_eq!(outcome, (Ok(()), "ACK:a NACK:b COMMIT".into()));
}

#[tokio::test(start_paused = true)]
async fn nack_of_a_covered_message_is_never_lost_to_a_commit() {
    for (server, result, frames) in [
        (RABBITMQ, Err(Error::Stale), "BEGIN ABORT NACK:a"),
        (ACTIVEMQ, Err(Error::Stale), "BEGIN ACK:b ABORT NACK:a"),
    ] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let (_jobs, [a, b, _]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        let transaction = client.begin().await.unwrap();
        transaction.ack(&b).await.unwrap();
        a.nack().await.unwrap();
        let outcome = tokio::join!(transaction.commit(), confirm_all(&mut connection));
        assert_eq!(outcome, (result, frames.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn commit_after_unsubscribe_fails_only_if_a_late_ack_would_fail() {
    for (server, is_dropped, result, frames) in [
        (ACTIVEMQ, true, Ok(()), "BEGIN ACK:a COMMIT UNSUBSCRIBE:1"),
        (ACTIVEMQ, false, Err(Error::Stale), "BEGIN ACK:a UNSUBSCRIBE:1 ABORT"),
        (RABBITMQ, false, Ok(()), "BEGIN ACK:a UNSUBSCRIBE:1 COMMIT"),
        (ARTEMIS, false, Ok(()), "BEGIN COMMIT ACK:a UNSUBSCRIBE:1"),
    ] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let (jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
        let work = async {
            let transaction = client.begin().await?;
            transaction.ack(&a).await?;
            if is_dropped {
                drop(jobs);
            } else {
                jobs.unsubscribe().await?;
            }
            transaction.commit().await
        };
        assert_eq!(tokio::join!(work, confirm_all(&mut connection)), (result, frames.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn transaction_refuses_a_message_of_another_client() {
    let (client, _peer, mut connection) = start(config()).await;
    let (other, _other_peer, _other_connection) = start(config()).await;
    let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
    let transaction = other.begin().await.unwrap().hold_acks();
    assert_eq!(transaction.ack(&a).await, Err(Error::Stale));
}

#[tokio::test(start_paused = true)]
async fn commit_fails_where_a_later_cumulative_ack_has_consumed_its_message() {
    for (server, result, frames) in [
        (RABBITMQ, Ok(()), "BEGIN ACK:b ACK:a COMMIT"),
        (ACTIVEMQ, Err(Error::Stale), "BEGIN ACK:a ACK:b ABORT"),
        (STOMP_BROKER, Ok(()), "BEGIN ACK:a ACK:b COMMIT"),
    ] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let (_jobs, [a, b, _]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        let transaction = client.begin().await.unwrap();
        transaction.ack(&a).await.unwrap();
        b.ack().await.unwrap();
        let outcome = tokio::join!(transaction.commit(), confirm_all(&mut connection));
        assert_eq!(outcome, (result, frames.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn nack_of_a_message_in_a_transaction_precedes_a_later_cumulative_ack() {
    for (server, frames) in [
        (RABBITMQ, "BEGIN ABORT NACK:a ACK:b"),
        (ACTIVEMQ, "BEGIN ACK:a ABORT NACK:a ACK:b"),
        (STOMP_BROKER, "BEGIN ACK:a ABORT NACK:a ACK:b"),
    ] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let (_jobs, [a, b, c]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        let transaction = client.begin().await.unwrap();
        transaction.ack(&a).await.unwrap();
        a.nack().await.unwrap();
        b.ack().await.unwrap();
        assert_eq!(confirm_all(&mut connection).await, frames, "{server}");

        transaction.send("/b").await.unwrap();
        transaction.ack(&c).await.unwrap();
        assert_eq!(transaction.commit().await, Err(Error::Stale));
        assert_eq!(confirm_all(&mut connection).await, "");
    }
}

#[tokio::test(start_paused = true)]
async fn abort_waits_for_its_receipt_and_frees_the_messages() {
    let limits = Limits { max_pending_receipts: 1, ..Limits::CLIENT };
    let (client, _peer, mut connection) = start(config().limits(limits)).await;
    let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
    let (transaction, _) = begin_with_sends(&client, &mut connection, 1).await;
    transaction.ack(&a).await.unwrap();
    // This takes the only slot for a receipt, so ABORT has to wait.
    let _send = client.send("/b").start().await;
    let mut abort = pin!(transaction.abort());
    for command in ["ACK", "SEND", "ABORT"] {
        assert_pending(&mut abort).await;
        assert!(connection.confirm().await.starts_with(command));
    }
    assert_eq!((within_a_second(abort).await, a.ack().await), (Ok(()), Ok(())));
    assert_eq!(confirm_all(&mut connection).await, "ACK:a");
}

#[tokio::test(start_paused = true)]
async fn abort_is_written_once_however_its_call_ends() {
    let (client, _peer, mut connection) = start(config().receipts(false)).await;
    let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
    within_a_second(client.begin().await.unwrap().abort()).await.unwrap();
    let transaction = client.begin().await.unwrap();
    transaction.ack(&a).await.unwrap();
    a.nack().await.unwrap();
    within_a_second(transaction.abort()).await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "BEGIN ABORT BEGIN ACK:a ABORT NACK:a");

    let (client, _peer, mut connection) = start(config()).await;
    assert_pending(client.begin().await.unwrap().abort()).await;
    assert_eq!(confirm_all(&mut connection).await, "BEGIN ABORT");
    let transaction = client.begin().await.unwrap();
    drop(connection);
    assert_eq!(transaction.abort().await, Err(Error::ConnectionLost));
}

#[tokio::test(start_paused = true)]
async fn confirmed_ack_waits_for_a_receipt_even_in_a_burst_or_with_receipts_off() {
    for server in ["", RABBITMQ] {
        let (client, _peer, mut connection) = start_as(config().receipts(false), server).await;
        let (_jobs, [a, b, c]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        for _ in 0..20 {
            client.send("/b").await.unwrap();
        }
        let mut ack = pin!(b.ack_confirmed());
        assert_pending(&mut ack).await;
        assert!(confirm_all(&mut connection).await.ends_with("ACK:b"));
        assert_eq!(within_a_second(ack).await, Ok(()));
        for acknowledged in [&a, &b] {
            assert_eq!(acknowledged.ack_confirmed().await, Err(Error::Stale));
        }
        let (result, ()) = tokio::join!(c.ack_confirmed(), async move {
            assert!(connection.frame().await.starts_with("ACK\nid:c"));
        });
        assert_eq!(result, Err(Error::ConnectionLost));
    }
}

#[tokio::test(start_paused = true)]
async fn transaction_does_not_continue_in_the_next_session() {
    let (client, mut peer, connection) = start(config()).await;
    let transaction = client.begin().await.unwrap();
    drop(connection);
    let mut connection = peer.accept().await;
    connection.confirm_call(client.send("/a")).await.0.unwrap();
    assert_eq!(within_a_second(transaction.send("/a")).await, Err(Error::ConnectionLost));
    assert_eq!(within_a_second(transaction.commit()).await, Err(Error::ConnectionLost));
    assert_eq!(connection.frame().await, "");
}

#[tokio::test(start_paused = true)]
async fn commit_after_a_failed_send_aborts_and_returns_its_error() {
    for (value, frames) in [("\0", "BEGIN SEND ABORT"), ("b", "BEGIN SEND SEND COMMIT ACK:a")] {
        let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
        let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
        let transaction = client.begin().await.unwrap();
        let first = transaction.send("/b").header("a", value).await;
        transaction.send("/b").await.unwrap();
        transaction.ack(&a).await.unwrap();
        let outcome = tokio::join!(transaction.commit(), confirm_all(&mut connection));
        assert_eq!(outcome, (first, frames.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn send_fails_on_rabbitmq_after_unsubscribe_has_forced_out_the_acks() {
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    let (jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
    let transaction = client.begin().await.unwrap();
    transaction.ack(&a).await.unwrap();
    let outcome = tokio::join!(jobs.unsubscribe(), confirm_all(&mut connection));
    assert_eq!(outcome, (Ok(()), "BEGIN ACK:a UNSUBSCRIBE:1".into()));
    assert_eq!(transaction.send("/b").await, Err(Error::Stale));
    let outcome = tokio::join!(transaction.commit(), confirm_all(&mut connection));
    assert_eq!(outcome, (Err(Error::Stale), "ABORT".into()));
}

/// On RabbitMQ the client writes a frame for each message that a cumulative ACK covers.
#[tokio::test(start_paused = true)]
async fn cumulative_ack_covers_what_an_aborted_transaction_had_reserved() {
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    let (_jobs, [_, b, c]) = three_jobs(&client, &mut connection, AckMode::Client).await;
    let aborted = client.begin().await.unwrap();
    aborted.ack(&b).await.unwrap();
    drop(aborted);
    let transaction = client.begin().await.unwrap();
    transaction.ack(&c).await.unwrap();
    let (result, frames) = tokio::join!(transaction.commit(), confirm_all(&mut connection));
    assert_eq!((result, &*frames), (Ok(()), "BEGIN ABORT BEGIN ACK:a ACK:b ACK:c COMMIT"));
}
