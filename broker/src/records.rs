//! The statistics of open connections, for the admin API.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use core::fmt;
use core::net::SocketAddr;
use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::Serialize;
use stomp_proto::{HeartBeatIntervals, Version};

use crate::names;

/// The length in bytes to which a user name is truncated.
const MAX_USER_LEN: usize = 255;

/// The registry of open connections, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Records(Arc<Mutex<Registry>>);

#[derive(Debug, Default)]
struct Registry {
    records: BTreeMap<u64, Arc<Record>>,
    next: u64,
}

/// Keeps a connection registered until it is dropped.
#[derive(Debug)]
pub(crate) struct Entry {
    records: Records,
    number: u64,
    record: Arc<Record>,
}

/// The identity and statistics of one connection.
#[derive(Debug)]
pub(crate) struct Record {
    session: String,
    peer: SocketAddr,
    protocol: String,
    bytes_in: AtomicU64,
    bytes_out: AtomicU64,
    stats: Mutex<SessionStats>,
}

/// The statistics that come from the STOMP session.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionStats {
    pub(crate) version: Option<Version>,
    /// The `login` of an accepted CONNECT.
    pub(crate) user: Option<Arc<str>>,
    pub(crate) heart_beat: Option<HeartBeatIntervals>,
    pub(crate) subscriptions: usize,
    pub(crate) unacknowledged: usize,
    pub(crate) frames_in: u64,
    pub(crate) frames_out: u64,
}

/// One page of connections, and their total number.
#[derive(Debug, Serialize)]
pub(crate) struct Connections {
    total: usize,
    connections: Vec<Connection>,
}

/// The JSON form of a connection.
#[derive(Debug, Serialize)]
struct Connection {
    session: String,
    peer: SocketAddr,
    protocol: String,
    version: Option<&'static str>,
    user: Option<Arc<str>>,
    heart_beat: Option<HeartBeatRecord>,
    subscriptions: usize,
    unacknowledged: usize,
    bytes_in: u64,
    bytes_out: u64,
    frames_in: u64,
    frames_out: u64,
}

/// The negotiated intervals in milliseconds. 0 means disabled.
#[derive(Debug, Serialize)]
struct HeartBeatRecord {
    outgoing_ms: u64,
    incoming_ms: u64,
}

impl Records {
    /// Registers a connection and generates its session name.
    pub(crate) fn register(&self, peer: SocketAddr, protocol: impl fmt::Display) -> Entry {
        let record = Arc::new(Record {
            session: names::session(),
            peer,
            protocol: protocol.to_string(),
            bytes_in: AtomicU64::new(0),
            bytes_out: AtomicU64::new(0),
            stats: Mutex::default(),
        });
        let mut all = lock(&self.0);
        let number = all.next;
        all.next += 1;
        all.records.insert(number, record.clone());
        drop(all);
        Entry { records: self.clone(), number, record }
    }

    /// Returns the number of open connections.
    pub(crate) fn len(&self) -> usize {
        lock(&self.0).records.len()
    }

    /// Lists up to `count` connections, starting at the zero-based offset `from`.
    pub(crate) fn connections(&self, from: usize, count: usize) -> Connections {
        let all = lock(&self.0);
        let total = all.records.len();
        let some: Vec<_> = all.records.values().skip(from).take(count).cloned().collect();
        drop(all);
        Connections { total, connections: some.iter().map(|record| record.snapshot()).collect() }
    }
}

impl Entry {
    pub(crate) fn record(&self) -> &Arc<Record> {
        &self.record
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        lock(&self.records.0).records.remove(&self.number);
    }
}

impl Record {
    /// Returns the session name.
    pub(crate) fn session(&self) -> &str {
        &self.session
    }

    pub(crate) fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// Counts received STOMP bytes, without WebSocket framing.
    pub(crate) fn received(&self, bytes: usize) {
        self.bytes_in.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Counts sent STOMP bytes, without WebSocket framing.
    pub(crate) fn sent(&self, bytes: usize) {
        self.bytes_out.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn update(&self, stats: SessionStats) {
        *lock(&self.stats) = stats;
    }

    fn snapshot(&self) -> Connection {
        let stats = lock(&self.stats).clone();
        Connection {
            session: self.session.clone(),
            peer: self.peer,
            protocol: self.protocol.clone(),
            version: stats.version.map(Version::as_str),
            user: stats.user,
            heart_beat: stats.heart_beat.map(|HeartBeatIntervals { outgoing, incoming }| {
                HeartBeatRecord {
                    outgoing_ms: milliseconds(outgoing),
                    incoming_ms: milliseconds(incoming),
                }
            }),
            subscriptions: stats.subscriptions,
            unacknowledged: stats.unacknowledged,
            bytes_in: self.bytes_in.load(Ordering::Relaxed),
            bytes_out: self.bytes_out.load(Ordering::Relaxed),
            frames_in: stats.frames_in,
            frames_out: stats.frames_out,
        }
    }
}

/// Truncates a user name, which could otherwise be as long as a frame head.
pub(crate) fn user(name: &str) -> Arc<str> {
    let fits = |(start, character): &(usize, char)| start + character.len_utf8() <= MAX_USER_LEN;
    let kept: String =
        name.char_indices().take_while(fits).map(|(_, character)| character).collect();
    kept.into()
}

fn milliseconds(interval: Option<Duration>) -> u64 {
    interval.map_or(0, |interval| u64::try_from(interval.as_millis()).unwrap_or(u64::MAX))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // The statistics remain usable after a panic.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Protocol;

    fn peer(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    #[test]
    fn connection_is_listed_until_dropped() {
        let records = Records::default();
        let entries: Vec<_> =
            (0..5).map(|port| records.register(peer(port), Protocol::Tcp)).collect();
        let ports = |from, count| {
            let Connections { total, connections } = records.connections(from, count);
            let ports: Vec<_> =
                connections.iter().map(|connection| connection.peer.port()).collect();
            (total, ports)
        };
        assert_eq!(ports(0, 10), (5, vec![0, 1, 2, 3, 4]));
        assert_eq!(ports(1, 2), (5, vec![1, 2]));
        assert_eq!(ports(5, 2), (5, vec![]));
        assert_eq!(ports(usize::MAX, usize::MAX), (5, vec![]));
        drop(entries);
        assert_eq!(ports(0, 10), (0, vec![]));
    }

    #[test]
    fn long_user_is_truncated_at_a_character_boundary() {
        assert_eq!(&*user("alice"), "alice");
        assert_eq!(&*user(&format!("{}\u{20ac}", "x".repeat(253))), "x".repeat(253));
        assert_eq!(user(&"x".repeat(1000)).len(), 255);
    }
}
