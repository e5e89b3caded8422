//! Merges both directions of a connection in time order.

use std::io;

use stomp_proto::frame::Role;
use stomp_proto::{Command, Version};

use super::stream::{Entry, Happening, Stream, VersionSource, negotiated};
use super::transcript::Read;

/// The maximum number of bytes buffered while waiting for the negotiated version.
const AHEAD_LEN: usize = 1 << 20;

/// A callback that receives each entry.
pub(crate) type Sink<'a> = dyn FnMut(Entry) -> io::Result<()> + 'a;

/// One recorded connection.
#[derive(Debug)]
pub(crate) struct Timeline {
    client: Stream,
    server: Stream,
    ahead: Option<Ahead>,
    runs: Runs,
    has_times: bool,
    end_ms: Option<u64>,
}

impl Timeline {
    pub(crate) fn new() -> Self {
        Self {
            client: Stream::new(Role::Client, VersionSource::Agreed(None)),
            server: Stream::new(Role::Server, VersionSource::Agreed(None)),
            ahead: Some(Ahead::new()),
            runs: Runs::default(),
            has_times: true,
            end_ms: None,
        }
    }

    /// Creates a timeline for input without timestamps. `version` overrides the one in CONNECTED.
    pub(crate) fn without_times(version: Option<VersionSource>) -> Self {
        let timeline = Self { has_times: false, ..Self::new() };
        let Some(version) = version else { return timeline };
        let [client, server] = [Role::Client, Role::Server].map(|from| Stream::new(from, version));
        Self { client, server, ahead: None, ..timeline }
    }

    /// Processes the next read.
    pub(crate) fn receive(&mut self, read: Read, sink: &mut Sink<'_>) -> io::Result<()> {
        self.end_ms = self.has_times.then_some(read.at_ms);
        let Some(ahead) = &mut self.ahead else { return self.decode(&read, sink) };
        match ahead.look_at(read) {
            Outlook::Open => Ok(()),
            Outlook::Agreed(version) => self.agree(version, sink),
        }
    }

    /// Emits buffered entries without treating the input as ended.
    pub(crate) fn pause(&mut self, sink: &mut Sink<'_>) -> io::Result<()> {
        self.agree(None, sink)?;
        self.runs.flush(sink)
    }

    /// Emits buffered entries and ends both directions.
    pub(crate) fn finish(&mut self, sink: &mut Sink<'_>) -> io::Result<()> {
        self.agree(None, sink)?;
        let mut entries = Vec::new();
        self.client.finish(self.end_ms, &mut entries);
        self.server.finish(self.end_ms, &mut entries);
        self.runs.pass(entries, sink)?;
        self.runs.flush(sink)
    }

    /// Decodes the reads that were waiting for the version.
    fn agree(&mut self, version: Option<Version>, sink: &mut Sink<'_>) -> io::Result<()> {
        let Some(ahead) = self.ahead.take() else { return Ok(()) };
        self.client.agree(version);
        self.server.agree(version);
        ahead.reads.iter().try_for_each(|read| self.decode(read, sink))
    }

    fn decode(&mut self, read: &Read, sink: &mut Sink<'_>) -> io::Result<()> {
        let stream = match read.from {
            Role::Client => &mut self.client,
            Role::Server => &mut self.server,
        };
        let mut entries = Vec::new();
        let at_ms = self.has_times.then_some(read.at_ms);
        stream.line = Some(read.line);
        if read.bytes.is_empty() {
            stream.finish(at_ms, &mut entries);
        } else {
            stream.receive(&read.bytes, at_ms, &mut entries);
        }
        self.runs.pass(entries, sink)
    }
}

/// Buffers reads until CONNECTED, whose version also applies to frames that the client pipelined.
#[derive(Debug)]
struct Ahead {
    server: Stream,
    reads: Vec<Read>,
    len: usize,
}

enum Outlook {
    /// The version is not known yet.
    Open,
    /// The negotiated version, or `None` if there is none.
    Agreed(Option<Version>),
}

impl Ahead {
    fn new() -> Self {
        let server = Stream::new(Role::Server, VersionSource::Given(None));
        Self { server, reads: Vec::new(), len: 0 }
    }

    fn look_at(&mut self, read: Read) -> Outlook {
        let mut entries = Vec::new();
        if read.from == Role::Server {
            self.server.receive(&read.bytes, None, &mut entries);
        }
        self.len += read.bytes.len() + size_of::<Read>();
        self.reads.push(read);
        let mut frames = entries.iter().filter_map(Entry::frame);
        match frames.find(|frame| frame.command() == Command::Connected) {
            Some(connected) => Outlook::Agreed(negotiated(connected)),
            None if self.len > AHEAD_LEN => Outlook::Agreed(None),
            None => Outlook::Open,
        }
    }
}

/// Merges consecutive EOLs. Any other entry from either side ends the run.
#[derive(Debug, Default)]
pub(crate) struct Runs {
    /// At most one run per side, in the order they began.
    open: Vec<Entry>,
}

impl Runs {
    pub(crate) fn pass(&mut self, entries: Vec<Entry>, sink: &mut Sink<'_>) -> io::Result<()> {
        for entry in entries {
            if let Happening::Eols { count, until_ms } = entry.happening {
                self.add(&entry, count, until_ms);
            } else {
                self.flush(sink)?;
                sink(entry)?;
            }
        }
        Ok(())
    }

    /// Emits the unfinished runs.
    pub(crate) fn flush(&mut self, sink: &mut Sink<'_>) -> io::Result<()> {
        self.open.drain(..).try_for_each(sink)
    }

    fn add(&mut self, eols: &Entry, more: u64, until: Option<u64>) {
        match self.open.iter_mut().find(|run| run.from == eols.from) {
            Some(Entry { happening: Happening::Eols { count, until_ms }, .. }) => {
                *count += more;
                *until_ms = until;
            }
            _ => self.open.push(eols.clone()),
        }
    }
}
