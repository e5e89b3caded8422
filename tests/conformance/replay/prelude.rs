//! Imports shared by the replay tests.

pub(crate) use core::time::Duration;

pub(crate) use bytes::Bytes;
pub(crate) use stomp_proto::server::{ConnectResponse, Delivery, ErrorResponse};
pub(crate) use stomp_proto::{client::*, frame::name, *};
pub(crate) use stomp_test::{broker_app::*, client_app::ClientApp, driver::Driver, *};

pub(crate) use super::drive::*;
pub(crate) use super::recording::{self, Recording, header};
