//! The client over TCP, against `stomp-broker` and against scripted peers.

#![expect(clippy::unwrap_used, reason = "a test may panic where it sets things up")]

#[expect(dead_code, reason = "other tests use more of it")]
mod support;

use core::future::IntoFuture;
use core::time::Duration;
use std::collections::BTreeSet;

use stomp_tokio::{
    AckMode, Backoff, Client, Config, ConnectError, ConnectionEvent, Credentials, Error, HeartBeat,
    Overflow, Resend, SendError,
};
use support::{Broker, Peer, in_time};
use tokio::time::sleep;

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn quick() -> Backoff {
    Backoff { first: ms(5), longest: ms(50), max_attempts: None }
}

#[tokio::test]
async fn a_message_is_confirmed_delivered_and_acknowledged() {
    in_time(async {
        let broker = Broker::start().await;
        let client = Client::connect(&broker.url()).await.unwrap();
        let mut jobs =
            client.subscribe("/queue/a").ack_mode(AckMode::ClientIndividual).await.unwrap();
        client.send("/queue/a").header("k", "a:b").body("hello").await.unwrap();
        let job = jobs.next().await.unwrap();
        assert_eq!((&job.body()[..], &*job.destination()), (&b"hello"[..], "/queue/a"));
        assert_eq!(job.header("k").as_deref(), Some("a:b"));
        job.ack().await.unwrap();
        let stats = client.stats().await.unwrap();
        assert!(stats.frames_received >= 4 && stats.frames_queued >= 4, "{stats:?}");
        client.disconnect().await;
        assert_eq!(client.send("/queue/a").await, Err(SendError::Closed));
        assert_eq!(job.ack().await, Err(Error::Closed));
        assert!(jobs.next().await.is_none());
        // What was acknowledged is gone.
        let other = Client::connect(&broker.url()).await.unwrap();
        let mut jobs = other.subscribe("/queue/a").await.unwrap();
        other.send("/queue/a").body("next").await.unwrap();
        assert_eq!(jobs.next().await.unwrap().body(), "next");
    })
    .await;
}

#[tokio::test]
async fn concurrent_sends_beyond_max_pending_all_arrive() {
    in_time(async {
        let broker = Broker::start().await;
        let config = Config::new(broker.url().parse().unwrap()).max_pending(10);
        let client = config.connect().await.unwrap();
        let mut subscription = client.subscribe("/queue/a").await.unwrap();
        let senders: Vec<_> = (0..500)
            .map(|number: u32| {
                let client = client.clone();
                tokio::spawn(async move { client.send("/queue/a").body(number.to_string()).await })
            })
            .collect();
        let mut bodies = BTreeSet::new();
        while bodies.len() < 500 {
            bodies.insert(subscription.next().await.unwrap().body().clone());
        }
        for sender in senders {
            sender.await.unwrap().unwrap();
        }
    })
    .await;
}

#[tokio::test]
async fn client_recovers_from_rejected_requests() {
    in_time(async {
        let broker = Broker::start().await;
        let config = Config::new(broker.url().parse().unwrap()).backoff(quick());
        let client = config.connect().await.unwrap();
        let refused = client.send("/nowhere/a").body("x").await.unwrap_err();
        assert!(matches!(refused, SendError::Rejected { .. }), "{refused:?}");
        client.send("/queue/a").body("y").await.unwrap();
        let refused = client.subscribe("/nowhere/a").await.unwrap_err();
        assert!(matches!(refused, Error::Rejected { .. }), "{refused:?}");
        let mut subscription = client.subscribe("/queue/a").await.unwrap();
        assert_eq!(subscription.next().await.unwrap().body(), "y");
        let refused = client.send("/queue/a").header("receipt", "mine").await.unwrap_err();
        assert!(matches!(refused, SendError::Refused(_)), "{refused:?}");
    })
    .await;
}

#[tokio::test]
async fn confirmed_messages_survive_repeated_outages() {
    in_time(async {
        let mut broker = Broker::start().await;
        let config = Config::new(broker.url().parse().unwrap())
            .backoff(quick())
            .resend(Resend::AtLeastOnce)
            .max_pending(50);
        let client = config.connect().await.unwrap();
        let mut events = client.events();
        let mut subscription =
            client.subscribe("/queue/a").ack_mode(AckMode::ClientIndividual).await.unwrap();
        let sender = client.clone();
        let sending = tokio::spawn(async move {
            for number in 0..1000_u32 {
                sender.send("/queue/a").body(number.to_string()).await.unwrap();
                if number % 50 == 0 {
                    sleep(ms(5)).await;
                }
            }
        });
        let receiving = tokio::spawn(async move {
            let mut bodies = BTreeSet::new();
            while bodies.len() < 1000 {
                let message = subscription.next().await.unwrap();
                let body: u32 = core::str::from_utf8(message.body()).unwrap().parse().unwrap();
                bodies.insert(body);
                // If its session was lost, the message is redelivered.
                let _: Result<(), Error> = message.ack().await;
            }
        });
        for _ in 0..5 {
            sleep(ms(30)).await;
            broker.kill().await;
            sleep(ms(10)).await;
            broker.restart().await;
        }
        sending.await.unwrap();
        receiving.await.unwrap();
        let mut ended = 0;
        while let Ok(event) = events.try_recv() {
            ended += u32::from(matches!(event, ConnectionEvent::Disconnected { .. }));
        }
        assert!(ended >= 1, "the broker was killed while messages were sent");
    })
    .await;
}

#[tokio::test]
async fn a_message_whose_receipt_was_lost_is_unknown_and_one_that_was_not_written_is_sent() {
    in_time(async {
        let peer = Peer::bind().await;
        let config = Config::new(peer.url().parse().unwrap()).backoff(quick());
        let (client, mut socket) = tokio::join!(config.connect(), peer.accept());
        let client = client.unwrap();
        let first = tokio::spawn({
            let client = client.clone();
            async move { client.send("/queue/a").body("first").await }
        });
        assert!(socket.frame().await.starts_with("SEND\n"));
        drop(socket);
        let lost = first.await.unwrap();
        assert_eq!(lost, Err(SendError::Unknown { received: false }));
        let second = tokio::spawn({
            let client = client.clone();
            async move { client.send("/queue/a").body("second").await }
        });
        let mut socket = peer.accept().await;
        assert!(socket.frame().await.ends_with("\n\nsecond"));
        socket.write("RECEIPT\nreceipt-id:2\n\n\0").await;
        second.await.unwrap().unwrap();
    })
    .await;
}

#[tokio::test]
async fn receipt_timeout_fails_only_its_message() {
    in_time(async {
        let peer = Peer::bind().await;
        let config = Config::new(peer.url().parse().unwrap()).receipt_timeout(ms(50));
        let (client, mut socket) = tokio::join!(config.connect(), peer.accept());
        let client = client.unwrap();
        assert_eq!(client.send("/queue/a").await, Err(SendError::TimedOut));
        let (sent, ()) = tokio::join!(async { client.send("/queue/a").await }, async {
            socket.frame().await;
            socket.frame().await;
            socket.write("RECEIPT\nreceipt-id:2\n\n\0").await;
        });
        sent.unwrap();
    })
    .await;
}

#[tokio::test]
async fn failed_connect_reports_its_cause() {
    in_time(async {
        let connect = |url: String| async move {
            Config::new(url.parse().unwrap()).connect_timeout(ms(100)).connect().await.unwrap_err()
        };
        let peer = Peer::bind().await;
        assert!(matches!(connect(peer.url()).await, ConnectError::TimedOut), "says nothing");
        let (error, ()) = tokio::join!(connect(peer.url()), async {
            let mut socket = peer.accept_socket().await;
            // The first attempt left its connection behind.
            if socket.frame().await.is_empty() {
                socket = peer.accept_socket().await;
            }
            socket.write("ERROR\nmessage:no\n\n\0").await;
        });
        assert!(matches!(error, ConnectError::Refused(_) | ConnectError::TimedOut), "{error}");
        let url = peer.url();
        drop(peer);
        assert!(matches!(connect(url).await, ConnectError::Io(_)), "nobody listens");
        // A label this long is invalid, so the lookup fails without asking a name server.
        let error = connect(format!("stomp://{}.invalid", "a".repeat(70))).await;
        assert!(matches!(error, ConnectError::Io(_) | ConnectError::TimedOut), "{error}");
    })
    .await;
}

#[tokio::test]
async fn credentials_are_asked_for_at_each_attempt() {
    in_time(async {
        let peer = Peer::bind().await;
        let count = std::sync::Arc::new(core::sync::atomic::AtomicU32::new(0));
        let config =
            Config::new(peer.url().parse().unwrap()).backoff(quick()).credentials(move || {
                let number = count.fetch_add(1, core::sync::atomic::Ordering::Relaxed);
                async move { Ok(Credentials::new("user", format!("token-{number}"))) }
            });
        assert!(!format!("{config:?}").contains("token"));
        let (client, socket) = tokio::join!(config.connect(), peer.accept());
        let _client = client.unwrap();
        assert!(socket.connect.contains("\npasscode:token-0\n"));
        drop(socket);
        let socket = peer.accept().await;
        assert!(socket.connect.contains("\npasscode:token-1\n"));
    })
    .await;
}

#[tokio::test]
async fn giving_up_is_reported_and_fails_waiting_calls() {
    in_time(async {
        let peer = Peer::bind().await;
        let backoff = Backoff { max_attempts: Some(2), ..quick() };
        let config = Config::new(peer.url().parse().unwrap()).backoff(backoff);
        let (client, socket) = tokio::join!(config.connect(), peer.accept());
        let client = client.unwrap();
        let mut events = client.events();
        let mut more_events = client.events();
        drop((socket, peer));
        assert!(more_events.recv().await.is_ok(), "the loss was noticed");
        assert_eq!(client.send("/queue/a").await, Err(SendError::Closed));
        let mut told = Vec::new();
        while let Ok(event) = events.recv().await {
            let is_last = matches!(event, ConnectionEvent::Closed);
            told.push(event);
            if is_last {
                break;
            }
        }
        let failed = told.iter().filter(|it| matches!(it, ConnectionEvent::ConnectFailed { .. }));
        assert!(failed.count() >= 2, "{told:?}");
        assert!(matches!(told[0], ConnectionEvent::Disconnected { .. }), "{told:?}");
        assert!(client.begin().await.is_err());
    })
    .await;
}

#[tokio::test]
async fn a_transaction_takes_effect_with_commit_only() {
    in_time(async {
        let broker = Broker::start().await;
        let client = Client::connect(&broker.url()).await.unwrap();
        let mut results = client.subscribe("/queue/results").await.unwrap();
        let mut jobs =
            client.subscribe("/queue/jobs").ack_mode(AckMode::ClientIndividual).await.unwrap();
        client.send("/queue/jobs").body("job").await.unwrap();
        let job = jobs.next().await.unwrap();
        let dropped = client.begin().await.unwrap();
        dropped.send("/queue/results").body("dropped").await.unwrap();
        dropped.ack(&job).await.unwrap();
        drop(dropped);
        let transaction = client.begin().await.unwrap();
        transaction.send("/queue/results").header("k", "v").body("committed").await.unwrap();
        transaction.ack(&job).await.unwrap();
        transaction.commit().await.unwrap();
        let result = results.next().await.unwrap();
        assert_eq!(
            (&result.body()[..], result.header("k").as_deref()),
            (&b"committed"[..], Some("v"))
        );
    })
    .await;
}

#[tokio::test]
async fn a_transaction_ends_with_its_session() {
    in_time(async {
        let mut broker = Broker::start().await;
        let config = Config::new(broker.url().parse().unwrap()).backoff(quick());
        let client = config.connect().await.unwrap();
        let transaction = client.begin().await.unwrap();
        let mut events = client.events();
        broker.kill().await;
        assert!(matches!(events.recv().await.unwrap(), ConnectionEvent::Disconnected { .. }));
        broker.restart().await;
        client.send("/queue/a").await.unwrap();
        let sent = transaction.send("/queue/a").await;
        assert_eq!(sent, Err(Error::ConnectionLost));
        assert_eq!(transaction.commit().await, Err(Error::ConnectionLost));
    })
    .await;
}

#[tokio::test]
async fn heart_beats_continue_while_reading_is_paused() {
    in_time(async {
        let peer = Peer::bind().await;
        let beat = HeartBeat { outgoing: 50, incoming: 0 };
        let config = Config::new(peer.url().parse().unwrap()).heart_beat(beat);
        let (client, mut socket) = tokio::join!(config.connect(), peer.accept_beating());
        let client = client.unwrap();
        let subscribe = client.subscribe("/queue/a").capacity(2);
        let (subscription, ()) = tokio::join!(subscribe.into_future(), async {
            assert!(socket.frame().await.starts_with("SUBSCRIBE\n"));
            socket.write("RECEIPT\nreceipt-id:1\n\n\0").await;
        });
        let mut subscription = subscription.unwrap();
        for number in 0..10 {
            let head = format!("subscription:1\nmessage-id:{number}\ndestination:/queue/a\n");
            socket.write(&format!("MESSAGE\n{head}\n{number}\0")).await;
        }
        for _ in 0..3 {
            assert_eq!(socket.byte().await, b'\n', "a heart-beat");
        }
        for number in 0..10 {
            assert_eq!(subscription.next().await.unwrap().body(), &number.to_string());
        }
    })
    .await;
}

#[tokio::test]
async fn buffering_subscription_blocks_no_call() {
    in_time(async {
        let broker = Broker::start().await;
        let client = Client::connect(&broker.url()).await.unwrap();
        let subscribe = client.subscribe("/queue/a").capacity(1).overflow(Overflow::Buffer);
        let mut subscription = subscribe.await.unwrap();
        for number in 0..200_u32 {
            client.send("/queue/a").body(number.to_string()).await.unwrap();
        }
        for number in 0..200_u32 {
            assert_eq!(subscription.next().await.unwrap().body(), &number.to_string());
        }
    })
    .await;
}

#[tokio::test]
async fn the_connection_ends_with_the_last_handle_and_what_was_sent_is_written() {
    in_time(async {
        let peer = Peer::bind().await;
        let config = Config::new(peer.url().parse().unwrap());
        let (client, mut socket) = tokio::join!(config.connect(), peer.accept());
        let client = client.unwrap();
        client.send("/queue/a").body("last").no_receipt().await.unwrap();
        drop(client);
        assert!(socket.frame().await.ends_with("\n\nlast"));
        let disconnect = socket.frame().await;
        let receipt = disconnect.strip_prefix("DISCONNECT\nreceipt:").unwrap().trim_end();
        socket.write(&format!("RECEIPT\nreceipt-id:{receipt}\n\n\0")).await;
        assert_eq!(socket.frame().await, "", "the end of the stream");
    })
    .await;
}

#[tokio::test]
async fn a_subscription_that_is_dropped_unsubscribes() {
    in_time(async {
        let peer = Peer::bind().await;
        let config = Config::new(peer.url().parse().unwrap());
        let (client, mut socket) = tokio::join!(config.connect(), peer.accept());
        let client = client.unwrap();
        let subscribe = client.subscribe("/queue/a").header("selector", "a > 1");
        let (subscription, ()) = tokio::join!(subscribe.into_future(), async {
            let frame = socket.frame().await;
            assert!(frame.contains("\nselector:a > 1\n"), "{frame}");
            socket.write("RECEIPT\nreceipt-id:1\n\n\0").await;
        });
        drop(subscription.unwrap());
        assert_eq!(socket.frame().await, "UNSUBSCRIBE\nid:1\n\n");
    })
    .await;
}

/// RabbitMQ's ERROR has no `receipt-id`.
#[tokio::test]
async fn error_without_receipt_id_rejects_the_only_request_or_subscribe() {
    in_time(async {
        let peer = Peer::bind().await;
        let config = Config::new(peer.url().parse().unwrap()).backoff(quick());
        let config = config.resend(Resend::AtLeastOnce);
        let (client, mut socket) = tokio::join!(config.connect(), peer.accept());
        let client = client.unwrap();
        let (sent, ()) = tokio::join!(async { client.send("/nowhere").await }, async {
            socket.frame().await;
            socket.write("ERROR\nmessage:no\n\nsuch place\0").await;
        });
        let (message, explanation) = ("no".to_owned(), "such place".to_owned());
        assert_eq!(sent, Err(SendError::Rejected { message, explanation }));
        let mut socket = peer.accept().await;
        let sends = async {
            tokio::join!(client.send("/a").into_future(), client.send("/b").into_future())
        };
        let subscribe = client.subscribe("/nowhere").into_future();
        let ((one, other), subscribed, ()) = tokio::join!(sends, subscribe, async {
            for _ in 0..3 {
                socket.frame().await;
            }
            socket.write("ERROR\nmessage:no\n\n\0").await;
        });
        let unknown = Err(SendError::Unknown { received: false });
        assert_eq!((one, other), (unknown.clone(), unknown), "they are not sent for ever");
        assert_eq!(subscribed.unwrap_err(), Error::Rejected { message: "no".to_owned() });
        let mut socket = peer.accept().await;
        let (sent, ()) = tokio::join!(async { client.send("/c").await }, async {
            assert!(socket.frame().await.starts_with("SEND\ndestination:/c\n"), "nothing else");
            socket.write("RECEIPT\nreceipt-id:5\n\n\0").await;
        });
        sent.unwrap();
    })
    .await;
}
