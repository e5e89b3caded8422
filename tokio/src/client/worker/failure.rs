//! The ways in which a job fails, and their texts.

use core::any::Any;
use core::fmt;

use super::error::TIMED_OUT;

/// How many characters of an error a dead letter gets. Brokers limit the length of headers.
const MAX_ERROR_LEN: usize = 500;

pub(super) type Panic = Box<dyn Any + Send>;

pub(super) enum Cause<E> {
    Error(E),
    TimedOut,
    Panic(Panic),
    /// The job was not run, because its earlier deliveries ended sessions or processes.
    Redelivered,
}

pub(super) struct Failure<E> {
    pub(super) cause: Cause<E>,
    /// The description for the log and the dead letter.
    pub(super) text: String,
}

impl<E: fmt::Display> Failure<E> {
    pub(super) fn error(error: E) -> Self {
        Self { text: one_line(&error), cause: Cause::Error(error) }
    }

    pub(super) fn timed_out() -> Self {
        Self { text: TIMED_OUT.to_owned(), cause: Cause::TimedOut }
    }

    pub(super) fn panic(panic: Panic) -> Self {
        let literal = panic.downcast_ref::<&str>().copied();
        let text = match literal.or_else(|| panic.downcast_ref().map(String::as_str)) {
            Some(message) => one_line(&format_args!("the handler panicked: {message}")),
            None => "the handler panicked".to_owned(),
        };
        Self { text, cause: Cause::Panic(panic) }
    }
}

/// Returns the text of an error in a form that a log and every STOMP version can carry.
fn one_line(error: &impl fmt::Display) -> String {
    // RabbitMQ decodes escapes even in STOMP 1.0, where the client cannot escape a backslash.
    let plain = |character: char| match character {
        '\\' => '/',
        _ if character.is_control() => ' ',
        _ => character,
    };
    let text: String = format!("{error:#}").chars().take(MAX_ERROR_LEN).map(plain).collect();
    text.trim().to_owned()
}
