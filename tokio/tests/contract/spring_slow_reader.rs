//! Slow readers on Spring, which ends a session whose unsent messages exceed 512 KiB.

use core::time::Duration;
use std::io;

use stomp_test::HANG_TIMEOUT;
use stomp_tokio::AckMode::ClientIndividual;
use stomp_tokio::{Client, Subscribe, Subscription};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::net::{TcpSocket, lookup_host};
use tokio::time::{sleep, timeout};

use crate::fixture::{Fixture, Verdict, ensure, ensure_one_session, number, padded};
use crate::network::Condition;
use crate::runner::run_only;
use crate::server::Server::{Relay, Spring};
use crate::server::socket_address;

/// 15 MB: far more than the sockets buffer, and less than half of the default `max_parked_len`.
const COUNT: u32 = 300;
const LEN: usize = 50_000;
/// Less than the 20 s for which Tomcat lets a write block its thread.
const MAX_DELAY: Duration = Duration::from_secs(15);

/// Subscribes to `destination`, and waits for a message, which alone proves that Spring has the subscription.
async fn listen(
    f: &Fixture,
    client: &Client,
    destination: &str,
    subscribe: Subscribe<'_>,
) -> Verdict<Subscription> {
    let mut subscription = subscribe.await.unwrap();
    client.send(destination).await.unwrap();
    f.finish(&mut subscription).await?;
    Ok(subscription)
}

/// Sends `COUNT` messages to `destination`. A burst would disconnect even a reader that keeps up, so each
/// one waits for a round trip of the same size through another destination, for at most `limit`.
async fn publish(f: &Fixture, destination: &str, limit: Duration) -> Verdict {
    let sender = f.direct_client().await;
    let echo = format!("{destination}-echo");
    let mut echoes = listen(f, &sender, &echo, sender.subscribe(&echo)).await?;
    for index in 0..COUNT {
        let round_trip = timeout(limit, async {
            sender.send(destination).body(padded(index, LEN)).await.unwrap();
            sender.send(&echo).body(padded(index, LEN)).await.unwrap();
            echoes.recv().await.unwrap().ack().await.unwrap();
        });
        ensure(round_trip.await.is_ok(), "the sender's session is stalled at message", index)?;
    }
    ensure_one_session(&sender)
}

async fn wait_for_failure(client: &Client) {
    client.watch().wait_for(|state| state.last_error.is_some()).await.unwrap();
}

#[test]
#[ignore = "needs STOMP_SPRING"]
fn client_buffers_the_backlog_of_a_reader_that_takes_nothing() {
    run_only(&[Spring], async |f| {
        let reader = f.direct_client().await;
        let mut backlog = listen(f, &reader, &f.queue, reader.subscribe(&f.queue)).await?;
        publish(f, &f.queue, HANG_TIMEOUT).await?;
        for index in 0..COUNT {
            let received = number(&f.finish(&mut backlog).await?);
            ensure(received == index, &format!("expected message {index}"), received)?;
        }
        ensure_one_session(&reader)
    });
}

#[test]
#[ignore = "needs STOMP_SPRING"]
fn small_capacity_loses_the_session_of_a_reader_that_takes_nothing() {
    run_only(&[Spring], async |f| {
        let reader = f.direct_client().await;
        let subscribe = reader.subscribe(&f.queue).capacity(64);
        let mut backlog = listen(f, &reader, &f.queue, subscribe).await?;
        publish(f, &f.queue, HANG_TIMEOUT).await?;
        let read_all = async {
            for _ in 0..COUNT {
                f.finish(&mut backlog).await?;
            }
            Err("the session survived".to_owned())
        };
        tokio::select! {
            () = wait_for_failure(&reader) => Ok(()),
            verdict = read_all => verdict,
        }
    });
}

#[test]
#[ignore = "measures time, so it runs alone"]
fn timed_frozen_subscriber_delays_no_other_session() {
    run_only(&[Spring, Relay], async |f| {
        // On a topic, RabbitMQ can close the sender's connection when Spring drops the subscriber.
        let frozen = f.client().await;
        let subscribe = frozen.subscribe(&f.queue).ack_on_take().prefetch(1_000);
        let _feed = listen(f, &frozen, &f.queue, subscribe).await?;
        f.network.set(Condition::RepliesStall);
        publish(f, &f.queue, MAX_DELAY).await?;

        // This shows that the messages did fill its connection.
        f.network.set(Condition::Up);
        wait_for_failure(&frozen).await;
        Ok(())
    });
}

/// Opens a connection to the relay that receives at most 2 MB/s.
async fn slow_link() -> io::Result<DuplexStream> {
    let address = lookup_host(socket_address(&Relay.url().unwrap())).await?.next().unwrap();
    let socket = TcpSocket::new_v4()?;
    // The system would otherwise buffer all prefetched jobs.
    socket.set_recv_buffer_size(64 << 10)?;
    let (mut from_server, mut to_server) = socket.connect(address).await?.into_split();
    let (client_end, link_end) = tokio::io::duplex(20_000);
    let (mut from_client, mut to_client) = tokio::io::split(link_end);
    tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_server).await });
    tokio::spawn(async move {
        let mut buffer = vec![0; 20_000];
        while let Ok(len @ 1..) = from_server.read(&mut buffer).await {
            to_client.write_all(&buffer[..len]).await?;
            sleep(Duration::from_millis(10)).await;
        }
        to_client.shutdown().await
    });
    Ok(client_end)
}

/// Works on a backlog over the slow link, and checks that the session survives only if the prefetch `fits`.
async fn work_over_slow_link(f: &Fixture, prefetch: u16, fits: bool) -> Verdict {
    let sender = f.direct_client().await;
    for index in 0..COUNT {
        sender.send(&f.queue).body(padded(index, LEN)).await.unwrap();
    }
    let config = f.direct_config.clone().connector(|_| slow_link());
    let worker = config.connect().await.unwrap();
    let work = async {
        let subscribe = worker.subscribe(&f.queue).ack_mode(ClientIndividual);
        let mut jobs = subscribe.prefetch(prefetch).await.unwrap();
        for _ in 0..COUNT {
            // A lost session is reported by the other branch.
            let _ = f.next(&mut jobs).await?.ack().await;
        }
        Ok(())
    };
    let verdict = tokio::select! {
        biased;
        () = wait_for_failure(&worker) => return ensure(!fits, "the session ended", worker.state()),
        verdict = work => verdict,
    };
    verdict.and(ensure(fits, "the session survived a prefetch of", prefetch))
}

#[test]
#[ignore = "needs STOMP_SPRING_RELAY"]
fn relayed_backlog_arrives_if_its_prefetch_fits_into_springs_buffer() {
    run_only(&[Relay], async |f| work_over_slow_link(f, 10, true).await);
}

/// The relay has to be faster than the link.
#[test]
#[ignore = "measures time, so it runs alone"]
fn timed_relayed_backlog_ends_the_session_if_its_prefetch_exceeds_springs_buffer() {
    // Spring's buffer fills only behind that of its socket, which Linux can grow to 4 MiB.
    run_only(&[Relay], async |f| work_over_slow_link(f, 200, false).await);
}
