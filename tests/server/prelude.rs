//! Imports and constants shared by this suite.

pub(crate) use core::time::Duration;

pub(crate) use bytes::{Buf, Bytes};
pub(crate) use fastrand::Rng;
pub(crate) use stomp_proto::codec::{ContentLength, DecodeErrorKind, EncodeError};
pub(crate) use stomp_proto::{server::*, *};
pub(crate) use stomp_test::{end::End, server_end::*, *};

pub(crate) const SPEC: Dialect = Dialect::SPEC;
pub(crate) const LENIENT: Dialect = Dialect::LENIENT;
pub(crate) const KUBEMQ: Dialect = Dialect::KUBEMQ;
pub(crate) const SEND: &str = "SEND\ndestination:/q\n\nx\0";

/// Changes a limit.
pub(crate) type SetLimit = fn(&mut Limits);
