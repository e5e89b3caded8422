//! The values that the workload varies, and the combinations that it runs.

use std::collections::BTreeSet;

use fastrand::Rng;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Plan {
    pub(super) api: Api,
    pub(super) carrier: Carrier,
    pub(super) layers: Layers,
    pub(super) runtime: Runtime,
    pub(super) body_len: usize,
    pub(super) peer: Peer,
    pub(super) handler: Handler,
    pub(super) end: End,
}

/// The API that the client uses. The broker uses the same driver, or tokio's for `Api::Client`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Api {
    Client,
    TokioDriver,
    PollDriver,
    BlockingDriver,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Carrier {
    Pipe,
    Tcp,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Layers {
    Plain,
    Tls,
    WebSocket,
    WebSocketOverTls,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Runtime {
    CurrentThread,
    MultiThread,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Peer {
    Fast,
    Slow,
    Stalls,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Handler {
    Immediate,
    Awaits,
    Blocks,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum End {
    /// Messages have no receipts, and the client disconnects right after the last one.
    Disconnect,
    /// Messages have receipts, and the broker drops the first connection halfway.
    Cut,
}

const APIS: [Api; 4] = [Api::Client, Api::TokioDriver, Api::PollDriver, Api::BlockingDriver];
const CARRIERS: [Carrier; 2] = [Carrier::Pipe, Carrier::Tcp];
const LAYERS: [Layers; 4] =
    [Layers::Plain, Layers::Tls, Layers::WebSocket, Layers::WebSocketOverTls];
const RUNTIMES: [Runtime; 2] = [Runtime::CurrentThread, Runtime::MultiThread];
const BODY_LENS: [usize; 3] = [100, 100_000, MAX_BODY_LEN];
const PEERS: [Peer; 3] = [Peer::Fast, Peer::Slow, Peer::Stalls];
const HANDLERS: [Handler; 3] = [Handler::Immediate, Handler::Awaits, Handler::Blocks];
const ENDS: [End; 2] = [End::Disconnect, End::Cut];

pub(super) const MAX_BODY_LEN: usize = 2_000_000;

impl Layers {
    pub(super) fn has_tls(self) -> bool {
        matches!(self, Self::Tls | Self::WebSocketOverTls)
    }

    pub(super) fn has_websocket(self) -> bool {
        matches!(self, Self::WebSocket | Self::WebSocketOverTls)
    }
}

impl Plan {
    /// Returns how many messages go in each direction.
    pub(super) fn count(self) -> usize {
        match self.body_len {
            MAX_BODY_LEN => 6,
            100 => 1000,
            _ => 100,
        }
    }

    pub(super) fn has_paused_clock(self) -> bool {
        self.carrier == Carrier::Pipe && self.runtime == Runtime::CurrentThread
    }

    /// The blocking driver needs a socket, and has no WebSocket and no runtime.
    fn is_possible(self) -> bool {
        self.api != Api::BlockingDriver
            || (self.carrier == Carrier::Tcp
                && !self.layers.has_websocket()
                && self.runtime == Runtime::CurrentThread
                && self.handler != Handler::Awaits)
    }

    fn transport_index(self) -> usize {
        self.carrier as usize * LAYERS.len() + self.layers as usize
    }

    /// Returns each pair of this plan's values.
    fn pairs(self) -> Vec<[(usize, usize); 2]> {
        let values = [
            self.api as usize,
            self.transport_index(),
            self.runtime as usize,
            self.body_len,
            self.peer as usize,
            self.handler as usize,
            self.end as usize,
        ];
        let mut pairs = Vec::new();
        for second in 0..values.len() {
            for first in 0..second {
                pairs.push([(first, values[first]), (second, values[second])]);
            }
        }
        pairs
    }
}

/// Returns every combination that can run.
fn all() -> Vec<Plan> {
    let mut plans = vec![Plan {
        api: Api::Client,
        carrier: Carrier::Pipe,
        layers: Layers::Plain,
        runtime: Runtime::CurrentThread,
        body_len: 0,
        peer: Peer::Fast,
        handler: Handler::Immediate,
        end: End::Disconnect,
    }];
    plans = vary(&plans, &APIS, |plan, api| Plan { api, ..plan });
    plans = vary(&plans, &CARRIERS, |plan, carrier| Plan { carrier, ..plan });
    plans = vary(&plans, &LAYERS, |plan, layers| Plan { layers, ..plan });
    plans = vary(&plans, &RUNTIMES, |plan, runtime| Plan { runtime, ..plan });
    plans = vary(&plans, &BODY_LENS, |plan, body_len| Plan { body_len, ..plan });
    plans = vary(&plans, &PEERS, |plan, peer| Plan { peer, ..plan });
    plans = vary(&plans, &HANDLERS, |plan, handler| Plan { handler, ..plan });
    plans = vary(&plans, &ENDS, |plan, end| Plan { end, ..plan });
    plans.retain(|plan| plan.is_possible());
    plans
}

fn vary<T: Copy>(plans: &[Plan], values: &[T], set: fn(Plan, T) -> Plan) -> Vec<Plan> {
    plans.iter().flat_map(|&plan| values.iter().map(move |&value| set(plan, value))).collect()
}

/// Returns every combination of API, transport and body. The other fields have their first value.
///
/// The quick form has only one body for each API and transport, and rotates through the bodies.
pub(super) fn product() -> Vec<Plan> {
    let mut plans = all();
    plans.retain(|plan| {
        let quick_len = BODY_LENS[(plan.api as usize + plan.transport_index()) % BODY_LENS.len()];
        stomp_test::quick_or_full(plan.body_len == quick_len, true)
            && plan.runtime == Runtime::CurrentThread
            && plan.peer == Peer::Fast
            && plan.handler == Handler::Immediate
            && plan.end == End::Disconnect
    });
    plans
}

/// Returns plans that contain every possible pair of values that the [`product`] lacks.
pub(super) fn remaining_pairs() -> Vec<Plan> {
    let mut covered: BTreeSet<_> = product().into_iter().flat_map(Plan::pairs).collect();
    let mut candidates = all();
    Rng::with_seed(0).shuffle(&mut candidates);
    let mut plans = Vec::new();
    // Taking the plans with many new pairs first keeps the list short.
    for min_new in [12, 8, 5, 3, 2, 1] {
        for &plan in &candidates {
            let pairs = plan.pairs();
            if pairs.iter().filter(|pair| !covered.contains(*pair)).count() >= min_new {
                covered.extend(pairs);
                plans.push(plan);
            }
        }
    }
    plans
}

pub(super) fn random(seed: u64) -> Plan {
    Rng::with_seed(seed).choice(all()).unwrap()
}
