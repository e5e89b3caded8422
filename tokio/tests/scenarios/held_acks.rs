//! `hold_acks` on Artemis, which applies an ACK at once and keeps reading after an ERROR.

use core::pin::pin;

use stomp_tokio::proto::Limits;
use stomp_tokio::{AckMode, Client, Error, Message, Transaction};

use crate::acknowledgements::{confirm_all, three_jobs};
use crate::peer::{
    ARTEMIS, Connection, assert_pending, config, header, secs, start_as, within_a_second,
};

const MODE: AckMode = AckMode::ClientIndividual;

/// Begins a transaction that sends one result and holds the ACKs of `jobs`. Returns it with the SEND.
async fn begin_with_result(
    client: &Client,
    connection: &mut Connection,
    jobs: &[&Message],
) -> (Transaction, String) {
    let transaction = client.begin().await.unwrap().hold_acks();
    assert!(connection.frame().await.starts_with("BEGIN"));
    transaction.send("results").await.unwrap();
    for job in jobs {
        transaction.ack(job).await.unwrap();
    }
    (transaction, connection.frame().await)
}

async fn answer(connection: &mut Connection, request: &str, command: &str) {
    let receipt = header(request, "receipt").unwrap();
    connection.write(&format!("{command}\nreceipt-id:{receipt}\n\n\0")).await;
}

#[tokio::test(start_paused = true)]
async fn acks_are_written_after_all_receipts_and_commit_waits_until_they_are_confirmed() {
    for mode in [MODE, AckMode::Client] {
        for (max_outbox_len, is_commit_first) in
            [(1, false), (1, true), (4096, false), (4096, true)]
        {
            let limits = Limits { max_outbox_len, max_pending_receipts: 1, ..Limits::CLIENT };
            let (client, _peer, mut connection) = start_as(config().limits(limits), ARTEMIS).await;
            let (_jobs, [a, b, c]) = three_jobs(&client, &mut connection, mode).await;
            let (transaction, send) = begin_with_result(&client, &mut connection, &[&a, &b]).await;
            let mut commit = pin!(transaction.commit());
            assert_pending(&mut commit).await;
            let mut requests = [send, connection.frame().await];
            requests.rotate_left(is_commit_first.into());
            for request in requests {
                assert_eq!(connection.frame().await, "");
                answer(&mut connection, &request, "RECEIPT").await;
            }
            assert_eq!(connection.frame().await, "ACK\nid:a\n\n");
            assert_pending(&mut commit).await;
            assert!(connection.confirm().await.starts_with("ACK\nid:b\nreceipt:"));
            assert_eq!(within_a_second(commit).await, Ok(()));
            for job in [a, b, c] {
                job.ack().await.unwrap();
            }
            assert_eq!(confirm_all(&mut connection).await, "ACK:c");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn no_ack_is_written_unless_the_commit_and_its_message_are_confirmed() {
    let rejected = Error::Rejected { message: String::new(), explanation: String::new() };
    for (answers, error) in [
        (["ERROR", "RECEIPT"], rejected.clone()),
        (["RECEIPT", "ERROR"], rejected),
        (["RECEIPT", ""], Error::TimedOut),
        (["", "RECEIPT"], Error::TimedOut),
    ] {
        let config = config().receipt_timeout(secs(9));
        let (client, _peer, mut connection) = start_as(config, ARTEMIS).await;
        let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
        let (transaction, send) = begin_with_result(&client, &mut connection, &[&a]).await;
        let (result, ()) = tokio::join!(transaction.commit(), async {
            let requests = [send, connection.frame().await];
            for (request, command) in requests.iter().zip(answers) {
                if !command.is_empty() {
                    answer(&mut connection, request, command).await;
                }
            }
        });
        assert_eq!((result, &*connection.read_available().await), (Err(error), ""), "{answers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_during_the_commit_never_causes_a_second_or_late_acknowledgement() {
    for (call, result, frames) in [
        ("nack", Ok(()), "ACK:a"),
        ("later ack", Err(Error::ConnectionLost), "ACK:b"),
        ("unsubscribe", Err(Error::ConnectionLost), "UNSUBSCRIBE:1"),
        ("drop", Ok(()), "ACK:a UNSUBSCRIBE:1"),
        ("disconnect", Ok(()), "ACK:a DISCONNECT"),
    ] {
        let (client, _peer, mut connection) = start_as(config(), ARTEMIS).await;
        let (jobs, [a, b, _]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        let (transaction, send) = begin_with_result(&client, &mut connection, &[&a]).await;
        let mut commit = pin!(transaction.commit());
        assert_pending(&mut commit).await;
        connection.confirm().await;
        match call {
            "nack" => assert_eq!(a.nack().await, Err(Error::Stale)),
            "later ack" => b.ack().await.unwrap(),
            "unsubscribe" => assert_pending(jobs.unsubscribe()).await,
            "drop" => drop(jobs),
            _ => assert_pending(client.disconnect()).await,
        }
        answer(&mut connection, &send, "RECEIPT").await;
        let outcome = tokio::join!(commit, confirm_all(&mut connection));
        assert_eq!(outcome, (result, frames.to_owned()), "{call}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_dropped_commit_leaves_the_job_unacknowledged() {
    let (client, _peer, mut connection) = start_as(config(), ARTEMIS).await;
    let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
    let (transaction, send) = begin_with_result(&client, &mut connection, &[&a]).await;
    assert_pending(transaction.commit()).await;
    answer(&mut connection, &send, "RECEIPT").await;
    assert_eq!(confirm_all(&mut connection).await, "COMMIT");
    a.ack().await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "ACK:a");
}

#[tokio::test(start_paused = true)]
async fn only_the_acks_that_were_held_follow_the_commit_with_or_without_receipts() {
    for receipts in [false, true] {
        let (client, _peer, mut connection) = start_as(config().receipts(receipts), ARTEMIS).await;
        let (_jobs, [a, b, c]) = three_jobs(&client, &mut connection, MODE).await;
        let transaction = client.begin().await.unwrap();
        transaction.ack(&a).await.unwrap();
        let transaction = transaction.hold_acks();
        transaction.nack_with(&b, &[("requeue", "false")]).await.unwrap();
        transaction.ack(&c).await.unwrap();
        let outcome = tokio::join!(transaction.commit(), confirm_all(&mut connection));
        assert_eq!(outcome, (Ok(()), "BEGIN ACK:a COMMIT NACK:b ACK:c".into()));
        assert_eq!([a.ack().await, c.ack().await], [Ok(()), Ok(())]);
        assert_eq!(confirm_all(&mut connection).await, "");
    }
}
