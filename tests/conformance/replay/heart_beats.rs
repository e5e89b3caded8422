//! Recorded heart-beats: what was agreed on, and that it keeps both ends alive.

use stomp_test::ms;

use super::drive::ended_well;
use super::{broker, recording, user};

/// Recordings with heart-beats: the longest pause that client and server may make, in milliseconds,
/// and how many beats a session of ours writes in place of either.
const AGREED: [(&str, [u64; 2], [usize; 2]); 22] = [
    ("aiostomp-1.1-activemq 1", [1000, 1000], [3, 3]),
    ("aiostomp-1.1-rabbitmq 1", [1000, 1000], [3, 3]),
    ("chromium_stompjs_binary-1.2-rabbitmq 1", [1000, 1000], [0, 0]),
    ("chromium_stompjs_heartbeat-1.2-activemq_ws 1", [1000, 1000], [0, 0]),
    ("chromium_stompjs_heartbeat-1.2-rabbitmq 1", [1000, 1000], [0, 0]),
    ("raw-heartbeat-1.2-activemq 1", [0, 500], [0, 10]),
    ("raw-heartbeat-1.2-rabbitmq 1", [0, 1000], [0, 5]),
    ("raw-heartbeat-both-1.1-activemq 1", [500, 500], [10, 10]),
    ("raw-heartbeat-both-1.1-rabbitmq 1", [1000, 1000], [5, 5]),
    ("raw-heartbeat-silent-client-1.2-activemq 1", [500, 0], [4, 0]),
    ("raw-heartbeat-silent-client-1.2-rabbitmq 1", [1000, 0], [4, 0]),
    ("raw-ws-heartbeat-1.2-activemq 1", [0, 1000], [0, 4]),
    ("raw-ws-heartbeat-1.2-rabbitmq 1", [0, 1000], [0, 4]),
    ("raw-ws-heartbeat-1.2-rabbitmq_binframe 1", [0, 1000], [0, 4]),
    ("raw-ws-heartbeat-1.2-stompbrokerjs 1", [0, 1000], [0, 4]),
    ("stomp.py_heartbeat-1.2-activemq 1", [1000, 1000], [3, 3]),
    ("stomp.py_heartbeat-1.2-rabbitmq 1", [1000, 1000], [3, 3]),
    ("stompit_heartbeat-1.2-activemq 1", [1000, 1000], [3, 3]),
    ("stompit_heartbeat-1.2-rabbitmq 1", [1000, 1000], [3, 3]),
    ("stompjs_tcp_heartbeat-1.2-activemq 1", [1000, 1000], [3, 3]),
    ("stompjs_tcp_heartbeat-1.2-rabbitmq 1", [1000, 1000], [3, 3]),
    ("stompjs_ws_heartbeat-1.2-rabbitmq 1", [1000, 1000], [4, 4]),
];

/// requirements HB-010, HB-011, HB-005, HB-006, HB-007
#[test]
fn heart_beats_are_sent_within_the_negotiated_interval() {
    let mut table = AGREED.into_iter().peekable();
    for recording in recording::all() {
        let (name, user, broker) =
            (recording.name(), user::replay(recording), broker::replay(recording));
        let (_, pauses, beats) = table.next_if(|row| row.0 == name).unwrap_or_default();
        let agreed = pauses.map(|pause| (pause > 0).then_some(ms(pause)));
        assert_eq!([user.agreement.outgoing, user.agreement.incoming], agreed, "{name}");
        assert_eq!([broker.agreement.incoming, broker.agreement.outgoing], agreed, "{name}");
        for (end, written) in [&user.record.written, &broker.record.written].iter().enumerate() {
            assert_eq!(written.iter().filter(|it| it.1 == "\n").count(), beats[end], "{name}");
            let is_kept = |pause| written.windows(2).all(|it| it[1].0 < it[0].0 + pause);
            assert!(agreed[end].is_none_or(is_kept), "{name}");
        }
        // No end falls silent for the other, unless it sends nothing behind its CONNECT at 0 ms.
        assert!(pauses == [0; 2] || ended_well(user.closed.as_ref()), "{name}");
        if name.starts_with("raw-heartbeat-silent-client-") {
            let end = format!("{} CLOSED PeerSilent []", 2 * pauses[0] + 500);
            assert_eq!(broker.record.told.last(), Some(&end));
        } else {
            assert!(pauses == [0; 2] || ended_well(broker.closed.as_ref()), "{name}");
        }
    }
    assert_eq!(table.next(), None);
}
