//! The harness shared by the test suites, the fuzz targets and the tests of the examples.
//!
//! | module | contents | used by |
//! |---|---|---|
//! | `choices` | choices made from a fuzz input; weighted steps | fuzz targets, properties |
//! | `driver` | a driver loop that checks each result of `poll_io` | all below, `replay`, fuzz targets |
//! | `pipe`, `heart_beat_check` | one direction of a connection, and a check of its heart-beats | `pair`, `soak` |
//! | `describe` | events and close reasons as text | all below, `replay` |
//! | `end`, `client_end`, `server_end` | one session, driven call by call | `client`, `server`, `exhaustive_acks` |
//! | `client_app`, `broker_app` | applications for a client and a server | `pair`, `soak`, `replay`, `transcripts`, `sockets` |
//! | `model` | a reference model of the server | `pair`, `exhaustive_acks` |
//! | `pair` | both ends, the network between them, and a clock | `pair`, fuzz target `pair` |
//! | `decoding`, `expect`, `naive` | decoding in every chunking, and a reference decoder | codec tests, fuzz targets |
//! | `peer` | a scripted peer on a real socket; a closed port | `driver_leaks`, `sockets`, `programs`, `readme`, `tls` |
//! | `process` | a child process with captured output | `programs`, `stories`, `hostile` |
//! | `folder` | lists a folder without its hidden files | suites that read data, sources or docs |
//! | `open_files` | raises the limit on open files | `peer`, `process`, suites with sockets or many runtimes |

extern crate alloc;

pub mod broker_app;
pub mod choices;
pub mod client_app;
pub mod client_end;
pub mod decoding;
pub mod describe;
pub mod driver;
pub mod end;
pub mod expect;
pub mod folder;
pub mod heart_beat_check;
pub mod model;
pub mod naive;
pub mod open_files;
pub mod pair;
pub mod peer;
pub mod pipe;
pub mod process;
pub mod server_end;

use core::time::Duration;

use stomp_proto::server::Dialect;
use stomp_proto::{HeartBeat, Version};

pub const V1_0: Version = Version::V1_0;
pub const V1_1: Version = Version::V1_1;
pub const V1_2: Version = Version::V1_2;

/// The limit of a wait that only detects a hang. It is long, so that a busy machine cannot reach
/// it, and a passing test never waits for it.
pub const HANG_TIMEOUT: Duration = Duration::from_secs(120);

/// The predefined dialects.
pub const PRESETS: [Dialect; 3] = [Dialect::SPEC, Dialect::LENIENT, Dialect::KUBEMQ];

/// No events, or no frames.
pub const NOTHING: [&str; 0] = [];

/// Selects the size of a long test: `full` if `STOMP_TEST_FULL` is set, as it is in CI, and `quick` otherwise.
pub fn quick_or_full<T>(quick: T, full: T) -> T {
    if std::env::var_os("STOMP_TEST_FULL").is_some() { full } else { quick }
}

pub const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

pub const fn beats(outgoing: u32, incoming: u32) -> HeartBeat {
    HeartBeat { outgoing, incoming }
}

/// Sets an option of a builder, if there is a value for it.
pub trait With: Sized {
    fn with<T>(self, value: Option<T>, set: impl FnOnce(Self, T) -> Self) -> Self {
        match value {
            Some(value) => set(self, value),
            None => self,
        }
    }
}

impl<B> With for B {}

/// Returns a RECEIPT frame.
pub fn receipt(id: &str) -> String {
    format!("RECEIPT\nreceipt-id:{id}\n\n\0")
}

/// Returns an ERROR frame as the session generates it. `receipt` is a header line or empty.
pub fn error_with_body(receipt: &str, message: &str, body: &str) -> String {
    let len = body.len();
    format!(
        "ERROR\n{receipt}message:{message}\ncontent-type:text/plain\ncontent-length:{len}\n\n{body}\0"
    )
}
