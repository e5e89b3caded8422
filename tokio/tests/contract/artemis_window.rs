//! The advice on `Subscribe::prefetch` for Artemis, which counts bytes instead of messages.

use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{Client, Error};
use tokio::sync::{Barrier, watch};
use tokio::time::timeout;

use crate::fixture::{Fixture, Verdict, ensure, padded};
use crate::logs::warnings;
use crate::runner::run_only;
use crate::server::Server::Artemis;

const CONCURRENCY: u16 = 8;
/// Sizes in KiB, including the headers. Artemis stores the last one as a large message.
const SIZES: [u16; 3] = [2, 20, 200];
/// A little more than the headers of a MESSAGE.
const HEADERS_LEN: usize = 500;

/// Has a worker do one job for each of its handlers, which finish only in groups of `together`.
/// Returns the values that the client's warnings name.
async fn work(f: &Fixture, kib: u16, prefetch: Option<u16>, together: u16) -> Verdict<Vec<u16>> {
    let client = client_with_jobs(f, kib).await;
    let mut subscribe = client.subscribe(&f.queue);
    if let Some(count) = prefetch {
        subscribe = subscribe.prefetch(count);
    }
    let group = Barrier::new(together.into());
    let (done, mut count) = watch::channel(0);
    let worker = subscribe.worker().concurrency(CONCURRENCY);
    let work = worker.until(count.wait_for(|count| *count == CONCURRENCY)).run(async |_| {
        group.wait().await;
        done.send_modify(|count| *count += 1);
        Ok::<_, Error>(())
    });
    warnings();
    let result = timeout(HANG_TIMEOUT, work).await;
    let what = format!("{together} jobs of {kib} KiB did not run at once with {prefetch:?}");
    ensure(matches!(result, Ok(Ok(()))), &what, result)?;
    let value = |text: &String| text.split_once("`prefetch(")?.1.split_once(')')?.0.parse().ok();
    let values = warnings().iter().filter_map(value).collect();
    f.disconnect_and_expect(&client, []).await?;
    Ok(values)
}

async fn client_with_jobs(f: &Fixture, kib: u16) -> Client {
    let client = f.direct_client().await;
    for job in 0..CONCURRENCY {
        let body = padded(job.into(), usize::from(kib) * 1024 - HEADERS_LEN);
        client.send(&f.queue).body(body).await.unwrap();
    }
    client
}

#[test]
#[ignore = "needs STOMP_ARTEMIS"]
fn documented_formula_keeps_every_handler_busy() {
    run_only(&[Artemis], async |f| {
        for kib in SIZES {
            let logged = work(f, kib, Some(CONCURRENCY * kib), CONCURRENCY).await?;
            ensure(logged.is_empty(), "expected no warning", logged)?;
        }
        Ok(())
    });
}

#[test]
#[ignore = "needs STOMP_ARTEMIS"]
fn prefetch_that_is_logged_once_keeps_every_handler_busy() {
    run_only(&[Artemis], async |f| {
        for kib in SIZES {
            let logged = work(f, kib, None, 1).await?;
            ensure(logged.len() == 1, "expected one warning", &logged)?;
            let logged = work(f, kib, Some(logged[0]), CONCURRENCY).await?;
            ensure(logged.is_empty(), "expected no further warning", logged)?;
        }
        Ok(())
    });
}
