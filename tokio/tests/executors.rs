//! The client on other executors than tokio's, over a real socket.

#![cfg(test)]

use core::sync::atomic::AtomicU32;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;
use std::io::{BufRead, BufReader, Write};
use std::sync::mpsc;
use std::thread;

use futures_util::future::join;
use stomp_proto::Limits;
use stomp_test::HANG_TIMEOUT;
use stomp_test::peer::read_frame;
use stomp_tokio::testing::Broker;
use stomp_tokio::{Client, Config, Error, HeartBeat, Message};
use tokio::io::copy_bidirectional;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle};
use tokio::sync::Notify;

/// Generates a test of each check for each executor.
macro_rules! on_each_executor {
    ($($check:ident),*) => {
        mod futures {
            $(#[test]
            fn $check() {
                futures_executor::block_on(super::$check());
            })*
        }

        mod smol {
            $(#[test]
            fn $check() {
                smol::block_on(super::$check());
            })*
        }
    };
}

on_each_executor!(
    sends_and_receives_across_a_reconnect,
    request_gets_its_reply_or_times_out,
    worker_retries_across_a_reconnect,
    blocking_handler_keeps_the_session
);

/// Starts a broker on a thread of its own, so that the test's thread never has a runtime.
fn start() -> (Broker, Config) {
    assert!(Handle::try_current().is_err());
    let broker = Broker::new();
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = format!("stomp://{}", listener.local_addr().unwrap());
    let served = broker.clone();
    let serve = async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut stream = served.open();
            tokio::spawn(async move { copy_bidirectional(&mut socket, &mut stream).await });
        }
    };
    thread::spawn(move || runtime.block_on(serve));
    (broker, config_for(&url))
}

/// Returns a configuration whose timeouts of CONNECT and DISCONNECT a busy machine cannot exceed.
fn config_for(url: &str) -> Config {
    let limits = Limits { disconnect_timeout: HANG_TIMEOUT, ..Limits::CLIENT };
    Config::new(url.parse().unwrap()).connect_timeout(HANG_TIMEOUT).limits(limits)
}

async fn cut(broker: &Broker, client: &Client) {
    let sessions = client.state().sessions;
    broker.cut();
    let mut state = client.watch();
    state.wait_for(|state| state.sessions > sessions && state.is_connected()).await.unwrap();
}

async fn sends_and_receives_across_a_reconnect() {
    let (broker, config) = start();
    let client = config.connect_in_background();
    let mut jobs = client.subscribe("/queue/jobs").await.unwrap();
    for body in ["tea", "cake"] {
        client.send("/queue/jobs").body(body).await.unwrap();
        let job = jobs.recv().await.unwrap();
        assert_eq!(job.body(), body);
        job.ack().await.unwrap();
        // The receipt proves that the broker has the ACK.
        client.send("/topic/done").await.unwrap();
        cut(&broker, &client).await;
    }
    client.disconnect().await;
    assert!(client.state().is_disconnect_confirmed);
    assert_eq!(broker.waiting("/queue/jobs"), 0);
    assert!(Handle::try_current().is_err(), "the client has left its runtime on this thread");
}

async fn request_gets_its_reply_or_times_out() {
    let (broker, config) = start();
    let client = config.connect().await.unwrap();
    let mut questions = client.subscribe("/queue/questions").await.unwrap();
    for _ in 0..2 {
        let answer = async {
            let question = questions.recv().await.unwrap();
            question.ack().await.unwrap();
            question.reply().unwrap().body("yes").await.unwrap();
        };
        let request = client.request("/queue/questions", "?").timeout(HANG_TIMEOUT);
        let (reply, ()) = join(request.into_future(), answer).await;
        assert_eq!(reply.unwrap().body(), "yes");
        cut(&broker, &client).await;
    }
    let unanswered = client.request("/queue/unread", "?").timeout(Duration::from_millis(50));
    assert_eq!(unanswered.await.err(), Some(Error::TimedOut));
}

async fn worker_retries_across_a_reconnect() {
    let (broker, config) = start();
    let client = config.connect().await.unwrap();
    broker.put("/queue/jobs", "tea");
    let (calls, done) = (AtomicU32::new(0), Notify::new());
    // Each of the two deliveries fails once, and so waits for the back-off's timer.
    let handler = async |_: &Message| {
        match calls.fetch_add(1, Relaxed) {
            0 | 2 => return Err("try again"),
            1 => cut(&broker, &client).await,
            _ => done.notify_one(),
        }
        Ok(())
    };
    let worker = client.subscribe("/queue/jobs").worker().attempts(2);
    worker.until(done.notified()).run(handler).await.unwrap();
    client.disconnect().await;
    assert_eq!((calls.into_inner(), broker.waiting("/queue/jobs")), (4, 0));
}

/// Plays a broker with one job, which reports the client's heart-beats instead of timing them.
/// Returns the number of ACKs.
fn serve_one_job(listener: &std::net::TcpListener, beats: &mpsc::Sender<()>) -> usize {
    let socket = listener.accept().unwrap().0;
    let write = |frame: &str| (&socket).write_all(frame.as_bytes()).unwrap();
    let (mut input, mut acks) = (BufReader::new(&socket), 0);
    loop {
        if input.fill_buf().unwrap().starts_with(b"\n") {
            input.consume(1);
            beats.send(()).unwrap();
            continue;
        }
        let frame = read_frame(&mut input).unwrap();
        let header = |name| frame.lines().find_map(|line| line.strip_prefix(name));
        if let Some(id) = header("receipt:") {
            write(&stomp_test::receipt(id));
        }
        match frame.lines().next().unwrap() {
            "CONNECT" => write("CONNECTED\nversion:1.2\nheart-beat:0,1\n\n\0"),
            "SUBSCRIBE" => {
                let id = header("id:").unwrap();
                let headers = "destination:/queue/jobs\nmessage-id:1\nack:1";
                write(&format!("MESSAGE\nsubscription:{id}\n{headers}\n\ntea\0"));
            }
            "ACK" => acks += 1,
            "DISCONNECT" => return acks,
            _ => {}
        }
    }
}

async fn blocking_handler_keeps_the_session() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let config = config_for(&format!("stomp://{}", listener.local_addr().unwrap()));
    let (beat, beats) = mpsc::channel();
    let broker = thread::spawn(move || serve_one_job(&listener, &beat));
    let heart_beat = HeartBeat { outgoing: 50, incoming: 0 };
    let client = config.heart_beat(heart_beat).connect().await.unwrap();
    let done = Notify::new();
    let handler = async |_: &Message| {
        // Only the heart-beats that arrive while this blocks the executor count.
        while beats.try_recv().is_ok() {}
        for _ in 0..5 {
            beats.recv_timeout(HANG_TIMEOUT).expect("the handler holds up the heart-beats");
        }
        done.notify_one();
        Ok::<(), Error>(())
    };
    client.subscribe("/queue/jobs").worker().until(done.notified()).run(handler).await.unwrap();
    client.disconnect().await;
    let state = client.state();
    assert_eq!((state.sessions, state.is_disconnect_confirmed), (1, true));
    assert_eq!(broker.join().unwrap(), 1);
}
