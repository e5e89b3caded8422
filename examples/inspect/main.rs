//! Prints recorded STOMP traffic as plain text or JSON lines.
//!
//! ```text
//! cargo run --example inspect -- tests/captures/stomp.py-1.2-rabbitmq.txt
//! ```

mod foreign;
mod hex;
mod hints;
pub(crate) mod json;
mod line_endings;
mod options;
mod plain;
pub(crate) mod stream;
pub(crate) mod timeline;
pub(crate) mod transcript;
#[path = "../client/visible.rs"]
mod visible;

use core::error::Error;
use std::env;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Read, Write};
use std::path::Path;
use std::process::ExitCode;

use line_endings::CrToLf;
use options::{Options, Request};
use stomp_proto::Role;
use stream::{Entry, Happening, Stream, VersionSource};
use timeline::{Runs, Timeline};
use transcript::{Line, Reader, Title};
use visible::visible;

/// The number of bytes needed to detect the input format.
const START_LEN: usize = 18;

/// The size of the read buffer.
const READ_LEN: usize = 16 << 10;

/// Some editors put this at the start of a text file.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

fn main() -> ExitCode {
    match run(env::args_os().skip(1), &mut io::stdin().lock(), &mut io::stdout().lock()) {
        Ok(Verdict::Valid) => ExitCode::SUCCESS,
        Ok(Verdict::Broken) => ExitCode::from(1),
        Err(failure) => {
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
    let options = match options::parse(args)? {
        Request::Help => {
            unless_closed(out.write_all(options::USAGE.as_bytes()))?;
            return Ok(Verdict::Valid);
        }
        Request::Inspect(options) => options,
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
        Err(Failure::Foreign(hint)) => return Err(format!("{file} is {hint}").into()),
        Err(Failure::Malformed(number, why)) => {
            return Err(format!("line {number} of the transcript is malformed: {why}").into());
        }
        Err(Failure::Usage(failure)) => return Err(failure.into()),
    }
    Ok(output.verdict())
}

/// An error that stops the inspection.
enum Failure {
    Input(io::Error),
    Output(io::Error),
    /// The input has an unsupported format. The text names it and a remedy.
    Foreign(String),
    /// The line of the transcript, counted from 1, and what is wrong with it.
    Malformed(usize, &'static str),
    Usage(&'static str),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

impl From<transcript::Failure> for Failure {
    fn from(failure: transcript::Failure) -> Self {
        match failure {
            transcript::Failure::Input(error) => Self::Input(error),
            transcript::Failure::Malformed(number, why) => Self::Malformed(number, why),
        }
    }
}

fn open<'a>(file: &Path, stdin: &'a mut dyn Read) -> io::Result<Box<dyn Read + 'a>> {
    if file == Path::new("-") {
        return Ok(Box::new(stdin));
    }
    Ok(Box::new(File::open(file)?))
}

/// Detects the input format and prints frames as they are read, buffering at most one.
fn inspect(
    input: &mut dyn Read,
    options: &Options,
    output: &mut Output<'_>,
) -> Result<(), Failure> {
    let start = read_start(input).map_err(Failure::Input)?;
    let text = start.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&start);
    let is_followed = text.trim_ascii_start().starts_with(hex::RULE);
    // A capture that starts inside a body can look like a hex dump, but only frames contain NUL.
    let is_dump = (is_followed || hex::is_hex(text))
        && !start.contains(&0)
        && !file_has_nul(&options.file).map_err(Failure::Input)?;
    if is_dump && is_followed {
        return inspect_followed(CrToLf::new(text.chain(input)), options, output);
    }
    if is_dump {
        return inspect(
            &mut hex::OneDirection::new(BufReader::new(CrToLf::new(text.chain(input)))),
            options,
            output,
        );
    }
    if transcript::is_transcript(text) {
        if options.from.is_some() || options.version.is_some() {
            return Err(Failure::Usage(
                "--from and --version are not for transcripts, which tell both",
            ));
        }
        return inspect_transcript(CrToLf::new(text.chain(input)), output);
    }
    if let Some(hint) = foreign::hint(&start) {
        return Err(Failure::Foreign(hint));
    }
    let from = options.from.unwrap_or_else(|| stream::likely_sender(&start));
    let version = options.version.unwrap_or(VersionSource::Announced);
    inspect_stream(start.as_slice().chain(input), Stream::new(from, version), output)
}

/// Searches a regular file for NUL. Returns `false` for a pipe, which can be read only once.
fn file_has_nul(path: &Path) -> io::Result<bool> {
    // On some systems, reopening /dev/stdin shares its read position.
    if path == Path::new("-") || path.starts_with("/dev") || !path.is_file() {
        return Ok(false);
    }
    let mut file = BufReader::new(File::open(path)?);
    loop {
        let chunk = file.fill_buf()?;
        if chunk.is_empty() || chunk.contains(&0) {
            return Ok(!chunk.is_empty());
        }
        let len = chunk.len();
        file.consume(len);
    }
}

/// Reads enough input to detect its format.
fn read_start(input: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    while !is_identifiable(&start) && start.len() < READ_LEN {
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

fn is_identifiable(start: &[u8]) -> bool {
    // Only the headers of an HTTP request show whether it opens a WebSocket.
    if start.starts_with(b"GET ") {
        return start.windows(4).any(|window| window == b"\r\n\r\n");
    }
    // Heart-beats may precede the first frame.
    start.trim_ascii_start().len() >= START_LEN
}

fn inspect_transcript(input: impl Read, output: &mut Output<'_>) -> Result<(), Failure> {
    let mut reader = Reader::new(BufReader::with_capacity(READ_LEN, input));
    let mut timeline: Option<Timeline> = None;
    loop {
        let line = match reader.next_line() {
            Ok(line) => line,
            Err(failure) => {
                if let Some(mut timeline) = timeline {
                    timeline.pause(&mut |entry| output.entry(&entry))?;
                }
                output.out.flush()?;
                return Err(failure.into());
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
fn inspect_followed(
    input: impl Read,
    options: &Options,
    output: &mut Output<'_>,
) -> Result<(), Failure> {
    let mut reader = hex::Reader::new(BufReader::new(input));
    let mut timeline = Timeline::without_times(options.version);
    let mut is_client_indented = options.from.map(|first| first == Role::Server);
    let mut print = |entry| output.entry(&entry);
    loop {
        let hex::Piece { is_indented, bytes } = match reader.next_piece() {
            Ok(Some(piece)) => piece,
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
        timeline
            .receive(transcript::Read { at_ms: 0, from, bytes, line: reader.line }, &mut print)?;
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
