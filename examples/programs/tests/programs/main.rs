//! Runs the programs of the README and of the pages `loops` and `threads` of the guide.

mod process;

mod client;
mod codec;
mod hello;
mod listed;
mod server;
mod tasks;
mod threads;
mod websocket;
