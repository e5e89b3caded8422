//! Runs a program as a child process. Every wait has a timeout, and the process is killed on drop.

use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;
use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::{self, Receiver};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use crate::HANG_TIMEOUT;

/// A running program whose output is captured.
pub struct Program {
    child: Child,
    stdout: Receiver<String>,
    stderr: Arc<Mutex<Vec<u8>>>,
    stderr_reader: JoinHandle<()>,
}

/// The exit status and output of a program.
#[derive(Debug)]
pub struct End {
    /// The exit code, or `None` if a signal ended the program.
    pub status: Option<i32>,
    /// The lines that [`Program::line`] has not returned.
    pub stdout: Vec<String>,
    pub stderr: String,
}

impl End {
    pub fn is_success(&self) -> bool {
        self.status == Some(0)
    }
}

impl Program {
    /// Starts a program with one argument.
    pub fn start(path: &str, argument: &str) -> Self {
        Self::run(Command::new(path).arg(argument))
    }

    pub fn run(command: &mut Command) -> Self {
        crate::open_files::raise_limit();
        // This variable makes clap write colour codes even to a pipe.
        command.env_remove("CLICOLOR_FORCE");
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // Both pipes are always drained, so that the program never waits for the test.
        let pipe = BufReader::new(child.stdout.take().unwrap());
        let (sender, stdout) = mpsc::channel();
        thread::spawn(move || {
            for line in pipe.lines().map_while(Result::ok) {
                let _ = sender.send(line);
            }
        });
        let mut pipe = BufReader::new(child.stderr.take().unwrap());
        let stderr = Arc::new(Mutex::new(Vec::new()));
        let captured = stderr.clone();
        let stderr_reader = thread::spawn(move || {
            let mut line = Vec::new();
            while pipe.read_until(b'\n', &mut line).unwrap() > 0 {
                captured.lock().unwrap().append(&mut line);
            }
        });
        Self { child, stdout, stderr, stderr_reader }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Takes the standard input, which the command must have set to [`Stdio::piped`].
    pub fn input(&mut self) -> ChildStdin {
        self.child.stdin.take().unwrap()
    }

    /// Waits for the next line of standard output.
    pub fn line(&self) -> String {
        match self.stdout.recv_timeout(HANG_TIMEOUT) {
            Ok(line) => line,
            Err(error) => panic!("expected a line of output: {error}\n{}", self.stderr()),
        }
    }

    /// Reads the next line, which must be `listening on SCHEME://ADDRESS`, and returns the address.
    pub fn address(&self, scheme: &str) -> SocketAddr {
        let line = self.line();
        line.strip_prefix(&format!("listening on {scheme}://")).expect(&line).parse().unwrap()
    }

    /// Waits until standard error contains `text`. Returns `false` after the timeout.
    pub fn wait_for_stderr(&self, text: &str) -> bool {
        wait_until(|| self.stderr().contains(text))
    }

    /// Sends a signal, such as `"TERM"`.
    #[cfg(unix)]
    pub fn signal(&self, name: &str) {
        // Every shell has `kill`, but a minimal system has no program of that name.
        let script = format!("kill -s {name} {}", self.id());
        let status = Command::new("sh").args(["-c", &script]).status();
        assert!(status.unwrap().success(), "cannot send SIG{name}");
    }

    /// Sends SIGTERM, checks that the program exits successfully, and returns its standard error.
    #[cfg(unix)]
    pub fn terminate(self) -> String {
        self.signal("TERM");
        let end = self.end();
        assert!(end.is_success(), "{}", end.stderr);
        end.stderr
    }

    pub fn kill(&mut self) {
        self.child.kill().unwrap();
    }

    /// Waits until the program exits.
    pub fn end(mut self) -> End {
        let has_exited = wait_until(|| {
            self.child.try_wait().unwrap().is_some() && self.stderr_reader.is_finished()
        });
        assert!(has_exited, "the program did not exit:\n{}", self.stderr());
        let stderr = String::from_utf8(self.stderr.lock().unwrap().clone()).unwrap();
        assert!(!stderr.contains('\x1b'), "colour codes were written to a pipe: {stderr}");
        let status = self.child.wait().unwrap().code();
        End { status, stdout: self.stdout.iter().collect(), stderr }
    }

    /// Counts the program's file descriptors and threads.
    #[cfg(target_os = "linux")]
    pub fn resources(&self) -> (usize, usize) {
        let count =
            |name| std::fs::read_dir(format!("/proc/{}/{name}", self.id())).unwrap().count();
        (count("fd"), count("task"))
    }

    fn stderr(&self) -> String {
        String::from_utf8_lossy(&self.stderr.lock().unwrap()).into_owned()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // These fail if the program has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Polls a condition until it holds. Returns `false` after the timeout.
fn wait_until(mut condition: impl FnMut() -> bool) -> bool {
    let start = Instant::now();
    while !condition() {
        if start.elapsed() > HANG_TIMEOUT {
            return false;
        }
        thread::sleep(Duration::from_millis(10));
    }
    true
}
