//! A command-line STOMP client that uses the blocking driver.
//!
//! ```text
//! cargo run --example client -- 127.0.0.1:61613 send /queue/a hello
//! cargo run --example client -- 127.0.0.1:61613 subscribe /queue/a --count 1
//! ```

mod failure;
mod options;
mod print;
mod send;
mod subscribe;
mod visible;

use core::time::Duration;
use std::env;
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::process::ExitCode;
use std::time::Instant;

use stomp_proto::Client;
use stomp_proto::blocking::Driver;

use failure::Failure;
use options::{Action, Options};

/// The TCP connect timeout for each resolved address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

fn main() -> ExitCode {
    let args = env::args_os().skip(1);
    let passcode = env::var_os("STOMP_PASSCODE");
    match run(args, passcode, &mut io::stdin().lock(), &mut io::stdout().lock()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            // A failure to write to standard error cannot be reported.
            let _ = writeln!(io::stderr(), "client: {failure}");
            ExitCode::from(failure.status)
        }
    }
}

/// Runs the command given by `args`, which exclude the program name.
pub(crate) fn run(
    args: impl IntoIterator<Item: Into<OsString>>,
    passcode: Option<OsString>,
    stdin: &mut dyn Read,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    run_with_warnings(args, passcode, stdin, out, &mut |warning| {
        let _ = writeln!(io::stderr(), "client: warning: {warning}");
    })
}

/// Like [`run`], but passes warnings to `warn` instead of printing them.
pub(crate) fn run_with_warnings(
    args: impl IntoIterator<Item: Into<OsString>>,
    passcode: Option<OsString>,
    stdin: &mut dyn Read,
    out: &mut dyn Write,
    warn: &mut dyn FnMut(&str),
) -> Result<(), Failure> {
    let matches = match options::command().try_get_matches_from(args.into_iter().map(Into::into)) {
        Err(help) if help.kind() == clap::error::ErrorKind::DisplayHelp => {
            return write!(out, "{help}").map_err(Failure::session);
        }
        matches => matches?,
    };
    let Options { address, config, destination, headers, action } =
        options::validate(&matches, passcode).map_err(Failure::usage)?;
    // Validate the configuration before opening a connection.
    Client::new(config.clone(), Instant::now())?;
    let driver = || -> Result<_, Failure> {
        let socket = connect(&address);
        let socket =
            socket.map_err(|error| Failure::session(format_args!("{address}: {error}")))?;
        let client = Client::new(config, Instant::now())?;
        Driver::new(client, socket).map_err(Failure::session)
    };
    match action {
        Action::Send { body } => {
            // Read first: slow input would run into the broker's connect timeout.
            let body = body.map_or_else(|| read(stdin), |body| Ok(body.into()))?;
            send::send(driver()?, &destination, &headers, body)
        }
        Action::Subscribe(subscribe) => {
            subscribe::subscribe(driver()?, &destination, &headers, &subscribe, out, warn)
        }
    }
}

fn read(stdin: &mut dyn Read) -> Result<Vec<u8>, Failure> {
    let mut body = Vec::new();
    match stdin.read_to_end(&mut body) {
        Ok(_) => Ok(body),
        Err(error) => Err(Failure::session(format_args!("standard input: {error}"))),
    }
}

/// Tries each resolved address in turn.
fn connect(address: &str) -> io::Result<TcpStream> {
    let mut failure = io::Error::from(io::ErrorKind::NotFound);
    for address in address.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
            Ok(socket) => return Ok(socket),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}
