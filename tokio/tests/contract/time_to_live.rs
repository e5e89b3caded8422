//! Checks that a broker delivers a message only within its `time_to_live`.

use core::time::Duration;

use stomp_tokio::Error;
use tokio::time::sleep;

use crate::fixture::{Fixture, Verdict, ensure};

const SHORT: Duration = Duration::from_secs(1);
const LONG: Duration = Duration::from_hours(1);
/// The longest time that the client writes, and that RabbitMQ accepts.
const TEN_YEARS: Duration = Duration::from_hours(10 * 365 * 24);

pub(crate) async fn message_is_delivered_only_within_its_time_to_live(f: &Fixture) -> Verdict {
    let (audit, client) = (f.audit(&f.queue).await, f.client().await);
    for (number, time) in [SHORT, LONG, SHORT, TEN_YEARS, TEN_YEARS * 2].into_iter().enumerate() {
        // ActiveMQ would keep an expired persistent message in `ActiveMQ.DLQ`, which other checks read.
        let send = client.send(&f.queue).persistent(false).body(number.to_string());
        match send.time_to_live(time).await {
            Ok(()) => {}
            // On a busy machine, the time can run out in the client.
            Err(error) => assert_eq!((time, error), (SHORT, stomp_tokio::SendError::Expired)),
        }
    }
    client.disconnect().await;
    sleep(SHORT * 2).await;
    audit.holds([1, 3, 4]).await
}

pub(crate) async fn request_that_has_timed_out_is_not_delivered(f: &Fixture) -> Verdict {
    let client = f.config().reply_queue(&f.results).connect().await.unwrap();
    let request = client.request(&f.queue, "0").header("persistent", "false");
    let result = request.timeout(SHORT).time_to_live(SHORT).await;
    ensure(matches!(result, Err(Error::TimedOut)), "expected TimedOut", result)?;
    // The broker can count from the moment at which it reads the request, and that precedes this receipt.
    f.confirm(client.send(&f.queue).body("1")).await?;
    sleep(SHORT * 2).await;
    f.disconnect_and_expect(&client, [1]).await
}
