//! What the result of `send` means for the message.

use core::future::IntoFuture;

use futures_util::future::join_all;
use stomp_tokio::{ContentLength, Error, Profile, Resend, SendError};
use tokio::time::sleep;

use crate::fixture::{
    Fixture, QUIET, Verdict, all_confirmed, config_for, ensure, ensure_no_message, fill, padded,
    start_sending,
};
use crate::network::{BUFFER_LEN, Condition};
use crate::runner::run_only;
use crate::server::Server::Relay;

pub(crate) async fn ok_means_received(f: &Fixture) -> Verdict {
    let (audit, client) = (f.audit(&f.queue).await, f.client().await);
    fill(&client, &f.queue, 0..20).await;
    f.network.set(Condition::RequestsStall);
    let stalled = start_sending(&client, &f.queue, 20..30).await;
    sleep(QUIET).await;
    f.cut(&client).await;
    let confirmed = (20..).zip(join_all(stalled).await).filter(|(_, result)| result.is_ok());
    client.disconnect().await;
    audit.holds((0..20).chain(confirmed.map(|(number, _)| number))).await
}

pub(crate) async fn job_outlives_its_sender(f: &Fixture) -> Verdict {
    let client = f.client().await;
    // The first message declares the queue.
    f.confirm(client.send(&f.queue).persistent(false).body("0")).await?;
    f.confirm(client.send(&f.queue).body("1")).await?;
    f.disconnect_and_expect(&client, 0..2).await
}

pub(crate) async fn order_is_kept(f: &Fixture) -> Verdict {
    let (audit, client) = (f.audit(&f.queue).await, f.client().await);
    f.go_offline(&client).await;
    let sends = (0..100).map(|n| client.send(&f.queue).body(n.to_string()).into_future());
    let (results, ()) = tokio::join!(join_all(sends), f.go_online(&client));
    ensure(results.iter().all(Result::is_ok), "a send failed", results)?;
    for number in 100..200 {
        drop(client.send(&f.queue).body(number.to_string()).start().await);
    }
    client.disconnect().await;
    let found = audit.read(200).await;
    ensure(found.iter().copied().eq(0..200), "wrong order", found)
}

pub(crate) async fn content_is_unchanged(f: &Fixture) -> Verdict {
    let client = f.client().await;
    let mut messages = client.subscribe(&f.queue).await.unwrap();
    let (text, value) = ("€".repeat(20_000).into_bytes(), "a:b\\c\né");
    for (body, content_type, length) in [
        (text.clone(), "text/plain;charset=UTF-8", ContentLength::default()),
        (text, "text/plain;charset=UTF-8", ContentLength::Omit),
        (
            (0..=255).cycle().take(60_000).collect(),
            "application/octet-stream",
            ContentLength::default(),
        ),
    ] {
        let send =
            client.send(&f.queue).header("content-type", content_type).header("x-note", value);
        f.confirm(send.content_length(length).body(body.clone())).await?;
        let message = f.finish(&mut messages).await?;
        ensure(message.body() == &body, "the body changed", &message)?;
        let note = message.header("x-note");
        ensure(note.as_deref() == Some(value), "the header changed", note)?;
    }
    f.disconnect_and_expect(&client, []).await
}

pub(crate) async fn lost_receipt_is_unknown(f: &Fixture) -> Verdict {
    let (reader, client) = (f.direct_client().await, f.client().await);
    let mut arrivals = reader.subscribe(&f.queue).await.unwrap();
    f.network.set(Condition::RepliesStall);
    let receipts = start_sending(&client, &f.queue, 0..10).await;
    for _ in 0..10 {
        f.finish(&mut arrivals).await?;
    }
    f.cut(&client).await;
    for result in join_all(receipts).await {
        ensure(matches!(result, Err(SendError::Unknown { .. })), "expected Unknown", result)?;
    }
    client.disconnect().await;
    ensure_no_message(&mut arrivals).await?;
    f.disconnect_and_expect(&reader, []).await
}

pub(crate) async fn at_least_once_resends(f: &Fixture) -> Verdict {
    let audit = f.audit(&f.queue).await;
    let client = f.config().resend(Resend::AtLeastOnce).connect().await.unwrap();
    f.network.set(Condition::RequestsStall);
    let receipts = start_sending(&client, &f.queue, 0..20).await;
    sleep(QUIET).await;
    f.cut(&client).await;
    all_confirmed(receipts).await?;
    client.disconnect().await;
    audit.holds(0..20).await
}

pub(crate) async fn refused_send_is_rejected(f: &Fixture) -> Verdict {
    let (audit, client) = (f.audit(&f.queue).await, f.client().await);
    let result = client.send(f.server.forbidden()).await;
    ensure(matches!(result, Err(SendError::Rejected { .. })), "expected Rejected", result)?;
    fill(&client, &f.queue, 0..3).await;
    client.disconnect().await;
    audit.holds(0..3).await
}

pub(crate) async fn unsent_message_never_arrives(f: &Fixture) -> Verdict {
    let (audit, client) = (f.audit(&f.queue).await, f.client().await);
    let result = client.send(&f.queue).header("destination", &f.queue).body("1").await;
    ensure(matches!(result, Err(SendError::Refused(_))), "expected Refused", result)?;
    f.go_offline(&client).await;
    let result = client.send(&f.queue).body("2").expires(QUIET).await;
    ensure(result == Err(SendError::Expired), "expected Expired", result)?;
    f.go_online(&client).await;
    fill(&client, &f.queue, 0..1).await;
    client.disconnect().await;
    let result = client.send(&f.queue).body("3").await;
    ensure(result == Err(SendError::Closed), "expected Closed", result)?;
    audit.holds([0]).await
}

pub(crate) async fn expires_while_blocked(f: &Fixture) -> Verdict {
    let (audit, client) = (f.audit(&f.queue).await, f.client().await);
    f.network.set(Condition::RequestsStall);
    let backlog = (0..20).map(|n| client.send(&f.queue).body(padded(n, BUFFER_LEN)).into_future());
    let late = async {
        sleep(QUIET).await;
        let send = client.send(&f.queue).body("20").expires(QUIET).into_future();
        let result = tokio::time::timeout(f.limit_if_paused(QUIET * 20), send).await;
        f.network.set(Condition::Up);
        result
    };
    let (_, result) = tokio::join!(join_all(backlog), late);
    ensure(result == Ok(Err(SendError::Expired)), "expected Expired", result)?;
    client.disconnect().await;
    audit.holds(0..20).await
}

pub(crate) async fn flush_reports_loss(f: &Fixture) -> Verdict {
    let (audit, client) = (f.audit(&f.queue).await, f.client().await);
    f.network.set(Condition::RequestsStall);
    client.send(&f.queue).body(padded(1, 3 * BUFFER_LEN)).no_receipt().await.unwrap();
    sleep(QUIET).await;
    f.cut(&client).await;
    // A flush by another task must not consume the report.
    let other = client.clone();
    drop(tokio::spawn(async move { other.flush().await }).await.unwrap());
    let result = client.flush().await;
    ensure(result == Err(Error::ConnectionLost), "expected ConnectionLost", result)?;
    client.send(&f.queue).body("0").no_receipt().await.unwrap();
    client.flush().await.unwrap();
    audit.holds([0]).await
}

pub(crate) async fn disconnect_waits_for_receipts(f: &Fixture) -> Verdict {
    let (audit, client) = (f.audit(&f.queue).await, f.client().await);
    // The stall makes all frames arrive together. RabbitMQ drops pending receipts at DISCONNECT.
    f.network.set(Condition::RequestsStall);
    let receipts = start_sending(&client, &f.queue, 0..50).await;
    tokio::join!(client.disconnect(), async {
        sleep(QUIET).await;
        f.network.set(Condition::Up);
    });
    all_confirmed(receipts).await?;
    audit.holds(0..50).await
}

pub(crate) async fn disconnect_writes_queued_sends(f: &Fixture) -> Verdict {
    let (audit, client) = (f.audit(&f.queue).await, f.client().await);
    for number in 0..100 {
        client.send(&f.queue).body(number.to_string()).no_receipt().await.unwrap();
    }
    client.disconnect().await;
    f.ensure_clean_end(&client)?;
    audit.holds(0..100).await
}

#[test]
#[ignore = "needs STOMP_SPRING_RELAY"]
fn relay_confirms_sends_with_only_the_profile() {
    run_only(&[Relay], async |f| {
        let config = config_for(&Relay.url().unwrap()).profile(Profile::Spring);
        for number in 0..10 {
            let client = config.clone().connect().await.unwrap();
            f.confirm(client.send("/app/position").body("here")).await?;
            f.confirm(client.send(&f.queue).body(number.to_string())).await?;
            client.disconnect().await;
        }
        let result = config.connect().await.unwrap().send(Relay.forbidden()).await;
        ensure(result.is_err(), "a refused send succeeded", result)?;
        f.audit(&f.queue).await.holds(0..10).await
    });
}
