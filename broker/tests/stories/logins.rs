//! Logins to a broker with queues in memory.

use std::fs;
use std::path::PathBuf;

use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Config, Users};
use stomp_proto::ClientConfig;

use crate::support::{Peer, TestBroker, run_script, spawn_broker, start_with_backend};

async fn start() -> TestBroker {
    let mut users = Users::default();
    users.add("alice:pass word").unwrap();
    users.add("bob:other").unwrap();
    start_with_backend(Config::default(), Memory::new(MemoryLimits::default()).users(users)).await
}

#[tokio::test]
async fn correct_passcode_is_accepted() {
    let broker = start().await;
    for connect in [
        "CONNECT\nlogin:alice\npasscode:pass word",
        "CONNECT\naccept-version:1.1\nhost:h\nlogin:alice\npasscode:pass word",
        "STOMP\naccept-version:1.2\nhost:h\nlogin:bob\npasscode:other",
    ] {
        let frames = format!("{connect}\n\n\0DISCONNECT\n\n\0");
        let answers = run_script(&broker, &[(&frames, 1)]).await;
        assert!(answers[0].starts_with("CONNECTED\n"), "{answers:?}");
    }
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

/// A temporary file that is removed on drop.
struct TempFile(PathBuf);

impl TempFile {
    fn new(name: &str, text: impl AsRef<[u8]>) -> Self {
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::write(&path, text).unwrap();
        Self(path)
    }

    fn path(&self) -> &str {
        self.0.to_str().unwrap()
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

const NO_USERS_WARNING: &str = "any login is accepted";

#[cfg(unix)]
#[tokio::test]
async fn users_come_from_the_command_line_and_from_a_file() {
    let file = TempFile::new("users", "# ours\n\nbob:in the file\n");
    let users = ["--user", "alice:on the line", "--user", "carol:c:c", "--users", file.path()];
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

#[cfg(unix)]
#[tokio::test]
async fn user_file_accepts_editor_formats_and_warns_of_suspicious_lines() {
    let text = "\u{feff}alice:a\n \t\n  # ours\nbob:b \nzoe\u{308}:c\nren\u{e9}:d";
    for bytes in [
        text.as_bytes().to_vec(),
        text.replace('\n', "\r\n").into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ] {
        let file = TempFile::new("saved-users", bytes);
        let program = spawn_broker(&["--tcp", "127.0.0.1:0", "--users", file.path()]);
        let address = program.address("tcp");
        for (login, passcode, is_accepted) in [
            ("alice", "a", true),
            ("bob", "b ", true),
            ("bob", "b", false),
            ("ren\u{e9}", "d", true),
        ] {
            let config = ClientConfig::new("h").login(login).passcode(passcode);
            assert_eq!(Peer::try_connect(address, config).await.is_some(), is_accepted, "{login}");
        }
        let log = program.terminate();
        assert!(
            log.contains("line 4 of the user file: the passcode begins or ends with whitespace"),
            "{log}"
        );
        assert!(log.contains("line 5 of the user file: the name has a combining accent"), "{log}");
        assert_eq!(log.matches(" of the user file: ").count(), 2, "{log}");
    }
}

#[cfg(unix)]
#[tokio::test]
async fn warns_that_any_login_is_accepted_without_users() {
    let program = spawn_broker(&["--tcp", "127.0.0.1:0"]);
    let config = ClientConfig::new("h").login("anybody").passcode("anything");
    assert!(Peer::try_connect(program.address("tcp"), config).await.is_some());
    let log = program.terminate();
    assert!(log.contains("WARN") && log.contains(NO_USERS_WARNING), "{log}");
}

#[tokio::test]
async fn invalid_users_are_reported_without_credentials() {
    let bad = TempFile::new("bad-users", "alice:secret\nsecret\n");
    let none = TempFile::new("no-users", "# alice:secret\n");
    let latin = TempFile::new("latin-users", b"alice:secret\nren\xe9:secret\n");
    for (arguments, expected) in [
        (&["--user", "secret"][..], "--user: the user has no colon".to_owned()),
        (&["--user", ":secret"], "--user: the user name is empty".to_owned()),
        (&["--user", "secret:"], "--user: the passcode is empty".to_owned()),
        (
            &["--user", "a:secret", "--user", "a:secret2"],
            "--user: the user name is a duplicate".into(),
        ),
        (
            &["--users", bad.path()],
            format!("--users: line 2 of {}: the user has no colon", bad.path()),
        ),
        (&["--users", latin.path()], "line 2 is not UTF-8 text".to_owned()),
        (&["--users", none.path()], format!("--users: there is no user in {}", none.path())),
        (&["--users", "/nowhere/at/all"], "--users: cannot read /nowhere/at/all: ".to_owned()),
        (
            &["--user", "a:secret", "--amqp", "amqp://guest:guest@127.0.0.1:1/%2f"],
            "--user and --users are for queues in memory".to_owned(),
        ),
        (
            &["--users", bad.path(), "--amqp", "amqp://guest:guest@127.0.0.1:1/%2f"],
            "with --amqp, RabbitMQ decides who may log in".to_owned(),
        ),
    ] {
        let ended = spawn_broker(&[&["--tcp", "127.0.0.1:0"], arguments].concat()).end();
        let log = &ended.stderr;
        assert!(!ended.is_success() && ended.stdout.is_empty(), "{arguments:?}");
        assert!(log.contains(&expected) && !log.contains("secret"), "{log}");
    }
}
