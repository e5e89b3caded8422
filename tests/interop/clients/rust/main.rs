//! Runs our client through each feature against a third-party broker, and prints the results.
//!
//! `tests/interop/run` starts it, and passes the broker's address in the environment.

extern crate alloc;

mod peer;
mod story;

use core::error::Error;
use core::fmt;
use core::time::Duration;
use std::env;
use std::io::{self, Write};

use stomp_proto::Version;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// The broker's address and behaviour.
#[derive(Clone, Debug)]
struct Settings {
    address: String,
    version: Version,
    queue: String,
    /// After a NACK, `RabbitMQ` redelivers the message and `ActiveMQ` moves it to the dead-letter queue.
    is_activemq: bool,
    /// How long the session idles with only heart-beats.
    silence: Duration,
}

fn main() -> Outcome<()> {
    let version = env::var("STOMP_VERSION")?;
    let settings = Settings {
        address: format!("127.0.0.1:{}", env::var("STOMP_PORT")?),
        version: Version::parse(&version).ok_or("STOMP_VERSION is not a STOMP version")?,
        queue: env::var("STOMP_QUEUE")?,
        is_activemq: env::var("STOMP_BROKER")? == "activemq",
        silence: Duration::from_secs(env::var("STOMP_SILENCE")?.parse()?),
    };
    print_line(format_args!("peer stomp-proto {}", env!("CARGO_PKG_VERSION")))?;
    story::play(&settings)
}

/// Reports that a feature works.
fn ok(feature: &str) -> Outcome<()> {
    print_line(format_args!("ok {feature}"))
}

/// Reports that this broker or version lacks a feature.
fn unsupported(feature: &str, reason: &str) -> Outcome<()> {
    print_line(format_args!("not {feature}: {reason}"))
}

fn print_line(line: fmt::Arguments<'_>) -> Outcome<()> {
    writeln!(io::stdout(), "{line}").map_err(Into::into)
}
