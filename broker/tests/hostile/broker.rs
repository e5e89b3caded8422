//! Starts the broker process of one case, and reads its memory use and its log.

use std::fs;
use std::process::Command;

use stomp_test::HANG_TIMEOUT;
use stomp_test::process::Program;

use crate::attack::{Queues, Target};
use crate::tls::IDENTITY;

/// The value of `--max-sessions` in the cases that use RabbitMQ.
pub(crate) const MAX_SESSIONS: usize = 1010;

pub(crate) struct Broker {
    program: Program,
    pub(crate) target: Target,
}

impl Broker {
    /// Starts a broker with its most verbose log, and waits until it listens.
    pub(crate) fn start(queues: Queues) -> Self {
        let pem = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        fs::write(&pem, IDENTITY.cert.pem() + &IDENTITY.signing_key.serialize_pem()).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_stomp-broker"));
        command.args(["--tcp", "127.0.0.1:0", "--ws", "127.0.0.1:0", "--memory", "256"]);
        command.args(["--log", "trace"]).env_remove("STOMP_BROKER_AMQP_URI");
        command.args(["--tls", "127.0.0.1:0", "--wss", "127.0.0.1:0", "--tls-cert"]).arg(&pem);
        // Each thread adds to the peak memory, and the ceilings are for two workers on any machine.
        command.env("TOKIO_WORKER_THREADS", "2");
        if queues == Queues::InRabbitMq {
            let uri = std::env::var("STOMP_BROKER_AMQP").unwrap();
            command.args(["--amqp", &uri, "--allow-anonymous"]);
            command.args(["--max-sessions", &MAX_SESSIONS.to_string()]);
            command.args(["--request-timeout", &HANG_TIMEOUT.as_secs().to_string()]);
        } else {
            // Longer than a peer needs to notice that the broker has stopped reading.
            command.args(["--request-timeout", "8"]);
        }
        let program = Program::run(&mut command);
        let [tcp, ws, tls, wss] = ["tcp", "ws", "tls", "wss"].map(|scheme| program.address(scheme));
        let target = Target { tcp, ws, tls, wss, queues, pid: program.id() };
        Self { program, target }
    }

    /// Waits until the log contains `text`. Returns `false` after a timeout.
    pub(crate) fn wait_for_log(&self, text: &str) -> bool {
        self.program.wait_for_stderr(text)
    }

    /// Kills the broker and returns its output.
    pub(crate) fn kill(mut self) -> String {
        self.program.kill();
        let end = self.program.end();
        end.stdout.join("\n") + "\n" + &end.stderr
    }
}

impl Target {
    /// Returns the broker's resident memory in MiB. Linux only.
    pub(crate) fn memory(&self) -> Option<usize> {
        self.status_in_mib("VmRSS:")
    }

    /// Returns the broker's peak resident memory in MiB. Linux only.
    pub(crate) fn peak_memory(&self) -> Option<usize> {
        self.status_in_mib("VmHWM:")
    }

    /// Returns the broker's number of threads. Linux only.
    pub(crate) fn threads(&self) -> usize {
        fs::read_dir(format!("/proc/{}/task", self.pid)).unwrap().count()
    }

    /// Returns the broker's number of sockets. Linux only.
    pub(crate) fn sockets(&self) -> usize {
        let files = fs::read_dir(format!("/proc/{}/fd", self.pid)).unwrap();
        // A file may be closed while the directory is read.
        let links = files.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
        links.filter(|link| link.to_string_lossy().starts_with("socket:")).count()
    }

    /// Reads a field of `/proc/PID/status`, and rounds it up.
    fn status_in_mib(&self, field: &str) -> Option<usize> {
        if !cfg!(target_os = "linux") {
            return None;
        }
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid)).unwrap();
        let value = status.lines().find_map(|line| line.strip_prefix(field));
        let value = value.expect("the broker has exited");
        let kib: usize = value.trim().trim_end_matches(" kB").parse().unwrap();
        Some(kib.div_ceil(1024))
    }
}
