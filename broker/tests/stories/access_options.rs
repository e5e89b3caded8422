//! The binary's options that control access, and what it logs about them. Each test ends the
//! broker with SIGTERM to get its whole log.

#![cfg(unix)]

use serde_json::json;
use stomp_proto::ClientConfig;

use crate::admin::request;
use crate::amqp::uri;
use crate::support::{Folder, Peer, Wire, saved_forms, spawn_broker};

const NO_USERS_WARNING: &str = "any login is accepted";

#[tokio::test]
async fn bare_admin_port_binds_to_loopback() {
    let program = spawn_broker(&["--tcp", "127.0.0.1:0", "--admin", "0"]);
    program.address("tcp");
    let address = program.address("http");
    assert!(address.ip().is_loopback());
    let (status, body) = request(address, "GET /connections").await;
    assert_eq!((status, body), (200, json!({ "total": 0, "connections": [] })));
    assert!(!program.terminate().contains("--admin"));
}

#[tokio::test]
async fn non_loopback_admin_address_logs_a_warning() {
    let program = spawn_broker(&["--tcp", "127.0.0.1:0", "--admin", "0.0.0.0:0"]);
    program.address("tcp");
    assert!(program.address("http").ip().is_unspecified());
    let log = program.terminate();
    assert!(log.contains("WARN") && log.contains("--admin exposes"), "{log}");
}

#[tokio::test]
async fn users_come_from_the_command_line_and_from_a_file() {
    let folder = Folder::new();
    let file = folder.file("users", "# ours\n\nbob:in the file\n");
    let users = ["--user", "alice:on the line", "--user", "carol:c:c", "--users", &file];
    let program = spawn_broker(&[&["--tcp", "127.0.0.1:0", "--log", "trace"], &users[..]].concat());
    let address = program.address("tcp");
    for (login, passcode, is_accepted) in [
        ("alice", "on the line", true),
        ("carol", "c:c", true),
        ("bob", "in the file", true),
        ("bob", "on the line", false),
        ("# ours", "", false),
    ] {
        let config = ClientConfig::new("h").login(login).passcode(passcode);
        let peer = Peer::try_connect(address, config).await;
        assert_eq!(peer.is_some(), is_accepted, "{login} {passcode}");
    }
    assert!(Peer::try_connect(address, ClientConfig::new("h")).await.is_none());
    let log = program.terminate();
    for secret in ["on the line", "in the file", "c:c", "alice", "carol", "bob"] {
        assert!(!log.contains(secret), "{log}");
    }
    assert!(log.contains("connected") && !log.contains(NO_USERS_WARNING), "{log}");
    let reason = r#"reason=session closed by the application: "Bad CONNECT""#;
    assert_eq!(log.matches(reason).count(), 3, "{log}");
    for cause in ["the passcode is wrong", "there is no such user", "CONNECT has no login"] {
        assert_eq!(
            log.matches(&format!("login refused: {cause} peer=127.0.0.1:")).count(),
            1,
            "{log}"
        );
    }
}

#[tokio::test]
async fn user_file_admits_exactly_its_users_in_every_ordinary_form() {
    let folder = Folder::new();
    let text = "# old:retired\nalice:two words\n  # former:withdrawn\n  bob: gr\u{fc}n-42\n";
    for bytes in saved_forms(text) {
        let program = spawn_broker(&["--tcp", "0", "--users", &folder.file("users", &bytes)]);
        let address = program.address("tcp");
        for (login, passcode, is_accepted) in [
            ("alice", "two words", true),
            ("bob", "gr\u{fc}n-42", true),
            ("alice", "two words ", false),
            ("# old", "retired", false),
            ("\u{feff}# old", "retired", false),
            ("# former", "withdrawn", false),
        ] {
            let config = ClientConfig::new("h").login(login).passcode(passcode);
            let peer = Peer::try_connect(address, config).await;
            assert_eq!(peer.is_some(), is_accepted, "{login}: {}", bytes.escape_ascii());
        }
    }
}

#[tokio::test]
async fn warns_that_any_login_is_accepted_without_users() {
    for (options, from) in [(&[][..], "loopback"), (&["--allow-anonymous"], "any address")] {
        let program = spawn_broker(&[&["--tcp", "127.0.0.1:0"], options].concat());
        let config = ClientConfig::new("h").login("anybody").passcode("anything");
        assert!(Peer::try_connect(program.address("tcp"), config).await.is_some());
        let log = program.terminate();
        assert!(
            log.contains("WARN") && log.contains(&format!("{NO_USERS_WARNING} from {from}")),
            "{log}"
        );
    }
}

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
