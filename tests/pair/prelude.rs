//! Imports shared by this suite.

pub(crate) use core::time::Duration;

pub(crate) use bytes::{Buf, Bytes};
pub(crate) use fastrand::Rng;
pub(crate) use stomp_proto::server::{
    AckScope, ConnectResponse, Delivery, ErrorResponse, Responder,
};
pub(crate) use stomp_proto::{client::*, *};
pub(crate) use stomp_test::{broker_app::*, model::Request, pair::*, pipe::*, *};
pub(crate) use stomp_test::{client_end::ClientEnd, end::End, server_end::ServerEnd};
