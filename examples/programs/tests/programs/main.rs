//! Runs the programs of the README and the guide.

mod broker;
mod launch;
mod limits;

mod batches;
mod by_hand;
mod chat;
mod client;
mod codec;
mod consumer;
mod endings;
mod gateway;
mod gateway_ids;
mod gateway_limits;
mod gateway_unsubscribe;
mod guide;
mod hello;
mod listed;
mod login;
mod publisher;
mod quorum;
mod rabbitmq;
// It counts file descriptors and threads in /proc.
#[cfg(target_os = "linux")]
mod server;
mod service;
mod tasks;
mod threads;
mod tls;
mod websocket;
