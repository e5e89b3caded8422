//! Prints recorded STOMP traffic as plain text or JSON lines.
//!
//! ```text
//! cargo run --example inspect -- tests/captures/stomp.py-1.2-rabbitmq.txt
//! ```

pub(crate) mod json;
mod lines;
mod options;
mod plain;
pub(crate) mod stream;
pub(crate) mod timeline;
pub(crate) mod transcript;
mod tshark;
#[path = "../client/visible.rs"]
mod visible;

use core::error::Error;
use std::env;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::path::Path;
use std::process::ExitCode;

use options::Options;
use stomp_proto::Role;
use stream::{Entry, Happening, Stream, VersionSource};
use timeline::{Runs, Timeline};
use transcript::{Line, Reader, Title};
use visible::visible;

/// The number of characters that identify the format, and the sender of raw bytes.
const START_LEN: usize = "connection ".len();

/// The size of the read buffer.
const READ_LEN: usize = 16 << 10;

fn main() -> ExitCode {
    match run(env::args_os().skip(1), &mut io::stdin().lock(), &mut io::stdout().lock()) {
        Ok(Verdict::Valid) => ExitCode::SUCCESS,
        Ok(Verdict::Broken) => ExitCode::from(1),
        Err(failure) => {
            if let Some(usage) = failure.downcast_ref::<clap::Error>() {
                usage.exit();
            }
            // A failure to write to standard error cannot be reported.
            let _ = writeln!(io::stderr(), "inspect: {}", visible(&failure.to_string()));
            ExitCode::from(2)
        }
    }
}

/// Whether the input was valid STOMP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// All of it was decoded.
    Valid,
    /// A direction ended with an error.
    Broken,
}

/// Runs the command given by `args`, which exclude the program name.
pub(crate) fn run(
    args: impl IntoIterator<Item: Into<OsString>>,
    stdin: &mut dyn Read,
    out: &mut dyn Write,
) -> Result<Verdict, Box<dyn Error>> {
    let options = match options::parse(args) {
        Ok(options) => options,
        Err(help) if help.kind() == clap::error::ErrorKind::DisplayHelp => {
            unless_closed(write!(out, "{help}"))?;
            return Ok(Verdict::Valid);
        }
        Err(usage) => return Err(usage.into()),
    };
    let file = match options.file.to_string_lossy() {
        file if file == "-" => "standard input".into(),
        file => file,
    };
    let mut input = open(&options.file, stdin).map_err(|error| format!("{file}: {error}"))?;
    let mut output = Output { out: BufWriter::new(out), json: options.json, is_broken: false };
    match inspect(&mut input, &options, &mut output) {
        Ok(()) => {}
        // The output was closed early, for example by `head`.
        Err(Failure::Output(error)) if error.kind() == ErrorKind::BrokenPipe => {}
        Err(Failure::Output(error)) => return Err(error.into()),
        Err(Failure::Input(error)) => return Err(format!("{file}: {error}").into()),
        Err(Failure::Usage(failure)) => return Err(failure.into()),
    }
    Ok(output.verdict())
}

/// An error that stops the inspection.
enum Failure {
    Input(io::Error),
    Output(io::Error),
    Usage(&'static str),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

fn open<'a>(file: &Path, stdin: &'a mut dyn Read) -> io::Result<Box<dyn Read + 'a>> {
    if file == Path::new("-") {
        return Ok(Box::new(stdin));
    }
    Ok(Box::new(File::open(file)?))
}

/// Prints frames as they are read.
fn inspect(
    input: &mut dyn Read,
    options: &Options,
    output: &mut Output<'_>,
) -> Result<(), Failure> {
    let start = read_start(input).map_err(Failure::Input)?;
    let text = first_text(&start);
    let input = start.as_slice().chain(input);
    if text.starts_with(tshark::RULE) {
        return inspect_tshark(input, options, output);
    }
    if text.starts_with('#') || text.starts_with("connection ") {
        if options.from.is_some() || options.version.is_some() {
            return Err(Failure::Usage(
                "--from and --version are not for transcripts, which tell both",
            ));
        }
        return inspect_transcript(input, output);
    }
    let from = options.from.unwrap_or_else(|| stream::likely_sender(&start));
    let version = options.version.unwrap_or(VersionSource::Announced);
    inspect_stream(input, Stream::new(from, version), output)
}

/// Reads enough input to identify its format.
fn read_start(input: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    while first_text(&start).chars().count() <= START_LEN && start.len() < READ_LEN {
        let mut chunk = [0; READ_LEN];
        match input.read(&mut chunk) {
            Ok(0) => break,
            Ok(count) => start.extend(chunk.iter().take(count)),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(start)
}

/// Returns the start of the input as text, after any blank lines or heart-beats.
fn first_text(start: &[u8]) -> String {
    let (text, ..) = encoding_rs::UTF_8.decode(start);
    text.trim_ascii_start().to_owned()
}

fn inspect_transcript(input: impl Read, output: &mut Output<'_>) -> Result<(), Failure> {
    let mut reader = Reader::new(input);
    let mut timeline: Option<Timeline> = None;
    loop {
        let line = match reader.next_line() {
            Ok(line) => line,
            Err(error) => {
                if let Some(mut timeline) = timeline {
                    timeline.pause(&mut |entry| output.entry(&entry))?;
                }
                output.out.flush()?;
                return Err(Failure::Input(error));
            }
        };
        match line {
            Some(Line::Read(read)) => {
                // The reader rejects data before the first `connection` line, so this is always
                // set.
                if let Some(timeline) = &mut timeline {
                    timeline.receive(read, &mut |entry| output.entry(&entry))?;
                }
            }
            Some(Line::Connection(title)) => {
                if let Some(mut ended) = timeline.replace(Timeline::new()) {
                    ended.finish(&mut |entry| output.entry(&entry))?;
                    output.gap()?;
                }
                output.title(&title)?;
            }
            None => {
                if let Some(mut ended) = timeline {
                    ended.finish(&mut |entry| output.entry(&entry))?;
                }
                return Ok(output.out.flush()?);
            }
        }
    }
}

/// Prints both directions of a connection that tshark has followed.
fn inspect_tshark(
    input: impl Read,
    options: &Options,
    output: &mut Output<'_>,
) -> Result<(), Failure> {
    let mut reader = tshark::Reader::new(input);
    let mut timeline = Timeline::without_times(options.version);
    let mut is_client_indented = options.from.map(|first| first == Role::Server);
    let mut print = |entry| output.entry(&entry);
    loop {
        let tshark::Packet { is_indented, bytes, line } = match reader.next_packet() {
            Ok(Some(packet)) => packet,
            Ok(None) => break,
            Err(error) => {
                timeline.pause(&mut print)?;
                return Err(Failure::Input(error));
            }
        };
        // A capture can start in the middle of a session, with either end. Heart-beats do not tell which.
        if is_client_indented.is_none() && !bytes.trim_ascii().is_empty() {
            is_client_indented =
                Some(is_indented == (stream::likely_sender(&bytes) == Role::Client));
        }
        let is_client = is_indented == is_client_indented.unwrap_or(false);
        let from = if is_client { Role::Client } else { Role::Server };
        timeline.receive(transcript::Read { at_ms: 0, from, bytes, line }, &mut print)?;
    }
    timeline.finish(&mut print)?;
    Ok(output.out.flush()?)
}

fn inspect_stream(
    mut input: impl Read,
    mut stream: Stream,
    output: &mut Output<'_>,
) -> Result<(), Failure> {
    let mut runs = Runs::default();
    let mut chunk = vec![0; READ_LEN];
    while !stream.has_failed() {
        let count = match input.read(&mut chunk) {
            Ok(0) => break,
            Ok(count) => count,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(Failure::Input(error)),
        };
        let mut entries = Vec::new();
        stream.receive(chunk.get(..count).unwrap_or_default(), None, &mut entries);
        runs.pass(entries, &mut |entry| output.entry(&entry))?;
        // The input may be a live pipe, so show each read immediately.
        output.out.flush()?;
    }
    let mut entries = Vec::new();
    stream.finish(None, &mut entries);
    runs.pass(entries, &mut |entry| output.entry(&entry))?;
    runs.flush(&mut |entry| output.entry(&entry))?;
    Ok(output.out.flush()?)
}

/// Writes entries in the selected format.
struct Output<'a> {
    out: BufWriter<&'a mut dyn Write>,
    json: bool,
    /// Whether a direction ended with an error.
    is_broken: bool,
}

impl Output<'_> {
    fn title(&mut self, title: &Title) -> io::Result<()> {
        if self.json {
            json::write_title(title, &mut self.out)
        } else {
            plain::write_title(title, &mut self.out)
        }
    }

    /// Separates two connections.
    fn gap(&mut self) -> io::Result<()> {
        if self.json { Ok(()) } else { writeln!(self.out) }
    }

    fn entry(&mut self, entry: &Entry) -> io::Result<()> {
        self.is_broken |= matches!(entry.happening, Happening::Error { .. });
        if self.json {
            json::write_entry(entry, &mut self.out)
        } else {
            plain::write_entry(entry, &mut self.out)
        }
    }

    fn verdict(&self) -> Verdict {
        if self.is_broken { Verdict::Broken } else { Verdict::Valid }
    }
}

/// Treats a broken pipe as success.
fn unless_closed(written: io::Result<()>) -> io::Result<()> {
    written.or_else(|error| match error.kind() {
        ErrorKind::BrokenPipe => Ok(()),
        _ => Err(error),
    })
}
