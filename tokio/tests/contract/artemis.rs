//! Checks the pitfalls and the advice for Artemis.

use core::time::Duration;

use stomp_proto::Version;
use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{Client, ContentLength, SendError, Subscription};
use tokio::time::{sleep, timeout};

use crate::core_requests::answer_one;
use crate::fixture::{Fixture, QUIET, Verdict, config_for, ensure, ensure_no_message, fill};
use crate::network::{Condition, Network, Upstream};
use crate::raw::{Answer, RawSession};
use crate::runner::{run_only, run_over_tcp};
use crate::server::Server::Artemis;
use crate::server::socket_address;

/// An acceptor without prefixes.
const STOCK: &str = "STOMP_ARTEMIS_MULTICAST";
/// An acceptor whose prefixes include the schemes of JMS, and whose frame limits are raised.
const JMS: &str = "STOMP_ARTEMIS_JMS";

fn acceptor(variable: &str) -> Network {
    Network::new(Upstream::Tcp(socket_address(&std::env::var(variable).unwrap())))
}

/// Asks Artemis how many server sessions it keeps for this client's connection.
pub(crate) async fn server_sessions(f: &Fixture, client: &Client) -> Verdict<usize> {
    let connected = client.state().connected_frame.unwrap();
    let connection = connected.header("session").unwrap();
    let manager = f.direct_client().await;
    // Artemis applies no prefix to this `reply-to`.
    let queue = format!("{}-management", f.queue.replace("/queue/", ""));
    let mut replies = manager.subscribe(format!("queue://{queue}")).await.unwrap();
    let request = manager
        .send("activemq.management")
        .header("_AMQ_ResourceName", "broker")
        .header("_AMQ_OperationName", "listSessionsAsJSON")
        .header("reply-to", queue);
    let request = request.body(format!("[\"{connection}\"]")).content_length(ContentLength::Omit);
    f.confirm(request).await?;
    let reply = f.finish(&mut replies).await?;
    Ok(String::from_utf8_lossy(reply.body()).matches("sessionID").count())
}

#[test]
#[ignore = "needs STOMP_ARTEMIS and STOMP_ARTEMIS_MULTICAST"]
fn without_prefixes_only_an_anycast_queue_keeps_a_message() {
    let anycast = "\ndestination-type:ANYCAST\nsubscription-type:ANYCAST";
    for (headers, expected) in [("", "late"), (anycast, "early")] {
        run_over_tcp(&[Artemis], async |f| {
            let network = acceptor(STOCK);
            let mut session = RawSession::connect_through(&network, Version::V1_2).await;
            let send = format!("SEND\ndestination:{}{headers}", f.queue);
            assert_eq!(session.request(&send, "early").await, Answer::Receipt);
            session.confirm(&format!("SUBSCRIBE\nid:s\ndestination:{}{headers}", f.queue)).await;
            assert_eq!(session.request(&send, "late").await, Answer::Receipt);
            let first = session.next_body().await;
            ensure(first == expected, "wrong message", first)
        });
    }
}

#[test]
#[ignore = "needs STOMP_ARTEMIS"]
fn queue_of_a_topic_is_safe_to_read_only_with_the_topic_prefix() {
    for prefix in ["/topic/", "/queue/"] {
        run_over_tcp(&[Artemis], async |f| {
            let address = f.queue.replace("/queue/", "");
            let subscribe =
                |prefix| format!("SUBSCRIBE\nid:s\ndestination:{prefix}{address}\\c\\c{address}.a");
            let send = format!("SEND\ndestination:/topic/{address}");
            let mut owner = RawSession::connect(f, Version::V1_2).await;
            owner.confirm(&subscribe("/topic/")).await;
            owner.confirm("UNSUBSCRIBE\nid:s").await;
            assert_eq!(owner.request(&send, "backlog").await, Answer::Receipt);

            let mut reader = RawSession::connect(f, Version::V1_2).await;
            reader.confirm(&subscribe(prefix)).await;
            assert_eq!(reader.next_body().await, "backlog");
            let mut other = RawSession::connect(f, Version::V1_2).await;
            let topic = format!("SUBSCRIBE\nid:s\ndestination:/topic/{address}");
            if prefix == "/queue/" {
                let answer = other.request(&topic, "").await;
                return ensure(answer == Answer::Close, "the topic still works", answer);
            }
            other.confirm(&topic).await;
            assert_eq!(owner.request(&send, "news").await, Answer::Receipt);
            let bodies = [reader.next_body().await, other.next_body().await];
            ensure(bodies == ["news"; 2], "wrong messages", bodies)
        });
    }
}

#[test]
#[ignore = "needs STOMP_ARTEMIS"]
fn any_frame_that_names_the_queue_of_a_topic_as_anycast_breaks_the_topic() {
    for (frame, prefix, header, expected) in [
        ("SEND", "/queue/", "", Answer::Close),
        ("SEND", "/queue/", "\ndestination-type:MULTICAST", Answer::Receipt),
        ("SEND", "/topic/", "", Answer::Receipt),
        ("SEND", "/topic/", "\ndestination-type:ANYCAST", Answer::Close),
        ("SUBSCRIBE\nid:s", "/topic/", "\nsubscription-type:ANYCAST", Answer::Close),
    ] {
        run_over_tcp(&[Artemis], async |f| {
            let address = f.queue.replace("/queue/", "");
            let queue = format!("{address}\\c\\c{address}.a");
            let mut session = RawSession::connect(f, Version::V1_2).await;
            session.confirm(&format!("SUBSCRIBE\nid:owner\ndestination:/topic/{queue}")).await;
            session.confirm("UNSUBSCRIBE\nid:owner").await;
            let head = format!("{frame}\ndestination:{prefix}{queue}{header}");
            session.confirm(&head).await;

            let mut other = RawSession::connect(f, Version::V1_2).await;
            let topic = format!("SUBSCRIBE\nid:s\ndestination:/topic/{address}");
            let answer = other.request(&topic, "").await;
            ensure(answer == expected, &head, answer)
        });
    }
}

#[test]
#[ignore = "needs STOMP_ARTEMIS, 2.58 or later"]
fn send_above_the_frame_limit_is_rejected_with_its_cause() {
    const LIMIT: usize = 1 << 20;
    run_only(&[Artemis], async |f| {
        let client = f.direct_client().await;
        f.confirm(client.send(&f.results).body(vec![b'x'; LIMIT - 1024])).await?;
        let result = client.send(&f.queue).body(vec![b'x'; LIMIT]).await;
        let names_cause = matches!(&result, Err(error @ SendError::Rejected { .. })
            if error.to_string().contains("AMQ339042"));
        ensure(names_cause, "the cause is not named", result)?;
        f.confirm(client.send(&f.queue).body("0")).await?;
        f.disconnect_and_expect(&client, [0]).await
    });
}

#[test]
#[ignore = "needs STOMP_ARTEMIS_MULTICAST and STOMP_ARTEMIS_JMS, 2.58 or later"]
fn acceptor_can_raise_both_frame_limits() {
    run_over_tcp(&[Artemis], async |f| {
        let connect = async |variable| {
            let config = config_for(&std::env::var(variable).unwrap());
            config.header("token", "x".repeat(5000)).connect().await
        };
        let refusal = connect(STOCK).await.unwrap_err().to_string();
        ensure(refusal.contains("AMQ339042"), "the cause is not named", refusal)?;
        let client = connect(JMS).await.unwrap();
        f.confirm(client.send(&f.queue).body(vec![b'x'; 2 << 20])).await
    });
}

/// Creates the reply queue of a JMS requester, and returns a session that reads it.
async fn jms_requester(f: &Fixture, name: &str, scheme: &str, kind: &str) -> RawSession {
    let is_temporary = scheme.starts_with("temp-");
    let queue = format!(
        r#"{{"name":"{name}","routing-type":"{kind}","temporary":{is_temporary},"durable":false,"auto-create-address":true}}"#
    );
    let mut requester = RawSession::connect(f, Version::V1_2).await;
    let create = "SEND\ndestination:activemq.management\n_AMQ_ResourceName:broker\n_AMQ_OperationName:createQueue";
    assert_eq!(requester.request(create, &format!("[{queue:?}]")).await, Answer::Receipt);
    let subscribe = format!("SUBSCRIBE\nid:s\ndestination:{name}\nsubscription-type:{kind}");
    requester.confirm(&subscribe).await;
    requester
}

/// Sends a reply on a new connection, as a service that has restarted. Returns whether it arrives
/// within `wait`.
async fn reply_arrives(requester: &mut RawSession, head: &str, wait: Duration) -> bool {
    let network = acceptor(STOCK);
    let mut service = RawSession::connect_through(&network, Version::V1_2).await;
    assert_eq!(service.request(head, "reply").await, Answer::Receipt);
    let has_arrived = timeout(wait, requester.next_body()).await.is_ok();
    // A busy Artemis can close the connection without the receipt.
    assert_ne!(service.request("DISCONNECT", "").await, Answer::Error);
    // Artemis cleans up after it has confirmed DISCONNECT.
    sleep(QUIET).await;
    has_arrived
}

#[test]
#[ignore = "needs STOMP_ARTEMIS, STOMP_ARTEMIS_MULTICAST and STOMP_ARTEMIS_JMS"]
fn client_replies_to_each_jms_scheme_on_each_acceptor() {
    for scheme in ["queue", "temp-queue", "topic", "temp-topic"] {
        let kind = if scheme.ends_with("queue") { "ANYCAST" } else { "MULTICAST" };
        run_over_tcp(&[Artemis], async |f| {
            let name = f.queue.replace("/queue/", "");
            let mut requester = jms_requester(f, &name, scheme, kind).await;
            for variable in [STOCK, "STOMP_ARTEMIS", JMS] {
                let url = std::env::var(variable).unwrap();
                let service = config_for(&url).connect().await.unwrap();
                f.confirm(service.send(format!("{scheme}://{name}")).body(variable)).await?;
                assert_eq!(requester.next_body().await, variable);
                service.disconnect().await;
            }
            Ok(())
        });
    }
}

#[test]
#[ignore = "needs STOMP_ARTEMIS, STOMP_ARTEMIS_MULTICAST and STOMP_ARTEMIS_JMS"]
fn core_replies_to_each_jms_scheme_on_each_acceptor() {
    for scheme in ["queue", "temp-queue", "topic", "temp-topic"] {
        let kind = if scheme.ends_with("queue") { "ANYCAST" } else { "MULTICAST" };
        run_over_tcp(&[Artemis], async |f| {
            let name = f.results.replace("/queue/", "");
            let mut requester = jms_requester(f, &name, scheme, kind).await;
            for variable in [STOCK, "STOMP_ARTEMIS", JMS] {
                let url = std::env::var(variable).unwrap();
                let sender = config_for(&url).connect().await.unwrap();
                let queue = format!("{}-{variable}", f.queue);
                // This is how Artemis shows the request of a JMS client.
                let request = sender.send(&queue).header("reply-to", format!("{scheme}://{name}"));
                f.confirm(request.body(variable)).await?;
                sender.disconnect().await;
                answer_one(variable, &queue);
                assert_eq!(requester.next_body().await, variable);
            }
            Ok(())
        });
    }
}

/// The guide's advice for a queue whose name has no prefix.
#[test]
#[ignore = "needs STOMP_ARTEMIS, STOMP_ARTEMIS_MULTICAST and STOMP_ARTEMIS_JMS"]
fn name_with_the_queue_scheme_keeps_its_backlog_across_a_reconnect() {
    for variable in [STOCK, "STOMP_ARTEMIS", JMS] {
        run_over_tcp(&[Artemis], async |f| {
            let queue = f.queue.replace("/queue/", "queue://");
            let network = acceptor(variable);
            let config = f.direct_config.clone().connector({
                let network = network.clone();
                move |_| network.clone().open()
            });
            let client = config.connect().await.unwrap();
            fill(&client, &queue, 0..5).await;
            let mut jobs = client.subscribe(&queue).await.unwrap();
            let _unfinished = f.next(&mut jobs).await?;
            network.take_down();
            client.watch().wait_for(|state| !state.is_connected()).await.unwrap();
            network.set(Condition::Up);
            let _unfinished = f.next(&mut jobs).await?;
            client.disconnect().await;
            f.audit(&queue).await.holds(0..5).await
        });
    }
}

#[test]
#[ignore = "needs STOMP_ARTEMIS and STOMP_ARTEMIS_MULTICAST"]
fn reply_without_a_type_deletes_a_temporary_queue() {
    run_over_tcp(&[Artemis], async |f| {
        let name = f.queue.replace("/queue/", "");
        let mut requester = jms_requester(f, &name, "temp-queue", "ANYCAST").await;
        let head = format!("SEND\ndestination:{name}");
        let has_arrived = reply_arrives(&mut requester, &head, HANG_TIMEOUT).await;
        ensure(has_arrived, "the first reply is missing", &head)?;
        // Nothing reports the deletion, and on a busy machine further replies can precede it.
        let deletion = async { while reply_arrives(&mut requester, &head, QUIET * 10).await {} };
        ensure(timeout(HANG_TIMEOUT, deletion).await.is_ok(), "the queue still exists", &name)
    });
}

/// The header that makes a subscription durable in the recipe for ActiveMQ.
const NAME: &str = "activemq.subscriptionName";

/// A topic, and the value of the header `region` that a subscription selects.
type Feed<'a> = (&'a str, &'a str);

async fn resume(client: &Client, name: &str, (topic, region): Feed<'_>) -> Subscription {
    let subscribe = client.subscribe(topic).header(NAME, name);
    subscribe.header("selector", format!("region = '{region}'")).ack_on_take().await.unwrap()
}

#[test]
#[ignore = "needs STOMP_ARTEMIS"]
fn durable_subscription_needs_a_new_name_for_another_topic_or_selector() {
    for (suffix, region) in [("-new", "north"), ("", "south")] {
        run_over_tcp(&[Artemis], async |f| {
            let topic = f.queue.replace("/queue/", "/topic/");
            let (old, new) = ((&*topic, "north"), (&*format!("{topic}{suffix}"), region));
            let sender = f.direct_client().await;
            let publish = async |(topic, region): Feed<'_>, body: &'static str| {
                f.confirm(sender.send(topic).header("region", region).body(body)).await
            };
            let config = f.config().header("client-id", f.queue.replace("/queue/", ""));
            let client = config.connect().await.unwrap();
            resume(&client, "first", old).await.unsubscribe().await.unwrap();
            f.cut(&client).await;

            let mut changed = resume(&client, "first", new).await;
            publish(new, "wanted").await?;
            publish(old, "unwanted").await?;
            assert_eq!(f.next(&mut changed).await?.body(), "unwanted");
            changed.unsubscribe().await.unwrap();

            let mut renamed = resume(&client, "second", new).await;
            publish(old, "collected").await?;
            publish(new, "wanted").await?;
            assert_eq!(f.next(&mut renamed).await?.body(), "wanted");

            // The old subscription collects messages until it is deleted.
            let mut previous = resume(&client, "first", old).await;
            assert_eq!(f.next(&mut previous).await?.body(), "collected");
            previous.unsubscribe_with(&[(NAME, "first")]).await.unwrap();
            publish(old, "dropped").await?;
            ensure_no_message(&mut resume(&client, "first", old).await).await
        });
    }
}

#[test]
#[ignore = "needs STOMP_ARTEMIS"]
fn message_with_any_integer_priority_arrives() {
    run_only(&[Artemis], async |f| {
        let client = f.direct_client().await;
        let mut messages = client.subscribe(&f.queue).await.unwrap();
        for (given, expected) in [("9", "9"), ("10", "9"), ("+10", "9"), ("255", "9"), ("-1", "0")]
        {
            let send = || client.send(&f.queue).header("priority", given);
            f.confirm(send().body("new")).await?;
            let original = f.finish(&mut messages).await?;
            // The original has `content-length`, which a copy keeps even with an empty body.
            f.confirm(send().forward(&original).body("")).await?;
            let copy = f.finish(&mut messages).await?;
            let transaction = client.begin().await.unwrap();
            transaction.send(&f.queue).header("priority", given).await.unwrap();
            transaction.commit().await.unwrap();
            let committed = f.finish(&mut messages).await?;
            for message in [original, copy, committed] {
                ensure(message.header("priority").as_deref() == Some(expected), given, &message)?;
            }
        }
        Ok(())
    });
}

/// The other side of the rule: if this fails, Artemis no longer needs it.
#[test]
#[ignore = "needs STOMP_ARTEMIS"]
fn raw_send_with_priority_10_is_confirmed_and_not_delivered() {
    // Each has its own queue, because such a message can also hold up the next one.
    for (priority, arrives) in [("9", true), ("10", false), ("+10", false), ("-1", false)] {
        run_over_tcp(&[Artemis], async |f| {
            let mut session = RawSession::connect(f, Version::V1_2).await;
            session.confirm(&format!("SEND\ndestination:{}\npriority:{priority}", f.queue)).await;
            session.confirm(&format!("SUBSCRIBE\nid:s\ndestination:{}", f.queue)).await;
            let wait = if arrives { HANG_TIMEOUT } else { QUIET };
            let has_arrived = timeout(wait, session.next_body()).await.is_ok();
            ensure(has_arrived == arrives, priority, has_arrived)
        });
    }
}
