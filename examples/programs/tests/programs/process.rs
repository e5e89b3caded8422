//! A program in a process of its own. It is killed, and the test fails, when it does not end in time.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

use stomp_test::peer::LIMIT;

pub(crate) struct Program {
    child: Child,
    shown: Receiver<String>,
    complaint: Receiver<String>,
}

/// How a program has ended.
#[derive(Debug)]
pub(crate) struct End {
    pub(crate) status: Option<i32>,
    /// The lines of its standard output.
    pub(crate) shown: Vec<String>,
    pub(crate) complaint: String,
}

impl Program {
    pub(crate) fn start(path: &str, argument: &str) -> Self {
        Self::run(Command::new(path).arg(argument))
    }

    /// It may have so many file descriptors and no more.
    pub(crate) fn start_with_descriptors(most: usize, path: &str, argument: &str) -> Self {
        let limited = format!(r#"ulimit -n {most} && exec "$0" "$1""#);
        Self::run(Command::new("sh").args(["-c", &limited, path, argument]))
    }

    fn run(command: &mut Command) -> Self {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let (stdout, stderr) = (child.stdout.take().unwrap(), child.stderr.take().unwrap());
        let (show, shown) = mpsc::channel();
        // What nobody reads is thrown away, so that the program never waits for the test.
        thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                let _ = show.send(line);
            }
        });
        let (complain, complaint) = mpsc::channel();
        thread::spawn(move || {
            let mut text = String::new();
            let _ = BufReader::new(stderr).read_to_string(&mut text);
            let _ = complain.send(text);
        });
        Self { child, shown, complaint }
    }

    /// Its standard input.
    pub(crate) fn input(&mut self) -> ChildStdin {
        self.child.stdin.take().unwrap()
    }

    /// The next line of its output.
    pub(crate) fn line(&self) -> String {
        self.shown.recv_timeout(LIMIT).expect("a line of output")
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
        let shown = self.shown.iter().collect();
        End { status, shown, complaint: self.complaint.recv_timeout(LIMIT).unwrap() }
    }

    /// What it has complained of when it is killed now.
    pub(crate) fn complaint_when_killed(mut self) -> String {
        self.child.kill().unwrap();
        self.complaint.recv_timeout(LIMIT).unwrap()
    }

    /// How many file descriptors and how many threads it has.
    pub(crate) fn holds(&self) -> (usize, usize) {
        let count =
            |what| fs::read_dir(format!("/proc/{}/{what}", self.child.id())).unwrap().count();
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
