//! Confirmed messages, running jobs and a durable subscription on a server that is killed and
//! started again.
//!
//! `tests/interop/run --only contract` runs this for each real server. It sends SIGKILL and restarts
//! the server when the test prints [`KILL`]. All checks share one restart.

use core::time::Duration;

use futures_util::future::try_join_all;
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{Backoff, Client};
use tokio::sync::Barrier;

use crate::crashes::{KILL, routes};
use crate::fixture::{Fixture, Verdict, ensure, fill, number};
use crate::jobs::{Program, Run};
use crate::server::{Endpoint, Server};

const ORDERS: u32 = 1000;
const IN_TRANSACTION: u32 = 10;
const NEWS: u32 = 20;

#[derive(Clone, Copy, Debug)]
enum Check {
    Orders,
    Durable,
    Jobs(Program),
}

const CHECKS: [Check; 4] =
    [Check::Orders, Check::Durable, Check::Jobs(Program::Loop), Check::Jobs(Program::Worker)];

#[tokio::test]
#[ignore = "needs tests/interop/run, which kills the broker"]
async fn restart_loses_nothing() {
    let routes = routes();
    let ready = Barrier::new(routes.len() * CHECKS.len());
    let runs = routes.iter().flat_map(|(server, url)| {
        CHECKS.map(async |check| {
            let verdict = run(check, *server, url, &ready).await;
            verdict.map_err(|reason| format!("{check:?} on {}: {reason}", server.title()))
        })
    });
    try_join_all(runs).await.unwrap();
    let titles: Vec<_> = routes.iter().map(|(server, _)| server.title()).collect();
    println!("summary: no confirmed message or job is lost through {}", titles.join(", "));
}

async fn run(check: Check, server: Server, url: &str, ready: &Barrier) -> Verdict {
    let mut f = Fixture::new(server, Endpoint::Url(url.to_owned()), HANG_TIMEOUT).await;
    let backoff = Backoff { longest: Duration::from_secs(1), ..Backoff::default() };
    f.direct_config = f.direct_config.backoff(backoff);
    match check {
        Check::Orders => confirmed_messages_are_kept(&f, ready).await,
        Check::Durable => durable_subscription_is_kept(&f, ready).await,
        Check::Jobs(program) => {
            let run = Run::with_jobs(&f, program).await;
            run.survives(restart(&run.client, ready)).await
        }
    }
}

/// Has the server killed once every check is ready, and waits for the client's next session.
async fn restart(client: &Client, ready: &Barrier) {
    let sessions = client.state().sessions;
    if ready.wait().await.is_leader() {
        println!("{KILL}");
    }
    let mut state = client.watch();
    state.wait_for(|state| state.sessions > sessions && state.is_connected()).await.unwrap();
}

async fn confirmed_messages_are_kept(f: &Fixture, ready: &Barrier) -> Verdict {
    let client = f.direct_client().await;
    fill(&client, &f.queue, IN_TRANSACTION..ORDERS).await;
    let transaction = client.begin().await.unwrap();
    for order in 0..IN_TRANSACTION {
        transaction.send(&f.queue).body(order.to_string()).await.unwrap();
    }
    transaction.commit().await.unwrap();
    restart(&client, ready).await;
    f.disconnect_and_expect(&client, 0..ORDERS).await
}

/// The reader is away from before the first message until after the last one.
async fn durable_subscription_is_kept(f: &Fixture, ready: &Barrier) -> Verdict {
    let name = f.queue.trim_start_matches("/queue/");
    let topic = format!("/topic/{name}");
    let config = f.direct_config.clone().header("client-id", name);
    let reader = config.clone().connect().await.unwrap();
    let _news = reader.subscribe(&topic).durable(name).await.unwrap();
    reader.disconnect().await;

    let sender = f.direct_client().await;
    fill(&sender, &topic, 0..NEWS / 2).await;
    restart(&sender, ready).await;
    fill(&sender, &topic, NEWS / 2..NEWS).await;

    let reader = config.connect().await.unwrap();
    let mut news = reader.subscribe(&topic).durable(name).await.unwrap();
    for expected in 0..NEWS {
        let message = f.finish(&mut news).await?;
        ensure(number(&message) == expected, &format!("expected message {expected}"), message)?;
    }
    Ok(())
}
