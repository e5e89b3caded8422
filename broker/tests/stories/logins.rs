//! Logins that need no RabbitMQ.

use stomp_broker::backend::{Amqp, Backend, Channel, Login, Memory, MemoryLimits, Submitted};
use stomp_broker::{Config, Users};
use stomp_proto::ClientConfig;

use crate::support::{
    Folder, TestBroker, login_error, run_script, spawn_broker, start_with_backend, utf16,
};

async fn start() -> TestBroker {
    let mut users = Users::default();
    users.add("alice:pass word").unwrap();
    users.add("bob:other").unwrap();
    start_with_backend(Config::default(), Memory::new(MemoryLimits::default()).users(users)).await
}

/// The remote address is only passed to the backend as a value.
#[tokio::test]
async fn backend_without_users_admits_only_loopback_by_default() {
    let memory = || Memory::new(MemoryLimits::default());
    let mut users = Users::default();
    users.add("alice:secret").unwrap();
    let alice = || vec![Login { name: "alice".into(), passcode: "secret".into() }];
    for (backend, peer, logins, is_accepted) in [
        (memory(), "127.0.0.1:1", vec![], true),
        (memory(), "[::1]:1", alice(), true),
        (memory(), "[::ffff:127.0.0.1]:1", vec![], true),
        (memory(), "192.0.2.1:1", vec![], false),
        (memory(), "192.0.2.1:1", alice(), false),
        (memory().allow_anonymous(true), "192.0.2.1:1", vec![], true),
        (memory().users(users.clone()), "192.0.2.1:1", alice(), true),
        (memory().users(users).allow_anonymous(true), "192.0.2.1:1", vec![], false),
    ] {
        let submitted = backend.open(peer.parse().unwrap(), "session").log_in(None, logins);
        assert_eq!(matches!(submitted, Submitted::Done), is_accepted, "{peer} {submitted:?}");
    }
    let refused = memory().open("192.0.2.1:1".parse().unwrap(), "session").log_in(None, vec![]);
    assert!(format!("{refused:?}").contains("see --users and --allow-anonymous"), "{refused:?}");
}

/// The refusal comes before any connection to RabbitMQ.
#[tokio::test]
async fn embedded_amqp_backend_refuses_a_client_without_a_login() {
    let amqp = Amqp::new("amqp://app:secret@127.0.0.1:1/%2f").unwrap();
    let broker = start_with_backend(Config::default(), amqp).await;
    let (message, body, _) = login_error(&broker, ClientConfig::new("/")).await;
    assert!(message == "Bad CONNECT" && body.contains("--allow-anonymous"), "{message}: {body}");
}

/// STOMP 1.2, "Value Encoding": CONNECT is not escaped. Some clients escape it anyway.
#[tokio::test]
async fn passcode_is_tried_verbatim_and_unescaped() {
    let mut users = Users::default();
    for user in ["alice:pa:ss", r"bob:pa\css", r"carol:a\tb\", r"erin:\r"] {
        users.add(user).unwrap();
    }
    let broker =
        start_with_backend(Config::default(), Memory::new(MemoryLimits::default()).users(users))
            .await;
    for (version, login, passcode, is_accepted) in [
        ("1.2", "alice", "pa:ss", true),
        ("1.2", "alice", r"pa\css", true),
        ("1.1", "alice", r"pa\css", true),
        // There are no escapes on 1.0.
        ("1.0", "alice", "pa:ss", true),
        ("1.0", "alice", r"pa\css", false),
        ("1.2", "alice", r"pa\\css", false),
        ("1.2", "alice", r"pa\Css", false),
        ("1.2", "bob", r"pa\css", true),
        ("1.2", "bob", r"pa\\css", true),
        ("1.2", "bob", "pa:ss", false),
        ("1.2", r"b\cob", r"pa\css", false),
        // An undefined escape is taken literally, and is not a protocol error.
        ("1.2", "carol", r"a\tb\", true),
        ("1.2", "carol", r"a\\tb\\", true),
        ("1.2", "carol", r"a\tb", false),
        ("1.1", "erin", r"\r", true),
        ("1.2", "erin", r"\\r", true),
    ] {
        let frames = format!(
            "CONNECT\naccept-version:{version}\nhost:h\nlogin:{login}\npasscode:{passcode}\n\n\0\
             DISCONNECT\n\n\0"
        );
        let answers = run_script(&broker, &[(&frames, 1)]).await;
        let expected = if is_accepted { "CONNECTED\n" } else { "ERROR\nmessage:Bad CONNECT\n" };
        assert!(answers[0].starts_with(expected), "{version} {login} {passcode}: {answers:?}");
    }
}

/// The error must not reveal whether the user exists.
#[tokio::test]
async fn all_invalid_logins_get_the_same_error() {
    let broker = start().await;
    for version in ["", "accept-version:1.1\nhost:h\n", "accept-version:1.2\nhost:h\n"] {
        let mut errors = Vec::new();
        for login in [
            "",
            "login:alice\n",
            "passcode:pass word\n",
            "login:alice\npasscode:\n",
            "login:alice\npasscode:wrong\n",
            "login:alice\npasscode:other\n",
            "login:nobody\npasscode:pass word\n",
            "login:\npasscode:\n",
        ] {
            let frames = format!("CONNECT\n{version}{login}\n\0SEND\ndestination:/queue/a\n\n\0");
            let mut answers = run_script(&broker, &[(&frames, 1)]).await;
            assert_eq!(answers.len(), 1, "{answers:?}");
            errors.extend(answers.pop());
        }
        let error = &errors[0];
        assert!(
            error.starts_with("ERROR\n") && error.contains("\nmessage:Bad CONNECT\n"),
            "{error}"
        );
        assert!(error.ends_with("\n\naccess refused\n"), "{error}");
        assert!(errors.iter().all(|other| other == error), "{errors:?}");
    }
}

/// Returns the log of a broker that refuses to start with these arguments.
fn refusal(arguments: &[&str]) -> String {
    let ended = spawn_broker(&[&["--tcp", "127.0.0.1:0"], arguments].concat()).end();
    assert!(!ended.is_success() && ended.stdout.is_empty(), "{arguments:?}");
    assert!(!ended.stderr.contains("secret"), "{}", ended.stderr);
    ended.stderr
}

#[test]
fn invalid_users_are_reported_without_credentials() {
    const AMQP: &str = "amqp://guest:guest@127.0.0.1:1/%2f";
    for (arguments, expected) in [
        (&["--user", "secret"][..], "--user: the user has no colon"),
        (&["--user", ":secret"], "--user: the user name is empty"),
        (&["--user", "secret:"], "--user: the passcode is empty"),
        (&["--user", "a:$2y$05$secret"], "--user: the passcode is a password hash"),
        (&["--user", "a:secret", "--user", "a:secret2"], "--user: the user name is a duplicate"),
        (&["--users", "/nowhere/at/all"], "--users: cannot read /nowhere/at/all: "),
        (&["--user", "a:secret", "--amqp", AMQP], "--user and --users are for queues in memory"),
        (&["--users", "users", "--amqp", AMQP], "with --amqp, RabbitMQ decides who may log in"),
    ] {
        let log = refusal(arguments);
        assert!(log.contains(expected), "{log}");
    }
}

#[test]
fn user_file_that_could_be_misread_is_refused() {
    const NOT_TEXT: &str = "the line is not plain text";
    let folder = Folder::new();
    for (second_line, expected) in [
        (&b"secret\n"[..], "the user has no colon"),
        (b"bob: $apr1$secret\n", "the passcode is a password hash"),
        (b"ren\xe9:secret\n", NOT_TEXT),
        (b"bob:secret\rcarol:secret\r", NOT_TEXT),
        (b"# ours\rbob:secret\r", NOT_TEXT),
        ("\u{feff}# former:secret\n".as_bytes(), NOT_TEXT),
        (&utf16("bob:secret\r\n"), NOT_TEXT),
    ] {
        let path = folder.file("users", [b"alice:secret\n", second_line].concat());
        let log = refusal(&["--users", &path]);
        assert!(log.contains(&format!("--users: line 2 of {path}: {expected}")), "{log}");
    }
    let log = refusal(&["--users", &folder.file("users", "# alice:secret\n")]);
    assert!(log.contains("--users: there is no user in "), "{log}");
}
