//! Loads the captures as connections, in which each read has the frames that it completes.

use core::time::Duration;
use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;

use stomp_proto::frame::Role;
use stomp_proto::{Command, Frame, Version};

use super::inspect::stream::{self, Entry, Stream, VersionSource};
use super::inspect::transcript::{Line, Reader};

const CAPTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/captures");

/// A recorded connection.
#[derive(Debug)]
pub(crate) struct Recording {
    /// The name of its file, without the extension.
    pub(crate) capture: String,
    /// Its name in the file.
    pub(crate) connection: String,
    /// The version in CONNECTED.
    pub(crate) version: Option<Version>,
    pub(crate) reads: Vec<Read>,
}

/// One read from one end. A read without bytes is an EOF.
#[derive(Debug)]
pub(crate) struct Read {
    pub(crate) at: Duration,
    pub(crate) from: Role,
    pub(crate) bytes: Vec<u8>,
    pub(crate) frames: Vec<Frame>,
}

/// All connections of all captures.
pub(crate) fn all() -> impl Iterator<Item = &'static Recording> {
    static ALL: LazyLock<Vec<Recording>> = LazyLock::new(|| {
        let files = stomp_test::folder::entries(CAPTURES);
        let files = files.filter(|path| path.extension() == Some("txt".as_ref()));
        let mut all: Vec<_> = files.flat_map(connections).collect();
        all.sort_by_key(|recording| recording.capture.clone());
        all.iter_mut().for_each(Recording::decode);
        all
    });
    ALL.iter()
}

/// The recordings whose names start with `prefix`.
pub(crate) fn starting_with(prefix: &str) -> Vec<&'static Recording> {
    all().filter(|recording| recording.name().starts_with(prefix)).collect()
}

fn connections(path: PathBuf) -> Vec<Recording> {
    let capture = path.file_stem().expect("a name").to_string_lossy().into_owned();
    let file = fs::read(path).expect(&capture);
    let (mut reader, mut all) = (Reader::new(&*file), Vec::new());
    while let Some(line) = reader.next_line().unwrap_or_else(|_| panic!("{capture} is malformed")) {
        match line {
            Line::Connection(title) => {
                let (capture, connection) = (capture.clone(), title.name);
                all.push(Recording { capture, connection, version: None, reads: Vec::new() });
            }
            Line::Read(line) => {
                let at = Duration::from_millis(line.at_ms);
                let read = Read { at, from: line.from, bytes: line.bytes, frames: Vec::new() };
                all.last_mut().expect("a connection").reads.push(read);
            }
        }
    }
    all
}

/// Decodes the frames in `bytes`.
pub(crate) fn decode(from: Role, version: Option<Version>, bytes: &[u8]) -> Vec<Frame> {
    let mut entries = Vec::new();
    Stream::new(from, VersionSource::Agreed(version)).receive(bytes, None, &mut entries);
    entries.iter().filter_map(Entry::frame).cloned().collect()
}

/// The frames up to and including the first with the command `last`.
pub(crate) fn through<'a>(last: Command, all: impl Iterator<Item = &'a Frame>) -> Vec<&'a Frame> {
    let all: Vec<_> = all.collect();
    all.split_inclusive(|frame| frame.command() == last).next().unwrap_or_default().to_vec()
}

pub(crate) fn header(frame: &Frame, name: &str) -> Option<String> {
    frame.header(name).map(String::from)
}

impl Recording {
    /// Finds the version, and the frames of each read.
    fn decode(&mut self) {
        let answers = decode(Role::Server, None, &self.bytes(Role::Server));
        let connected = answers.iter().find(|frame| frame.command() == Command::Connected);
        self.version = connected.and_then(stream::negotiated);
        for from in [Role::Client, Role::Server] {
            let mut stream = Stream::new(from, VersionSource::Agreed(self.version));
            for read in self.reads.iter_mut().filter(|read| read.from == from) {
                let mut entries = Vec::new();
                stream.receive(&read.bytes, None, &mut entries);
                read.frames = entries.iter().filter_map(Entry::frame).cloned().collect();
            }
        }
    }

    pub(crate) fn bytes(&self, from: Role) -> Vec<u8> {
        self.reads
            .iter()
            .filter(|read| read.from == from)
            .flat_map(|read| read.bytes.clone())
            .collect()
    }

    /// A name that is unique among all recordings.
    pub(crate) fn name(&self) -> String {
        format!("{} {}", self.capture, self.connection)
    }

    /// What one end sent.
    pub(crate) fn frames(&self, from: Role) -> impl Iterator<Item = &Frame> {
        self.reads.iter().filter(move |read| read.from == from).flat_map(|read| &read.frames)
    }

    /// CONNECT or STOMP.
    pub(crate) fn connect(&self) -> &Frame {
        self.frames(Role::Client).next().expect("a first frame")
    }

    /// CONNECTED, or the ERROR in its place.
    pub(crate) fn answer(&self) -> &Frame {
        self.frames(Role::Server).next().expect("a first frame")
    }
}
