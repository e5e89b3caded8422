//! Bodies that are not UTF-8 on Spring, whose broker needs a type that its controllers refuse.

use stomp_tokio::{SendError, Subscription, Undeliverable};

use crate::fixture::{Fixture, Verdict, ensure, ensure_one_session};
use crate::runner::run_only;
use crate::server::Server::{Relay, Spring};

/// A protobuf message whose first field is 300.
const BODY: &[u8] = &[0x08, 0xac, 0x02];

async fn receives(f: &Fixture, from: &mut Subscription, body: &[u8], sent_to: &str) -> Verdict {
    let message = f.finish(from).await.map_err(|reason| format!("{sent_to}: {reason}"))?;
    ensure(message.body() == body, &format!("{sent_to}: wrong body"), message)
}

#[test]
#[ignore = "needs STOMP_SPRING or STOMP_SPRING_RELAY"]
fn body_without_a_type_reaches_controllers() {
    run_only(&[Spring, Relay], async |f| {
        let client = f.client().await;
        let mut replies = client.subscribe("/user/queue/replies").await.unwrap();
        for prefix in ["/app", "/topics", "/users"] {
            // The first method takes a `String`, and the second a `byte[]`.
            for (method, reply) in [("upper", "\x08\u{fffd}\x02"), ("bytes", "[8, -84, 2]")] {
                let destination = format!("{prefix}/{method}");
                client.send(&destination).body(BODY).receipt(false).await.unwrap();
                receives(f, &mut replies, reply.as_bytes(), &destination).await?;
            }
        }
        client.disconnect().await;
        f.ensure_clean_end(&client)
    });
}

#[test]
#[ignore = "needs STOMP_SPRING or STOMP_SPRING_RELAY"]
fn body_without_a_type_reaches_subscribers_of_the_usual_prefixes() {
    run_only(&[Spring, Relay], async |f| {
        let client = f.client().await;
        let mut session = client.subscribe("/app/session").receipt(false).await.unwrap();
        let id = f.next(&mut session).await?;
        let user = String::from_utf8_lossy(id.body());
        let topic = f.queue.replace("/queue/", "/topic/") + ".dotted";
        for (subscribed, sent_to) in [
            (f.queue.clone(), f.queue.clone()),
            (topic.clone(), topic),
            (format!("/user{}", f.results), format!("/user/{user}{}", f.results)),
        ] {
            let mut messages = client.subscribe(subscribed).await.unwrap();
            client.send(&sent_to).body(BODY).await.unwrap();
            receives(f, &mut messages, BODY, &sent_to).await?;
        }
        client.disconnect().await;
        f.ensure_clean_end(&client)
    });
}

#[test]
#[ignore = "needs STOMP_SPRING"]
fn another_broker_prefix_needs_the_callers_type() {
    run_only(&[Spring], async |f| {
        let client = f.client().await;
        let destination = f.queue.replace("/queue/", "/news/");
        let mut messages = client.subscribe(&destination).await.unwrap();
        let send = || client.send(&destination).body(BODY);
        send().header("content-type", "application/octet-stream").await.unwrap();
        receives(f, &mut messages, BODY, &destination).await?;
        ensure_one_session(&client)?;

        // Spring replaces the invalid byte with three others, but keeps `content-length`.
        send().await.unwrap();
        client.watch().wait_for(|state| state.last_error.is_some()).await.unwrap();
        Ok(())
    });
}

#[test]
#[ignore = "needs STOMP_SPRING"]
fn picture_is_refused_and_its_subscriber_keeps_its_session() {
    run_only(&[Spring], async |f| {
        let client = f.client().await;
        let mut messages = client.subscribe(&f.queue).await.unwrap();
        let result = client.send(&f.queue).header("content-type", "image/png").body(BODY).await;
        assert_eq!(result, Err(SendError::Undeliverable(Undeliverable::BinaryWithOtherType)));
        client.send(&f.queue).body("text").await.unwrap();
        receives(f, &mut messages, b"text", &f.queue).await?;
        ensure_one_session(&client)
    });
}
