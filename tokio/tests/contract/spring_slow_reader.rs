//! A slow reader on Spring's simple broker, which closes a connection that is not read.

use crate::fixture::{ensure, ensure_one_session, number, padded};
use crate::runner::run_only;
use crate::server::Server::Spring;

/// 15 MB: far more than the sockets buffer, and less than half of the default `max_parked_len`.
const COUNT: u32 = 300;
const LEN: usize = 50_000;

/// In `auto` mode this loses the session, and about half of the messages.
#[test]
#[ignore = "needs STOMP_SPRING"]
fn ack_on_take_buffers_the_backlog_of_a_reader_that_takes_nothing() {
    run_only(&[Spring], async |f| {
        let reader = f.direct_client().await;
        let mut backlog = reader.subscribe(&f.queue).ack_on_take().await.unwrap();
        // Only a message proves that Spring has the subscription.
        reader.send(&f.queue).await.unwrap();
        f.next(&mut backlog).await?;

        let sender = f.direct_client().await;
        for index in 0..COUNT {
            sender.send(&f.queue).body(padded(index, LEN)).await.unwrap();
        }
        // The application writes with one thread, so this reply follows the whole backlog.
        f.next(&mut sender.subscribe("/app/snapshot").await.unwrap()).await?;

        for index in 0..COUNT {
            let received = number(&f.next(&mut backlog).await?);
            ensure(received == index, &format!("expected message {index}"), received)?;
        }
        ensure_one_session(&reader)
    });
}
