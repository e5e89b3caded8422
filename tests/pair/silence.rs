//! A silent peer: an end that was promised heart-beats and gets none ends the session, however late its
//! driver wakes up; no other end does.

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
        let mut pair = setup.connected();
        pair.run_for(before);
        prop_assert_eq!((pair.app.events(), pair.broker.events()), (vec![], vec![]));
        pair.up.discard_silently();
        pair.down.discard_silently();
        let silent = pair.now;
        let promised = [pair.client.heart_beat().incoming, pair.server.heart_beat().incoming];
        let mut has_closed = [false; 2];
        while pair.now < silent + ms(60_000) + 8 * sleep {
            pair.now += sleep;
            pair.turn();
            let told = [pair.app.events(), pair.broker.events()];
            // Who has convicted and gone is written to in vain.
            let is_in_vain = [pair.up.is_closed(), pair.down.is_closed()];
            for (end, told) in told.iter().enumerate().filter(|(_, told)| !told.is_empty()) {
                has_closed[end] = true;
                if told[0].starts_with("CLOSED Lost") {
                    prop_assert!(is_in_vain[end]);
                    continue;
                }
                prop_assert!(told[0].starts_with("CLOSED PeerSilent"), "{told:?}");
                let interval = promised[end].expect("a promise");
                let after = pair.now.saturating_sub(silent);
                // The last sign of life came less than an interval before.
                prop_assert!(after > interval + ms(500), "{after:?} is too early for {interval:?}");
                // A driver that is more than 100 ms late gets eight looks at most.
                let reprieve = if sleep > ms(100) { 8 * sleep } else { ms(0) };
                let most = 2 * interval + ms(500) + sleep + reprieve;
                prop_assert!(after <= most, "{after:?} is too late for {interval:?}");
            }
        }
        for end in [0, 1] {
            prop_assert!(has_closed[end] || promised[end].is_none());
        }
        prop_assert!(has_closed == [false; 2] || promised != [None; 2]);
    }
}
