//! The broker as a process: its addresses, its memory, its log at its most verbose.

use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;
use std::fs;
use std::io::Read;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::thread::{self, JoinHandle};
use std::time::Instant;

use crate::attack::{Queues, Target};
use crate::peer::TIMEOUT;
use crate::tls::IDENTITY;

/// Sessions in a RabbitMQ.
pub(crate) const MAX_SESSIONS: usize = 1010;

pub(crate) struct Broker {
    child: Child,
    /// The file with its certificate and key.
    pem: PathBuf,
    queues: Queues,
    /// What it has printed: where it listens, and its log.
    out: Printed,
    log: Printed,
    gathering: Vec<JoinHandle<()>>,
}

type Printed = Arc<Mutex<Vec<u8>>>;

impl Broker {
    pub(crate) fn start(queues: Queues) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_stomp-broker"));
        command.args(["--tcp", "127.0.0.1:0", "--ws", "127.0.0.1:0", "--memory", "256"]);
        command.args(["--log", "trace"]).env_remove("STOMP_BROKER_AMQP_URI");
        let pem = std::env::temp_dir().join(format!("stomp-hostile-{}.pem", fastrand::u64(..)));
        fs::write(&pem, IDENTITY.cert.pem() + &IDENTITY.signing_key.serialize_pem()).unwrap();
        command.args(["--tls", "127.0.0.1:0", "--wss", "127.0.0.1:0", "--tls-cert"]).arg(&pem);
        if queues == Queues::InRabbitMq {
            let uri = std::env::var("STOMP_BROKER_AMQP").unwrap();
            command.args([
                "--amqp",
                &uri,
                "--allow-anonymous",
                "--max-sessions",
                &MAX_SESSIONS.to_string(),
            ]);
        } else {
            // Longer than a peer needs to notice that the broker has stopped reading.
            command.args(["--request-timeout", "8"]);
        }
        command.env("NO_COLOR", "1").stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // Somebody has to read it, or it would wait.
        let (out, log) = (Printed::default(), Printed::default());
        let gathering = vec![
            gather(child.stdout.take().unwrap(), out.clone()),
            gather(child.stderr.take().unwrap(), log.clone()),
        ];
        Self { child, pem, queues, out, log, gathering }
    }

    /// Where it listens, which it is to say soon.
    pub(crate) fn target(&self) -> Target {
        let start = Instant::now();
        while start.elapsed() < TIMEOUT {
            if let Some([tcp, ws, tls, wss]) = addresses(&text(&self.out)) {
                return Target { tcp, ws, tls, wss, queues: self.queues, process: self.child.id() };
            }
            thread::sleep(Duration::from_millis(10));
        }
        panic!("it does not listen:\n{}", text(&self.log));
    }

    /// The most that it has held so far, in MiB, rounded up; `None`: the system does not tell.
    pub(crate) fn peak_memory(&self) -> Option<usize> {
        memory(self.child.id(), "VmHWM:")
    }

    /// Whether it comes to print that.
    pub(crate) fn says(&self, what: &str) -> bool {
        let start = Instant::now();
        while start.elapsed() < TIMEOUT {
            if text(&self.log).contains(what) {
                return true;
            }
            thread::sleep(Duration::from_millis(10));
        }
        false
    }

    /// Ends it; all that it has printed.
    pub(crate) fn end(mut self) -> String {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        self.gathering.drain(..).for_each(|thread| thread.join().unwrap());
        text(&self.out) + &text(&self.log)
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        // Where something else has failed.
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = fs::remove_file(&self.pem);
    }
}

impl Target {
    /// What the broker holds now, in MiB, rounded up; `None`: the system does not tell.
    pub(crate) fn memory(&self) -> Option<usize> {
        memory(self.process, "VmRSS:")
    }

    /// The current number of threads. Linux only.
    pub(crate) fn threads(&self) -> usize {
        fs::read_dir(format!("/proc/{}/task", self.process)).unwrap().count()
    }
}

/// A line of what Linux tells of a process, in MiB.
fn memory(process: u32, line: &str) -> Option<usize> {
    if !cfg!(target_os = "linux") {
        return None;
    }
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let value = status.lines().find_map(|it| it.strip_prefix(line)).expect("the broker has exited");
    let kib: usize = value.trim().trim_end_matches(" kB").parse().unwrap();
    Some(kib.div_ceil(1024))
}

/// Where it says that it listens, if it has said all of it.
fn addresses(printed: &str) -> Option<[SocketAddr; 4]> {
    let lines = printed.strip_suffix('\n')?.lines();
    let addresses = lines.map(|line| line.split_once("://").unwrap().1.parse().unwrap());
    addresses.collect::<Vec<_>>().try_into().ok()
}

fn text(printed: &Printed) -> String {
    String::from_utf8_lossy(&printed.lock().unwrap()).into_owned()
}

fn gather(mut output: impl Read + Send + 'static, printed: Printed) -> JoinHandle<()> {
    thread::spawn(move || {
        let mut piece = [0; 4096];
        loop {
            match output.read(&mut piece).unwrap() {
                0 => break,
                count => printed.lock().unwrap().extend_from_slice(&piece[..count]),
            }
        }
    })
}
