//! The guide's service, against a scripted broker and on real ones. `tests/interop` also runs it
//! through a kill of each broker.

use std::io::Write;
use std::iter::repeat_n;
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

use stomp_test::peer::{SessionStage, assert_reason, close_as, play, read_frame};
use stomp_test::process::{End, Program};

use crate::broker::{Broker, editing_proxy, on_every_broker};
use crate::gateway::header;
use crate::limits::{close_kinds, reserve_files};
use crate::{launch, login};

const SERVICE: &str = env!("CARGO_BIN_EXE_service");

#[test]
fn order_is_acknowledged_only_after_both_receipts() {
    for first in [0, 1] {
        let mut script = Script::connected();
        let receipts = script.order("a");
        script.confirm(&receipts[first]);
        // An early ACK would come before the frames of this order.
        let later = script.order("b");
        for receipt in later.iter().chain([&receipts[1 - first]]) {
            script.confirm(receipt);
        }
        script.expect("ACK\nid:a\n");
        script.expect("ACK\nid:b\n");
        script.stop_cleanly();
    }
}

#[test]
fn stop_finishes_the_current_order_and_leaves_later_ones() {
    let mut script = Script::connected();
    let receipts = script.order("a");
    press_enter(&mut script.program);
    for receipt in &receipts {
        script.confirm(receipt);
    }
    script.expect("ACK\nid:a\n");
    script.expect("UNSUBSCRIBE\n");
    let disconnect = script.expect("DISCONNECT\n");
    script.deliver("late");
    script.confirm(header(&disconnect, "receipt").unwrap());
    assert!(read_frame(&mut script.socket).is_err(), "a frame follows DISCONNECT");
    assert_eq!(script.end().stdout, [r#"b"a""#]);
}

#[test]
fn every_close_leads_to_a_new_session_without_the_old_order() {
    let _files = reserve_files();
    for how in close_kinds() {
        let mut script = Script::connected();
        let [copy, _] = script.order("old");
        script.confirm(&copy);
        let _open_socket = close_as(script.socket, how).unwrap();
        script.socket = launch::accept(&script.listener);
        script.accept_session();
        script.finish_order("new");
        let end = script.stop_cleanly();
        assert_reason(&end.stderr, SessionStage::Connected, how, &format!("{how:?}"));
    }
}

#[test]
fn refused_result_and_a_later_refused_login_are_tried_again() {
    let mut script = Script::connected();
    let [copy, result] = script.order("old");
    // ActiveMQ goes on to confirm the other requests.
    let error = format!("ERROR\nmessage:full\nreceipt-id:{result}\n\n\0");
    script.socket.write_all((error + &stomp_test::receipt(&copy)).as_bytes()).unwrap();
    assert!(read_frame(&mut script.socket).is_err(), "the order was acknowledged");
    drop(script.socket);
    login::refuse(launch::accept(&script.listener));
    script.socket = launch::accept(&script.listener);
    script.accept_session();
    script.finish_order("new");
    let end = script.stop_cleanly();
    assert!(end.stderr.contains("full") && end.stderr.contains("Access refused"), "{end:?}");
}

#[test]
fn stop_during_an_outage_ends_the_service() {
    let Script { mut program, listener, socket } = Script::connected();
    drop((listener, socket));
    // Another test can take the port, so the text of the failure varies.
    assert!(program.wait_for_stderr("\n"));
    press_enter(&mut program);
    assert!(program.end().is_success());
}

on_every_broker!(repeated_runs_finish_or_keep_each_order);

async fn repeated_runs_finish_or_keep_each_order(broker: &Broker) {
    // More than the 20 deliveries after which a quorum queue deletes a message.
    const RUNS: usize = 25;
    // A run can empty the queue, and the next one would wait for ever without new orders.
    const ORDERS_PER_RUN: usize = 60;

    let orders = broker.queue().await;
    let results = broker.queue().await;
    for _ in 0..RUNS {
        broker.fill(&orders, repeat_n("tea".to_owned(), ORDERS_PER_RUN)).await;
        run(broker.socket(), &orders, &results, 1, 1);
    }
    let results = broker.drain(&results).await;
    assert!(results.len() >= RUNS && results.iter().all(|body| body == "TEA"), "{results:?}");
    let sent = RUNS * ORDERS_PER_RUN;
    let kept = broker.drain_until(&orders, |kept| results.len() + kept.len() >= sent).await;
    assert_eq!(results.len() + kept.len(), sent);
}

/// Runs the service, and stops it once it has taken `count` orders. Its queues and its prefetch on
/// RabbitMQ are replaced.
pub(crate) fn run(broker: TcpStream, orders: &str, results: &str, prefetch: usize, count: usize) {
    let edits = vec![
        ("/queue/orders\n".to_owned(), format!("{orders}\n")),
        ("/queue/results\n".to_owned(), format!("{results}\n")),
        // The subscription of `tests/interop` must not get these copies.
        ("/topic/audit\n".to_owned(), "/topic/guide-audit\n".to_owned()),
        ("prefetch-count:1\n".to_owned(), format!("prefetch-count:{prefetch}\n")),
    ];
    let mut program = start(&editing_proxy(broker, edits));
    for _ in 0..count {
        program.line();
    }
    press_enter(&mut program);
    assert_disconnected(&program.end());
}

fn start(address: &str) -> Program {
    Program::run(Command::new(SERVICE).arg(address).stdin(Stdio::piped()))
}

fn press_enter(program: &mut Program) {
    program.input().write_all(b"\n").unwrap();
}

fn assert_disconnected(end: &End) {
    let reason = stomp_proto::CloseReason::Disconnected.to_string();
    assert!(end.is_success() && end.stderr.lines().last() == Some(&reason), "{end:?}");
}

/// The service, and a broker that the test plays.
struct Script {
    program: Program,
    listener: TcpListener,
    socket: TcpStream,
}

impl Script {
    fn connected() -> Self {
        let (listener, address) = launch::listen();
        let program = start(&address);
        let socket = launch::accept(&listener);
        let mut script = Self { program, listener, socket };
        script.accept_session();
        script
    }

    fn accept_session(&mut self) {
        play(&mut self.socket, SessionStage::Connected).unwrap();
        let subscribe = self.expect("SUBSCRIBE\nid:1\ndestination:/queue/orders\n");
        if let Some(receipt) = header(&subscribe, "receipt") {
            self.confirm(receipt);
        }
    }

    fn deliver(&mut self, id: &str) {
        let head = "MESSAGE\nsubscription:1\ndestination:/queue/orders\ncustomer:7\n";
        let message = format!("{head}message-id:{id}\nack:{id}\n\n{id}\0");
        self.socket.write_all(message.as_bytes()).unwrap();
    }

    /// Delivers an order, and returns the receipt ids of its copy and its result.
    fn order(&mut self, id: &str) -> [String; 2] {
        self.deliver(id);
        let copy = self.expect("SEND\ndestination:/topic/audit\npersistent:true\ncustomer:7\n");
        assert!(copy.ends_with(&format!("\n\n{id}")), "{copy}");
        let result = self.expect("SEND\ndestination:/queue/results\n");
        assert!(result.ends_with(&format!("\n\n{}", id.to_uppercase())), "{result}");
        [copy, result].map(|frame| header(&frame, "receipt").unwrap().to_owned())
    }

    fn finish_order(&mut self, id: &str) {
        for receipt in self.order(id) {
            self.confirm(&receipt);
        }
        self.expect(&format!("ACK\nid:{id}\n"));
    }

    fn confirm(&mut self, receipt: &str) {
        self.socket.write_all(stomp_test::receipt(receipt).as_bytes()).unwrap();
    }

    fn expect(&mut self, start: &str) -> String {
        let frame = read_frame(&mut self.socket).unwrap();
        assert!(frame.starts_with(start), "expected {start:?}, got {frame:?}");
        frame
    }

    fn stop_cleanly(mut self) -> End {
        press_enter(&mut self.program);
        self.expect("UNSUBSCRIBE\n");
        let disconnect = self.expect("DISCONNECT\n");
        self.confirm(header(&disconnect, "receipt").unwrap());
        self.end()
    }

    fn end(self) -> End {
        drop(self.socket);
        let end = self.program.end();
        assert_disconnected(&end);
        end
    }
}
