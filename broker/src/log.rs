//! Logs to standard error, one line per event, whatever a peer's text contains.

use core::fmt;
use std::env;
use std::io::{self, IsTerminal};

use tracing::field::Field;
use tracing_subscriber::field::MakeExt;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::fmt::{FormatFields, MakeWriter};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, registry};

/// Installs the global subscriber.
pub(crate) fn start(level: LevelFilter) {
    let filter = Targets::new()
        // The debug output of dependencies may contain credentials.
        .with_default(level.min(LevelFilter::INFO))
        .with_target("stomp_broker", level)
        // lapin logs clients' mistakes as errors. The backend logs them itself.
        .with_target("lapin", LevelFilter::OFF);
    registry().with(lines(io::stderr)).with(filter).init();
}

fn lines(writer: impl for<'a> MakeWriter<'a> + Send + Sync + 'static) -> impl Layer<Registry> {
    let has_colour =
        io::stderr().is_terminal() && env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    tracing_subscriber::fmt::layer()
        .with_ansi(has_colour)
        .with_writer(writer)
        // After a hangup, standard error cannot be written, and reporting that to it would panic.
        .log_internal_errors(false)
        .fmt_fields(fields())
}

/// Formats fields so that text from a client or RabbitMQ cannot break or reorder the line.
fn fields() -> impl for<'a> FormatFields<'a> + Send + Sync + 'static {
    debug_fn(write_field).delimited(" ")
}

fn write_field(out: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    let value = visible(&format!("{value:?}"));
    match field.name() {
        "message" => out.write_str(&value),
        name => write!(out, "{name}={value}"),
    }
}

/// Escapes the characters that a terminal would act on or hide, as `Debug` does.
fn visible(text: &str) -> String {
    // `escape_debug` would also escape these, which are harmless and delimit quoted fields.
    const KEPT: [char; 3] = ['"', '\'', '\\'];
    let mut escaped = String::with_capacity(text.len());
    for part in text.split_inclusive(KEPT) {
        let (plain, kept) = part.split_at(part.trim_end_matches(KEPT).len());
        escaped.extend(plain.escape_debug());
        escaped.push_str(kept);
    }
    escaped
}

#[cfg(test)]
mod tests {
    extern crate alloc;

    use alloc::sync::Arc;
    use std::sync::Mutex;

    use super::*;

    #[derive(Clone, Default)]
    struct Captured(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Captured {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().map_err(|_| io::Error::other("poisoned"))?.write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn control_characters_are_escaped() {
        let captured = Captured::default();
        let writer = captured.clone();
        let subscriber = registry().with(lines(move || writer.clone()));
        tracing::subscriber::with_default(subscriber, || {
            let queue = "a\u{202e}b\nc\u{2028}d\u{1b}[2J";
            tracing::warn!(session = "1", %queue, "slow \u{2066}consumer");
        });
        let captured = captured.0.lock().unwrap();
        let line = core::str::from_utf8(&captured).unwrap();
        let shown = r#"slow \u{2066}consumer session="1" queue=a\u{202e}b\nc\u{2028}d\u{1b}[2J"#;
        assert!(line.ends_with(&format!("{shown}\n")) && line.lines().count() == 1, "{line:?}");
    }
}
