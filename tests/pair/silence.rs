//! An end that expects heart-beats times out a silent peer, however late its driver wakes. An end that
//! expects none does not.

use proptest::prelude::*;

use crate::prelude::*;
use crate::properties::cases;

fn heart_beat() -> impl Strategy<Value = HeartBeat> {
    let interval = || prop_oneof![1 => Just(0), 4 => 200..20_000_u32];
    (interval(), interval()).prop_map(|(outgoing, incoming)| HeartBeat { outgoing, incoming })
}

proptest! {
    #![proptest_config(cases(150))]

    #[test]
    fn silent_peer_times_out(
        version in prop::sample::select(Version::ALL.to_vec()),
        seed in any::<u64>(),
        beats in (heart_beat(), heart_beat()),
        latencies in prop::array::uniform2((0..200_u64).prop_map(ms)),
        before in (0..40_000_u64).prop_map(ms),
        sleep in (20..5000_u64).prop_map(ms),
    ) {
        let mut setup = Setup::new(version, Chunking::Random(seed)).heart_beats(beats.0, beats.1);
        setup.latencies = latencies;
        // `connected` waits until nothing is in flight, which frequent heart-beats can prevent.
        let mut pair = setup.start();
        pair.run_for(latencies[0] + latencies[1] + before);
        prop_assert_eq!(pair.broker.events(), [format!("CONNECT {version}")]);
        prop_assert_eq!(pair.app.events(), [format!("CONNECTED {version}")]);
        pair.up.discard_silently();
        pair.down.discard_silently();
        let silent = pair.now;
        let promised = [pair.client.heart_beat().incoming, pair.server.heart_beat().incoming];
        let mut has_closed = [false; 2];
        while pair.now < silent + ms(80_000) + 8 * sleep {
            pair.now += sleep;
            pair.turn();
            let events = [pair.app.events(), pair.broker.events()];
            // An end that has timed out closes its socket, so the other end's writes fail.
            let has_peer_closed = [pair.up.is_closed(), pair.down.is_closed()];
            for (end, events) in events.iter().enumerate().filter(|(_, events)| !events.is_empty()) {
                has_closed[end] = true;
                if events[0].starts_with("CLOSED Lost") {
                    prop_assert!(has_peer_closed[end]);
                    continue;
                }
                prop_assert!(events[0].starts_with("CLOSED PeerSilent"), "{events:?}");
                let interval = promised[end].expect("negotiated heart-beats");
                let after = pair.now.saturating_sub(silent);
                // The last input arrived less than one interval before the silence began.
                prop_assert!(after > interval + ms(500), "{after:?} is too early for {interval:?}");
                // A driver that is over 100 ms late gets at most eight grace periods.
                let grace = if sleep > ms(100) { 8 * sleep } else { ms(0) };
                let intervals = if end == 0 { 3 } else { 2 };
                let latest = intervals * interval + ms(500) + sleep + grace;
                prop_assert!(after <= latest, "{after:?} is too late for {interval:?}");
            }
        }
        for end in [0, 1] {
            prop_assert!(has_closed[end] || promised[end].is_none());
        }
        prop_assert!(has_closed == [false; 2] || promised != [None; 2]);
    }
}
