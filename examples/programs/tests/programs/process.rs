//! Runs a program as a child process, and fails the test if it does not exit in time.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use stomp_test::peer::{CLOSE_KINDS, CloseKind, LIMIT};

/// Silence takes 15 s with the programs' real timeouts, so only the full run includes it.
pub(crate) fn ways_to_leave() -> impl Iterator<Item = CloseKind> {
    CLOSE_KINDS
        .into_iter()
        .filter(|how| stomp_test::quick_or_full(*how != CloseKind::Silence, true))
}

/// Makes the tests that open many files take turns, because macOS allows a process only 256.
pub(crate) fn reserve_files() -> MutexGuard<'static, ()> {
    static FILES: Mutex<()> = Mutex::new(());
    FILES.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) struct Program {
    child: Child,
    stdout: Receiver<String>,
    stderr: Receiver<String>,
}

/// How a program has ended.
#[derive(Debug)]
pub(crate) struct End {
    pub(crate) status: Option<i32>,
    /// The lines of its standard output.
    pub(crate) stdout: Vec<String>,
    pub(crate) stderr: String,
}

impl Program {
    pub(crate) fn start(path: &str, argument: &str) -> Self {
        Self::run(Command::new(path).arg(argument))
    }

    /// Starts a program with a limit on its file descriptors.
    #[cfg(target_os = "linux")]
    pub(crate) fn start_with_descriptors(most: usize, path: &str, argument: &str) -> Self {
        let limited = format!(r#"ulimit -n {most} && exec "$0" "$1""#);
        Self::run(Command::new("sh").args(["-c", &limited, path, argument]))
    }

    pub(crate) fn run(command: &mut Command) -> Self {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let (out_pipe, err_pipe) = (child.stdout.take().unwrap(), child.stderr.take().unwrap());
        let (sender, stdout) = mpsc::channel();
        // The pipe is always drained, so that the program never waits for the test.
        thread::spawn(move || {
            for line in BufReader::new(out_pipe).lines().map_while(Result::ok) {
                let _ = sender.send(line);
            }
        });
        let (sender, stderr) = mpsc::channel();
        thread::spawn(move || {
            let mut text = String::new();
            let _ = BufReader::new(err_pipe).read_to_string(&mut text);
            let _ = sender.send(text);
        });
        Self { child, stdout, stderr }
    }

    /// Its standard input.
    pub(crate) fn input(&mut self) -> ChildStdin {
        self.child.stdin.take().unwrap()
    }

    /// The next line of its output.
    pub(crate) fn line(&self) -> String {
        self.stdout.recv_timeout(LIMIT).expect("a line of output")
    }

    /// Waits until it ends by itself.
    pub(crate) fn end(mut self) -> End {
        let begin = Instant::now();
        let status = loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                break status.code();
            }
            assert!(begin.elapsed() < LIMIT, "the program does not end");
            thread::sleep(Duration::from_millis(20));
        };
        let stdout = self.stdout.iter().collect();
        End { status, stdout, stderr: self.stderr.recv_timeout(LIMIT).unwrap() }
    }

    #[cfg(target_os = "linux")]
    pub(crate) fn kill_and_read_stderr(mut self) -> String {
        self.child.kill().unwrap();
        self.stderr.recv_timeout(LIMIT).unwrap()
    }

    /// Counts its file descriptors and threads.
    #[cfg(target_os = "linux")]
    pub(crate) fn resources(&self) -> (usize, usize) {
        let count =
            |what| std::fs::read_dir(format!("/proc/{}/{what}", self.child.id())).unwrap().count();
        (count("fd"), count("task"))
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // It has ended, or the test has failed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
