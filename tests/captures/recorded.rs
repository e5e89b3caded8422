//! The connections of a transcript, as a whole.

use std::io;

use crate::transcript::{Line, Read, Reader, Title, Trouble};

/// A recorded connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Connection {
    pub(crate) name: String,
    /// In time order.
    pub(crate) reads: Vec<Read>,
}

/// Reads the connections of a transcript.
pub(crate) fn connections(file: &[u8]) -> io::Result<Vec<Connection>> {
    let mut connections: Vec<Connection> = Vec::new();
    let mut reader = Reader::new(file);
    while let Some(line) = reader.next_line().map_err(io_error)? {
        match (line, connections.last_mut()) {
            (Line::Connection(Title { name, .. }), _) => {
                connections.push(Connection { name, reads: Vec::new() });
            }
            (Line::Read(read), Some(connection)) => connection.reads.push(read),
            (Line::Read(_), None) => return Err(io::Error::other("a read of no connection")),
        }
    }
    Ok(connections)
}

fn io_error(trouble: Trouble) -> io::Error {
    match trouble {
        Trouble::Input(error) => error,
        Trouble::Malformed(number, why) => {
            io::Error::other(format!("line {number} is malformed: {why}"))
        }
    }
}
