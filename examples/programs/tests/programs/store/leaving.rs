//! Consumers leave in each way while a take is in progress.

use std::time::Duration;

use stomp_programs::store::Store;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::{Client, DELAY, DISCONNECT, LONG_PAUSE, connect, count, drain, filled, next_frame};
use super::{numbers, read_all, receipt, send, settle, subscribe};
use crate::endings::peers::Output;

const COUNT: usize = 40;
/// With the long delay, takes are still in progress when a heart-beat or a write times out.
const DELAYS: [Duration; 2] = [DELAY, Duration::from_secs(7)];
const UNSUBSCRIBE: &str = "UNSUBSCRIBE\nid:0\n\n\0";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    DisconnectAndWait,
    DisconnectAndClose,
    HalfClose,
    Close,
    CloseInFrame,
    Silence,
    StopReading,
    ProtocolError,
    /// The store is full, and refuses the consumer's transaction.
    RefusedRequest,
    /// The connection stays open.
    Unsubscribe,
    /// The server's task is cancelled.
    Cancelled,
}

use Way::{Cancelled, Close, CloseInFrame, DisconnectAndClose, DisconnectAndWait, HalfClose};
use Way::{ProtocolError, RefusedRequest, Silence, StopReading, Unsubscribe};

#[tokio::test(start_paused = true)]
async fn every_unacknowledged_message_is_requeued() {
    let ways = [
        DisconnectAndWait,
        DisconnectAndClose,
        HalfClose,
        Close,
        CloseInFrame,
        Silence,
        StopReading,
        ProtocolError,
        RefusedRequest,
        Unsubscribe,
        Cancelled,
    ];
    for way in ways {
        for delay in DELAYS {
            for mode in ["client", "client-individual"] {
                println!("{way:?}, {delay:?}, {mode}");
                check_requeueing(way, delay, mode).await;
            }
        }
    }
}

async fn check_requeueing(way: Way, delay: Duration, mode: &str) {
    let store = filled(COUNT, delay).await;
    let (mut client, session) = connect(&store, if way == Silence { 15_000 } else { 0 }).await;
    client.output.write_frame(&subscribe(mode)).await;
    let first = next_frame(&mut client).await.unwrap();
    // The second message stays unacknowledged.
    next_frame(&mut client).await.unwrap();
    start_of_take(&store).await;
    // This ACK is still pending when the consumer leaves. A cancelled task would not read it.
    let acknowledged = usize::from(way != Cancelled);
    if way != Cancelled {
        client.output.write_frame(&settle("ACK", &first, "")).await;
    }
    let open = leave(way, client, session).await;
    assert_eq!(drain(&store).await, (acknowledged..COUNT).collect::<Vec<_>>());
    drop(open);

    // Each task holds a clone of the store, so this also shows that all of them have ended.
    let mut rows = store.watch();
    drop(store);
    let closed = async { while rows.changed().await.is_ok() {} };
    timeout(LONG_PAUSE, closed).await.expect("a task is still running");
}

/// `auto` mode loses the messages in flight if the connection fails, so this consumer keeps reading.
#[tokio::test(start_paused = true)]
async fn auto_consumer_gets_exactly_the_messages_that_are_removed() {
    for last in [Some(DISCONNECT), Some(UNSUBSCRIBE), Some("BOGUS\n\n\0"), None] {
        for delay in DELAYS {
            let store = filled(COUNT, delay).await;
            let (mut client, _) = connect(&store, 0).await;
            let mut frames = vec![client.exchange(&subscribe("auto")).await];
            start_of_take(&store).await;
            match last {
                Some(frame) => client.output.write_frame(frame).await,
                None => client.output.half_close().await,
            }
            frames.extend(read_all(&mut client).await);
            let left = drain(&store).await;
            assert!(!left.is_empty(), "{last:?}, {delay:?}");
            assert_eq!(
                [numbers(&frames), left].concat(),
                (0..COUNT).collect::<Vec<_>>(),
                "{last:?}"
            );
        }
    }
}

/// The refusal of the old subscription's last message must not stop the new one.
#[tokio::test(start_paused = true)]
async fn subscription_with_the_same_id_gets_all_messages() {
    let store = filled(10, DELAY).await;
    let (mut client, _) = connect(&store, 0).await;
    client.exchange(&subscribe("client")).await;
    start_of_take(&store).await;
    client.output.write_frame(&format!("{UNSUBSCRIBE}{}", subscribe("client"))).await;
    read_all(&mut client).await;
    assert_eq!(count(&store), (0, 10));
    drop(client);
    assert_eq!(drain(&store).await, (0..10).collect::<Vec<_>>());
}

/// Returns when the store has marked another message as taken, and has not answered yet.
async fn start_of_take(store: &Store) {
    let ready = count(store).0;
    let mut rows = store.watch();
    let take = rows.wait_for(|rows| rows.ready.len() < ready);
    timeout(LONG_PAUSE, take).await.expect("no take starts").unwrap();
}

/// Leaves, and waits for the end of the session. Returns the client if it stays connected.
async fn leave(way: Way, mut client: Client, session: JoinHandle<()>) -> Option<Client> {
    match way {
        DisconnectAndWait | DisconnectAndClose => client.output.write_frame(DISCONNECT).await,
        HalfClose => client.output.half_close().await,
        CloseInFrame => client.output.write_frame("ACK\nid:").await,
        ProtocolError => client.output.write_frame("BOGUS\n\n\0").await,
        RefusedRequest => {
            let sends = send(COUNT, "transaction:t\n").repeat(2);
            let frames = format!("BEGIN\ntransaction:t\n\n\0{sends}COMMIT\ntransaction:t\n\n\0");
            client.output.write_frame(&frames).await;
        }
        Unsubscribe => client.output.write_frame(UNSUBSCRIBE).await,
        Cancelled => session.abort(),
        Close | Silence | StopReading => {}
    }
    match way {
        DisconnectAndClose | Close | CloseInFrame => drop(client),
        StopReading => {}
        Unsubscribe => {
            read_all(&mut client).await;
            assert!(!session.is_finished());
            return Some(client);
        }
        DisconnectAndWait => assert_eq!(read_all(&mut client).await.pop(), Some(receipt("last"))),
        Silence | ProtocolError | RefusedRequest => {
            assert!(read_all(&mut client).await.pop().unwrap().starts_with("ERROR\n"));
        }
        HalfClose | Cancelled => drop(read_all(&mut client).await),
    }
    let result = timeout(LONG_PAUSE, session).await.expect("the session does not end");
    assert_eq!(result.is_err(), way == Cancelled);
    None
}
