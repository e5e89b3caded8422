//! An application may pause events until the outbox has capacity. A frozen client's session still ends.

use crate::prelude::*;

const REQUEST: &str = "SEND\ndestination:/q\n\nx\0";
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// When the application stops polling events.
#[derive(Clone, Copy, Debug)]
enum Pause {
    /// While `deliver` refuses its reply as `Full`.
    WhileRefused,
    /// While `has_room` is `false`.
    WhileFull,
}

/// A server that answers each SEND with a message that fills the outbox.
struct App {
    broker: ServerEnd,
    pause: Pause,
    has_pending_reply: bool,
    requests: usize,
}

impl App {
    /// The client has promised a heart-beat every second.
    fn new(pause: Pause, set: fn(ServerConfig) -> ServerConfig, heart_beat: &str) -> Self {
        let config = set(limited(|limits| {
            limits.max_outbox_len = 1000;
            limits.max_inbox_len = 1000;
        }));
        let mut broker = ServerEnd::with_heart_beats(config, "1000,1000", heart_beat);
        broker.subscribe("0", "client");
        Self { broker, pause, has_pending_reply: false, requests: 0 }
    }

    /// Works and waits until `end`. Returns the close reason and the number of messages returned, if
    /// the session ends.
    fn run_until(&mut self, end: Duration) -> Option<(CloseReason, usize)> {
        let reply = Delivery::builder("/q").body(vec![b'x'; 2000]).build();
        loop {
            if self.has_pending_reply {
                let result = self.broker.try_deliver(0, &reply, 0);
                self.has_pending_reply = result.is_err_and(|refused| refused.error.is_transient());
            }
            let ServerEnd { server, now, .. } = &mut self.broker;
            let is_paused = match self.pause {
                Pause::WhileRefused => self.has_pending_reply,
                Pause::WhileFull => !server.has_room(),
            };
            let event = if is_paused { None } else { server.poll_event(*now) };
            match event {
                Some(Event::Closed { reason, open }) => return Some((reason, open.len())),
                Some(Event::Send { .. }) => {
                    self.requests += 1;
                    self.has_pending_reply = true;
                }
                Some(_) => {}
                None => match server.poll_io(*now) {
                    Io::Wait { deadline: Some(deadline), .. } if deadline <= end => *now = deadline,
                    _ => {
                        *now = end;
                        return None;
                    }
                },
            }
        }
    }
}

#[test]
fn frozen_clients_session_ends_and_reports_all_its_requests() {
    let timeouts: [fn(ServerConfig) -> ServerConfig; 2] =
        [|config| config, |config| config.strict_write_timeout(WRITE_TIMEOUT)];
    for pause in [Pause::WhileRefused, Pause::WhileFull] {
        for timeout in timeouts {
            for heart_beat in ["0,1000", "1000,1000"] {
                // A hundred requests fill the inbox too.
                for requests in [1, 2, 5, 100] {
                    for last in ["", "SEND\ndest", "DISCONNECT\nreceipt:r\n\n\0", "eof"] {
                        let case = format!("{pause:?}, {heart_beat}, {requests}, {last:?}");
                        let mut app = App::new(pause, timeout, heart_beat);
                        app.broker.feed(REQUEST.repeat(requests));
                        match last {
                            "eof" => app.broker.server.handle_eof(),
                            _ => app.broker.feed(last),
                        }
                        let end = app.run_until(WRITE_TIMEOUT + ms(10_000));
                        assert_eq!(end.map(|(_, returned)| returned), Some(1), "{case}");
                        assert_eq!(app.requests, requests, "{case}");
                    }
                }
            }
        }
    }
}

#[test]
fn write_timeout_starts_with_the_heart_beat_timeout() {
    let mut app = App::new(Pause::WhileRefused, |config| config, "0,1000");
    app.broker.feed(REQUEST.repeat(3));
    assert_eq!(app.run_until(ms(62_499)), None);
    assert_eq!(app.run_until(ms(62_500)), Some((CloseReason::TimedOut, 1)));
}

#[test]
fn heart_beat_after_a_timeout_stops_the_write_timeout() {
    let mut app = App::new(Pause::WhileFull, |config| config, "0,1000");
    app.broker.feed(REQUEST.repeat(3));
    for second in 50..200 {
        assert_eq!(app.run_until(ms(second * 1000)), None);
        app.broker.feed("\n");
    }
    app.broker.written();
    assert_eq!((app.run_until(ms(200_000)), app.requests), (None, 2));
}

#[test]
fn silent_client_that_still_reads_gets_each_reply() {
    let mut app = App::new(Pause::WhileRefused, |config| config, "0,1000");
    app.broker.feed(REQUEST.repeat(3));
    for second in (0..300).step_by(50) {
        assert_eq!(app.run_until(ms(second * 1000)), None);
        app.broker.take_bytes(1);
    }
    app.broker.written();
    assert_eq!(app.run_until(ms(300_000)), None);
    app.broker.written();
    assert_eq!(app.run_until(ms(301_000)), Some((CloseReason::PeerSilent, 3)));
}
