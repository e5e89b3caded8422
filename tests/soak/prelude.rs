//! Imports shared by this suite.

pub(crate) use core::time::Duration;

pub(crate) use fastrand::Rng;
pub(crate) use stomp_proto::server::{ConnectResponse, Delivery};
pub(crate) use stomp_proto::{client::*, *};
pub(crate) use stomp_test::{
    broker_app::BrokerApp, client_app::ClientApp, driver::*, heart_beat_check::HeartBeatCheck,
};
pub(crate) use stomp_test::{ms, pipe::*};

pub(crate) use crate::{broker::*, counting::retained, plan::Plan};

pub(crate) type Client = stomp_proto::Client<Duration>;
pub(crate) type Server = stomp_proto::Server<Duration, u64>;

pub(crate) const HOUR: Duration = Duration::from_secs(3600);
