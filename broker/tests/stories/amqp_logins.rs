//! Logins to RabbitMQ, and how refusals are logged.

use stomp_broker::backend::{Amqp, Backend, Channel, Login, Notice, Wanted};
use stomp_proto::Version;
use stomp_proto::server::ErrorResponse;

use crate::amqp::{start, uri};
use crate::support::{Wire, header, spawn_broker, within};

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
        let amqp = Amqp::new(&uri()).unwrap().allow_remote_guest(allows_remote_guest);
        let mut channel = amqp.open_for(peer.parse().unwrap()).await.unwrap();
        let login =
            login.map(|(name, passcode)| Login { name: name.into(), passcode: passcode.into() });
        channel.log_in(None, Vec::from_iter(login));
        let refusal =
            ErrorResponse::new("Bad CONNECT").explanation("guest may log in from loopback only\n");
        match within(channel.next_notice(Wanted::All)).await {
            Notice::Done if is_accepted => {}
            Notice::Failed(failure) if !is_accepted => assert_eq!(failure, refusal),
            other => panic!("{peer} {other:?}"),
        }
        channel.close(Vec::new()).await;
    }
}

#[cfg(unix)]
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn log_explains_login_rules_and_refusals() {
    let program = spawn_broker(&["--tcp", "127.0.0.1:0", "--amqp", &uri()]);
    let address = program.address("tcp");
    let cases = [
        (
            "host:/",
            "login and passcode are required",
            "CONNECT has no login; see --allow-anonymous",
        ),
        ("login:secret\npasscode:secret", "access refused", "RabbitMQ does not accept this login"),
        (
            "login:guest\npasscode:guest\nhost:pc7",
            "'pc7' does not exist",
            "virtual host 'pc7' does not exist; see --ignore-host",
        ),
        (
            "login:guest\npasscode:guest\nhost:stories-closed",
            "access denied",
            "the user has no access to virtual host",
        ),
    ];
    for (lines, explanation, _) in cases {
        let mut wire = Wire::open(address).await;
        wire.send(&format!("CONNECT\naccept-version:1.2\n{lines}\n\n\0")).await;
        let error = wire.receive().await;
        assert!(
            error.starts_with("ERROR\nmessage:Bad CONNECT") && error.contains(explanation),
            "{error}"
        );
    }
    let log = program.terminate();
    for (_, _, reason) in cases {
        let line = log.lines().find(|line| line.contains(&format!("login refused: {reason}")));
        assert!(line.is_some_and(|line| line.contains("peer=127.0.0.1:")), "{log}");
    }
    assert!(
        log.contains("a client without login is refused")
            && log.contains("guest is refused except"),
        "{log}"
    );
    assert!(!log.contains("secret"), "{log}");
}

/// The user `asker` may configure and read `amq.gen-*` and nothing else.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn reply_queues_need_the_same_permissions_as_with_the_stomp_plugin() {
    let broker = start().await;
    let mut service = broker.wire().await.connected(Version::V1_2).await;
    service.request("SUBSCRIBE\nid:0\ndestination:/queue/a\nreceipt:r\n\n\0").await;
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
        let amqp = Amqp::new(&format!("{}?auth_mechanism={mechanism}", uri())).unwrap();
        let mut channel = amqp.open().await.unwrap();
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
