//! The contract suite: one test for each guarantee in the client's documentation.
//!
//! Each test runs on every available server, and ends by counting what the server still holds.
//! `testing::Broker` and stomp-broker are always available. `tests/interop/run` starts the others
//! and passes their URLs in the environment; see `tests/README.md`. On the first two, long
//! checks use fewer messages and shorter waits unless `STOMP_TEST_FULL` is set.

#![cfg(test)]

mod core_session;
mod fixture;
mod logs;
mod network;
mod raw;
mod runner;
mod server;

// The guarantees and their checks.
mod acknowledging;
mod adaptations;
mod backlog;
mod bad_jobs;
mod conflicts;
mod default_mode;
mod ending;
mod full_disk;
mod guarantees;
mod jobs;
mod reconnecting;
mod recovered_jobs;
mod recovery;
mod sending;
mod subscribing;
mod time_to_live;
mod transactions;

// Tests for particular servers.
mod activemq_websocket;
mod artemis;
mod artemis_window;
mod blocking;
mod bursts;
mod cluster;
mod core_forwarding;
mod core_reconnecting;
mod core_rejecting;
mod core_requests;
mod crashes;
mod delivery_limits;
mod denied_queues;
mod forwarding;
mod frame_limits;
mod odd_frames;
mod pitfalls;
mod queue_names;
mod quiet;
mod restarts;
mod spring_binary;
mod spring_heart_beats;
mod spring_refusals;
mod spring_slow_reader;
mod test_broker;
mod topics;
mod vendors;
