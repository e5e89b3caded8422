//! Checks that a request fits into an AMQP frame before lapin gets it.
//!
//! AMQP can split only a body. At any other frame above `frame_max`, lapin drops the connection with
//! the earlier requests that it has not written yet.

use alloc::sync::Arc;

use lapin::protocol::basic::gen_properties;
use lapin::types::generation::{GenError, SerializeFn, gen_field_table};
use lapin::types::{FieldTable, ShortString};
use lapin::{BasicProperties, Connection, Error, ErrorKind};

/// The bytes around every payload: type, channel, length and end marker.
const ENVELOPE_LEN: usize = 8;
/// The other fields of a content header: class, weight and body length.
const CONTENT_HEADER_LEN: usize = 12;
/// The other fields of `queue.declare` and `basic.consume`: class, method, ticket and flags.
const METHOD_LEN: usize = 7;

/// Checks the content header of a `basic.publish`.
pub(super) fn check_properties(
    connection: &Connection,
    properties: &BasicProperties,
) -> Result<(), Error> {
    check(connection, CONTENT_HEADER_LEN, gen_properties(properties))
}

/// Checks a `queue.declare` or `basic.consume`. `names` are its queue and consumer tag.
pub(super) fn check_arguments(
    connection: &Connection,
    names: &[&ShortString],
    arguments: &FieldTable,
) -> Result<(), Error> {
    // Each name follows a byte with its length.
    let names_len: usize = names.iter().map(|name| 1 + name.as_str().len()).sum();
    check(connection, METHOD_LEN + names_len, gen_field_table(arguments))
}

/// Returns the error that lapin would return, if `other_len` bytes and the output of `encode` do not
/// fit.
fn check(
    connection: &Connection,
    other_len: usize,
    encode: impl SerializeFn<Vec<u8>>,
) -> Result<(), Error> {
    let error = match encode(Vec::new().into()) {
        Ok(encoded) => {
            let len = ENVELOPE_LEN + other_len + encoded.write.len();
            let frame_max = connection.configuration().frame_max() as usize;
            if len <= frame_max {
                return Ok(());
            }
            GenError::BufferTooSmall(len - frame_max)
        }
        Err(error) => error,
    };
    Err(ErrorKind::SerialisationError(Arc::new(error)).into())
}
