//! Sessions that idle for minutes of real time, with each kind of heart-beat offer.
//!
//! `tests/interop/run --only quiet` starts the servers. Each line of `STOMP_QUIET_ROUTES` has a
//! server's title, a name for the transport, and a URL, separated by commas.

use core::error::Error;
use core::time::Duration;

use stomp_test::HANG_TIMEOUT;
use stomp_tokio::{Config, HeartBeat};
use tokio::time::{Instant, sleep, timeout};

use crate::fixture::config_for;
use crate::server::Server;

/// Longer than two intervals of the slowest offer, and than six timeouts of the proxy.
const IDLE: Duration = Duration::from_secs(330);
/// The outgoing and incoming intervals, in seconds.
const OFFERS: [(u32, u32); 9] =
    [(0, 0), (10, 10), (30, 30), (60, 60), (120, 120), (60, 0), (0, 60), (10, 60), (60, 10)];

#[tokio::test]
#[ignore = "needs tests/interop/run, and takes six minutes"]
async fn idle_sessions_stay_up() {
    let routes = std::env::var("STOMP_QUIET_ROUTES").expect("run tests/interop/run --only quiet");
    let mut sessions = Vec::new();
    for route in routes.lines() {
        let [title, transport, url] = route.split(',').collect::<Vec<_>>()[..] else {
            panic!("invalid route: {route}");
        };
        let server = Server::with_title(title);
        for (outgoing, incoming) in OFFERS {
            let config = server
                .configure(config_for(url))
                .heart_beat(HeartBeat { outgoing: outgoing * 1000, incoming: incoming * 1000 })
                .receipt_timeout(HANG_TIMEOUT);
            let topic = format!("/topic/quiet-{}", sessions.len());
            let name = format!("{title}, {transport}, {outgoing}/{incoming} s");
            sessions.push((name, tokio::spawn(idle_then_send(config, topic))));
            // Spread the logins, because the servers have just started.
            sleep(Duration::from_millis(30)).await;
        }
    }

    let total = sessions.len();
    let mut passed = 0;
    for (name, session) in sessions {
        match session.await.unwrap() {
            Ok(()) => passed += 1,
            Err(error) => println!("{name}: {error}"),
        }
    }
    println!("summary: {passed} of {total} sessions passed a message after {IDLE:?}");
    assert!(total > 0 && passed == total);
}

async fn idle_then_send(config: Config, topic: String) -> Result<(), Box<dyn Error + Send + Sync>> {
    let client = config.connect().await?;
    let mut messages = client.subscribe(&topic).await?;

    let start = Instant::now();
    let mut watch = client.watch();
    if let Ok(state) = timeout(IDLE, watch.wait_for(|state| state.last_error.is_some())).await {
        let failure = state?.last_error.clone().unwrap();
        return Err(format!("lost after {:.0?}: {failure}", start.elapsed()).into());
    }

    client.send(&topic).body("still here").await?;
    let message = timeout(HANG_TIMEOUT, messages.recv()).await??;
    assert_eq!(message.body(), "still here");
    if client.state().sessions != 1 {
        return Err("the message needed a new session".into());
    }
    client.disconnect().await;
    Ok(())
}
