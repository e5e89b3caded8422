//! Logins to RabbitMQ.

use stomp_broker::backend::{Amqp, Backend, Channel, Login, Notice, Wanted};
use stomp_proto::server::ErrorResponse;

use crate::amqp::{start, uri};
use crate::support::{header, within};

/// The remote address is only passed to the backend as a value. Every socket is on loopback.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn guest_is_limited_to_loopback_by_default() {
    let (guest, other) = (Some(("guest", "guest")), Some(("es:caped", r"pa:ss\c")));
    for (peer, login, allows_remote_guest, is_accepted) in [
        ("127.0.0.1:1", guest, false, true),
        ("[::ffff:127.0.0.1]:1", guest, false, true),
        ("192.0.2.1:1", guest, false, false),
        // The user of the URI is guest.
        ("192.0.2.1:1", None, false, false),
        ("192.0.2.1:1", other, false, true),
        ("192.0.2.1:1", guest, true, true),
    ] {
        let amqp = Amqp::new(&uri())
            .unwrap()
            .allow_anonymous(true)
            .allow_remote_guest(allows_remote_guest);
        let mut channel = amqp.open(peer.parse().unwrap(), "session");
        let login =
            login.map(|(name, passcode)| Login { name: name.into(), passcode: passcode.into() });
        channel.log_in(None, Vec::from_iter(login));
        let refusal =
            ErrorResponse::new("Bad CONNECT").explanation("guest may log in from loopback only\n");
        match within(channel.next_notice(Wanted::All)).await {
            Notice::Done if is_accepted => {}
            Notice::Failed(failure) if !is_accepted => assert_eq!(failure.response, refusal),
            other => panic!("{peer} {other:?}"),
        }
        channel.close(Vec::new()).await;
    }
}

/// The user `asker` may configure and read `amq.gen-*` and nothing else.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn reply_queues_need_the_same_permissions_as_with_the_stomp_plugin() {
    let broker = start().await;
    let mut service = broker.subscribed_session("/queue/a").await;
    let mut asker = broker.wire().await;
    asker.send("CONNECT\nlogin:asker\npasscode:asker\n\n\0").await;
    asker.receive().await;
    for _ in 0..2 {
        asker.send("SEND\ndestination:/amq/queue/a\nreply-to:/temp-queue/x\n\n\0").await;
        let question = service.receive().await;
        let to = header(&question, "reply-to").unwrap();
        assert!(to.starts_with("/reply-queue/amq.gen-"), "{to}");
        service.send(&format!("SEND\ndestination:{to}\n\n42\0")).await;
        assert!(asker.receive().await.ends_with("\n\n42"));
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn auth_mechanism_of_the_uri_never_skips_the_check_of_a_login() {
    let logs_in = async |mechanism: &str, login: Option<(&str, &str)>| {
        let amqp = Amqp::new(&format!("{}?auth_mechanism={mechanism}", uri()))
            .unwrap()
            .allow_anonymous(true);
        let mut channel = amqp.open(([127, 0, 0, 1], 1).into(), "session");
        let login =
            login.map(|(name, passcode)| Login { name: name.into(), passcode: passcode.into() });
        channel.log_in(None, Vec::from_iter(login));
        let notice = within(channel.next_notice(Wanted::All)).await;
        channel.close(Vec::new()).await;
        matches!(notice, Notice::Done)
    };
    for mechanism in ["plain", "amqplain", "anonymous", "external", "rabbit-cr-demo"] {
        assert!(logs_in(mechanism, Some(("guest", "guest"))).await, "{mechanism}");
        assert!(!logs_in(mechanism, Some(("guest", "wrong"))).await, "{mechanism}");
        assert!(!logs_in(mechanism, Some(("nobody", "wrong"))).await, "{mechanism}");
    }
    // The user of the URI keeps its mechanism. By default RabbitMQ does not offer EXTERNAL.
    assert!(logs_in("amqplain", None).await);
    assert!(!logs_in("external", None).await);
}
