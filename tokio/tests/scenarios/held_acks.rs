//! How a transaction keeps its job on the servers that would apply its ACK despite a refused SEND.

use core::pin::pin;

use stomp_tokio::proto::Limits;
use stomp_tokio::{AckMode, Client, EndReason, Error, Message, Transaction};
use tokio::time::{Instant, sleep, timeout};

use crate::acknowledgements::{confirm_all, three_jobs};
use crate::logs::warnings;
use crate::peer::{
    ACTIVEMQ, ARTEMIS, Connection, RABBITMQ, assert_pending, config, header, secs, start_as,
    within_a_second,
};

const MODE: AckMode = AckMode::ClientIndividual;

/// Begins a transaction that sends one result and acknowledges `jobs`. Returns it with the SEND.
async fn begin_with_result(
    client: &Client,
    connection: &mut Connection,
    jobs: &[&Message],
) -> (Transaction, String) {
    let transaction = client.begin().await.unwrap();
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
    for (server, mode) in [(ARTEMIS, MODE), (ARTEMIS, AckMode::Client), (RABBITMQ, MODE)] {
        for (max_outbox_len, is_commit_first) in
            [(1, false), (1, true), (4096, false), (4096, true)]
        {
            let limits = Limits { max_outbox_len, max_pending_receipts: 1, ..Limits::CLIENT };
            let (client, _peer, mut connection) = start_as(config().limits(limits), server).await;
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
        ("unsubscribe", Ok(()), "ACK:a UNSUBSCRIBE:1"),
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
            "unsubscribe" => within_a_second(jobs.unsubscribe()).await.unwrap(),
            "drop" => drop(jobs),
            _ => assert_pending(client.disconnect()).await,
        }
        answer(&mut connection, &send, "RECEIPT").await;
        let outcome = tokio::join!(commit, confirm_all(&mut connection));
        assert_eq!(outcome, (result, frames.to_owned()), "{call}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_dropped_commit_continues() {
    for (server, frames) in
        [(ARTEMIS, "COMMIT ACK:a"), (RABBITMQ, "COMMIT ACK:a"), (ACTIVEMQ, "ACK:a COMMIT")]
    {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
        let (transaction, send) = begin_with_result(&client, &mut connection, &[&a]).await;
        assert_pending(transaction.commit()).await;
        sleep(secs(1)).await;
        answer(&mut connection, &send, "RECEIPT").await;
        assert_eq!(confirm_all(&mut connection).await, frames, "{server}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_dropped_commit_that_times_out_leaves_the_job_unacknowledged() {
    let (client, _peer, mut connection) =
        start_as(config().receipt_timeout(secs(9)), ARTEMIS).await;
    let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
    let (transaction, _send) = begin_with_result(&client, &mut connection, &[&a]).await;
    assert_pending(transaction.commit()).await;
    assert_eq!(confirm_all(&mut connection).await, "COMMIT");
    sleep(secs(9)).await;
    a.ack().await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "ACK:a");
}

#[tokio::test(start_paused = true)]
async fn acks_follow_the_commit_with_or_without_receipts() {
    const DISCARD: [(&str, &str); 1] = [("requeue", "false")];
    for receipts in [false, true] {
        let (client, _peer, mut connection) = start_as(config().receipts(receipts), ARTEMIS).await;
        let (_jobs, [a, b, c]) = three_jobs(&client, &mut connection, MODE).await;
        let transaction = client.begin().await.unwrap();
        transaction.ack(&a).await.unwrap();
        transaction.nack_with(&b, &DISCARD).await.unwrap();
        transaction.ack(&c).await.unwrap();
        let outcome = tokio::join!(transaction.commit(), confirm_all(&mut connection));
        assert_eq!(outcome, (Ok(()), "BEGIN COMMIT ACK:a NACK:b ACK:c".into()));
        assert_eq!(
            [a.ack().await, b.nack_with(&DISCARD).await, c.ack().await],
            [Ok(()), Ok(()), Ok(())]
        );
        assert_eq!(confirm_all(&mut connection).await, "");
    }
}

#[tokio::test(start_paused = true)]
async fn rabbitmq_gets_the_acks_before_commit_only_without_a_send() {
    for (has_send, unsubscribes, frames) in [
        (true, false, "BEGIN SEND COMMIT ACK:a ACK:b ACK:c"),
        (false, false, "BEGIN ACK:a ACK:b ACK:c COMMIT"),
        (true, true, "BEGIN SEND BEGIN ACK:a ACK:b ACK:c UNSUBSCRIBE:1 COMMIT COMMIT"),
        (false, true, "BEGIN ACK:a ACK:b ACK:c UNSUBSCRIBE:1 COMMIT"),
    ] {
        let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
        let (jobs, [_, b, c]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        let mut jobs = Some(jobs);
        let work = async {
            let transaction = client.begin().await?;
            transaction.ack(&b).await?;
            transaction.ack(&c).await?;
            if has_send {
                transaction.send("results").await?;
            }
            if unsubscribes {
                jobs.take().unwrap().unsubscribe().await?;
            }
            transaction.commit().await
        };
        assert_eq!(tokio::join!(work, confirm_all(&mut connection)), (Ok(()), frames.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn unsubscribe_precedes_the_end_of_each_of_several_transactions_on_rabbitmq() {
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    let (jobs, [a, b, _]) = three_jobs(&client, &mut connection, AckMode::ClientIndividual).await;
    let work = async {
        let transactions = [client.begin().await?, client.begin().await?];
        for (transaction, job) in transactions.iter().zip([&a, &b]) {
            transaction.send("results").await?;
            transaction.ack(job).await?;
        }
        jobs.unsubscribe().await?;
        let [first, second] = transactions;
        first.commit().await?;
        second.abort().await
    };
    let (result, frames) = tokio::join!(work, confirm_all(&mut connection));
    assert_eq!(result, Ok(()));
    let end = "BEGIN ACK:a BEGIN ACK:b UNSUBSCRIBE:1 COMMIT COMMIT ABORT ABORT";
    assert_eq!(frames, format!("BEGIN BEGIN SEND SEND {end}"));
}

#[tokio::test(start_paused = true)]
async fn first_send_after_unsubscribe_is_stale_on_rabbitmq_if_it_asks_for_a_receipt() {
    for (has_receipt, expected) in [(true, Err(Error::Stale)), (false, Ok(()))] {
        let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
        let (jobs, [a, ..]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        let work = async {
            let transaction = client.begin().await?;
            transaction.ack(&a).await?;
            jobs.unsubscribe().await?;
            transaction.send("results").receipt(has_receipt).await?;
            transaction.commit().await
        };
        assert_eq!(tokio::join!(work, confirm_all(&mut connection)).0, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn commit_waits_for_the_receipts_of_its_sends_on_activemq() {
    let rejected = Error::Rejected { message: String::new(), explanation: String::new() };
    for (command, is_nacked, result, frames) in [
        ("RECEIPT", false, Ok(()), "COMMIT"),
        ("ERROR", false, Err(rejected), ""),
        ("RECEIPT", true, Err(Error::Stale), "ABORT NACK:a"),
    ] {
        let (client, _peer, mut connection) = start_as(config(), ACTIVEMQ).await;
        let (_jobs, [a, ..]) = three_jobs(&client, &mut connection, MODE).await;
        let (transaction, send) = begin_with_result(&client, &mut connection, &[&a]).await;
        let mut commit = pin!(transaction.commit());
        assert_pending(&mut commit).await;
        // The wait holds back no other call.
        client.send("other").no_receipt().await.unwrap();
        assert_eq!(confirm_all(&mut connection).await, "ACK:a SEND");
        if is_nacked {
            a.nack().await.unwrap();
        }
        answer(&mut connection, &send, command).await;
        assert_eq!(tokio::join!(commit, confirm_all(&mut connection)), (result, frames.into()));
    }
}

#[tokio::test(start_paused = true)]
async fn reader_that_waits_for_a_window_full_of_held_acks_gets_the_cause() {
    for (body_len, is_full) in [(4000, false), (6000, true)] {
        let (client, _peer, mut connection) = start_as(config(), ARTEMIS).await;
        let mut jobs = connection.confirm_subscribe(client.subscribe("/a").ack_mode(MODE)).await;
        let transaction = client.begin().await.unwrap();
        for id in ["a", "b"] {
            let head =
                format!("MESSAGE\nsubscription:1\nmessage-id:{id}\nack:{id}\ndestination:/a");
            connection.write(&format!("{head}\n\n{}\0", "x".repeat(body_len))).await;
            transaction.ack(&jobs.recv().await.unwrap()).await.unwrap();
        }
        // A slow transaction is harmless while nobody waits for a message.
        sleep(secs(100)).await;
        assert_eq!(jobs.end_reason(), None);

        let start = Instant::now();
        let has_ended = matches!(timeout(secs(100), jobs.recv()).await, Ok(Err(_)));
        assert_eq!(has_ended && start.elapsed() <= secs(30), is_full);
        assert_eq!(jobs.end_reason(), is_full.then_some(EndReason::WindowFull { window: 10_240 }));
        let (result, frames) = tokio::join!(transaction.commit(), confirm_all(&mut connection));
        assert_eq!(result, Ok(()));
        assert!(frames.starts_with("BEGIN COMMIT ACK:a ACK:b"), "{frames}");
    }
}

/// ActiveMQ never frees a message that a transaction has acknowledged in `client-individual` mode.
#[tokio::test(start_paused = true)]
async fn only_the_default_modes_ack_follows_the_commit_on_activemq() {
    warnings();
    for is_default_first in [false, true] {
        let (client, _peer, mut connection) = start_as(config(), ACTIVEMQ).await;
        let (_batch, [chosen, ..]) = three_jobs(&client, &mut connection, AckMode::Client).await;
        let mut jobs = connection.confirm_subscribe(client.subscribe("/queue/a")).await;
        connection.deliver("2", "job").await;
        let job = jobs.recv().await.unwrap();
        let acks = if is_default_first { [&job, &chosen] } else { [&chosen, &job] };
        let (transaction, send) = begin_with_result(&client, &mut connection, &acks).await;
        assert_eq!(connection.frame().await, "ACK\nid:a\ntransaction:1\n\n");
        // UNSUBSCRIBE waits, because ActiveMQ would ignore the ACK after it.
        within_a_second(jobs.unsubscribe()).await.unwrap();

        let mut commit = pin!(transaction.commit());
        assert_pending(&mut commit).await;
        answer(&mut connection, &send, "RECEIPT").await;
        let frame = connection.frame().await;
        assert!(frame.starts_with("COMMIT") && connection.frame().await.is_empty());
        answer(&mut connection, &frame, "RECEIPT").await;
        assert_pending(&mut commit).await;
        assert!(connection.confirm().await.starts_with("ACK\nid:job\nreceipt:"));
        assert_eq!(within_a_second(commit).await, Ok(()));
        assert_eq!(confirm_all(&mut connection).await, "UNSUBSCRIBE:2");
        assert_eq!(warnings(), "");
    }
}

#[tokio::test(start_paused = true)]
async fn default_modes_ack_waits_for_the_commit_on_activemq_without_receipts_too() {
    let (client, _peer, mut connection) = start_as(config().receipts(false), ACTIVEMQ).await;
    let mut jobs = client.subscribe("/queue/a").await.unwrap();
    connection.deliver("1", "job").await;
    let transaction = client.begin().await.unwrap();
    transaction.ack(&jobs.recv().await.unwrap()).await.unwrap();
    assert_eq!(confirm_all(&mut connection).await, "SUBSCRIBE:1 BEGIN");

    let mut commit = pin!(transaction.commit());
    assert_pending(&mut commit).await;
    let frame = connection.frame().await;
    assert!(frame.starts_with("COMMIT") && connection.frame().await.is_empty());
    answer(&mut connection, &frame, "RECEIPT").await;
    assert_eq!(confirm_all(&mut connection).await, "ACK:job");
    assert_eq!(within_a_second(commit).await, Ok(()));
}
