//! Checks the heart-beat intervals negotiated in the recordings, and that they keep both ends alive.

use stomp_test::ms;

use super::drive::closed_without_error;
use super::{broker, recording, user};

/// The recordings with heart-beats: the client's and the server's interval in milliseconds, and how many
/// heart-beats our session writes in each role.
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
        let (_, intervals, beats) = table.next_if(|row| row.0 == name).unwrap_or_default();
        let agreed = intervals.map(|interval| (interval > 0).then_some(ms(interval)));
        assert_eq!([user.agreement.outgoing, user.agreement.incoming], agreed, "{name}");
        assert_eq!([broker.agreement.incoming, broker.agreement.outgoing], agreed, "{name}");
        for (end, written) in [&user.record.written, &broker.record.written].iter().enumerate() {
            assert_eq!(
                written.iter().filter(|write| write.1 == "\n").count(),
                beats[end],
                "{name}"
            );
            let is_on_time =
                |interval| written.windows(2).all(|pair| pair[1].0 < pair[0].0 + interval);
            assert!(agreed[end].is_none_or(is_on_time), "{name}");
        }
        // No end times out, except against a client that sends nothing after its CONNECT at 0 ms.
        assert!(intervals == [0; 2] || closed_without_error(user.closed.as_ref()), "{name}");
        if name.starts_with("raw-heartbeat-silent-client-") {
            let end = format!("{} CLOSED PeerSilent []", 2 * intervals[0] + 500);
            assert_eq!(broker.record.events.last(), Some(&end));
        } else {
            assert!(intervals == [0; 2] || closed_without_error(broker.closed.as_ref()), "{name}");
        }
    }
    assert_eq!(table.next(), None);
}
