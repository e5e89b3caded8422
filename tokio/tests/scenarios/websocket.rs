//! Liveness and messages of WebSocket connections.

use core::assert_matches;
use core::future::ready;
use core::time::Duration;

use futures_util::{SinkExt, StreamExt};
use stomp_tokio::SubscriptionStatus::{self, Active, Ended};
use stomp_tokio::{Client, CloseReason, Config, EndReason, Failure, HeartBeat, Profile};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{WebSocketStream, accept_async};

use crate::peer::{ACTIVEMQ, ARTEMIS, Peer, RABBITMQ, header, secs, within_a_second};

type Socket = WebSocketStream<DuplexStream>;

const MESSAGE: &str = "MESSAGE\nsubscription:1\nmessage-id:1\ndestination:/a\n\nbody\0";

pub(crate) fn plain() -> Config {
    Config::new("ws://broker.test".parse().unwrap()).heart_beat(HeartBeat::NONE).receipts(false)
}

pub(crate) fn with_heart_beats() -> Config {
    let config = Config::recommended("ws://broker.test".parse().unwrap());
    config.heart_beat(HeartBeat::every(secs(10))).receipts(false)
}

/// Starts the only session that the client gets. `headers` are added to CONNECTED.
pub(crate) async fn start(config: Config, headers: &str) -> (Client, Socket) {
    let (config, mut peer) = Peer::attach(config);
    let (client, socket) = tokio::join!(config.connect(), async {
        let mut socket = accept_async(peer.stream().await).await.unwrap();
        socket.next().await.unwrap().unwrap();
        socket.send(format!("CONNECTED\nversion:1.2\n{headers}\n\0").into()).await.unwrap();
        socket
    });
    (client.unwrap(), socket)
}

/// Answers pings for 205 s and counts them.
async fn count_pings(socket: &mut Socket) -> usize {
    let messages = socket.take_until(sleep(secs(205)));
    messages.filter(|message| ready(message.as_ref().unwrap().is_ping())).count().await
}

#[tokio::test(start_paused = true)]
async fn pings_replace_missing_heart_beats() {
    let only_outgoing = plain().heart_beat(HeartBeat { outgoing: 1000, incoming: 0 });
    for (config, headers, pings) in [
        (plain(), "", 10),
        (with_heart_beats(), "heart-beat:0,0\n", 20),
        (only_outgoing, "heart-beat:0,1000\n", 0),
    ] {
        let (client, mut socket) = start(config, headers).await;
        assert_eq!(count_pings(&mut socket).await, pings, "{headers}");
        assert!(client.state().is_connected());
    }
}

#[tokio::test(start_paused = true)]
async fn recommended_sends_heart_beats_only_to_addresses_without_websocket() {
    let config = Config::recommended("stomp://broker.test".parse().unwrap());
    let (config, mut peer) = Peer::attach(config.or("ws://broker.test".parse().unwrap()));
    let _client = config.connect_in_background();
    assert_eq!(header(&peer.accept().await.connect, "heart-beat"), Some("10000,10000"));
    let mut socket = accept_async(peer.stream().await).await.unwrap();
    let connect = socket.next().await.unwrap().unwrap();
    assert_eq!(header(connect.to_text().unwrap(), "heart-beat"), Some("0,10000"));
}

#[tokio::test(start_paused = true)]
async fn pings_fill_the_gaps_between_slow_heart_beats() {
    // The slower side decides the interval.
    for (outgoing, accepted, pings) in
        [(20_000, 1000, 0), (20_001, 1000, 10), (60_000, 1000, 10), (1000, 60_000, 10)]
    {
        let config = plain().heart_beat(HeartBeat { outgoing, incoming: 0 });
        let (_client, socket) = start(config, &format!("heart-beat:0,{accepted}\n")).await;
        let messages: Vec<_> = socket.take_until(sleep(secs(205))).collect().await;
        let seen = messages.iter().filter(|message| message.as_ref().unwrap().is_ping()).count();
        assert_eq!(seen, pings, "{outgoing}, {accepted}");
        assert!(messages.len() >= pings + 3, "the heart-beats are missing");
    }
}

#[tokio::test(start_paused = true)]
async fn only_rabbitmq_that_sends_heart_beats_gets_heart_beats_instead_of_pings() {
    const HIDDEN_RABBITMQ: &str = "session:session-0123456789abcdefghij_-\n";
    let offer = |outgoing, incoming| plain().heart_beat(HeartBeat { outgoing, incoming });
    let slow = || offer(0, 120_000);
    for (config, server, accepted, pings, heart_beats) in [
        (slow(), RABBITMQ, "1000,1000", 0, 10),
        (slow(), HIDDEN_RABBITMQ, "1000,1000", 0, 10),
        (slow().profile(Profile::RabbitMq), "", "1000,1000", 0, 10),
        (offer(60_000, 120_000), RABBITMQ, "1000,1000", 0, 10),
        (plain(), RABBITMQ, "0,0", 10, 0),
        (offer(60_000, 0), RABBITMQ, "0,1000", 10, 3),
        (with_heart_beats(), RABBITMQ, "0,0", 20, 0),
        (slow().profile(Profile::Spring), RABBITMQ, "1000,1000", 10, 0),
        (slow(), ACTIVEMQ, "1000,1000", 10, 0),
        (slow(), "server:stomp-broker/0.1.6\n", "1000,1000", 10, 0),
        (slow(), "", "1000,1000", 10, 0),
    ] {
        let case = format!("{config:?}, {server:?}, {accepted}");
        let (_client, socket) = start(config, &format!("{server}heart-beat:{accepted}\n")).await;
        let messages: Vec<_> =
            socket.take_until(sleep(secs(205))).map(Result::unwrap).collect().await;
        let (seen_pings, others): (Vec<_>, Vec<_>) =
            messages.into_iter().partition(Message::is_ping);
        assert_eq!(seen_pings.len(), pings, "{case}");
        assert_eq!(others, vec![Message::text("\n"); heart_beats], "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn idle_session_stays_up_although_rabbitmq_omits_heart_beats_after_pongs() {
    for seconds in [10, 21, 30, 45, 60, 120] {
        let config = plain().heart_beat(HeartBeat::every(secs(seconds)));
        let (client, mut socket) =
            start(config, &format!("{RABBITMQ}heart-beat:1000,1000\n")).await;
        // RabbitMQ checks twice per interval whether it has written anything.
        for _ in 0..40 {
            let input = socket.by_ref().take_until(sleep(secs(seconds) / 2));
            let messages: Vec<_> = input.collect().await;
            assert!(client.state().is_connected(), "{seconds} s");
            if !messages.iter().flatten().any(Message::is_ping) {
                socket.send("\n".into()).await.unwrap();
            }
        }
        sleep(secs(4 * seconds)).await;
        assert!(!client.state().is_connected(), "{seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn ping_between_slow_heart_beats_needs_no_pong() {
    let config = plain().heart_beat(HeartBeat::every(secs(60)));
    let (client, mut socket) = start(config, "heart-beat:1000,1000\n").await;
    for _ in 0..20 {
        sleep(secs(60)).await;
        socket.send("\n".into()).await.unwrap();
    }
    assert!(client.state().is_connected());
}

#[tokio::test(start_paused = true)]
async fn pong_is_no_heart_beat() {
    let config = plain().heart_beat(HeartBeat::every(secs(60)));
    let (client, socket) = start(config, "heart-beat:1000,1000\n").await;
    // Reading answers the pings.
    let pings = socket.filter(|message| ready(message.as_ref().is_ok_and(Message::is_ping)));
    let answered = tokio::spawn(pings.count());
    let mut watch = client.watch();
    let state = timeout(secs(185), watch.wait_for(|state| !state.is_connected())).await;
    let failure = state.unwrap().unwrap().last_error.clone().unwrap();
    assert_matches!(failure, Failure::Session { reason: CloseReason::PeerSilent, .. });
    assert_eq!(answered.await.unwrap(), 9);
}

#[tokio::test(start_paused = true)]
async fn unanswered_pings_end_the_session_only_if_heart_beats_were_requested() {
    let (tolerant, _silent) = start(plain(), "").await;
    let (client, _silent) = start(with_heart_beats().profile(Profile::Spring), "").await;
    for _ in 0..30 {
        client.send("/a").await.unwrap();
        sleep(secs(1)).await;
    }
    assert!(client.state().is_connected());
    let mut watch = client.watch();
    let state =
        within_a_second(watch.wait_for(|state| !state.is_connected())).await.unwrap().clone();
    assert!(state.last_error.unwrap().to_string().contains("WebSocket ping"));
    sleep(secs(3600)).await;
    assert!(tolerant.state().is_connected());
}

#[tokio::test(start_paused = true)]
async fn a_paused_reader_does_not_time_out_on_unread_pongs() {
    let (client, mut socket) = start(with_heart_beats(), "").await;
    let mut messages = client.subscribe("/a").capacity(1).await.unwrap();
    let mut sent = 0;
    while timeout(secs(1), socket.send(MESSAGE.repeat(50).into())).await.is_ok() {
        sent += 50;
    }
    assert_eq!(count_pings(&mut socket).await, 20);
    tokio::spawn(socket.count());
    assert_eq!(
        within_a_second(messages.by_ref().map(Result::unwrap).take(sent).count()).await,
        sent
    );
    assert!(client.state().is_connected());
}

#[tokio::test(start_paused = true)]
async fn a_slowly_arriving_message_counts_as_input() {
    for headers in ["heart-beat:10000,0\n", "heart-beat:0,0\n"] {
        let (client, mut socket) = start(with_heart_beats(), headers).await;
        let mut messages = client.subscribe("/a").await.unwrap();
        let text_frame_head = [0x81, MESSAGE.len().try_into().unwrap()];
        for byte in text_frame_head.into_iter().chain(MESSAGE.bytes()) {
            sleep(secs(5)).await;
            socket.get_mut().write_u8(byte).await.unwrap();
        }
        assert_eq!(within_a_second(messages.recv()).await.unwrap().body(), "body");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_upload_may_delay_a_ping_but_a_stalled_one_times_out() {
    let (client, mut socket) = start(with_heart_beats(), "").await;
    client.send("/a").body(vec![b'x'; 200_000]).await.unwrap();
    for _ in 0..100 {
        socket.get_mut().read_exact(&mut [0; 1000]).await.unwrap();
        sleep(secs(1)).await;
    }
    assert!(client.state().is_connected());
    sleep(secs(60)).await;
    assert!(!client.state().is_connected());
}

#[tokio::test(start_paused = true)]
async fn disconnect_waits_for_a_slow_upload() {
    let (client, mut socket) = start(plain(), "").await;
    client.send("/a").body(vec![b'x'; 2_000_000]).await.unwrap();
    let disconnect = tokio::spawn(async move { client.disconnect().await });
    for _ in 0..200 {
        socket.get_mut().read_exact(&mut [0; 10_000]).await.unwrap();
        sleep(secs(1) / 10).await;
    }
    assert!(!disconnect.is_finished());
}

#[tokio::test(start_paused = true)]
async fn server_that_reads_no_pongs_cannot_send_endless_pings() {
    let (_client, mut socket) = start(plain(), "").await;
    let pings = [&[0x89, 125][..], &[b'p'; 125]].concat().repeat(20_000);
    assert!(timeout(secs(60), socket.get_mut().write_all(&pings)).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn frames_are_split_between_characters_where_the_server_needs_it() {
    let body = "€".repeat(30_000);
    for (config, headers, max_len, count) in [
        (plain(), "server:ActiveMQ/5.17.2\n", usize::MAX, 1),
        (plain(), "server:ActiveMQ-Artemis/2.44.0\n", 64_000, 2),
        (plain().profile(Profile::Spring), "server:ActiveMQ/5.17.2\n", 8000, 12),
        (plain().websocket_max_message_len(20_000).profile(Profile::Spring), "", 20_000, 5),
    ] {
        let (client, socket) = start(config, headers).await;
        client.send("/a").body(body.clone()).await.unwrap();
        let parts: Vec<_> = within_a_second(socket.take(count).map(Result::unwrap).collect()).await;
        assert!(parts.iter().all(|part| part.is_text() && part.len() <= max_len));
        let frame: String = parts.iter().map(|part| part.to_text().unwrap()).collect();
        assert!(frame.ends_with(&format!("\n\n{body}\0")));
    }
}

#[tokio::test(start_paused = true)]
async fn binary_setting_covers_connect_split_frames_and_heart_beats_of_every_session() {
    let body = "€".repeat(30_000);
    for (config, headers, max_len) in [
        (with_heart_beats(), "heart-beat:0,10000\n", usize::MAX),
        (with_heart_beats().profile(Profile::Spring), "heart-beat:0,10000\n", 8000),
        // Artemis gets heart-beats although none were negotiated.
        (plain(), ARTEMIS, 64_000),
        (plain().websocket_max_message_len(20_000), ARTEMIS, 20_000),
    ] {
        for (config, is_binary) in [(config.clone(), false), (config.websocket_binary(), true)] {
            let (config, mut peer) = Peer::attach(config);
            let client = config.connect_in_background();
            for _session in 0..2 {
                let mut socket = accept_async(peer.stream().await).await.unwrap();
                let mut messages = vec![socket.next().await.unwrap().unwrap()];
                socket.send(format!("CONNECTED\nversion:1.2\n{headers}\n\0").into()).await.unwrap();
                client.send("/a").body(body.clone()).await.unwrap();
                let rest = socket.take_until(sleep(secs(25))).map(Result::unwrap);
                messages.extend(rest.collect::<Vec<_>>().await);
                messages.retain(|message| !message.is_ping());

                assert!(messages.iter().all(|message| message.is_binary() == is_binary));
                assert!(messages.iter().all(|message| message.len() <= max_len));
                let sent: String = messages.iter().map(|part| part.to_text().unwrap()).collect();
                assert!(sent.contains(&format!("\n\n{body}\0\n")), "no heart-beat after SEND");
            }
        }
    }
}

/// Subscribes to `/locked` and `/free`. From the second session on, the broker closes the connection
/// without an ERROR at each SUBSCRIBE of `/locked` for which `closes` returns `true`, given the
/// number of the session. Returns the state after ten minutes, and the longest wait for that frame.
async fn close_at_subscribe(
    server: &'static str,
    closes: fn(u64) -> bool,
) -> (u64, [SubscriptionStatus; 2], Duration) {
    let (config, mut peer) = Peer::attach(plain().receipts(true));
    let (longest_wait, result) = watch::channel(Duration::ZERO);
    tokio::spawn(async move {
        for session in 1..=u64::MAX {
            let mut socket = accept_async(peer.stream().await).await.unwrap();
            socket.next().await.unwrap().unwrap();
            socket.send(format!("CONNECTED\nversion:1.2\n{server}\n\0").into()).await.unwrap();
            let start = Instant::now();
            'session: while let Some(Ok(message)) = socket.next().await {
                for frame in message.to_text().unwrap().split('\0') {
                    if frame.contains("/locked") {
                        longest_wait.send_modify(|wait| *wait = start.elapsed().max(*wait));
                        if session > 1 && closes(session) {
                            break 'session;
                        }
                    }
                    if let Some(id) = header(frame, "receipt") {
                        let receipt = format!("RECEIPT\nreceipt-id:{id}\n\n\0");
                        socket.send(receipt.into()).await.unwrap();
                    }
                }
                // End the first sessions even if they work.
                if session < 8 && message.to_text().unwrap().contains("/free") {
                    break;
                }
            }
        }
    });
    let client = config.connect().await.unwrap();
    let locked = client.subscribe("/locked").await.unwrap();
    let free = client.subscribe("/free").await.unwrap();
    sleep(secs(600)).await;
    let longest_wait = *result.borrow();
    (client.state().sessions, [locked.status(), free.status()], longest_wait)
}

/// RabbitMQ deletes a quorum queue's message after 20 deliveries, and each session causes one.
#[tokio::test(start_paused = true)]
async fn resubscribe_counts_as_refused_if_rabbitmq_closes_after_it_repeatedly() {
    let (sessions, statuses, _) = close_at_subscribe(RABBITMQ, |_| true).await;
    assert!((15..20).contains(&sessions), "{sessions}");
    assert_eq!(statuses, [Ended(EndReason::NotRenewed), Active]);

    let (_, statuses, _) = close_at_subscribe(RABBITMQ, |session| session < 12).await;
    assert_eq!(statuses, [Active, Active]);
}

#[tokio::test(start_paused = true)]
async fn resubscribe_is_not_delayed_after_single_losses_or_on_other_servers() {
    let every_other = close_at_subscribe(RABBITMQ, |session| session < 8 && session % 2 == 0);
    assert_eq!(every_other.await, (8, [Active, Active], Duration::ZERO));
    let other_server = close_at_subscribe(ACTIVEMQ, |session| session < 12);
    assert_eq!(other_server.await, (12, [Active, Active], Duration::ZERO));
}
