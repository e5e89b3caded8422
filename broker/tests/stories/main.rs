//! Tests the broker's behaviour as its clients see it, over loopback sockets.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test may panic where it sets things up"
)]

extern crate alloc;

mod access_options;
mod admin;
mod amqp;
mod amqp_channels;
mod amqp_connection;
mod amqp_deleted_queues;
mod amqp_frame_max;
mod amqp_frames;
mod amqp_health;
mod amqp_hosts;
#[cfg(unix)]
mod amqp_in_flight;
#[cfg(unix)]
mod amqp_last_frames;
mod amqp_limits;
mod amqp_load;
mod amqp_logins;
#[cfg(target_os = "linux")]
mod amqp_memory;
mod amqp_promises;
#[cfg(unix)]
mod amqp_refused_subscribe;
#[cfg(unix)]
mod amqp_restart;
mod amqp_results;
mod amqp_stalls;
mod amqp_stored;
mod amqp_streams;
mod amqp_tls_hint;
mod arguments;
mod close_codes;
mod ended_subscriptions;
mod exit;
mod expiry;
mod failed_commits;
mod fairness;
mod isolation;
mod keepalive;
mod kubemq;
mod large_transactions;
mod limit_warnings;
mod load;
mod logins;
mod markdown;
mod messages;
mod missing_ids;
mod missing_queues;
mod mixed_versions;
mod presets;
mod pressure;
mod process;
mod queues;
mod redelivery;
mod refusals;
mod replies;
mod service;
mod session_end;
mod shutdown;
mod support;
mod tls;
mod topics;
mod transactions;
mod user_id;
mod versions;
mod waiting;
mod websocket;
mod websocket_client;
mod websocket_close;
mod websocket_pings;
