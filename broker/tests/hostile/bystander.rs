//! Well-behaved clients, which the broker must serve during and after each attack.

use alloc::sync::Arc;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::thread::{self, JoinHandle};
use std::time::Instant;

use crate::attack::{Target, panic_message};
use crate::peer::Peer;

/// The pause between round trips grows to this, so that cases that only wait leave the CPU to others.
const PAUSE: Duration = Duration::from_millis(50);

/// A client that sends, receives and acknowledges messages on its own thread.
pub(crate) struct Bystander {
    should_stop: Arc<AtomicBool>,
    thread: JoinHandle<Report>,
}

pub(crate) struct Report {
    pub(crate) round_trips: usize,
    pub(crate) slowest: Duration,
}

impl Bystander {
    /// Connects, subscribes, and starts the thread.
    pub(crate) fn start(target: Target) -> Self {
        let mut peer = Peer::login_for_backend(target);
        // The process id separates cases that share a RabbitMQ server.
        let id = target.pid;
        let subscribe = "SUBSCRIBE\nid:mine\nack:client-individual\nreceipt:s\n";
        peer.send(format!("{subscribe}destination:/queue/bystander-{id}\n\n\0"));
        assert_eq!(peer.text(), "RECEIPT\nreceipt-id:s\n\n");
        // Create the queue for `check_new_client` now, because an attack may use up `--max-queues`.
        peer.send(format!("SEND\ndestination:/queue/newcomer-{id}\nreceipt:n\n\nhello\0"));
        assert_eq!(peer.text(), "RECEIPT\nreceipt-id:n\n\n");
        let should_stop = Arc::new(AtomicBool::new(false));
        let flag = should_stop.clone();
        let thread = thread::spawn(move || run_round_trips(peer, id, &flag));
        Self { should_stop, thread }
    }

    /// Stops the thread. The error describes the check that failed.
    pub(crate) fn stop(self) -> Result<Report, String> {
        self.should_stop.store(true, Ordering::Relaxed);
        self.thread.join().map_err(|panic| panic_message(&*panic))
    }
}

/// Checks that a new client can subscribe and send to a topic and a queue, and receives every message.
pub(crate) fn check_new_client(target: Target) {
    let id = target.pid;
    let mut peer = Peer::login_for_backend(target);
    peer.send(format!("SUBSCRIBE\nid:0\ndestination:/topic/newcomer-{id}\nreceipt:0\n\n\0"));
    assert_eq!(peer.text(), "RECEIPT\nreceipt-id:0\n\n");
    peer.send(format!("SUBSCRIBE\nid:1\ndestination:/queue/newcomer-{id}\nreceipt:1\n\n\0"));
    assert_eq!(peer.text(), "RECEIPT\nreceipt-id:1\n\n");
    let message = peer.text();
    assert!(message.starts_with("MESSAGE\n") && message.ends_with("\n\nhello"), "{message}");
    for destination in ["/topic/newcomer", "/queue/newcomer"] {
        peer.send(format!("SEND\ndestination:{destination}-{id}\n\nhello\0"));
        let message = peer.text();
        assert!(message.starts_with("MESSAGE\n") && message.ends_with("\n\nhello"), "{message}");
    }
    disconnect(peer);
}

fn run_round_trips(mut peer: Peer, id: u32, should_stop: &AtomicBool) -> Report {
    let mut report = Report { round_trips: 0, slowest: Duration::ZERO };
    loop {
        // Read the flag first, so that one complete round trip follows the attack.
        let is_last = should_stop.load(Ordering::Relaxed);
        let start = Instant::now();
        round_trip(&mut peer, id, report.round_trips);
        report.round_trips += 1;
        report.slowest = report.slowest.max(start.elapsed());
        if is_last {
            disconnect(peer);
            return report;
        }
        thread::sleep(PAUSE.min(Duration::from_millis(report.round_trips as u64)));
    }
}

/// Sends a number, checks that exactly this message arrives, and acknowledges it.
fn round_trip(peer: &mut Peer, id: u32, number: usize) {
    peer.send(format!("SEND\ndestination:/queue/bystander-{id}\nreceipt:s-{number}\n\n{number}\0"));
    let mut answers = [peer.text(), peer.text()];
    answers.sort();
    let [message, receipt] = answers;
    assert_eq!(receipt, format!("RECEIPT\nreceipt-id:s-{number}\n\n"));
    assert!(message.starts_with("MESSAGE\nsubscription:mine\n"), "{message}");
    assert!(message.contains("\nredelivered:false\n"), "{message}");
    assert!(message.ends_with(&format!("\n\n{number}")), "{message} is not {number}");
    let id = message.lines().find_map(|line| line.strip_prefix("ack:")).unwrap();
    peer.send(format!("ACK\nid:{id}\nreceipt:a-{number}\n\n\0"));
    assert_eq!(peer.text(), format!("RECEIPT\nreceipt-id:a-{number}\n\n"));
}

fn disconnect(mut peer: Peer) {
    peer.send("DISCONNECT\nreceipt:bye\n\n\0");
    assert_eq!(peer.remaining_frames(), ["RECEIPT\\nreceipt-id:bye\\n\\n"]);
}
