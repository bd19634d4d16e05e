//! What the leader keeps between the statements that it sends to followers: idle streams, and the last closed timestamp.

use parking_lot::Mutex;
use sql_state::shared::Stream;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use txn::ClosedTimestamp;

/// Streams that are open at once. Each is a file descriptor on both nodes, and a session can keep any number of portals open.
const MAX_STREAMS: usize = 64;
/// The maximum number of idle streams.
const MAX_IDLE: usize = 32;
/// How long a stream gets new statements. Then the cluster is consulted again for nodes that have joined or are draining.
const STREAM_LASTS: Duration = Duration::from_secs(5);

/// A stream to a follower.
pub struct FollowerConnection {
    pub node: u64,
    pub opened: Instant,
    /// Never locked: the mutex lets a portal that holds it be shared between threads.
    pub stream: Mutex<Box<dyn Stream>>,
    pub _place: OwnedSemaphorePermit,
}

/// A closed timestamp, with what was true when it was made.
pub struct ClosedSnapshot {
    pub closed_ts: ClosedTimestamp,
    /// The version of the statistics.
    pub statistics: u64,
    pub made: Instant,
}

pub struct Followers {
    places: Arc<Semaphore>,
    idle: Mutex<Vec<FollowerConnection>>,
    last: Mutex<Option<Arc<ClosedSnapshot>>>,
}

impl Default for Followers {
    fn default() -> Followers {
        Followers {
            places: Arc::new(Semaphore::new(MAX_STREAMS)),
            idle: Mutex::default(),
            last: Mutex::default(),
        }
    }
}

impl Followers {
    /// For one more stream, if there may be one.
    pub fn place(&self) -> Option<OwnedSemaphorePermit> {
        self.places.clone().try_acquire_owned().ok()
    }

    pub fn take(&self) -> Option<FollowerConnection> {
        let mut idle = self.idle.lock();
        idle.retain(|connection| connection.opened.elapsed() < STREAM_LASTS);
        idle.pop()
    }

    /// Takes back a stream whose statement has ended.
    pub fn put(&self, connection: FollowerConnection) {
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE {
            idle.push(connection);
        }
    }

    /// A follower has failed a statement: its other streams would fail theirs.
    pub fn forget(&self, node: u64) {
        self.idle.lock().retain(|connection| connection.node != node);
    }

    /// The last closed timestamp that was cached, if it is younger than `age`.
    pub fn closed_within(&self, age: Duration) -> Option<Arc<ClosedSnapshot>> {
        self.last.lock().clone().filter(|closed| closed.made.elapsed() < age)
    }

    /// Keeps a closed timestamp of the snapshot that was the newest when it was made.
    pub fn keep(&self, closed: Arc<ClosedSnapshot>) {
        *self.last.lock() = Some(closed);
    }
}
