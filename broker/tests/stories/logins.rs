//! Logins to a broker with queues in memory.

use std::fs;
use std::path::PathBuf;

use stomp_broker::backend::{Memory, MemoryLimits};
use stomp_broker::{Config, Users};

use crate::support::{TestBroker, run_script, spawn_broker, start_with_backend};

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
pub(crate) struct TempFile(PathBuf);

impl TempFile {
    pub(crate) fn new(name: &str, text: impl AsRef<[u8]>) -> Self {
        // Several runs of this suite can share the folder.
        let name = format!("{name}-{}", fastrand::u64(..));
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::write(&path, text).unwrap();
        Self(path)
    }

    pub(crate) fn path(&self) -> &str {
        self.0.to_str().unwrap()
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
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
