//! What the client concludes from the way in which a server closes a WebSocket.

use core::assert_matches;
use core::error::Error as _;
use core::future::IntoFuture;
use std::io;

use futures_util::{SinkExt, StreamExt};
use stomp_tokio::{Client, Config, ConnectError, Error, Resend, SubscriptionStatus};
use tokio::io::{AsyncWriteExt, DuplexStream};
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::{WebSocketStream, accept_async, tungstenite};

use crate::peer::{ACTIVEMQ, Peer, RABBITMQ, header, secs, within_a_second};
use crate::transports::accept_websocket;
use crate::websocket::{plain, start};

type Socket = WebSocketStream<DuplexStream>;

/// How a server ends a connection.
#[derive(Clone, Copy, Debug)]
enum Ending {
    Close(u16, &'static str),
    /// The connection ends without a Close message.
    Cut,
    /// An ERROR that reports an outage, and then `DIED`.
    Outage,
    /// `DIED` after this many seconds.
    DiedAfter(u64),
}

const DIED: Ending = Ending::Close(1000, "STOMP died");

async fn end(mut socket: Socket, ending: Ending) {
    let (code, reason) = match ending {
        Ending::Close(code, reason) => (code, reason),
        Ending::Cut => return,
        Ending::DiedAfter(delay) => {
            sleep(secs(delay)).await;
            (1000, "STOMP died")
        }
        Ending::Outage => {
            socket.send("ERROR\nmessage:shutting down\n\n\0".into()).await.unwrap();
            (1000, "STOMP died")
        }
    };
    socket.close(Some(CloseFrame { code: code.into(), reason: reason.into() })).await.unwrap();
    socket.count().await;
}

#[tokio::test(start_paused = true)]
async fn close_before_connect_is_retried_like_one_after_it() {
    for ending in [Ending::Close(1000, ""), Ending::Close(1011, "no broker"), Ending::Cut] {
        for reads_connect in [false, true] {
            let (config, mut peer) = Peer::attach(plain().wait_for_broker(true));
            let (client, _socket) = tokio::join!(config.connect(), async {
                let mut socket = accept_async(peer.stream().await).await.unwrap();
                if reads_connect {
                    socket.next().await.unwrap().unwrap();
                }
                end(socket, ending).await;
                accept_websocket(peer.stream().await, None).await
            });
            assert!(client.unwrap().state().is_connected(), "{ending:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn close_before_connect_shows_the_error_of_tungstenite_once() {
    let (config, mut peer) = Peer::attach(plain());
    let (result, ()) = tokio::join!(config.connect(), async {
        end(accept_async(peer.stream().await).await.unwrap(), Ending::Close(1000, "")).await;
    });
    let error = result.unwrap_err();
    assert_matches!(&error, ConnectError::Io(io) if io.kind() == io::ErrorKind::BrokenPipe);
    assert!(error.to_string().contains("after closing") && error.source().is_none(), "{error}");
}

#[tokio::test(start_paused = true)]
async fn invalid_websocket_frame_before_connect_is_not_retried() {
    let (config, mut peer) = Peer::attach(plain().wait_for_broker(true));
    let (result, _socket) = tokio::join!(within_a_second(config.connect()), async {
        let mut socket = accept_async(peer.stream().await).await.unwrap();
        let reserved_opcode = [0x83, 0];
        socket.get_mut().write_all(&reserved_opcode).await.unwrap();
        socket
    });
    assert_matches!(result, Err(ConnectError::Io(io)) if io.kind() == io::ErrorKind::InvalidData);
}

#[tokio::test(start_paused = true)]
async fn only_a_normal_close_after_disconnect_leaves_last_error_unset() {
    for (ending, has_failed) in
        [(Ending::Close(1000, ""), false), (Ending::Close(1011, ""), true), (Ending::Cut, true)]
    {
        let (client, mut socket) = start(plain(), RABBITMQ).await;
        tokio::join!(client.disconnect(), async {
            assert!(socket.next().await.unwrap().unwrap().to_string().starts_with("DISCONNECT"));
            end(socket, ending).await;
        });
        assert!(!client.state().is_disconnect_confirmed);
        assert_eq!(client.state().last_error.is_some(), has_failed, "{ending:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn receipt_after_a_failed_pong_confirms_the_send() {
    let (client, mut socket) = start(plain().receipts(true), RABBITMQ).await;
    let (result, ()) = tokio::join!(client.send("/a").into_future(), async move {
        let send = socket.next().await.unwrap().unwrap();
        let id = header(send.to_text().unwrap(), "receipt").unwrap();
        socket.feed(tungstenite::Message::Ping("a".into())).await.unwrap();
        socket.send(format!("RECEIPT\nreceipt-id:{id}\n\n\0").into()).await.unwrap();
        drop(socket);
    });
    assert_eq!(result, Ok(()));
}

/// Connects to a server that ends a session at each frame whose destination ends with `/denied`, once
/// with each of `endings`, and accepts such frames from then on. Until then it confirms no frame for
/// `/slow`. A frame for `/busy` always takes it 20 s.
async fn connect(config: Config, server: &'static str, endings: Vec<Ending>) -> Client {
    let (config, mut peer) = Peer::attach(config.receipts(true));
    tokio::spawn(async move {
        for ending in endings.into_iter().map(Some).chain([None]) {
            let mut socket = accept_async(peer.stream().await).await.unwrap();
            socket.next().await.unwrap().unwrap();
            socket.send(format!("CONNECTED\nversion:1.2\n{server}\n\0").into()).await.unwrap();
            while let Some(Ok(message)) = socket.next().await {
                let frame = message.to_text().unwrap();
                let destination = header(frame, "destination");
                if destination == Some("/busy") {
                    sleep(secs(20)).await;
                }
                match (destination, header(frame, "receipt"), ending) {
                    (Some(destination), _, Some(ending)) if destination.ends_with("/denied") => {
                        end(socket, ending).await;
                        break;
                    }
                    (Some("/slow"), _, Some(_)) | (_, None, _) => {}
                    (_, Some(id), _) => {
                        let receipt = format!("RECEIPT\nreceipt-id:{id}\n\n\0");
                        socket.send(receipt.into()).await.unwrap();
                    }
                }
            }
        }
    });
    config.connect().await.unwrap()
}

async fn subscribe(client: &Client, destination: &str) -> Result<(), Error> {
    timeout(secs(3600), client.subscribe(destination).into_future()).await.unwrap().map(drop)
}

#[tokio::test(start_paused = true)]
async fn subscribe_fails_when_rabbitmq_has_died_of_it_three_times() {
    let interrupted = vec![DIED, Ending::Cut, DIED, Ending::Cut, DIED];
    for endings in [vec![DIED; 3], vec![Ending::DiedAfter(9); 3], interrupted] {
        let sessions = u64::try_from(endings.len()).unwrap() + 1;
        let client = connect(plain(), RABBITMQ, endings).await;
        let established = client.subscribe("/established").await.unwrap();
        sleep(secs(60)).await;
        let results = tokio::join!(subscribe(&client, "/denied"), subscribe(&client, "/later"));
        assert_eq!(results, (Err(Error::ConnectionLost), Ok(())));
        sleep(secs(600)).await;
        assert_eq!(established.status(), SubscriptionStatus::Active);
        assert_eq!(client.state().sessions, sessions);
    }
}

#[tokio::test(start_paused = true)]
async fn subscribe_outlasts_every_other_ending() {
    for (server, endings) in [
        (RABBITMQ, vec![DIED; 2]),
        (RABBITMQ, [vec![Ending::Cut; 20], vec![DIED; 2]].concat()),
        (RABBITMQ, vec![Ending::Close(1000, "target closed"); 20]),
        (RABBITMQ, vec![Ending::Close(1000, ""); 20]),
        (RABBITMQ, vec![Ending::Close(1001, "STOMP died"); 20]),
        (RABBITMQ, vec![Ending::Outage; 20]),
        (RABBITMQ, vec![Ending::DiedAfter(11); 20]),
        (ACTIVEMQ, vec![DIED; 20]),
    ] {
        let client = connect(plain(), server, endings.clone()).await;
        assert_eq!(subscribe(&client, "/denied").await, Ok(()), "{server}{endings:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn later_subscribes_do_not_make_a_slow_ending_count() {
    let client = connect(plain(), RABBITMQ, vec![Ending::DiedAfter(30); 5]).await;
    let others = async {
        loop {
            sleep(secs(7)).await;
            let client = client.clone();
            tokio::spawn(async move { subscribe(&client, "/later").await });
        }
    };
    tokio::select! {
        result = subscribe(&client, "/denied") => assert_eq!(result, Ok(())),
        () = others => {}
    }
}

#[tokio::test(start_paused = true)]
async fn denial_counts_after_a_slow_resubscription() {
    let client = connect(plain(), RABBITMQ, vec![DIED; 3]).await;
    let _established = client.subscribe("/busy").await.unwrap();
    assert_eq!(subscribe(&client, "/denied").await, Err(Error::ConnectionLost));
}

#[tokio::test(start_paused = true)]
async fn subscribe_to_an_existing_or_quorum_queue_outlasts_the_restart_of_its_node() {
    let quorum = ("x-queue-type", "quorum");
    let cases = [
        ("/amq/queue/denied", &[][..], true),
        ("/queue/denied", &[quorum], true),
        ("/topic/denied", &[quorum, ("durable", "true")], true),
        ("/topic/denied", &[quorum, ("durable", "false"), ("persistent", "True")], true),
        ("/queue/denied", &[], false),
        ("/queue/denied", &[("x-queue-type", "classic")], false),
        ("/queue/denied", &[quorum, ("durable", "false")], false),
        ("/topic/denied", &[quorum], false),
    ];
    for (destination, headers, outlasts) in cases {
        let client = connect(plain(), RABBITMQ, vec![DIED; 20]).await;
        let mut subscribe = client.subscribe(destination).id("reader");
        for (name, value) in headers {
            subscribe = subscribe.header(*name, *value);
        }
        let expected = if outlasts { Ok(()) } else { Err(Error::ConnectionLost) };
        assert_eq!(subscribe.await.map(drop), expected, "{destination} {headers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn subscribe_is_not_blamed_while_an_older_request_is_pending() {
    let client = connect(plain().resend(Resend::AtLeastOnce), RABBITMQ, vec![DIED; 5]).await;
    let results = tokio::join!(client.send("/slow").into_future(), subscribe(&client, "/denied"));
    assert_eq!(results, (Ok(()), Ok(())));
}
