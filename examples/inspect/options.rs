//! Parses the command line.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Command, arg, value_parser};
use stomp_proto::Version;
use stomp_proto::frame::Role;

use super::stream::VersionSource;

const FORMATS: &str = r"FILE has one of three formats. The two text formats may be in UTF-8 or UTF-16, with LF or CRLF.

1. A transcript starts with # or connection, and holds both directions in time order:

    # STOMP transcript
    connection NAME tcp|ws
    4 c2s CONNECT\naccept-version:1.2\nhost:h\n\n\x00
    7 s2c CONNECTED\nversion:1.2\n\n\x00
    9 c2s

   A line is a read: milliseconds, c2s (client to server) or s2c, and the bytes as Rust's
   escape_ascii writes them. Without bytes, it is the end of that direction. There may be several
   connections. Whitespace at the end of a line is data, unless the connection line ends with it too.

2. The output of tshark starts with a line of =. This prints the first connection of a pcap file:

    tshark -r FILE -q -z follow,tcp,raw,0 | inspect -

3. Anything else is the raw bytes of one direction. Convert a hex dump with xxd -r or xxd -r -p.

Exit status: 0 if all was decoded, 1 if a direction ended with an error, 2 for any other failure.";

#[derive(Debug)]
pub(crate) struct Options {
    pub(crate) json: bool,
    pub(crate) version: Option<VersionSource>,
    pub(crate) from: Option<Role>,
    pub(crate) file: PathBuf,
}

/// Parses the arguments after the program name.
pub(crate) fn parse(args: impl IntoIterator<Item: Into<OsString>>) -> Result<Options, clap::Error> {
    let mut matches = command().try_get_matches_from(args.into_iter().map(Into::into))?;
    Ok(Options {
        json: matches.get_flag("json"),
        version: matches.remove_one("version"),
        from: matches.remove_one("from"),
        file: matches.remove_one("FILE").unwrap_or_default(),
    })
}

fn command() -> Command {
    let file = arg!(<FILE>).value_parser(value_parser!(PathBuf)).help(
        "The recording, or - for standard input. That may be a pipe: each frame is printed at once,\n\
         and only one frame and one line of text are kept in memory.",
    );
    let json = arg!(--json "Print lossless JSON, one object per line. It shows credentials too.");
    let version = arg!(--version <VERSION>).value_parser(version_source).help(
        "The STOMP version of all of FILE: 1.0, 1.1, 1.2, or pre if none is agreed yet. Default: pre,\n\
         and then the version of CONNECTED, or the highest one that CONNECT or STOMP offers. Give it\n\
         for a capture that starts after the handshake, or header escapes are not decoded.",
    );
    let from = arg!(--from <ROLE>).value_parser(role).help(
        "Who sent FILE, or who tshark's Node 0 is: client or server. A malformed header line is an\n\
         error only from a client. Default: server if FILE starts with a server command, else client.",
    );
    Command::new("inspect")
        .about("Prints recorded STOMP traffic.")
        .after_help(FORMATS)
        .no_binary_name(true)
        .args_override_self(true)
        .next_line_help(true)
        .args([file, json, version, from])
}

fn version_source(value: &str) -> Result<VersionSource, &'static str> {
    match (value, Version::parse(value)) {
        ("pre", _) => Ok(VersionSource::Given(None)),
        (_, None) => Err("not 1.0, 1.1, 1.2 or pre"),
        (_, version) => Ok(VersionSource::Given(version)),
    }
}

fn role(value: &str) -> Result<Role, &'static str> {
    match value {
        "client" => Ok(Role::Client),
        "server" => Ok(Role::Server),
        _ => Err("not client or server"),
    }
}
