//! Records the warnings and frames that the client logs, separately for each test's thread, and
//! tests the log of frames.

use core::cell::RefCell;
use core::fmt::{Debug, Write};

use stomp_tokio::Config;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};

use crate::peer::{Peer, config, run_until_idle, start, start_as};

thread_local! {
    static WARNINGS: RefCell<String> = RefCell::default();
    /// `None` unless the test has asked for frames.
    static FRAMES: RefCell<Option<Vec<String>>> = RefCell::default();
    /// `None` unless the test has asked for the level `info`.
    static INFOS: RefCell<Option<Vec<String>>> = RefCell::default();
    /// `None` unless the test has asked for all levels and targets.
    static EVERYTHING: RefCell<Option<String>> = RefCell::default();
}

/// Returns the warnings of this thread since the last call. Call it once to start recording.
pub(crate) fn warnings() -> String {
    // `tracing` caches for all threads whether an event is enabled, so the subscriber is global.
    static INSTALL: std::sync::Once = std::sync::Once::new();
    INSTALL.call_once(|| tracing::subscriber::set_global_default(Recorder).unwrap());
    tracing::callsite::rebuild_interest_cache();
    WARNINGS.take()
}

/// Returns how many of the [`warnings`] since the last call have the level `error`.
pub(crate) fn error_count() -> usize {
    warnings().matches("level=ERROR\n").count()
}

/// Returns the frames that this thread has logged since the last call. Call it once to start recording.
fn frames() -> Vec<String> {
    warnings();
    FRAMES.replace(Some(Vec::new())).unwrap_or_default()
}

/// Returns the messages of the level `info` since the last call. Call it once to start recording.
pub(crate) fn infos() -> Vec<String> {
    warnings();
    INFOS.replace(Some(Vec::new())).unwrap_or_default()
}

/// Returns all that this thread has logged since the last call, including the `log` records of
/// tungstenite. Call it once to start recording.
pub(crate) fn everything() -> String {
    warnings();
    // This fails if another test has already installed the logger.
    let _ = log::set_logger(&Recorder);
    log::set_max_level(log::LevelFilter::Trace);
    EVERYTHING.replace(Some(String::new())).unwrap_or_default()
}

struct Recorder;

impl log::Log for Recorder {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        EVERYTHING.with_borrow_mut(|log| {
            if let Some(log) = log {
                writeln!(log, "{}: {}", record.target(), record.args()).unwrap();
            }
        });
    }

    fn flush(&self) {}
}

impl Subscriber for Recorder {
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let is_frame = metadata.target() == "stomp_tokio::frames";
        *metadata.level() <= Level::WARN
            || EVERYTHING.with_borrow(Option::is_some)
            || (*metadata.level() == Level::INFO && INFOS.with_borrow(Option::is_some))
            || (is_frame && FRAMES.with_borrow(Option::is_some))
    }

    fn event(&self, event: &Event<'_>) {
        if *event.metadata().level() == Level::ERROR {
            WARNINGS.with_borrow_mut(|log| log.push_str("level=ERROR\n"));
        }
        event.record(&mut |field: &Field, value: &dyn Debug| {
            if EVERYTHING.with_borrow(Option::is_some) {
                EVERYTHING.with_borrow_mut(|log| {
                    writeln!(log.as_mut().unwrap(), "{field}={value:?}").unwrap();
                });
            } else if *event.metadata().level() == Level::TRACE {
                FRAMES.with_borrow_mut(|log| log.as_mut().unwrap().push(format!("{value:?}")));
            } else if *event.metadata().level() == Level::INFO {
                if field.name() == "message" {
                    INFOS.with_borrow_mut(|log| log.as_mut().unwrap().push(format!("{value:?}")));
                }
            } else {
                WARNINGS.with_borrow_mut(|log| writeln!(log, "{field}={value:?}").unwrap());
            }
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[tokio::test(start_paused = true)]
async fn each_frame_is_logged_on_one_line_without_secrets() {
    frames();
    let config = Config::new("stomp://alice:hush@broker.test/v".parse().unwrap());
    let (client, _peer, mut connection) =
        start_as(config.header("key", "hush"), "key:hush\n").await;
    let _jobs = connection.confirm_subscribe(client.subscribe("/a").header("key", "hush")).await;
    let send = client.send("/a").header("Authorization", "hush").header("note", "a").body("1\n2");
    send.no_receipt().await.unwrap();
    connection.write("MESSAGE\nsubscription:1\nmessage-id:a\\nb\nid:\0hush\n\n\x1b\0").await;
    connection.write("ERROR\nmessage:no\nkey:hush\n\nfull\0").await;
    run_until_idle().await;
    assert_eq!(
        frames(),
        [
            r#"sending CONNECT accept-version:"1.0,1.1,1.2" host:"v" login:<redacted> passcode:<redacted> heart-beat:"0,10000" key:<redacted>"#,
            r#"received CONNECTED version:"1.2" key:<redacted>"#,
            r#"sending SUBSCRIBE id:"1" destination:"/a" key:<redacted> receipt:"1""#,
            r#"received RECEIPT receipt-id:"1""#,
            r#"sending SEND destination:"/a" persistent:"true" Authorization:<redacted> note:"a" content-length:"3" body="1\n2""#,
            r#"received MESSAGE subscription:"1" message-id:"a\nb" <malformed header, 8 bytes> body="\x1b""#,
            r#"received ERROR message:"no" key:<redacted> body="full""#,
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn body_of_the_latest_connected_is_in_the_state_but_is_not_logged() {
    frames();
    let (config, mut peer) = Peer::attach(config());
    let client = config.connect_in_background();
    assert_eq!(client.state().connected_body(), "");
    for (version, body) in [("1.2", "hush-1"), ("1.0", "hush-2"), ("1.2", "")] {
        let connection = peer.answer(&format!("CONNECTED\nversion:{version}\n\n{body}\0")).await;
        run_until_idle().await;
        let state = client.state();
        assert!(state.is_connected());
        assert_eq!(state.connected_body(), body);
        let shown = format!("{state:?} {client:?} {} {:?}", warnings(), frames());
        assert!(shown.contains("received CONNECTED") && !shown.contains("hush"), "{shown}");

        drop(connection);
        run_until_idle().await;
        assert_eq!(client.state().connected_body(), body, "it stays until the next session");
    }
}

#[tokio::test(start_paused = true)]
async fn an_error_that_may_quote_a_secret_is_logged_without_its_text() {
    frames();
    let (config, mut peer) = Peer::attach(config());
    let _client = config.connect_in_background();
    peer.answer("ERROR\nmessage:hush is wrong\n\nhush is wrong\0").await;
    for quote in ["CONNECT\\nkey=hush", "SUBSCRIBE key=hush", "{Passcode=hush}"] {
        let body = quote.replace("\\n", "\n");
        peer.accept().await.write(&format!("ERROR\nmessage:{quote}\n\n{body}\0")).await;
    }
    run_until_idle().await;
    let mut errors = frames();
    errors.retain(|line| line.contains("ERROR"));
    assert_eq!(errors, ["received ERROR message:<redacted> body=<redacted>"; 4]);
}

#[tokio::test(start_paused = true)]
async fn frames_queued_after_logging_starts_are_logged_once_and_truncated() {
    let (client, _peer, mut connection) = start(config().receipts(false)).await;
    client.send("/partly-written").body(vec![b'x'; 20_000]).await.unwrap();
    frames();
    for number in 0..100 {
        client.send(format!("/{number}")).body(vec![b'x'; 20_000]).await.unwrap();
    }
    while !connection.frame().await.is_empty() {}
    let body = format!(r#"content-length:"20000" body="{}"… (20000 bytes)"#, "x".repeat(128));
    let expected = (0..100)
        .map(|number| format!(r#"sending SEND destination:"/{number}" persistent:"true" {body}"#));
    assert_eq!(frames(), expected.collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn end_of_a_session_is_a_warning_only_after_an_error() {
    warnings();
    let (_client, mut peer, connection) = start(config()).await;
    drop(connection);
    let mut connection = peer.accept().await;
    run_until_idle().await;
    assert_eq!(warnings(), "");

    connection.write("ERROR\nmessage:acknowledgement timed out\n\n\0").await;
    run_until_idle().await;
    let log = warnings();
    assert_eq!(log.matches("session ended").count(), 1, "{log}");
    assert!(log.contains("acknowledgement timed out"), "{log}");
}

#[tokio::test(start_paused = true)]
async fn message_that_fits_no_subscription_is_reported_once_in_each_session() {
    let message = |headers| format!("MESSAGE\nmessage-id:1\n{headers}\n\n\0");
    let (config, mut peer) = Peer::attach(config());
    let client = config.connect_in_background();
    for _ in 0..2 {
        let mut connection = peer.answer("CONNECTED\n\n\0").await;
        let mut jobs = connection.confirm_subscribe(client.subscribe("/a")).await;
        warnings();
        connection.write(&message("subscription:ended\ndestination:/b")).await;
        connection.write(&message("destination:/a")).await;
        jobs.recv().await.unwrap();
        assert_eq!(warnings(), "");

        connection.write(&message("destination:/topic/\x1b").repeat(3)).await;
        run_until_idle().await;
        let log = warnings();
        assert_eq!(log.matches("dropped a MESSAGE").count(), 1, "{log}");
        assert!(log.contains(r#"destination="/topic/\u{1b}""#), "{log}");
        tokio::join!(jobs.unsubscribe(), connection.confirm()).0.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn connection_is_logged_at_info_only_after_a_failure() {
    infos();
    let (_client, mut peer, connection) = start(config()).await;
    assert_eq!(infos(), [""; 0]);

    drop(connection);
    let _connection = peer.accept().await;
    run_until_idle().await;
    assert_eq!(infos(), ["session ended", "connected"]);
}
