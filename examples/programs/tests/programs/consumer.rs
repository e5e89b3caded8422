//! The guide's short client, against a scripted broker and on real ones.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::TcpStream;

use stomp_test::peer::{SessionStage, assert_reason, close_as, play, read_frame};
use stomp_test::process::Program;

use crate::broker::{Broker, on_every_broker};
use crate::launch;
use crate::limits::{close_kinds, reserve_files};

const CONSUMER: &str = env!("CARGO_BIN_EXE_consumer");
const MESSAGE: &str = "MESSAGE\nsubscription:1\nmessage-id:m\nack:a\ndestination:/queue/a\n\ntea\0";
/// A quorum queue deletes a message after 20 deliveries.
const RUNS: usize = 25;
/// A run that is not stopped in time can empty the queue, so each gets new messages too.
const MESSAGES_PER_RUN: usize = 100;

#[test]
fn consumer_acknowledges_and_reports_how_the_broker_closes() {
    let _files = reserve_files();
    for how in close_kinds() {
        let (program, mut socket) = subscribed();
        socket.write_all(MESSAGE.as_bytes()).unwrap();
        assert_eq!(read_frame(&mut socket).unwrap(), "ACK\nid:a\n\n");
        let _open_socket = close_as(socket, how).unwrap();
        let end = program.end();
        assert_eq!((end.status, &end.stdout[..]), (Some(1), &[r#"b"tea""#.to_owned()][..]));
        assert_reason(&end.stderr, SessionStage::Connected, how, &format!("{how:?}"));
    }
}

#[test]
fn consumer_reports_an_error_that_follows_a_message() {
    let (program, mut socket) = subscribed();
    write!(socket, "{MESSAGE}ERROR\nmessage:no\n\n\0").unwrap();
    let end = program.end();
    assert_eq!(end.status, Some(1));
    assert!(end.stderr.starts_with("broker reported \"no\"\n"), "{end:?}");
}

on_every_broker!(stopped_runs_print_or_keep_each_message);

async fn stopped_runs_print_or_keep_each_message(broker: &Broker) {
    let queue = broker.queue().await;
    let mut missing = BTreeSet::new();
    for run in 0..RUNS {
        let bodies = (0..MESSAGES_PER_RUN).map(|number| format!("{run}.{number}"));
        missing.extend(bodies.clone());
        broker.fill(&queue, bodies).await;
        let mut program = Program::start(CONSUMER, &broker.rename_queue("/queue/a", &queue));
        let first = program.line();
        program.kill();
        for line in program.end().stdout.into_iter().chain([first]) {
            missing.remove(line.trim_matches(['b', '"']));
        }
    }
    let is_complete = |kept: &[String]| missing.iter().all(|body| kept.contains(body));
    let kept = broker.drain_until(&queue, is_complete).await;
    for body in kept {
        missing.remove(&body);
    }
    assert_eq!(missing, [].into());
}

fn subscribed() -> (Program, TcpStream) {
    let (program, mut socket) = launch::client(CONSUMER);
    play(&mut socket, SessionStage::Connected).unwrap();
    let subscribe = read_frame(&mut socket).unwrap();
    assert!(subscribe.contains("\nack:client-individual\nprefetch-count:1\n"), "{subscribe}");
    (program, socket)
}
