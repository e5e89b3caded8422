//! Anything at any time, to small buffers and on a bad network: what must hold whatever happens.

use bytes::Bytes;
use proptest::prelude::*;
use stomp_proto::client::{AckMode, SendRequest, SubscribeRequest};
use stomp_proto::codec::Limits;
use stomp_proto::server::{Delivery, ErrorResponse, Responder};
use stomp_proto::{HeartBeat, Version};
use stomp_test::broker_app::Answers;
use stomp_test::ms;
use stomp_test::pair::{Pair, Setup};
use stomp_test::pipe::Chunking;

use super::cases;

#[derive(Clone, Debug)]
pub(crate) enum Step {
    Subscribe(AckMode),
    Unsubscribe(usize),
    Send {
        len: usize,
        receipt: bool,
    },
    Settle {
        nack: bool,
    },
    SendInTransaction {
        commit: bool,
    },
    Disconnect,
    Publish(usize),
    Answer(Answers),
    Confirm(usize),
    Fail,
    EventsPerTurn(usize),
    Pause(bool),
    Latency(u64),
    Capacity(usize),
    Turn,
    Run(u64),
    /// Neither end takes a turn for so long.
    Stall(u64),
    Silence {
        up: bool,
    },
    Cut {
        up: bool,
        ahead: usize,
    },
    Lose,
    Reconnect,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let modes = vec![AckMode::Auto, AckMode::Client, AckMode::ClientIndividual];
    let answers = [Answers::AtOnce, Answers::AtOnce, Answers::AtOnce, Answers::Later];
    let step = prop_oneof![
        60 => prop::sample::select(modes).prop_map(Step::Subscribe),
        15 => any::<usize>().prop_map(Step::Unsubscribe),
        50 => (0..3000_usize, any::<bool>()).prop_map(|(len, receipt)| Step::Send { len, receipt }),
        70 => any::<bool>().prop_map(|nack| Step::Settle { nack }),
        20 => any::<bool>().prop_map(|commit| Step::SendInTransaction { commit }),
        120 => (0..3000_usize).prop_map(Step::Publish),
        60 => any::<usize>().prop_map(Step::Confirm),
        10 => prop::sample::select(answers.to_vec()).prop_map(Step::Answer),
        20 => prop::sample::select(vec![0, 1, usize::MAX, usize::MAX]).prop_map(Step::EventsPerTurn),
        20 => prop::bool::weighted(0.3).prop_map(Step::Pause),
        10 => (0..500_u64).prop_map(Step::Latency),
        20 => (20..3000_usize).prop_map(Step::Capacity),
        60 => Just(Step::Turn),
        120 => (0..2000_u64).prop_map(Step::Run),
        10 => Just(Step::Reconnect),
        4 => (0..10_000_u64).prop_map(Step::Stall),
        3 => Just(Step::Disconnect),
        2 => Just(Step::Answer(Answers::Failing("no"))),
        2 => Just(Step::Fail),
        2 => any::<bool>().prop_map(|up| Step::Silence { up }),
        3 => (any::<bool>(), 0..3000_usize).prop_map(|(up, ahead)| Step::Cut { up, ahead }),
        2 => Just(Step::Lose),
    ];
    prop::collection::vec(step, 0..80)
}

fn setups() -> impl Strategy<Value = Setup> {
    let version = prop::sample::select(Version::ALL.to_vec());
    let chunking = prop_oneof![Just(Chunking::Whole), any::<u64>().prop_map(Chunking::Random)];
    let beats = prop::array::uniform4(prop_oneof![Just(0), 1..3000_u32]);
    let most = (50..5000_usize, 50..5000_usize);
    (version, chunking, beats, most).prop_map(|(version, chunking, beats, most)| {
        let mut limits = Limits::SERVER;
        (limits.max_inbox_len, limits.max_outbox_len) = most;
        let mut setup = Setup::new(version, chunking);
        let heart_beat = |outgoing, incoming| HeartBeat { outgoing, incoming };
        setup.client = setup.client.heart_beat(heart_beat(beats[0], beats[1]));
        setup.accept = setup.accept.heart_beat(heart_beat(beats[2], beats[3]));
        setup.client = setup.client.limits(limits.clone());
        setup.server = setup.server.limits(limits);
        setup
    })
}

/// What was told of any end, over all sessions.
#[derive(Default)]
struct Log {
    client: Vec<String>,
    server: Vec<String>,
    sessions: usize,
}

impl Log {
    fn take(&mut self, pair: &mut Pair) {
        self.client.extend(pair.app.events());
        self.server.extend(pair.broker.events());
    }

    /// Each session has ended once, and neither end has broken the protocol.
    fn check(&self) {
        for told in [&self.client, &self.server] {
            let closed = told.iter().filter(|it| it.starts_with("CLOSED"));
            assert_eq!(closed.clone().count(), self.sessions, "{told:?}");
            // A stream may be cut off, by the network or by an end that has waited long enough.
            let mut wrong = closed.filter(|it| it.contains("Protocol("));
            assert!(wrong.all(|it| it.contains("Truncated")), "{told:?}");
        }
    }
}

fn apply(pair: &mut Pair, log: &mut Log, step: &Step) {
    let body = |len: usize| Bytes::from(vec![b'x'; len]);
    match *step {
        Step::Subscribe(mode) => {
            let request = SubscribeRequest::new("/q").ack_mode(mode);
            pair.app.subscriptions.extend(pair.client.subscribe(&request));
        }
        Step::Unsubscribe(place) => {
            if let Some(place) = place.checked_rem(pair.app.subscriptions.len()) {
                let _: Result<_, _> = pair.client.unsubscribe(pair.app.subscriptions[place]);
            }
        }
        Step::Send { len, receipt } => {
            let mut request = SendRequest::new("/sent").body(body(len));
            if receipt {
                request = request.receipt(pair.client.next_receipt());
            }
            let _: Result<_, _> = pair.client.send(&request);
        }
        // Each once, but not if there is no room at the time.
        Step::Settle { nack } => {
            if let Some(token) = pair.app.messages.pop().and_then(|it| it.token()) {
                let client = &mut pair.client;
                let _: Result<_, _> = if nack { client.nack(&token) } else { client.ack(&token) };
            }
        }
        Step::SendInTransaction { commit } => {
            let Ok(transaction) = pair.client.begin() else { return };
            let request = SendRequest::new("/sent").transaction(&transaction);
            let _: Result<_, _> = pair.client.send(&request);
            drop(request);
            let client = &mut pair.client;
            let ended = if commit { client.commit(transaction) } else { client.abort(transaction) };
            assert!(ended.is_ok(), "it is never refused for lack of room");
        }
        Step::Disconnect => {
            let _: Result<_, _> = pair.client.disconnect(pair.now);
        }
        Step::Publish(len) => {
            let delivery = Delivery::builder("/q").body(body(len)).build();
            pair.broker.publish("/q", delivery);
        }
        Step::Answer(answers) => pair.broker.answers = answers,
        Step::Confirm(place) => {
            if let Some(place) = place.checked_rem(pair.broker.pending.len()) {
                pair.broker.try_confirm(&mut pair.server, place);
            }
        }
        Step::Fail => {
            pair.server.fail(None::<Responder>, &ErrorResponse::new("enough"));
        }
        Step::EventsPerTurn(count) => pair.app.events_per_turn = count,
        Step::Pause(is_paused) => pair.broker.is_paused = is_paused,
        Step::Latency(latency) => {
            (pair.up.latency, pair.down.latency) = (ms(latency), ms(latency / 2));
        }
        Step::Capacity(capacity) => {
            (pair.up.capacity, pair.down.capacity) = (capacity, capacity);
        }
        Step::Turn => {
            pair.turn();
        }
        Step::Run(time) => pair.run_for(ms(time)),
        Step::Stall(time) => pair.now += ms(time),
        Step::Silence { up: true } => pair.up.fall_silent(),
        Step::Silence { up: false } => pair.down.fall_silent(),
        Step::Cut { up, ahead } => {
            let wire = if up { &mut pair.up } else { &mut pair.down };
            wire.cut = Some(wire.record().len() + ahead);
        }
        Step::Lose => pair.lose(),
        Step::Reconnect => {
            end(pair);
            log.take(pair);
            pair.app.messages.clear();
            pair.broker.answers = Answers::AtOnce;
            pair.reconnect(pair.setup.client.clone());
            log.sessions += 1;
        }
    }
}

/// The session ends at once, if it has not ended.
fn end(pair: &mut Pair) {
    (pair.app.events_per_turn, pair.broker.is_paused) = (usize::MAX, false);
    pair.lose();
    pair.turn();
    assert!(pair.client_driver.is_finished() && pair.server_driver.is_finished());
}

/// A pair, and all that happens to it.
pub(crate) type Case = (Setup, Vec<Step>);

fn chaos() -> impl Strategy<Value = Case> {
    (setups(), steps())
}

/// Checks that sessions end and that each delivery is settled once.
pub(crate) fn run((setup, steps): Case) {
    let mut pair = setup.start();
    let mut log = Log { sessions: 1, ..Log::default() };
    for step in &steps {
        apply(&mut pair, &mut log, step);
    }
    (pair.app.events_per_turn, pair.broker.is_paused) = (usize::MAX, false);
    (pair.up.capacity, pair.down.capacity) = (10_000, 10_000);
    let _: Result<_, _> = pair.client.disconnect(pair.now);
    pair.run_for(ms(60_000));
    if pair.app.closed.is_some() {
        assert!(pair.client_driver.is_finished(), "whatever the other end does");
    }
    end(&mut pair);
    log.take(&mut pair);
    log.check();
    let broker = &pair.broker;
    let settled = [&broker.log.acked, &broker.log.nacked, &broker.log.returned];
    let mut settled: Vec<u64> = settled.into_iter().flatten().copied().collect();
    let mut delivered = broker.log.delivered.clone();
    settled.sort_unstable();
    delivered.sort_unstable();
    assert_eq!(settled, delivered);
}

proptest! {
    #![proptest_config(cases(600))]

    /// Nothing panics, no deadline stays behind, nothing follows the last event, every message is
    /// settled once for each time that it was delivered, and neither end accuses the other.
    #[test]
    fn whatever_happens_sessions_end_and_the_counts_agree(chaos in chaos()) {
        run(chaos);
    }
}
