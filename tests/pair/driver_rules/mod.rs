//! The "Rules for drivers" in the docs of `Io` are sufficient: a driver that does nothing else does
//! not hang, spin, time out a healthy peer or lose a frame.

mod driver;
mod network;

use self::driver::{FLUSH_TIMEOUT, Step};
use self::network::{Network, QUEUE, on_each_network};
use crate::prelude::*;

const EVERY_SECOND: HeartBeat = beats(1000, 1000);
/// A client's heart-beat timeout for that interval. A server's is shorter.
const SILENCE: Duration = ms(3500);

/// Returns distinct bodies. The first is larger than a pipe and a transport's buffer.
fn burst() -> Vec<Bytes> {
    let mut bodies = vec![Bytes::from("x".repeat(1500))];
    bodies.extend((1..20).map(|number| Bytes::from(number.to_string())));
    bodies
}

/// Asserts that the burst was confirmed, delivered and acknowledged, and ends the session.
fn finish_burst(net: &mut Network) {
    let bodies = burst();
    assert_eq!(net.client.app.log.closed, None);
    assert_eq!(net.client.app.log.bodies(), bodies);
    assert_eq!(net.client.app.log.receipts.len(), bodies.len());
    assert_eq!(net.server.app.log.acked.len(), bodies.len());
    net.disconnect();
    net.assert_disconnected();
}

/// Delivers a message that fits a transport's buffer, but not a pipe, to a frozen client.
fn block_server_output(net: &mut Network) {
    net.client.is_frozen = true;
    net.server.outside(|_, broker| broker.publish_all(QUEUE, [&"x".repeat(500)]));
    net.settle();
}

#[test]
fn bursts_in_both_directions_need_no_timer() {
    for mode in [AckMode::Auto, AckMode::ClientIndividual] {
        on_each_network(HeartBeat::NONE, |net| {
            net.subscribe(mode);
            net.send(&burst());
            finish_burst(net);
        });
    }
}

#[test]
fn backlog_of_deliveries_does_not_starve_requests() {
    on_each_network(HeartBeat::NONE, |net| {
        let limits = Limits { max_outbox_len: 3000, ..Limits::SERVER };
        net.server.session = Server::new(ServerConfig::new().limits(limits), net.now);
        net.subscribe(AckMode::Auto);
        net.server.app.is_paused = true;
        net.send(&burst()[1..=10]);
        net.client.is_frozen = true;
        net.server.outside(|_, broker| broker.publish_all(QUEUE, ["x".repeat(500).as_str(); 20]));
        net.settle();
        net.server.outside(|_, broker| broker.is_paused = false);
        // This frees enough of the full outbox for all receipts.
        net.server.output.capacity += 1000;
        net.settle();
        assert_eq!(net.server.app.log.sent.len(), 10);
    });
}

#[test]
fn slow_handler_causes_no_timeout() {
    on_each_network(EVERY_SECOND, |net| {
        net.subscribe(AckMode::ClientIndividual);
        net.client.time_per_event = ms(700);
        net.client.app.is_paused = true;
        net.send(&burst());
        net.client.outside(|_, worker| worker.is_paused = false);
        net.run_for(ms(30_000));
        net.client.time_per_event = Duration::ZERO;
        finish_burst(net);
    });
}

#[test]
fn client_that_wants_a_pause_from_the_start_keeps_its_session() {
    on_each_network(EVERY_SECOND, |net| {
        net.client.app.is_paused = true;
        net.run_for(SILENCE * 2);
        assert_eq!(net.server.app.closed, None);
        net.subscribe(AckMode::ClientIndividual);
        net.send(&burst());
        net.run_for(SILENCE * 2);
        net.client.outside(|_, worker| worker.is_paused = false);
        net.settle();
        finish_burst(net);
    });
}

#[test]
fn server_continues_after_a_late_response_and_a_pause() {
    on_each_network(EVERY_SECOND, |net| {
        net.server.app.answers = Answers::Later;
        net.run_for(SILENCE * 2);
        net.server.app.answers = Answers::AtOnce;
        net.server.outside(|server, broker| broker.confirm(server));
        net.subscribe(AckMode::ClientIndividual);
        net.server.app.is_paused = true;
        net.send(&burst());
        net.run_for(SILENCE * 2);
        net.server.outside(|_, broker| broker.is_paused = false);
        net.settle();
        finish_burst(net);
    });
}

#[test]
fn late_client_times_out_only_a_silent_server() {
    on_each_network(beats(0, 1000), |net| {
        // CONNECTED must fit one read, because a partial frame does not extend `connect_timeout`.
        net.server.output = Pipe::new(Duration::ZERO, 400, Chunking::Whole);
        net.server.app.answers = Answers::Later;
        net.settle();
        net.client.is_frozen = true;
        net.server.outside(|server, broker| broker.confirm(server));
        // This is not late enough for a grace period.
        net.run_for(Limits::CLIENT.connect_timeout + ms(50));
        net.client.is_frozen = false;
        net.settle();
        assert!(net.client.session.is_connected());

        net.server.is_frozen = true;
        net.run_for(SILENCE);
        assert_eq!(net.client.app.log.closed, Some(CloseReason::PeerSilent));
        net.run_for(Limits::CLIENT.close_timeout);
        assert_eq!(net.client.step, Step::Finished);
    });
}

#[test]
fn slow_client_that_half_closes_gets_the_last_frames() {
    on_each_network(HeartBeat::NONE, |net| {
        net.subscribe(AckMode::Auto);
        net.server.app.is_paused = true;
        // DISCONNECT must fit, because a paused server may not read.
        net.client.output.capacity = 100;
        net.disconnect();
        net.client.output.shut_down(net.now);
        block_server_output(net);
        net.server.outside(|_, broker| broker.is_paused = false);
        net.run_for(ms(1000));
        net.client.is_frozen = false;
        net.settle();
        assert_eq!(net.client.app.log.messages.len(), 1);
        assert!(net.server.output.take_written().contains("RECEIPT\n"));
        net.assert_disconnected();
    });
}

#[test]
fn server_finishes_although_its_client_never_reads_the_error() {
    on_each_network(HeartBeat::NONE, |net| {
        net.subscribe(AckMode::Auto);
        block_server_output(net);
        net.server.outside(|server, broker| broker.fail(server, &ErrorResponse::new("no")));
        net.run_for(FLUSH_TIMEOUT + Limits::SERVER.close_timeout);
        assert_eq!(net.server.step, Step::Finished);
    });
}

#[test]
fn error_is_read_after_a_failed_write() {
    on_each_network(HeartBeat::NONE, |net| {
        net.settle();
        net.client.output.close();
        net.send(&burst());
        net.server.outside(|server, broker| broker.fail(server, &ErrorResponse::new("no")));
        net.settle();
        assert!(matches!(net.client.app.log.closed, Some(CloseReason::Error { .. })));
        assert_eq!(net.client.step, Step::Finished);
    });
}
